"""What all widgets share: a `view` trait of plain data with text and SVG versions, and how they are closed."""

from collections.abc import Collection, Iterator
from typing import Any

import ipywidgets
import traitlets

from superlearner.views.display import exportable
from superlearner.views.live.audience import WatchedWidget


class ViewWidget(WatchedWidget):
    """Shows one immutable view. Only the writer thread of `Updater` sets `view`, and always as a whole."""

    view: Any = traitlets.Dict().tag(sync=True)
    #: Why the view is no longer live, such as "ended at 12:03:04", which greys it out. Empty while it is live.
    past = traitlets.Unicode("").tag(sync=True)
    #: The key of the selection; empty for none.
    selected = traitlets.Unicode("").tag(sync=True)

    def text(self) -> str:
        """Return what is shown as text."""
        return str(self.view.get("text", ""))

    def svg(self) -> str | None:
        """Return what is shown as an SVG image, or None if there is only a text version."""
        return None

    def _repr_mimebundle_(self, **kwargs: Any) -> tuple[dict[str, Any], dict[str, Any]] | None:
        bundle = super()._repr_mimebundle_(**kwargs)
        if bundle is None:
            return None
        data, metadata = bundle
        data = exportable(data) | {"text/plain": self.text()}
        image = self.svg()
        return (data | {"image/svg+xml": image} if image else data), metadata


def close_widget(widget: Any, keep: Collection[Any] = ()) -> None:
    """Close a widget with its children, layouts and styles, each of which has a comm."""
    for part in list(parts_of(widget)):
        if part not in keep:
            part.close()


def parts_of(widget: Any) -> Iterator[Any]:
    """Yield a widget and, recursively, its children, layouts and styles."""
    if isinstance(widget, ipywidgets.Widget):
        yield widget
        own = getattr(widget, "layout", None), getattr(widget, "style", None)
        for part in (*getattr(widget, "children", ()), *own):
            yield from parts_of(part)
