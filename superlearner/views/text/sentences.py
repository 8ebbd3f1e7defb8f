"""One event, one sentence that a learner understands: who, what, and why.

The table `told` has a line per kind of event. A kind that it does not know is still told, in its own
words, so that nothing that happened is ever left out. The module is a little over the usual length because
the table is long: it has a line for each kind of event that any part of superlearner records.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any, NamedTuple

from superlearner._util.stderr_tail import last_words
from superlearner.core.health.state_loss import what_was_lost
from superlearner.core.history import Event
from superlearner.core.supervision.restart import is_normal
from superlearner.views.text import numbers as fmt
from superlearner.views.text.faults import ended, made
from superlearner.views.text.status_marks import Tone


class Said(NamedTuple):
    """A sentence, and how it looks."""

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
        if held is not None and event.kind == "restart_scheduled" and _same(held, event):
            yield held, event
            held = None
            continue
        if held is not None:
            yield held, None
            held = None
        if event.kind == "process_exited":
            held = event
        else:
            yield event, None
    if held is not None:
        yield held, None


def _same(first: Event, second: Event) -> bool:
    return (first.sandbox, first.name) == (second.sandbox, second.name)


def told(event: Event, companion: Event | None = None) -> Said:
    """Tell `event`; `companion` is the restart that it led to, see `joined`.

    >>> told(Event("process_exited", sandbox="shop", name="counter", reason="killed")).text
    'shop/counter died (killed).'
    >>> told(Event("moon_landed", sandbox="shop", reason="gravity")).text
    'shop: moon landed (gravity).'
    """
    line = _process(event, companion) or _alert(event) or _state(event) or _sandbox(event) or _node(event)
    return line or Said("·", "quiet", f"{who(event)}: {event.kind.replace('_', ' ')}{why(event)}.")


def who(event: Event) -> str:
    """Name whom it happened to, as one would address it.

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
    """Write an exit reason as a learner reads it.

    >>> reason("killed"), reason(("shutdown", "scaled down")), reason(["shutdown", "scaled down"])
    ('killed', 'shutdown: scaled down', 'shutdown: scaled down')
    """
    if isinstance(value, tuple | list) and len(value) == 2:
        return f"{value[0]}: {value[1]}"
    return fmt.shorten(str(value).splitlines()[0] if str(value) else "", 160)


#: The file, line and function of a step in a traceback, with its code where that is known.
_STEP = re.compile(r'File "(?:<[^"]*>|(?:[^"]*/)?([^"]*))", line (\d+), in (\S+)(?:\n    (\S.*))?')
#: So many of the last steps are told.
STEPS = 6


def doing(event: Event) -> list[str]:
    r"""Tell what a process was doing when it failed: its message, its state, and its code, without folders.

    >>> trace = 'File "/home/ann/shop.py", line 7, in handle_call\n    return state[what]\n           ~~~~~^^^^^^'
    >>> doing(Event("process_exited", detail={"message": "call 'milk'", "state": "{'tea': 2}", "traceback": trace}))
    ["It was handling call 'milk'; its state was {'tea': 2}.", 'shop.py, line 7, in handle_call: return state[what]']
    """
    detail, lines = event.detail, []
    if message := detail.get("message"):
        state = detail.get("state")
        lines = [f"It was handling {message}{f'; its state was {state}' if state else ''}."]
    for file, line, function, code in _STEP.findall(str(detail.get("traceback", "")))[-STEPS:]:
        where = f"{file}, line {line}, in {function}" if file else f"Line {line}, in {function}"
        lines.append(fmt.shorten(f"{where}: {code}" if code else where, 160))
    return lines


#: What happens all the time and changes nothing that a learner watches; a story may leave it out.
QUIET = frozenset({"name_registered", "name_freed", "checkpoint_stored"})


def worth_telling(event: Event) -> bool:
    """Tell whether an event belongs into a feed: not the rhythm of checkpoints, and no restart twice.

    >>> worth_telling(Event("process_exited")), worth_telling(Event("checkpoint_stored"))
    (True, False)
    """
    if event.kind == "process_started" and event.detail.get("restart"):
        return False  # told by the process_restarted that follows it
    return event.kind not in QUIET


def _options(detail: Mapping[str, Any]) -> str:
    """Say what has changed about a supervisor."""
    before, after = detail.get("before", {}), detail.get("after", {})
    return ", ".join(
        f"{name} {before.get(name)} → {after[name]}" for name in after if after[name] != before.get(name)
    )


def _process(event: Event, companion: Event | None) -> Said | None:
    name, detail = who(event), event.detail
    match event.kind:
        case "process_started":
            return Said("●", "good", f"{name} started{_as(event.pid)}.")
        case "process_exited":
            return _exited(event, companion)
        case "restart_scheduled" if event.name or event.pid:
            return Said("↻", "warn", f"{name} exited{why(event)}; {_again(event)}.")
        case "process_restarted":
            return Said("↻", "good", f"{name} restarted{_as(event.pid)}{_which(detail)}.")
        case "start_failed" if event.name or event.pid:
            return Said("✕", "bad", f"{name} failed to start{why(event)}.")
        case "supervisor_gave_up":
            child = detail.get("child")
            last = f"; the last child to exit was {child}" if child else ""
            over = f"more than {_budget(detail)}" if _budget(detail) else "too many restarts"
            return Said("✕", "bad", f"{name} gave up after {over}{last}{why(event)}.")
        case "decision_postponed":
            paused = f"its supervisor {detail.get('supervisor')} is paused and will not restart it yet"
            return Said("▲", "warn", f"{name} exited{why(event)}; {paused}.")
        case "supervision_paused":
            return Said("▲", "warn", f"{name} is paused: children that exit are not restarted.")
        case "supervision_resumed":
            ended_meanwhile = len(detail.get("decides_on", ()))
            on = (
                f", starting with {fmt.count(ended_meanwhile, 'child', 'children')} that exited"
                if ended_meanwhile
                else ""
            )
            return Said("●", "good", f"{name} resumed supervision{on}.")
        case "supervisor_changed":
            return Said("●", "quiet", f"{name} was reconfigured: {_options(detail)}.")
        case "name_registered":
            return Said("·", "quiet", f"{event.pid} registered the name {event.name!r}.")
        case "name_freed":
            return Said("·", "quiet", f"The name {event.name!r} was released by {event.pid}.")
        case "state_on_self":
            kept = ", ".join(f"self.{attribute}" for attribute in detail.get("attributes", ()))
            loss = "is reset on restore from a checkpoint"
            return Said("▲", "warn", f"{name} keeps {kept} outside its state; such data {loss}.")
        case "process_orphaned":
            return Said("▲", "warn", f"{name} could not be terminated and was abandoned.")
        case _:
            return None


def _exited(event: Event, companion: Event | None) -> Said:
    name, wanted = who(event), was_wanted(event)
    if companion is not None and wanted:
        return Said("↻", "warn", f"{name} exited{_ended(event)}; {_again(companion)}.")
    if companion is not None:
        return Said("✕", "bad", f"{name} died{_ended(event)}; {_again(companion)}.")
    if wanted:
        return Said("■", "quiet", f"{name} exited{_ended(event)}.")
    return Said("✕", "bad", f"{name} died{_ended(event)}.")


def was_wanted(event: Event) -> bool:
    """Tell whether an end was asked for: as OTP says it, or because its sandbox was to leave its place.

    >>> was_wanted(Event("process_exited", reason="destroyed")), was_wanted(Event("process_exited", reason="killed"))
    (True, False)
    """
    value = _plain(event.reason)
    return is_normal(value) or value == "destroyed" or str(value).startswith("moved to ")


def _ended(event: Event) -> str:
    """Return the reason of an exit in brackets, and who asked for it."""
    pid = event.detail.get("who")
    if event.reason is None or not pid:
        return why(event)
    # Serial 0 is nobody's process: the request came through a handle, not from another process.
    whom = "from outside" if str(pid).endswith(".0>") else f"by {event.detail.get('by', pid)}"
    return f" ({reason(event.reason)}, {whom})"


def _plain(value: Any) -> Any:
    """Undo what a journal does to tuples."""
    return tuple(value) if isinstance(value, list) else value


def _again(event: Event) -> str:
    """Say by whom, with whom, when, and within which budget something is started again."""
    supervisor = event.detail.get("supervisor")
    by = f"its supervisor {supervisor}" if supervisor else "its supervisor"
    others = [str(child) for child in event.detail.get("starts") or () if child != event.detail.get("child")]
    them = f"it along with {', '.join(others)}" if others else "it"
    return f"{by} will restart {them}{_in(event)}{_which(event.detail)}"


def _in(event: Event) -> str:
    delay = event.detail.get("delay")
    return f" in {fmt.seconds(delay)}" if isinstance(delay, int | float) and delay > 0 else ""


def _which(detail: Mapping[str, Any]) -> str:
    """Say how much of the budget is spent; the budget is the supervisor's, for all its children together."""
    restart, left, budget = detail.get("restart"), detail.get("budget_left"), _budget(detail)
    if budget and isinstance(left, int):
        return f" ({detail['max_restarts'] - left} of {budget})"
    return f" (restart {restart})" if isinstance(restart, int) else ""


def _budget(detail: Mapping[str, Any]) -> str:
    most, window = detail.get("max_restarts"), detail.get("max_seconds")
    if not isinstance(most, int) or not isinstance(window, int | float):
        return ""
    return f"{fmt.count(most, 'restart')} in {window:g} s"


def _as(pid: str | None) -> str:
    return f" as {pid}" if pid else ""


def _sandbox(event: Event) -> Said | None:
    if event.sandbox is None:
        return None
    id, detail, on = event.sandbox, event.detail, f" on {event.node}" if event.node else ""
    epoch = f" (epoch {event.epoch})" if event.epoch is not None else ""
    match event.kind:
        case "sandbox_created":
            return Said("◔", "busy", f"{id} was created{on}{epoch}.")
        case "sandbox_kept_local":
            return Said("●", "good", f"{id} is running locally, outside any cluster{why(event)}.")
        case "sandbox_not_kept":
            text = f"{event.sandbox} is running, but would not be restored after a full cluster crash{why(event)}."
            return Said("▲", "warn", text)
        case "sandbox_not_restored":
            return Said("✕", "bad", f"{id} could not be restored{why(event)}; its files were kept.")
        case "sandbox_started":
            return Said("●", "good", f"{id} started{on}{epoch}.")
        case "sandbox_exited":
            # Why its OS process has ended was told when that happened.
            if detail.get("gave_up"):
                return Said("✕", "bad", f"{id} exceeded its restart limit{on}.")
            return Said("✕", "bad", f"{id} is down{on}{'' if event.reason == 'shutdown' else why(event)}.")
        case "restart_scheduled":
            left = (
                f"; {fmt.count(detail['left'], 'restart')} left"
                if isinstance(detail.get("left"), int)
                else ""
            )
            return Said("↻", "warn", f"{id} will restart{_in(event)}{why(event)}{left}.")
        case "sandbox_restarting" if "no quorum" in str(event.reason):  # that is what it had to wait for
            return Said("↻", "warn", f"{id} is restarting{on}{epoch} now that quorum is restored.")
        case "sandbox_restarting":
            return Said("↻", "warn", f"{id} is restarting{on}{epoch}{why(event)}.")
        case "sandbox_restarted":
            return Said("↻", "good", f"{id} restarted{on}{epoch}{_restored(event)}{why(event)}.")
        case "sandbox_moving":
            return Said(
                "⇄", "busy", f"{id} is pausing to migrate from {event.node} to {detail.get('target')}."
            )
        case "sandbox_copying":
            much, where = fmt.size(detail.get("bytes")), detail.get("target")
            return Said("⇄", "busy", f"{id} is paused while {much} of state is copied to {where}.")
        case "sandbox_moved":
            pause = fmt.seconds(detail.get("pause"))
            what = f"{fmt.size(detail.get('bytes'))} of state, callers waited {pause}"
            where = f"from {detail.get('source')} to {detail.get('target')}"
            return Said("⇄", "good", f"{id} migrated {where}{epoch}: {what}.")
        case "move_completed":
            went = f"calls forwarded to {detail.get('target')}: {detail.get('buffered')}"
            return Said(
                "⇄", "good", f"The migration of {id} from {detail.get('source')} is complete; {went}."
            )
        case "move_rolled_back":
            return Said(
                "▲",
                "warn",
                f"The migration of {id} to {detail.get('target')} was rolled back{why(event)}; it keeps serving.",
            )
        case "sandbox_lost":
            return Said("?", "bad", f"{id} is lost{why(event)}; it will restart when a node can host it.")
        case "sandbox_failed":
            return Said("✕", "bad", f"{id} failed and will not be restarted{why(event)}.")
        case "sandbox_stopped":
            return Said("■", "quiet", f"{id} stopped and will not be restarted{why(event)}.")
        case "sandbox_destroyed":
            return Said("■", "quiet", f"{id} was destroyed, along with its state.")
        case _:
            return _odd(event, on, epoch)


def _odd(event: Event, on: str, epoch: str) -> Said | None:
    """Tell what seldom happens to a sandbox."""
    id, detail = event.sandbox, event.detail
    match event.kind:
        case "start_failed":
            return Said("✕", "bad", f"{id} failed to start{on}{why(event)}.")
        case "placement_refused":
            return Said("✕", "bad", f"No node can host {id}{why(event)}.")
        case "stale_instance":
            return Said(
                "▲", "warn", f"A stale instance of {id}{on}{epoch} was detected and is being stopped."
            )
        case "stale_checkpoint":
            return Said("▲", "warn", f"A checkpoint of {id} from a stale epoch was rejected.")
        case "checkpoint_stored":
            copies = fmt.count(len(detail.get("nodes") or ()), "node")
            return Said(
                "·", "quiet", f"A checkpoint of {id} was stored on {copies} ({fmt.size(detail.get('size'))})."
            )
        case "checkpoint_failed" | "checkpoint_refused" | "checkpoint_incomplete":
            how = event.kind.removeprefix("checkpoint_")
            verb = {"failed": "has", "refused": "was", "incomplete": "is"}[how]
            return Said("▲", "warn", f"A checkpoint of {id} {verb} {how}{why(event)}.")
        case "checkpoint_complete":
            return Said("●", "good", f"Checkpoints of {id} are complete again.")
        case "checkpoint_downloading":
            much = f"{fmt.size(detail.get('bytes'))} of {fmt.size(detail.get('total'))}"
            return Said("⇄", "busy", f"{id} is downloading its checkpoints: {much}.")
        case "checkpoint_written":
            return Said("●", "good", f"Checkpoints of {id} can be written to the state directory again.")
        case "host_exited":
            because = why(replace(event, reason=detail.get("because", event.reason)))
            return Said("✕", "bad", f"The OS process of {id} exited{on}{because}{_last_line(detail)}.")
        case "events_dropped":
            number = fmt.count(detail.get("dropped") or 0, "event")
            return Said("▲", "warn", f"{id} is emitting events too fast{on}; {number} dropped.")
        case "sandbox_unresponsive":
            return Said("▲", "warn", f"{id} is not responding{on}.")
        case "sandbox_responsive":
            return Said("●", "good", f"{id} is responding again{on}.")
        case "fault_injected":
            return Said("▲", "warn", f"Fault injected: {made(detail, str(id))}{on}.")
        case "fault_reverted":
            return Said("●", "good", f"{id} is no longer frozen.")
        case _:
            return None


def _last_line(detail: Mapping[str, Any]) -> str:
    """Quote the last line that a process wrote before its end."""
    last = last_words(str(detail.get("output") or ""))
    return f"; its last output was {fmt.shorten(last, 80)!r}" if last else ""


def _restored(event: Event) -> str:
    """Say from which checkpoint a sandbox has its state back, and how old that is."""
    taken = event.detail.get("restored_at")
    old = f", taken {fmt.seconds(max(0.0, event.at - taken))} earlier" if taken else ""
    match event.detail.get("restored"):
        case [int(epoch), int(seq)] | (int(epoch), int(seq)):
            return f" from checkpoint {epoch}.{seq}{old}"
        case None if event.detail.get("unused"):
            return "; it had handled no messages, so nothing was lost"
        case None if "restored" in event.detail:
            return " from scratch: there was no checkpoint"
        case _:
            return ""


def _group(event: Event) -> Said | None:
    id, detail = event.detail.get("group"), event.detail
    names = ", ".join(map(str, detail.get("starts") or ()))
    match event.kind:
        case "group_created":
            return Said("◔", "busy", f"Group {id} was created with strategy {detail.get('strategy')}.")
        case "group_restarting" if "member" in detail:
            what = f"{detail['member']} exited{why(event)}; restarting {names}{_which(detail)}"
            return Said("↻", "warn", f"Group {id}: {what}.")
        case "group_restarting":
            return Said("↻", "warn", f"Group {id} is restarting all members{why(event)}: {names or 'none'}.")
        case "group_failed":
            return Said("✕", "bad", f"Group {id} gave up; its sandboxes will not be restarted{why(event)}.")
        case "group_restored" if detail.get("status") == "failed":
            return Said(
                "✕", "bad", f"Group {id} was restored, but it had given up{why(event)} and stays down."
            )
        case "group_restored":
            text = f"Group {id} was restored after a control plane restart, with strategy {detail.get('strategy')}."
            return Said("◔", "busy", text)
        case "group_not_restored":
            text = f"Group {id} could not be restored{why(event)}; its sandboxes run independently."
            return Said("▲", "warn", text)
        case "group_not_kept":
            text = f"Group {id} would not be restored in its current form after a full cluster crash{why(event)}."
            return Said("▲", "warn", text)
        case "group_destroyed":
            return Said("■", "quiet", f"Group {id} was destroyed, with all its sandboxes.")
        case _:
            return None


def _state(event: Event) -> Said | None:
    match event.kind:
        case "state_lost":
            return Said("▲", "bad", f"{event.sandbox} {what_was_lost(event)}.")
        case "state_at_risk":
            return Said("▲", "warn", f"The state of {event.sandbox} is at risk{why(event)}.")
        case "checkpoint_delayed":
            return Said("·", "quiet", f"The checkpoint of {event.sandbox} is delayed{why(event)}.")
        case "state_safe":
            return Said("·", "quiet", f"The state of {event.sandbox} is being saved again.")
        case "sandbox_reset":
            return Said("▲", "warn", f"{event.sandbox} was reset: its stored state is discarded.")
        case _:
            return None


def _alert(event: Event) -> Said | None:
    match event.kind:
        case "alert_firing":
            tone: Tone = "bad" if event.detail.get("severity") == "critical" else "warn"
            return Said("▲", tone, f"Alert: {event.reason}")
        case "alert_resolved":
            return Said("●", "good", f"Alert resolved: {event.reason}")
        case "alert_acknowledged":
            return Said("·", "quiet", f"{event.detail.get('by')} acknowledged an alert: {event.reason}")
        case "alert_not_sent":
            return Said("▲", "warn", f"Alert {event.detail.get('id')} could not be delivered{why(event)}.")
        case _:
            return None


def _node(event: Event) -> Said | None:
    if event.sandbox is not None:
        return None
    match event.kind:
        case "cluster_started":
            return Said("●", "good", "The cluster has started.")
        case "run_ended":
            ago = fmt.seconds(max(0.0, event.at - event.detail.get("last_heard", event.at)))
            before = f"did not shut down cleanly; it was last active {ago} ago"
            return Said("✕", "bad", f"The previous run {before}.")
        case "cluster_stopped":
            return Said("■", "quiet", "The cluster was stopped.")
        case "journal_failed" if aside := event.detail.get("set_aside"):
            return Said("▲", "warn", f"The journal was corrupt{why(event)}; it was moved to {aside}.")
        case "journal_failed":
            return Said(
                "▲",
                "warn",
                f"The journal cannot be written{why(event)}; events are buffered in memory for now.",
            )
        case "journal_recovered":
            missing = event.detail.get("missing")
            lacks = f"; {fmt.count(missing, 'event')} lost" if missing else "; no events were lost"
            return Said("●", "good", f"The journal is writable again{lacks}.")
        case "operation_registered":
            return Said(
                "●", "good", f"The operation {event.name} was registered: {event.detail.get('route')}."
            )
        case "operation_removed":
            return Said("■", "quiet", f"The operation {event.name} was removed{why(event)}.")
        case "operation_called":
            outcome = event.detail.get("outcome", "ok")
            failed = "" if outcome == "ok" else f", which failed: {outcome}"
            return Said("·", "quiet", f"{event.detail.get('who', 'A client')} called {event.name}{failed}.")
        case "healed":
            number = fmt.count(len(event.detail.get("faults") or ()), "fault")
            return Said("●", "good", f"Cluster healed: {number} reverted.")
        case "fault_injected":
            whom = who(event) if event.node else "the scheduler"
            return Said("▲", "warn", f"Fault injected: {made(event.detail, whom)}.")
        case "fault_reverted" if event.node is None:
            return Said("●", "good", ended(event.detail))
        case _ if event.node is None:
            return _group(event)
        case "node_joined":
            return Said("●", "good", f"Node {event.node} joined.")
        case "node_lost" if event.reason == "it has left" and not event.detail.get("sandboxes"):
            return Said("■", "quiet", f"Node {event.node} left; it hosted no sandboxes.")
        case "node_lost":
            carried = event.detail.get("sandboxes")
            with_it = (
                f"; it hosted {fmt.count(carried, 'sandbox', 'sandboxes')}"
                if isinstance(carried, int)
                else ""
            )
            return Said("✕", "bad", f"Node {event.node} was lost{why(event)}{with_it}.")
        case "node_failed":
            return Said("✕", "bad", f"Node {event.node} cannot host sandboxes{why(event)}.")
        case "node_suspected":
            silent = event.detail.get("silent")
            long = f" for {fmt.seconds(silent)}" if isinstance(silent, int | float) else ""
            return Said(
                "?", "warn", f"Node {event.node} has sent no heartbeat{long}; it gets no new sandboxes."
            )
        case "node_draining":
            return Said(
                "▷", "warn", f"Node {event.node} is draining: its sandboxes migrate and it gets no new ones."
            )
        case "node_drained":
            return Said("■", "good", f"Node {event.node} is empty and can be retired.")
        case "drain_failed":
            return Said("✕", "bad", f"Node {event.node} could not be drained{why(event)}.")
        case "node_recovered":
            return Said("●", "good", f"Node {event.node} resumed heartbeats before its lease expired.")
        case "node_resumed":
            return Said(
                "●",
                "good",
                f"Node {event.node} resumed its sandboxes, which were suspended while its lease was expired.",
            )
        case "node_fenced":
            return Said(
                "■", "warn", f"Node {event.node} fenced itself and stopped all its sandboxes{why(event)}."
            )
        case "node_forgotten":
            return Said("■", "quiet", f"Node {event.node} was removed from the cluster.")
        case "fault_reverted":
            return Said("●", "good", f"Node {event.node} is no longer frozen.")
        case _:
            return None
