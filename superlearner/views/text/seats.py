"""Which customers hold which seat, judging by the replies that they got."""

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby

from superlearner.views.text.numbers import count

_TICKET = re.compile(r"seat ([1-9][0-9]{0,8})")


def seat_in(reply: object) -> int | None:
    """Return the seat that a hall's reply grants, if it is a ticket.

    >>> seat_in("seat 7"), seat_in("sold out"), seat_in(7)
    (7, None, None)
    """
    found = _TICKET.fullmatch(reply) if isinstance(reply, str) else None
    return int(found[1]) if found else None


@dataclass(frozen=True)
class SeatMap:
    """The number of tickets for each seat that has been sold.

    >>> print(SeatMap.of(["seat 1", "seat 2", "seat 3", "seat 2", "seat 3", "sold out"]).text())
    5 tickets for 3 seats. Seats 2 and 3 were sold twice.
    """

    tickets: Mapping[int, int]
    #: The seats that the hall is known to have sold, but for which nobody has a ticket.
    unconfirmed: Sequence[int] = ()

    @classmethod
    def of(cls, replies: Iterable[object]) -> SeatMap:
        """Count the tickets among `replies`. Pass one reply per customer: a retry is no second sale."""
        return cls(Counter(seat for reply in replies if (seat := seat_in(reply)) is not None))

    @property
    def oversold(self) -> list[int]:
        """The seats with more than one owner, in order."""
        return sorted(seat for seat, owners in self.tickets.items() if owners > 1)

    def summary(self) -> str:
        """Return the numbers of tickets and seats."""
        if not self.tickets:
            return "No tickets yet"
        seats = len(self.tickets) + len(self.unconfirmed)
        return f"{count(sum(self.tickets.values()), 'ticket')} for {count(seats, 'seat')}"

    def verdict(self) -> str:
        """Name the seats that are oversold or unconfirmed."""
        sentences = []
        if self.oversold:
            how_often = "twice" if max(self.tickets.values()) == 2 else "more than once"
            sentences.append(f"{_were(self.oversold)} sold {how_often}.")
        if self.unconfirmed:
            sentences.append(f"{_were(self.unconfirmed)} sold, but not confirmed to a customer.")
        return " ".join(sentences) or "No seat was sold twice."

    def text(self) -> str:
        """Return the text version of a picture of the seats."""
        return f"{self.summary()}. {self.verdict()}"


def _were(seats: Sequence[int]) -> str:
    return f"Seat {seats[0]} was" if len(seats) == 1 else f"Seats {_ranges(seats)} were"


def _ranges(seats: Sequence[int]) -> str:
    """Abbreviate sorted numbers.

    >>> _ranges([1, 2, 3, 4, 7, 8]), _ranges([5, 6, 7])
    ('1 to 4, 7 and 8', '5 to 7')
    """
    parts: list[str] = []
    for _, group in groupby(enumerate(seats), lambda pair: pair[1] - pair[0]):
        run = [str(seat) for _, seat in group]
        parts += [f"{run[0]} to {run[-1]}"] if run[2:] else run
    return " and ".join(filter(None, [", ".join(parts[:-1]), parts[-1]]))
