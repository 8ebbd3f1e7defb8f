"""Runs the tasks of steps on Dask. Bytes go in and out, so that the scheduler loads none of the user's code."""

from collections.abc import Mapping
from concurrent.futures import CancelledError

from distributed import Client, Future, KilledWorker, Scheduler

from superlearner.cluster.dask_compat import tasks as dask_tasks
from superlearner.cluster.dask_compat.results import result_of
from superlearner.cluster.dask_compat.spans import own_span
from superlearner.core.durability.steps import TaskOrder, TaskOutcome
from superlearner.sandbox.actors.steps.task import killed_workers, run_task
from superlearner.sandbox.payloads.payload import dumps_error


class DaskWorkers:
    """Implements `superlearner.cluster.control.held_tasks.Workers` with the control plane's `client`."""

    def __init__(self, scheduler: Scheduler, client: Client) -> None:
        self._scheduler = scheduler
        self._client = client

    def submit(self, sandbox: str, order: TaskOrder) -> _DaskFuture:
        """Start a task."""
        with own_span(self._scheduler):
            future = self._client.submit(
                _Step(order.work),
                key=order.id,
                retries=order.retries,
                priority=order.priority,
                resources=order.resources or None,
            )
        return _DaskFuture(self._scheduler, future)

    def can_run(self, resources: Mapping[str, float]) -> bool:
        """Return whether any worker has these resources."""
        return dask_tasks.has_resources(self._scheduler, resources)


class _Step:
    """The function of a task. Its work is no argument, since Dask logs those of a task that fails."""

    def __init__(self, work: bytes) -> None:
        self._work = work

    def __call__(self) -> bytes:
        outcome = run_task(self._work)
        if outcome.is_error:
            raise StepRaised(outcome.body)  # so that Dask retries it
        return outcome.body


class StepRaised(Exception):
    """Carries the serialised exception of a task, and keeps it out of the worker's log."""

    def __str__(self) -> str:
        return "see cluster.failed_calls()"

    def __repr__(self) -> str:
        return f"StepRaised({str(self)!r})"


class _DaskFuture:
    def __init__(self, scheduler: Scheduler, future: Future[bytes]) -> None:
        self._scheduler = scheduler
        self._future = future

    async def wait(self) -> int:
        await self._future.exception()
        return dask_tasks.result_size(self._scheduler, self._future.key)

    async def outcome(self) -> TaskOutcome | None:
        try:
            return TaskOutcome(is_error=False, body=await result_of(self._future))
        except CancelledError:  # as by ``client.restart()``
            return None
        except StepRaised as raised:
            return TaskOutcome(is_error=True, body=raised.args[0])
        except KilledWorker as killed:
            return killed_workers(killed.allowed_failures + 1)
        except Exception as error:  # Dask's own, such as a timeout without workers
            # As text, since a sandbox would have to import Dask to load it.
            failure = RuntimeError(f"Dask could not run the task: {type(error).__name__}: {error}")
            return TaskOutcome(is_error=True, body=dumps_error(failure))

    def release(self) -> None:
        self._future.release()
