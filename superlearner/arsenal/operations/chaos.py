"""Chaos: inject real faults. Each is recorded before it takes effect; lasting faults can be reverted."""

from functools import reduce
from math import inf
from operator import or_
from typing import Annotated, Any, Literal

from pydantic import create_model

from superlearner.arsenal.json_output import as_json
from superlearner.arsenal.operation import DURATION, AwaitedCluster, Field, Params, Result, operation
from superlearner.arsenal.operations.cluster import NoParams
from superlearner.core.fault_kinds import DURATIONS, FAULTS, RANGES
from superlearner.core.link_faults import FaultRecord
from superlearner.errors import (
    InvalidSpec,
    NoConnection,
    NoFault,
    NoProcess,
    NoSandbox,
    SandboxDown,
    SandboxFailed,
    UnknownNode,
    Unsupported,
)

#: Maximum duration of a schedule in seconds; an operation may take 600 s.
MAX_DURATION = 500.0

_Name = Annotated[str, Field(min_length=1, max_length=63)]
_End = Annotated[
    _Name, Field(description='A node, "scheduler", "client" (all clients), or "*" for all other endpoints.')
]
#: The JSON types of the faults' arguments.
_TYPES: dict[str, Any] = {
    "target": Annotated[
        str, Field(min_length=3, max_length=200, pattern=r"^[^/]+/.+$", description='"sandbox/process".')
    ],
    "reason": Annotated[str, Field(max_length=200, description='"kill" cannot be trapped.')],
    "id": _Name,
    "node": _Name,
    "a": _End,
    "b": _End,
    "groups": Annotated[
        list[Annotated[list[_End], Field(max_length=1000)]], Field(min_length=1, max_length=100)
    ],
    "sandboxes": Annotated[bool, Field(description="Also freeze the OS processes of its sandboxes.")],
    "one_way": Annotated[bool, Field(description="Affect only traffic from `a` to `b`.")],
    "seed": Annotated[int, Field(ge=0, lt=2**31)],
    **{
        name: Annotated[
            float, Field(ge=low, le=None if high == inf else high, description=f"Must be {wanted}.")
        ]
        for name, (low, high, wanted) in RANGES.items()
    },
}
_Seconds = Annotated[
    float | None, Field(ge=0, description="Duration in seconds; null: until the fault is reverted.")
]


def _one_of(**descriptions: str) -> Any:
    """Return the union of the models of some faults, which their ``kind`` tells apart."""
    models = []
    for kind, description in descriptions.items():
        fields: dict[str, Any] = {"kind": (Literal[kind], ...)}
        for name, one in FAULTS[kind].signature.parameters.items():
            default = ... if one.default is one.empty else one.default
            annotation: Any = _Seconds if default is None else _TYPES[name]
            fields[name] = (Annotated[annotation, DURATION] if name in DURATIONS else annotation, default)
        models.append(
            create_model(kind.title().replace("_", ""), __base__=Params, __doc__=description, **fields)
        )
    return reduce(or_, models)


Kill: Any = _one_of(
    kill_process="Kill one process of a sandbox; its supervisor handles the exit.",
    kill_sandbox="Kill the OS process of a sandbox with SIGKILL; its node handles the exit.",
    kill_node="Kill a node's worker process with SIGKILL, along with everything that runs on it.",
    kill_scheduler="Kill the scheduler process with SIGKILL. All nodes die with it; everything is restored from disk.",
)
Lasting: Any = _one_of(
    pause_node="Freeze a node's worker process: it does not respond, but its connections stay open.",
    pause_sandbox="Freeze the OS process of a sandbox.",
    hold="Delay the migrations and failovers of a sandbox for up to `seconds`.",
    partition="Cut all links between groups of endpoints; unlisted nodes form one more group.",
    cut="Cut a link: connections stay open, but no message arrives.",
    delay="Delay every message.",
    slow="Limit the bandwidth of a link.",
    drop="Drop each message with a given probability; a dropped message breaks its connection.",
    flap="Alternately cut and restore a link.",
)
_WRONG = (InvalidSpec, UnknownNode, NoSandbox, Unsupported)


def record(fault: Any) -> FaultRecord:
    """Return the record of a fault returned by ``cluster.chaos``, with JSON values."""
    return FaultRecord(fault.id, fault.kind, as_json(fault.detail, "the fault"), fault.at)


class Faults(Result):
    """The active faults, oldest first."""

    faults: list[FaultRecord]


@operation("GET", "/distributed/chaos/faults", access="read", timeout=30.0)
async def list_faults(cluster: AwaitedCluster, params: NoParams) -> Faults:
    """List the active faults."""
    return Faults(faults=[record(fault) for fault in await cluster.chaos.faults()])


class OneFault(Params):
    """One fault."""

    id: str = Field(min_length=1, max_length=100, description='The fault id, such as "cut-3".')


class FaultResult(Result):
    """One fault."""

    fault: FaultRecord


@operation("GET", "/distributed/chaos/faults/{id}", access="read", timeout=30.0, errors=[NoFault])
async def get_fault(cluster: AwaitedCluster, params: OneFault) -> FaultResult:
    """Return one active fault."""
    for fault in await cluster.chaos.faults():
        if fault.id == params.id:
            return FaultResult(fault=record(fault))
    raise NoFault(params.id)


class NewFault(Params):
    """A fault to inject."""

    fault: Lasting = Field(discriminator="kind")


class InjectedFault(FaultResult):
    """An active fault."""

    id: str


@operation(
    "POST",
    "/distributed/chaos/faults",
    access="admin",
    timeout=60.0,
    dangerous=True,
    creates="/distributed/chaos/faults/{id}",
    errors=[*_WRONG, NoConnection],
)
async def inject_fault(cluster: AwaitedCluster, params: NewFault) -> InjectedFault:
    """Inject a fault that lasts until it is reverted or healed; returns once it is active.

    Pause a node or a sandbox, hold a failover, cut, delay, throttle or flap a link, or drop its messages. Link faults
    work in clusters started by superlearner, and in clusters whose processes use ``faulty+tls://``.
    """
    given = params.fault.model_dump(exclude={"kind"})
    fault = record(await getattr(cluster.chaos, params.fault.kind)(**given))
    return InjectedFault(id=fault.id, fault=fault)


class NewKill(Params):
    """The target to kill."""

    kill: Kill = Field(discriminator="kind")


class Killed(Result):
    """The target that was killed."""

    kind: str
    pid: int | None = Field(description="The pid of the killed OS process, if known.")


@operation(
    "POST",
    "/distributed/chaos/kills",
    access="admin",
    timeout=120.0,
    dangerous=True,
    errors=[*_WRONG, NoProcess, SandboxDown, SandboxFailed, NoConnection],
)
async def kill(cluster: AwaitedCluster, params: NewKill) -> Killed:
    """Kill a process, a sandbox, a node or the scheduler; returns once the exit is detected.

    The target recovers as it would from a real crash: through its supervisor, its node, the control plane, or the
    guardian of a local cluster.
    """
    given = params.kill.model_dump(exclude={"kind"})
    pid = await getattr(cluster.chaos, params.kill.kind)(**given)
    known = params.kill.kind in ("kill_sandbox", "kill_node")
    return Killed(kind=params.kill.kind, pid=pid if known else None)


@operation("DELETE", "/distributed/chaos/faults/{id}", access="operate", timeout=60.0, errors=[NoFault])
async def revert_fault(cluster: AwaitedCluster, params: OneFault) -> None:
    """Revert one fault; returns once it is no longer active."""
    for fault in await cluster.chaos.faults():
        if fault.id == params.id and await fault.revert():
            return
    raise NoFault(params.id)


class Healed(Result):
    """The reverted faults."""

    healed: list[str] = Field(description="The ids of the reverted faults.")


@operation("POST", "/distributed/chaos/heal", access="operate", timeout=60.0, idempotent=True)
async def heal(cluster: AwaitedCluster, params: NoParams) -> Healed:
    """Revert all faults, including those of other clients; returns once none is active."""
    return Healed(healed=await cluster.chaos.heal())


class Step(Params):
    """One fault of a schedule."""

    after: Annotated[float, DURATION] = Field(ge=0, le=MAX_DURATION, description="Seconds from the start.")
    fault: Kill | Lasting = Field(
        discriminator="kind",
        description='"any" in place of a node or sandbox selects a running one, using the seed.',
    )


class Schedule(Params):
    """Faults with their times."""

    steps: list[Step] = Field(min_length=1, max_length=200)
    seed: int = Field(
        0,
        ge=0,
        lt=2**31,
        description='Seeds the choice of each "any", and any fault that has no seed of its own.',
    )


class DoneStep(Result):
    """One executed fault."""

    after: float = Field(description="Seconds from the start.")
    kind: str
    arguments: dict[str, Any]


class Ran(Result):
    """The executed faults; all are healed."""

    done: list[DoneStep]


@operation(
    "POST",
    "/distributed/chaos/runs",
    access="admin",
    timeout=600.0,
    dangerous=True,
    errors=[*_WRONG, NoProcess, SandboxDown, SandboxFailed, NoConnection],
)
async def run_schedule(cluster: AwaitedCluster, params: Schedule) -> Ran:
    """Inject faults on a schedule, then heal them all; returns when the run is complete.

    On identical clusters, the same schedule and seed select the same targets. All faults are also healed if the run
    is interrupted.
    """
    steps = [
        (step.after, step.fault.kind, step.fault.model_dump(exclude={"kind"}, exclude_unset=True))
        for step in params.steps
    ]
    done = await cluster.chaos.run(steps, params.seed)
    return Ran(
        done=[
            DoneStep(after=after, kind=kind, arguments=as_json(arguments, "the step"))
            for after, kind, arguments in done
        ]
    )
