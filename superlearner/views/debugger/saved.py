"""The read-only debugger, as HTML that needs no kernel."""

from math import inf

from superlearner.core.checking.protocol_trace import ProtocolTrace
from superlearner.views.debugger.evidence import with_evidence
from superlearner.views.debugger.model import view
from superlearner.views.debugger.payloads import VerdictView
from superlearner.views.debugger.steps import Steps
from superlearner.views.debugger.text import transcript, walkthrough_text
from superlearner.views.web.page import document
from superlearner.views.web.saved import embedded, preformatted


def saved(
    trace: ProtocolTrace,
    *,
    walkthrough: str | None = None,
    verdict: VerdictView | None = None,
    fallback: str = "",
) -> str:
    """Return a read-only debugger as a self-contained fragment of HTML; see `DebuggerWidget` for the options.

    Where scripts do not run, it shows the text version, folded below the HTML in `fallback` if there is any.
    """
    run = Steps(trace)
    shown = view(run, walkthrough=walkthrough)
    shown["verdict"] = with_evidence(verdict, run)
    text = preformatted(transcript(trace) if walkthrough is None else walkthrough_text(trace, walkthrough))
    if fallback:
        summary = "<summary style='cursor:pointer;display:list-item'>All steps</summary>"
        text = f"{fallback}<details>{summary}{text}</details>"
    return embedded("run", shown, text)


def page(trace: ProtocolTrace) -> str:
    """Return a read-only debugger as a web page, however long the run is."""
    body = embedded("run", view(Steps(trace)), preformatted(transcript(trace)), limit=inf)
    return document("A run of a protocol", body)
