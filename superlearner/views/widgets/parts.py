"""Single parts of a dashboard, such as ``dashboard.nodes``, as live text."""

from collections.abc import Callable
from typing import Any

from superlearner._util.assets import asset
from superlearner.views.live.base import ViewWidget
from superlearner.views.stage.tree import TreeView, tree_svg


class Part(ViewWidget):
    """Shows the view that `read` returns: a dict, or an object with ``as_dict()``."""

    _esm = asset("part.js")
    _streamed = ("view",)

    def __init__(self, read: Callable[[], Any]) -> None:
        super().__init__()
        self._read = read
        self.update()

    def update(self) -> None:
        """Show the current view."""
        self.view = self._current()

    def text(self) -> str:
        """Return the current view as text."""
        return str(self._current().get("text", ""))

    def svg(self) -> str | None:
        """Return a supervision tree as an SVG image; None for other parts."""
        view = self._read()
        return tree_svg(view) if isinstance(view, TreeView) else None

    def _current(self) -> dict[str, Any]:
        view = self._read()
        return view if isinstance(view, dict) else dict(view.as_dict())
