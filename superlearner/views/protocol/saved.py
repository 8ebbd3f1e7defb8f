"""The read-only debugger, as HTML that needs no kernel."""

from __future__ import annotations

from collections.abc import Mapping
from math import inf
from typing import Any

from superlearner.core.checking.protocol_trace import ProtocolTrace
from superlearner.views.protocol.model import view
from superlearner.views.protocol.steps import Steps
from superlearner.views.protocol.text import transcript, walkthrough_text
from superlearner.views.web.page import document
from superlearner.views.web.saved import embedded, preformatted


def saved(
    trace: ProtocolTrace,
    *,
    walkthrough: str | None = None,
    verdict: Mapping[str, Any] | None = None,
    fallback: str = "",
) -> str:
    """Return a read-only debugger as a self-contained fragment of HTML; see `DebuggerWidget` for the options.

    Where scripts do not run, it shows the HTML in `fallback`, and the text version.
    """
    shown = view(Steps(trace), walkthrough=walkthrough) | {"verdict": verdict}
    text = transcript(trace) if walkthrough is None else walkthrough_text(trace, walkthrough)
    return embedded("run", shown, fallback + preformatted(text))


def page(trace: ProtocolTrace) -> str:
    """Return a read-only debugger as a web page, however long the run is."""
    body = embedded("run", view(Steps(trace)), preformatted(transcript(trace)), limit=inf)
    return document("A run of a protocol", body)
