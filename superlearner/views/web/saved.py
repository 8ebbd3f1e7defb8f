"""Embeds a recorded run in HTML that needs neither a kernel nor the widget libraries."""

import base64
import gzip
import json
from collections.abc import Mapping
from html import escape
from typing import Any

from superlearner._util.assets import asset

#: A run that is larger than this many bytes, compressed, is saved only as its fallback.
MAX_SAVED = 200_000
#: The script that shows each kind of run.
VIEWERS = {"run": "debugger_saved.js", "replay": "replay_saved.js", "film": "film_saved.js"}


def embedded(kind: str, view: Mapping[str, Any], fallback: str, *, limit: float = MAX_SAVED) -> str:
    """Return HTML that shows `view` in the viewer for its kind; without scripts it shows `fallback`."""
    data = packed(json.dumps(view, default=str))
    if len(data) > limit:
        return fallback
    place = f'<div data-sl-{kind}="{data}" data-sl-pending="{kind}">{fallback}</div>'
    return f"{place}<script>{asset(VIEWERS[kind])}</script>"


def preformatted(text: str) -> str:
    """Return plain text as HTML."""
    return f'<pre style="white-space: pre-wrap">{escape(text)}</pre>'


def packed(text: str) -> str:
    """Return JSON text compressed, as the viewers read it."""
    return base64.b64encode(gzip.compress(text.encode(), 6, mtime=0)).decode()
