"""The base of widgets with a `view` trait of plain data, and text and SVG versions of it."""

from __future__ import annotations

from typing import Any

import traitlets

from superlearner.views.display import exportable
from superlearner.views.widgets.audience import WatchedWidget


class ViewWidget(WatchedWidget):
    """Shows one immutable view. Only the writer thread of `Updater` sets `view`, and always as a whole."""

    view = traitlets.Dict().tag(sync=True)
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
