"""What a protocol's run shows as the last line of a notebook's cell."""

from __future__ import annotations

import base64
import gzip
import json
from functools import cache
from html import escape
from typing import Any

from superlearner.core.checking.protocol_trace import ProtocolTrace
from superlearner.views.display import kernel_shell, replace_in_cell
from superlearner.views.protocol.model import view
from superlearner.views.protocol.steps import Steps
from superlearner.views.protocol.text import transcript
from superlearner.views.web.assets import joined, styles

#: A run that is larger than this many bytes, compressed, is saved in a notebook only as text.
MAX_SAVED = 200_000
SCRIPT = joined(
    "elements.js",
    "keep_in_view.js",
    "protocol_run.js",
    "protocol_diagram.js",
    "protocol_tables.js",
    "debugger.js",
)
STYLE = styles("replay.css", "debugger.css")


def displayed(subject: Any, text: str = "") -> dict[str, Any]:
    """Return the MIME bundle of a ``Run``, or of a read-only ``ProtocolTrace``, after an optional text."""
    if kernel_shell() is not None:
        try:
            from superlearner.views.widgets.debugger import DebuggerWidget
        except ModuleNotFoundError:  # the widgets are optional
            pass
        else:
            from IPython.display import display

            if text:
                display({"text/plain": text}, raw=True)
            widget = DebuggerWidget(subject)
            replace_in_cell(widget)
            return widget._repr_mimebundle_()
    plain = transcript(getattr(subject, "trace", subject))
    return {"text/plain": f"{text}\n\n{plain}" if text else plain}


def saved(trace: ProtocolTrace) -> str:
    """Return a read-only debugger as self-contained HTML. Where scripts do not run, it shows the text version."""
    text = f'<pre style="white-space: pre-wrap">{escape(transcript(trace))}</pre>'
    data = _packed(json.dumps(view(Steps(trace))))
    if len(data) > MAX_SAVED:
        return text
    return f'<div data-sl-run="{data}">{text}</div><script>{_loader()}</script>'


@cache
def _loader() -> str:
    """Return a script that unpacks the debugger's code, and mounts it on every saved run of the page."""
    return f"""(async () => {{
const unpack = (data) => new Response(new Blob([Uint8Array.from(atob(data), (c) => c.charCodeAt(0))])
  .stream().pipeThrough(new DecompressionStream("gzip"))).json();
const [script, style] = await unpack("{_packed(json.dumps([SCRIPT, STYLE]))}");
const mount = new Function(script + "return mountSaved;")();
for (const place of document.querySelectorAll("[data-sl-run]")) {{
  const data = place.dataset.slRun;
  delete place.dataset.slRun;
  if (data) unpack(data).then((view) => mount(place, view, style));
}}
}})();"""


def _packed(text: str) -> str:
    return base64.b64encode(gzip.compress(text.encode(), 6, mtime=0)).decode()
