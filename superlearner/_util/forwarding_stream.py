"""A text stream that forwards writes to a callback."""

import io
from collections.abc import Callable


class ForwardingStream(io.StringIO):
    """Calls `on_text` with each write, without buffering."""

    def __init__(self, on_text: Callable[[str], object]) -> None:
        super().__init__()
        self._on_text = on_text

    def write(self, text: str) -> int:
        """Pass on `text`, and return its length."""
        self._on_text(text)
        return len(text)
