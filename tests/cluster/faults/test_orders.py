"""How the control plane handles a broken connection while it sends an order to an instance."""

import asyncio

import pytest

from superlearner.cluster.control import driver, effects
from superlearner.cluster.control.requests import Requests
from superlearner.cluster.node.commands import InstanceGone
from superlearner.cluster.node.node import Node
from superlearner.core.control.events import (
    CreateRequested,
    InstanceRestarted,
    InstanceStarted,
    InstanceStopped,
    MigrationRequested,
    NodeJoined,
    QuiesceFailed,
)
from superlearner.core.control.instructions import (
    QuiesceInstance,
    RestartInstance,
    ResumeInstance,
    StartInstance,
    StopInstance,
)
from superlearner.core.control.machine import ControlState
from superlearner.core.spec import SandboxSpec
from tests.support.cluster.cluster_kit import run

WHO = ("shop", "alpha", "tcp://a", 3)


class FakeNodeClient:
    """Responds to each request with the next of its scripted responses."""

    def __init__(self, *answers):
        self.answers = list(answers)
        self.asked = []

    async def ask(self, address, command, sandbox, epoch, method, *args):
        self.asked.append(method)
        answer = self.answers.pop(0)
        if callable(answer):
            answer = answer()
        if isinstance(answer, Exception):
            raise answer
        return answer


class Plane(driver.ControlDriver):
    def __init__(self, *answers):
        self.nodes = FakeNodeClient(*answers)
        self.told = []
        self._orders = {}
        self._fencing = {}

    def now(self):
        return 0.0

    def handle(self, event):
        self.told.append(event)

    def release(self, sandbox, epoch):
        pass


@pytest.fixture(autouse=True)
def at_once(monkeypatch):
    monkeypatch.setattr(effects, "RETRY_DELAY", 0.0)


def test_broken_connection_does_not_imply_stopped_instance():
    async def work():
        plane = Plane(ConnectionError("broken"), TimeoutError(), {"reason": "shutdown", "turned_away": 4})
        await plane._stop(StopInstance(*WHO, cause="c1"))
        assert plane.nodes.asked == ["stop"] * 3
        assert plane.told == [InstanceStopped("shop", 3, 4, cause="c1", at=0.0)]

    run(work())


def test_missing_instance_counts_as_stopped():
    async def work():
        plane = Plane(InstanceGone("shop"))
        await plane._stop(StopInstance(*WHO, cause="c1"))
        assert [type(event) for event in plane.told] == [InstanceStopped]

    run(work())


def test_restart_is_retried_after_broken_connection():
    async def work():
        plane = Plane(ConnectionError("broken"), {"pid": 7, "restored": [3, 1], "restored_at": 2.0})
        await plane._restart(RestartInstance(*WHO, "asked for", "c1"))
        assert plane.told == [InstanceRestarted("shop", 3, 7, "asked for", (3, 1), 2.0, cause="c1", at=0.0)]

    run(work())


def test_quiesce_is_not_retried_after_broken_connection():
    async def work():
        plane = Plane(ConnectionError("broken"))
        await plane._quiesce(QuiesceInstance(*WHO, "c1"))
        assert plane.nodes.asked == ["quiesce"]
        assert [type(event) for event in plane.told] == [QuiesceFailed]

    run(work())


@pytest.mark.parametrize("prepared", [None, ConnectionError("gone"), asyncio.Event().wait])
def test_migration_starts_after_target_preparation_settles(monkeypatch, prepared):
    monkeypatch.setattr(effects, "PREPARE_TIMEOUT", 0.01)

    async def work():
        plane = Plane()
        plane.state = ControlState()
        for event in (
            NodeJoined("alpha", "tcp://a", cause="join", at=0.0),
            CreateRequested(SandboxSpec("shop"), cause="ask", at=0.0),
            InstanceStarted("shop", "alpha", 1, pid=1, cause="ask", at=0.0),
            NodeJoined("beta", "tcp://b", cause="join", at=0.0),
        ):
            plane.state.handle(event)
        done = []

        async def expect(address, command, spec, peers):
            assert (spec.id, peers) == ("shop", ("tcp://a",))
            done.append((address, command))
            if isinstance(prepared, Exception):
                raise prepared
            if prepared is not None:
                await prepared()

        async def ask(event):
            done.append((type(event), event.node))

        plane.nodes.ask, plane.ask = expect, ask
        plane.new_cause = str
        for node in ("beta", "auto", "gamma"):
            await Requests(plane).move("shop", node)
        expected = ("tcp://b", "expect")
        assert done == [
            *(expected, (MigrationRequested, "beta")),
            *(expected, (MigrationRequested, "auto")),
            (MigrationRequested, "gamma"),
        ]

    run(work())


def test_superseded_order_is_not_retried():
    async def work():
        later = QuiesceInstance(*WHO, "c2")

        def overtaken():
            plane._orders[later.topic] = later
            return ConnectionError("broken")

        plane = Plane(overtaken)
        await plane._send_order(ResumeInstance(*WHO), "resume")
        assert plane.nodes.asked == ["resume"], "it would resume an instance that must stay quiesced"

    run(work())


def test_start_order_for_earlier_incarnation_is_ignored():
    async def work():
        started = []

        class Fresh(Node):
            async def _start(self, instance, order):
                started.append((instance, order.cause))

        node = Fresh()
        node.prepare()
        node.incarnation = 2
        for incarnation in (1, 2):
            order = StartInstance(
                SandboxSpec("shop"), "alpha", "", 1, cause=str(incarnation), incarnation=incarnation
            )
            node.begin(f"of life {incarnation}", order)
        await asyncio.gather(*node._tasks)
        assert started == [("of life 2", "2")]

    run(work())
