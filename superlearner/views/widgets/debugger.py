"""The protocol debugger's widget."""

from __future__ import annotations

from typing import Any

from superlearner.views.protocol.text import transcript
from superlearner.views.widgets.parts import Part


class DebuggerWidget(Part):
    """Shows a ``Run`` or a ``ProtocolTrace``."""

    def __init__(self, subject: Any) -> None:
        super().__init__(lambda: {"text": transcript(getattr(subject, "trace", subject))})
