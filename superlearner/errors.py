"""The errors that superlearner raises, in one tree.

Each error says three things: what happened (its message), whether the request took effect
(``definite``), and what to do (``advice``). ``definite=True`` means that it certainly did *not*
take effect, so it is safe to repeat; ``definite=False`` means that it may have taken effect.

>>> error = NoProcess("shop/counter")
>>> error.code, error.definite
('no_process', True)
>>> print(error)
There is no process 'shop/counter'. Look at the names in tree() or processes().
"""

from __future__ import annotations

import dataclasses
import os
import string
from collections.abc import Iterable
from difflib import get_close_matches
from typing import Any, TypeVar, dataclass_transform

from superlearner._util.node_names import GREEK


def did_you_mean(word: Any, known: Iterable[str]) -> str:
    """Return ``"Did you mean ...?"`` with the nearest of the `known` words, or nothing when none is near.

    >>> did_you_mean("contuer", ["counter", "other"])
    "Did you mean 'counter'?"

    One of a series is not taken for a misspelling of another: of numbered names, or of the letters that name nodes.

    >>> did_you_mean("shop-2", ["shop-1"]), did_you_mean("zeta", ["beta"]), did_you_mean("left", ["client"])
    ('', '', '')
    """
    series, _, number = str(word).rpartition("-")
    if series and any(map(str.isdigit, number)):
        known = [other for other in known if other.rpartition("-")[0] != series]
    if word in GREEK:
        known = [other for other in known if other not in GREEK]
    found = get_close_matches(str(word), list(known), n=1, cutoff=0.65)
    return f"Did you mean {found[0]!r}?" if found else ""


def in_words(reason: Any) -> str:
    """Return an exit reason as part of a sentence, without its last full stop.

    >>> in_words(("shutdown", ("failed_to_start_child", "counter", "no money")))
    "its child 'counter' did not start: no money"
    """
    match reason:
        case (str("shutdown"), (str("failed_to_start_child"), child, why)):
            return f"its child {child!r} did not start: {in_words(why)}"
        case StartFailed() | CheckpointFailed():
            return str(reason.what()).removesuffix(".")
    inner = getattr(reason, "reason", reason) if isinstance(reason, Exception) else reason  # of an Exit
    text = inner.what() if isinstance(inner, SuperlearnerError) else str(reason)
    return text.removesuffix(".")


class _MessageFormatter(string.Formatter):
    """Formats templates of messages, with two more conversions.

    ``{target!q}`` is the quoted text of a value, ``{reason!w}`` an exit reason in words.
    """

    def convert_field(self, value: Any, conversion: str | None) -> Any:
        match conversion:
            case "q":
                return repr(str(value))
            case "w":
                return in_words(value)
        return super().convert_field(value, conversion)


_FORMATTER = _MessageFormatter()


class SuperlearnerError(Exception):
    """The root of the tree.

    Most subclasses only declare their fields (see `with_fields`) and the `template` of their message.
    """

    #: A stable, machine-readable name.
    code: str = "error"
    #: True: it certainly did not happen. False: it may have happened.
    definite: bool = True
    #: What happened, as one sentence with the fields in braces. Without it, the first argument is the message.
    template: str = ""
    #: What to do; the end of the printed error.
    advice: str = ""
    #: The same without Python, for readers in a terminal, on a page or over HTTP; empty where `advice` needs none.
    plain_advice: str = ""

    def __post_init__(self) -> None:
        """Make the fields the arguments of the exception, which its repr shows and pickle passes on."""
        self.args = tuple(getattr(self, field.name) for field in dataclasses.fields(self))  # type: ignore[arg-type]

    def what(self) -> str:
        """Return what happened as one sentence, without the advice."""
        if self.template:
            return _FORMATTER.vformat(self.template, (), vars(self))
        return str(self.args[0]) if self.args else type(self).__name__

    def __str__(self) -> str:
        return f"{self.what()} {self.advice}".rstrip()

    def next_step(self) -> str:
        """Return what to do for readers without Python: what `str` of the error ends with, in their terms.

        >>> NoSandbox("shop").next_step()
        'Look at the list of sandboxes.'
        """
        shown = str(self).removeprefix(self.what()).strip()
        if shown not in {"", self.advice}:
            return shown  # a hint, in place of the advice
        # Advice that was given later, or by a subclass, replaces both.
        declared = next(given for given in (vars(self), *map(vars, type(self).__mro__)) if "advice" in given)
        return str(declared.get("plain_advice") or declared["advice"])

    def _render_traceback_(self) -> list[str]:
        """Return what a notebook shows: the message below the caller's own lines, without those of libraries."""
        import traceback  # only where something is shown

        first = shown = traceback.TracebackException.from_exception(self)
        while shown is not None:
            for frame in [frame for frame in shown.stack if is_library(frame.filename)]:
                shown.stack.remove(frame)
            if shown.__cause__ is None:
                shown.__context__ = None
            shown = shown.__cause__  # type: ignore[assignment]
        return "".join(first.format()).splitlines()


def is_library(file: str) -> bool:
    """Tell whether a line of that file is superlearner's, Python's or the notebook's machinery."""
    package, python = os.path.dirname(__file__), os.path.dirname(os.__file__)  # noqa: PTH120 - texts are compared
    return (
        file.startswith(package)
        or "IPython" in file
        or (file.startswith(python) and "site-packages" not in file)
    )


_Error = TypeVar("_Error", bound=SuperlearnerError)


@dataclass_transform(eq_default=False)
def with_fields(error: type[_Error]) -> type[_Error]:
    """Let a class of errors declare its parameters as fields, as a dataclass does.

    Unlike a plain dataclass it is compared, hashed and shown as an exception.

    >>> @with_fields
    ... class SoldOut(SuperlearnerError):
    ...     template = "No seat is left in row {row}."
    ...     row: int = 0
    >>> SoldOut(7)
    SoldOut(7)
    >>> print(SoldOut(row=7))
    No seat is left in row 7.
    """
    return dataclasses.dataclass(eq=False, repr=False, match_args=False)(error)


class InvalidSpec(SuperlearnerError, ValueError):
    """A specification was refused at construction; nothing was started."""

    code = "invalid_spec"


class InvalidTransition(SuperlearnerError):
    """A state machine got an event that is illegal in its state: a bug of superlearner itself."""

    code = "invalid_transition"
    advice = "This is a bug of superlearner: please report it with the story above."


# -- Processes --------------------------------------------------------------------------------------


class NoProcess(SuperlearnerError):
    """No process has that name or pid.

    Parameters
    ----------
    target
        The name or pid that was asked for.
    known
        The existing names, to suggest the nearest one.
    """

    code = "no_process"
    template = "There is no process {target!q}."
    advice = "Look at the names in tree() or processes()."
    plain_advice = "Look at the processes of its sandbox."

    def __init__(self, target: Any = "it", known: Iterable[str] = ()) -> None:
        super().__init__(target)
        self.target = target
        #: ``"Did you mean ...?"``, or nothing.
        self.hint = did_you_mean(target, known)

    def __str__(self) -> str:
        return f"{self.what()} {self.hint or self.advice}"


class ProcessNotFound(NoProcess):
    """The node has no process with that pid.

    Parameters
    ----------
    pid
        The pid that was asked for.
    node
        The node.
    known
        The existing pids, to suggest the nearest one.
    """

    code = "process_not_found"
    template = "No process {pid!q} lives on node {node!r}; nothing was done."
    advice = "It may have ended, and its successor has another pid: list the processes again."

    def __init__(self, pid: Any = "it", node: Any = None, known: Iterable[str] = ()) -> None:
        super().__init__(pid, known)
        self.args = (pid, node)
        self.pid = pid
        self.node = node


@with_fields
class CallTimeout(SuperlearnerError, TimeoutError):
    """No reply came within the timeout. The request may still be handled; a late reply is dropped."""

    code = "call_timeout"
    template = "{target!q} did not answer within {timeout} s."
    definite = False
    advice = "It may still take effect. Give a longer timeout=, or look at the mailbox in processes()."
    plain_advice = (
        "It may still take effect: look at the state. A longer `timeout` waits for a sandbox that moves."
    )

    #: The sandbox or process that was called.
    target: Any = "it"
    #: Seconds until the call gave up.
    timeout: float | None = None


@with_fields
class NoTrace(SuperlearnerError):
    """No trace has that id."""

    code = "no_trace"
    advice = "It was stopped, has made room for newer ones, or has ended with the OS process of its sandbox."

    #: The id that was asked for.
    id: Any = None
    #: The existing ids.
    known: tuple[str, ...] = ()

    def what(self) -> str:
        there = ", ".join(self.known) or "none"
        return f"There is no trace {self.id!r} (there are: {there})."


@with_fields
class TooManyTraces(SuperlearnerError):
    """The limit of concurrent traces is reached; no trace was started."""

    code = "too_many_traces"
    template = "{limit} traces are being taken here already; no other was begun."
    advice = "Stop one, or wait until one has ended."

    #: The largest number of traces at a time.
    limit: int | None = None


@with_fields
class NotEnded(CallTimeout):
    """A process got an exit signal and is still alive."""

    code = "not_ended"
    template = "{target!q} still lives {timeout} s after it was told to end ({reason!w})."
    advice = (
        "It may still end. One that traps exits decides itself, and 'normal' ends nobody else: "
        "the reason 'kill' ends it surely."
    )

    #: The exit reason that was sent to it.
    reason: Any = None


@with_fields
class ProcessDied(SuperlearnerError):
    """The callee exited before it replied; its own exception is the ``__cause__`` if it could be pickled."""

    code = "process_died"
    definite = False
    advice = "The request may have taken effect in part; its supervisor decides what is started again."

    #: The exit reason of the callee.
    reason: Any = None
    #: The sandbox or process that was called.
    target: Any = None

    def what(self) -> str:
        who = "The process" if self.target is None else f"{str(self.target)!r}"
        return f"{who} died before it answered: {in_words(self.reason)}."


class CallsItself(ProcessDied):
    """A process called itself, which would deadlock."""

    code = "calls_itself"
    definite = True
    advice = "Call a function of your own, or cast() to yourself."

    def what(self) -> str:
        return f"{str(self.target)!r} called itself and would wait for ever."


class NotInProcess(SuperlearnerError):
    """A verb was used outside of a process, or awaited in a handler that is not async."""

    code = "not_in_process"
    advice = "Inside a process write `async def` handlers to wait; outside use the runtime's methods, e.g. rt.call()."


@with_fields
class BadReturn(SuperlearnerError, TypeError):
    """A handler returned an invalid value; its process has exited."""

    code = "bad_return_value"
    template = "{handler} returned {value}: return {allowed}."

    #: The handler, such as ``"Counter.handle_cast"``.
    handler: str = "a handler"
    #: The repr of the returned value.
    value: str = "None"
    #: What it may return instead.
    allowed: str = "the new state"


@with_fields
class NameTaken(SuperlearnerError):
    """The name is registered to another process."""

    code = "name_taken"
    template = "The name {name!r} belongs to {pid}."
    advice = "Choose another name, or end its owner first."

    #: The pid of the owner.
    pid: Any = None
    #: The name.
    name: Any = None


@with_fields
class StartFailed(SuperlearnerError):
    """A process or a sandbox could not start."""

    code = "start_failed"
    advice = "Mend what the reason names, then start it again."

    #: The exit reason of the start.
    reason: Any = None
    #: The child or sandbox.
    what_failed: Any = None

    def what(self) -> str:
        who = "The start" if self.what_failed is None else f"The start of {str(self.what_failed)!r}"
        return f"{who} failed: {in_words(self.reason)}."


# -- Supervisor verbs -------------------------------------------------------------------------------


@with_fields
class AlreadyStarted(SuperlearnerError):
    """A child with that id, or a process with that name, is already running."""

    code = "already_started"
    template = "It runs already as {pid}."
    advice = "Use it, or terminate it first."

    #: Its pid.
    pid: Any = None


@with_fields
class AlreadyPresent(SuperlearnerError):
    """The supervisor has a child with that id, which is not running."""

    code = "already_present"
    template = "The supervisor has a child {id!r} already; it is not running."
    advice = "Use restart_child(), or delete_child() before you start another."
    plain_advice = "Restart that child, or delete it before you start another."

    #: The child's id.
    id: Any = None


@with_fields
class ChildRunning(SuperlearnerError):
    """The request needs a child that is not running."""

    code = "child_running"
    template = "The child {id!r} is running."
    advice = "Call terminate_child() first."
    plain_advice = "Terminate the child first."

    #: The child's id.
    id: Any = None


@with_fields
class ChildNotFound(SuperlearnerError):
    """The supervisor has no such child."""

    code = "child_not_found"
    template = "The supervisor has no child {id!q}."
    advice = "which_children() lists those it has."
    plain_advice = "Look at the children of the supervisor."

    #: The id or pid that was asked for.
    id: Any = None


@with_fields
class MaxChildren(SuperlearnerError):
    """A dynamic supervisor is full."""

    code = "max_children"
    template = "The supervisor has reached its {limit} children."
    advice = "End a child, or give the supervisor a larger max_children."

    #: Its ``max_children``.
    limit: int | None = None


# -- Sandboxes and the cluster ----------------------------------------------------------------------


class NoSandbox(NoProcess):
    """The cluster knows no sandbox of that id."""

    code = "no_sandbox"
    template = "There is no sandbox {target!q}."
    advice = "sandboxes() lists those there are."
    plain_advice = "Look at the list of sandboxes."


@with_fields
class SandboxExists(SuperlearnerError):
    """The id is in use; nothing was created."""

    code = "sandbox_exists"
    advice = "Choose another id, or destroy_sandbox() the old one first."
    plain_advice = "Choose another id, or destroy the old one first."

    #: The sandbox's id.
    id: Any = None
    #: Where it runs.
    node: Any = None

    def what(self) -> str:
        where = f" on node {self.node!r}" if self.node else ""
        return f"A sandbox {self.id!r} exists already{where}; nothing was created."


@with_fields
class SandboxFailed(SuperlearnerError):
    """The sandbox failed more often than its restart intensity allows, and is not restarted any more."""

    code = "sandbox_failed"
    template = "The sandbox {id!r} has failed and was given up: {reason!w}."
    advice = "cluster.story(id) tells how; restart() tries again."
    plain_advice = "Its events tell why it ends: mend that, then restart it."

    #: The sandbox's id.
    id: Any = None
    #: Its last exit reason.
    reason: Any = None


#: The prefix of the exit reason of a durable sandbox that cannot find its acknowledged state.
STATE_LOST = "its state is lost"


class StateLost(SandboxFailed):
    """A durable sandbox has no intact checkpoint with everything it acknowledged, so it refuses to start."""

    code = "state_lost"
    template = "The durable sandbox {id!r} accepts no requests because {reason!w}."
    advice = (
        "Call cluster.sandbox(id).reset() to start from scratch, or restore(epoch, seq) to accept an older checkpoint. "
        "To survive the loss of all workers, a cluster needs a state_dir on reliable storage."
    )
    plain_advice = (
        "Reset it to start from scratch, or restore an older checkpoint. "
        "To survive the loss of all workers, a cluster needs a state_dir on reliable storage."
    )


class DurabilityWarning(UserWarning):
    """A durable sandbox was created on a cluster without a ``state_dir``."""


def is_state_lost(reason: Any) -> bool:
    """Return whether an exit reason says that the state of a durable sandbox is lost."""
    return isinstance(reason, str) and reason.startswith(STATE_LOST)


def sandbox_failure(id: str, reason: Any) -> SandboxFailed:
    """Return the error for a request to a sandbox that failed with this reason."""
    return (StateLost if is_state_lost(reason) else SandboxFailed)(id, reason)


@with_fields
class SandboxDown(SuperlearnerError):
    """The sandbox has no OS process at the moment; nothing was done to it."""

    code = "sandbox_down"
    template = "The sandbox {id!r} has no OS process now: it is {status}."
    advice = "Nothing was done to it. info().status tells when it runs."
    plain_advice = "Nothing was done to it. Wait until it runs."

    #: The sandbox's id.
    id: Any = None
    #: Its status.
    status: str = "starting"


@with_fields
class NoGroup(SuperlearnerError):
    """The cluster has no such group of sandboxes."""

    code = "no_group"
    template = "There is no group {group!r}; nothing was changed."
    advice = "groups() lists those there are; create_group() makes one."
    plain_advice = "Look at the list of groups, or create it."

    #: The id that was asked for.
    group: Any = None


@with_fields
class NoFault(SuperlearnerError):
    """No fault with that id is active."""

    code = "no_fault"
    template = "No fault {fault!r} acts now, so nothing was changed: it has ended, or never was."
    advice = "chaos.faults() lists those that act."
    plain_advice = "Look at the list of faults."

    #: The id that was asked for.
    fault: Any = None


@with_fields
class NoAlert(SuperlearnerError):
    """No alert with that id is active."""

    code = "no_alert"
    template = "No alert {alert!r} is active, so nothing was changed: it was resolved, or never was."
    advice = "alerts() lists them."
    plain_advice = "Look at the list of alerts."

    #: The id that was asked for.
    alert: Any = None
    #: The ids of the active alerts.
    active: tuple[str, ...] = ()


@with_fields
class GroupExists(SuperlearnerError):
    """The group's id is in use; nothing was created."""

    code = "group_exists"
    template = "A group {group!r} exists already; nothing was created."
    advice = "Choose another id, or destroy_group() the old one first."
    plain_advice = "Choose another id, or destroy the old one first."

    #: The id.
    group: Any = None


@with_fields
class GroupFailed(SuperlearnerError):
    """The group failed more often than its restart intensity allows; all its members are down."""

    code = "group_failed"
    template = "The group {group!r} has failed and its members are down: {reason!s}."
    advice = "cluster.restart_group(id) starts all its members again."
    plain_advice = "Restart the group: that starts all its members again."

    #: The group's id.
    group: Any = None
    #: Why it failed.
    reason: Any = None


@with_fields
class UnknownNode(SuperlearnerError):
    """The cluster has no such node."""

    code = "unknown_node"
    advice = "cluster.nodes() lists the nodes."
    plain_advice = "Look at the list of nodes."

    #: The name that was asked for.
    node: Any = None
    #: The names of the nodes that are up.
    nodes: tuple[str, ...] = ()

    def what(self) -> str:
        known = f" There are: {', '.join(self.nodes)}." if self.nodes else ""
        return f"There is no node {self.node!r}; nothing was changed.{known}"

    def __str__(self) -> str:
        return f"{self.what()} {did_you_mean(self.node, self.nodes) or self.advice}"


class NodeDown(UnknownNode):
    """The node belongs to the cluster, but is down."""

    code = "node_down"
    advice = "Name another node, or wait until cluster.nodes() shows that it is up."
    plain_advice = "Name another node, or wait until it is up."

    def what(self) -> str:
        others = f" There are: {', '.join(self.nodes)}." if self.nodes else ""
        return f"Node {self.node!r} is down; nothing was changed.{others}"

    def __str__(self) -> str:
        return f"{self.what()} {self.advice}"


def no_such_node(node: Any, up: Iterable[str], *, known: bool) -> UnknownNode:
    """Return the error for a node that is not up: `NodeDown` if the cluster knows it."""
    return (NodeDown if known else UnknownNode)(node, tuple(sorted(up)))


@with_fields
class NodeNotAvailable(SuperlearnerError):
    """The node cannot answer requests now."""

    code = "node_not_available"
    template = "The node {node!r} is not available: {reason!w}."
    advice = "Nothing was done. cluster.nodes() tells when it is up; its sandboxes go on elsewhere if it stays away."
    plain_advice = "Nothing was done. Its sandboxes go on elsewhere if it stays away."

    #: Its name.
    node: Any = None
    #: Why.
    reason: Any = None


@with_fields
class NoPlacement(SuperlearnerError):
    """The placement rules refuse every node."""

    code = "no_placement"
    advice = "explain_placement() shows the whole table."
    plain_advice = "Make room on a node, or add one."

    #: The sandbox's id.
    id: Any = None
    #: Each node with the reason why it was refused.
    reasons: tuple[tuple[str, str], ...] = ()

    def what(self) -> str:
        because = "; ".join(f"{node}: {reason}" for node, reason in self.reasons) or "the cluster has no node"
        return f"No node can take the sandbox {self.id!r} ({because})."


@with_fields
class StaleEpoch(SuperlearnerError):
    """The request reached an instance that no longer owns the sandbox; it was refused."""

    code = "stale_epoch"
    advice = "Ask again: the registry knows the new owner."

    #: The sandbox's id.
    sandbox: Any = None
    #: The epoch of the request.
    epoch: int | None = None
    #: The newest epoch, if known.
    current: int | None = None

    def what(self) -> str:
        newer = f" (now {self.current})" if self.current is not None else ""
        return f"Epoch {self.epoch} of sandbox {self.sandbox!r} is over{newer}."


@with_fields
class MissedEvents(SuperlearnerError):
    """A picture of the cluster cannot be continued by this event: others lie between them."""

    code = "missed_events"
    advice = "Take a new one: cluster.snapshot()."
    plain_advice = "Load the picture anew."

    #: The last event that the picture contains.
    seen: int = 0
    #: The event that came.
    came: int = 0

    def what(self) -> str:
        return f"Event {self.came} does not continue the picture after event {self.seen}, or has no rows."


@with_fields
class NoConnection(SuperlearnerError):
    """The connection to the sandbox's node was lost before the reply."""

    code = "no_connection"
    definite = False
    advice = (
        "It may have taken effect. Ask for the state. Calls of durable actors, and those that are idempotent or have a "
        "request_id, are sent again."
    )
    plain_advice = (
        "It may have taken effect: look at the state. A call with a `request_id` can be sent again."
    )

    #: The sandbox or process that was called.
    target: Any = None
    #: Why it was lost, if known.
    reason: Any = None

    def what(self) -> str:
        why = f": {in_words(self.reason)}" if self.reason else ""
        return f"The connection to {str(self.target)!r} was lost before it answered{why}."


@with_fields
class NoQuorum(SuperlearnerError):
    """Too few nodes are reachable to decide safely; nothing was changed."""

    code = "no_quorum"
    template = "Only {alive} of {known} nodes can be reached: no quorum."
    advice = "It works again when more than half of the nodes are back."

    #: How many nodes can be reached.
    alive: int = 0
    #: How many nodes the cluster has.
    known: int = 0


@with_fields
class MoveFailed(SuperlearnerError):
    """A migration failed; the old instance keeps serving, unless it was lost meanwhile."""

    code = "move_failed"
    advice = "The sandbox still runs where it was; cluster.story(id) tells each phase."
    plain_advice = "The sandbox still runs where it was; its events tell each phase."

    #: The sandbox's id.
    id: Any = None
    #: Why.
    reason: Any = None
    #: Whether the old instance keeps serving.
    stays: bool = True

    def __post_init__(self) -> None:
        super().__post_init__()
        if not self.stays:
            self.advice = "info() shows what has become of it; cluster.story(id) tells each phase."
            self.plain_advice = "Its events tell each phase, and what has become of it."

    def what(self) -> str:
        rolled_back = " and was rolled back" if self.stays else ""
        return f"The move of sandbox {self.id!r} failed{rolled_back}: {in_words(self.reason)}."


@with_fields
class DrainFailed(SuperlearnerError):
    """A node could not be drained; sandboxes that have moved stay there, and the node, if up, takes new ones."""

    code = "drain_failed"
    template = "Node {node!r} could not be drained: {reason!w}."
    advice = "It goes on serving; cluster.story(id) tells why a sandbox could not be moved."
    plain_advice = "It goes on serving; the events tell why a sandbox could not be moved."

    #: The node's name.
    node: Any = None
    #: Why.
    reason: Any = None
    #: Whether the node is still up.
    lives: bool = True

    def __post_init__(self) -> None:
        super().__post_init__()
        if not self.lives:
            self.advice = self.plain_advice = "Its sandboxes go on elsewhere, from their newest checkpoints."


#: The remedy for an object that cannot be saved as a whole.
LEAVE_OUT = (
    "Locks, connections and open files cannot be saved: leave them out in __getstate__, and make them again in "
    "__setstate__."
)


@with_fields
class CheckpointFailed(SuperlearnerError):
    """A checkpoint could not be taken or stored; the previous one stays valid."""

    code = "checkpoint_failed"
    template = "The checkpoint of sandbox {id!r} failed: {reason!w}."
    advice = "The last good checkpoint is kept."

    #: The sandbox's id.
    id: Any = None
    #: Why.
    reason: Any = None


@with_fields
class NotDurable(SuperlearnerError):
    """The state behind a reply could not be stored, in a sandbox with ``durability="reply"``."""

    code = "not_durable"
    template = "The answer of {target!q} is not durable: {reason!s}."
    definite = False
    advice = (
        "It was carried out, and is lost if its sandbox's node is lost before the next checkpoint. Ask for the state, "
        "or repeat the call with the same request_id, if it had one."
    )

    #: The sandbox or process that was called.
    target: Any = None
    #: Why it could not be stored.
    reason: Any = None

    def __post_init__(self) -> None:
        super().__post_init__()
        reason = str(self.reason)
        if "cannot be saved" in reason:
            self.advice = f"{self.advice} {LEAVE_OUT}"
        elif "could not be written" in reason:
            self.advice = (
                f"{self.advice} The next one is stored as soon as there is room where this one was refused."
            )


@with_fields
class RequestIdTaken(SuperlearnerError):
    """The request id was already used for a different request; nothing was done."""

    code = "request_id_taken"
    template = "The request id {request_id!r} is that of another request to this sandbox; nothing was done."
    advice = "Give each request an id of its own, such as str(uuid.uuid4()), and repeat it only with the same request."
    plain_advice = "Give each request an id of its own, and repeat it only with the same request."

    #: The id.
    request_id: Any = None
    #: The sandbox or process that was called.
    target: Any = None


@with_fields
class ReloadFailed(SuperlearnerError):
    """Loading new code failed; the old code, states and specs were restored."""

    code = "reload_failed"
    template = "The reload failed at {id!q} and was rolled back: {reason!w}."
    advice = "The application runs on as before."

    #: The child at which it failed.
    id: Any = None
    #: Why.
    reason: Any = None


@with_fields
class NotSerializable(SuperlearnerError, TypeError):
    """A message, a reply or an application could not be pickled."""

    code = "not_serializable"
    advice = "Send plain values: numbers, texts, tuples, lists, dicts, dataclasses."

    #: Which value, such as ``"the request"``.
    what_is: Any = "the value"
    #: The error of the serializer.
    reason: Any = None

    def __post_init__(self) -> None:
        super().__post_init__()
        # The handler has returned before its reply is pickled.
        self.definite = self.what_is not in _ANSWERS
        if self.what_is == "the application":
            self.advice = (
                "Make locks, sockets and open files in the sandbox: in a GenServer's init(), or in the __init__ of an "
                "actor's class."
            )
        elif self.what_is == "the state":
            self.advice = (
                "It stays as it is in the sandbox; keep locks, sockets and open files out of states."
            )

    def what(self) -> str:
        return f"Could not serialise {self.what_is}: {in_words(self.reason)}{self._happened()}."

    def _happened(self) -> str:
        if not self.definite:
            return "; the request was handled, and the new state is kept"
        return "; nothing was done" if self.what_is in _ASKED else ""


#: Values of `NotSerializable.what_is` that come back from a sandbox, and that are sent to one.
_ANSWERS = ("the reply", "the answer")
_ASKED = ("the request", "the message", "the application")


class MessageTooLarge(NotSerializable):
    """A message, a reply or an application is larger than the setting ``superlearner.message-limit``.

    Parameters
    ----------
    what_is
        Which value, such as ``"the request"``.
    size, limit
        Its size and the limit, in bytes.
    """

    code = "message_too_large"
    advice = "Put large data into a file and send its path, or send it in parts."

    def __init__(self, what_is: Any = "the value", size: int = 0, limit: int = 0) -> None:
        super().__init__(what_is)
        self.args = (what_is, size, limit)
        self.size = size
        self.limit = limit
        self.advice = type(self).advice

    def what(self) -> str:
        return (
            f"{str(self.what_is).capitalize()} of {self.size / 2**20:,.1f} MiB is above the limit of "
            f"{self.limit / 2**20:,.1f} MiB (the setting superlearner.message-limit){self._happened()}."
        )


class ClusterNotFound(SuperlearnerError):
    """No cluster answers at that address."""

    code = "cluster_not_found"
    advice = "Start one with `superlearner start`, or with superlearner.Cluster()."
    plain_advice = "Start one with `superlearner start`."


class ClusterSilent(ClusterNotFound):
    """A local cluster runs but does not answer: it is frozen, or the machine is overloaded."""

    code = "cluster_silent"
    advice = "Try again, or end it with `superlearner stop`."


class ClusterClosed(SuperlearnerError):
    """The cluster, or this connection to it, has been closed."""

    code = "cluster_closed"
    advice = (
        "Connect again: with superlearner.connect() to the local cluster, with superlearner.connect(client) or "
        "connect(address) to another one."
    )
    plain_advice = "The cluster has ended or starts again: ask again when there is one."


class Unsupported(SuperlearnerError):
    """The cluster does not support the request."""

    code = "unsupported"
