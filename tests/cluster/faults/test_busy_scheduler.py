"""A busy scheduler delays the messages between sandboxes, and fails none."""

import asyncio

import dask.config
from distributed.core import Server

from superlearner import __protocol_version__
from superlearner.cluster.node.locators import ClusterLocator
from superlearner.cluster.wire.channel import CONTROL_OP, ServedChannel
from superlearner.sandbox.payloads import payload
from tests.support.cluster.cluster_kit import run

NODE = "tcp://127.0.0.1:1"
REPLIES = {
    "hello": {"address": NODE, "protocol": __protocol_version__},
    "events": [],
    "lookup": ("alpha", NODE, 1, []),
}


class Scheduler:
    """A control plane that does not respond on its next `busy` connections."""

    def __init__(self, busy):
        self.busy = busy
        self.comms = []
        self.server = Server({CONTROL_OP: self.accept, "events": self.events})

    def events(self, topic):
        return [(0, "installed")]

    async def accept(self, comm):
        self.comms.append(comm)
        channel = ServedChannel(comm)
        responds = self.busy <= 0
        self.busy -= 1

        def handle(message):
            verb, id, *_ = message
            if responds:
                channel.answer(id, 0, payload.dumps(REPLIES.get(verb)))

        await channel.serve(handle)


def test_node_waits_for_a_busy_scheduler_when_connecting():
    async def work():
        scheduler = Scheduler(busy=2)
        await scheduler.server.listen("tcp://127.0.0.1:0")
        locator = ClusterLocator("alpha", NODE, scheduler.server.address, {}, lambda _: None)
        async with scheduler.server:
            try:
                assert await locator.locate("stock", None, None) == ((NODE, 1), None)
                scheduler.busy = 3  # longer than a client tries to reconnect
                for comm in scheduler.comms:
                    comm.abort()
                await asyncio.sleep(0)
                assert await locator.locate("cart", None, None) == ((NODE, 1), None)
                assert scheduler.busy < 0
            finally:
                await locator.close()

    with dask.config.set({"superlearner.connect-timeout": 0.2}):
        run(work())
