"""A real host with a dict as its state, on a node that keeps large states in files."""

import functools
import pickle
import tempfile
from contextlib import closing

from superlearner._util.os_compat.signals import send_signal
from superlearner._util.signal_numbers import SIGKILL
from superlearner.otp import GenServer, Reply, child
from superlearner.sandbox.state_files import StateFolder, read_snapshot
from tests.support.sandbox.sandbox_kit import on_a_node


class Holder(GenServer):
    """Each message is a function of the state, and may change it."""

    def init(self):
        return {}

    def handle_call(self, function, sender, state):
        return Reply(function(state), state)

    def handle_cast(self, function, state):
        function(state)
        return state


#: Under the name that `Box.call` uses by default.
HOLDER = child(Holder, name="counter")


def put(**items):
    return lambda state: state.update(items)


def with_state_files(test):
    """Run an async test as `on_a_node` does, and with its other parameters from pytest."""

    @functools.wraps(test)
    def run(**fixtures):
        with tempfile.TemporaryDirectory() as parent, closing(StateFolder(parent)) as states:

            @on_a_node
            async def with_node(node):
                node.states = states
                await test(node, **fixtures)

            with_node()

    run.__wrapped__ = functools.partial(test, None)  # hides `node` from pytest
    return run


def saved_state(node):
    """Return the state in the newest checkpoint, which must have no segments."""
    versions = node.checkpoints.newest("shop")
    if not versions:
        return {}
    payload = versions[0].payload
    snapshot = read_snapshot(payload.path, payload.checksum) if versions[0].large else pickle.loads(payload)
    (state,) = snapshot["states"].values()
    return pickle.loads(state)


async def crash(node, box):
    """Kill the host, and wait for the next one."""
    restarts = len(node.told("instance_restarted"))
    send_signal((await box.instance.info())["pid"], SIGKILL)
    await node.heard("instance_restarted", restarts + 1)
