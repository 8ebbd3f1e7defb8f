"""Plans as plain data: how they are drawn from a seed, and how they are shrunk."""

import random
from typing import NamedTuple

SERVERS = ("sync_server", "async_server")
ACTORS = ("plain_actor", "async_actor", "concurrent_actor")
#: The operations that drop no call, and no message between sandboxes, unless there is a backlog.
LOSSLESS = ("migrate", "drain", "rebalance", "restart")
STOPS = (*LOSSLESS, "restart_group", "remove_node", "retire", "promote")


class Box(NamedTuple):
    """A sandbox: an actor, or two servers."""

    name: str
    kind: str
    node: int
    #: Seconds per message.
    work: float
    durable: bool = False
    large: bool = False

    @property
    def front(self):
        """The book to which clients send."""
        return f"{self.name}/front"

    @property
    def books(self):
        return [self.front, f"{self.name}/back"] if self.kind in SERVERS else [self.front]


class Stream(NamedTuple):
    """Numbered messages from one client to one sandbox."""

    client: int
    box: str
    #: call, once (a call with a request id), cast, mixed (casts and awaited calls), or timer.
    verb: str
    count: int
    gap: float
    #: How the receiver passes each message on to the book `peer`: awaited or unawaited.
    hop: str = ""
    peer: str = ""


class Op(NamedTuple):
    """An operation on a sandbox, or on the node where it runs."""

    at: float
    client: int
    verb: str
    box: str
    #: kill_sandbox or kill_node, and the seconds between the start of the operation and that fault.
    crash: str = ""
    crash_after: float = 0


class Plan(NamedTuple):
    seed: int
    boxes: tuple
    streams: tuple
    ops: tuple
    #: No sandbox gets more work than it can do, and no operations overlap.
    calm: bool = False

    @property
    def verbs(self):
        return {op.verb for op in self.ops}


def box_of(book):
    return book.partition("/")[0]


def generate(seed, verbs, crashes):
    """Draw a plan. Of four consecutive seeds, one is calm, and one has a crash during a stop."""
    rng = random.Random(seed)
    calm = seed % 4 == 0
    if seed % 8 == 0:
        verbs = [verb for verb in verbs if verb in LOSSLESS] or verbs
    family = rng.choice((SERVERS, ACTORS))
    boxes = [draw_box(rng, name, family, calm) for name in rng.choice(("ab", "ab", "abc"))]
    ops = list(draw_ops(rng, boxes, verbs, calm))

    streams = []
    for _ in range(rng.randint(1, 3)):
        box = rng.choice(boxes)
        # A local sandbox and one in the cluster cannot reach each other.
        reachable = [box] if any(op.verb == "promote" for op in ops) else boxes
        streams.append(draw_stream(rng, box, reachable, calm))

    stops = [index for index, op in enumerate(ops) if op.verb in STOPS]
    if seed % 4 == 1 and stops:
        index = rng.choice(stops)
        delay = round(rng.choice((0.005, 0.03, 0.3)) * rng.random(), 4)
        ops[index] = ops[index]._replace(crash=rng.choice(crashes), crash_after=delay)
    return Plan(seed, tuple(boxes), tuple(streams), tuple(ops), calm)


def draw_box(rng, name, family, calm):
    kind = rng.choice(family)
    work = rng.choice((0, 0.002) if calm else (0, 0.01, 0.08))
    durable = kind != "concurrent_actor" and rng.random() < 0.4
    return Box(name, kind, rng.randrange(2), work, durable, large=not calm and rng.random() < 0.1)


def draw_stream(rng, box, reachable, calm):
    verbs = ("call", "once", "cast", "mixed", "timer") if box.kind in SERVERS else ("call", "call", "timer")
    paces = ((40, 0.01), (25, 0.04)) if calm else ((40, 0.01), (25, 0.04), (25, 0.001))
    stream = Stream(rng.randrange(2), box.name, rng.choice(verbs), *rng.choice(paces))
    can_await = box.kind not in ("sync_server", "plain_actor")
    hop = rng.choice(("awaited", "unawaited")) if can_await else "unawaited"
    peers = [
        book
        for other in reachable
        for book in other.books
        if book != box.front and (hop == "unawaited" or cannot_deadlock(box, other, book))
    ]
    return stream._replace(hop=hop, peer=rng.choice(peers)) if peers and rng.random() < 0.75 else stream


def cannot_deadlock(caller, receiver, book):
    """Two sandboxes may await each other, but no two processes that handle one message at a time."""
    is_forward = receiver.name > caller.name
    return is_forward or book != receiver.front or "concurrent_actor" in (caller.kind, receiver.kind)


def draw_ops(rng, boxes, verbs, calm):
    at = 0.1
    for _ in range(rng.randint(2, 5)):
        at += rng.choice((0.002, 0.02, 0.15)) * rng.uniform(0.5, 1.5)
        yield Op(round(at, 3), 0 if calm else rng.randrange(2), rng.choice(verbs), rng.choice(boxes).name)


def shrink(plan, fails):
    """Return a plan that still `fails`, and from which nothing more can be removed."""
    while smaller := next(filter(fails, simpler(plan)), None):
        plan = smaller
    return plan


def simpler(plan):
    """Yield the plans with one thing less."""

    def edit(field, index, *new):
        old = getattr(plan, field)
        return plan._replace(**{field: (*old[:index], *new, *old[index + 1 :])})

    for field in ("ops", "streams"):
        for index in range(len(getattr(plan, field))):
            yield edit(field, index)
    for index, stream in enumerate(plan.streams):
        if stream.hop:
            yield edit("streams", index, stream._replace(hop="", peer=""))
    for index, op in enumerate(plan.ops):
        if op.crash:
            yield edit("ops", index, op._replace(crash="", crash_after=0))
        if op.client:
            yield edit("ops", index, op._replace(client=0))
    used = {one.box for one in plan.ops + plan.streams} | {box_of(stream.peer) for stream in plan.streams}
    for index, box in enumerate(plan.boxes):
        if box.name not in used:
            yield edit("boxes", index)
        for field, plain in {"large": False, "durable": False, "work": 0}.items():
            if getattr(box, field):
                yield edit("boxes", index, box._replace(**{field: plain}))
