"""Runs the rules of an instance without a node: each decision gets its outcome from a table."""

from typing import Any

from superlearner.core.control.instructions import StartInstance
from superlearner.core.durability.checkpoints import CheckpointStore, CheckpointVersion
from superlearner.core.durability.replies import Replication
from superlearner.core.instance import decisions as to_do
from superlearner.core.instance.state import InstanceState
from superlearner.core.spec import Checkpoint, SandboxSpec

PEERS = (("beta", "tcp://b"), ("gamma", "tcp://c"))
SAVED = to_do.HostCheckpoint(b"state", next_serial=5, mark=1)
DURABLE = Checkpoint(durability="reply")


def version(epoch: int, seq: int, payload: bytes = b"old") -> CheckpointVersion:
    return CheckpointVersion.of("shop", epoch, seq, payload)


def damaged(epoch: int, seq: int) -> CheckpointVersion:
    return CheckpointVersion("shop", epoch, seq, at=0.0, size=3, checksum=0, payload=b"old")


class Node:
    """Executes the decisions of the rules for one instance.

    `outcomes` overrides the default outcome by the type of decision: a list is consumed in order, an exception is
    raised, and a function is called with the decision.
    """

    def __init__(
        self,
        *,
        epoch: int = 2,
        peers=PEERS,
        tentative=False,
        above=0,
        expects=None,
        floor=None,
        exact=None,
        sources=(),
        **spec: Any,
    ) -> None:
        order = StartInstance(
            SandboxSpec("shop", **spec),
            "alpha",
            "tcp://a",
            epoch,
            sources,
            peers,
            tentative=tentative,
            above=above,
            expects=expects,
            floor=floor,
            exact=exact,
        )
        self.state = InstanceState(order)
        self.store = CheckpointStore()
        #: The local and remote checkpoints, newest first.
        self.everywhere: list[CheckpointVersion] = []
        self.outcomes: dict[type, Any] = {}
        self.done: list[to_do.Decision] = []
        #: Background rules that have not run yet.
        self.begun: list[Any] = []
        self.now = 100.0

    def run(self, steps: to_do.Steps[Any]) -> Any:
        return to_do.run_now(steps, self._carry_out)

    def run_begun(self) -> None:
        """Run the background rules, including those that they start."""
        while self.begun:
            self.run(self.begun.pop(0))

    def _carry_out(self, decision: to_do.Decision) -> Any:
        self.done.append(decision)
        outcome = self.outcomes.get(type(decision))
        if isinstance(outcome, list):
            outcome = outcome.pop(0) if outcome else None
        if isinstance(outcome, BaseException):
            raise outcome
        if callable(outcome):
            return outcome(decision)
        return self._usual(decision) if outcome is None else outcome

    def _usual(self, decision: to_do.Decision) -> Any:
        match decision:
            case to_do.RunExclusively(_, steps):
                return self.run(steps)
            case to_do.Spawn(steps):
                self.begun.append(steps)
            case to_do.StartHost():
                return to_do.StartedHost(7)
            case to_do.StopHost(reason):
                return reason
            case to_do.SaveState():
                return SAVED, self.run(self.state.store(SAVED, at=3.0))
            case to_do.StoreVersion(version):
                self.store.put(version)
            case to_do.ReadVersions():
                return self.store.newest("shop")
            case to_do.FetchVersions():
                return sorted([*self.store.newest("shop"), *self.everywhere], reverse=True)
            case to_do.ReplicateVersion(_, to):
                return Replication(tuple(node for node, _ in to))
            case to_do.ReadClock():
                return self.now
            case (
                to_do.CheckHost()
                | to_do.FlushReports()
                | to_do.Sleep()
                | to_do.DrainRequests()
                | to_do.AwaitHost()
            ):
                return True
            case to_do.TakeUnsent():
                return {}
        return None

    def of(self, kind: type) -> list[Any]:
        """Return the decisions of a type."""
        return [decision for decision in self.done if type(decision) is kind]

    def reports(self) -> list[Any]:
        return [decision.report for decision in self.of(to_do.SendReport)]

    def events(self) -> list[str]:
        return [event.kind for event in self.of(to_do.RecordEvent)]


def running(**options: Any) -> Node:
    """Return a node with a running instance and no recorded decisions."""
    node = Node(**options)
    node.run(node.state.start())
    node.done.clear()
    return node
