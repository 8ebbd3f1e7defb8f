"""Events as a feed: one line each, in order, with the time of day.

>>> from datetime import UTC
>>> from superlearner.core.history import Event
>>> died = Event("process_exited", seq=1, at=43_384.12, sandbox="shop", name="counter", reason="killed")
>>> print(feed([died], real=True, tz=UTC).text())
What happened (real)
12:03:04.120 ✕ shop/counter died (killed).
"""

from collections.abc import Iterable
from dataclasses import asdict
from datetime import tzinfo
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.core.history import Event
from superlearner.core.reason_codes import GRACEFUL
from superlearner.views.text.numbers import clock
from superlearner.views.text.sentences import describe, is_notable, joined
from superlearner.views.text.status_marks import Tone, origin

#: How many lines a feed keeps; the whole log stays in ``cluster.events()``.
LIMIT = 200


@immutable
class FeedEntry:
    """One line of the feed."""

    #: The event's sequence number; for an exit with its restart, the exit's.
    key: str
    kind: str
    time: str
    symbol: str
    tone: Tone
    sentence: str
    #: The tooltip: node, epoch, pid and cause.
    more: str


@immutable
class FeedView:
    """The most recent events as sentences, oldest first."""

    title: str
    real: bool
    entries: tuple[FeedEntry, ...]
    note: str = ""

    def text(self) -> str:
        """Return the feed as lines of text."""
        lines = [f"{self.title} ({origin(self.real)})"]
        if self.note:
            lines.append(self.note)
        lines += [f"{entry.time} {entry.symbol} {entry.sentence}" for entry in self.entries]
        return "\n".join(lines if self.entries else [*lines, "Nothing has happened yet."])

    def as_dict(self) -> dict[str, Any]:
        """Return the view as plain data, for a widget's trait."""
        return asdict(self) | {"entries": [asdict(entry) for entry in self.entries], "text": self.text()}


def feed(
    events: Iterable[Event],
    *,
    real: bool,
    title: str = "What happened",
    limit: int = LIMIT,
    tz: tzinfo | None = None,
    note: str = "",
) -> FeedView:
    """Turn events, oldest first, into sentences; an exit and the resulting restart share one sentence.

    Parameters
    ----------
    events
        The result of ``cluster.events()`` or ``rt.events()``.
    real
        Whether the events are real or simulated. Required, because every view is labelled with it.
    title
        The heading.
    limit
        The maximum number of lines; the most recent are kept.
    tz
        The time zone for timestamps; local time by default.
    note
        A caveat to show with the view.
    """
    entries = [
        FeedEntry(
            # Events that come from no log have sequence number 0.
            key=str(event.seq or f"at{place}"),
            kind=event.kind,
            time=clock(event.at, tz),
            symbol=sentence.symbol,
            tone=sentence.tone,
            sentence=sentence.text,
            more=_more(event),
        )
        for place, (event, companion) in enumerate(joined(filter(is_notable, events)))
        for sentence in [describe(event, companion)]
    ]
    return FeedView(title, real, tuple(entries[-limit:]), note)


def _more(event: Event) -> str:
    facts = ["node left" if event.reason_code in GRACEFUL else event.kind.replace("_", " ")]
    if event.node:
        facts.append(f"node {event.node}")
    if event.epoch is not None:
        facts.append(f"epoch {event.epoch}")
    if event.pid:
        facts.append(f"pid {event.pid}")
    if event.cause:
        facts.append(f"caused by {event.cause}")
    return ", ".join(facts)
