"""All routes with all methods, and a fast way to request them."""

import contextlib
import http.client
import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from urllib.parse import urlsplit

from superlearner.arsenal import shared

OPERATIONS = [f"/api/v1{o.route.fill(dict.fromkeys(o.in_path, 'nobody'))}" for o in shared()]
ROUTES = [
    "/",
    "/x",
    "/dashboard",
    "/dashboard/live",
    "/api/v1",
    "/api/v1/",
    "/api/v1/openapi.json",
    "/api/v1/events/stream",
    "/api/v1/nothing",
]
ROUTES += sorted(set(OPERATIONS))
VERBS = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"]
OTHER_SITES = [{"Origin": "https://evil.example"}, {"Origin": "null"}, {"Host": "evil.example"}]

#: Sends a request to one server: takes the method, path and headers, and returns the status and error code.
Ask = Callable[[str, str, Mapping[str, str]], tuple[int, str | None]]


@contextlib.contextmanager
def asking(url: str) -> Iterator[Ask]:
    """Yield a function that sends requests over one connection."""
    parts = urlsplit(url)
    connection = http.client.HTTPConnection(parts.hostname, parts.port, timeout=30)

    def ask(verb: str, path: str, headers: Mapping[str, str]) -> tuple[int, str | None]:
        connection.request(verb, parts.path + path, headers=headers)
        answer = connection.getresponse()
        body = answer.read()
        return answer.status, json.loads(body)["error"]["code"] if body else None

    with contextlib.closing(connection):
        yield ask


def everywhere(
    url: str, headers: Mapping[str, str], verbs: Sequence[str] = VERBS
) -> Iterator[tuple[str, str, int, str | None]]:
    """Request every route with every method; yield the method, the route and the response."""
    with asking(url) as ask:
        for verb in verbs:
            for route in ROUTES:
                yield verb, route, *ask(verb, route, headers)
