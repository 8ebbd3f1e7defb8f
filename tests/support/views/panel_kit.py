"""Sends the details panel's requests to a widget, as its page does, and waits for what the widget shows."""

import json
import queue
import threading
from unittest.mock import patch


def ask(dashboard, kind, **fields):
    """Return the answer to one request."""
    sent = queue.SimpleQueue()
    with patch.object(dashboard.stage, "send", sent.put):
        dashboard.stage._handle_custom_msg({"ask": kind, "id": "request", **fields}, [])
        while "answer" not in (message := sent.get(timeout=30)):
            pass
    return json.loads(message["body"])


def wait_for(widget, condition, timeout=10.0):
    """Wait until `condition(widget.view)` holds, checking it whenever the widget changes."""
    reached = threading.Event()

    def look(_change=None):
        if condition(widget.view):
            reached.set()

    widget.observe(look, "view")
    look()
    assert reached.wait(timeout), widget.text()
    widget.unobserve(look, "view")
