"""What a protocol's run shows as the last line of a notebook's cell."""

from __future__ import annotations

from typing import Any

from superlearner.views.protocol.text import transcript


def displayed(subject: Any, text: str = "") -> dict[str, Any]:
    """Return the MIME bundle of a ``Run``, or of a read-only ``ProtocolTrace``, after an optional text."""
    plain = transcript(getattr(subject, "trace", subject))
    return {"text/plain": f"{text}\n\n{plain}" if text else plain}
