"""The replay widget: a compact stage, a sequence diagram, and one sentence per step."""

from __future__ import annotations

import re
from importlib.resources import files

from superlearner.views.replay.storyboard import transcript
from superlearner.views.stage import predictions
from superlearner.views.web.page import STYLES, code
from superlearner.views.widgets.base import Picture

_STATIC = files("superlearner.views") / "static"


def _bundle() -> str:
    """Join the modules and the stage's drawing code, since a widget's script cannot import files."""
    modules = "\n".join(
        (_STATIC / name).read_text("utf-8")
        for name in ("elements.js", "keep_in_view.js", "scheduler.js", "sequence.js", "replay.js")
    )
    stage = code(("run.js", "places.js", "draw.js", "sandbox.js"))
    return (
        re.sub(r"^import .*;$|^export ", "", modules, flags=re.MULTILINE)
        + f"const stageCode = (() => {{\n{stage}\nreturn {{ Scene, places, merged }};\n}})();\n"
        + "export default () => replayWidget(stageCode);\n"
    )


class ReplayWidget(Picture):
    """Steps through a `Storyboard.view`. Stepping and playing happen in the browser, and need no kernel."""

    _esm = _bundle()
    _css = code(STYLES) + (_STATIC / "replay.css").read_text("utf-8")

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
