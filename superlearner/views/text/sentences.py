"""Describes each event in one sentence that a learner understands: who, what, and why."""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sized
from dataclasses import replace
from string import Formatter
from typing import Any, NamedTuple

from superlearner._util.requester import PYTHON_CLIENT
from superlearner._util.stderr_tail import last_words
from superlearner.core.health.kept_calls import what_was_kept
from superlearner.core.health.state_loss import what_was_lost
from superlearner.core.history import Event
from superlearner.core.reason_codes import GRACEFUL
from superlearner.core.supervision.restart import is_normal
from superlearner.views.text import numbers as fmt
from superlearner.views.text.faults import STEP_WORDS, describe_injection, describe_revert, endpoints
from superlearner.views.text.status_marks import Tone

#: A symbol and its tone.
Icon = tuple[str, Tone]
Row = tuple[Icon, str] | tuple[Icon, str, str]
OK: Icon = "●", "good"
NOTE: Icon = "·", "quiet"
WARNING: Icon = "▲", "warn"
CRITICAL: Icon = "▲", "bad"
FAILED: Icon = "✕", "bad"
STOPPED: Icon = "■", "quiet"
STARTING: Icon = "◔", "busy"
RESTARTING: Icon = "↻", "warn"
RESTARTED: Icon = "↻", "good"
MIGRATING: Icon = "⇄", "busy"
MIGRATED: Icon = "⇄", "good"
HELD: Icon = "‖", "busy"
_EXIT = "{who} {exits}{then_briefly}."

#: By kind, or by "kind/variant" (see `_variant`): the icon, the sentence for logs, and, for the events that replays
#: show most, a short one in the present tense. A field is one of `_PHRASES`, or an attribute or detail of the event.
SENTENCES: dict[str, Row] = {
    # Processes
    "process_started": (OK, "{who} started{as_pid}."),
    "process_exited": (FAILED, "{who} died{exit_reason}{then}.", _EXIT),
    "process_exited/intended": (STOPPED, "{who} exited{exit_reason}.", _EXIT),
    "process_exited/restarts": (RESTARTING, "{who} exited{exit_reason}{then}.", _EXIT),
    "restart_scheduled/process": (RESTARTING, "{who} exited{why}; {plan}."),
    "process_restarted": (RESTARTED, "{who} restarted{as_pid}{spent}.", "{who} restarts as a new process."),
    "start_failed/process": (FAILED, "{who} failed to start{why}.", "{who} fails to start{why}."),
    "supervisor_gave_up": (
        FAILED,
        "{who} gave up after more than {budget}{last_child}{why}.",
        "The supervisor {who} gives up: its limit is {budget}.",
    ),
    "supervisor_gave_up/no_budget": (FAILED, "{who} gave up after too many restarts{last_child}{why}."),
    "decision_postponed": (
        WARNING,
        "{who} exited{why}; its supervisor {supervisor} is paused and will not restart it yet.",
    ),
    "supervision_paused": (WARNING, "{who} is paused: children that exit are not restarted."),
    "supervision_resumed": (OK, "{who} resumed supervision{pending}."),
    "supervisor_changed": (("●", "quiet"), "{who} was reconfigured: {options}."),
    "name_registered": (NOTE, "{pid} registered the name {name!r}."),
    "name_freed": (NOTE, "The name {name!r} was released by {pid}."),
    "state_on_self": (
        WARNING,
        "{who} keeps {on_self} outside its state; such data is reset on restore from a checkpoint.",
    ),
    "application_reloaded": (NOTE, "The processes under {who} switched to the new code{why}."),
    "misuse": (WARNING, "{who}: {text}"),
    "process_orphaned": (WARNING, "{who} could not be terminated and was abandoned."),
    # Sandboxes
    "sandbox_created": (STARTING, "{sandbox} was created{on}{in_epoch}."),
    "sandbox_kept_local": (OK, "{sandbox} is running locally, outside any cluster{why}."),
    "sandbox_not_kept": (
        WARNING,
        "{sandbox} is running, but would not be restored after a full cluster crash{why}.",
    ),
    "sandbox_not_restored": (FAILED, "{sandbox} could not be restored{why}; its files were kept."),
    "sandbox_started": (OK, "{sandbox} started{on}{in_epoch}."),
    "start_failed": (FAILED, "{sandbox} failed to start{on}{why}.", "{who} fails to start on {node}{why}."),
    "placement_refused": (FAILED, "No node can host {sandbox}{why}."),
    "host_exited": (
        FAILED,
        "The OS process of {sandbox} exited{on}{host_why}{last_output}.",
        "The OS process of {who} on {node} exits: {host_reason}.",
    ),
    "sandbox_exited": (FAILED, "{sandbox} is down{on}{why}."),
    # `host_exited` has given the reason of these two.
    "sandbox_exited/shutdown": (FAILED, "{sandbox} is down{on}."),
    "sandbox_exited/gave_up": (FAILED, "{sandbox} exceeded its restart limit{on}."),
    "restart_scheduled": (RESTARTING, "{sandbox} will restart{in_delay}{why}{restarts_left}."),
    "sandbox_restarting": (RESTARTING, "{sandbox} is restarting{on}{in_epoch}{why}."),
    "sandbox_restarting/asked": (RESTARTING, "{sandbox} is restarting{on}{in_epoch}{asked}."),
    "sandbox_restarting/quorum": (
        RESTARTING,
        "{sandbox} is restarting{on}{in_epoch} now that quorum is restored.",
    ),
    "sandbox_restarted": (RESTARTED, "{sandbox} restarted{on}{in_epoch}{origin}{why}{asked}."),
    "sandbox_restarted/aged": (
        RESTARTED,
        "{sandbox} restarted{on}{in_epoch}{origin}, taken {restored_at:ago} earlier{why}{asked}.",
        "{who} restarts on {node} (epoch {epoch}) from a checkpoint.",
    ),
    "sandbox_moving": (
        MIGRATING,
        "{sandbox} is pausing to migrate from {node} to {target}{asked}.",
        "{who} starts migrating from {node} to {target}.",
    ),
    "sandbox_copying": (MIGRATING, "{sandbox} is paused while {bytes:size} of state is copied to {target}."),
    "sandbox_moved": (
        MIGRATED,
        "{sandbox} migrated from {source} to {target}{in_epoch}: {bytes:size} of state, callers waited {pause:s}.",
    ),
    "move_completed": (
        MIGRATED,
        "The migration of {sandbox} from {source} is complete; calls forwarded to {target}: {buffered}.",
    ),
    "move_rolled_back": (
        WARNING,
        "The migration of {sandbox} to {target} was rolled back{why}; it keeps serving.",
    ),
    "sandbox_reloaded": (NOTE, "The code of {sandbox} was reloaded{asked}."),
    "sandbox_reloaded/rollback": (NOTE, "The code of {sandbox} was rolled back{asked}."),
    "sandbox_lost": (("?", "bad"), "{sandbox} is lost{why}; it will restart when a node can host it."),
    "sandbox_failed": (FAILED, "{sandbox} failed and will not be restarted{why}."),
    "sandbox_stopped": (STOPPED, "{sandbox} stopped and will not be restarted{why}."),
    "sandbox_destroyed": (STOPPED, "{sandbox} was destroyed, along with its state."),
    "sandbox_unresponsive": (WARNING, "{sandbox} is not responding{on}."),
    "sandbox_responsive": (OK, "{sandbox} is responding again{on}."),
    "stale_instance": (
        WARNING,
        "A stale instance of {sandbox}{on}{in_epoch} was detected and is being stopped.",
    ),
    "events_dropped": (WARNING, "{sandbox} is emitting events too fast{on}; {dropped:event} dropped."),
    "slow_call": (NOTE, "A call of {method}() in {sandbox} was slow: it waited {waited:s} and ran {ran:s}."),
    "messages_dropped": (
        WARNING,
        "{sandbox} was migrating, restarting or not running{on}: {dropped:message} dropped.",
    ),
    "messages_dropped/calls": (WARNING, "In {sandbox}, {reason}."),
    "deadlocked": (WARNING, "{sandbox} is stuck because of a deadlock: {reason}."),
    "sandbox_overloaded": (
        WARNING,
        "The queue of {sandbox} is full{on}: {refused:call} refused, {dropped:message} dropped.",
    ),
    # State
    "checkpoint_stored": (NOTE, "A checkpoint of {sandbox} was stored on {nodes:node} ({size:size})."),
    "checkpoint_failed": (WARNING, "A checkpoint of {sandbox} failed{why}."),
    "checkpoint_refused": (WARNING, "A checkpoint of {sandbox} was refused{why}."),
    "checkpoint_incomplete": (WARNING, "A checkpoint of {sandbox} is incomplete{why}."),
    "checkpoint_complete": (OK, "Checkpoints of {sandbox} are complete again."),
    "slow_saving": (NOTE, "{sandbox} is slow to save, and each call waits for that."),
    "long_method": (NOTE, "{sandbox} cannot be saved until {method}() returns."),
    "checkpoint_delayed": (NOTE, "The checkpoint of {sandbox} is delayed{why}."),
    "checkpoint_downloading": (
        MIGRATING,
        "{sandbox} is downloading its checkpoints: {bytes:size} of {total:size}.",
    ),
    "checkpoint_written": (OK, "Checkpoints of {sandbox} can be written to the state directory again."),
    "stale_checkpoint": (WARNING, "A checkpoint of {sandbox} from a stale epoch was rejected."),
    "state_lost": (CRITICAL, "{sandbox} {loss}."),
    "failed_call_kept": (WARNING, "{sandbox} {kept_calls}."),
    "class_mismatch": (WARNING, "{sandbox} has other code than a sender{why}."),
    "stored_calls_diverged": (WARNING, "{sandbox} may disagree with other actors{why}."),
    "state_at_risk": (WARNING, "The state of {sandbox} is at risk{why}."),
    "state_safe": (NOTE, "The state of {sandbox} is being saved again."),
    "sandbox_reset": (WARNING, "{sandbox} was reset{asked}: its stored state is discarded."),
    # Groups
    "group_created": (STARTING, "Group {group} was created with strategy {strategy}."),
    "group_restarting": (RESTARTING, "Group {group} is restarting all members{why}: {members}."),
    "group_restarting/member": (
        RESTARTING,
        "Group {group}: {member} exited{why}; restarting {members}{spent}.",
    ),
    "group_failed": (FAILED, "Group {group} gave up; its sandboxes will not be restarted{why}."),
    "group_restored": (
        STARTING,
        "Group {group} was restored after the scheduler restarted, with strategy {strategy}.",
    ),
    "group_restored/failed": (FAILED, "Group {group} was restored, but it had given up{why} and stays down."),
    "group_not_restored": (
        WARNING,
        "Group {group} could not be restored{why}; its sandboxes run independently.",
    ),
    "group_not_kept": (
        WARNING,
        "Group {group} would not be restored in its current form after a full cluster crash{why}.",
    ),
    "group_destroyed": (STOPPED, "Group {group} was destroyed, with all its sandboxes."),
    # Nodes
    "node_joined": (OK, "Node {node} joined."),
    "node_lost": (FAILED, "Node {node} was lost{why}{hosted}.", "The scheduler declares {node} lost{why}."),
    "node_lost/left": (STOPPED, "Node {node} left{hosted}."),
    "node_lost/empty": (STOPPED, "Node {node} left; it hosted no sandboxes."),
    "node_failed": (FAILED, "Node {node} cannot host sandboxes{why}."),
    "node_suspected": (
        ("?", "warn"),
        "Node {node} has sent no heartbeat{silence}; it gets no new sandboxes.",
        "The scheduler gets no heartbeats from {node}, but must wait until its lease expires.",
    ),
    "node_recovered": (
        OK,
        "Node {node} resumed heartbeats before its lease expired.",
        "Heartbeats from {node} resume before its lease expires.",
    ),
    "node_suspended": (NOTE, "The lease of {node} has expired, so its sandboxes are suspended."),
    "node_resumed": (
        OK,
        "Node {node} resumed its sandboxes, which were suspended while its lease was expired.",
    ),
    "node_fenced": (
        ("■", "warn"),
        "Node {node} fenced itself and stopped all its sandboxes{why}.",
        "Without a lease, {node} has fenced itself: no sandbox runs there.",
    ),
    "node_draining": (
        ("▷", "warn"),
        "Node {node} is draining{asked}: its sandboxes migrate and it gets no new ones.",
    ),
    "node_drained": (("■", "good"), "Node {node} is empty and can be retired."),
    "drain_failed": (FAILED, "Node {node} could not be drained{why}."),
    "node_forgotten": (STOPPED, "Node {node} was removed from the cluster."),
    # The cluster
    "cluster_started": (OK, "The cluster has started."),
    "cluster_stopped": (STOPPED, "The cluster was stopped."),
    "run_ended": (
        FAILED,
        "The previous run did not shut down cleanly; it was last active {last_heard:ago} ago.",
    ),
    "journal_failed": (WARNING, "The journal cannot be written{why}; events are buffered in memory for now."),
    "journal_failed/corrupt": (WARNING, "The journal was corrupt{why}; it was moved to {set_aside}."),
    "journal_recovered": (OK, "The journal is writable again; no events were lost."),
    "journal_recovered/gap": (OK, "The journal is writable again; {missing:event} lost."),
    "operation_registered": (OK, "The operation {name} was registered: {route}."),
    "operation_removed": (STOPPED, "The operation {name} was removed{why}."),
    "operation_called": (NOTE, "{caller} called {name}."),
    "operation_called/failed": (NOTE, "{caller} called {name}, which failed: {outcome}."),
    "alert_firing": (WARNING, "Alert: {reason}"),
    "alert_firing/critical": (CRITICAL, "Alert: {reason}"),
    "alert_resolved": (OK, "Alert resolved: {reason}"),
    "alert_acknowledged": (NOTE, "{by} acknowledged an alert: {reason}"),
    "alert_not_sent": (WARNING, "Alert {id} could not be delivered{why}."),
    "fault_injected": (WARNING, "Fault injected: {fault}.", "{injection}"),
    "fault_reverted": (OK, "{reverted}"),
    "fault_reverted/sandbox": (OK, "{sandbox} is no longer frozen."),
    "fault_reverted/hold": (OK, "{sandbox} is no longer held."),
    "fault_reverted/node": (OK, "Node {node} is no longer frozen."),
    "fault_revealed": (NOTE, "A concealed fault was injected {injected_at:ago} ago: {fault}."),
    "step_held": (HELD, "{sandbox} is held; the next step is to {step}{on}."),
    "step_released": (MIGRATING, "{sandbox} takes the next step: {step}{on}."),
    "healed": (OK, "Cluster healed: {faults:fault} reverted."),
}
_UNKNOWN = (NOTE, "{who}: {kind_in_words}{why}.")


class Sentence(NamedTuple):
    """A sentence with its symbol and tone."""

    symbol: str
    tone: Tone
    text: str


def joined(events: Iterable[Event]) -> Iterator[tuple[Event, Event | None]]:
    """Pair each exit of a process with the restart that its supervisor decided on, if that came next.

    >>> died, again = Event("process_exited", name="c", pid="<a.b.2>"), Event("restart_scheduled", name="c")
    >>> [(first.kind, second and second.kind) for first, second in joined([died, again])]
    [('process_exited', 'restart_scheduled')]
    """
    held: Event | None = None
    for event in events:
        if held is not None:
            restarts = (event.kind, event.sandbox, event.name) == (
                "restart_scheduled",
                held.sandbox,
                held.name,
            )
            yield held, event if restarts else None
            if restarts:
                held = None
                continue
        held = event if event.kind == "process_exited" else None
        if held is None:
            yield event, None
    if held is not None:
        yield held, None


def describe(event: Event, restart: Event | None = None) -> Sentence:
    """Describe an event for a log, with the `restart` that it led to; see `joined`.

    >>> describe(Event("process_exited", sandbox="shop", name="counter", reason="killed")).text
    'shop/counter died (killed).'
    >>> describe(Event("moon_landed", sandbox="shop", reason="gravity")).text
    'shop: moon landed (gravity).'
    """
    icon, template, *_ = _row(event, restart)
    return Sentence(*icon, _Fields(event, restart, who(event)).format(template))


def narrate(event: Event, restart: Event | None, subject: str) -> str:
    """Describe an event of `subject` for a replay; return an empty string if it has no short sentence.

    >>> narrate(Event("process_exited", reason="killed"), Event("restart_scheduled", detail={"delay": 2.0}), "till")
    'till is killed; its supervisor will restart it in 2.0 s.'
    """
    _, _, *short = _row(event, restart)
    return "".join(map(_Fields(event, restart, subject).format, short))


def _row(event: Event, restart: Event | None) -> Row:
    row = SENTENCES.get(f"{event.kind}/{_variant(event, restart)}".rstrip("/"), _UNKNOWN)
    return _UNKNOWN if event.sandbox is None and "{sandbox}" in row[1] else row


def _variant(event: Event, restart: Event | None) -> str:
    detail = event.detail
    match event.kind:
        case "process_exited" if was_intended(event):
            return "intended" if restart is None else "restarts"
        case "restart_scheduled" | "start_failed" if event.name or event.pid:
            return "process"
        case "supervisor_gave_up" if not _budget(detail):
            return "no_budget"
        case "sandbox_exited" if detail.get("gave_up") or event.reason == "shutdown":
            return "gave_up" if detail.get("gave_up") else "shutdown"
        case "sandbox_restarting" if event.reason_code == "no_quorum":
            return "quorum"
        case "sandbox_restarting" if _asked(event):
            return "asked"
        case "sandbox_reloaded" if detail.get("rollback"):
            return "rollback"
        case "sandbox_restarted" if detail.get("restored") and detail.get("restored_at"):
            return "aged"
        case "group_restarting" if "member" in detail:
            return "member"
        case "group_restored" if detail.get("status") == "failed":
            return "failed"
        case "node_lost" if event.reason_code in GRACEFUL:
            return "left" if detail.get("sandboxes") else "empty"
        case "messages_dropped" if "receiver" in detail:
            return "calls"
        case "journal_failed" if detail.get("set_aside"):
            return "corrupt"
        case "journal_recovered" if detail.get("missing"):
            return "gap"
        case "operation_called" if detail.get("outcome", "ok") != "ok":
            return "failed"
        case "alert_firing" if detail.get("severity") == "critical":
            return "critical"
        case "fault_reverted" if detail.get("fault") == "hold":
            return "hold"
        case "fault_reverted" if event.sandbox or event.node:
            return "sandbox" if event.sandbox else "node"
    return ""


class _Fields(Formatter):
    """Fills in a sentence. A format is ``size``, ``s`` for seconds, ``ago`` for a time, or a noun to count."""

    def __init__(self, event: Event, restart: Event | None, subject: str) -> None:
        self._event = event
        self._own = {"who": subject}
        self._own["then"] = "" if restart is None else f"; {_plan(restart)}"
        self._own["then_briefly"] = "" if restart is None else f"; {_brief_plan(restart)}"

    def get_value(self, key: Any, args: Any, kwargs: Any) -> Any:
        event = self._event
        if key == "injection":
            return _injection(event, self._own["who"])
        if key in _PHRASES:
            return _PHRASES[key](event)
        return self._own.get(key, getattr(event, key, event.detail.get(key)))

    def format_field(self, value: Any, format_spec: str) -> str:
        match format_spec:
            case "":
                return str(value)
            case "size":
                return fmt.size(value)
            case "s":
                return fmt.seconds(value)
            case "ago":
                return fmt.seconds(max(0.0, self._event.at - (value or self._event.at)))
        return fmt.count(len(value) if isinstance(value, Sized) else value or 0, format_spec)


def who(event: Event) -> str:
    """Return the subject of an event.

    >>> who(Event("x", sandbox="shop", name="counter")), who(Event("x", node="alpha")), who(Event("x"))
    ('shop/counter', 'node alpha', 'the cluster')
    """
    process = event.name or event.pid
    if process:
        return f"{event.sandbox}/{process}" if event.sandbox else str(process)
    if event.sandbox:
        return event.sandbox
    return f"node {event.node}" if event.node else "the cluster"


def why(event: Event) -> str:
    """Return the reason in brackets, as it follows a verb; empty when there is none."""
    return "" if event.reason is None else f" ({reason(event.reason).rstrip('.')})"


def reason(value: Any) -> str:
    """Format an exit reason.

    >>> reason("killed"), reason(("shutdown", "scaled down")), reason(["shutdown", "scaled down"])
    ('killed', 'shutdown: scaled down', 'shutdown: scaled down')
    """
    if isinstance(value, tuple | list) and len(value) == 2:
        return f"{value[0]}: {value[1]}"
    return fmt.shorten(str(value).splitlines()[0] if str(value) else "", 160)


#: The file, line and function of a traceback frame, with its code if known.
_STEP = re.compile(r'File "(?:<[^"]*>|(?:[^"]*/)?([^"]*))", line (\d+), in (\S+)(?:\n    (\S.*))?')
#: The number of innermost frames shown.
STEPS = 6


def crash_details(event: Event) -> list[str]:
    r"""Describe what a process was doing when it failed: its message, its state and its traceback.

    >>> trace = 'File "/home/ann/shop.py", line 7, in handle_call\n    return state[what]\n           ~~~~~^^^^^^'
    >>> detail = {"message": "call 'milk'", "state": "{'tea': 2}", "traceback": trace}
    >>> crash_details(Event("process_exited", detail=detail))
    ["It was handling call 'milk'; its state was {'tea': 2}.", 'shop.py, line 7, in handle_call: return state[what]']
    """
    detail = event.detail
    lines = []
    if message := detail.get("message"):
        state = detail.get("state")
        lines = [f"It was handling {message}{f'; its state was {state}' if state else ''}."]
    for file, line, function, code in _STEP.findall(str(detail.get("traceback", "")))[-STEPS:]:
        where = f"{file}, line {line}, in {function}" if file else f"Line {line}, in {function}"
        lines.append(fmt.shorten(f"{where}: {code}" if code else where, 160))
    return lines


#: Routine events that feeds and stories omit.
QUIET = frozenset({"name_registered", "name_freed", "checkpoint_stored"})


def is_notable(event: Event) -> bool:
    """Return whether an event belongs in a feed.

    >>> is_notable(Event("process_exited")), is_notable(Event("checkpoint_stored"))
    (True, False)
    """
    if event.kind == "process_started" and event.detail.get("restart"):
        return False  # covered by the process_restarted that follows
    return event.kind not in QUIET


def was_intended(event: Event) -> bool:
    """Return whether an exit was intended: normal in OTP's sense, or due to a destroy.

    >>> [was_intended(Event("process_exited", reason=reason)) for reason in ("destroyed", "killed")]
    [True, False]
    """
    value = tuple(event.reason) if isinstance(event.reason, list) else event.reason  # JSON has no tuples
    return is_normal(value) or value == "destroyed"


def _exit_reason(event: Event) -> str:
    pid = event.detail.get("who")
    if event.reason is None or not pid:
        return why(event)
    # No process has serial 0: the request came through a handle.
    whom = "from outside" if str(pid).endswith(".0>") else f"by {event.detail.get('by', pid)}"
    return f" ({reason(event.reason)}, {whom})"


def _asked(event: Event) -> str:
    """Name the requester, if it has a name."""
    by = event.detail.get("by", PYTHON_CLIENT)
    return "" if by == PYTHON_CLIENT else f" at the request of {by}"


def _exits(event: Event) -> str:
    by = event.detail.get("by")
    if was_intended(event):
        return f"is stopped by {by}" if by else f"exits{why(event)}"
    if by:
        return f"is killed by an exit signal from {by}{why(event)}"
    return "is killed" if event.reason == "killed" else f"crashes{why(event)}"


def _siblings(restart: Event) -> list[str]:
    return [
        str(child) for child in restart.detail.get("starts") or () if child != restart.detail.get("child")
    ]


def _plan(restart: Event) -> str:
    """Say which supervisor restarts which children, when, and how much of its budget that spends."""
    supervisor = _if(" {}", restart.detail.get("supervisor"))
    others = _if(" along with {}", ", ".join(_siblings(restart)))
    return f"its supervisor{supervisor} will restart it{others}{_delay(restart)}{_spent(restart.detail)}"


def _brief_plan(restart: Event) -> str:
    return f"its supervisor will restart {fmt.shorten(endpoints(['it', *_siblings(restart)]), 80)}{_delay(restart)}"


def _delay(event: Event) -> str:
    delay = event.detail.get("delay")
    return f" in {fmt.seconds(delay)}" if isinstance(delay, int | float) and delay > 0 else ""


def _spent(detail: Mapping[str, Any]) -> str:
    """Say how much of the budget is spent; the budget is the supervisor's, for all its children together."""
    restart = detail.get("restart")
    left = detail.get("budget_left")
    budget = _budget(detail)
    if budget and isinstance(left, int):
        return f" ({detail['max_restarts'] - left} of {budget})"
    return f" (restart {restart})" if isinstance(restart, int) else ""


def _budget(detail: Mapping[str, Any]) -> str:
    most = detail.get("max_restarts")
    window = detail.get("max_seconds")
    if not isinstance(most, int) or not isinstance(window, int | float):
        return ""
    return f"{fmt.count(most, 'restart')} in {window:g} s"


def _options(detail: Mapping[str, Any]) -> str:
    before = detail.get("before", {})
    after = detail.get("after", {})
    return ", ".join(
        f"{name} {before.get(name)} → {after[name]}" for name in after if after[name] != before.get(name)
    )


def _origin(event: Event) -> str:
    match event.detail.get("restored"):
        case (int(epoch), int(seq)):
            return f" from checkpoint {epoch}.{seq}"
        case None if event.detail.get("unused"):
            return "; it had handled no messages, so nothing was lost"
        case None if "restored" in event.detail:
            return " from scratch: there was no checkpoint"
    return ""


def _fault(event: Event) -> str:
    if event.sandbox is not None:
        return describe_injection(event.detail, event.sandbox) + _if(" on {}", event.node)
    return describe_injection(event.detail, who(event) if event.node else "the scheduler")


def _injection(event: Event, who: str) -> str:
    node = f"Node {event.node}" if event.node else "The scheduler"
    match event.detail:
        case {"signal": "SIGKILL"}:
            return f"{f'The OS process of {who}' if event.sandbox else node} is sent SIGKILL."
        case {"fault": "pause_node" | "pause_sandbox"}:
            seconds = event.detail.get("seconds")
            how = " with its sandboxes" if event.detail.get("sandboxes") else ""
            return f"{who if event.sandbox else node} freezes{how}{f' for {seconds:g} s' if seconds else ''}."
        case {"fault": "lose_reply"}:
            return f"A reply from node {event.node} is lost with its connection."
        case {"fault": "slow_replication", "seconds": seconds}:
            return f"Replicas from node {event.node} now take {seconds:g} s to arrive."
        case {"fault": "lose_message" | "duplicate_message" as fault}:
            return f"A message to {who} is {'lost' if fault == 'lose_message' else 'duplicated'}."
        case {"fault": "partition", "groups": groups}:
            return f"A partition separates {' from '.join(map(endpoints, groups))}."
        case {"fault": "drop", "one_way": True, "a": a, "b": b, "probability": share} if "*" not in {a, b}:
            return f"The link from {endpoints([a])} to {endpoints([b])} starts losing {share:.0%} of its messages."
    return ""


def _if(template: str, value: Any) -> str:
    return template.format(value) if value else ""


def _counted(template: str, number: Any, *nouns: str) -> str:
    return template.format(fmt.count(number, *nouns)) if isinstance(number, int) else ""


_PHRASES: dict[str, Callable[[Event], str]] = {
    "why": why,
    "asked": _asked,
    "exit_reason": _exit_reason,
    "exits": _exits,
    "plan": _plan,
    "in_delay": _delay,
    "origin": _origin,
    "loss": what_was_lost,
    "kept_calls": what_was_kept,
    "fault": _fault,
    "kind_in_words": lambda e: e.kind.replace("_", " "),
    "on": lambda e: _if(" on {}", e.node),
    "in_epoch": lambda e: "" if e.epoch is None else f" (epoch {e.epoch})",
    "as_pid": lambda e: _if(" as {}", e.pid),
    "spent": lambda e: _spent(e.detail),
    "budget": lambda e: _budget(e.detail),
    "options": lambda e: _options(e.detail),
    "reverted": lambda e: describe_revert(e.detail),
    "step": lambda e: STEP_WORDS.get(e.detail.get("step", ""), "continue"),
    "caller": lambda e: e.detail.get("who", "A client"),
    "last_child": lambda e: _if("; the last child to exit was {}", e.detail.get("child")),
    "pending": lambda e: _counted(
        ", starting with {} that exited", len(e.detail.get("decides_on", ())) or None, "child", "children"
    ),
    "on_self": lambda e: ", ".join(f"self.{name}" for name in e.detail.get("attributes", ())),
    "restarts_left": lambda e: _counted("; {} left", e.detail.get("left"), "restart"),
    "hosted": lambda e: _counted("; it hosted {}", e.detail.get("sandboxes"), "sandbox", "sandboxes"),
    "silence": lambda e: f" for {fmt.seconds(e.detail['silent'])}" if "silent" in e.detail else "",
    "members": lambda e: ", ".join(map(str, e.detail.get("starts") or ())) or "none",
    "host_why": lambda e: why(replace(e, reason=e.detail.get("because", e.reason))),
    "host_reason": lambda e: reason(e.detail.get("because", e.reason)),
    "last_output": lambda e: _if(
        "; its last output was {!r}", fmt.shorten(last_words(str(e.detail.get("output") or "")), 80)
    ),
}
