"""The frames that start a host, in the order in which they are sent."""

from collections.abc import Mapping
from typing import Any, NamedTuple, TypeAlias

from superlearner._util.immutable import immutable_kw_only
from superlearner.core.durability.segments import SegmentId
from superlearner.core.snapshot.saved_values import HostValues
from superlearner.sandbox.protocol.actors import StoredCallId
from superlearner.sandbox.protocol.codec import Frame


class CheckpointFile(NamedTuple):
    """A large checkpoint, which the host reads from its node's file."""

    path: str
    checksum: int


@immutable_kw_only
class SetEnvironment(Frame):
    """Set environment variables, before the application is loaded."""

    variables: Mapping[str, str]


@immutable_kw_only
class Load(Frame):
    """Apply the sandbox's limits, and unpickle its application. The host responds with `Loaded`."""

    #: The name of the OS process.
    title: str
    #: The fields of its `Resources`.
    limits: Mapping[str, Any]
    application: bytes


@immutable_kw_only
class Loaded(Frame):
    """Loading is over. If it has failed, the response to `Start` says why."""


@immutable_kw_only
class RestoreSegment(Frame):
    """A segment of the checkpoint that `Start` will restore."""

    id: SegmentId
    #: Its bytes, or the path of its file.
    content: bytes | str


@immutable_kw_only
class Start(Frame):
    """Start the loaded application. The host responds with `Ready` or `Failed`."""

    sandbox: str
    node: str
    epoch: int
    #: As in `NodeServices`.
    cluster_id: str | None
    dask_client: bytes | None
    #: The lowest serial that its pids may have.
    first_serial: int
    #: Whether it is a migration's target, which does not own the sandbox before `Own`.
    tentative: bool

    #: The checkpoint to restore, and the concatenated ids of its segments.
    restore: bytes | CheckpointFile | None
    manifest: bytes
    #: Whether the restored state must be saved again, even if no message changes it.
    dirty: bool
    #: Whether the start fails if a state of the checkpoint cannot be restored.
    strict: bool
    #: Whether ``restore`` has rolled back to this checkpoint, whose unanswered calls were settled long ago.
    rewinds: bool
    #: Whether a client has chosen this checkpoint, so that its timers may have run already.
    revives: bool
    #: Whether it is the first host after a state directory was reopened; see `TimerHold`.
    reopened: bool
    #: How often a host has died during each unfinished timer.
    timer_deaths: Mapping[str, int]
    #: Whether a shard runs its last attempts one by one, because the previous crash could not be attributed.
    isolates_last_attempts: bool
    #: The stored calls and the timers that must fail instead of running.
    skipped_calls: list[StoredCallId]
    skipped_timers: list[str]

    #: The checkpoint policy, as in `Checkpoint`.
    every: float | None
    messages: int | None
    durable: bool
    #: The folder for large checkpoints; None if all are sent in frames.
    states: str | None
    #: Whether it may take checkpoints in a forked child.
    forks: bool

    #: The settings with these names.
    request_ids_limit: int
    request_ids_age: float
    request_ids_reply_bytes: int
    request_ids_digest_limit: int
    request_ids_digest_age: float
    message_limit: int

    #: Whether it always reports its messages; and otherwise for how many seconds.
    traced: bool
    traced_for: float


@immutable_kw_only
class Converting(Frame):
    """The checkpoint comes from another version of Python."""

    #: Whether its program has declared the sandbox again.
    is_declared: bool


@immutable_kw_only
class Ready(Frame):
    """The application runs. The fields are those of `StartedHost`."""

    converted: bool
    dropped: str | None
    values: HostValues | None


@immutable_kw_only
class Failed(Frame):
    """The application has not started, and the host exits."""

    reason: str


@immutable_kw_only
class Own(Frame):
    """The instance owns the sandbox, so the host may begin work of its own, such as timers."""


ToHost: TypeAlias = SetEnvironment | Load | RestoreSegment | Start | Own
ToNode: TypeAlias = Loaded | Converting | Ready | Failed
