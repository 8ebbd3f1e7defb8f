"""The base of live views: they follow a cluster's snapshot until they are closed."""

import threading
from collections.abc import Callable
from typing import Any, Self

from superlearner.core.history import Event
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.errors import InvalidSpec
from superlearner.views.display import exportable
from superlearner.views.live.audience import Audience
from superlearner.views.live.base import ViewWidget, close_widget
from superlearner.views.subjects import LiveCluster
from superlearner.views.text.error_text import explain, stale_reason
from superlearner.views.threads import DEBOUNCE, live

#: The live boards by subject. A cell that is run again replaces its old board, which would otherwise draw forever.
_LIVE: dict[tuple[str, str], Board[Any]] = {}
_LIVE_LOCK = threading.Lock()


class Board[Cluster: LiveCluster]:
    """Widgets that show one subject in a cluster, kept up to date until `close`.

    A subclass implements `draw`, which runs on the writer thread and reads only the cluster's `LiveSnapshot`.
    """

    #: Seconds for which changes are batched into one redraw.
    gather = DEBOUNCE

    def __init__(self, subject: tuple[str, str], cluster: Cluster, box: Any, *views: ViewWidget) -> None:
        self._subject = subject
        self._cluster = cluster
        self._views = views
        #: The whole board as one widget, to put into a layout.
        self.widget = box
        self._lock = threading.Lock()
        self._error = ""
        self._stop_watching: Callable[[], None] = lambda: None
        self._audience = Audience()
        self._live = live(self._draw, self._on_error, gather=self.gather)

    def draw(self, snapshot: ClusterSnapshot) -> None:
        """Draw a snapshot of the cluster."""
        raise NotImplementedError

    def live_widgets(self) -> list[Any]:
        """Return the widgets that `draw` updates."""
        return list(self._views)

    def resumed(self) -> None:
        """Catch up after a time in which no browser got updates."""

    def changed(self) -> None:
        """Request a redraw. Runs on the connection's thread after every change, so it must not block."""
        self._live.draw()

    def text(self) -> str:
        """Return everything that is shown, as text."""
        return "\n\n".join(view.text() for view in self._views)

    def begin(self) -> None:
        """Replace any older view of the same subject, draw once, then keep updating."""
        with _LIVE_LOCK:
            older = _LIVE.get(self._subject)
            _LIVE[self._subject] = self
        if older is not None:
            older.retire("This view is no longer updating: it was opened again below.")
        self.watch(self._cluster)
        self._draw()
        # Started last, so that there is only ever one writer.
        self._live.start()

    def watch(self, cluster: Cluster) -> None:
        """Switch to another cluster."""
        self._stop_watching()
        self._cluster = cluster
        self._stop_watching = cluster.live_snapshot.watch(self.changed)

    def retire(self, note: str) -> None:
        """Stop updating, but keep the widgets visible with a note."""
        self._end()
        for view in self._views:
            if view.comm is not None:
                view.view = {**view.view, "note": note, "live": False}

    def close(self) -> None:
        """Release the threads, the subscription and the widgets. Safe to call twice."""
        self._end()
        close_widget(self.widget)

    @property
    def closed(self) -> bool:
        """Whether it has stopped updating."""
        return self._live.closed

    def _end(self) -> None:
        self._stop_watching()
        self._live.close()
        self._audience.close()
        with _LIVE_LOCK:
            if _LIVE.get(self._subject) is self:
                del _LIVE[self._subject]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def events(self) -> list[Event]:
        """The most recent events, in log order."""
        return list(self._cluster.live_snapshot.events)

    @property
    def note(self) -> str:
        """Why the view may be out of date; empty while it is live."""
        return stale_reason(self._cluster.live_snapshot) or self._error

    def _draw(self) -> None:
        if self._audience.update(self.live_widgets()):
            self.resumed()
        snapshot = self._cluster.live_snapshot.snapshot
        self.draw(snapshot)
        past = stale_reason(self._cluster.live_snapshot)
        for view in self._views:
            view.past = past

    def _on_error(self, error: BaseException) -> None:
        self._error = explain(error)
        self._live.draw()

    def _repr_mimebundle_(self, **kwargs: Any) -> dict[str, Any]:
        bundle = exportable(self.widget._repr_mimebundle_(**kwargs))
        bundle["text/plain"] = self.text()
        still = next((svg for view in self._views if (svg := view.svg())), None)
        return bundle | {"image/svg+xml": still} if still else bundle

    def __repr__(self) -> str:
        return self.text()


def is_real(source: object) -> bool:
    """Return whether `source` is real: its ``real`` attribute, or else whether it is one of the library's classes."""
    real = getattr(source, "real", None)
    if isinstance(real, bool):
        return real
    return type(source).__module__.startswith(
        ("superlearner.cluster", "superlearner.sandbox", "superlearner.otp", "superlearner.pickling")
    )


def refuse_async(source: object, what: str) -> None:
    """Refuse an asynchronous cluster: boards make blocking calls from their own threads."""
    if getattr(source, "asynchronous", False):
        raise InvalidSpec(
            f"{what} needs a blocking cluster: call superlearner.connect() without asynchronous=True."
        )
