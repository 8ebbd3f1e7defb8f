"""The widget that shows Bokeh figures, in JupyterLab and on the static site.

Data flows only from the kernel to the page. It is replaced whole here, and `StreamedWidget` sends what has changed.
"""

import gzip
import json
import sys
import threading
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from functools import cache
from pathlib import Path
from types import ModuleType
from typing import Any, ClassVar

import anywidget
import ipywidgets
import traitlets
from IPython import get_ipython

from superlearner._util.assets import asset
from superlearner._util.install_command import install_command
from superlearner.errors import Unsupported
from superlearner.views.charts.hall_plots import SEAT_AXES
from superlearner.views.charts.plot import Plot, Properties
from superlearner.views.display import exportable
from superlearner.views.live.audience import WatchedWidget

#: The empty figures, serialised when the static site is built: its Python has no NumPy, and so no Bokeh.
PREBUILT = "figures.json"
_ON_SITE = sys.platform == "emscripten"


def _bokeh() -> ModuleType:
    """Import the module that uses Bokeh."""
    if _ON_SITE:
        raise Unsupported(
            "Bokeh's Python package does not run on this site, so there is no figure object. "
            "Use the chart's Save tool, or install superlearner on your machine."
        )
    try:
        from superlearner.views.charts import figures
    except ModuleNotFoundError as error:
        raise Unsupported(f"Charts need {error.name}: run `{install_command('lab')}`.") from error
    return figures


@cache
def _template(axes: str) -> Any:
    """Return the serialised empty figure for axes such as ``"time linear"``."""
    if _ON_SITE:
        return json.loads(asset(PREBUILT))[axes]
    return _bokeh().serialise(_bokeh().empty_figure(*axes.split()))


def prebuilt_figures() -> bytes:
    """Return the content of `PREBUILT`."""
    axes = [f"{x} {y}" for x in ("linear", "log", "time", "category") for y in ("linear", "category")]
    axes.append(" ".join(SEAT_AXES))
    return json.dumps({each: _template(each) for each in axes}).encode()


@cache
def bokehjs_bundle() -> bytes:
    """Return BokehJS gzipped; nothing on the static site, which serves it as a file."""
    return b"" if _ON_SITE else gzip.compress(_bokeh().bokehjs(), 4, mtime=0)


class _BokehJS(anywidget.AnyWidget):  # type: ignore[misc]
    """Carries BokehJS to the page without a CDN: one copy for all open charts, and none in a cell's output."""

    _esm = asset("bokehjs.js")
    bundle = traitlets.Bytes().tag(sync=True)
    _shared: ClassVar["_BokehJS | None"] = None  # noqa: UP037 - traitlets reads it before the class exists
    _sharing: ClassVar[threading.RLock] = threading.RLock()
    users = 0

    @classmethod
    def acquire(cls) -> _BokehJS:
        """Return the shared widget, opening it if necessary."""
        with cls._sharing:
            if cls._shared is None or cls._shared.comm is None:
                cls._shared = cls(bundle=bokehjs_bundle())
            shared = cls._shared
            shared.users += 1
            return shared

    def release(self) -> None:
        """Close the widget when its last user is done."""
        with self._sharing:
            self.users -= 1
            if not self.users:
                self.layout.close()
                self.close()


@dataclass
class _Exposed:
    """A figure that the user holds, and the properties that were last set on it."""

    figure: Any
    properties: Properties = field(default_factory=dict)


class Chart(WatchedWidget):
    """Bokeh figures side by side. Its methods may be called from any thread.

    Parameters
    ----------
    plots
        The initial plots.
    height
        The height of each figure in pixels, with its title and axes.
    on_tap
        Called with the key of a point that was clicked, on a kernel thread. It must not block.
    """

    _esm = asset("chart.js")
    _css = asset("chart.css")
    _streamed: ClassVar[tuple[str, ...]] = ("templates", "content", "note")
    library = traitlets.Instance(_BokehJS).tag(sync=True, **ipywidgets.widget_serialization)
    #: Figures by name, as JSON text: Pyodide's comms drop the keys whose value is None.
    templates = traitlets.Dict().tag(sync=True)
    #: For each plot: the name of its template, its properties and its text version.
    content = traitlets.List().tag(sync=True)
    #: A line below the figures, such as why they are no longer live.
    note = traitlets.Unicode().tag(sync=True)
    _open = False

    def __init__(
        self, plots: Iterable[Plot] = (), *, height: int = 240, on_tap: Callable[[str], None] | None = None
    ) -> None:
        #: What is shown.
        self.plots: tuple[Plot, ...] = ()
        self._height = height
        self._on_tap = on_tap
        self._lock = threading.RLock()
        #: By position and axes. Python figures are built on first access, and kept up to date from then on.
        self._exposed: dict[str, _Exposed] = {}
        self._grid: Any = None
        self._shell: Any = None
        super().__init__(library=_BokehJS.acquire(), layout={"width": "100%"})
        self._open = True
        self.on_msg(self._receive)
        self.show(plots)

    def show(self, plots: Iterable[Plot]) -> None:
        """Replace the plots. The zoom level and anything added to the figures are kept."""
        with self._lock:
            self.plots = tuple(plots)
            self._publish(self.templates)

    def refresh(self, *_: object) -> None:
        """Show changes to `figure` now; otherwise they appear when the cell ends."""
        with self._lock:
            self._publish({})

    def _publish(self, known: dict[str, Any]) -> None:
        templates = {}
        content = []
        for index, plot in enumerate(self.plots):
            name = " ".join(plot.axes)
            # The plotting area has the fixed height, so a legend that grows does not squeeze it.
            properties = plot.properties() | {"figure": {"frame_height": max(40, self._height - 90)}}
            properties["band_legend"] = {"visible": not self._repeats_bands(index)}
            if self._grid is None:
                templates[name] = _template(name)
            else:
                name = f"{index} {name}"
                figure = self._expose(name, plot, properties)
                templates[name] = known.get(name) or _bokeh().serialise(figure)
                properties = properties | _bokeh().labels(figure)
            content.append({"template": name, "properties": properties, "text": plot.text()})
        if self._grid is not None:
            _bokeh().grid([self._exposed[name].figure for name in templates], self._grid)
        with self.hold_sync():
            self.templates = templates
            self.content = content

    def _repeats_bands(self, index: int) -> bool:
        """Return whether an earlier plot's legend already explains these bands."""
        plots = self.plots
        return any(plot.bands == plots[index].bands for plot in plots[:index])

    def _expose(self, name: str, plot: Plot, properties: Properties) -> Any:
        if name not in self._exposed:
            self._exposed[name] = _Exposed(_bokeh().empty_figure(*plot.axes))
        exposed = self._exposed[name]
        _bokeh().update(exposed.figure, properties, exposed.properties)
        exposed.properties = properties
        return exposed.figure

    @property
    def figures(self) -> list[Any]:
        """The ``bokeh.plotting.figure`` of each plot, with its current data."""
        with self._lock:
            if self._grid is None:
                self._grid = _bokeh().grid(())
                self.refresh()
                if self._open and (shell := get_ipython()) is not None:
                    self._shell = shell
                    shell.events.register("post_run_cell", self.refresh)
            return [figure for figure, *_ in self._grid.children]

    @property
    def figure(self) -> Any:
        """The Bokeh model to extend or save: the figure of a single plot, or a grid of `figures`."""
        figures = self.figures
        return figures[0] if len(figures) == 1 else self._grid

    def save(self, path: str | Path) -> Path:
        """Write the chart as a web page that works offline, and return its path."""
        path = Path(path)
        with self._lock:
            page = _bokeh().html(self.figure, path.stem)
        path.write_text(page, "utf-8")
        return path

    def text(self) -> str:
        """Return the chart as text."""
        plots = [
            replace(plot, bands=()) if self._repeats_bands(index) else plot
            for index, plot in enumerate(self.plots)
        ]
        return "\n".join(filter(None, [*(plot.text() for plot in plots), self.note]))

    def close(self) -> None:
        """Remove the chart and close its comms; `figure` stays usable. Safe to call twice."""
        was_open = self._open
        self._open = False
        super().close()
        if was_open:
            self.layout.close()
            self.library.release()
            if self._shell is not None:
                self._shell.events.unregister("post_run_cell", self.refresh)

    def _receive(self, _widget: Any, message: Any, _buffers: Any) -> None:
        if self._on_tap is not None and isinstance(message, dict) and isinstance(message.get("tap"), str):
            self._on_tap(message["tap"])

    def _repr_mimebundle_(self, **kwargs: Any) -> Any:
        bundle = super()._repr_mimebundle_(**kwargs)
        text = {"text/plain": self.text()}  # anywidget truncates it
        return bundle and (exportable(bundle[0]) | text, bundle[1])

    def __repr__(self) -> str:
        return self.text()
