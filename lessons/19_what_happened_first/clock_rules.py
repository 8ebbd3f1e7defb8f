"""Kiosks that stamp their events with the learner's clock, and what the timestamps must say about those events."""

from functools import partial
from typing import Any, NamedTuple

from kiosk_pictures import KIOSKS, stamp_cells, timestamps, vectors

from superlearner.otp import GenServer, Reply, cast
from superlearner.teaching.protocols import LATENCY, LessonNetwork, content_of, text_of
from superlearner.testing import Contradiction

#: Failures show the learner's lines, not these.
__tracebackhide__ = True


class Kiosk(GenServer):
    """Its state is the learner's clock. A request is a string, and a peer's report a tuple."""

    __attributeshide__ = True
    design: type

    def init(self, me, peers):
        self.peers = peers
        self.stamps = []
        return self.design(me, list(peers))

    def handle_cast(self, message, clock):
        stamp = clock.receive(message[1]) if isinstance(message, tuple) else clock.tick()
        if message == "report":
            for peer in self.peers:
                cast(peer, ("report", stamp))
        self.stamps.append(stamp)
        return clock

    def handle_call(self, request, sender, clock):
        """Reply with the timestamps so far, or compare pairs of them."""
        if request == "stamps":
            return Reply(self.stamps, clock)
        return Reply([bool(clock.before(a, b)) for a, b in request], clock)


class Event(NamedTuple):
    kiosk: str
    step: int
    stamp: Any
    #: The timestamp as it was when it was returned: to show, and to compare.
    text: str
    content: Any
    #: How many events of each kiosk have led to this one, which is included.
    past: dict[str, int]
    #: The previous event of its kiosk and, for a receive, the send.
    previous: Event | None
    send: Event | None
    #: What happened, such as "sale" or "from beta".
    kind: str

    @property
    def number(self):
        """Its place among the events of its kiosk, from 1."""
        return self.past[self.kiosk]

    def precedes(self, other):
        return self is not other and self.past[self.kiosk] <= other.past[self.kiosk]

    def __str__(self):
        return f"{self.kiosk}'s event in step {self.step}"


def no_restarts(run):
    """Explain a restart in the debugger; the check makes none."""
    if run.steps and run.steps[-1].kind == "restart":
        raise AssertionError(
            f"{run.steps[-1].member} has forgotten everything. This stage assumes no restarts."
        )


def timestamps_are_returned(run):
    """Require that the methods tick and receive return a timestamp.

    It also records the event of the last step, with its true place in happens-before.
    """
    memo = run.memo
    event = None
    if run.steps and (run.received or run.steps[-1].kind == "request"):
        name = run.steps[-1].member
        events = memo.setdefault(name, [])
        stamp = run.ask(name, "stamps")[-1]
        assert stamp is not None, f"{name}'s {'receive' if run.received else 'tick'} returned None."
        previous = events[-1] if events else None
        send = memo[run.received.payload] if run.received else None
        causes = [cause for cause in (previous, send) if cause]
        past = {kiosk: max((cause.past[kiosk] for cause in causes), default=0) for kiosk in KIOSKS}
        past[name] += 1
        local_kind = "send" if run.sent else "sale"
        kind = f"from {send.kiosk}" if send else local_kind
        event = Event(
            name, len(run.steps), stamp, text_of(stamp), content_of(stamp), past, previous, send, kind
        )
        events.append(event)
        for message in run.sent:  # a duplicate has the same payload
            memo[message.payload] = event
    memo["event"] = event


def _compare(run, a, b):
    """Add two events to the picture of the vectors; return the cells in which `a` is ahead, or else all of them."""
    run.memo["compared"] = (a, b)
    columns = [*stamp_cells(a.stamp)]
    if columns == [*stamp_cells(b.stamp)] == [*KIOSKS]:
        ahead = [kiosk for kiosk in KIOSKS if a.stamp.get(kiosk, 0) > b.stamp.get(kiosk, 0)]
        columns = ahead or columns
    return [(label, column) for label in "ab" for column in columns]


def _compare_again(run, a, b):
    """Like `_compare`, but first repeat the failing call of `before` alone: only the last ask is traced."""
    run.ask(run.memo["event"].kiosk, [(a.stamp, b.stamp)])
    return _compare(run, a, b)


def timestamps_never_change(run):
    """Require that a timestamp does not change after it has been returned."""
    event = run.memo["event"]
    old = event.previous if event else None
    if old and content_of(old.stamp) != old.content:
        in_sequence = [(old.kiosk, old.number)]
        raise Contradiction(
            f"{old} was stamped {old.text}, and that timestamp has changed to {text_of(old.stamp)}.",
            old.step,
            look=_compare(run, old, event) if run.network.picture is vectors else in_sequence,
        )


# -- Lamport clocks


def _require_higher(event, cause):
    if cause and not cause.stamp < event.stamp:
        raise Contradiction(
            f"{cause} happened before {event}, so its timestamp must be lower. They are {cause.text} and "
            f"{event.text}.",
            cause.step,
            look=[(cause.kiosk, cause.number), (event.kiosk, event.number)],
        )


def higher_than_the_send(run):
    """Require that a receive has a higher timestamp than its send."""
    if event := run.memo["event"]:
        _require_higher(event, event.send)


def higher_than_the_previous_event(run):
    """Require that each event has a higher timestamp than the previous one at its kiosk."""
    if event := run.memo["event"]:
        _require_higher(event, event.previous)


# -- Vector clocks


def _rivals(run, event):
    """Yield the events that are hardest to compare with this one: at the edge of its past, the first, and the last."""
    for kiosk in KIOSKS:
        events = run.memo.get(kiosk, [])
        known = event.past[kiosk]
        yield from (*events[max(0, known - 2) : known + 1], *events[:1], *events[-1:])


def finds_every_cause(run):
    """Require that the function before(a, b) returns True if event a happened before event b.

    It compares the new event with its rivals, in both directions, also for the next two properties.
    """
    invented = []
    run.memo["invented"] = invented
    if event := run.memo["event"]:
        rivals = {rival.step: rival for rival in _rivals(run, event)}.values()
        pairs = [pair for rival in rivals for pair in ((rival, event), (event, rival))]
        replies = run.ask(event.kiosk, [(a.stamp, b.stamp) for a, b in pairs])
        for (a, b), before in zip(pairs, replies, strict=True):
            if a.precedes(b) and not before:
                run.memo["equal"] = a.content == b.content
                raise Contradiction(
                    f"{a} happened before {b}, but before({a.text}, {b.text}) is false.",
                    a.step,
                    look=_compare_again(run, a, b),
                )
            if before and not a.precedes(b):
                invented.append((a, b))


def not_before_itself(run):
    """Require that no event is reported to have happened before itself."""
    for a, b in run.memo["invented"]:
        if a is b:
            raise Contradiction(
                f"No event happened before itself, but before({a.text}, {a.text}) is true.",
                look=_compare_again(run, a, b),
            )


def invents_no_order(run):
    """Require that the function before(a, b) returns False unless event a happened before event b."""
    for a, b in run.memo["invented"]:
        truth = f"{b} happened before {a}" if b.precedes(a) else f"{a} and {b} are concurrent"
        raise Contradiction(
            f"{truth}, but before({a.text}, {b.text}) is true.",
            min(a.step, b.step),
            look=_compare_again(run, a, b),
        )


def concurrent_events(run):
    event = run.memo["event"]
    return bool(event) and any(len(run.memo.get(kiosk, ())) > event.past[kiosk] for kiosk in KIOSKS)


def _network(design, *, rules, picture):
    return LessonNetwork(
        type("Kiosk", (Kiosk,), {"design": design}),
        KIOSKS,
        workload=lambda _chance, number: "report" if number % 3 else "sell",
        always=[no_restarts, timestamps_are_returned, timestamps_never_change, *rules],
        sometimes=[concurrent_events],
        # The kiosks have no timers, but the search needs `clock_jump` to hold messages back for long.
        faults=["lose_message", "duplicate_message", "delay_message", "clock_jump"],
        latency=LATENCY,
        picture=picture,
        made=(partial(_network, rules=rules, picture=picture), design),
    )


lamport_network = partial(
    _network, rules=[higher_than_the_send, higher_than_the_previous_event], picture=timestamps
)
vector_network = partial(
    _network, rules=[finds_every_cause, not_before_itself, invents_no_order], picture=vectors
)
