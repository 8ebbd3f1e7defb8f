"""Processes in the results of operations."""

from collections.abc import Iterator
from typing import Any

from superlearner.arsenal.operation import Field, Result
from superlearner.arsenal.results.rows import SANDBOX, OneSandbox
from superlearner.core.info import ProcessInfo, SandboxInfo
from superlearner.errors import (
    CallTimeout,
    NoConnection,
    NoProcess,
    NoSandbox,
    Overloaded,
    ProcessDied,
    SandboxFailed,
    StaleEpoch,
)

#: The paths of the operations on `OneProcess` and `OneSupervisor`.
PROCESS = SANDBOX + "/processes/{process}"
SUPERVISOR = SANDBOX + "/supervisors/{supervisor}"
#: Errors that any request to a process may raise.
PROCESS_ERRORS = (
    NoProcess,
    NoSandbox,
    SandboxFailed,
    NoConnection,
    StaleEpoch,
    CallTimeout,
    ProcessDied,
    Overloaded,
)

Process = Field(description="A registered name, or a pid.", min_length=1, max_length=300)


class OneProcess(OneSandbox):
    """One process of one sandbox."""

    process: str = Process


class OneSupervisor(OneSandbox):
    """One supervisor of one sandbox."""

    supervisor: str = Field(
        description='The name of a supervisor ("root" for an unnamed root), or its pid.',
        min_length=1,
        max_length=300,
    )


class ProcessDetails(Result):
    """More details of a process."""

    path: list[str] | None = Field(
        description="Its path in the tree, as child ids from the root; null for a spawned process."
    )
    current: str | None = Field(description="The handler that is running.")
    links: list[str] = Field(description="The pids that it is linked to.")
    monitors: list[str] = Field(description="The pids that it monitors.")
    children: list[str] = Field(description="The ids of its children, for a supervisor.")


class _ProcessFields(Result):
    """The common fields of lists and trees."""

    id: str = Field(description="Its child id.")
    pid: str | None = Field(description="Null for a child that is not running.")
    name: str | None = Field(description="The name it is registered under.")
    type: str = Field(description='"worker", "supervisor" or "task".')
    status: str
    behaviour: str = Field(description="The class or function that it runs.")
    restarts: int = Field(description="Number of restarts.")
    mailbox: int = Field(description="Number of waiting messages.")
    messages: int = Field(description="Number of handled messages.")
    strategy: str | None = Field(description="The restart strategy; supervisors only.")
    max_restarts: int | None = Field(description="Restarts allowed within max_seconds; supervisors only.")
    max_seconds: float | None = Field(description="The period for max_restarts; supervisors only.")
    paused: bool | None = Field(description="Whether a supervisor is paused: it restarts nothing.")


def _fields(info: ProcessInfo) -> dict[str, Any]:
    own = {"messages": info.handled, "paused": info.paused if info.type == "supervisor" else None}
    return {name: own[name] if name in own else getattr(info, name) for name in _ProcessFields.model_fields}


class ProcessRow(_ProcessFields):
    """One process."""

    node: str | None
    sandbox: str
    epoch: int = Field(description="The sandbox's epoch.")
    details: ProcessDetails | None = Field(description="Present only if requested.")

    @classmethod
    def of(cls, sandbox: SandboxInfo, info: ProcessInfo, *, details: bool = False) -> ProcessRow:
        """Return the row of a process."""
        return cls(**fields_of(sandbox, info), details=details_of(info) if details else None)


def fields_of(sandbox: SandboxInfo, info: ProcessInfo) -> dict[str, Any]:
    """Return the values of a `ProcessRow`, without its details."""
    return {"node": sandbox.node, "sandbox": sandbox.id, "epoch": sandbox.epoch, **_fields(info)}


def details_of(info: ProcessInfo) -> ProcessDetails:
    """Return the details of a process."""
    return ProcessDetails(
        path=None if info.path is None else list(info.path),
        current=info.current,
        links=list(info.links),
        monitors=list(info.monitors),
        children=[child.id for child in info.children],
    )


class TreeNode(_ProcessFields):
    """A process with all processes below it."""

    children: list[TreeNode]

    @classmethod
    def of(cls, info: ProcessInfo) -> TreeNode:
        """Return a tree."""
        return cls(**_fields(info), children=[cls.of(child) for child in info.children])

    def walk(self) -> Iterator[TreeNode]:
        """Yield this node and all nodes below it, parents first."""
        yield self
        for child in self.children:
            yield from child.walk()
