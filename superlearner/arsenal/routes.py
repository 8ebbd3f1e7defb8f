"""Routes: paths with ``{parameters}``, and finding the one for a request. Pure."""

import re
from collections.abc import Iterable, Mapping
from urllib.parse import quote, unquote_to_bytes

from superlearner._util.immutable import immutable

_PART = re.compile(r"[a-z][a-z0-9_.-]*|\{[a-z][a-z0-9_]*\}")
#: Stands for any parameter in the shape of a route.
_ANY = "{}"


class InvalidPath(ValueError):
    """A path is invalid for operations; the text says why."""


@immutable
class Route:
    """One path, such as ``/distributed/sandboxes/{id}``.

    >>> route = Route.parse("/distributed/processes/{node}/{pid}")
    >>> route.parameters
    ('node', 'pid')
    >>> route.fill({"node": "alpha", "pid": "<alpha.shop.1>"})
    '/distributed/processes/alpha/%3Calpha.shop.1%3E'
    """

    path: str
    parts: tuple[str, ...]

    @classmethod
    def parse(cls, path: str) -> Route:
        """Parse a path; raise `InvalidPath` if it is invalid.

        >>> Route.parse("/Sandboxes")
        Traceback (most recent call last):
            ...
        superlearner.arsenal.routes.InvalidPath: 'Sandboxes' in '/Sandboxes' must be lowercase letters or a {parameter}
        """
        if not path.startswith("/") or path.endswith("/"):
            raise InvalidPath(f"{path!r} must begin with a slash and must not end with one")
        parts = tuple(path[1:].split("/"))
        for part in parts:
            if not _PART.fullmatch(part):
                raise InvalidPath(f"{part!r} in {path!r} must be lowercase letters or a {{parameter}}")
        route = cls(path, parts)
        if len(set(route.parameters)) != len(route.parameters):
            raise InvalidPath(f"{path!r} repeats a parameter")
        return route

    @property
    def parameters(self) -> tuple[str, ...]:
        """The names of its parameters, in order."""
        return tuple(part[1:-1] for part in self.parts if part.startswith("{"))

    @property
    def shape(self) -> tuple[str, ...]:
        """The path without parameter names; two routes with the same shape match the same requests."""
        return tuple(_ANY if part.startswith("{") else part for part in self.parts)

    def match(self, parts: tuple[str, ...]) -> dict[str, str] | None:
        """Return the values of the parameters in a split path; None if it does not match."""
        if len(parts) != len(self.parts):
            return None
        found = {}
        for mine, given in zip(self.parts, parts, strict=True):
            if mine.startswith("{"):
                found[mine[1:-1]] = given
            elif mine != given:
                return None
        return found

    def fill(self, values: Mapping[str, object]) -> str:
        """Return the path with values in place of its parameters."""
        filled = (
            quote(str(values[part[1:-1]]), safe="") if part.startswith("{") else part for part in self.parts
        )
        return "/" + "/".join(filled)


def split(path: str) -> tuple[str, ...] | None:
    """Return the decoded parts of a request's path; None if it cannot be decoded, or contains parts such as ``..``.

    A slash written as ``%2F`` belongs to a value.

    >>> split("/distributed/sandboxes/a%2Fb")
    ('distributed', 'sandboxes', 'a/b')
    >>> split("/distributed/../secrets"), split("/a//b"), split("/%ff"), split("/a%00")
    (None, None, None, None)
    """
    parts = []
    for raw in path.removeprefix("/").split("/"):
        try:
            part = unquote_to_bytes(raw).decode()
        except UnicodeDecodeError:
            return None
        if part in {"", ".", ".."} or not part.isprintable():
            return None
        parts.append(part)
    return tuple(parts)


@immutable
class Match[T]:
    """The target of a request with the values in its path; without a target, the methods allowed for the path."""

    target: T | None
    values: Mapping[str, str]
    allowed: tuple[str, ...] = ()


def find[T](routes: Iterable[tuple[str, Route, T]], method: str, parts: tuple[str, ...]) -> Match[T]:
    """Find the target of a request among ``(method, route, target)``; fixed parts have priority over parameters.

    >>> routes = [("GET", Route.parse("/a/{id}"), 1), ("GET", Route.parse("/a/all"), 2)]
    >>> find(routes, "GET", ("a", "all")).target, find(routes, "GET", ("a", "b")).target
    (2, 1)
    >>> find(routes, "PUT", ("a", "b")).allowed, find(routes, "GET", ("b",)).allowed
    (('GET',), ())
    """
    fitting = [
        (route, name, target, values)
        for name, route, target in routes
        if (values := route.match(parts)) is not None
    ]
    if not fitting:
        return Match(None, {})
    allowed = tuple(sorted({name for _, name, *_ in fitting}))
    matching = [(route.shape, target, values) for route, name, target, values in fitting if name == method]
    if not matching:
        return Match(None, {}, allowed)
    # Choose the route whose first difference is a fixed part: "{" sorts after all letters.
    _, target, values = min(matching, key=lambda one: one[0])
    return Match(target, values, allowed)
