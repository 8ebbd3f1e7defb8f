"""Finds the step after which a run that violates a liveness property made no more progress."""

from collections.abc import Callable, Hashable, Iterable, Iterator

from superlearner.core.checking.protocol_trace import Frame, ProtocolTrace

#: A part of the state, and what identifies its value.
Part = tuple[Hashable, Hashable]
NO_HELP = "Timers or messages remain, but they did not help before the deadline."
STILL_CHANGING = "The members' state kept changing, but did not meet the requirement by the deadline."


def last_progress(trace: ProtocolTrace, variables_after: Callable[[int], Iterable[Part]]) -> int:
    """Return the last step that gave a part of the state a value that it never had before.

    The parts are the members' rows in the picture, or else their variables. A part that is still changing in the second
    half of the wait for liveness, such as a timer's counter, has not led anywhere, and does not count. A restart
    does, since what it has lost may be what the run waits for.

    A frame has only shortened texts of the variables, so `variables_after` is asked for them, with ascending steps.
    """
    frames = trace.frames
    waiting_since = max((frame.at for frame in frames if frame.kind == "stabilize"), default=0.0)
    halfway = (waiting_since + frames[-1].at) / 2

    seen = set()
    last_new: dict[Hashable, int] = {}
    for index, frame in enumerate(frames):
        for part, value in list(_pictured(frame, trace.members)) or variables_after(index):
            if (part, value) not in seen:
                seen.add((part, value))
                last_new[part] = index
    restarts = [index for index, frame in enumerate(frames) if frame.kind == "restart"]
    return max((index for index in (*last_new.values(), *restarts) if frames[index].at <= halfway), default=0)


def changes_after(trace: ProtocolTrace, step: int) -> bool:
    """Return whether a later picture shows something new, so that the run may be slow rather than stuck."""
    parts = [set(_pictured(frame, trace.members)) for frame in trace.frames]
    seen: set[Part] = set().union(*parts[: step + 1])
    return any(later - seen for later in parts[step + 1 :])


def _pictured(frame: Frame, members: tuple[str, ...]) -> Iterator[Part]:
    rows = [row for row in frame.picture or () if row.label in members]
    for row in rows:
        yield (row.label, None), row.note
        for column, cell in row.cells.items():
            yield (row.label, column), repr(cell)


def stall_sentence(step: int, *, idle: bool) -> str:
    """Say where progress has stopped; `idle` if the run has no timer and no message left.

    >>> stall_sentence(4, idle=True)
    'Progress stopped at step 4. No timer is set and no message is in flight, so nothing more can happen.'
    """
    stopped = f"Progress stopped at step {step}." if step else "There was no progress after the start."
    if idle:
        return f"{stopped} No timer is set and no message is in flight, so nothing more can happen."
    return f"{stopped} {NO_HELP}"
