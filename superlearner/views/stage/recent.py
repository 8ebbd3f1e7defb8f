"""What the stage remembers of recent events, because a snapshot shows it late or never."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import field, replace
from math import inf
from typing import TypedDict

from superlearner._util.immutable import immutable
from superlearner.core.history import Event
from superlearner.core.info import SandboxInfo
from superlearner.core.reason_codes import GRACEFUL
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.views.stage.aftermath import Aftermath, without
from superlearner.views.text.sentences import reason, was_intended

#: Seconds for which the headline mentions past failures and lost state.
RECENT_SECONDS = 600.0
#: A process that fails this many times within this many seconds is in a crash loop.
CRASH_LOOP = 3
CRASH_WINDOW = 60.0
#: This many deaths within `CRASH_WINDOW` seconds are a storm.
STORM = 10
#: The maximum number of exited processes remembered for a sandbox.
MAX_EXITS = 1000


class RecentSummary(TypedDict):
    """The recent failures and losses, for the headline. `RecentEvents` explains the first five."""

    fresh: list[str]
    rewound: list[str]
    #: By sandbox: the name of a supervisor, and whether it is the root.
    gave_up: dict[str, tuple[str, bool]]
    lost_nodes: dict[str, str]
    again: bool
    #: Whether many processes have died within `CRASH_WINDOW` seconds.
    storm: bool
    #: Whether anything has been wrong.
    trouble: bool
    #: The sentence about a restart; empty if there is none to report.
    news: str
    #: Why each process in a crash loop has last exited, by its key.
    failing: dict[str, str]


@immutable
class RecentEvents:
    """What events have reported but a snapshot shows late or never, such as exits and former placements."""

    #: Processes that have exited and not yet restarted: sandbox -> path -> "stopped" or "died".
    exits: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    #: Sandboxes whose OS process has exited and not yet restarted.
    hosts: frozenset[str] = frozenset()
    #: Sandboxes that are running but unresponsive.
    stuck: frozenset[str] = frozenset()
    #: "lost", "left" or "fenced" for each such node, until it rejoins.
    gone: Mapping[str, str] = field(default_factory=dict)
    #: When each node last failed, and why.
    lost_nodes: Mapping[str, tuple[float, str]] = field(default_factory=dict)
    aftermath: Aftermath = field(default_factory=Aftermath)
    #: When each sandbox last restarted without a checkpoint.
    fresh: Mapping[str, float] = field(default_factory=dict)
    #: The sandboxes that are not durable and have ended without a final checkpoint, until they restart.
    unsaved: frozenset[str] = frozenset()
    #: When each of those last restarted from a checkpoint.
    rewound: Mapping[str, float] = field(default_factory=dict)
    #: The supervisor that last gave up in a sandbox, whether it is the root, and when.
    gave_up: Mapping[str, tuple[str, bool, float]] = field(default_factory=dict)
    #: Unrequested exits: sandbox -> path -> times and last reason.
    failures: Mapping[str, Mapping[str, tuple[tuple[float, ...], str]]] = field(default_factory=dict)
    #: When the control plane last restarted after a crash.
    again: float = -inf
    #: When the last processes died, and in which sandboxes.
    deaths: tuple[tuple[float, str], ...] = ()
    #: When something was last wrong with a sandbox; "" stands for the nodes.
    trouble: Mapping[str, float] = field(default_factory=dict)
    #: When state was last lost, in any sandbox.
    loss: float = -inf
    #: The latest restart: its sandbox, its time, and a sentence.
    restart: tuple[str, float, str] = ("", -inf, "")

    def summary(self, now: float, shown: Collection[str]) -> RecentSummary:
        """Return the recent failures and losses of the `shown` sandboxes."""
        since = now - RECENT_SECONDS
        sandbox, restarted, news = self.restart
        return {
            "fresh": [id for id, at in self.fresh.items() if at > since and id in shown],
            "rewound": [id for id, at in self.rewound.items() if at > since and id in shown],
            "gave_up": {
                id: (name, is_root)
                for id, (name, is_root, at) in self.gave_up.items()
                if at > since and id in shown
            },
            "lost_nodes": {name: why for name, (at, why) in self.lost_nodes.items() if at > since},
            "again": self.again > since,
            "storm": len(self.deaths) == STORM
            and self.deaths[0][0] > now - CRASH_WINDOW
            and all(id in shown for _, id in self.deaths),
            "trouble": any(at > since for id, at in self.trouble.items() if not id or id in shown),
            # A restart that ends a failure later than the last loss of state.
            "news": news
            if sandbox in shown and self.loss < self.trouble.get(sandbox, -inf) <= restarted
            else "",
            "failing": {f"{id}/{path}": why for id in shown for path, why in self.failing(id, now).items()},
        }

    def failing(self, sandbox: str, now: float) -> dict[str, str]:
        """Return the reason for each process in a crash loop, until it has run for as long as the loop lasted."""
        return {
            path: why
            for path, (times, why) in self.failures.get(sandbox, {}).items()
            if len(times) == CRASH_LOOP
            and times[-1] - times[0] < CRASH_WINDOW
            and now - times[-1] <= times[-1] - times[0]
        }

    def after(self, event: Event, before: ClusterSnapshot) -> RecentEvents:
        """Apply an event; `before` is the snapshot that precedes it."""
        if _is_superseded(event, before):
            return self
        later = self._after(event, before)._note_unsaved(event, before)  # noqa: SLF001
        if (aftermath := self.aftermath.after(event, before)) is not later.aftermath:
            later = replace(later, aftermath=aftermath)
        if event.kind == "state_lost":
            return replace(later, loss=event.at)
        if event.kind in {"process_restarted", "sandbox_restarted"}:
            return replace(later, restart=(event.sandbox or "", event.at, _restart(event)))
        if not _is_failure(event):
            return later
        known = {id: at for id, at in later.trouble.items() if at > event.at - RECENT_SECONDS}
        if event.kind == "node_lost" and event.node:
            lost = {
                name: last for name, last in later.lost_nodes.items() if last[0] > event.at - RECENT_SECONDS
            }
            later = replace(later, lost_nodes={**lost, event.node: (event.at, reason(event.reason))})
        deaths = later.deaths
        if event.kind == "process_exited":
            deaths = (*deaths, (event.at, event.sandbox or ""))[-STORM:]
        return replace(later, trouble={**known, event.sandbox or "": event.at}, deaths=deaths)

    def _note_unsaved(self, event: Event, before: ClusterSnapshot) -> RecentEvents:
        if ended := [row.id for row in _ended_abruptly(event, before) if row.durable is False]:
            return replace(self, unsaved=self.unsaved.union(ended))
        id = event.sandbox or ""
        if event.kind == "sandbox_destroyed":
            return replace(self, unsaved=self.unsaved - {id}, rewound=without(self.rewound, id))
        if event.kind == "sandbox_restarted" and id in self.unsaved:
            rewound = {id: event.at} if event.detail.get("restored") else {}
            return replace(self, unsaved=self.unsaved - {id}, rewound={**self.rewound, **rewound})
        return self

    def _after(self, event: Event, before: ClusterSnapshot) -> RecentEvents:
        id = event.sandbox or ""
        node = event.node or ""
        kind = event.kind
        if kind == "run_ended":
            return RecentEvents(fresh=self.fresh, gave_up=self.gave_up, again=event.at)
        if kind == "supervisor_gave_up":
            return replace(
                self, gave_up={**self.gave_up, id: (str(event.name), not event.detail.get("path"), event.at)}
            )
        if kind == "cluster_stopped":
            return RecentEvents()
        if kind in {"process_exited", "process_started", "process_restarted"} and "path" in event.detail:
            paths = without(self.exits.get(id, {}), _path(event))
            if kind == "process_exited":
                paths[_path(event)] = "stopped" if was_intended(event) else "died"
                if len(paths) > MAX_EXITS:
                    del paths[next(iter(paths))]
            return replace(self, exits={**self.exits, id: paths}, failures=self._failures(event))
        if kind == "sandbox_unresponsive":
            return replace(self, stuck=self.stuck | {id})
        if kind in {"sandbox_responsive", "sandbox_moved"}:
            return replace(self, stuck=self.stuck - {id})
        if kind in {"host_exited", "sandbox_exited"}:
            return replace(self, hosts=self.hosts | {id}, stuck=self.stuck - {id})
        if kind in {"sandbox_started", "sandbox_restarted", "sandbox_restarting", "sandbox_destroyed"}:
            exits = without(self.exits, id)
            fresh = {id: event.at} if lost_its_state(event) else {}
            later = replace(self, hosts=self.hosts - {id}, stuck=self.stuck - {id}, exits=exits)
            if kind == "sandbox_destroyed":
                return replace(later, failures=without(self.failures, id))
            return replace(later, fresh={**self.fresh, **fresh})
        if kind in {"node_lost", "node_fenced"}:
            how = "left" if event.reason_code in GRACEFUL else kind.removeprefix("node_")
            return replace(self, gone={**self.gone, node: how})
        if kind in {"node_joined", "node_forgotten", "node_drained", "node_recovered"}:
            return replace(self, gone=without(self.gone, node))
        return self

    def _failures(self, event: Event) -> Mapping[str, Mapping[str, tuple[tuple[float, ...], str]]]:
        if event.kind != "process_exited" or was_intended(event) or event.detail.get("who"):
            return self.failures
        known = {
            path: (times, why)
            for path, (times, why) in self.failures.get(event.sandbox or "", {}).items()
            if event.at - times[-1] < CRASH_WINDOW
        }
        path = _path(event)
        times = (*known.get(path, ((),))[0], event.at)[-CRASH_LOOP:]
        return {**self.failures, event.sandbox or "": {**known, path: (times, reason(event.reason))}}


def _ended_abruptly(event: Event, before: ClusterSnapshot) -> list[SandboxInfo]:
    """Return the sandboxes that an event shows to have ended without a final checkpoint."""
    if event.kind == "run_ended":
        return list(before.sandbox_rows.values())
    if event.kind == "node_lost" and event.reason_code not in GRACEFUL:
        return before.sandboxes(node=event.node)
    is_unsaved = event.kind == "checkpoint_failed" and event.detail.get("final")
    row = before.sandbox_rows.get(event.sandbox or "")
    return [row] if row and (event.kind == "host_exited" or is_unsaved) else []


def lost_its_state(event: Event) -> bool:
    """Return whether a sandbox restarted without its state; an unused one had none to lose."""
    detail = event.detail
    return (
        event.kind == "sandbox_restarted" and detail.get("restored", ()) is None and not detail.get("unused")
    )


def _restart(event: Event) -> str:
    if event.kind == "process_restarted":
        return f"{event.name or 'A process'} in {event.sandbox} died, and its supervisor restarted it."
    how = "with the state that it had saved" if event.detail.get("restored") else "from scratch"
    return f"{event.sandbox} restarted on {event.node}, {how}."


def _is_failure(event: Event) -> bool:
    if event.kind in {"process_exited", "node_lost"}:
        return not was_intended(event) and event.reason_code not in GRACEFUL
    return event.kind in {"host_exited", "sandbox_exited", "sandbox_unresponsive", "node_fenced"}


def _is_superseded(event: Event, before: ClusterSnapshot) -> bool:
    """Return whether an event is about a superseded instance; a partitioned node reports those late."""
    row = before.sandbox_rows.get(event.sandbox or "")
    return row is not None and event.epoch is not None and event.epoch < row.epoch


def place_of(path: Iterable[object]) -> str:
    """Return a process's path in its tree as a string.

    >>> place_of(("desk", "printer")), place_of(("a/b",)), place_of(())
    ('desk/printer', 'a%2Fb', '')
    """
    return "/".join(str(id).replace("/", "%2F") for id in path)


def _path(event: Event) -> str:
    return place_of(event.detail["path"])
