"""The replay widget: a compact stage, a sequence diagram, and one sentence per step."""

from __future__ import annotations

from superlearner.views.replay.storyboard import transcript
from superlearner.views.stage import predictions
from superlearner.views.web.assets import joined, styles
from superlearner.views.web.page import code
from superlearner.views.widgets.base import Picture


def _bundle() -> str:
    """Join the modules and the stage's drawing code."""
    stage = code(("run.js", "places.js", "draw.js", "sandbox.js"))
    return (
        joined("elements.js", "keep_in_view.js", "scheduler.js", "sequence.js", "replay.js")
        + f"const stageCode = (() => {{\n{stage}\nreturn {{ Scene, places, merged }};\n}})();\n"
        + "export default () => replayWidget(stageCode);\n"
    )


class ReplayWidget(Picture):
    """Steps through a `Storyboard.view`. Stepping and playing happen in the browser, and need no kernel."""

    _esm = _bundle()
    _css = styles("replay.css")

    def text(self) -> str:
        """Return all steps as text."""
        return "\n".join(
            filter(None, [transcript(self.view), predictions.told(self.view.get("predicted", {}))])
        )

    def close(self) -> None:
        """Close the widget and its layout. Safe to call twice."""
        if self.comm is not None:
            self.layout.close()
        super().close()
