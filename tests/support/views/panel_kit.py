"""Sends the details panel's requests to a widget, as its page does."""

import json
import queue
from unittest.mock import patch


def ask(dashboard, kind, **fields):
    """Return the answer to one request."""
    sent = queue.SimpleQueue()
    with patch.object(dashboard.stage, "send", sent.put):
        dashboard.stage._handle_custom_msg({"ask": kind, "id": "request", **fields}, [])
        while "answer" not in (message := sent.get(timeout=30)):
            pass
    return json.loads(message["body"])
