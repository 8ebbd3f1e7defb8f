"""The events that record calls of operations: caller, parameters without secrets, duration, outcome. Pure."""

import re
from collections import OrderedDict
from collections.abc import Mapping
from typing import Any

from pydantic import BaseModel, SecretBytes, SecretStr

from superlearner._util.immutable import immutable
from superlearner.arsenal.access import MOST_CALLERS, RateLimit

#: The kind of these events.
KIND = "operation_called"
HIDDEN = "<hidden>"
#: Parameters with such names are not recorded.
_SECRET = re.compile(r"passw|secret|token|credential|api_?key|private|authorization|cookie", re.IGNORECASE)
#: Maximum length of a recorded text, and maximum number of items in a list or an object.
_MAX_LENGTH = 200
_MAX_ITEMS = 20
#: Maximum depth of recorded lists and objects.
_MAX_DEPTH = 4


@immutable
class Hidden:
    """Marks a field of a parameter model that must not be recorded: ``body: Annotated[Any, Hidden()]``."""


def redacted(params: BaseModel) -> dict[str, Any]:
    """Return the given parameters, as recorded in an event.

    >>> class Login(BaseModel):
    ...     user: str
    ...     password: str
    >>> redacted(Login(user="ann", password="1234"))
    {'user': 'ann', 'password': '<hidden>'}
    """
    fields = type(params).model_fields
    found = {}
    for name in sorted(params.model_fields_set, key=list(fields).index):
        hidden = any(isinstance(mark, Hidden) for mark in fields[name].metadata)
        found[name] = HIDDEN if hidden else plain_value(name, getattr(params, name))
    return found


def plain_value(name: str, value: Any, depth: int = 0) -> Any:
    """Return a value that any log can store: without secrets, large integers, long texts and deep structures."""
    if _SECRET.search(name) or isinstance(value, SecretStr | SecretBytes):
        return HIDDEN
    if isinstance(value, BaseModel):
        return redacted(value)
    if isinstance(value, Mapping) and depth < _MAX_DEPTH:
        items = list(value.items())[:_MAX_ITEMS]
        return {_text(key): plain_value(str(key), item, depth + 1) for key, item in items}
    if isinstance(value, list | tuple | set | frozenset) and depth < _MAX_DEPTH:
        return [plain_value("", item, depth + 1) for item in list(value)[:_MAX_ITEMS]]
    if isinstance(value, Mapping | list | tuple | set | frozenset):
        return "..."
    if value is None or isinstance(value, bool | float) or (isinstance(value, int) and abs(value) < 2**63):
        return value
    return _text(value)


def _text(value: Any) -> str:
    """Return a short text without surrogates, so that it can be encoded."""
    text = hex(value) if isinstance(value, int) else str(value)  # str() refuses a huge integer
    text = text.encode(errors="backslashreplace").decode()
    return text if len(text) <= _MAX_LENGTH else f"{text[:_MAX_LENGTH]}..."


class ReadSampler:
    """Decides which read-only calls get an event of their own.

    Clients that poll would fill the log. So each operation has `burst` events per caller, and `rate` more per second.
    Calls without an event are counted, and included in the next one.

    >>> sampler = ReadSampler(rate=1.0, burst=1)
    >>> [sampler.due(("ann", "status"), now) for now in (0.0, 0.1, 0.2, 1.3)]
    [1, 0, 0, 3]
    """

    def __init__(self, rate: float = 0.2, burst: float = 20.0) -> None:
        self._rate = RateLimit(rate, burst)
        self._waiting: OrderedDict[tuple[str, ...], int] = OrderedDict()

    def due(self, key: tuple[str, ...], now: float) -> int:
        """Count one call; return the number of calls that its event stands for, 0 if it gets none."""
        calls = self._waiting.pop(key, 0) + 1
        if self._rate.take(key, now) == 0:
            return calls
        self._waiting[key] = calls
        while len(self._waiting) > MOST_CALLERS:
            self._waiting.popitem(last=False)
        return 0

    def waiting(self) -> dict[tuple[str, ...], int]:
        """Return the number of calls without an event so far, by key."""
        return dict(self._waiting)
