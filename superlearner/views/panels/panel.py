"""What panels built from ipywidgets controls share: their style, how they are displayed, and how they close."""

import atexit
import sys
from html import escape
from typing import Any, Self

import ipywidgets
from IPython import get_ipython
from IPython.display import display

from superlearner._util.assets import asset
from superlearner.views.charts.chart import Chart
from superlearner.views.display import current_cell, exportable
from superlearner.views.live.base import close_widget, parts_of
from superlearner.views.live.page_messages import isolate

#: The panels that have not been closed.
_open: dict[Panel, None] = {}


class Panel:
    """A title above some rows of widgets, one of which is a chart."""

    chart: Chart

    def __init__(self, title: str, rows: list[Any]) -> None:
        self.title = title
        header = ipywidgets.HTML(f"<style>{asset('panel.css')}</style><strong>{escape(title)}</strong>")
        #: The whole panel, for use in other layouts.
        self.widget = ipywidgets.VBox([header, *rows]).add_class("sl-panel")
        isolate(self.widget)
        self._cell, self._execution = current_cell()
        self._shown = False
        _open[self] = None
        atexit.register(self.close)
        for older in list(_open):
            if older is not self and self._replaces(older):
                older.close()

    def _replaces(self, older: Panel) -> bool:
        """Return whether an older panel is obsolete, because its cell has been run again."""
        return self._cell is not None and older._cell == self._cell and older._execution != self._execution

    @property
    def figure(self) -> Any:
        """The Bokeh model: a figure, or a grid of figures."""
        return self.chart.figure

    @property
    def closed(self) -> bool:
        """Whether `close` has been called."""
        return self not in _open

    def close(self) -> None:
        """Stop the panel's work and close its widgets. Safe to call twice."""
        if self.closed:
            return
        del _open[self]
        atexit.unregister(self.close)
        try:
            self._stop()
        finally:
            close_widget(self.widget, keep=[part for other in list(_open) for part in parts_of(other.widget)])

    def _stop(self) -> None:
        raise NotImplementedError

    def text(self) -> str:
        """Return what the panel shows, as text."""
        raise NotImplementedError

    def show(self) -> Self:
        """Display the panel if this is a notebook."""
        if get_ipython() is not None:
            bundle = {} if self.closed else exportable(self.widget._repr_mimebundle_())
            note = (
                self.text() if self.closed else f"{self.title} (interactive panel: run this cell to use it)"
            )
            display({**bundle, "text/plain": note}, raw=True)
            self._shown = True
        return self

    def _ipython_display_(self) -> None:
        if not self._shown or current_cell()[1] != self._execution:  # otherwise this cell would show it twice
            self.show()

    def __repr__(self) -> str:
        return self.text()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def in_browser() -> bool:
    """Return whether this is Pyodide, which has neither threads nor OS processes."""
    return sys.platform == "emscripten"


def row(*widgets: Any) -> Any:
    """Return widgets side by side, wrapping in a narrow window."""
    return ipywidgets.HBox(widgets).add_class("sl-row")


def set_class(widget: Any, name: str, wanted: bool) -> None:
    """Add or remove a CSS class."""
    (widget.add_class if wanted else widget.remove_class)(name)
