"""Sends a widget's large traits as numbered deltas; ``frontend/shared/stream.js`` restores them in the page.

A page starts from a keyframe, which has the whole values, and requests another if it misses a delta. The kernel never
waits for an acknowledgement: it may not receive one while a cell runs, and any number of pages may be listening.
"""

import json
import sys
import threading
import time
from collections.abc import Iterable
from typing import Any, ClassVar

from superlearner.views.live.delta import encode
from superlearner.views.live.payloads import DeltaFrame, Frame, Keyframe, KeyframeRequest, Reconnected
from superlearner.views.live.script_widget import ScriptWidget
from superlearner.views.messages import is_message

#: Deltas take turns in this many keys of the widget's state, where they wait while the page loads the widget's script.
#: Custom messages would be lost during that time.
SLOTS = 128
#: Seconds after which a repeated request means that its keyframe was lost, too.
_RESEND_INTERVAL = 2.0


class StreamedWidget(ScriptWidget):
    """A widget whose code, in Python and in the page, sees whole values, although only their changes are sent."""

    #: The traits that are sent as deltas. Only the kernel may set them, and the script must export ``initialize``.
    _streamed: ClassVar[tuple[str, ...]] = ()

    def __init__(self, **traits: Any) -> None:
        # On the static site the kernel runs in the browser, so there is no link to spare.
        self._is_streaming = bool(self._streamed) and sys.platform != "emscripten"
        # Held from numbering a frame until it is sent, so that frames leave in order.
        self._sending = threading.RLock()
        self._sent_text = ""
        self._frame_number = 0
        self._resent_number = 0
        self._resent_at = 0.0
        super().__init__(**traits)
        if self._is_streaming:
            # Otherwise ipykernel 7.4 queues the browser's messages behind the running cell.
            self.comm._reply_subshell_for = None  # noqa: SLF001
            self.on_msg(self._resend)

    def get_state(self, key: str | Iterable[str] | None = None, drop_defaults: bool = False) -> Any:
        """Return the state for a page. The whole state has a keyframe in place of the streamed traits."""
        if key is not None or not self._is_streaming:
            return super().get_state(key, drop_defaults)
        state = super().get_state([name for name in self.keys if name not in self._streamed], drop_defaults)
        with self._sending:
            self._send_frame()  # changes may be held back, and all pages must agree on each frame
            return state | self._keyframe()

    def send_state(self, key: str | Iterable[str] | None = None) -> None:
        """Send these traits to the pages; by default, the whole state."""
        if key is None or not self._is_streaming:
            super().send_state(key)
            return
        names = {key} if isinstance(key, str) else set(key)
        super().send_state(names.difference(self._streamed))
        if names.intersection(self._streamed):
            self._send_frame()

    def _streamed_state(self) -> dict[str, Any]:
        """Return the values that pages get."""
        return {name: getattr(self, name) for name in self._streamed}

    def _send_frame(self) -> None:
        with self._sending:
            previous = self._sent_text
            text = _to_json(self._streamed_state())
            if text == previous:
                return
            delta = encode(previous, text)
            # If an interrupt comes after this, pages see a gap, and never a delta to a text that they lack.
            self._frame_number += 1
            self._sent_text = text
            if 2 * len(_to_json(delta)) > len(text):
                self._send_update(self._keyframe())
            else:
                frame: DeltaFrame = {**self._frame(), "delta": delta}
                self._send_update({f"_delta{self._frame_number % SLOTS}": frame})

    def _resend(self, _widget: Any, message: object, _buffers: Any) -> None:
        """Answer a page that lacks a frame. Requests that have queued up share one keyframe."""
        with self._sending:
            is_due = time.monotonic() - self._resent_at >= _RESEND_INTERVAL
            if is_message(message, Reconnected) and message["reconnected"] < self._frame_number:
                self._send_update(self._keyframe())  # it does not ask again
            elif is_message(message, KeyframeRequest) and (
                is_due or message["keyframe"] > self._resent_number
            ):
                self._resent_at = time.monotonic()
                self._resent_number = self._frame_number
                self._send_update(self._keyframe())

    def _keyframe(self) -> dict[str, Keyframe]:
        return {"_keyframe": {**self._frame(), "text": self._sent_text, "slots": SLOTS}}

    def _frame(self) -> Frame:
        return {"number": self._frame_number, "at": round(time.time(), 2)}

    def _send_update(self, state: dict[str, Any]) -> None:
        self._send({"method": "update", "state": state, "buffer_paths": []})


def _to_json(value: Any) -> str:
    """Return compact JSON. NaN and infinity become strings, since a browser would reject the whole text."""
    try:
        return json.dumps(value, default=str, separators=(",", ":"), allow_nan=False)
    except ValueError:
        return _to_json(json.loads(json.dumps(value, default=str), parse_constant=str))
