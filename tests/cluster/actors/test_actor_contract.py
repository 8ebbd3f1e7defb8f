"""One table of actor patterns, on a real cluster and under `explore`: both agree, or `explore` says it cannot tell."""

import asyncio
import concurrent.futures
import contextlib
import dataclasses
import enum
import functools
import queue
import threading
import time

import pytest

import superlearner as sl
from superlearner.testing import explore

pytestmark = [pytest.mark.slow, pytest.mark.full_after(3)]


class Colour(enum.Enum):
    RED = 1


class Refused(Exception):
    pass


def box_class(size):
    @dataclasses.dataclass(frozen=True)
    class Box:
        def size(self):
            return size

    return Box


SMALL, LARGE = box_class(1), box_class(2)


class Source:
    def one(self):
        return 1

    def values(self):
        return Colour.RED, SMALL(), LARGE()

    def refuse(self):
        raise Refused


class Pattern:
    """Its ``go`` returns 1 if the pattern works; it is called before and after a kill."""

    def __init__(self, source, connection):
        self.source, self.connection, self.n = source, connection, 0

    def bump(self):
        self.n = 1

    async def until_bumped(self):
        for _ in range(3000):
            if self.n:
                break
            await asyncio.sleep(0.01)
        n, self.n = self.n, 0
        return n


# -- Threads


class JoinsThread(Pattern):
    def go(self):
        thread = threading.Thread(target=self.bump)
        thread.start()
        thread.join()
        return self.n


class MapsInPool(Pattern):
    def go(self):
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            return sum(pool.map(int, "01"))


class AwaitsThread(Pattern):
    async def go(self):
        return await asyncio.to_thread(int, "1")


class StartsThreadTimer(Pattern):
    def __actor_start__(self):
        threading.Timer(1, self.bump).start()

    go = Pattern.until_bumped


class LeavesPoolJob(Pattern):
    def __actor_start__(self):
        concurrent.futures.ThreadPoolExecutor(1).submit(lambda: time.sleep(1) or self.bump())

    go = Pattern.until_bumped


class CallsFromThread(Pattern):
    def go(self):
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            return pool.submit(lambda: self.source.one().result()).result()


# -- Event loops


class RunsOwnLoop(Pattern):
    def go(self):
        return asyncio.run(asyncio.sleep(0.01, 1))


class AwaitsActorInOwnLoop(Pattern):
    def go(self):
        async def ask():
            return await self.source.one()

        return asyncio.run(ask())


class WantsRunningLoop(Pattern):
    def go(self):
        return asyncio.get_running_loop() and 1


class WantsAnyLoop(Pattern):
    def go(self):
        return asyncio.get_event_loop() and 1


class NestsLoops(Pattern):
    async def go(self):
        with contextlib.closing(asyncio.sleep(0, 1)) as work:
            return asyncio.run(work)


# -- Hooks and timers


class ArmsInStartHook(Pattern):
    async def __actor_start__(self):
        asyncio.get_running_loop().call_later(0.01, self.bump)

    go = Pattern.until_bumped


class SpawnsInStartHook(Pattern):
    async def __actor_start__(self):
        asyncio.ensure_future(asyncio.sleep(0.01)).add_done_callback(lambda _: self.bump())

    go = Pattern.until_bumped


class ArmsInPlainStartHook(ArmsInStartHook):
    def __actor_start__(self):
        asyncio.get_running_loop().call_later(0.01, self.bump)


class ArmsInSetstate(Pattern):
    def __setstate__(self, saved):
        vars(self).update(saved)
        asyncio.get_running_loop().call_later(0.01, self.bump)

    def go(self):
        return 1


class AwaitsInSetstate(ArmsInSetstate):
    async def __setstate__(self, saved):
        vars(self).update(saved)


# -- Waiting, and nested actors


class Sleeps(Pattern):
    def go(self):
        return time.sleep(0.01) or 1


class AwaitsActor(Pattern):
    async def go(self):
        return await self.source.one()


class BlocksLoopOnActor(Pattern):
    async def go(self):
        return self.source.one().result()


class WaitsForActor(Pattern):
    def go(self):
        return self.source.one().result()


class WaitsForFutures(Pattern):
    def go(self):
        return len(concurrent.futures.wait([self.source.one()]).done)


class HidesItsWait(Pattern):
    def go(self):
        try:
            return self.source.one().result()
        except Exception:
            return 1


class WaitsOnQueue(Pattern):
    def go(self):
        try:
            return queue.Queue().get(timeout=0.01)
        except queue.Empty:
            return 1


class CreatesActor(Pattern):
    def go(self):
        with sl.connect(**self.connection) as cluster:
            return cluster.actor(Source).one().result()


class SubmitsTask(Pattern):
    def go(self):
        from distributed import get_client

        return get_client().submit(abs, -1).result()


# -- Class identity


class LooksUpOthersValues(Pattern):
    def __init__(self, *args):
        super().__init__(*args)
        self.stock = {Colour.RED: "red", SMALL(): "small", LARGE(): "large"}

    async def go(self):
        return [self.stock[key] for key in await self.source.values()] == ["red", "small", "large"]


class CatchesOthersException(Pattern):
    async def go(self):
        try:
            await self.source.refuse()
        except Refused:
            return 1


WORKS = [
    LooksUpOthersValues,
    CatchesOthersException,
    JoinsThread,
    MapsInPool,
    AwaitsThread,
    RunsOwnLoop,
    ArmsInStartHook,
    SpawnsInStartHook,
    Sleeps,
    AwaitsActor,
]
BROKEN = [
    WantsRunningLoop,
    WantsAnyLoop,
    NestsLoops,
    ArmsInPlainStartHook,
    ArmsInSetstate,
    AwaitsInSetstate,
    BlocksLoopOnActor,
]
#: These work on a real cluster; the simulation names an alternative.
UNSUPPORTED = {
    StartsThreadTimer: "loop.call_later",
    LeavesPoolJob: "asyncio task",
    CallsFromThread: "await the call",
    AwaitsActorInOwnLoop: "Make the method async",
    WaitsForActor: "await the call",
    WaitsForFutures: "await the call",
    HidesItsWait: "await the call",
    WaitsOnQueue: "asyncio's Event or Queue",
    CreatesActor: "pass their proxies",
    SubmitsTask: "a real Cluster",
}


def scenario(cls, cluster):
    source = cluster.actor(Source, name="source", durable=True, get_if_exists=True)
    needs_keys = cluster.real and cls is CreatesActor
    connection = {"target": cluster.scheduler_address, "security": cluster.security} if needs_keys else {}
    actor = cluster.actor(cls, source, connection, name=cls.__name__, durable=True)
    with cluster.chaos.explored():
        assert actor.go().result(60) == 1
    cluster.chaos.kill_sandbox(cls.__name__)
    assert actor.go().result(60) == 1


def explored(cls):
    return explore(functools.partial(scenario, cls), runs=3, faults=["lose_reply"])


@pytest.mark.parametrize("cls", WORKS)
def test_working_patterns_pass_on_both(cluster, cls):
    scenario(cls, cluster)
    explored(cls).assert_ok()


@pytest.mark.parametrize("cls", BROKEN)
def test_broken_patterns_fail_alike_on_both(cluster, cls):
    with pytest.raises((RuntimeError, sl.SuperlearnerError)) as real:
        scenario(cls, cluster)
    report = explored(cls)
    assert (report.outcome, type(report.counterexample.error)) == ("fails_without_faults", real.type)


@pytest.mark.full_after(1)
@pytest.mark.parametrize(("cls", "alternative"), UNSUPPORTED.items())
def test_the_simulation_neither_passes_nor_blames_what_it_cannot_run(cluster, cls, alternative):
    scenario(cls, cluster)
    report = explored(cls)
    assert (report.outcome, report.ok, report.counterexample) == ("unsupported", False, None)
    assert "The simulation cannot run" in report.note
    assert alternative in str(report)
