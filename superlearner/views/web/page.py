"""The dashboard as one HTML page, without a kernel: a recorded run, or a server's live cluster."""

import base64
import hashlib
import json
from functools import reduce
from html import escape

from superlearner._util.assets import asset
from superlearner.views.controls.toolbar_payloads import ToolbarState
from superlearner.views.stage.playback import merged
from superlearner.views.stage.playback_payloads import RunRecord
from superlearner.views.web.payloads import DashboardTraits

#: The trait `toolbar` of a recorded run.
NO_BUTTONS: ToolbarState = {"turn": 0, "buttons": [], "armed": None, "status": {"text": "", "tone": "quiet"}}

_PAGE = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title}</title>
<style>
:root {{ color-scheme: light dark; }}
:root[data-jp-theme-light="false"] {{
  --jp-layout-color1: #212121; --jp-ui-font-color1: #fff; --jp-brand-color1: #2196f3;
}}
body {{ margin: 0; padding: 16px; background: var(--jp-layout-color1, #fff); }}
body:has(.sl-dashboard) {{ padding: 0; }}
{style}
</style>
<main>{data}</main>
<script type="module">{script}</script>
</html>
"""


def page(traits: DashboardTraits, title: str) -> str:
    """Return the page that shows what a `StageWidget` with these traits shows."""
    run = json.dumps(traits, default=str, separators=(",", ":")).replace("<", "\\u003c")
    data = f'<script type="application/json" id="run">{run}</script>\n'
    return _PAGE.format(
        title=escape(title), style=asset("dashboard.css"), data=data, script=asset("dashboard_recorded.js")
    )


def document(title: str, body: str) -> str:
    """Return a page around a fragment of HTML, in the reader's light or dark theme."""
    style = "body { max-width: 1100px; margin: auto; color: var(--jp-ui-font-color1, #212121); }"
    return _PAGE.format(title=escape(title), style=style, data=body, script=asset("page_theme.js"))


def live_page() -> tuple[str, str]:
    """Return the page that shows the cluster of its server, and its content security policy."""
    script = asset("dashboard_live.js")
    digest = base64.b64encode(hashlib.sha256(script.encode()).digest()).decode()
    policy = (
        f"default-src 'none'; style-src 'unsafe-inline'; script-src 'sha256-{digest}'; connect-src 'self'; "
        "base-uri 'none'; form-action 'none'; frame-ancestors 'self'"
    )
    return _PAGE.format(title="The cluster", style=asset("dashboard.css"), data="", script=script), policy


def recorded(record: RunRecord, *, real: bool, note: str = "", at: float | None = None) -> DashboardTraits:
    """Return the traits that show a `Playback.as_dict`, opened at the Unix time `at`, by default at the end."""
    shown = [change for change in record["changes"] if at is None or change["at"] <= at]
    state = reduce(merged, shown, record["start"])
    return {
        "view": {"real": real, "live": False, "note": note, "state": state, "record": record, "at": at},
        "toolbar": NO_BUTTONS,
        "selected": "",
        "past": "",
    }
