"""A run as an initial stage and the changes since, which the browser plays live or afterwards."""

import json
import re
import time
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any, cast

from superlearner._util.paths import state_dir
from superlearner.cluster.storage.journal import read_samples
from superlearner.cluster.storage.journal_snapshots import metrics_since, recent_snapshots
from superlearner.core.health.samples import KEPT as KEPT_SAMPLES
from superlearner.core.health.samples import CompactSample, compact_sample
from superlearner.core.history import Event
from superlearner.core.redaction import ReaderSnapshots, for_reader
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.rows import EventWithRows
from superlearner.errors import MissedEvents, SuperlearnerError
from superlearner.views.stage.aftermath import Aftermath
from superlearner.views.stage.layout import RowCache, stage
from superlearner.views.stage.lesson_look import with_lesson_look
from superlearner.views.stage.payloads import TABLES, ChangedRows, Headline, State, TimedRows
from superlearner.views.stage.playback_payloads import Change, Placed, RunRecord, RunView, TimeMark
from superlearner.views.stage.recent import RecentEvents, lost_its_state, place_of
from superlearner.views.subjects import LiveState, RecordedRun
from superlearner.views.text import sentences
from superlearner.views.text.error_text import stale_headline
from superlearner.views.text.placement import Scores, scores

#: Seconds for which playback pauses on an event that would be too brief to see.
HOLD = {
    "process_exited": 0.6,
    "process_restarted": 0.45,
    "host_exited": 0.9,
    "sandbox_restarting": 0.5,
    "sandbox_moving": 0.5,
    "sandbox_copying": 1.0,
    "sandbox_moved": 0.5,
    "node_lost": 0.9,
    "node_fenced": 0.9,
}
#: Events of these kinds with a common cause share one line of the event list, unless state was lost.
GROUPED = frozenset({"sandbox_lost", "sandbox_restarting", "sandbox_restarted", "sandbox_destroyed"})
#: The maximum number of changes; older ones are merged into the initial stage.
KEPT = 4000
#: In a burst, only this many of the last events become separate changes.
BURST = 40
#: The maximum number of events shown of a recorded run.
RECORDED = 10_000
#: The number of past events with which a live record begins.
BACKFILL = 500
#: Seconds after which an unchanged view is sent again, so that a browser can tell quiet from silence.
HEARTBEAT = 3.0


class Playback:
    """Collects a cluster's changes from `snapshot` on; `only` restricts them to one sandbox.

    With `lasting`, the `Aftermath` of a failure stays on the stage. For a `reader`, all input is redacted.
    """

    def __init__(
        self,
        snapshot: ClusterSnapshot,
        *,
        only: str | None = None,
        lasting: bool = False,
        reader: bool = False,
    ) -> None:
        self._redaction = ReaderSnapshots() if reader else None
        snapshot = self._visible(snapshot)
        self._snapshot = snapshot
        self._only = only
        self._recent = RecentEvents(aftermath=Aftermath(lasting))
        self._row_cache: RowCache = {}
        self.state = self.start = self._stage(snapshot)
        #: The changes that lead from `start` to `state`, oldest first.
        self.changes: deque[Change] = deque()
        #: The number of the newest change.
        self.count = 0
        #: The newest samples of all nodes, as text: lists of numbers would take several times the memory.
        self._samples: deque[str] = deque(maxlen=KEPT_SAMPLES)
        #: When each node was last measured.
        self._measured: dict[str, float] = {}
        #: The latest placements, and the time and sequence number of the newest one's event.
        self._placed: deque[Placed] = deque(maxlen=KEPT)
        self._last_placement = (0.0, 0)

    def measure(self, samples: Mapping[str, Iterable[Mapping[str, Any]]]) -> list[CompactSample]:
        """Store the new samples of ``cluster.metrics()``, and return them in compact form."""
        fresh = []
        for node, kept in sorted(samples.items()):
            known = self._measured.get(node, 0.0)
            found = list(kept)
            if not found or found[-1]["at"] <= known:
                continue
            self._measured[node] = found[-1]["at"]
            for sample in found:
                if sample["at"] > known:
                    *metrics, sandboxes = compact_sample(node, sample)
                    shown = {id: row for id, row in sandboxes.items() if self._only in {None, id}}
                    fresh.append([*metrics, shown])
        self._samples.extend(json.dumps(sample, separators=(",", ":")) for sample in fresh)
        return fresh

    def place(self, events: Iterable[Event]) -> list[Placed]:
        """Store the new placements among `events`, and return them."""
        fresh: list[Placed] = []
        for event in events:
            if (event.at, event.seq) > self._last_placement and (found := scores(event)):
                self._last_placement = event.at, event.seq
                if self._only in {None, event.sandbox}:
                    fresh.append((event.at, event.sandbox, found))
        self._placed.extend(fresh)
        return fresh

    def scores(self, sandbox: str | None) -> Scores:
        """Return the scores of a sandbox's last placement; empty if they are unknown."""
        return next((found for _, id, found in reversed(self._placed) if id == sandbox), [])

    def follow(
        self, events: Iterable[Event], snapshot: ClusterSnapshot, *, burst: int = BURST
    ) -> list[Change]:
        """Advance to `snapshot` through the events that led there, and return the new changes."""
        first = self.count
        new = [event for event in events if self._snapshot.seq < event.seq <= snapshot.seq]
        pairs = list(sentences.joined(for_reader(new) if self._redaction else new))
        for place, (event, companion) in enumerate(pairs):
            try:
                after = self._snapshot.after(event)
                after = after if companion is None else after.after(companion)
            except MissedEvents:
                after = self._snapshot  # its effect arrives with the final snapshot
            if place < len(pairs) - burst and event.kind != "run_ended":
                self._recent = self._recent.after(event, self._snapshot)
                self._snapshot = after
            else:
                self.add(event, after, companion)
        if snapshot is not self._snapshot:
            self.add(None, snapshot)
        fresh = self.count - first
        return list(self.changes)[-fresh:] if fresh else []

    def update(self, live: LiveState, *, real: bool, note: str, burst: int = BURST) -> RunView:
        """Return the current stage and the changes since the last call; `note` says why it may be stale."""
        snapshot = live.snapshot  # read first, so that all events that led to it are present
        events = list(live.events)
        changes = self.follow(events, snapshot, burst=burst)
        return {
            "real": real,
            "live": True,
            "note": note,
            "stale": stale_headline(live),
            "now": time.time() if real else snapshot.at,
            "state": self.state,
            "n": self.count,
            "changes": changes,
            "samples": self.measure(live.samples),
            "placed": self.place(events),
        }

    def add(self, event: Event | None, snapshot: ClusterSnapshot, companion: Event | None = None) -> None:
        """Record the change that an event made; None means that only metrics have changed."""
        snapshot = self._visible(snapshot)
        if self._redaction:
            event = for_reader(event)
            companion = for_reader(companion)
        if event is not None:
            self._recent = self._recent.after(event, self._snapshot)
        new_run = snapshot.run != self._snapshot.run
        self._snapshot = snapshot
        state = self._stage(snapshot)
        rows = difference(self.state, state, whole=new_run)
        listed = event is not None and self._is_listed(event)
        if not rows and not listed:
            return
        self.count += 1
        at = event.at if event is not None else snapshot.at
        change: Change = {"n": self.count, "at": max(at, self.changes[-1]["at"] if self.changes else 0.0)}
        if rows:
            change["rows"] = rows
        if event is not None and listed:
            sentence = sentences.describe(event, companion)
            labels = self.state.get("labels", {}) | state.get("labels", {})  # a destroyed sandbox has none
            change |= {"kind": event.kind, "say": f"{sentence.symbol} {_relabel(sentence.text, labels)}"}
            if event.sandbox:
                change["sandbox"] = event.sandbox
            if event.node:
                change["node"] = event.node
            if details := sentences.crash_details(event):
                change["doing"] = details
            if event.cause and event.kind in GROUPED and not lost_its_state(event):
                change["with"] = f"{event.kind} {event.cause}"
            elif event.kind in {"slow_call", "sandbox_overloaded", "messages_dropped"}:
                change["with"] = f"{event.kind} {event.sandbox}"
            elif self._in_crash_loop(event):
                change["with"] = f"{event.sandbox}/{place_of(event.detail['path'])} fails"
            if rows and event.kind in HOLD:
                change["hold"] = HOLD[event.kind]
            if mark := _mark(event, snapshot):
                change["mark"] = mark | {"word": _relabel(mark["word"], labels)}
            if event.kind == "run_ended":
                change["off"] = event.detail.get("last_heard", event.at)
        self.state = state
        self.changes.append(change)
        if len(self.changes) > KEPT:
            self.start = merged(self.start, self.changes.popleft())

    def _visible(self, snapshot: ClusterSnapshot) -> ClusterSnapshot:
        return self._redaction.of(snapshot) if self._redaction else snapshot

    def _in_crash_loop(self, event: Event) -> bool:
        """Return whether an event belongs to a crash loop, whose events share one line."""
        return (
            event.kind in {"process_exited", "process_restarted"}
            and event.sandbox is not None
            and place_of(event.detail.get("path", ())) in self._recent.failing(event.sandbox, event.at)
        )

    def _is_listed(self, event: Event) -> bool:
        """Return whether an event is listed; the process starts of a starting sandbox are not."""
        sandbox = self.state["sandboxes"].get(event.sandbox or "")
        if event.kind == "process_started" and (sandbox is None or sandbox["status"] != "running"):
            return False
        if self._only and self._only not in self.state["sandboxes"] and event.node and not event.sandbox:
            return False  # what happens to a node does not concern a sandbox that does not exist
        return sentences.is_notable(event) and (self._only is None or event.sandbox in {None, self._only})

    def as_dict(self) -> RunRecord:
        """Return the record as plain data."""
        return {
            "start": self.start,
            "first": self.count - len(self.changes),
            "changes": list(self.changes),
            "placed": list(self._placed),
            "samples": [json.loads(sample) for sample in self._samples],
        }

    def _stage(self, snapshot: ClusterSnapshot) -> State:
        state = stage(snapshot, self._recent, only=self._only, known=self._row_cache)
        self._row_cache = {id: known for id, known in self._row_cache.items() if id in state["sandboxes"]}
        state = with_lesson_look(state, self._only)
        if labels := state.get("labels"):
            state["glance"] = _relabel_headline(state["glance"], labels)
            state["problems"] = [_relabel_headline(line, labels) for line in state["problems"]]
            state["alerts"] = [row | {"text": _relabel(row["text"], labels)} for row in state["alerts"]]
            state["faults"] = [row | {"text": _relabel(row["text"], labels)} for row in state["faults"]]
        return state


def _relabel(text: str, labels: Mapping[str, str]) -> str:
    """Replace the ids in `text` with the labels under which the stage shows them; pids stay whole.

    >>> _relabel("q-1 calls q-1-bank and <alpha.q-1.7>.", {"q-1": "hall", "q-1-bank": "bank"})
    'hall calls bank and <alpha.q-1.7>.'
    """
    return re.sub(r"(?<![\w.-])[\w-]+", lambda word: labels.get(word[0], word[0]), text) if labels else text


def _relabel_headline(line: Headline, labels: Mapping[str, str]) -> Headline:
    line = line | {"text": _relabel(line["text"], labels)}
    return line | {"advice": _relabel(line["advice"], labels)} if "advice" in line else line


def has_changed(view: RunView, before: RunView) -> bool:
    """Return whether a result of `Playback.update` differs from the last one sent, or is due as a heartbeat.

    >>> has_changed({"n": 1, "now": 7.0, "changes": []}, {"n": 1, "now": 5.0, "changes": [{"n": 1}]})
    False
    """

    def lasting(one: RunView) -> RunView:
        return one | {"changes": [], "samples": [], "placed": [], "now": 0.0}

    fresh = view.get("changes") or view.get("samples") or view.get("placed")
    is_due = abs(view.get("now", 0.0) - before.get("now", 0.0)) >= HEARTBEAT
    return bool(fresh) or is_due or lasting(view) != lasting(before)


def live_playback(
    live: LiveState, snapshot: ClusterSnapshot, *, only: str | None = None, reader: bool = False
) -> Playback:
    """Return a record that leads to `snapshot`, from the local journal, or else from the scheduler's memory."""
    snapshots: list[tuple[Event, ClusterSnapshot]] = []
    with suppress(SuperlearnerError):  # the journal cannot be read
        journal = state_dir() / "journal.sqlite"
        if journal.exists():
            snapshots = list(recent_snapshots(journal, BACKFILL))
    if not snapshots or snapshots[-1][1].run != snapshot.run:  # it is another cluster's
        return _remembered(live, snapshot, only, reader=reader)
    known = (one for one in snapshots if one[1].run != snapshot.run or one[1].seq <= snapshot.seq)
    playback = _recorded(known, only, reader=reader) or Playback(snapshot, only=only, reader=reader)
    playback.measure(metrics_since(journal, snapshots[0][0].at))
    return playback


def _remembered(live: LiveState, snapshot: ClusterSnapshot, only: str | None, *, reader: bool) -> Playback:
    """Return the record of the events that the control plane remembers, up to `snapshot`."""
    history = None
    with suppress(SuperlearnerError):  # the present is still worth showing
        history = live.recent_history()
    start, events = history or (snapshot, [])

    def snapshots() -> Iterator[tuple[Event, ClusterSnapshot]]:
        after = start
        for event in events:
            if isinstance(event, EventWithRows) and event.seq <= snapshot.seq:
                after = after.changed(event.rows, event.seq)
                if after.run == snapshot.run:
                    yield event, after

    return _recorded(snapshots(), only, reader=reader) or Playback(snapshot, only=only, reader=reader)


def playback_of(history: RecordedRun) -> RunRecord:
    """Return the last `RECORDED` events of a history as plain data."""
    playback = playback_from(recent_snapshots(history.path, RECORDED))
    return playback | {"samples": read_samples(history.path, playback["start"]["at"])}


def playback_from(snapshots: Iterable[tuple[Event, ClusterSnapshot]]) -> RunRecord:
    """Return a run as plain data, given each event with the snapshot after it."""
    return (_recorded(snapshots) or Playback(ClusterSnapshot())).as_dict()


def _recorded(
    snapshots: Iterable[tuple[Event, ClusterSnapshot]], only: str | None = None, *, reader: bool = False
) -> Playback | None:
    """Return the record of events, each with the cluster after it; None without any."""
    after: dict[int, ClusterSnapshot] = {}

    def events() -> Iterator[Event]:
        for event, snapshot in snapshots:
            after[id(event)] = snapshot
            yield event

    playback: Playback | None = None
    for event, companion in sentences.joined(events()):
        pair = [one for one in (event, companion) if one is not None]
        snapshot = [after.pop(id(one)) for one in pair][-1]
        if playback is None:
            playback = Playback(snapshot, only=only, reader=reader)
        else:
            playback.add(event, snapshot, companion)
        playback.place(pair)
    return playback


def difference(before: State, after: State, *, whole: bool = False) -> ChangedRows:
    """Return the rows that differ between two stages, with None for a removed one; `whole` includes unchanged rows.

    >>> empty = {"at": 1.0, "nodes": {}, "sandboxes": {}, "processes": {}, "left": {}}
    >>> later = empty | {"at": 2.0, "nodes": {"alpha": {"status": "up"}}}
    >>> difference(empty, later), merged(empty, {"at": 2.0, "rows": difference(empty, later)}) == later
    ({'nodes': {'alpha': {'status': 'up'}}}, True)
    """
    rows: dict[str, Any] = {}
    for name, value in untyped(after).items():
        old = untyped(before).get(name)
        if name == "at" or (not (whole and name in TABLES) and (value is old or value == old)):
            continue
        if name in TABLES and old is not None:
            changed = {
                key: row
                for key, row in value.items()
                if whole or (old.get(key) is not row and old.get(key) != row)
            }
            rows[name] = changed | {key: None for key in old if key not in value}
        else:
            rows[name] = value
    return cast("ChangedRows", rows)


def merged(state: State, change: TimedRows) -> State:
    """Return the stage after a change."""
    later = untyped(state | {"at": change["at"]})
    for name, value in untyped(change.get("rows", {})).items():
        later[name] = value
        if name in TABLES:
            later[name] = {
                key: row for key, row in {**untyped(state)[name], **value}.items() if row is not None
            }
    return cast("State", later)


def untyped(state: State | ChangedRows) -> dict[str, Any]:
    """Return the same object, for code that treats all its keys alike."""
    return cast("dict[str, Any]", state)


def _mark(event: Event, snapshot: ClusterSnapshot) -> TimeMark | None:
    """Return an event's marker on the time axis: a label and the nodes that it concerns."""
    detail = event.detail
    what = event.name or event.sandbox or event.node
    match event.kind:
        case "fault_injected":
            kind = str(detail.get("fault", ""))
            links = {end for link in detail.get("links") or () for end in link}
            nodes = (
                [event.node]
                if event.node
                else sorted(links & set(snapshot.node_rows)) or list(snapshot.node_rows)
            )
            words = {"pause_node": "frozen", "partition": "cut", "": f"{what or 'scheduler'} killed"}
            word = words.get(kind, kind)
            return {"word": word, "nodes": [*nodes], "end": not kind or kind in {"cut", "partition"}}
        case "process_exited" if event.node and event.reason is not None and detail.get("path"):
            how = sentences.describe(event)
            return (
                {"word": str(event.name), "nodes": [event.node], "end": True} if how.tone == "bad" else None
            )
        case "run_ended":
            return {"word": "scheduler exited", "nodes": list(snapshot.node_rows), "end": True}
        case "sandbox_restarted" if lost_its_state(event):
            return {"word": "state reset", "nodes": [event.node], "end": True}
        case "supervisor_gave_up":
            return {"word": f"{event.name} gave up", "nodes": [event.node], "end": True}
        case "healed":
            return {"word": "healed", "nodes": list(snapshot.node_rows), "end": False}
        case "node_fenced":
            return {"word": "fenced", "nodes": [event.node], "end": False}
    return None
