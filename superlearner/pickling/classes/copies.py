"""Chooses among the copies of a class, in a process that is not a sandbox and does not define the class itself.

cloudpickle gives a Dask worker one copy of a class for each program, with that program's settings. An actor's reply
names only the definition. So it gets the copy that its task was given, or else a copy of the program that submitted the
task. If there is none yet, superlearner's unpickler creates one, which that program's class fills when it arrives.

If the program cannot be determined, the reply gets the copy that reached the worker last, which with several clients
may be another program's. That happens in a thread that a task has started. Unless the task was given the class, it
also happens in a coroutine task, a fire-and-forget task, and a task submitted by a task.

A worker can also have a class twice: from a module that it has imported, and as a copy, if a program has passed that
module to ``cloudpickle.register_pickle_by_value``. A reply then gets the imported class, unless its task was given
the copy. So it may not match the class in a later task, just like a value that Dask has pickled by reference.

If a function has created more than 100 classes of one name, a task's copies of them match an actor's replies only
once the program has exchanged one of them with an actor.
"""

import threading
from collections.abc import Callable, Hashable
from contextvars import ContextVar
from typing import Any, Literal, NamedTuple, Protocol
from weakref import WeakKeyDictionary

from superlearner._util.interrupts import locked

#: ``"own"``: a program's class, as cloudpickle delivered it. ``"reply"``: created for an actor's reply.
#: ``"lent"``: a program's class that also stands for the class of replies, in tasks that were not given it.
Role = Literal["own", "reply", "lent"]
#: Stands for the program that runs in this process.
THIS_PROGRAM = "this"


class Task(Protocol):
    """A running Dask task."""

    key: Any
    #: Differs each time that Dask runs it.
    run_id: int
    #: The ids of the recordings during which it was submitted.
    recordings: tuple[str, ...]

    def given(self, candidates: list[type]) -> type | None:
        """Return the candidate that the task's function, arguments or inputs contain."""

    def program(self) -> str | None:
        """Return the program that submitted the task; None if that is unknown."""


class Origin(NamedTuple):
    """Where a copy comes from."""

    #: None if it is unknown.
    program: str | None
    role: Role
    #: Orders a program's classes of one definition: rerunning a cell gives a higher number.
    serial: int = 0

    def is_rerun_of(self, other: Origin) -> bool:
        """Return whether this copy's class has replaced the other's in their program."""
        return self.program is not None and self.program == other.program and self.serial > other.serial

    def suits(self, program: str | None) -> bool:
        """Return whether the copy may serve a program, as it is not known to belong to another one."""
        return program in (None, THIS_PROGRAM) or self.program in (program, None, THIS_PROGRAM)


class ClassIndex:
    """Classes by a key, for several threads. It keeps none of them alive."""

    def __init__(self) -> None:
        self._classes: dict[Hashable, WeakKeyDictionary[type, None]] = {}
        self._prune_at = 0
        self._lock = threading.RLock()

    def add(self, key: Hashable, cls: type) -> None:
        """Record a class as the latest with a key."""
        locked(self._lock, lambda: self._add(key, cls))

    def _add(self, key: Hashable, cls: type) -> None:
        if len(self._classes) > self._prune_at:
            self._classes = {other: same for other, same in self._classes.items() if same}
            self._prune_at = 2 * len(self._classes)
        same = self._classes.setdefault(key, WeakKeyDictionary())
        same.pop(cls, None)
        same[cls] = None

    def discard(self, key: Hashable, cls: type) -> None:
        locked(self._lock, lambda: self._classes[key].pop(cls, None) if key in self._classes else None)

    def of(self, key: Hashable) -> list[type]:
        """Return the classes with a key, the latest first."""
        if key not in self._classes:
            return []
        references = locked(self._lock, lambda: self._classes[key].keyrefs() if key in self._classes else [])
        found = (reference() for reference in reversed(references))
        return [cls for cls in found if cls is not None]


class Copies:
    """The copies in one process, by the id of their definition. It keeps none of them alive."""

    def __init__(self) -> None:
        self.origins: WeakKeyDictionary[type, Origin] = WeakKeyDictionary()
        self._by_id = ClassIndex()

    def add(self, id: Hashable, cls: type, origin: Origin) -> None:
        """Record a copy as the latest of its definition."""
        self.origins[cls] = origin  # before another thread can find the copy
        self._by_id.add(id, cls)

    def of(self, id: Hashable) -> list[type]:
        """Return the copies of a definition, the latest first."""
        return self._by_id.of(id)

    def of_program(self, id: Hashable, program: str | None) -> list[type]:
        """Return the copies that may serve a program: first its own, from the newest to the oldest."""
        suitable = [cls for cls in self.of(id) if self.origins[cls].suits(program)]
        own = [cls for cls in suitable if program is not None and self.origins[cls].program == program]
        own.sort(key=lambda cls: self.origins[cls].serial, reverse=True)
        return own + [cls for cls in suitable if cls not in own]

    def lend(self, id: Hashable, program: str | None) -> type | None:
        """Return the copy for a program's replies, if there is one."""
        cls = next(iter(self.of_program(id, program)), None)
        if cls is not None and self.origins[cls].role == "own":
            self.origins[cls] = self.origins[cls]._replace(role="lent")
        return cls


#: The task whose reply is being unpickled, possibly by the thread of its connection.
task_in_context: ContextVar[Task | None] = ContextVar("superlearner_task", default=None)
#: Only in a Dask worker: finds the task that is calling, and stores it in `task_in_context`.
find_task: Callable[[], Task | None] | None = None


def current_task() -> Task | None:
    """Return the Dask task that is calling; work that it starts on an event loop afterwards belongs to it too."""
    return None if find_task is None else find_task()


def current_program() -> str | None:
    """Return the program for which the caller works; None if that is unknown."""
    if find_task is None:
        return THIS_PROGRAM
    task = find_task()
    return None if task is None else task.program()
