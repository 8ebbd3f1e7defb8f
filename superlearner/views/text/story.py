"""The story of one sandbox: its events as readable text, with times counted from the first.

>>> from superlearner.core.history import Event
>>> events = [Event("process_started", seq=1, at=100.0, sandbox="shop", name="counter", pid="<alpha.shop.2>"),
...           Event("process_exited", seq=2, at=101.5, sandbox="shop", name="counter", reason="killed")]
>>> from datetime import UTC
>>> print(story(events, title="shop", real=True, tz=UTC))
The story of shop (real), from 00:01:40.000
  +0.000 s  ● shop/counter started as <alpha.shop.2>.
  +1.500 s  ✕ shop/counter died (killed).
"""

from collections.abc import Sequence
from datetime import tzinfo

from superlearner.core.history import Event
from superlearner.views.text.numbers import after, clock
from superlearner.views.text.sentences import describe, is_notable, joined
from superlearner.views.text.status_marks import origin


def story(events: Sequence[Event], *, title: str, real: bool, tz: tzinfo | None = None) -> str:
    """Return `events` as a chronological log, one sentence per event.

    Parameters
    ----------
    events
        The events of one sandbox, process or node.
    title
        The name of that sandbox, process or node.
    real
        Whether the events are real or simulated. Required, because the heading is labelled with it.
    tz
        The time zone of the first line; local time by default.
    """
    if not events:
        return f"The story of {title} ({origin(real)}): nothing has happened yet."
    start = events[0].at
    stamps = [
        (after(start, event.at), describe(event, companion))
        for event, companion in joined(filter(is_notable, events))
    ]
    width = max(len(stamp) for stamp, _ in stamps)
    lines = [f"  {stamp.rjust(width)}  {sentence.symbol} {sentence.text}" for stamp, sentence in stamps]
    return "\n".join([f"The story of {title} ({origin(real)}), from {clock(start, tz)}", *lines])
