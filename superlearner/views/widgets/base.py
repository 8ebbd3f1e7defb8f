"""What all widgets share: a `view` trait of plain data, replaced whole, and its twins in text and SVG."""

from __future__ import annotations

from typing import Any

import traitlets

from superlearner.views.display import exportable
from superlearner.views.widgets.audience import WatchedWidget


class Picture(WatchedWidget):
    """A widget that shows one frozen view.

    It keeps no state of the cluster: `view` is what one of the pure functions of `superlearner.views`
    returned, as plain data, and is replaced whole. Only the `Live` updater's one thread writes to it.
    """

    view = traitlets.Dict().tag(sync=True)
    #: Why what is shown is over, such as "ended at 12:03:04": then it is grey as a whole. Empty while it is live.
    past = traitlets.Unicode("").tag(sync=True)
    #: The key of what the reader has selected; empty for nothing.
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
        picture = self.svg()
        return (data | {"image/svg+xml": picture} if picture else data), metadata
