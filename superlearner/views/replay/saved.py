"""A replay that needs neither a kernel nor the widget libraries."""

from __future__ import annotations

import json
import uuid
from collections.abc import Mapping
from html import escape
from typing import Any

from superlearner.views.replay.storyboard import transcript
from superlearner.views.web.assets import joined, styles
from superlearner.views.web.page import code


def script() -> str:
    """Join the replay's modules and the stage's drawing code."""
    stage = code(("run.js", "places.js", "draw.js", "sandbox.js"))
    return (
        joined("elements.js", "keep_in_view.js", "scheduler.js", "sequence.js", "replay.js")
        + f"const stageCode = (() => {{\n{stage}\nreturn {{ Scene, places, merged }};\n}})();\n"
    )


def saved(view: Mapping[str, Any]) -> str:
    """Return a `Storyboard.view` as self-contained HTML. Where scripts do not run, it shows the text version."""
    id, data = f"replay-{uuid.uuid4().hex}", json.dumps(view, default=str).replace("<", "\\u003c")
    return f"""<style>{styles("replay.css")}</style><div id="{id}"><pre>{escape(transcript(view))}</pre></div>
<script type="module">{script()}{{
const view = {data}, el = document.getElementById("{id}");
el.replaceChildren();
replayWidget(stageCode).render({{ model: {{ get: () => view, on() {{}}, off() {{}} }}, el }});
}}</script>"""
