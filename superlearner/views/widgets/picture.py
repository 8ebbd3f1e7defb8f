"""The live stage of one sandbox without a headline, a time axis or buttons, as the tour shows it."""

import time
from collections.abc import Sequence

from superlearner._util.assets import asset
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.views.live.base import ViewWidget
from superlearner.views.live.board import Board, is_real
from superlearner.views.stage.layout import text
from superlearner.views.stage.payloads import LAYERS, Callers, PictureView, State
from superlearner.views.stage.playback import Playback
from superlearner.views.stage.still import still
from superlearner.views.subjects import LiveCluster
from superlearner.views.text.status_marks import origin


class PictureWidget(ViewWidget):
    """Draws the ``state`` in its view."""

    _esm = asset("picture.js")
    _css = asset("picture.css")
    _streamed = ("view", "past")
    view: PictureView

    def text(self) -> str:
        """Return the picture as text."""
        return f"({origin(self.view['real'])}) {text(self.view['state'])}"

    def svg(self) -> str:
        """Return the picture as an SVG image."""
        return still(self.view["state"], real=self.view["real"])


class LivePicture(Board[LiveCluster]):
    """Follows one sandbox, and keeps what its failures leave behind in view. Only a traced one has saved values."""

    def __init__(self, cluster: LiveCluster, layers: Sequence[str] = LAYERS) -> None:
        self._layers = list(layers)
        self._sandbox = ""
        self._label = ""
        self._callers: Callers = {}
        #: None before `show`.
        self._playback: Playback | None = None
        widget = PictureWidget()
        super().__init__(("picture", cluster.address), cluster, widget, widget)
        self.begin()

    @property
    def state(self) -> State:
        """The stage as it was last drawn."""
        state: State = self.widget.view["state"]
        return state

    def show(self, sandbox: str, label: str = "") -> None:
        """Follow a sandbox from now on, and forget earlier failures."""
        with self._lock:
            self._sandbox = sandbox
            self._label = label or sandbox
            self._callers = {}
            self._playback = Playback(self._cluster.live_snapshot.snapshot, only=sandbox, lasting=True)
        self.changed()

    def set_callers(
        self, *, waiting: int = 0, waited: float | None = None, rate: float = 0.0, noun: str = "call"
    ) -> None:
        """Show how many callers are waiting, for how many seconds at most, and how many arrive per second."""
        self._callers = {"waiting": waiting, "waited": waited, "rate": rate, "noun": noun}
        self.changed()

    def draw(self, snapshot: ClusterSnapshot) -> None:
        """Send the stage to the browser."""
        real = is_real(self._cluster)
        with self._lock:
            # Read it again: `show` may have begun with a newer one.
            snapshot = self._cluster.live_snapshot.snapshot
            playback = self._playback or Playback(snapshot, only="")
            playback.follow(self.events, snapshot, burst=0)
            headline = playback.state["glance"]
            state = playback.state | {
                "at": time.time() if real else snapshot.at,
                "glance": headline
                | {"text": headline["text"].replace(self._sandbox, self._label), "advice": ""},
                "layers": self._layers,
                "labels": {self._sandbox: self._label},
                "callers": {self._sandbox: self._callers},
            }
        self.widget.view = PictureView(state=state, real=real, live=True)
