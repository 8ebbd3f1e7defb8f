"""The plots of a ticket hall: its seats, and how long its customers waited."""

import math
from collections.abc import Sequence
from typing import Any, Self

from superlearner.views.charts.plot import GREY, PALETTE, Plot, Properties, Series
from superlearner.views.text.numbers import seconds
from superlearner.views.text.seats import SeatMap

SEAT_AXES = ("seat", "row")
#: The columns of the data source ``seats``. A seat shows either its `number` or its count of `owners`.
SEAT_COLUMNS = ("x", "y", "color", "fill", "outline", "number", "owners", "tip")
SEATS_PER_ROW = 10
_RED = "#c62828"
#: The axis of customers grows in steps of this many.
_CUSTOMERS = 30


class SeatPlot(Plot):
    """A seat map. Its only series has the number of tickets for each seat."""

    @classmethod
    def of(cls, seats: SeatMap, capacity: int) -> Self:
        """Return the plot of a hall with `capacity` seats."""
        numbers = range(1, capacity + 1)
        tickets = [seats.tickets.get(number, 0) for number in numbers]
        return cls("What the customers were told", [Series("tickets", numbers, tickets)])

    @property
    def axes(self) -> tuple[str, str]:
        """The name of the seat map's own figure."""
        return SEAT_AXES

    def text(self) -> str:
        """Return the counts, and the seats that were sold twice."""
        sold = {seat: tickets for seat, tickets in self._tickets().items() if tickets}
        return f"{self.title}: {SeatMap(sold).text()}"

    def properties(self) -> Properties:
        """Return what fills the seat map's figure."""
        rows = [_seat(seat, tickets) for seat, tickets in self._tickets().items()]
        return {
            "title": {"text": self.title},
            "y_range": {"start": math.ceil(len(rows) / SEATS_PER_ROW) - 0.5, "end": -0.5},
            "seats": {"data": {name: [row[i] for row in rows] for i, name in enumerate(SEAT_COLUMNS)}},
        }

    def _tickets(self) -> dict[int, int]:
        (series,) = self.series
        return dict(zip(series.x, series.y, strict=True))


def _seat(seat: int, tickets: int) -> tuple[Any, ...]:
    y, x = divmod(seat - 1, SEATS_PER_ROW)
    match tickets:
        case 0:
            return x, y, GREY, 0, 0.35, str(seat), "", f"Seat {seat} is free"
        case 1:
            return x, y, PALETTE[0], 0.25, 1, str(seat), "", f"Seat {seat} has one owner"
        case _:
            return x, y, _RED, 1, 1, "", f"×{tickets}", f"Seat {seat} has {tickets} owners"


class WaitPlot(Plot):
    """The seconds that each customer waited, in order of arrival."""

    @classmethod
    def of(cls, waits: Sequence[float]) -> Self:
        """Return the plot of these waiting times."""
        series = Series("", range(1, len(waits) + 1), [round(wait, 3) for wait in waits], style="line")
        last = _CUSTOMERS * (len(waits) // _CUSTOMERS + 1)
        return cls(
            "How long each customer waited",
            [series],
            x_label="customer",
            y_label="seconds",
            x_range=(1, last),
        )

    def text(self) -> str:
        """Return the longest wait."""
        waits = self.series[0].y
        return f"{self.title}: {f'at most {seconds(max(waits))}' if waits else 'no customers yet'}."

    def properties(self) -> Properties:
        """Show at least one second, so that a millisecond of jitter does not look like an outage."""
        return super().properties() | {
            "extent": {"data": {"x": list(self.x_range or ()), "y": [0, 1]}},
            "y_ticker": {"min_interval": 1},
        }
