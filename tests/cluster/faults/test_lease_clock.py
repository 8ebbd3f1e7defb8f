"""A node's side of its lease, with a manual clock."""

import asyncio
import math

from superlearner.cluster.node.lease import Lease
from superlearner.sandbox.spawn.shared_lease import SharedLease
from tests.support.cluster.cluster_kit import run


class Clock(asyncio.SelectorEventLoop):
    """An event loop with a manual clock; advancing it runs the timers that are due."""

    now = 0.0

    def time(self):
        return self.now


class Node:
    def __init__(self, length, grace=0.0):
        self.asked, self.extended, self.ran_out = [], 0, 0
        self.shared = SharedLease()
        self.lease = Lease(
            length, self.asked.append, self._extended, self._ran_out, shared=self.shared, grace=grace
        )

    def _extended(self):
        self.extended += 1

    def _ran_out(self):
        self.ran_out += 1


def on_a_clock(work):
    with asyncio.Runner(loop_factory=Clock) as runner:
        runner.run(work(runner.get_loop()))


async def turn(loop, to):
    loop.now = to
    for _ in range(4):
        await asyncio.sleep(0)


def test_lease_renews_four_times_per_period_and_counts_from_request():
    async def work(loop):
        node = Node(4.0)
        node.lease.begin()
        for second in (1, 2, 3):
            await turn(loop, second)
        assert node.asked == [1, 2, 3]
        node.lease.granted(2)  # asked at 2, granted at 3
        assert node.lease.until == 6.0
        assert node.extended == 1
        node.lease.granted(1)
        assert node.lease.until == 6.0, "an older grant does not shorten the lease"
        node.lease.end()

    on_a_clock(work)


def test_lease_expires_once_without_grant():
    async def work(loop):
        node = Node(4.0)
        node.lease.begin()
        await turn(loop, 3.9)
        assert node.lease.holds
        await turn(loop, 4.0)
        assert not node.lease.holds, "it refuses immediately"
        await turn(loop, 4.2)
        assert node.ran_out == 1
        await turn(loop, 20)
        assert node.ran_out == 1
        node.lease.begin()
        assert node.lease.until == 24.0
        node.lease.end()

    on_a_clock(work)


def test_grant_received_during_stall_counts():
    async def work(loop):
        node = Node(4.0)
        node.lease.begin()
        await turn(loop, 3.0)
        await turn(loop, 5.0)
        node.lease.granted(node.asked[-1])
        assert node.lease.holds
        await turn(loop, 5.5)
        assert node.ran_out == 0
        node.lease.end()

    on_a_clock(work)


def test_late_grant_does_not_extend_lease():
    async def work(loop):
        node = Node(4.0)
        node.lease.begin()
        await turn(loop, 1.0)
        await turn(loop, 6.0)
        node.lease.granted(1)
        assert not node.lease.holds
        node.lease.end()

    on_a_clock(work)


def test_lease_without_length_never_expires():
    async def work():
        node = Node(None)
        node.lease.begin()
        assert node.lease.until == math.inf
        assert node.lease.holds

    run(work())


def test_deferred_work_runs_in_order_when_a_grant_ends_the_suspension():
    async def work(loop):
        node, done = Node(4.0, grace=300.0), []
        node.lease.begin()
        await turn(loop, 30.0)
        assert all(node.lease.defer(lambda n=n: done.append((n, node.lease.holds))) for n in range(2))
        await turn(loop, 31.0)
        assert done == []
        node.lease.granted(node.asked[-1])
        assert done == [(0, True), (1, True)]
        assert (node.shared.until, node.ran_out) == (35.0, 0)
        node.lease.end()

    on_a_clock(work)


def test_the_renewer_extends_a_lease_unless_the_node_was_fenced():
    async def work(loop):
        node = Node(4.0, grace=300.0)
        node.lease.begin()
        await turn(loop, 30.0)
        node.shared.renew(33.0)
        assert node.lease.holds
        await turn(loop, 33.0)
        waiting = asyncio.create_task(node.lease.wait())
        await turn(loop, 33.5)
        assert not waiting.done()
        node.lease.end(now=True)
        node.shared.renew(37.0)
        assert not await waiting

    on_a_clock(work)
