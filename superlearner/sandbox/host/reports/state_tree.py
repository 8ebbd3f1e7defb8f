"""Summarises a state as rows of text, one level at a time, in bounded time and size.

No code of the application runs; see `superlearner._util.value_parts`.

>>> for row in state_rows({"total": 39, "items": {"apple": 12, "pear": 27}}, expand={"'items'"}):
...     print("  " * row.depth + row.key, row.text)
'total' 39
'items' dict, 2 items
  'apple' 12
  'pear' 27
"""

import sys
from collections import Counter
from collections.abc import Container
from typing import Any

from superlearner._util.value_parts import (
    MAPPINGS,
    MAX_TEXT,
    container_base,
    exception_arguments,
    field_names,
    first_attributes,
    first_items,
    first_pairs,
    leaf_text,
    namespaces,
    shortened,
)
from superlearner._util.value_text import ValueText
from superlearner.core.inspection import StateRow
from superlearner.sandbox.host.reports.indexed_values import Items, Section, items_of

#: The number of parts that opening a row adds. Opening the row for the rest doubles them.
PAGE = 50
#: Maximum number of values in a summary, and their depth.
MAX_ROWS = 5000
MAX_DEPTH = 20
#: A key is shown with its first parts, because it cannot be expanded.
_key_text = ValueText(length=MAX_TEXT, depth=1, items=4).of
_exception_text = ValueText(length=MAX_TEXT, depth=2, items=4).of

#: A label, and the value under it.
_Part = tuple[str, Any]


def state_rows(state: Any, expand: Container[str] = ()) -> tuple[StateRow, ...]:
    """Return the top level of a state, and the levels below the rows whose paths are in `expand`."""
    text, size = _summary(state)
    if not size:
        return (StateRow("", 0, "", text),)
    tree = _Tree(expand)
    if items_of(state) is not None:  # its own row has its type and shape
        tree.rows.append(StateRow("", 0, "", text))
    tree.add_level(state, size, "", 0)
    return tuple(tree.rows)


class _Tree:
    """The rows of one summary."""

    def __init__(self, expand: Container[str]) -> None:
        self.rows: list[StateRow] = []
        self._expand = expand
        self._room = MAX_ROWS
        self._paths: Counter[str] = Counter()

    def add_level(self, parent: Any, size: int, prefix: str, depth: int) -> None:
        """Add the parts of `parent`, which has `size` of them."""
        wanted = PAGE
        while wanted < MAX_ROWS and f"{prefix}…{wanted}" in self._expand:
            wanted *= 2
        parts = _parts(parent, min(wanted, self._room))
        self._room -= len(parts)  # before the levels below, which must not displace this one

        for key, value in parts:
            text, inner_size = _summary(value)
            path = self._unique(prefix + (key or text))
            expandable = inner_size > 0 and depth < MAX_DEPTH
            expanded = expandable and path in self._expand
            self.rows.append(StateRow(path, depth, key, text, expandable, expanded))
            if expanded:
                self.add_level(value, inner_size, f"{path}/", depth + 1)

        if size > len(parts):
            limit = "" if self._room else f"; at most {MAX_ROWS:,} values are shown"
            rest = f"{size - len(parts):,} more{limit}"
            self.rows.append(StateRow(f"{prefix}…{wanted}", depth, "…", rest, expandable=self._room > 0))

    def _unique(self, path: str) -> str:
        """Number the paths of different keys that look alike."""
        self._paths[path] += 1
        return path if self._paths[path] == 1 else f"{path}#{self._paths[path]}"


def _summary(value: Any) -> tuple[str, int]:
    """Return the text for a value, and the number of its parts."""
    name = shortened(type(value).__name__)
    text = value.text if type(value) is Section else leaf_text(value)
    if (indexed := items_of(value)) is not None:
        return text or name, indexed.size
    if text is not None:
        return text, 0
    attributes = sum(map(dict.__len__, namespaces(value)))
    if issubclass(type(value), BaseException):
        return _exception_text(value), attributes + len(exception_arguments(value))
    base = container_base(value)
    if base is None:
        return name, attributes
    items = base.__len__(value)
    return f"{name}, {items:,} {'item' if items == 1 else 'items'}", attributes + items


def _parts(value: Any, limit: int) -> list[_Part]:
    """Return the first attributes and items of a value."""
    if (indexed := items_of(value)) is not None:
        return [_item_at(indexed, position) for position in range(min(indexed.size, limit))]
    found = _attributes(value, limit)
    return found + _items(value, limit - len(found))


def _item_at(items: Items, position: int) -> _Part:
    try:
        return items.at(position)
    except Exception as error:  # a method may be in the middle of changing the table
        return str(position), Section(f"cannot be read now: {type(error).__name__}")


def object_attributes(value: Any) -> dict[str, Any]:
    """Return all attributes of an object; none for a container, or for a value that is shown whole."""
    if leaf_text(value) is not None or container_base(value) is not None:
        return {}
    return dict(_attributes(value, sys.maxsize))


def _attributes(value: Any, limit: int) -> list[_Part]:
    """Return the first attributes that are stored in an object."""
    pairs = first_attributes(value, limit)
    return [(shortened(name) if type(name) is str else _key_text(name), part) for name, part in pairs]


def _items(value: Any, limit: int) -> list[_Part]:
    if issubclass(type(value), BaseException):
        return [(f"args[{index}]", item) for index, item in enumerate(exception_arguments(value)[:limit])]
    base = container_base(value)
    if base is None:
        return []
    if base in MAPPINGS:
        return [(_key_text(key), item) for key, item in first_pairs(value, limit)]

    items = first_items(value, limit)
    if base in (set, frozenset):
        return [("", item) for item in items]
    fields = field_names(type(value)) if base is tuple else ()
    return [(fields[index] if index < len(fields) else str(index), item) for index, item in enumerate(items)]
