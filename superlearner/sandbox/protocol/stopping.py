"""The frames of a planned stop, and of a host's exit. `superlearner.core.instance.stopping` has the rules."""

from typing import Any, TypeAlias

from superlearner._util.immutable import immutable_kw_only
from superlearner.core.instance.stages import Stage
from superlearner.sandbox.protocol.codec import Frame
from superlearner.sandbox.protocol.retries import Retry

# -- To the host


@immutable_kw_only
class BeginStop(Frame):
    """A planned stop begins."""


@immutable_kw_only
class Halt(Frame):
    """Finish the work of a stage. The host responds with `Halted`, unless a later order has arrived by then."""

    #: Grows with each `Halt` and `Admit`.
    order: int
    stage: Stage


@immutable_kw_only
class Admit(Frame):
    """Handle the previous request in spite of the stop. After a `Halt`, the host responds with `Halted` again."""

    order: int
    target: Any
    is_call: bool


@immutable_kw_only
class Seal(Frame):
    """No more messages will arrive, and the next requested checkpoint is the final one."""

    #: The calls that it passes on to the next host.
    retries: list[Retry]


@immutable_kw_only
class Resume(Frame):
    """The stop is rolled back."""


@immutable_kw_only
class Stop(Frame):
    """Stop the application. The host responds with `Ended`, and exits."""

    reason: str
    timeout: float


# -- To the node


@immutable_kw_only
class HasTerminate(Frame):
    """A server's ``terminate`` will run at the stop. Sent at the start, and in response to `BeginStop`."""


@immutable_kw_only
class StopHook(Frame):
    """Whether the actor has an ``__actor_stop__`` that has yet to run."""

    pending: bool


@immutable_kw_only
class Halted(Frame):
    """The host has finished the work of the latest order, and begins nothing new."""

    order: int
    #: Whether it runs an actor that has no use for the replies to its calls.
    is_idle_actor: bool


@immutable_kw_only
class Unfinished(Frame):
    """Precedes a final checkpoint: what the handlers that a retry will run again have done so far."""

    #: How many messages they have sent, and the numbers of their open calls.
    sent: int
    calls: list[int]
    #: Whether other processes of the sandbox have handled messages since they began.
    siblings_ran: bool


@immutable_kw_only
class Awaited(Frame):
    """Follows `Unfinished` if the stop discards the replies to some calls."""

    #: By the number of the call.
    receivers: dict[int, str]


@immutable_kw_only
class Ended(Frame):
    """The root supervisor has exited, after a `Stop` or on its own. The end of the stream follows."""

    #: A string, or ``("shutdown", detail)``.
    reason: str | tuple[str, str]
    #: Whether a bad request has caused it, so that the restart does not count towards the sandbox's limit.
    blames_request: bool


ToHost: TypeAlias = BeginStop | Halt | Admit | Seal | Resume | Stop
ToNode: TypeAlias = HasTerminate | StopHook | Halted | Unfinished | Awaited | Ended
