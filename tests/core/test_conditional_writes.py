"""A simulation of schedulers and instances that share an object store, running the rules that real ones run.

Processes freeze for any time, clocks drift by 1 %, and a write may take effect late, twice, or without a response.
Each rule is also broken on purpose, to show that the simulation would notice.
"""

import heapq
import itertools
import random

import pytest

from superlearner.core.durability import conditional_writes as rules
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.durability.conditional_writes import Head, NotOwner, Read, Root, Swap, Tagged
from superlearner.core.instance.decisions import ReadClock, Sleep
from superlearner.errors import StaleEpoch

TERM = 4.0


class World:
    """One object of a store whose ETag depends only on the content, as in S3, and the processes that use it."""

    def __init__(self, seed, value=None, *, conditional=True):
        self.random, self.value, self.conditional = random.Random(seed), value, conditional
        self.now, self._queue, self._order = 0.0, [], itertools.count()

    def at(self, delay, action):
        heapq.heappush(self._queue, (self.now + delay, next(self._order), action))

    def run(self):
        while self._queue:
            self.now, _, action = heapq.heappop(self._queue)
            action()

    def delay(self):
        return (
            self.random.uniform(0, 3 * TERM) if self.random.random() < 0.08 else self.random.uniform(0, 0.1)
        )

    def tag(self):
        return None if self.value is None else repr(self.value)

    def apply(self, request):
        if isinstance(request, Read):
            return Tagged(self.value, self.tag())
        if self.conditional and request.tag != self.tag():
            return None
        self.value = request.value
        return self.tag()

    def start(self, process, after):
        """Run a process, which is given a function that converts the time of its own clock to true time."""
        rate, offset = self.random.choice([0.99, 1.01]), self.random.uniform(0, 1000)
        steps = process(lambda local: (local - offset) / rate)

        def resume(send, value):
            try:
                request = send(value)
            except StopIteration:
                return
            if isinstance(request, ReadClock):
                resume(steps.send, self.now * rate + offset)
            elif isinstance(request, Sleep):
                self.at(request.seconds / rate + 1e-9, lambda: resume(steps.send, None))
            elif self.random.random() < 0.07:  # a timeout; the request may still arrive
                self.at(self.delay(), lambda: resume(steps.throw, OSError()))
                self.at(self.delay(), lambda: self.apply(request))
            else:
                self.at(self.delay(), lambda: arrive(request))

        def arrive(request):
            result = self.apply(request)
            if self.random.random() < 0.07:  # the response is lost, and the HTTP client sends it again
                self.at(self.delay(), lambda: arrive(request))
            else:
                self.at(self.delay(), lambda: resume(steps.send, result))

        self.at(after, lambda: resume(steps.send, None))


def ownership(seed, **store):
    """Return the owners of a store in order, after checking that they never overlap and lose no registry."""
    world, periods, written = World(seed, **store), [], []

    def scheduler(name):
        def steps(true_time):
            try:
                known, until = yield from rules.acquire(name, TERM, ())
            except NotOwner, OSError:
                return
            registry, took_over = known.value.registry, known.value.serial
            for turn in range(world.random.randrange(8)):
                periods.append((name, world.now, true_time(until)))
                yield Sleep(TERM / 4)
                registry, before, known = (*registry, (name, turn)), known, None
                try:
                    known, until = yield from rules.renew(before, name, TERM, registry)
                    written.append((took_over, registry))
                except NotOwner:
                    return
                except OSError:
                    continue
            if world.random.random() < 0.5:  # an orderly stop
                periods[:] = [(who, a, min(b, world.now) if who == name else b) for who, a, b in periods]
                try:
                    yield from rules.renew(known, name, 0, registry)
                except NotOwner, OSError:
                    return

        return steps

    for number in range(6):
        world.start(scheduler(f"scheduler {number}"), world.random.uniform(0, 8 * TERM))
    world.run()
    for (one, a, b), (other, c, d) in itertools.combinations(periods, 2):
        assert one == other or max(a, c) >= min(b, d), "two schedulers could grant leases at the same time"
    for _, registry in written:
        assert world.value.registry[: len(registry)] == registry, "a committed registry was lost"
    return list(dict.fromkeys(name for name, _, _ in periods))


def checkpoints(seed, **store):
    """Return the acknowledged calls of a sandbox that fails over, after checking that none is lost."""
    world, acknowledged = World(seed, Head(1), **store), set()

    def instance(epoch):
        def steps(_):
            try:
                known = yield from rules.fence("shop", epoch)
            except StaleEpoch, OSError:
                return
            state = known.value.versions[0].payload if known.value.versions else b""
            for seq in range(1, 7):
                state, before, known = state + bytes([10 * epoch + seq]), known, None
                try:
                    known = yield from rules.commit(
                        before, CheckpointVersion.of("shop", epoch, seq, state), 2
                    )
                    acknowledged.add(state[-1])
                except StaleEpoch:
                    return
                except OSError:
                    continue

        return steps

    for epoch in range(1, 6):
        world.start(instance(epoch), epoch * 0.4 + world.delay())
    world.run()
    final = world.value.versions[0].payload if world.value.versions else b""
    assert acknowledged <= set(final), "an acknowledged call was lost"
    assert len(world.value.versions) <= 2
    return acknowledged


SEEDS = range(150)


def test_a_store_has_one_scheduler_at_a_time_and_successors_take_over():
    assert sum(len(ownership(seed)) > 1 for seed in SEEDS) > len(SEEDS) / 2


def test_no_acknowledged_call_is_lost_in_a_failover():
    assert sum(len({call // 10 for call in checkpoints(seed)}) > 1 for seed in SEEDS) > len(SEEDS) / 2


def test_a_successor_that_does_not_wait_long_enough_is_noticed(monkeypatch):
    monkeypatch.setattr(rules, "safe_expiry", lambda term: term / 2)
    with pytest.raises(AssertionError, match="two schedulers"):
        [ownership(seed) for seed in SEEDS]


def test_a_restore_without_a_fence_is_noticed(monkeypatch):
    monkeypatch.setattr(rules, "fence", lambda *_: rules.update(None, lambda head: head))
    with pytest.raises(AssertionError, match="acknowledged call was lost"):
        [checkpoints(seed) for seed in SEEDS]


@pytest.mark.parametrize("scenario", [ownership, checkpoints])
def test_a_store_that_ignores_conditions_is_noticed(scenario):
    with pytest.raises(AssertionError, match=r"two schedulers|was lost"):
        [scenario(seed, conditional=False) for seed in SEEDS]


def drive(requests, *results):
    requests.send(None)
    try:
        for result in results:
            requests.send(result)
    except StopIteration as finished:
        return finished.value
    raise AssertionError("it has not finished")


def test_endless_conflicts_end_in_an_error():
    with pytest.raises(TimeoutError):
        drive(rules.update(None, lambda n: n + 1), *[Tagged(1, "a"), None] * rules.ATTEMPTS)


def test_a_missing_head_refuses_commits_and_a_fence_marks_it_as_lost():
    with pytest.raises(StaleEpoch):
        drive(rules.commit(None, CheckpointVersion.of("shop", 1, 1, b""), 3), Tagged(None, None))
    assert drive(rules.fence("shop", 2), Tagged(None, None), "a").value == Head(2, lost=True)


def test_waiting_successor_takes_over_a_released_store():
    first, second, released = (
        Tagged(Root("old", t, n, "kept"), str(n)) for n, t in enumerate([TERM, TERM, 0])
    )
    requests = rules.acquire("new", TERM, "empty")
    assert drive(requests, first, 0, 0, None, second, 1, 1, None, released, 2, "tag") == (
        Tagged(Root("new", TERM, 3, "kept"), "tag"),
        2 + TERM,
    )


def test_an_update_that_changes_nothing_writes_nothing():
    assert drive(rules.update(None, lambda n: n), Tagged(1, "a")) == Tagged(1, "a")
    assert rules.update(Tagged(1, "a"), lambda n: n + 1).send(None) == Swap(2, "a")
