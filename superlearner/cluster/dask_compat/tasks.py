"""Tells `superlearner.pickling.classes.copies` which classes a running task was given, and by which program."""

from __future__ import annotations

import asyncio
import threading
import uuid
import warnings
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, suppress
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import cloudpickle

from superlearner import setting
from superlearner.cluster.dask_compat.features import STEPS, TASK_INPUTS, TASK_RUNS, TASK_SUBMITTERS
from superlearner.cluster.dask_compat.servers import add_handlers
from superlearner.pickling.classes import cloudpickle_hook
from superlearner.pickling.classes import copies as class_copies

if TYPE_CHECKING:
    from distributed import Scheduler, Worker

_SUBMITTER_OP = "superlearner_submitter"
_RECORDINGS = "superlearner_recordings"
_UUID_LENGTH = 36
#: Begins the id of a client that a task has opened; it works for the program of that task, which is unknown.
_WORKER_CLIENT = "Client-worker-"
#: False in a worker of another Dask cluster, whose scheduler would log the question as an error.
_scheduler_knows_submitters = False


def install_in_client() -> None:
    """Annotate the classes in this process's tasks. The process may be a worker of another Dask cluster."""
    from distributed import get_worker

    cloudpickle_hook.install()
    with suppress(ValueError):
        get_worker()
        _follow_tasks()


def install_on_scheduler(scheduler: Scheduler) -> None:
    """Pass on the annotations of the classes in tasks, and tell workers who submitted a task."""

    def submitter(key: Any) -> str | None:
        return _submitter(scheduler, key)

    cloudpickle_hook.install()
    add_handlers(scheduler, rpc={_SUBMITTER_OP: submitter}, stream={})


def install_on_worker() -> None:
    """Follow the tasks of a worker whose scheduler has run `install_on_scheduler`."""
    global _scheduler_knows_submitters  # noqa: PLW0603 - set once for the whole OS process
    _scheduler_knows_submitters = True
    _follow_tasks()


def submitted_during(recording: str) -> AbstractContextManager[None]:
    """Return a context whose tasks have this id among their ``recordings``."""
    import dask

    # Dataframes warn that they ignore annotations, but the client adds this one when it submits their tasks.
    warnings.filterwarnings("ignore", rf"Dask annotations \{{'{_RECORDINGS}': \([^)]*\)\}} detected")
    return dask.annotate(**{_RECORDINGS: (*dask.get_annotations().get(_RECORDINGS, ()), recording)})


def worker_of_run(scheduler: Scheduler, key: Any, run_id: int) -> str | None:
    """Return the address of the worker that is executing this run of a task; None if the run is over."""
    task = scheduler.tasks.get(key) if TASK_RUNS.available else None
    if task is None or task.processing_on is None or task.run_id != run_id:
        return None
    return str(task.processing_on.address)


def result_size(scheduler: Scheduler, key: Any) -> int:
    """Return the bytes of a task's result; 0 if it has none."""
    task = scheduler.tasks.get(key) if STEPS.available else None
    return 0 if task is None else max(0, int(task.nbytes))


def has_resources(scheduler: Scheduler, resources: Mapping[str, float]) -> bool:
    """Return whether any one worker has these resources."""
    return not STEPS.available or any(
        all(worker.resources.get(name, 0) >= amount for name, amount in resources.items())
        for worker in scheduler.workers.values()
    )


def has_worker(scheduler: Scheduler, address: str) -> bool:
    """Return whether a worker still belongs to the cluster."""
    return address in scheduler.workers


def _follow_tasks() -> None:
    """From now on, choose the classes of an actor's reply by the task that has called it."""
    cloudpickle_hook.install()
    if class_copies.find_task is None:
        cloudpickle_hook.note_earlier_copies()
    class_copies.find_task = _find_task if TASK_INPUTS.available else lambda: None


def _submitter(scheduler: Scheduler, key: Any) -> str | None:
    """Return the program that wants the result of a task, or of a task that depends on it."""
    if not TASK_SUBMITTERS.available or key not in scheduler.tasks:
        return None
    pending = [scheduler.tasks[key]]
    seen = set(pending)
    while pending:
        task = pending.pop()
        for client in task.who_wants or ():
            name = client.client_key
            if name in scheduler.client_comms and not name.startswith(_WORKER_CLIENT):
                with suppress(ValueError):
                    return cloudpickle_hook.program_of(uuid.UUID(name[-_UUID_LENGTH:]))
        unseen = task.dependents - seen
        seen |= unseen
        pending += unseen
    return None


def _find_task() -> class_copies.Task | None:
    from distributed import get_worker

    known = class_copies.task_in_context.get()
    try:
        worker = get_worker()
    except ValueError:
        return known
    key = _running_key(worker)
    if key is None or (isinstance(known, RunningTask) and known.key == key):
        return known
    task = RunningTask(worker, key)
    class_copies.task_in_context.set(task)
    return task


def _running_key(worker: Worker) -> Any:
    """Return the key of the task that this thread or coroutine runs; None if there is none."""
    from distributed.worker import thread_state

    if not _on_loop_of(worker):
        return getattr(thread_state, "key", None)
    coroutine = asyncio.current_task()
    name = None if coroutine is None else coroutine.get_name()
    return next((task.key for task in worker.state.executing if name == f"execute({task.key!r})"), None)


def _on_loop_of(worker: Worker) -> bool:
    return threading.get_ident() == worker.thread_id


class RunningTask:
    """A task on this worker. It is inspected once, if a reply contains a class that is pickled by value."""

    def __init__(self, worker: Worker, key: Any) -> None:
        self._worker = worker
        self.key = key
        state = worker.state.tasks.get(key)
        self.run_id: int = getattr(state, "run_id", 0)
        annotations = getattr(state, "annotations", None) or {}
        self.recordings: tuple[str, ...] = tuple(annotations.get(_RECORDINGS, ()))
        self._lock = threading.RLock()
        self._classes: set[type] = set()
        self._unsearched = self._parts()
        #: Held while a thread waits for the worker's event loop, which therefore must not take it.
        self._asking = threading.Lock()
        self._asked = False
        self._program: str | None = None

    def given(self, candidates: list[type]) -> type | None:
        """Return the candidate that the task's function, arguments or inputs contain."""
        with self._lock:
            while self._classes.isdisjoint(candidates):
                part = next(self._unsearched, self)
                if part is self:
                    return None
                self._classes |= _classes_in(part)
            return next(cls for cls in candidates if cls in self._classes)

    def program(self) -> str | None:
        """Ask the scheduler which program submitted the task. A coroutine cannot wait for that, and gets None."""
        if not _scheduler_knows_submitters or _on_loop_of(self._worker):
            return self._program
        with self._asking:
            if not self._asked:
                self._asked = True
                asking = asyncio.run_coroutine_threadsafe(self._ask(), self._worker.loop.asyncio_loop)
                with suppress(Exception):  # the scheduler is unreachable
                    self._program = asking.result(setting.get("connect-timeout"))
            return self._program

    async def _ask(self) -> Any:
        return await getattr(self._worker.scheduler, _SUBMITTER_OP)(key=self.key)

    def _parts(self) -> Iterator[Any]:
        """Yield the function with its arguments, and then the inputs, which may be large."""
        with suppress(KeyError):  # the task has finished
            task = self._worker.state.tasks[self.key]
            yield task.run_spec
            for dependency in list(task.dependencies):
                yield self._worker.data.get(dependency.key)


def _classes_in(value: Any) -> set[type]:
    """Return the classes that a value's pickle would contain; no array is copied."""
    found: set[type] = set()

    class Collector(cloudpickle.Pickler):
        def reducer_override(self, obj: Any) -> Any:
            if issubclass(type(obj), type):
                found.add(obj)
            return super().reducer_override(obj)

    nowhere = SimpleNamespace(write=lambda _: None)
    with suppress(Exception):  # an input need not be picklable
        Collector(nowhere, 5, buffer_callback=lambda _: False).dump(value)
    return found
