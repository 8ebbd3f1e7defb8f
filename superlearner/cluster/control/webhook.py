"""Posts alerts to a URL as JSON, in order, when they fire, are acknowledged or are resolved.

The body is ``{"event": "alert_firing", "alert": {...}, "text": ..., "content": ...}``: the fields of
`superlearner.core.health.alerts.Alert`, and a line for Slack (``text``) and Discord (``content``). A failed request is
not retried, but logged and recorded as the event ``alert_not_sent``. The URL is a secret, so no message repeats it.
"""

import asyncio
import html
import json
from collections.abc import Callable
from dataclasses import asdict
from typing import Any
from urllib.parse import urlsplit

from superlearner.core.health.alerts import Alert
from superlearner.errors import InvalidSpec

#: Timeout in seconds for one request, and the maximum number of queued alerts.
TIMEOUT = 5.0
MAX_QUEUED_ALERTS = 100
#: Discord rejects longer messages.
_LONGEST_LINE = 2000


class Webhook:
    """Posts alerts to a URL; it connects only when there is an alert to send.

    `failed` is called with each alert that was not delivered, and the reason.
    """

    def __init__(self, url: str, failed: Callable[[Alert, str], None]) -> None:
        if (problem := _problem_with(url)) is not None:
            raise InvalidSpec(
                f"The setting superlearner.alerts.webhook is not a valid URL: {problem}; nothing was started. "
                'Write "https://host/path", or null for no webhook.'
            )
        self._url = url
        self._failed = failed
        self._waiting: asyncio.Queue[tuple[str, Alert]] = asyncio.Queue(MAX_QUEUED_ALERTS)
        self._task: asyncio.Task[None] | None = None

    def send(self, kind: str, alert: Alert) -> None:
        """Queue an alert; alerts are posted in order."""
        try:
            self._waiting.put_nowait((kind, alert))
        except asyncio.QueueFull:
            self._failed(alert, f"{MAX_QUEUED_ALERTS} other alerts are already queued")
            return
        if self._task is None:
            self._task = asyncio.get_running_loop().create_task(self._run(), name="webhook of alerts")

    async def close(self) -> None:
        """Stop posting; queued alerts are dropped."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)

    async def _run(self) -> None:
        from tornado.httpclient import AsyncHTTPClient

        client = AsyncHTTPClient(force_instance=True)
        try:
            while True:
                kind, alert = await self._waiting.get()
                try:
                    await client.fetch(
                        self._url,
                        method="POST",
                        headers={"Content-Type": "application/json"},
                        body=json.dumps(_body(kind, alert)),
                        follow_redirects=False,
                        connect_timeout=TIMEOUT,
                        request_timeout=TIMEOUT,
                    )
                except Exception as error:  # no failure may stop later alerts
                    self._failed(alert, f"{type(error).__name__}: {error}".replace(self._url, "the URL"))
        finally:
            client.close()


def _problem_with(url: object) -> str | None:
    if not isinstance(url, str) or not url.isprintable() or " " in url:
        return "it must be a string without whitespace"
    try:
        parts = urlsplit(url)
        if parts.scheme not in {"http", "https"}:
            return "it must start with http:// or https://"
        if (parts.hostname or "").encode("idna") and parts.port != 0:
            return None
    except ValueError:
        pass
    return "its host or port is malformed"


def _body(kind: str, alert: Alert) -> dict[str, Any]:
    line = f"[{kind.removeprefix('alert_')}, {alert.severity}] {alert.summary}"[:_LONGEST_LINE]
    return {
        "event": kind,
        "alert": asdict(alert),
        # Escaped so that a quoted exception cannot @-mention a whole channel.
        "text": html.escape(line, quote=False),
        "content": line,
        "allowed_mentions": {"parse": []},
    }
