"""Sends requests for operations to a server, for commands."""

import json
import urllib.error
import urllib.request
from collections.abc import Mapping
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from superlearner.arsenal.access import LEVELS, allows
from superlearner.arsenal.arguments import to_request
from superlearner.arsenal.errors import RemoteFailure
from superlearner.arsenal.http.tokens import read, token_path
from superlearner.arsenal.operation import Operation
from superlearner.arsenal.reference.openapi import API_ROOT, JSON

#: Seconds to wait beyond an operation's timeout, so that the server's own timeout error can arrive.
_TIMEOUT_MARGIN = 10


def ask(
    url: str, operation: Operation, given: Mapping[str, Any], *, confirm: bool, token_file: Path | None = None
) -> bytes:
    """Send a request to the server at `url` and return the result as JSON.

    Raises
    ------
    RemoteFailure
        The server has refused the request or failed, or does not respond.
    """
    parts = urlsplit(url if "://" in url else f"http://{url}")
    base = f"{parts.scheme}://{parts.netloc}{parts.path.rstrip('/').removesuffix(API_ROOT)}"
    path, fields = to_request(operation, given, confirm=confirm)
    target = f"{base}{API_ROOT}{path}"
    body = json.dumps(fields).encode() if operation.takes_body else None
    headers = {"Authorization": f"Bearer {token_for(operation, token_file)}", "Content-Type": JSON}
    request = urllib.request.Request(target, data=body, headers=headers, method=operation.method)  # noqa: S310
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), _NoRedirect)
    try:
        with opener.open(request, timeout=operation.timeout + _TIMEOUT_MARGIN) as answer:
            return bytes(answer.read())
    except urllib.error.HTTPError as error:
        with error:
            raise _refused(error.read(), error.code) from None
    except (OSError, ValueError) as error:
        reason = getattr(error, "reason", error)
        raise RemoteFailure(
            {
                "message": f"No server responds at {base} ({reason}).",
                "definite": False,
                "advice": "Start one with `superlearner serve`.",
            }
        ) from None


class _NoRedirect(urllib.request.HTTPRedirectHandler):
    def redirect_request(self, *args: Any, **kwargs: Any) -> None:
        """Follow no redirects, as the request contains a token."""


def _refused(body: bytes, status: int) -> RemoteFailure:
    try:
        error = json.loads(body)["error"]
        return RemoteFailure(error if isinstance(error, dict) else None, status)
    except ValueError, TypeError, KeyError:
        return RemoteFailure(None, status)


def token_for(operation: Operation, path: Path | None) -> str:
    """Return the token in the file with the lowest sufficient access; if the file is plain text, that text."""
    path = path or token_path()
    try:
        text = path.read_text(encoding="utf-8").strip()
    except OSError as error:
        raise RemoteFailure(
            {"message": f"The token file {path} cannot be read: {error.strerror}.", "definite": True}
        ) from None
    if not text.startswith("{"):
        return text
    tokens = sorted(read(path), key=lambda token: LEVELS.index(token.access))
    able = [token for token in tokens if allows(token.access, operation.access)] or tokens
    return able[0].secret if able else ""
