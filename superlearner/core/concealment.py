"""What clients know of a concealment, and how its faults enter the event log afterwards."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from superlearner.core.history import Event


class ConcealmentRecord(NamedTuple):
    """A concealment, as every client may see it."""

    id: str
    #: The labels of each node that existed at its start.
    nodes: Mapping[str, Mapping[str, str]]


def revelations(withheld: Sequence[Event], now: float) -> list[Event]:
    """Return one ``fault_revealed`` for each fault in the withheld events.

    The log cannot get those events themselves: its readers would take them for faults that strike now.

    >>> cut = [Event("fault_injected", at=1.0, cause="cut"), Event("fault_reverted", at=4.0, cause="cut")]
    >>> kill = Event("fault_injected", at=2.0, cause="kill")
    >>> for event in revelations([cut[0], kill, cut[1]], now=9.0):
    ...     print(event.kind, event.at, event.detail)
    fault_revealed 9.0 {'injected_at': 1.0, 'reverted_at': 4.0}
    fault_revealed 9.0 {'injected_at': 2.0, 'reverted_at': None}
    """
    reverted = {event.cause: event.at for event in withheld if event.kind == "fault_reverted"}
    return [
        replace(
            event,
            kind="fault_revealed",
            at=now,
            detail={**event.detail, "injected_at": event.at, "reverted_at": reverted.get(event.cause)},
        )
        for event in withheld
        if event.kind == "fault_injected"
    ]
