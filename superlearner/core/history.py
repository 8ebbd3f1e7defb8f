"""Events: what happened, when, where and why. Logs, views and checks all read this one record."""

from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import field, fields, replace
from functools import partial
from itertools import chain, groupby, islice
from operator import attrgetter
from typing import Any

from superlearner._util.immutable import immutable
from superlearner._util.terminal_text import printable
from superlearner.core.reason_codes import ReasonCode


@immutable
class Event:
    """An entry of the event log.

    ``reason`` and the values of ``detail`` are plain data: strings, numbers, booleans, None, lists and dicts of these,
    so that an event can be journalled, sent and shown without loading any application classes.
    """

    #: What happened, in the past tense: ``process_exited``, ``sandbox_moved``.
    kind: str
    #: Its sequence number in the log; 0 until it is appended.
    seq: int = 0
    #: Unix time in seconds, by the clock of the machine where it happened.
    at: float = 0.0
    sandbox: str | None = None
    node: str | None = None
    epoch: int | None = None
    #: The pid of the affected process, as a string.
    pid: str | None = None
    #: That process's registered name, or its child id.
    name: str | None = None
    #: The reason, in OTP's terms; an exception is its one-line summary, with the traceback in ``detail``.
    reason: Any = None
    #: The id of the request or event that led to this one.
    cause: str | None = None
    detail: Mapping[str, Any] = field(default_factory=dict)
    #: A stable name for some reasons, whose wording may change: see `superlearner.core.reason_codes`.
    reason_code: ReasonCode | None = field(default=None, repr=False)

    def as_dict(self) -> dict[str, Any]:
        """Return the event as a plain dict, ready for JSON or msgpack."""
        return {name: getattr(self, name) for name in FIELDS} | {"detail": dict(self.detail)}

    @classmethod
    def from_dict(cls, plain: Mapping[str, Any]) -> Event:
        """Rebuild an event from `as_dict`."""
        return cls(**{name: plain[name] for name in FIELDS if name in plain})


FIELDS = tuple(field.name for field in fields(Event))
#: The kinds of events that a cluster records for as long as it has work.
ROUTINE = frozenset({"checkpoint_stored", "slow_call", "sandbox_overloaded", "messages_dropped"})


def is_routine(event: Event) -> bool:
    """Return whether an event is a routine record, such as a checkpoint, a slow call or a successful read.

    Only the newest of each kind are kept, so they never carry a change of the snapshot.

    >>> reads = [Event("operation_called", detail={"access": "read", "outcome": how}) for how in ("ok", "forbidden")]
    >>> [is_routine(event) for event in (Event("checkpoint_stored"), Event("node_lost"), *reads)]
    [True, False, True, False]
    """
    if event.kind == "operation_called":
        return (event.detail.get("access"), event.detail.get("outcome")) == ("read", "ok")
    return event.kind in ROUTINE


class EventLog:
    """An append-only log that keeps the latest `limit` events and numbers all of them.

    Each kind of routine record has a `limit` of its own, so that it displaces no other event.

    The log may begin with `earlier` events, numbered before `first_seq`.

    >>> log = EventLog(limit=2)
    >>> [log.append(Event(kind)).seq for kind in ("a", "b", "c")]
    [1, 2, 3]
    >>> [event.kind for event in log.since(0)]
    ['b', 'c']
    """

    def __init__(self, limit: int = 10_000, first_seq: int = 1, earlier: Iterable[Event] = ()) -> None:
        #: The routine records by kind, and all other events under None.
        self._kept: defaultdict[str | None, deque[Event]] = defaultdict(partial(deque, maxlen=limit))
        for event in earlier:
            self.keep(event)
        self._next = first_seq

    def append(self, event: Event) -> Event:
        """Assign the next sequence number to `event`, store it, and return the numbered event."""
        numbered = replace(event, seq=self._next)
        self.keep(numbered)
        return numbered

    def keep(self, event: Event) -> None:
        """Store an event that already has a sequence number, higher than all before it."""
        self._next = event.seq + 1
        self._kept[event.kind if is_routine(event) else None].append(event)

    @property
    def last_seq(self) -> int:
        """The sequence number of the latest event, even if it was evicted; 0 if there was none."""
        return self._next - 1

    def since(
        self,
        seq: int = 0,
        *,
        kind: str | None = None,
        sandbox: str | None = None,
        node: str | None = None,
        limit: int | None = None,
        newest: int | None = None,
    ) -> list[Event]:
        """Return up to `limit` stored events after `seq`, oldest first, filtered by kind, sandbox or node.

        With `newest`, search only what a log with that limit would have kept.
        """
        found = (
            event
            for event in self._in_order(newest)
            if event.seq > seq
            and (kind is None or event.kind == kind)
            and (sandbox is None or event.sandbox == sandbox)
            and (node is None or event.node == node)
        )
        return list(islice(found, limit))

    def __iter__(self) -> Iterator[Event]:
        return iter(self._in_order())

    def _in_order(self, newest: int | None = None) -> list[Event]:
        rings = [list(ring) for ring in list(self._kept.values())]  # copies, as another thread may append
        events = chain.from_iterable(islice(reversed(ring), newest) for ring in rings)
        return sorted(events, key=attrgetter("seq"))

    def __len__(self) -> int:
        return sum(map(len, list(self._kept.values())))


#: What a printed story shows of an event's detail, by kind.
_DETAILS = {
    "slow_call": "{method}() waited {waited:.3f} s and ran {ran:.3f} s",
    "sandbox_overloaded": "{refused:,} refused, {dropped:,} dropped",
    "messages_dropped": "{dropped:,} dropped",
}


class Story(list[Event]):
    """The events of one sandbox, oldest first; it prints as a table, with one line for each run of checkpoints.

    >>> print(Story([Event("sandbox_started", seq=1, at=10.0, sandbox="shop", node="alpha", epoch=1)]))
       +0.000 s  sandbox_started          alpha:1
    >>> print(Story([Event("slow_call", node="alpha", epoch=1, detail={"method": "fit", "waited": 0.5, "ran": 3})]))
       +0.000 s  slow_call                 alpha:1  fit() waited 0.500 s and ran 3.000 s
    """

    def __str__(self) -> str:
        return printable("\n".join(self._lines())) or "No events have been recorded for it."

    def _lines(self) -> Iterator[str]:
        for (kind, *_), events in groupby(self, attrgetter("kind", "node", "epoch", "reason")):
            *earlier, last = events
            if kind == "checkpoint_stored" and earlier:
                yield f"{self._line(last)}  the last of {len(earlier) + 1:,} in a row"
            else:
                yield from map(self._line, [*earlier, last])

    def _line(self, event: Event) -> str:
        where = f"{event.node or '-'}:{event.epoch if event.epoch is not None else '-'}"
        parts = [f"{event.at - self[0].at:+9.3f} s", f"{event.kind:<24}", where]
        parts += [str(part) for part in (event.name, event.pid) if part is not None]
        if event.kind in _DETAILS and event.reason is None:
            parts.append(_DETAILS[event.kind].format_map(event.detail))
        if event.reason is not None:
            parts.append(f"reason: {event.reason}")
        return "  ".join(parts)
