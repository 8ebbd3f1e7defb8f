"""What a protocol's run shows as the last line of a notebook's cell."""

from __future__ import annotations

from collections.abc import Mapping
from math import inf
from typing import TYPE_CHECKING, Any

from superlearner.core.checking.protocol_trace import ProtocolTrace
from superlearner.views.display import kernel_shell, replace_in_cell
from superlearner.views.protocol.model import view
from superlearner.views.protocol.steps import Steps
from superlearner.views.protocol.text import transcript, walkthrough_text
from superlearner.views.web.page import document
from superlearner.views.web.saved import embedded, preformatted

if TYPE_CHECKING:
    from superlearner.views.protocol.widget import DebuggerWidget


def displayed(subject: Any, text: str = "") -> dict[str, Any]:
    """Return the MIME bundle of a ``Run``, or of a read-only ``ProtocolTrace``, after an optional text."""
    widget_class = _widget_class()
    if widget_class is None:
        plain = transcript(getattr(subject, "trace", subject))
        return {"text/plain": f"{text}\n\n{plain}" if text else plain}

    from IPython.display import display

    if text:
        display({"text/plain": text}, raw=True)
    debugger = widget_class(subject)
    replace_in_cell(debugger)
    return debugger._repr_mimebundle_()


def _widget_class() -> type[DebuggerWidget] | None:
    """Return the debugger's widget; None outside a notebook, or without the optional widget packages."""
    if kernel_shell() is None:
        return None
    try:
        from superlearner.views.protocol.widget import DebuggerWidget
    except ModuleNotFoundError:
        return None
    return DebuggerWidget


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
