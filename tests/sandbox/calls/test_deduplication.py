"""A host's request ids agree with its states in every checkpoint, whenever that is taken."""

import asyncio
import pickle
from contextlib import asynccontextmanager

import pytest

from superlearner.core.durability.request_ids import RequestMemory
from superlearner.core.durability.stamps import Stamps
from superlearner.errors import (
    ClassMismatch,
    NoProcess,
    ProcessDied,
    ReplyEvicted,
    RequestExpired,
    RequestIdTaken,
)
from superlearner.otp import GenServer, NoReply, Reply, Runtime, child, reply, supervisor
from superlearner.otp.lowlevel import snapshots
from superlearner.sandbox.calls.deduplication import OnceCalls
from superlearner.sandbox.calls.response_encoder import ResponseEncoder
from superlearner.sandbox.protocol.responses import unpack
from tests.support.cluster.replica_kit import in_a_loop


class Tally(GenServer):
    """Counts its calls, and replies at the moment that each asks for."""

    def init(self):
        return 0

    def handle_call(self, request, sender, count):
        match request:
            case "count":
                return Reply(count, count)
            case "crash":
                raise ValueError("boom")
            case "early" | "twice" | "late":
                return self.slowly(request, sender, count + 1)
            case ("zeros", size):
                return Reply(bytes(size), count + 1)
        return Reply(count + 1, count + 1)

    async def slowly(self, request, sender, count):
        await asyncio.sleep(0)
        if request != "late":
            reply(sender, count)
        if request == "twice":
            reply(sender, "ignored")
        await asyncio.sleep(0)
        return Reply(count, count) if request == "late" else NoReply(count)


class Host:
    def __init__(self, runtime, calls):
        self.runtime = runtime
        self.calls = calls

    def send(self, id, request, target="tally", stamp=b"", *, retry=False, admit=None):
        kernel = self.runtime.kernel
        caller = kernel.outside
        received = pickle.dumps((None, id, request))
        return self.calls.call(
            kernel,
            id,
            target,
            request,
            caller,
            stamp,
            received=received,
            admit=admit,
            retry=retry,
            arrived=0.0,
        )

    async def call(self, *arguments, **options):
        return unpack(*await self.send(*arguments, **options))

    async def count(self):
        return await self.runtime.call("tally", "count")

    def checkpoint(self):
        snapshot = snapshots.take(self.runtime.kernel)
        self.calls.save(snapshot)
        return pickle.loads(pickle.dumps(snapshot))


@asynccontextmanager
async def started(checkpoint=None, limit=100):
    calls = OnceCalls(RequestMemory(limit, age=600, budget=50_000), ResponseEncoder(2**20).encode)
    if checkpoint is not None:
        calls.restore(checkpoint)
    application = supervisor([child(Tally, id=name, name=name) for name in ("tally", "other")])
    async with Runtime(application, asynchronous=True, restore=checkpoint) as runtime:
        yield Host(runtime, calls)


@pytest.mark.parametrize("moment", ["at once", "early", "twice", "late"])
@in_a_loop
async def test_a_retry_takes_effect_once_after_a_restore_from_any_moment(moment):
    checkpoints = []
    async with started() as host:
        answer = host.send("a", moment)
        while not answer.done():
            checkpoints.append(host.checkpoint())
            await asyncio.sleep(0)
        checkpoints.append(host.checkpoint())

    counts = set()
    for checkpoint in checkpoints:
        async with started(checkpoint) as host:
            counts.add(await host.count())
            assert await host.call("a", moment) == 1
            assert await host.count() == 1
    assert counts == {0, 1}


@in_a_loop
async def test_duplicates_get_the_reply_even_if_one_of_them_has_given_up():
    async with started() as host:
        first, second, third = (host.send("a", "late") for _ in range(3))
        second.cancel()
        assert unpack(*await first) == unpack(*await third) == await host.count() == 1


@in_a_loop
async def test_a_retry_of_a_forgotten_request_is_refused_after_a_restore():
    stamps = Stamps(b"client")
    forgotten, kept, unseen = (stamps.issue(epoch=1) for _ in range(3))
    async with started(limit=1) as host:
        await host.call("a", "add", stamp=forgotten)
        await host.call("b", "add", stamp=kept)
        checkpoint = host.checkpoint()
    del checkpoint["used_ids"]  # as a day later
    async with started(checkpoint, limit=1) as host:
        with pytest.raises(RequestExpired):
            await host.call("a", "add", stamp=forgotten, retry=True)
        assert await host.call("b", "add", stamp=kept, retry=True) == 2
        assert await host.call("c", "add", stamp=unseen, retry=True) == 3


@in_a_loop
async def test_an_oversized_reply_is_sent_once_and_evicts_no_other():
    async with started() as host:
        await host.call("small", ("zeros", 30_000))
        assert await host.call("large", ("zeros", 60_000)) == bytes(60_000)
        with pytest.raises(ReplyEvicted):
            await host.call("large", ("zeros", 60_000))
        assert await host.call("small", ("zeros", 30_000)) == bytes(30_000)
        assert await host.count() == 2


def containing_itself(item):
    items = [item]
    items.append(items)
    return items


@pytest.mark.parametrize("request_for", [str, containing_itself])
@in_a_loop
async def test_an_id_belongs_to_one_request_to_one_process(request_for):
    async with started() as host:
        assert [await host.call("a", request_for("pear")) for _ in range(2)] == [1, 1]
        with pytest.raises(RequestIdTaken):
            await host.call("a", request_for("plum"))
        with pytest.raises(RequestIdTaken):
            await host.call("a", request_for("pear"), target="other")


@in_a_loop
async def test_a_request_that_crashed_its_process_does_not_run_again():
    async with started() as host:
        crashing = host.send("a", "crash")
        queued = host.send("b", "add")
        for answer in (crashing, queued):
            with pytest.raises(ProcessDied):
                unpack(*await answer)
        while snapshots.falling(host.runtime.kernel):  # noqa: ASYNC110 - until its restart
            await asyncio.sleep(0)
        assert await host.call("b", "add") == 1
        with pytest.raises(ProcessDied):
            await host.call("a", "crash")
        assert await host.count() == 1


@in_a_loop
async def test_a_refused_request_leaves_its_id_free():
    def refuse():
        raise ClassMismatch("shop", "Sku")

    async with started() as host:
        with pytest.raises(ClassMismatch):
            host.send("a", "add", admit=refuse)
        with pytest.raises(NoProcess):
            host.send("a", "add", "nobody")
        assert await host.call("a", "add") == 1
