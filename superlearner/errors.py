"""The exception hierarchy of superlearner.

Each error reports what happened (its message), whether the request took effect (``definite``), and what to do
(``advice``). ``definite=True`` means that the request certainly did *not* take effect, so it is safe to retry;
``definite=False`` means that it may have taken effect.

>>> error = NoProcess("shop/counter")
>>> error.code, error.definite
('no_process', True)
>>> print(error)
There is no process 'shop/counter'. Check the names in tree() or processes().
"""

from __future__ import annotations

import dataclasses
import errno
import string
from collections.abc import Iterable
from difflib import get_close_matches
from typing import Any, TypeVar, dataclass_transform

from superlearner._util.node_names import GREEK
from superlearner._util.user_code import is_runtime_file


def did_you_mean(word: Any, known: Iterable[str]) -> str:
    """Return ``"Did you mean ...?"`` with the closest of the `known` words, or ``""`` if none is close.

    >>> did_you_mean("contuer", ["counter", "other"])
    "Did you mean 'counter'?"

    Names in the same series (numbered names, or the Greek letters that name nodes) are not treated as typos.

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
    """Format an exit reason for use inside a sentence, without a trailing period.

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
    """The base class of all superlearner errors.

    Most subclasses only declare their fields (see `with_fields`) and the `template` of their message.
    """

    #: A stable, machine-readable name.
    code: str = "error"
    #: True if the request certainly had no effect; False if it may have taken effect.
    definite: bool = True
    #: What happened, as one sentence with the fields in braces. Without it, the first argument is the message.
    template: str = ""
    #: What to do about it; printed after the message.
    advice: str = ""
    #: The advice for CLI, web and HTTP users; empty if `advice` mentions no Python API.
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
        """Return the advice for CLI, web and HTTP users, without references to the Python API.

        >>> NoSandbox("shop").next_step()
        'Check the list of sandboxes.'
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
            for frame in [frame for frame in shown.stack if is_runtime_file(frame.filename)]:
                shown.stack.remove(frame)
            if shown.__cause__ is None:
                shown.__context__ = None
            shown = shown.__cause__  # type: ignore[assignment]
        return "".join(first.format()).splitlines()


_Error = TypeVar("_Error", bound=SuperlearnerError)


@dataclass_transform(eq_default=False)
def with_fields(error: type[_Error]) -> type[_Error]:
    """Class decorator that lets an error declare its parameters as dataclass fields.

    Unlike a plain dataclass, the result compares, hashes and prints like an exception.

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
    """A spec failed validation; nothing was started."""

    code = "invalid_spec"


class InvalidTransition(SuperlearnerError):
    """A state machine received an event that is illegal in its current state. This is a bug in superlearner."""

    code = "invalid_transition"
    advice = "This is a bug in superlearner: please report it and include the event history above."


# -- Processes --------------------------------------------------------------------------------------


class NoProcess(SuperlearnerError):
    """No process has that name or pid.

    Parameters
    ----------
    target
        The requested name or pid.
    known
        The existing names, used to suggest a close match.
    """

    code = "no_process"
    template = "There is no process {target!q}."
    advice = "Check the names in tree() or processes()."
    plain_advice = "List the processes of its sandbox."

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
        The requested pid.
    node
        The node.
    known
        The existing pids, used to suggest a close match.
    """

    code = "process_not_found"
    template = "There is no process {pid!q} on node {node!r}; nothing was done."
    advice = "It may have exited, and a restarted process gets a new pid: list the processes again."

    def __init__(self, pid: Any = "it", node: Any = None, known: Iterable[str] = ()) -> None:
        super().__init__(pid, known)
        self.args = (pid, node)
        self.pid = pid
        self.node = node


@with_fields
class CallTimeout(SuperlearnerError, TimeoutError):
    """No reply arrived within the timeout. The request may still be handled; a late reply is dropped."""

    code = "call_timeout"
    template = "{target!q} did not reply within {timeout} s."
    definite = False
    advice = "It may still take effect. Pass a longer timeout=, or check the mailbox in processes()."
    plain_advice = (
        "It may still take effect: check the state. Use a longer `timeout` to wait out a migration."
    )

    #: The sandbox or process that was called.
    target: Any = "it"
    #: The timeout, in seconds.
    timeout: float | None = None


@with_fields
class NoTrace(SuperlearnerError):
    """No trace has that id."""

    code = "no_trace"
    advice = "It was stopped, evicted by newer traces, or lost when its sandbox's OS process exited."

    #: The requested id.
    id: Any = None
    #: The existing ids.
    known: tuple[str, ...] = ()

    def what(self) -> str:
        there = ", ".join(self.known) or "none"
        return f"There is no trace {self.id!r} (available: {there})."


@with_fields
class TooManyTraces(SuperlearnerError):
    """The limit of concurrent traces has been reached; no trace was started."""

    code = "too_many_traces"
    template = "{limit} traces are already running here; no new trace was started."
    advice = "Stop one, or wait for one to finish."

    #: The maximum number of concurrent traces.
    limit: int | None = None


@with_fields
class NotEnded(CallTimeout):
    """A process received an exit signal and is still alive."""

    code = "not_ended"
    template = "{target!q} is still alive {timeout} s after receiving an exit signal ({reason!w})."
    advice = (
        "It may still exit. A process that traps exits can ignore the signal, and 'normal' does not terminate "
        "other processes: use the reason 'kill' to force it."
    )

    #: The exit reason that was sent to it.
    reason: Any = None


@with_fields
class ProcessDied(SuperlearnerError):
    """The callee exited before it replied; its own exception is the ``__cause__`` if it could be pickled."""

    code = "process_died"
    definite = False
    advice = "The request may have partly taken effect; the supervisor decides what is restarted."

    #: The exit reason of the callee.
    reason: Any = None
    #: The sandbox or process that was called.
    target: Any = None

    def what(self) -> str:
        who = "The process" if self.target is None else f"{str(self.target)!r}"
        return f"{who} died before replying: {in_words(self.reason)}."


class CallsItself(ProcessDied):
    """A process called itself, which would deadlock."""

    code = "calls_itself"
    definite = True
    advice = "Call the function directly, or use cast() instead."

    def what(self) -> str:
        return f"{str(self.target)!r} called itself and would deadlock."


class NotInProcess(SuperlearnerError):
    """A process operation was used outside a process, or awaited in a handler that is not async."""

    code = "not_in_process"
    advice = "Inside a process, use an `async def` handler to wait; outside, use the runtime's methods, e.g. rt.call()."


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
    template = "The name {name!r} is already registered to {pid}."
    advice = "Choose another name, or stop its owner first."

    #: The pid of the owner.
    pid: Any = None
    #: The name.
    name: Any = None


@with_fields
class StartFailed(SuperlearnerError):
    """A process or a sandbox could not start."""

    code = "start_failed"
    advice = "Fix the cause, then start it again."

    #: The exit reason of the failed start.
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
    template = "It is already running as {pid}."
    advice = "Use it, or terminate it first."

    #: Its pid.
    pid: Any = None


@with_fields
class AlreadyPresent(SuperlearnerError):
    """The supervisor already has a child with that id, which is not running."""

    code = "already_present"
    template = "The supervisor already has a child {id!r}, which is not running."
    advice = "Use restart_child(), or delete_child() before starting another."
    plain_advice = "Restart that child, or delete it before starting another."

    #: The child's id.
    id: Any = None


@with_fields
class ChildRunning(SuperlearnerError):
    """The operation requires a child that is not running."""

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
    advice = "Use which_children() to list its children."
    plain_advice = "List the supervisor's children."

    #: The requested id or pid.
    id: Any = None


@with_fields
class MaxChildren(SuperlearnerError):
    """A dynamic supervisor is full."""

    code = "max_children"
    template = "The supervisor has reached its limit of {limit} children."
    advice = "Terminate a child, or increase max_children."

    #: Its ``max_children``.
    limit: int | None = None


# -- Sandboxes and the cluster ----------------------------------------------------------------------


class NoSandbox(NoProcess):
    """The cluster has no sandbox with that id."""

    code = "no_sandbox"
    template = "There is no sandbox {target!q}."
    advice = "Use sandboxes() to list them."
    plain_advice = "Check the list of sandboxes."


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
        return f"A sandbox {self.id!r} already exists{where}; nothing was created."


@with_fields
class SandboxFailed(SuperlearnerError):
    """The sandbox exceeded its restart intensity and is no longer restarted."""

    code = "sandbox_failed"
    template = "The sandbox {id!r} has failed and will not be restarted: {reason!w}."
    advice = "See cluster.story(id) for the cause; call restart() to try again."
    plain_advice = "Check its event log and fix the cause, then restart it."

    #: The sandbox's id.
    id: Any = None
    #: Its last exit reason.
    reason: Any = None

    def __post_init__(self) -> None:
        super().__post_init__()
        if isinstance(self.reason, str) and NOT_RESTORED in self.reason:
            self.advice = (
                "If the cause is temporary, call restart(). Otherwise call restore(epoch, seq) with an older entry of "
                "checkpoints(), or reset() to start from scratch."
            )
            self.plain_advice = (
                "If the cause is temporary, restart it. Otherwise restore an older checkpoint, or reset it to start "
                "from scratch."
            )


#: Part of the exit reason of a sandbox whose checkpoint does not load.
NOT_RESTORED = "could not be restored"
#: The prefix of the exit reason of a durable sandbox that cannot find its acknowledged state.
STATE_LOST = "its state is lost"


class StateLost(SandboxFailed):
    """A durable sandbox has no intact checkpoint with everything it acknowledged, so it refuses to start."""

    code = "state_lost"
    template = "The durable sandbox {id!r} accepts no requests because {reason!w}."
    advice = (
        "If a node with a replica is unreachable, wait until it rejoins; if the sandbox does not recover then, call "
        "cluster.sandbox(id).restart(). Otherwise call restore(epoch, seq) to accept an older, intact checkpoint, or "
        "reset() to start from scratch. "
        "To survive the loss of all workers, a cluster needs a state_dir on reliable storage."
    )
    plain_advice = (
        "If a node with a replica is unreachable, wait until it rejoins; if the sandbox does not recover then, restart "
        "it. Otherwise restore an older, intact checkpoint, or reset it to start from scratch. "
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
    """The sandbox currently has no OS process; nothing was done to it."""

    code = "sandbox_down"
    template = "The sandbox {id!r} currently has no OS process: it is {status}."
    advice = "Nothing was done to it. Wait until info().status is 'running'."
    plain_advice = "Nothing was done to it. Wait until it is running."

    #: The sandbox's id.
    id: Any = None
    #: Its status.
    status: str = "starting"


@with_fields
class NoGroup(SuperlearnerError):
    """The cluster has no such group of sandboxes."""

    code = "no_group"
    template = "There is no group {group!r}; nothing was changed."
    advice = "Use groups() to list them, or create_group() to create one."
    plain_advice = "Check the list of groups, or create it."

    #: The requested id.
    group: Any = None


@with_fields
class NoFault(SuperlearnerError):
    """No fault with that id is active."""

    code = "no_fault"
    template = "No fault {fault!r} is active, so nothing was changed: it has ended or never existed."
    advice = "Use chaos.faults() to list the active faults."
    plain_advice = "Check the list of faults."

    #: The requested id.
    fault: Any = None


@with_fields
class NoAlert(SuperlearnerError):
    """No alert with that id is active."""

    code = "no_alert"
    template = "No alert {alert!r} is active, so nothing was changed: it was resolved or never existed."
    advice = "Use alerts() to list them."
    plain_advice = "Check the list of alerts."

    #: The requested id.
    alert: Any = None
    #: The ids of the active alerts.
    active: tuple[str, ...] = ()


@with_fields
class GroupExists(SuperlearnerError):
    """The group's id is in use; nothing was created."""

    code = "group_exists"
    template = "A group {group!r} already exists; nothing was created."
    advice = "Choose another id, or destroy_group() the old one first."
    plain_advice = "Choose another id, or destroy the old one first."

    #: The id.
    group: Any = None


@with_fields
class GroupFailed(SuperlearnerError):
    """The group exceeded its restart intensity; all its members are down."""

    code = "group_failed"
    template = "The group {group!r} has failed and its members are down: {reason!s}."
    advice = "Call cluster.restart_group(id) to restart all its members."
    plain_advice = "Restart the group to start all its members again."

    #: The group's id.
    group: Any = None
    #: Why it failed.
    reason: Any = None


@with_fields
class UnknownNode(SuperlearnerError):
    """The cluster has no such node."""

    code = "unknown_node"
    advice = "Use cluster.nodes() to list the nodes."
    plain_advice = "Check the list of nodes."

    #: The requested name.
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
    advice = "Choose another node, or wait until cluster.nodes() shows that it is up."
    plain_advice = "Choose another node, or wait until it is up."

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
    """The node cannot serve requests at the moment."""

    code = "node_not_available"
    template = "The node {node!r} is not available: {reason!w}."
    advice = "Nothing was done. Check cluster.nodes() to see when it is up; if it stays down, its sandboxes fail over."
    plain_advice = "Nothing was done. If it stays down, its sandboxes fail over."

    #: Its name.
    node: Any = None
    #: The cause.
    reason: Any = None


@with_fields
class NoPlacement(SuperlearnerError):
    """The placement rules reject every node."""

    code = "no_placement"
    advice = "Use explain_placement() to see the result for each node."
    plain_advice = "Free up capacity on a node, or add a node."

    #: The sandbox's id.
    id: Any = None
    #: Each node with the reason why it was rejected.
    reasons: tuple[tuple[str, str], ...] = ()

    def what(self) -> str:
        because = "; ".join(f"{node}: {reason}" for node, reason in self.reasons) or "the cluster has no node"
        return f"No node can take the sandbox {self.id!r} ({because})."


@with_fields
class StaleEpoch(SuperlearnerError):
    """The request reached an instance that no longer owns the sandbox; it was rejected."""

    code = "stale_epoch"
    advice = "Retry: the registry has the new owner."

    #: The sandbox's id.
    sandbox: Any = None
    #: The epoch of the request.
    epoch: int | None = None
    #: The latest epoch, if known.
    current: int | None = None

    def what(self) -> str:
        newer = f" (now {self.current})" if self.current is not None else ""
        return f"Epoch {self.epoch} of sandbox {self.sandbox!r} is stale{newer}."


@with_fields
class MissedEvents(SuperlearnerError):
    """An event cannot be applied to a cluster snapshot because earlier events are missing."""

    code = "missed_events"
    template = "Event {came} cannot be applied to the snapshot at event {seen}: events are missing, or it has no rows."
    advice = "Take a new snapshot with cluster.snapshot()."
    plain_advice = "Reload the snapshot."

    #: The sequence number of the last event in the snapshot.
    seen: int = 0
    #: The sequence number of the event that arrived.
    came: int = 0


@with_fields
class NoConnection(SuperlearnerError):
    """The connection to the sandbox's node was lost before the reply."""

    code = "no_connection"
    definite = False
    advice = (
        "It may have taken effect: check the state. Calls to durable actors, idempotent calls and calls with a "
        "request_id are retried."
    )
    plain_advice = "It may have taken effect: check the state. A call with a `request_id` is safe to retry."

    #: The sandbox or process that was called.
    target: Any = None
    #: Why it was lost, if known.
    reason: Any = None

    def what(self) -> str:
        why = f": {in_words(self.reason)}" if self.reason else ""
        if self.definite and str(self.target).startswith("the cluster"):  # there never was a connection
            return f"Cannot reach {self.target}{why}."
        return f"The connection to {str(self.target)!r} was lost before it replied{why}."


@with_fields
class NoQuorum(SuperlearnerError):
    """Too few nodes are reachable to decide safely; nothing was changed."""

    code = "no_quorum"
    template = "Only {alive} of {known} nodes can be reached: no quorum."
    advice = (
        "Retry when more than half of the nodes are reachable. If a node will not return, call "
        "cluster.remove_node(name) so that it no longer counts."
    )
    plain_advice = (
        "Retry when more than half of the nodes are reachable, or remove the nodes that will not return."
    )

    #: The number of reachable nodes.
    alive: int = 0
    #: The number of nodes in the cluster.
    known: int = 0


@with_fields
class MoveFailed(SuperlearnerError):
    """A migration failed; the old instance keeps serving, unless it was lost in the meantime."""

    code = "move_failed"
    advice = "The sandbox is still running on its original node; see cluster.story(id) for each phase."
    plain_advice = "The sandbox is still running on its original node; see its event log for each phase."

    #: The sandbox's id.
    id: Any = None
    #: The cause.
    reason: Any = None
    #: Whether the old instance keeps serving.
    stays: bool = True

    def __post_init__(self) -> None:
        super().__post_init__()
        if not self.stays:
            self.advice = "See info() for its current status and cluster.story(id) for each phase."
            self.plain_advice = "See its event log for each phase and the outcome."

    def what(self) -> str:
        rolled_back = " and was rolled back" if self.stays else ""
        return f"The migration of sandbox {self.id!r} failed{rolled_back}: {in_words(self.reason)}."


@with_fields
class DrainFailed(SuperlearnerError):
    """A node could not be drained. Migrated sandboxes stay on their new nodes; the node, if up, accepts new ones."""

    code = "drain_failed"
    template = "Node {node!r} could not be drained: {reason!w}."
    advice = "It keeps serving; see cluster.story(id) for why a sandbox could not be migrated."
    plain_advice = "It keeps serving; see the event log for why a sandbox could not be migrated."

    #: The node's name.
    node: Any = None
    #: The cause.
    reason: Any = None
    #: Whether the node is still up.
    lives: bool = True

    def __post_init__(self) -> None:
        super().__post_init__()
        if not self.lives:
            self.advice = self.plain_advice = (
                "Its sandboxes fail over to other nodes and resume from their latest checkpoints."
            )


def unsaved_advice(reason: Any) -> str:
    """Return what to do about a state that cannot be saved for this reason."""
    if "does not await" in str(reason):
        return "Define that method without async, and move what needs the event loop to __actor_start__."
    if "a Dask future" in str(reason):
        return "Store the computed result, or publish the collection with client.publish_dataset() and store its name."
    if "(loading " in str(reason):
        return (
            "That value can be pickled but not unpickled: store plain data instead, such as an exception's message, "
            "or give its class a __reduce__."
        )
    return (
        "Locks, connections and open files cannot be saved: exclude them in __getstate__, and recreate them in "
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
    #: The cause.
    reason: Any = None


@with_fields
class NotDurable(SuperlearnerError):
    """The state behind a reply could not be stored, in a sandbox with ``durability="reply"``."""

    code = "not_durable"
    template = "The reply from {target!q} is not durable: {reason!s}."
    definite = False
    advice = (
        "The request was executed, but its effect is lost if the sandbox restarts before a checkpoint succeeds. "
        "Until then, other calls fail too, including reads. Afterwards, a retry with the same request_id is safe. "
        "A new call, such as any call of an actor's method, may repeat the effect, so read the state first."
    )

    #: The sandbox or process that was called.
    target: Any = None
    #: Why it could not be stored.
    reason: Any = None

    def __post_init__(self) -> None:
        super().__post_init__()
        reason = str(self.reason)
        if "cannot be saved" in reason:
            self.advice += (
                " Make a call that removes the value, or restart the sandbox from its last checkpoint. "
                + unsaved_advice(reason)
            )
        elif any(f"[Errno {code}]" in reason for code in (errno.ENOSPC, errno.EDQUOT)):
            self.advice += " Checkpoints resume as soon as space is available where this write failed."
        elif "could not be written to s3://" in reason:
            self.advice += " Checkpoints resume automatically once the object store accepts writes again."
        elif "could not be written" in reason:
            self.advice += (
                " Check that this directory exists, is mounted and is writable; checkpoints then resume "
                "automatically."
            )


@with_fields
class RequestIdTaken(SuperlearnerError):
    """The request id was already used for a different request; nothing was done."""

    code = "request_id_taken"
    template = "The request id {request_id!r} was already used for another request to this sandbox; nothing was done."
    advice = "Use a unique id for each request, such as str(uuid.uuid4()), and reuse it only to retry that request."
    plain_advice = "Use a unique id for each request, and reuse it only to retry that request."

    #: The id.
    request_id: Any = None
    #: The sandbox or process that was called.
    target: Any = None


@with_fields
class ReplyEvicted(SuperlearnerError):
    """A request with this id was executed earlier, and its reply is no longer stored; it was not executed again."""

    code = "reply_evicted"
    definite = False
    template = (
        "The request {request_id!r} was executed earlier, but its reply is no longer stored; "
        "it was not executed again."
    )
    advice = "Read the result with a new request. To keep more replies, raise superlearner.request-ids.reply-bytes."
    plain_advice = "Read the result with a new request."

    #: The id.
    request_id: Any = None
    #: The sandbox or process that was called.
    target: Any = None


@with_fields
class ReloadFailed(SuperlearnerError):
    """Loading new code failed; the old code, states and specs were restored."""

    code = "reload_failed"
    template = "The reload failed at {id!q} and was rolled back: {reason!w}."
    advice = "The application keeps running as before."

    #: The child at which it failed.
    id: Any = None
    #: The cause.
    reason: Any = None


@with_fields
class NotSerializable(SuperlearnerError, TypeError):
    """A message, a reply or an application could not be pickled."""

    code = "not_serializable"
    advice = "Send plain values: numbers, strings, tuples, lists, dicts, dataclasses."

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
                "Create locks, sockets and open files in the sandbox: in a GenServer's init(), or in the __init__ "
                "of an actor's class."
            )
        elif self.what_is == "the state":
            self.advice = (
                "The state in the sandbox is unchanged; keep locks, sockets and open files out of it."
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
    """A message, a reply or an application is too large; see the setting ``superlearner.message-limit``.

    Parameters
    ----------
    what_is
        Which value, such as ``"the request"``.
    size, limit
        Its size and the limit, in bytes.
    """

    code = "message_too_large"
    advice = "Write large data to a file and send its path, or send it in chunks."

    def __init__(self, what_is: Any = "the value", size: int = 0, limit: int = 0) -> None:
        super().__init__(what_is)
        self.args = (what_is, size, limit)
        self.size = size
        self.limit = limit
        self.advice = type(self).advice

    def what(self) -> str:
        setting = "" if self.what_is == "the application" else " (the setting superlearner.message-limit)"
        return (
            f"{str(self.what_is).capitalize()} of {self.size / 2**20:,.1f} MiB exceeds the limit of "
            f"{self.limit / 2**20:,.1f} MiB{setting}{self._happened()}."
        )


class ClusterNotFound(SuperlearnerError):
    """No cluster responds at that address."""

    code = "cluster_not_found"
    advice = "Start one with `superlearner start`, or with superlearner.Cluster()."
    plain_advice = "Start one with `superlearner start`."


class ClusterSilent(ClusterNotFound):
    """A cluster is running but not responding: its scheduler is busy or frozen, or the machine is overloaded."""

    code = "cluster_silent"
    advice = "Try again. If it is the local cluster and it stays frozen, run `superlearner stop --keep`."


class ClusterClosed(SuperlearnerError):
    """The cluster, or this connection to it, has been closed."""

    code = "cluster_closed"
    advice = (
        "Reconnect with superlearner.connect() for the local cluster, or with superlearner.connect(client) or "
        "connect(address) for another one."
    )
    plain_advice = "The cluster has stopped or is restarting: retry once it is running."


class Unsupported(SuperlearnerError):
    """The cluster does not support the request."""

    code = "unsupported"
