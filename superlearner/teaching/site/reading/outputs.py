"""Turns what a cell has output into HTML."""

import json
import re
from base64 import b64encode
from collections.abc import Mapping
from html import escape
from typing import Any

#: The MIME types of `kernel`: the state of a `Chart`, and a stand-in for controls that need Python.
CHART = "application/vnd.superlearner.chart+json"
INTERACTIVE = "application/vnd.superlearner.interactive+json"
_WIDGET = "application/vnd.jupyter.widget-view+json"
_ANSI = re.compile(r"\x1b\[[\d;]*m")

#: An output in nbformat's structure.
Output = Mapping[str, Any]


def is_interactive(output: Output) -> bool:
    """Return whether an output consists of controls, with nothing to show in their place."""
    kinds = set(output.get("data", ()))
    return INTERACTIVE in kinds or kinds == {_WIDGET, "text/plain"}


def is_sweep(output: Output) -> bool:
    """Return whether an output is the chart of a sweep, which is the only kind with a title."""
    return bool(output.get("data", {}).get(CHART, {}).get("title"))


def output_html(output: Output) -> str:
    """Return the richest version of an output that needs no Python; empty if there is none."""
    if output["output_type"] == "stream":
        return _text(output["text"])
    if output["output_type"] == "error":
        return _text(f"{output['ename']}: {output['evalue']}")
    if is_interactive(output):
        return ""
    data = output["data"]
    text = data.get("text/plain", "")
    if CHART in data:
        title = f"<figcaption>{escape(data[CHART]['title'])}</figcaption>"
        chart = f'<div data-chart="{escape(json.dumps(data[CHART]))}">{_text(text)}</div>'
        return f"<figure>{title}{chart}</figure>"
    if "text/html" in data:
        return str(data["text/html"])
    if "image/svg+xml" in data:
        return _image("image/svg+xml", b64encode(data["image/svg+xml"].encode()).decode(), text)
    for kind in ("image/png", "image/jpeg"):
        if kind in data:
            return _image(kind, data[kind], text)
    return _text(data.get("text/markdown", text))


def _text(text: str) -> str:
    text = _ANSI.sub("", text).rstrip().lstrip("\n")
    return text and f'<pre class="printed">{escape(text)}</pre>'


def _image(kind: str, encoded: str, description: str) -> str:
    return f'<img src="data:{kind};base64,{escape(encoded)}" alt="{escape(description)}">'
