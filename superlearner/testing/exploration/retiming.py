"""Shrinks a run in which time matters, by cutting stretches of time out of it.

Where timers or messages cannot be late, most steps are automatic, and removing chosen steps leaves them all. A cut also
moves the later steps to an earlier time. That changes the ids of all messages after it, so here a step names its
message by the sender, the receiver, the tag and the time at which it is due.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain
from typing import NamedTuple

from superlearner.core.checking.network_steps import NetworkStep
from superlearner.core.checking.step_kinds import STEP_KINDS
from superlearner.testing.network.simulation.message import Message
from superlearner.testing.network.simulation.steps import applies
from superlearner.testing.network.simulation.world import World
from superlearner.testing.network.tracing.field_names import shape_of

#: Seconds by which a moved step is late, so that rounding cannot put it before the timer that it followed.
_MARGIN = 1e-7
#: A step is moved to this many of the earliest similar moments.
_EARLIEST = 3
#: It is also moved to this many of the latest ones, and to the one in the middle.
_LATEST = 2
#: The most moves that are tried together with an added loss.
_MAX_KEPT = 3
#: Each tail of a run that is tried has one move more than the previous one, plus this share of its length.
_TAIL_GROWTH = 0.25


class Move(NamedTuple):
    """A chosen step that can be taken at another time."""

    step: NetworkStep
    #: The message that it delivers, drops or duplicates, and when that is due.
    message: Message | None = None
    due: float = 0.0
    #: Whether the message has arrived before.
    is_repeat: bool = False


#: Plays moves, and returns whether they fail sooner than the best run so far, and so have replaced it.
Attempt = Callable[[list[Move]], bool]


def moves_of(world: World) -> list[Move]:
    """Return the script of a run as moves."""
    first_arrivals = {step.detail: step.id for step in reversed(world.steps) if step.kind == "deliver"}
    moves = []
    for step in world.script:
        if STEP_KINDS[step.kind].subject == "message":
            message = world.messages[step.detail]
            moves.append(Move(step, message, message.due, first_arrivals.get(message.id, step.id) < step.id))
        else:
            moves.append(Move(step))
    return moves


def play_moves(world: World, moves: Sequence[Move]) -> None:
    """Take the moves that apply. The failure may now come later, so the run continues to twice their duration."""
    end = 2 * moves[-1].step.at
    next_times = [*(move.step.at for move in moves[1:]), end]
    world.begin()
    for move, next_time in zip(moves, next_times, strict=True):
        step = move.step._replace(id=world.next_chosen_id())
        if move.message is not None:
            world.catch_up(step.at)
            message = _counterpart(world, move, next_time if step.kind == "deliver" else end)
            if message is None:
                continue
            step = step._replace(detail=message.id)
        world.play(step._replace(at=max(step.at, world.time)))
    if world.stable_since is None:
        world.choose("wait", detail="due", at=end)


def _counterpart(world: World, move: Move, until: float) -> Message | None:
    """Return the message that is most like the move's own; if there is none, wait for one, but not past `until`."""
    original = move.message
    assert original is not None
    shape = shape_of(original.value)
    messages = world.messages if move.is_repeat else world.flying
    while world.violation is None:
        candidates = [
            one
            for one in messages.values()
            if one.source == original.source
            and one.target == original.target
            and applies(world, move.step._replace(detail=one.id))
        ]
        if candidates:
            candidates.sort(key=lambda one: (abs(one.due - move.due), one.id[-1] != original.id[-1]))
            return next((one for one in candidates if shape_of(one.value) == shape), candidates[0])
        if not world.advance_inevitably(until):
            break
    return None


def cut_time(best: Callable[[], World], attempt: Attempt) -> None:
    """Try cuts of the `best` run so far, the boldest first, until none succeeds."""
    before = None
    while best() is not before:
        before = best()
        while _try_in_turn(attempt, chain(_cuts_with_loss(best()), _tails(best()))):
            pass
        _try_in_turn(attempt, _cuts(best(), 0, 0))  # the time before the first move
        _cut_windows(best, attempt)
        _cut_single_moves(best, attempt)


def _try_in_turn(attempt: Attempt, cuts: Iterable[list[Move]]) -> bool:
    """Play the cuts until one succeeds; return whether one did."""
    return any(attempt(cut) for cut in cuts)


def _tails(world: World) -> Iterator[list[Move]]:
    """Yield ever more of the last moves, at the start of the run."""
    last = len(world.script) - 1
    kept = 0
    while kept < last:
        yield from _cuts(world, 0, last - kept)
        kept += 1 + int(kept * _TAIL_GROWTH)


def _cut_windows(best: Callable[[], World], attempt: Attempt) -> None:
    """Cut out each half of the run's time, then each quarter, and so on. The last comes first, since it moves less."""
    tried = set()
    windows = 2
    while windows <= len(best().script):
        width = best().script[-1].at / windows
        for window in reversed(range(windows)):
            world = best()
            times = [step.at for step in world.script[:-1]]
            start = bisect_left(times, window * width)
            end = bisect_left(times, (window + 1) * width)
            if (len(world.steps), start, end) not in tried:
                tried.add((len(world.steps), start, end))
                _try_in_turn(attempt, _cuts(world, start, end))
        windows *= 2


def _cut_single_moves(best: Callable[[], World], attempt: Attempt) -> None:
    """Cut out each move, and the time before it."""
    for index in reversed(range(len(best().script))):
        for end in (index + 1, index):
            if end < len(best().script):
                _try_in_turn(attempt, _cuts(best(), index, end))


def _cuts(world: World, start: int, end: int) -> Iterator[list[Move]]:
    """Yield the run without a range of its moves, and with the later ones at various times, the earliest first."""
    moves = moves_of(world)
    since = moves[start - 1].step.at if start else 0.0
    for shift in _shifts(world, since, moves[end].step):
        yield [*moves[:start], *(_earlier(move, shift, since) for move in moves[end:])]
    if start < end:
        yield [*moves[:start], *moves[end:]]


def _cuts_with_loss(world: World) -> Iterator[list[Move]]:
    """Yield the last moves at the start of the run, followed by the loss of one message.

    A failure may wait long for one message to win a race against another. Losing the other has that effect at any time.
    """
    *moves, last = moves_of(world)
    if not moves or "lose_message" not in world.network.allowed:
        return
    since = moves[-1].step
    later = (message for message in world.messages.values() if message.due >= since.at)
    by_link = {(message.source, message.target): message for message in later}
    drop = NetworkStep(since.id, since.at, "drop")
    for kept in range(1, min(len(moves), _MAX_KEPT) + 1):
        for shift in _shifts(world, 0.0, moves[-kept].step)[: _EARLIEST + 1]:
            for message in by_link.values():
                tail = [*moves[-kept:], Move(drop, message, since.at), last]
                yield [_earlier(move, shift, 0.0) for move in tail]


def _shifts(world: World, earliest: float, step: NetworkStep) -> list[float]:
    """Return by how many seconds to move a step, but not before `earliest`; the largest first.

    Protocols are periodic, so a step should keep its distance from the automatic step that it follows.
    """
    before = [one for one in world.steps if one.automatic and one.id < step.id and one.at >= earliest]
    gap = step.at - earliest
    shifts = [gap, gap / 2]
    if before:
        anchor = before[-1]
        similar = [one.at for one in before if (one.kind, one.member) == (anchor.kind, anchor.member)]
        chosen = [*similar[:_EARLIEST], similar[len(similar) // 2], *similar[-_LATEST:]]
        shifts += [anchor.at - at for at in chosen]
    return sorted({shift for shift in shifts if shift > 2 * _MARGIN}, reverse=True)


def _earlier(move: Move, shift: float, since: float) -> Move:
    """Return a move after a cut of `shift` seconds at the time `since`. An older message keeps its due time."""
    seconds = shift - _MARGIN
    due = min(move.due, max(since, move.due - seconds))
    return move._replace(step=move.step._replace(at=move.step.at - seconds), due=due)
