"""Events with their rows as plain data: as they are pushed to clients, and as journals store them."""

from collections.abc import Mapping
from typing import Any

from superlearner.core.history import Event
from superlearner.core.plain_data import from_plain, to_plain
from superlearner.core.snapshot.rows import EventWithRows, Rows, with_rows


def event_to_plain(event: Event) -> dict[str, Any]:
    """Return an event with its rows as plain data, ready for JSON and msgpack.

    >>> event = EventWithRows("node_lost", seq=7, node="beta", rows=Rows(at=1.5, nodes={"beta": None}))
    >>> event_to_plain(event)["rows"]
    {'at': 1.5, 'nodes': {'beta': None}}
    >>> event_from_plain(event_to_plain(event)) == event
    True
    """
    plain = event.as_dict()
    return plain | {"rows": to_plain(event.rows)} if isinstance(event, EventWithRows) else plain


def event_from_plain(plain: Mapping[str, Any]) -> Event:
    """Rebuild an event from the output of `event_to_plain`."""
    event = Event.from_dict(plain)
    rows = plain.get("rows")
    return event if rows is None else with_rows(event, from_plain(Rows, rows))
