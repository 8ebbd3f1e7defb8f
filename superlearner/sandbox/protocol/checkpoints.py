"""The frames that request, carry and confirm checkpoints."""

from typing import TypeAlias

from superlearner._util.immutable import immutable_kw_only
from superlearner.core.durability.segments import SegmentId
from superlearner.core.snapshot.saved_values import HostValues
from superlearner.sandbox.protocol.codec import Frame
from superlearner.sandbox.state_files import HostFile

# -- To the host


@immutable_kw_only
class Save(Frame):
    """Take a checkpoint. The host responds with `Saved` or `NotSaved`."""

    #: Identifies the response; 0 if nothing waits for it.
    number: int


@immutable_kw_only
class Copied(Frame):
    """The last large checkpoint is stored and replicated, or has failed."""


@immutable_kw_only
class BarrierPassed(Frame):
    """The responses before the oldest `Barrier` are released, or refused."""

    is_stored: bool


@immutable_kw_only
class ResendSegments(Frame):
    """The node has lost a segment, so the next checkpoint must send them all."""


@immutable_kw_only
class TakeValues(Frame):
    """For a while, fill in `Saved.values`: a view is watching."""


@immutable_kw_only
class FindOwnWork(Frame):
    """Check whether a state may change without a message. The host responds with `OwnWork`."""

    #: How many seconds to look ahead.
    horizon: float


# -- To the node


@immutable_kw_only
class Saved(Frame):
    """A checkpoint. Apart from `number`, the fields are those of `HostCheckpoint`."""

    #: Of its `Save`; 0 if the host has taken it by its policy, or for durable responses.
    number: int
    payload: bytes | HostFile
    next_serial: int
    skipped: tuple[tuple[str, str], ...]
    values: HostValues | None
    taken_at: float | None
    refuses_creation: bool = False


@immutable_kw_only
class NotSaved(Frame):
    """A checkpoint has failed."""

    #: As in `Saved`.
    number: int
    reason: str


@immutable_kw_only
class NewSegment(Frame):
    """A segment that the next `Manifest` lists."""

    id: SegmentId
    content: bytes | HostFile


@immutable_kw_only
class Manifest(Frame):
    """The segments of the following checkpoints; the node drops the others."""

    #: Concatenated.
    ids: bytes


@immutable_kw_only
class Unhandled(Frame):
    """Precedes a requested checkpoint that lacks the effects of some casts or sends."""

    #: Of its `Save`.
    number: int
    count: int


@immutable_kw_only
class Barrier(Frame):
    """Is held like a durable response. The node responds with `BarrierPassed`."""


@immutable_kw_only
class UnsavedCalls(Frame):
    """A method begins although acknowledged calls are unsaved, and it may block the host."""

    #: Seconds within which their checkpoint should arrive.
    due_in: float


@immutable_kw_only
class CheckpointDue(Frame):
    """Follows a `Pong` if the policy requires a checkpoint that the host has yet to send."""

    #: What delays it; empty if nothing does.
    obstacle: str


@immutable_kw_only
class OwnWork(Frame):
    """The response to `FindOwnWork`."""

    found: bool


ToHost: TypeAlias = Save | Copied | BarrierPassed | ResendSegments | TakeValues | FindOwnWork
ToNode: TypeAlias = (
    Saved | NotSaved | NewSegment | Manifest | Unhandled | Barrier | UnsavedCalls | CheckpointDue | OwnWork
)
