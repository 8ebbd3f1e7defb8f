"""Runs the learner's task of lesson 17 as Dask's workers might: again, interrupted, or overlapping with itself."""

# The public attributes of a `Connection` are those of the actor, so this module uses its private ones.
# ruff: noqa: SLF001

import asyncio
import inspect
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from typing import NamedTuple

import cloudpickle

from superlearner.core.message_reports import message_text
from superlearner.errors import NoConnection, ProcessDied
from superlearner.teaching.content.lazy_future import LazyFuture
from superlearner.teaching.content.nightly_job import (
    PATIENCE,
    Batch,
    kill_worker,
    true_totals,
    worker_holding,
)
from superlearner.teaching.grading.trial import CheckAborted

__tracebackhide__ = True
ACTOR = "takings"


class Kill(NamedTuple):
    """A step in which the actor's ``"process"`` or ``"node"`` is killed."""

    what: str

    def __str__(self):
        return f"the actor's {self.what} is killed"


class Run(NamedTuple):
    """A step in which the task of one batch runs."""

    batch: Batch
    #: Its worker dies after this many calls, unless the task makes no more than that.
    dies: int | None = None
    #: What happens between its calls: the number of calls so far, and a `Run` of the same batch or a `Kill`.
    meanwhile: tuple = ()
    #: Whether its worker dies as soon as the task has returned.
    abrupt: bool = False

    def __str__(self):
        return f"the task of {self.batch.kiosk} {self.batch.number} runs"


class WorkerDied(BaseException):
    """Ends a run of a task; the task cannot handle it."""


class Connection:
    """The actor, as one run of a task sees it. Calls are sent in order, as late as possible."""

    def __init__(self, actor, send):
        self._actor = actor
        self._send = send
        self._unsent = []
        self._lock = threading.RLock()
        self._bytes = 0

    def __getattr__(self, name):
        if callable(getattr(self._actor, name)):
            return partial(self._call, name)
        self._flush()
        return self._send(f".{name}", lambda: getattr(self._actor, name))

    def _call(self, name, /, *args, **kwargs):
        shown = [*map(message_text, args), *(f"{key}={message_text(value)}" for key, value in kwargs.items())]
        sent = cloudpickle.dumps((args, kwargs))  # as they are now
        args, kwargs = cloudpickle.loads(sent)
        future = ActorFuture(
            self, f"{name}({', '.join(shown)})", partial(getattr(self._actor, name), *args, **kwargs)
        )
        with self._lock:
            self._bytes += len(sent)
            self._unsent.append(future)
        return future

    def _flush(self, until=lambda: False):
        with self._lock:
            while self._unsent and not until():
                future = self._unsent.pop(0)
                if future.set_running_or_notify_cancel():
                    try:
                        future.set_result(
                            self._send(future._text, lambda one=future: one._method().result(PATIENCE))
                        )
                    except Exception as error:
                        future.set_exception(error)


class ActorFuture(LazyFuture):
    """The future of a call, which is sent once the task waits for it in any way, or for a later one."""

    def __init__(self, connection, text, method):
        super().__init__(connection._flush)
        self._text = text
        self._method = method


def call_task(task, batch, takings):
    """Call a task. As on a worker, an async one gets an event loop."""
    result = task(batch, takings)
    if inspect.iscoroutine(result):
        with ThreadPoolExecutor(1) as thread:
            thread.submit(asyncio.run, result).result()


class Job:
    """The learner's actor and task. Records what happens as trace rows, and as calls in the replay."""

    def __init__(self, trial):
        self.trial = trial
        self.cluster = trial.cluster
        self.name = trial.sandbox(ACTOR).id
        existing = {info.id for info in self.cluster.sandboxes()}
        prepared = trial.run(trial.given, self.cluster, self.name, timeout=PATIENCE)
        if not isinstance(prepared, tuple | list) or len(prepared) != 2 or not callable(prepared[1]):
            raise CheckAborted("prepare must return a pair: the actor and the task function.")
        if self.name not in [info.id for info in self.cluster.sandboxes()]:
            actor = prepared[0]
            if hasattr(type(actor), "__sandbox__") and actor.__sandbox__().id not in existing:
                self.cluster.destroy_sandbox(actor)  # or the next check would find its name taken
            raise CheckAborted(
                "prepare must create the actor with cluster.actor, under the name that it is given."
            )
        self.actor, self.task = prepared
        self.rows = []
        trial.answers["rows"] = self.rows
        self.begun = set()
        self.runs = 0
        self.calls = 0
        self.bytes = 0

    def note(self, mark, text):
        self.rows.append((self.trial.now(), mark, text))

    def play(self, steps):
        """Play the steps; then rerun each task that never finished, as Dask would."""
        finished = {}
        for step in steps:
            if isinstance(step, Kill):
                self.kill(step)
            else:
                finished[step.batch] = self.run(step) or finished.get(step.batch)
        for batch in (batch for batch, done in finished.items() if not done):
            self.run(Run(batch))
        self.verify(finished)

    def kill(self, step):
        self.note("✕", f"{step}, and the actor restarts".capitalize())
        if step.what == "node":
            self.cluster.chaos.kill_node(self.cluster.sandbox(self.name).info().node)
        else:
            self.cluster.chaos.kill_sandbox(self.name)
        self.cluster.sleep(10)

    def run(self, step, worker="task"):
        """Run the task once; return whether it finished."""
        self.runs += 1
        name = f"Run {self.runs}"
        sent = 0
        batch = step.batch

        def send(text, call):
            nonlocal sent
            if sent == step.dies:
                raise WorkerDied
            for other in (other for after, other in step.meanwhile if after == sent):
                if isinstance(other, Kill):
                    self.kill(other)
                else:
                    self.run(other, "overlapping task")
            sent += 1
            self.calls += 1
            began = self.trial.now()
            reply = "an exception"
            try:
                value = call()
                reply = message_text(value)
                return value
            finally:
                self.trial.show_call(worker, ACTOR, text, reply, began)
                self.note("→", f"{name} calls {text}, and the actor replies {reply}")

        sales = ", ".join(f"{show} {price}" for show, price in batch.sales)
        self.note("·", f"{name} begins: the task of kiosk {batch.kiosk}, number {batch.number} ({sales})")
        self.begun.add((batch.kiosk, batch.number))
        if not self.begun.issuperset((batch.kiosk, number) for number in range(1, batch.number)):
            self.note("", "(out of order: a lower-numbered batch of this kiosk has not started yet)")
        connection = Connection(self.actor, send)
        task = cloudpickle.loads(cloudpickle.dumps(self.task))  # as on a new worker, with its own globals
        with suppress(WorkerDied):
            self.trial.run(call_task, task, batch, connection, timeout=PATIENCE, returns=False)
            if step.abrupt and connection._unsent:
                unsent = ", ".join(future._text for future in connection._unsent)
                self.note("✕", f"{name} returns, and its worker dies before it has sent {unsent}")
            else:
                connection._flush()
                self.note("·", f"{name} returns")
            self.bytes += connection._bytes
            return True
        self.note("✕", f"{name} dies with its worker, before its next call")
        return False

    def totals(self):
        totals = self.actor.totals().result(PATIENCE)
        if not isinstance(totals, dict):
            raise CheckAborted(
                f"totals() must return a dict that maps shows to takings, but returned {totals!r}."
            )
        return totals

    def verify(self, batches):
        began = self.trial.now()
        totals = self.totals()
        expected = true_totals(batches)
        call = self.trial.show_call("the check", ACTOR, "totals()", message_text(totals), began)
        self.trial.answers |= {"calls": self.calls / self.runs, "bytes": self.bytes // self.runs}
        # A show without sales may be listed or not.
        if {show: total for show, total in totals.items() if total} != expected:
            self.trial.answers |= {"totals": dict(totals), "expected": expected, "call": call}

    def on_dask(self, batches):
        """Report double counting. Other mistakes show here only by chance, so the simulated runs judge them."""
        expected = true_totals(batches)
        self.runs = len(batches)
        with self.cluster.get_client() as client:
            futures = [client.submit(self.task, batch, self.actor, pure=False) for batch in batches]
            self.trial.run(client.gather, futures, timeout=PATIENCE)
            if self.totals() != expected:
                return
            self.note("·", f"{len(batches)} tasks have run on Dask, and the totals are exact")
            try:
                kill_worker(self.cluster, worker_holding(self.cluster, futures[0]))
                self.trial.run(client.gather, futures, timeout=PATIENCE)
                totals = self.totals()
            except NoConnection, ProcessDied:  # the actor is not durable, and was on that worker
                return
        self.note("✕", "A worker is killed, and Dask reruns its tasks")
        if sum(totals.values()) > sum(expected.values()):
            self.verify(batches)
