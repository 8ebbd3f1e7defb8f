"""What a failed finale can say about its cause: crashes, backlog, handler times, and the machine's load."""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from operator import attrgetter
from statistics import fmean, median

from superlearner.core.checking.protocol_trace import EffectKind, Frame, ProtocolTrace, TracedMessage
from superlearner.core.checking.step_kinds import STEP_KINDS
from superlearner.core.info import NodeInfo
from superlearner.teaching.definition.check import Trace
from superlearner.views.text.numbers import count, percent, seconds, shorten

#: A machine is overloaded if its processors are busy for this percentage of the time.
_OVERLOADED = 90
#: The most characters of a quoted message.
_MAX_MESSAGE = 60
#: Seconds after which a handler that has not returned is reported.
_STUCK = 1.0
_ADVICE = "Look for needless messages and slow handlers."


class MachineLoad:
    """Measures how busy this machine's processors are, and how much of that is the cluster's work."""

    def __init__(self) -> None:
        self._first = self._last = _processor_times()
        self._used_by_nodes: list[float] = []

    def sample(self, nodes: Iterable[NodeInfo]) -> None:
        """Extend the measurement until now."""
        self._last = _processor_times()
        self._used_by_nodes.append(sum(node.cpu or 0 for node in nodes))

    def _percentages(self) -> tuple[float, float] | None:
        """Return how much of the processors' time all programs have used, and how much the nodes."""
        idle, total = (last - first for first, last in zip(self._first, self._last, strict=True))
        return (100 * (1 - idle / total), fmean(self._used_by_nodes)) if total else None

    def is_overloaded(self) -> bool:
        """Return whether the machine was overloaded."""
        return max(self._percentages() or [0]) >= _OVERLOADED

    def sentence(self) -> str:
        """Say whether the machine was overloaded."""
        percentages = self._percentages()
        return describe_load(*percentages) if percentages else "Not measured."


def _processor_times() -> tuple[float, float]:
    """Return the seconds for which the processors have been idle, and those in all states."""
    import psutil  # the static site, which imports this module, does not have it

    times = psutil.cpu_times()
    return times.idle + getattr(times, "iowait", 0), sum(times)


def describe_load(busy: float, nodes: float) -> str:
    """Judge the percentages of the processors' time that all programs, and the cluster's nodes, have used."""
    if nodes >= _OVERLOADED > busy:  # a container's share of a larger machine
        return f"Overloaded: the cluster used {percent(nodes)} of the CPUs that it may use. {_ADVICE}"
    measured = f"the CPUs were {percent(busy)} busy, and the cluster used {percent(min(nodes, busy))}."
    if busy < _OVERLOADED:
        return f"Not overloaded: {measured}"
    if nodes < busy / 2:
        return (
            f"Overloaded, mostly by other programs: {measured} That can delay correct code too. Close them, and run "
            "the finale again."
        )
    return f"Overloaded, mostly by the cluster: {measured} {_ADVICE}"


def evidence(trace: ProtocolTrace, killed: Collection[str], load: MachineLoad | None) -> Trace:
    """Return the evidence for a verdict. `killed` names the members that the finale has killed itself."""
    findings = {
        "Crashes": " ".join(_crashes(trace, killed)) or "None, apart from the finale's own faults.",
        "Names": _unknown_names(trace),
        "Backlog": f"{_backlog(trace)} {_mailboxes(trace)}".rstrip(),
        "Handlers": " ".join([*_unfinished_work(trace), *_handler_times(trace)]) or "None has run.",
        "Machine": load.sentence() if load else "",
    }
    start = trace.frames[0].at
    heading = (
        f"Evidence (the steps of the first {start:.1f} s are no longer recorded)" if start else "Evidence"
    )
    return Trace(heading, [(None, name, finding) for name, finding in findings.items() if finding])


def _errors(trace: ProtocolTrace, kind: EffectKind) -> list[tuple[Frame, str]]:
    """Return the last line of each error of a kind, with its step."""
    return [
        (frame, effect.text.splitlines()[-1])
        for frame in trace.frames
        for effect in frame.effects
        if effect.kind == kind
    ]


def _unknown_names(trace: ProtocolTrace) -> str:
    lost = _errors(trace, "misaddressed")
    if not lost:
        return ""
    frame, text = lost[0]
    return f"{count(len(lost), 'message')} could not be sent, {_first_in(frame)}: {text}"


def _first_in(frame: Frame) -> str:
    return f"the first on {frame.member or 'a member'} at {frame.at:.1f} s"


def _crashes(trace: ProtocolTrace, killed: Collection[str]) -> Iterator[str]:
    errors = _errors(trace, "error")
    if trace.violation is not None:
        yield f"{trace.violation.message.rstrip('.')}."
    elif errors:
        frame, error = errors[0]
        yield f"{count(len(errors), 'error')}, {_first_in(frame)}: {error.rstrip('.')}."

    deaths = Counter(frame.member for frame in trace.frames if frame.kind == "kill")
    for name, times in (deaths - Counter(killed)).items():
        yield f"The OS process of {name} died {count(times, 'time')} without being killed by the finale."


@dataclass
class _Queue:
    """The messages on their way to one member, by source and id, with the times at which they were sent."""

    member: str
    waiting: dict[tuple[str, str], float]
    peak: int = 0
    longest_wait: float = 0.0

    def add(self, message: TracedMessage, at: float) -> None:
        self.waiting[message.source, message.id] = at
        self.peak = max(self.peak, len(self.waiting))

    def deliver(self, message: TracedMessage, at: float) -> None:
        """Remove a message. A real link keeps its order, so the older ones from the same source are lost."""
        key = message.source, message.id
        if key not in self.waiting:
            return
        self.longest_wait = max(self.longest_wait, at - self.waiting[key])
        for source, id in list(self.waiting):
            if source == message.source:
                del self.waiting[source, id]
            if id == message.id:
                break

    def forget(self, sources: Collection[str]) -> None:
        self.waiting = {key: at for key, at in self.waiting.items() if key[0] not in sources}


def _queues(trace: ProtocolTrace) -> list[_Queue]:
    """Follow the messages to each member. One that a fault or a crash holds up says nothing about the load."""
    names = (*trace.members, *trace.clients)
    queues = {name: _Queue(name, {}) for name in names}
    messages: dict[str, TracedMessage] = {}
    down: set[str] = set()
    groups: tuple[tuple[str, ...], ...] = ()

    def cut_off_from(target: str) -> set[str]:
        if target in down:
            return set(names)
        return down.union(*(group for group in groups if target not in group))

    for frame in trace.frames:
        if frame.kind == "restart":
            down.discard(frame.member)
        elif STEP_KINDS[frame.kind].subject == "links":
            groups = frame.groups
        stopped = _stopped_in(frame)
        down |= stopped
        if stopped or frame.kind == "partition":
            for name, queue in queues.items():
                queue.forget(cut_off_from(name))

        if frame.kind == "deliver" and frame.message in messages:
            queues[frame.member].deliver(messages[frame.message], frame.at)
        for message in frame.sent:
            if message.source not in cut_off_from(message.target) and message.id not in frame.lost:
                messages[message.id] = message
                queues[message.target].add(message, frame.at + (frame.duration or 0))

    for queue in queues.values():
        ages = (trace.frames[-1].at - sent for sent in queue.waiting.values())
        queue.longest_wait = max([queue.longest_wait, *ages])
    return list(queues.values())


def _stopped_in(frame: Frame) -> set[str]:
    """Return the members that have been killed, have crashed or have exited in a step."""
    return {name for name, variables in frame.variables.items() if variables is None}


def _backlog(trace: ProtocolTrace) -> str:
    queues = _queues(trace)
    fullest = max(queues, key=attrgetter("peak"))
    if not fullest.peak:
        return "No messages were sent to a running member."
    slowest = max(queues, key=attrgetter("longest_wait"))
    return (
        f"Up to {count(fullest.peak, 'message')} waited for {fullest.member}, and {len(fullest.waiting)} at the end. "
        f"The longest wait was {seconds(slowest.longest_wait)}, for {slowest.member}."
    )


def _mailboxes(trace: ProtocolTrace) -> str:
    """Describe the messages that had arrived, but waited for an async handler to return."""
    fullest = max(trace.frames, key=attrgetter("queued"))
    if not fullest.queued:
        return ""
    return (
        f"After arriving, up to {count(fullest.queued, 'message')} waited in the mailbox of {fullest.member}, "
        "while a handler awaited something."
    )


def _handler_times(trace: ProtocolTrace) -> Iterator[str]:
    """Say how long the members' handlers took. Their steps also include the work of background tasks."""
    handlers = [one for one in trace.handlers if one.member in trace.members and one.duration is not None]
    if handlers:
        times = [one.duration or 0 for one in handlers]
        slowest = max(handlers, key=lambda one: one.duration or 0)
        yield (
            f"{count(len(times), 'call')} took a median of {seconds(median(times))}, including any await. The slowest "
            f"took {seconds(max(times))}: {slowest.member} was handling {shorten(slowest.message, _MAX_MESSAGE)}."
        )

    steps = [frame for frame in trace.frames if frame.member in trace.members and frame.duration]
    if steps:
        longest = max(steps, key=lambda frame: frame.duration or 0)
        yield f"The longest step, which ends at an await, took {seconds(longest.duration or 0)} on {longest.member}."


def _unfinished_work(trace: ProtocolTrace) -> Iterator[str]:
    """Name the handler, or else the step, in which each running member is stuck."""
    end = trace.frames[-1].at
    handlers = {one.member: one for one in trace.handlers}
    steps = {frame.member: frame for frame in trace.frames}
    for name in trace.members:
        handler = handlers.get(name)
        step = steps.get(name)
        if handler and handler.duration is None:
            began = handler.at
            work = f"was handling {shorten(handler.message, _MAX_MESSAGE)}"
        elif step and step.duration is None and step.kind != "kill":
            began = step.at
            work = "was starting" if step.kind == "restart" else "was running a task"
        else:
            continue
        if end - began > _STUCK:
            yield f"At {began:.1f} s {name} {work}, and had not finished {end - began:.1f} s later."
