"""The stage of a drill: all the sandboxes of one opening, under their short names."""

import time
from collections.abc import Mapping, Sequence
from typing import Any

from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.views.live.board import Board, is_real
from superlearner.views.stage.lesson_look import short_names
from superlearner.views.stage.payloads import TABLES, Callers, PictureView
from superlearner.views.stage.playback import Playback
from superlearner.views.subjects import LiveCluster
from superlearner.views.widgets.picture import PictureWidget


class DrillPicture(Board[LiveCluster]):
    """Follows the sandboxes whose ids begin with `prefix`, and keeps what their failures leave behind in view."""

    gather = 0.2

    def __init__(self, cluster: LiveCluster, prefix: str, layers: Sequence[str]) -> None:
        self.prefix = prefix
        self._layers = list(layers)
        self._callers: dict[str, Callers] = {}
        self._playback: Playback | None = None
        widget = PictureWidget()
        super().__init__(("drill", prefix), cluster, widget, widget)
        self.begin()

    def set_waits(self, waits: Mapping[str, Sequence[float]]) -> None:
        """Show for how many seconds the customers in front of each sandbox have been waiting."""
        callers: dict[str, Callers] = {
            f"{self.prefix}-{name}": {"waiting": len(own), "waited": max(own), "noun": "customer"}
            for name, own in waits.items()
            if own
        }
        if callers != self._callers:
            self._callers = callers
            self.changed()

    def draw(self, snapshot: ClusterSnapshot) -> None:
        """Send the stage to the browser."""
        real = is_real(self._cluster)
        self._playback = self._playback or Playback(snapshot, lasting=True)
        self._playback.follow(self.events, snapshot, burst=0)
        state: Any = dict(self._playback.state)
        for table in TABLES[1:]:
            state[table] = {key: row for key, row in state[table].items() if key.startswith(self.prefix)}
        if "nodes" not in self._layers and (used := {row["node"] for row in state["sandboxes"].values()}):
            state["nodes"] = {name: row for name, row in state["nodes"].items() if name in used}
        if "values" not in self._layers:
            _hide_values(state)
        glance = state["glance"]
        state |= {
            "at": time.time() if real else snapshot.at,
            "glance": glance | {"text": short_names(glance["text"], self.prefix), "advice": ""},
            "layers": self._layers,
            "labels": {id: short_names(id, self.prefix) for id in state["sandboxes"]},
            "callers": self._callers,
        }
        self.widget.view = PictureView(state=state, real=real, live=True)


def _hide_values(state: Any) -> None:
    """Replace the tables with ones without the processes' states: one that is a dict would fill its card."""
    state["processes"] = {key: _without_value(row) for key, row in state["processes"].items()}
    state["left"] = {
        id: row | {"values": [[name, ""] for name, _ in row.get("values", ())]}
        for id, row in state["left"].items()
    }
    sandboxes = state["sandboxes"] = {id: dict(row) for id, row in state["sandboxes"].items()}
    for row in sandboxes.values():
        row["saved"] = [_without_value(saved) for saved in row.get("saved", ())]
        if value := row.get("restored", {}).get("value"):
            row["restored"] = row["restored"] | {
                "value": "",
                "text": row["restored"]["text"].replace(f" {value}", "", 1),
            }


def _without_value(row: Mapping[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in row.items() if key not in {"value", "was"}}
