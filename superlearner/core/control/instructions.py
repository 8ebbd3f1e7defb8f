"""The control machine's output: immutable instructions for the control plane.

The outcome of an instruction returns as a new event, so the machine never waits:

==================  ===================================================================================
instruction         always results in one of
==================  ===================================================================================
`StartInstance`     `InstanceStarted`, `InstanceStartFailed`, or the node's `NodeLost`
`StopInstance`      `InstanceStopped` (also when there was nothing to stop), or `NodeLost`
`WindDownInstance`  `InstanceWoundDown` (also when it failed), or `NodeLost`
`RestartInstance`   `InstanceRestarted`, `InstanceExited`, `InstanceStartFailed`, or `NodeLost`
`QuiesceInstance`   `Quiesced`, `QuiesceFailed`, or `NodeLost`
`ForgetNode`        `NodeForgotten`
`SetTimer`          `TimerFired`
the others          nothing
==================  ===================================================================================

The instructions of one list are executed in order. An `Reply` or `Refuse` is sent once those before it are
complete, except for starts, stops and restarts, whose outcome is an event.
"""

from collections.abc import Mapping
from dataclasses import field
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.core.control.saved_registry import SavedGroup, SavedSandbox
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.history import Event
from superlearner.core.spec import SandboxSpec
from superlearner.errors import SuperlearnerError

#: Nodes with their addresses, in order of preference.
Addresses = tuple[tuple[str, str], ...]


class Matcher:  # noqa: PLW1641 - it equals many things, so no hash would fit
    """Equal to every instruction of a type whose named fields have these values; for tests."""

    def __init__(self, kind: type, fields: Mapping[str, Any]) -> None:
        self.kind = kind
        self.fields = fields

    def __eq__(self, other: object) -> bool:
        return type(other) is self.kind and all(getattr(other, k) == v for k, v in self.fields.items())

    def __repr__(self) -> str:
        return f"{self.kind.__name__}.match({', '.join(f'{k}={v!r}' for k, v in self.fields.items())})"


@immutable
class Instruction:
    """The base of all instructions."""

    @classmethod
    def match(cls, **fields: Any) -> Any:
        """Return something equal to each instruction of this type with these fields.

        >>> StopInstance("shop", "alpha", "tcp://a", 1, "destroyed") == StopInstance.match(node="alpha")
        True
        """
        return Matcher(cls, fields)


@immutable
class StartInstance(Instruction):
    """Start an instance on a node, from the newest good checkpoint that its sources hold."""

    spec: SandboxSpec
    node: str
    address: str
    epoch: int
    #: The nodes that may hold checkpoints, the one most likely to have the newest first.
    sources: Addresses = ()
    #: The nodes that get its replicas.
    peers: Addresses = ()
    #: The first serial number for pids, so that no instance reuses one.
    first_serial: int = 1
    cause: str = ""
    #: A checkpoint to store on the node and the peers before the start.
    seed: CheckpointVersion | None = None
    #: The target of a migration, which stores no checkpoints before its first `SetPeers`: after a rollback, they would
    #: fence off the owner, whose epoch is lower.
    tentative: bool = False
    #: A later incarnation of the node ignores the order, since the sandbox may be elsewhere by then.
    incarnation: int = 1
    #: Checkpoints up to this epoch belong to an earlier sandbox with this id, or precede a reset.
    above: int = 0
    #: The (epoch, seq) of the newest checkpoint known to be on a live node. The start fails unless it gets this or a
    #: newer one: acknowledged state would be lost although no node has failed.
    expects: tuple[int, int] | None = None
    #: The newest checkpoint known to have been stored, even if its holders are gone. Starting from an older one loses
    #: state: a durable sandbox refuses to, any other reports it.
    floor: tuple[int, int] | None = None
    #: The only checkpoint to start from: the final one of a migration, or the one that a client chose.
    exact: tuple[int, int] | None = None
    #: Added by the driver if state is in an object store: the sandbox's folder, and its newest version after the fence.
    stored: tuple[str, tuple[int, int] | None] | None = field(default=None, repr=False)
    #: The tail of the sandbox's output before a migration; the driver adds it.
    output: bytes = b""
    #: Seconds for which a recording still wants the sandbox's messages; the driver adds it.
    traced_for: float = field(default=0.0, repr=False)
    #: Whether an actor holds its timers, as after its state directory was reopened; the driver adds it.
    reopened: bool = field(default=False, repr=False)


@immutable
class InstanceInstruction(Instruction):
    """The base of the instructions for one instance."""

    sandbox: str
    node: str
    address: str
    epoch: int

    @property
    def topic(self) -> tuple[str, str]:
        """Its subject: an instruction supersedes earlier ones on the same topic, which are then not retried.

        >>> ResumeInstance("shop", "alpha", "tcp://a", 1).topic == QuiesceInstance("shop", "beta", "tcp://b", 2).topic
        True
        """
        return self.sandbox, _TOPICS.get(type(self), type(self).__name__)


#: The reason of a `StopInstance` after which the state is deleted.
DESTROYED = "destroyed"


@immutable
class StopInstance(InstanceInstruction):
    """Stop an instance, even a starting one: gracefully, then by force. An absent one counts as stopped."""

    reason: str = "shutdown"
    cause: str = ""
    #: Whether it takes a final checkpoint first.
    keep: bool = False


@immutable
class WindDownInstance(InstanceInstruction):
    """Have an instance finish its work, but still serve the sandboxes that stop with it. `StopInstance` follows."""

    cause: str = ""


@immutable
class RestartInstance(InstanceInstruction):
    """Restart the OS process of an instance in place, with the same epoch."""

    reason: str = "restart"
    cause: str = ""


@immutable
class QuiesceInstance(InstanceInstruction):
    """Quiesce an instance and store its checkpoint, on the migration's target first."""

    cause: str = ""
    #: The node's name and address.
    target: tuple[str, str] = ("", "")


@immutable
class ResumeInstance(InstanceInstruction):
    """Resume a quiesced instance."""

    cause: str = ""


@immutable
class SetPeers(InstanceInstruction):
    """Confirm that an instance is the owner, and set the nodes that get its replicas."""

    peers: Addresses = ()


@immutable
class NodeInstruction(Instruction):
    """The base of the instructions for or about a node."""

    node: str
    address: str


@immutable
class GrantLease(NodeInstruction):
    """Grant a node's lease; this resumes the sandboxes of that incarnation, if they are suspended."""

    number: int
    #: Whether the grant goes to the node's renewer.
    renewer: bool = False


@immutable
class Rejoin(NodeInstruction):
    """Notify a node that it was declared lost: it stops its sandboxes, then joins again."""

    #: The incarnation that was declared lost; a later one has already joined.
    incarnation: int


@immutable
class AbandonNode(NodeInstruction):
    """Stop waiting for responses from a node."""


@immutable
class ForgetNode(Instruction):
    """Discard what is known about a lost node that cannot return."""

    node: str


@immutable
class DropCheckpoints(Instruction):
    """Remove all checkpoints of a sandbox, up to an epoch, from these nodes."""

    sandbox: str
    addresses: tuple[str, ...]
    #: The sandbox's highest epoch; a later sandbox with its id starts above it.
    epoch: int


@immutable
class SaveSandbox(Instruction):
    """Save a sandbox's status for the next run; a `StartInstance` is saved automatically."""

    saved: SavedSandbox


@immutable
class SaveGroup(Instruction):
    """Save a group for the next run."""

    saved: SavedGroup


@immutable
class ForgetGroup(Instruction):
    """Delete a saved group."""

    group: str


@immutable
class SetTimer(Instruction):
    """Report `TimerFired` with this token after `delay` seconds. A late timer is harmless."""

    token: str
    delay: float


@immutable
class RecordEvent(Instruction):
    """Append an event, without a sequence number, to the log."""

    event: Event


@immutable
class Reply(Instruction):
    """Reply that the request `cause` has succeeded."""

    cause: str
    #: created, restarted: the `SandboxRecord`; moved: the `Migration`; destroyed: None.
    value: Any = None


@immutable
class Refuse(Instruction):
    """Reply that the request `cause` has failed."""

    cause: str
    error: SuperlearnerError


_TOPICS: dict[type, str] = {QuiesceInstance: "move", ResumeInstance: "move", SetPeers: "peers"}
