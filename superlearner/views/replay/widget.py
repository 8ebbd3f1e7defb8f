"""The replay widget: a compact stage, a sequence diagram, and one sentence per step."""

from __future__ import annotations

from typing import Any

from superlearner._util.assets import asset
from superlearner.views.live.base import ViewWidget
from superlearner.views.replay.saved import saved
from superlearner.views.replay.storyboard import transcript
from superlearner.views.stage import predictions


class ReplayWidget(ViewWidget):
    """Steps through a `Storyboard.view`. Stepping and playing happen in the browser, and need no kernel."""

    _esm = asset("replay.js")
    _css = asset("replay.css")

    def text(self) -> str:
        """Return all steps as text."""
        return "\n".join(
            filter(None, [transcript(self.view), predictions.describe(self.view.get("predicted", {}))])
        )

    def _repr_mimebundle_(self, **kwargs: Any) -> tuple[dict[str, Any], dict[str, Any]] | None:
        bundle = super()._repr_mimebundle_(**kwargs)
        return bundle and (bundle[0] | {"text/html": saved(self.view)}, bundle[1])

    def close(self) -> None:
        """Close the widget and its layout. Safe to call twice."""
        if self.comm is not None:
            self.layout.close()
        super().close()
