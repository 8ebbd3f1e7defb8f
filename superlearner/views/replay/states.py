"""The stage at each step of a replay.

Events arrive in the order of the log, but steps are in the order of time: a caller sees a reply before the log has the
events that preceded it. So each event's changes are computed in the order of the log, and applied in the order of time.
"""

from bisect import bisect, insort
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from math import inf
from typing import NamedTuple

from superlearner.core import link_faults
from superlearner.core.history import Event
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.rows import MEASURED, EventWithRows, Rows
from superlearner.errors import MissedEvents
from superlearner.views.replay.calls import Call, sandbox_of
from superlearner.views.replay.steps import CLIENT, Position, ReplayStep
from superlearner.views.replay.ties import ties_in
from superlearner.views.stage.aftermath import Aftermath
from superlearner.views.stage.layout import RowCache, sandbox_tables, stage
from superlearner.views.stage.payloads import TABLES, ChangedRows, ProcessRow, Replicas, State
from superlearner.views.stage.playback import difference, untyped
from superlearner.views.stage.recent import RecentEvents, place_of

#: An event that arrives more than this many seconds late changes the stage at its arrival.
_LATE_AFTER = 1.0
#: A checkpoint that is reported within this many seconds is shown from when it was taken.
_PROMPT_WITHIN = 0.25


class _Update(NamedTuple):
    order: Position
    rows: ChangedRows
    #: A process tree that follows the step which changed it.
    trailing: bool = False
    #: An exit, a suspension or a fencing to show at its own time, although a partition may have delayed the event.
    stop: Event | None = None


class States:
    """Folds the events of a recording as they arrive; `wanted` selects sandboxes by id."""

    def __init__(self, first: ClusterSnapshot, wanted: Callable[[str], bool]) -> None:
        self._snapshot = first
        self._wanted = wanted
        self._recent = RecentEvents(aftermath=Aftermath(lasting=True))
        self._row_cache: RowCache = {}
        self._updates: list[_Update] = []
        self._count = 0
        #: The newest pid at each place of a tree.
        self._pids: dict[str, str] = {}
        #: The lane of each pid.
        self.names: dict[str, str] = {}
        self._traced: set[str] = set()
        #: Each sandbox's checkpoint marks over time. They are kept apart from its row, as they have their own times.
        self._saved: dict[str, list[tuple[float, list[Replicas]]]] = {}
        #: By lane: whether the process is suspended, from each position on.
        self._suspended: dict[str, list[tuple[Position, bool]]] = {}
        #: The active faults, from each time on.
        self._faults = [(-inf, first.faults)]
        #: The node of each sandbox, from each time on.
        self._nodes = {id: [(-inf, row.node)] for id, row in first.sandbox_rows.items()}
        #: Likewise for the lane of each Dask task.
        self._task_nodes: dict[str, list[tuple[float, str | None]]] = {}
        #: Where the replay shows the events that it has moved, by their number.
        self._moved: dict[int, Position] = {}
        self._state = self._stage(-inf)
        self.first = self._with_saved(self._state, -inf)

    def follow(self, events: Sequence[Event | ClusterSnapshot], traced: set[str]) -> None:
        """Process those of all `events` that are new; `traced` has the sandboxes that report their messages."""
        self._traced = traced
        for number, event in enumerate(events[self._count :], self._count):
            if isinstance(event, ClusterSnapshot):
                self._snapshot = event
                self._update(Position(event.at, number))
            else:
                self._add(event, number)
        self._count = len(events)

    def locate_tasks(self, calls: Iterable[Call]) -> None:
        """Note the nodes from which Dask tasks have made these calls."""
        self._task_nodes = {}
        for call in calls:
            if node := call.request.node:
                nodes = self._task_nodes.setdefault(call.source, [(-inf, node)])
                if node != nodes[-1][1]:
                    nodes.append((call.request.at, node))

    def move_events(self, positions: Mapping[Position, Position]) -> None:
        """Have some events change the stage at other positions than their own."""
        self._moved = {logged.events: shown for logged, shown in positions.items()}

    def _add(self, event: Event, number: int) -> None:
        recent = self._recent
        self._recent = recent.after(event, self._snapshot)
        with suppress(MissedEvents):  # a snapshot follows
            self._snapshot = self._snapshot.after(event)
        if self._snapshot.faults != self._faults[-1][1]:
            self._faults.append((event.at, self._snapshot.faults))
        if event.kind == "process_started" and event.pid:
            self.names[event.pid] = f"{event.sandbox}/{event.name}"
            if "path" in event.detail:
                self._pids[f"{event.sandbox}/{place_of(event.detail['path'])}"] = event.pid
        reports = event.detail.get("messages", ()) if event.kind == MEASURED else ()
        at = max((report["at"] for report in reports), default=event.at)
        if earlier := self.suspension(event):
            self._updates.append(_Update(Position(earlier.at, number), {}, stop=earlier))
        if event.kind in {"node_fenced", "host_exited"}:
            self._updates.append(_Update(Position(at, number), {}, stop=event))
        is_held = event.kind == "checkpoint_stored" and self.as_taken(event) != event
        if event.kind == "node_fenced" or is_held or self._snapshot.at - at > _LATE_AFTER:
            at = self._snapshot.at
        only = _sandboxes_with_values(event) if self._recent is recent else None
        self._update(Position(at, number), only, trailing=event.kind == MEASURED)

    def as_taken(self, event: Event) -> Event:
        """Return a ``checkpoint_stored`` without the nodes that could get their replicas only after a fault.

        The event has the time at which the checkpoint was taken, but the nodes that had it by its report.
        """
        owner = self.endpoint(f"{event.sandbox}/", event.at)
        nodes = event.detail["nodes"]
        reached = [node for node in nodes if node == owner or not self._is_cut([owner, node], event.at)]
        return (
            event if len(reached) == len(nodes) else replace(event, detail={**event.detail, "nodes": reached})
        )

    def suspension(self, event: Event) -> Event | None:
        """Return the suspension that preceded a fencing; a node without a lease can report it only afterwards."""
        at = event.detail.get("suspended_at")
        if event.kind != "node_fenced" or at is None or not event.detail.get("sandboxes"):
            return None
        # Where the whole machine is frozen, nothing runs that could suspend them.
        for fault in _as_of(self._faults, at):
            if (
                fault.kind == "pause_node"
                and fault.detail["node"] == event.node
                and fault.detail.get("sandboxes")
            ):
                return None
        return Event("node_suspended", at=at, node=event.node)

    def _update(self, order: Position, only: Iterable[str] | None = None, *, trailing: bool = False) -> None:
        before = self._state
        if only is None:
            self._state = self._stage(order.at)
        else:  # each call brings several such events, and laying out the whole stage is slow
            for id in sorted(before["sandboxes"].keys() & only):
                own = sandbox_tables(id, self._snapshot, self._recent, before["nodes"], self._row_cache)
                self._state = _with_sandbox(self._state, id, self._adapted(own, order.at))
        if rows := difference(before, self._state):
            self._updates.append(_Update(order, rows, trailing))
        for id, row in rows.get("sandboxes", {}).items():
            nodes = self._nodes.setdefault(id, [(-inf, None)])
            if row is not None and row["node"] != nodes[-1][1]:
                nodes.append((order.at, row["node"]))
        for key, process in rows.get("processes", {}).items():
            if process is not None:
                lane = f"{key.partition('/')[0]}/{process['name']}"
                insort(self._suspended.setdefault(lane, []), (order, process["status"] == "suspended"))

    def is_blocked(self, source: str, target: str, at: float) -> bool:
        """Return whether a fault is known to obstruct the messages from one lane to another."""
        return self._is_cut([self.endpoint(source, at), self.endpoint(target, at)], at) or any(
            fault.kind == "pause_sandbox" and fault.detail.get("sandbox") == sandbox_of(target)
            for fault in _as_of(self._faults, at)
        )

    def _is_cut(self, link: list[str | None], at: float) -> bool:
        return any(
            (fault.kind != "drop" and link in map(list, fault.detail.get("links", ())))
            or (fault.kind == "pause_node" and fault.detail["node"] in link)
            for fault in _as_of(self._faults, at)
        )

    def endpoint(self, lane: str, at: float) -> str | None:
        """Return where a lane is, as the faults of links name it; None if that is unknown."""
        if lane in self._task_nodes:
            return _as_of(self._task_nodes[lane], at)
        if lane == CLIENT:
            return link_faults.CLIENT
        return _as_of(self._nodes.get(sandbox_of(lane), [(-inf, None)]), at)

    def is_suspended(self, lane: str, order: Position) -> bool:
        """Return whether a process was last reported as suspended; no event records that."""
        history = self._suspended.get(lane, [])
        earlier = bisect(history, (order, True))
        return earlier > 0 and history[earlier - 1][1]

    def _take_saved(self, state: State, at: float) -> None:
        for id, row in state["sandboxes"].items():
            marks = row.pop("saved", [])
            history = self._saved.setdefault(id, [(-inf, [])])
            _, before = history[-1]
            if marks != before:
                # The report of a durable call's checkpoint follows the reply, although the checkpoint preceded it.
                is_prompt = _newest(marks) > max(_newest(before), at - _PROMPT_WITHIN)
                taken = min(at, _newest(marks)) if is_prompt else at
                # But a fault may have held its replicas.
                was_held = bool(_as_of(self._faults, taken)) and taken < self._faults[-1][0]
                history.append((at if was_held else taken, marks))

    def _with_saved(self, state: State, at: float) -> State:
        sandboxes = {}
        for id, row in state["sandboxes"].items():
            marks = _as_of(self._saved[id], at)
            sandboxes[id] = row | {"saved": marks} if marks else row
        return state | {"sandboxes": sandboxes}

    def _stage(self, at: float) -> State:
        snapshot = self._snapshot
        others = dict.fromkeys(id for id in snapshot.sandbox_rows if not self._wanted(id))
        snapshot = replace(snapshot, sandbox_rows=snapshot.sandbox_rows.after(others))
        state = stage(snapshot, self._recent, known=self._row_cache)
        for id in state["left"].keys() - self._traced:
            state["left"][id]["values"] = []
        kept: State = {
            "nodes": state["nodes"],
            "sandboxes": state["sandboxes"],
            "processes": state["processes"],
            "left": state["left"],
            "faults": state["faults"],
            "reach": state["reach"],
            "sides": state["sides"],
            "links": state["links"],
        }
        return self._adapted(kept, at)

    def _adapted(self, state: State, at: float) -> State:
        """Return a new stage with its sandboxes as a replay has them, and note their checkpoint marks."""
        self._take_saved(state, at)
        for row in state["sandboxes"].values():
            row.pop("outbox", None)  # a sample of it would be out of date; see `pending_calls`
        return state | {
            "processes": {key: self._process(key, row) for key, row in state["processes"].items()},
            "ties": [
                tie
                for id in state["sandboxes"]
                if id in self._traced
                for tie in ties_in(id, self._snapshot.tree_rows.get(id, {}))
            ],
        }

    def _process(self, key: str, row: ProcessRow) -> ProcessRow:
        """Drop a value that may be stale: a predecessor's, or the periodic sample of an untraced sandbox."""
        sandbox = key.partition("/")[0]
        pid = row.get("pid")
        if pid:
            self.names.setdefault(pid, f"{sandbox}/{row['name']}")
        if sandbox in self._traced and self._pids.get(key, pid) == pid:
            return row
        row = row.copy()
        row.pop("value", None)
        if sandbox not in self._traced:
            row.pop("was", None)
        return row

    def at(self, steps: Sequence[ReplayStep], until: float) -> Iterator[State]:
        """Yield the stage after each step, ignoring what happened after the time `until`."""

        def due(update: _Update) -> Position:
            return self._moved.get(update.order.events, update.order)

        waiting = deque(sorted((one for one in self._updates if due(one).at <= until), key=due))
        state = self.first
        versions: dict[tuple[str, str], int] = {}
        for step, following in zip(steps, [*steps[1:], None], strict=False):
            state = state.copy()
            untyped(state).update({name: dict(untyped(state)[name]) for name in TABLES})
            while waiting and (
                following is None
                or due(waiting[0]) <= step.end
                or (waiting[0].trailing and waiting[0].order.at < following.start.at)
            ):
                _apply(waiting.popleft(), state, versions)
            yield self._with_saved(state, step.end.at)


def _sandboxes_with_values(event: Event) -> set[str] | None:
    """Return the sandboxes whose processes or checkpoints an event reports; None if it may change anything else."""
    if not isinstance(event, EventWithRows) or event.kind not in {MEASURED, "checkpoint_stored"}:
        return None
    rows = event.rows
    values = Rows(rows.at, trees=rows.trees, saved=rows.saved, skippable=rows.skippable)
    return {*rows.trees, *rows.saved} if rows == values else None


def _with_sandbox(state: State, id: str, own: State) -> State:
    """Return a stage in which one sandbox is as on its `own` stage."""
    prefix = f"{id}/"
    processes = {key: row for key, row in state["processes"].items() if not key.startswith(prefix)}
    ties = [tie for tie in state["ties"] if not tie["source"].startswith(prefix)]
    return state | {
        "sandboxes": state["sandboxes"] | own["sandboxes"],
        "processes": processes | own["processes"],
        "ties": sorted(ties + own["ties"], key=lambda tie: sandbox_of(tie["source"])),
    }


def _as_of[T](history: Sequence[tuple[float, T]], at: float) -> T:
    return next(value for since, value in reversed(history) if since <= at)


def _newest(marks: Sequence[Replicas]) -> float:
    return max((mark["at"] for mark in marks), default=-inf)


def _apply(update: _Update, state: State, versions: dict[tuple[str, str], int]) -> None:
    """Change `state` in place, except for rows that an event later in the log has set."""
    for name, value in untyped(update.rows).items():
        table, rows = (untyped(state)[name], value) if name in TABLES else (untyped(state), {name: value})
        for key, row in rows.items():
            if versions.get((name, key), -1) <= update.order.events:
                versions[name, key] = update.order.events
                if row is None:
                    table.pop(key, None)
                else:
                    table[key] = row
    if update.stop is not None:
        _show_stop(update.stop, state)


def _show_stop(event: Event, state: State) -> None:
    nodes = state["nodes"]
    sandboxes = state["sandboxes"]
    processes = state["processes"]
    if event.kind == "node_fenced" and event.node in nodes:
        nodes[event.node] = nodes[event.node] | {"status": "fenced"}
        nodes[event.node].pop("lease", None)
        state["left"] |= {
            id: old | {"fate": "fenced"}
            for id, old in state["left"].items()
            if (old["node"], old["fate"]) == (event.node, "silent")
        }
    elif event.kind == "node_suspended":
        sandboxes |= {
            id: row | {"status": "suspended"}
            for id, row in sandboxes.items()
            if (row["node"], row["status"]) == (event.node, "running")
        }
    elif event.sandbox in sandboxes:
        sandbox = sandboxes[event.sandbox]
        if (sandbox["epoch"], sandbox["status"]) != (event.epoch, "running"):
            return
        sandboxes[event.sandbox] = sandbox | {"status": "ended"}
        processes |= {
            key: row | {"status": "gone"}
            for key, row in processes.items()
            if key.startswith(f"{event.sandbox}/")
        }
