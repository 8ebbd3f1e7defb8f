"""Traces: record the messages between the processes of a sandbox."""

from typing import Annotated

from superlearner.arsenal.access import caller_access, visible_to
from superlearner.arsenal.operation import DURATION, AwaitedCluster, Field, Result, operation
from superlearner.arsenal.results.process_rows import PROCESS_ERRORS, Process
from superlearner.arsenal.results.rows import SANDBOX, OneSandbox
from superlearner.errors import InvalidSpec, NoTrace, TooManyTraces
from superlearner.otp.lowlevel import MAX_DURATION, MAX_EVENTS
from superlearner.otp.tracing import Trace, TraceEvent

_TRACE = SANDBOX + "/traces/{trace}"


class NewTrace(OneSandbox):
    """The messages to record."""

    duration: Annotated[float, DURATION] = Field(
        60.0, ge=0.01, le=MAX_DURATION, description="Maximum duration in seconds."
    )
    limit: int = Field(1000, ge=1, le=MAX_EVENTS, description="Maximum number of events.")
    only: list[Annotated[str, Process]] = Field(
        default_factory=list,
        max_length=100,
        description="Names or pids: record only messages from or to these processes; empty: all messages.",
    )


class Begun(Result):
    """A running trace."""

    id: str
    trace: str = Field(description="The trace id, unique within the sandbox.")


@operation(
    "POST",
    f"{SANDBOX}/traces",
    access="operate",
    timeout=30.0,
    errors=[*PROCESS_ERRORS, InvalidSpec, TooManyTraces],
    creates=_TRACE,
)
async def start_trace(cluster: AwaitedCluster, params: NewTrace) -> Begun:
    """Start recording the messages between the processes of a sandbox.

    The trace stops after its duration, at its event limit, or when the sandbox's OS process exits. A sandbox keeps 8
    traces; a new one replaces the oldest finished trace.
    """
    only = params.only or None
    id = await cluster.sandbox(params.id).start_trace(params.duration, params.limit, only)
    return Begun(id=params.id, trace=id)


class OneTrace(OneSandbox):
    """One trace."""

    trace: str = Field(description="The trace id.", min_length=1, max_length=40)


class TraceQuery(OneTrace):
    """The requested part of a trace."""

    since: int = Field(
        0, ge=0, le=2**53, description="Skip this many events: `next` of the previous response."
    )
    limit: int = Field(1000, ge=1, le=MAX_EVENTS, description="Maximum number of events.")


class TraceTold(Result):
    """A trace as recorded so far. Sorted by `clock`, causes come before their effects."""

    id: str
    trace: str
    running: bool = Field(description="Whether it is still recording.")
    began: float = Field(description="Unix time in seconds.")
    ends: float = Field(description="When the trace stops or stopped, as Unix time in seconds.")
    limit: int
    total: int = Field(description="Total number of events.")
    next: int = Field(description="Pass it as `since` to get the next events.")
    events: list[TraceEvent]
    text: str = Field(description="The events as text, one per line.")


@operation("GET", _TRACE, access="read", timeout=30.0, errors=[*PROCESS_ERRORS, NoTrace])
async def read_trace(cluster: AwaitedCluster, params: TraceQuery) -> TraceTold:
    """Return the events of a trace, as JSON and as text; the trace continues."""
    taken = await cluster.sandbox(params.id).read_trace(params.trace, params.since)
    return _result(params, taken, params.since, params.limit)


@operation("DELETE", _TRACE, access="operate", timeout=30.0, errors=[*PROCESS_ERRORS, NoTrace])
async def stop_trace(cluster: AwaitedCluster, params: OneTrace) -> TraceTold:
    """Stop a trace and delete it; returns all its events."""
    return _result(params, await cluster.sandbox(params.id).stop_trace(params.trace), 0, MAX_EVENTS)


def _result(params: OneTrace, taken: Trace, since: int, limit: int) -> TraceTold:
    shown = visible_to(caller_access.get(), list(taken.events[:limit]))
    return TraceTold(
        id=params.id,
        trace=taken.id,
        running=taken.running,
        began=taken.began,
        ends=taken.ends,
        limit=taken.limit,
        total=taken.total,
        next=since + len(shown),
        events=shown,
        text="".join(f"{_line(event, taken.began)}\n" for event in shown),
    )


def _line(event: TraceEvent, began: float) -> str:
    """Format one event as a line.

    >>> print(_line(TraceEvent("send", 3, "<a.b.2>", "<a.b.3>", "cast", "'go'", 7, 10.5), 10.0))
       +0.500 s  [3] <a.b.2> sends to <a.b.3>: cast 'go' (7)
    """
    does = "sends to" if event.kind == "send" else "takes from"
    what = f"{event.form} {event.message} ({event.id})"
    return f"{event.at - began:+9.3f} s  [{event.clock}] {event.pid} {does} {event.peer}: {what}"
