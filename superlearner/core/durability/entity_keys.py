"""The keys of entities as operators meet them: typed as text, and listed in pages."""

import heapq
import re
from collections.abc import Iterable
from typing import NamedTuple

from superlearner.core.durability.shards import MAX_KEY, Key

_INTEGER = re.compile(rf"0|-?[1-9][0-9]{{0,{MAX_KEY - 1}}}")


def parse_key(text: str) -> Key:
    """Return the key that a text stands for in a command, a URL or a form.

    An integer as Python prints it is an integer, and quotes enclose a string. Any other text is itself.

    >>> [parse_key(text) for text in ("7", '"7"', "'7'", "007", "ann", "null")]
    [7, '7', '7', '007', 'ann', 'null']
    """
    if _INTEGER.fullmatch(text):
        return int(text)
    is_quoted = len(text) > 1 and text[0] == text[-1] and text[0] in "'\""
    return text[1:-1] if is_quoted else text


def key_text(key: Key) -> str:
    """Return the text from which `parse_key` makes a key. It is never empty.

    >>> [key_text(key) for key in (7, "7", "ann", "")]
    ['7', '"7"', 'ann', '""']
    """
    text = str(key)
    return text if text and parse_key(text) == key else f'"{text}"'


def twin_of(key: Key) -> Key:
    """Return the key of the other type that prints the same, or else the key itself. Both are in the same shard.

    >>> twin_of(7), twin_of("7"), twin_of("ann")
    ('7', 7, 'ann')
    """
    if isinstance(key, int):
        return str(key)
    return int(key) if _INTEGER.fullmatch(key) else key


class KeysRequest(NamedTuple):
    """Asks a shard for its keys. It travels as an inspection, so the shard need not be idle."""

    #: An integer matches by its digits.
    prefix: str = ""
    #: The last key of the previous page.
    after: Key | None = None
    limit: int = 0


class KeyPage(NamedTuple):
    """The response to a `KeysRequest`."""

    keys: list[Key]
    #: How many keys have the prefix, on all pages.
    total: int


def page_of(keys: list[Key], request: KeysRequest) -> KeyPage:
    """Return the requested keys, ordered by their text.

    >>> page_of(["bob", "10", 2, 10, "1"], KeysRequest(prefix="1", after="1", limit=5))
    KeyPage(keys=[10, '10'], total=3)
    """
    if request.prefix:
        keys = [key for key in keys if str(key).startswith(request.prefix)]
    rest: Iterable[Key] = keys
    if request.after is not None:
        last = _order(request.after)
        rest = (key for key in keys if _order(key) > last)
    return KeyPage(heapq.nsmallest(request.limit, rest, key=_order), len(keys))


def merged(pages: list[KeyPage], limit: int) -> KeyPage:
    """Return the page of a collection, given those of its shards."""
    keys = heapq.nsmallest(limit, (key for page in pages for key in page.keys), key=_order)
    return KeyPage(keys, sum(page.total for page in pages))


def _order(key: Key) -> tuple[str, bool]:
    return str(key), isinstance(key, str)


class MethodsRequest(NamedTuple):
    """Asks a shard for the public methods of its entities."""


class EntityRequest(NamedTuple):
    """Asks a shard for the `Inspection` of one entity."""

    key: Key
    #: The paths of the open rows of its state.
    expand: frozenset[str] = frozenset()
