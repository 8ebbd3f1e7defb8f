"""The recording of a deployed protocol: a picture of its members' reports whenever they changed, and what was done."""

from collections import deque
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from math import ceil
from typing import Any

from superlearner.core.checking.picture_changes import Traces
from superlearner.core.checking.pictures import Position, Row
from superlearner.views.debugger.clip import ROOM, Clip
from superlearner.views.debugger.film_payloads import Replay, Scene
from superlearner.views.debugger.model import grid_view
from superlearner.views.debugger.picture import lay_out
from superlearner.views.text.status_marks import origin
from superlearner.views.web.saved import embedded, preformatted

#: A replay has about this many scenes at most, besides the last one of each action.
_MAX_SCENES = 400
#: Seconds for which a cell is marked as changed, at least.
_HIGHLIGHT = 1.0
#: Seconds after which the members' reports show what a client has been told.
_REPORT_DELAY = 0.6
#: How many of the latest actions can be watched again.
_MAX_CLIPS = 30


@dataclass(frozen=True)
class Action:
    """Something that was done to the members."""

    at: float
    text: str
    is_fault: bool = False
    #: Whether it only says why the recording ends.
    is_ending: bool = False


class Film:
    """One thread records it; others may read it meanwhile."""

    def __init__(self, members: Collection[str], subject: str, *, real: bool) -> None:
        self.members = list(members)
        self.title = f"{subject} on the {origin(real)} cluster"
        self.actions: list[Action] = []
        self.scenes: list[Scene] = []
        #: The steps around the latest actions. They are never part of a saved replay.
        self.clips: deque[Clip] = deque(maxlen=_MAX_CLIPS)
        #: When a requirement was broken, if one was.
        self.violated_at: float | None = None
        #: The verdict as text.
        self.result = ""
        #: The latest pictures with their times; changes count from the oldest.
        self._recent: list[tuple[float, Sequence[Row]]] = []
        #: What was replaced or removed since the latest action.
        self._traces = Traces(())

    def act(self, action: Action) -> None:
        """Add an action. It clears the traces of the one before."""
        self.actions.append(action)
        if self._recent and not action.is_ending:
            _, rows = self._recent[-1]
            self._traces = Traces(rows)

    def record(
        self,
        at: float,
        rows: Sequence[Row],
        statuses: Mapping[str, tuple[str, bool]],
        *,
        requests: Sequence[str] = (),
        remark: str = "",
        look: Collection[Position] = (),
    ) -> None:
        """Add a scene, unless nothing has changed."""
        rows = self._members_first(rows)
        if self.scenes and self.scenes[-1]["remark"] != remark:  # another kind of picture
            self._recent.clear()
            self._traces = Traces(())
        self._traces.add(rows)
        self._recent.append((at, rows))
        while len(self._recent) > 1 and self._recent[1][0] <= at - _HIGHLIGHT:
            del self._recent[0]
        _, before = self._recent[0]
        grid = lay_out(
            rows, before, look, lanes=self.members, alarm=bool(look), room=ROOM, traces=self._traces.cells
        )
        scene = Scene(
            at=round(at, 2),
            action=len(self.actions) - 1,
            caption=self.actions[-1].text,
            grid=grid_view(grid, self.members),
            statuses=statuses,
            requests=requests,
            remark=remark,
        )
        if not self.scenes or {**self.scenes[-1], "at": scene["at"]} != scene:
            self.scenes.append(scene)

    def _members_first(self, rows: Sequence[Row]) -> list[Row]:
        """Return a row for each member, in the order of their buttons, and then all others."""
        own = [next((row for row in rows if row.label == name), Row(name, {})) for name in self.members]
        return [*own, *(row for row in rows if not any(row is one for one in own))]

    def _stops(self) -> dict[int, int]:
        """Return the last scene of each action, which shows what it has led to."""
        return {scene["action"]: index for index, scene in enumerate(self.scenes)}

    def _opening(self) -> int:
        """Return the scene of the violation, or else that of the first fault, or else the last."""
        if self.violated_at is not None:
            at = round(self.violated_at, 2)
            later = [index for index, scene in enumerate(self.scenes) if scene["at"] >= at]
            soon = [index for index in later if self.scenes[index]["at"] <= at + _REPORT_DELAY]
            found = soon[-1:] or later
        else:
            found = [index for action, index in self._stops().items() if self.actions[action].is_fault]
        return found[0] if found else len(self.scenes) - 1

    def clip_of(self, action: int | None) -> Clip | None:
        """Return the clip of an action, or else the latest. That of the ending begins before it."""
        clips = list(self.clips)
        return next((clip for clip in clips if clip.action == action), clips[-1] if clips else None)

    def view(self) -> Replay:
        """Return what the viewer needs to replay the run without a kernel."""
        opening = self._opening()
        stops = {*self._stops().values(), opening}
        kept = sorted({*stops, *range(0, len(self.scenes), ceil(len(self.scenes) / _MAX_SCENES))})
        return {
            "title": self.title,
            "result": self.result,
            "scenes": [self.scenes[index] for index in kept],
            "stops": [place for place, index in enumerate(kept) if index in stops],
            "opened": kept.index(opening),
        }

    def text(self) -> str:
        """Return the picture after each action as text."""
        lines = [line for index in self._stops().values() for line in _lines(self.scenes[index])]
        return "\n".join([f"{self.title}. Each row is a member's latest report.", *lines])

    def html(self) -> str:
        """Return the replay as a self-contained fragment of HTML."""
        return embedded("film", self.view(), preformatted(self.text()))

    def drawn(self) -> tuple[str, Any | None]:
        """Return HTML for pages without widgets, and the widget."""
        try:
            from superlearner.views.debugger.film_widget import FilmWidget
        except ImportError:
            return self.html(), None
        widget = FilmWidget()
        widget.replay(self)
        return self.html(), widget


def _lines(scene: Scene) -> list[str]:
    """Return a scene as text."""
    statuses = [f"{name}: {words}" for name, (words, _) in scene["statuses"].items() if words]
    details = [*scene["grid"]["text"], *statuses, *scene["requests"], scene["remark"]]
    return [f"{scene['at']:.1f} s: {scene['caption']}", *(f"  {line}" for line in details if line)]
