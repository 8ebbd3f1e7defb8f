"""The frames through which a node observes a host: pings, events, traces and inspections."""

from typing import Any, TypeAlias

from superlearner._util.immutable import immutable_kw_only
from superlearner.core.health.deadlocks import Waits
from superlearner.sandbox.protocol.codec import Frame

# -- To the host


@immutable_kw_only
class Ping(Frame):
    """Once its application runs, the host responds with `Pong`."""

    #: See `CallStatistics.mark`.
    mark: tuple[float, int]


@immutable_kw_only
class Trace(Frame):
    """Report messages, and take values with checkpoints, for a while."""

    seconds: float


@immutable_kw_only
class Inspect(Frame):
    """Describe a process or the failed calls. The host responds with `Inspected`; see also `inspection_files`."""

    number: int
    #: Pickled by the client.
    request: bytes


# -- To the node


@immutable_kw_only
class Pong(Frame):
    """The host's load, after the requests that preceded the `Ping`."""

    #: Of the `Ping`.
    mark: tuple[float, int]
    #: The numbers of handled messages, of messages in mailboxes, and of processes.
    handled: int
    mailbox: int
    processes: int
    #: As in `QueueReport`: how many messages have not started, the method that they wait behind, and its process's
    #: progress.
    queue: int
    blocking: str | None
    finished: int


@immutable_kw_only
class MethodsWaiting(Frame):
    """Follows a `Pong` if methods of the actor are waiting for other actors."""

    waits: Waits


@immutable_kw_only
class Events(Frame):
    """A batch of events, and the changes of the process tree since the last one."""

    #: From `Event.as_dict`.
    events: list[dict[str, Any]]
    tree: dict[str, Any] | None


@immutable_kw_only
class Inspected(Frame):
    """The response to `Inspect`."""

    number: int
    status: int
    payload: bytes


ToHost: TypeAlias = Ping | Trace | Inspect
ToNode: TypeAlias = Pong | MethodsWaiting | Events | Inspected
