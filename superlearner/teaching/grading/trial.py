"""Runs the learner's solution and records what happens.

Its processes run in dedicated sandboxes, on a cluster or locally, which are destroyed afterwards, so they can always be
killed. Exceptions become part of the observation; they never reach the notebook's cell.
"""

import asyncio
import contextlib
import threading
from collections.abc import Callable, Coroutine, Iterator, Mapping
from typing import Any

from superlearner._util.durations import Duration, in_seconds, optional_timeout
from superlearner.cluster.client.output import sandbox_output
from superlearner.core.checking.operations import Operation
from superlearner.core.childspec import ChildSpec, SupervisorSpec
from superlearner.core.history import Event
from superlearner.errors import CallTimeout, NoProcess, NoSandbox, StartFailed, SuperlearnerError
from superlearner.otp.lowlevel import Finding, misuse_observers
from superlearner.teaching.definition.check import AbortCode, Exercise, Observation, Raised, Step
from superlearner.teaching.grading.comparable import comparable, short
from superlearner.teaching.grading.kernel_history import own_labels
from superlearner.teaching.grading.learner_traceback import line_at, line_of_error, line_of_event
from superlearner.teaching.grading.recorder import EVENTS_TIMEOUT, MAIN, ClusterRecorder, traced
from superlearner.views.stage.option_notes import option_notes

#: Seconds that one step may take before it times out.
STEP_TIMEOUT = 5.0
#: Virtual seconds in which the last events of a run arrive.
_LAST_EVENTS = 0.1
#: Seconds between two attempts of a call.
_RETRY_DELAY = 1.0
#: Seconds that the learner's processes have to shut down.
SHUTDOWN = 0.5
#: The exit reasons of the clean-up after a run.
_SHUTDOWN_REASONS = ("shutdown", "destroyed")
#: Prefixes of the kinds of event that background work reports at any time, also during that clean-up.
_BACKGROUND_EVENTS = (
    "misuse",
    "slow_call",
    "alert_",
    "checkpoint_",
    "stale_",
    "state_",
    "sandbox_unresponsive",
    "sandbox_responsive",
)


class CheckAborted(Exception):
    """Aborts a script whose remaining steps would be pointless; the message tells the learner why."""

    code: AbortCode | None = None


def timed_out(what: str, seconds: float | None = None) -> CheckAborted:
    """Return the exception for learner's code that does not respond in time."""
    limit = STEP_TIMEOUT if seconds is None else seconds
    return CheckAborted(f"{what} within {limit:g} s. Does a loop or a wait in your code never end?")


class Trial:
    """Runs the learner's solution for a check's script, and records everything that happens.

    A process is addressed by its name, or as ``"bank/teller"`` in a sandbox that was started under a name. For anything
    else, use the cluster: ``trial.cluster.drain(...)``, ``trial.cluster.chaos.pause_node(...)``.

    >>> def script(trial):
    ...     trial.start(trial.given)
    ...     trial.call("hall", ("buy", "A7"), "first")
    ...     trial.kill("hall")
    ...     trial.call("hall", ("buy", "A7"), "after the kill")
    """

    def __init__(self, given: Any, manager: Any, id: str, record: ClusterRecorder) -> None:
        #: The learner's solution.
        self.given = given
        #: The cluster on which it runs, or a local manager.
        self.cluster = manager
        self.answers: dict[str, Any] = {}
        #: The learner's line that raised first in a function that was run here.
        self.line = ""
        #: The error of an action that `later` has run. It may be why a step then gets no reply.
        self.failed_action: Raised | None = None
        #: What was printed in a simulation of the script's own.
        self.output = ""
        #: What the script has found in such a simulation; see `Observation`.
        self.findings: list[Finding] = []
        self._met_breakpoint = False
        self._id = id
        self._record = record
        self._started: list[str] = []
        #: The names of the processes that run the learner's class.
        self._own: list[str] = []
        self._before = 0
        self._background: list[asyncio.Task[None]] = []
        self._faults_before = {fault.id for fault in manager.chaos.faults()}

    def start(self, app: Any, name: str = "", *, case: bool = False, **options: Any) -> Any:
        """Start an application in a sandbox of its own and return that; the options are `Cluster.create_sandbox`'s.

        With `case`, the named sandbox holds a test case of its own, so the replay of a failure in it shows no other.
        """
        if case and name:
            self._record.run.cases.add(name)
        id = f"{self._id}-{name}" if name else self._id
        with contextlib.suppress(NoSandbox):  # left behind by a killed kernel
            self.cluster.destroy_sandbox(id)
        self._started.append(id)
        self._own = own_processes(app, self.given)
        self._before = len(self._record.events)
        self._record.run.notes.update(option_notes(id, app, options))
        options = {"start_timeout": STEP_TIMEOUT, "shutdown": SHUTDOWN} | own_labels(options, self._id)
        if self._record.replayable:
            options = traced(options)
        return self.cluster.create_sandbox(id, app, **options)

    def sandbox(self, name: str = "") -> Any:
        """Return the handle of a started sandbox."""
        return self.cluster.sandbox(f"{self._id}-{name}" if name else self._id)

    def explored(self) -> Any:
        """Return a context manager for the block in which an `Explore` injects faults; otherwise it does nothing."""
        return self.cluster.chaos.explored()

    def lose_answers(self, seconds: Duration, of: str = "", to: str | None = None) -> None:
        """Drop a sandbox's replies for some seconds. Requests still reach it.

        `to` is another sandbox, on another node; by default, replies to clients are dropped.
        """
        seconds = in_seconds(seconds, "seconds")
        receiver = "client" if to is None else self.sandbox(to).info().node
        fault = self.cluster.chaos.drop(self.sandbox(of).info().node, receiver, 1.0, one_way=True)

        async def heal(cluster: Any) -> None:
            for one in await cluster.chaos.faults():
                if one.id == fault.id:
                    await one.revert()

        self.later(seconds, heal)

    def later(self, seconds: Duration, act: Callable[[Any], Coroutine[Any, Any, Any]]) -> None:
        """Run `act` after a delay, concurrently with the next steps. It receives the cluster in asynchronous mode."""
        seconds = in_seconds(seconds, "seconds")
        awaited = self.cluster.awaited()

        async def wait() -> None:
            await asyncio.sleep(seconds)
            try:
                await act(awaited)
            except Exception as error:
                self.failed_action = Raised.of(error)

        async def start() -> asyncio.Task[None]:
            return asyncio.create_task(wait())

        self._background.append(self.cluster.run(start()))

    def run(
        self,
        function: Callable[..., Any],
        *args: Any,
        label: str | None = None,
        timeout: Duration | None = None,
        returns: bool = True,
    ) -> Any:
        """Call one of the learner's functions in this process, with a time limit, and return its result.

        With a `label`, an exception is recorded under it like a reply; without one, it aborts the script. A result of
        None also aborts it, as a missing ``return``, unless `returns` is false.
        """
        timeout = optional_timeout(timeout)
        from superlearner.testing.virtual.environment import redirected
        from superlearner.testing.virtual.runaway_handlers import time_limit

        def limited() -> Any:
            late = timed_out("Your code did not return", timeout or None)
            with time_limit(timeout or STEP_TIMEOUT, late), redirected(self._record.stream):
                returned = function(*args)
            if returned is None and returns:
                raise CheckAborted("Your function returned nothing. Does it end in a return?")
            return returned

        return limited() if label is None else self._record_result(label, limited)

    def call(
        self,
        target: str,
        request: Any,
        label: str | None = None,
        *,
        ends: bool = False,
        attempts: int = 1,
        probe: bool = False,
        **options: Any,
    ) -> Any:
        """Call a process, and record its reply or exception under `label`.

        With `ends`, the request makes the process exit, so this waits for its supervisor as `kill` does. With
        `attempts`, the call is retried after any error but a timeout. A `probe` only measures something for the check,
        so a replay omits it unless the verdict cites it.
        """
        box, process = self._find(target)
        options = {"timeout": STEP_TIMEOUT} | options

        def ask() -> Any:
            if attempts == 1:
                return box.call(process, request, **options)
            return self.cluster.run(self._retried(box.id, process, request, attempts, options))

        with self._probing() if probe else contextlib.nullcontext():
            answer = self._record_result(label, ask, target, _no_reply(target, request), options["timeout"])
        if ends and not isinstance(answer, Raised):
            self._settle(target)
        return answer

    def call_concurrently(
        self, target: str, requests: Mapping[str, Any], *, attempts: int = 1, **options: Any
    ) -> None:
        """Send several requests without waiting in between, and record each reply under its label, as `call` does."""
        box, process = self._find(target)
        options = {"timeout": STEP_TIMEOUT} | options

        async def ask() -> list[asyncio.Task[Any]]:
            calls = (self._retried(box.id, process, one, attempts, options) for one in requests.values())
            tasks = [asyncio.create_task(call) for call in calls]
            await asyncio.gather(*tasks, return_exceptions=True)
            return tasks

        for (label, request), task in zip(requests.items(), self.cluster.run(ask()), strict=True):
            self._record_result(label, task.result, target, _no_reply(target, request), options["timeout"])

    def cast(self, target: str, message: Any) -> None:
        """Cast a message to a process."""
        box, process = self._find(target)
        self._record_result(None, lambda: box.cast(process, message), target)

    def kill(self, target: str, reason: Any = "kill") -> None:
        """Kill a process, and wait until its supervisor has decided what to do."""
        box, process = self._find(target)
        if not isinstance(self._record_result(None, lambda: box.kill(process, reason), target), Raised):
            self._settle(target)

    def state(self, target: str, label: str) -> Any:
        """Read the state of a process."""
        box, process = self._find(target)
        return self._record_result(label, lambda: box.get_state(process), target)

    def now(self) -> float:
        """Return Unix time by the cluster's clock."""
        return self._record.now()

    def forget_output(self, containing: str = "") -> None:
        """Leave what has been printed so far out of the verdict, such as the errors of the script's own set-up.

        With `containing`, only the writes that have this text are left out.
        """
        printed = self._record.run.recording.printed
        printed[:] = [one for one in printed if containing not in one.text]

    def share_lane(self, name: str, members: str) -> None:
        """Draw the participants whose names match a pattern, such as ``"customer-*"``, in one lane of the replay."""
        self._record.run.groups[name] = members

    def show_call(self, caller: str, callee: str, request: str, reply: str, began: float) -> Operation:
        """Draw a call of the learner's code that has just returned, such as an HTTP request, and return it.

        The replay then shows such calls instead of the recorded messages.
        """
        call = Operation(caller, "call", request, began, self.now(), value=reply, subject=callee)
        self._record.add_call(call)
        return call

    def wait(self, kind: str, name: str | None = None, *, timeout: Duration = 30.0) -> Event:
        """Wait for an event of this kind that happened after the previous step began."""
        timeout = in_seconds(timeout, "timeout")
        event = self._record.wait(kind, name, since=self._before, timeout=timeout)
        if event is None:
            raise CheckAborted(
                f"The check waited {timeout:g} s for the event {kind!r}, which did not happen."
            )
        return event

    def until(self, condition: Callable[[], object], timeout: Duration = STEP_TIMEOUT) -> bool:
        """Wait for a condition that no event reports, such as a queued message; return whether it held in time."""
        timeout = in_seconds(timeout, "timeout")
        deadline = self.cluster.clock() + timeout
        never = threading.Event()
        while not condition():
            if self.cluster.clock() > deadline:
                return False
            self.cluster.wait(never, 0.01)
        return True

    def play(self, step: Step) -> None:
        """Do one step of a table."""
        match step.verb:
            case "call":
                self.call(step.target, step.message, step.label, ends=step.ends)
            case "cast":
                self.cast(step.target, step.message)
            case "kill":
                self.kill(step.target)
            case "state":
                self.state(step.target, step.label or "")

    def skip_breakpoint(self) -> bool:
        """Note that the learner's code has reached a breakpoint, at which a check never stops."""
        self._met_breakpoint = True
        return True

    def with_advice(self, output: str) -> str:
        """Return what the learner's code has printed, after an explanation if it has reached a breakpoint."""
        from superlearner.testing.virtual.breakpoints import ADVICE

        if self._met_breakpoint and ADVICE not in output:
            return f"{ADVICE}\n{output}".rstrip()
        return output

    def close(self) -> None:
        """Heal all faults, and destroy the sandboxes."""
        if self._background:
            self.cluster.run(_cancel(self._background))
        for fault in self.cluster.chaos.faults():
            if fault.id not in self._faults_before:
                fault.revert()
        for id in reversed(self._started):  # a sandbox would crash without the earlier ones that it calls
            since = len(self._record.events)
            with contextlib.suppress(NoSandbox):
                self.cluster.destroy_sandbox(id)
                # This event follows all other events of the sandbox.
                self._record.wait("sandbox_destroyed", since=since, timeout=EVENTS_TIMEOUT)

    async def _retried(
        self, id: str, process: str, request: Any, attempts: int, options: Mapping[str, Any]
    ) -> Any:
        box = self.cluster.awaited().sandbox(id)
        for _ in range(attempts - 1):
            try:
                return await box.call(process, request, **options)
            except CallTimeout:
                raise
            except SuperlearnerError:
                await asyncio.sleep(_RETRY_DELAY)
        return await box.call(process, request, **options)

    @contextlib.contextmanager
    def _probing(self) -> Iterator[None]:
        """Mark the block's call as a probe, unless it aborts the check."""
        run = self._record.run
        before = len(run.recording.messages)
        yield
        for report in run.recording.messages[before:]:
            if report.phase == "sent" and not report.source:
                run.probes[report.id] = len(self._record.calls)

    def _find(self, target: str) -> tuple[Any, str]:
        self._before = len(self._record.events)
        sandbox, _, process = target.rpartition("/")
        return self.sandbox(sandbox), process

    def _record_result(
        self,
        label: str | None,
        act: Callable[[], Any],
        target: str = "",
        asked: str = "",
        seconds: float | None = None,
    ) -> Any:
        """Run `act`, and record its result or exception under `label`.

        Raises `CheckAborted` if the process never existed or timed out; a blocked sandbox would fail later steps too.
        """
        try:
            answer = comparable(act())
        except CheckAborted:
            raise
        except CallTimeout as error:
            if target:
                raise self._hangs(target, asked or f"{target!r} did not answer", seconds) from None
            answer = self._raised(error)
        except NoProcess as error:
            name = target.rpartition("/")[2]
            known = any(event.name == name for event in self._record.events)
            # An earlier exception, other than NoProcess, may explain why the process is missing.
            raised = any(isinstance(a, Raised) and a.type != "NoProcess" for a in self.answers.values())
            if target and not known and not raised:
                raise CheckAborted(f"Nothing in your work has the name {name!r}.") from None
            answer = self._raised(error)
        except Exception as error:
            answer = self._raised(error)
        if label is not None:
            self.answers[label] = answer
        return answer

    def _raised(self, error: Exception) -> Raised:
        """Record an exception, and the learner's line that raised it first."""
        self.line = self.line or line_of_error(error, self.given)
        return Raised.of(error)

    def _hangs(self, target: str, what: str, seconds: float | None = None) -> CheckAborted:
        """Return the exception for a timeout, naming the learner's process that may have caused it."""
        if self._own and target.rpartition("/")[2] not in self._own:
            # It waits for the learner's process, or that keeps the whole sandbox busy.
            what = f"{' or '.join(map(repr, self._own))}, your {self.given.__name__}, hangs: {what}"
        error = timed_out(what, seconds)
        error.code = "no_reply"
        return error

    def _settle(self, target: str) -> None:
        """Wait until a process has exited and its supervisor has decided about that."""
        sandbox, _, process = target.rpartition("/")
        self._record.wait_until(
            lambda: any(
                (one.kind, one.name) == ("process_exited", process)
                for one in self._record.events[self._before :]
            ),
            STEP_TIMEOUT,
        )
        try:
            # A supervisor handles one message at a time, so by its reply it has handled the exit.
            self.sandbox(sandbox).which_children("root")
        except NoProcess:
            pass  # it has given up
        except CallTimeout:
            raise self._hangs(target, f"the supervisor of {process!r} did not answer") from None


def _no_reply(target: str, request: Any) -> str:
    return f"{target!r} did not answer {short(request)}"


async def _cancel(tasks: list[asyncio.Task[None]]) -> None:
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


def own_processes(app: Any, given: Any) -> list[str]:
    """Return the names of the processes in `app` that run the class `given`.

    >>> from superlearner.otp import GenServer, child, supervisor
    >>> own_processes(supervisor([child(GenServer, id="hall", name="hall")]), GenServer)
    ['hall']
    """
    if isinstance(app, SupervisorSpec):
        return [name for part in app.children for name in own_processes(part, given)]
    return [str(app.name or app.id)] if isinstance(app, ChildSpec) and app.start is given else []


def script_of(exercise: Exercise) -> Callable[[Trial], None]:
    """Return the exercise's script as a function."""
    script = exercise.script
    if callable(script):
        return script

    def play(trial: Trial) -> None:
        trial.start(trial.run(exercise.app, trial.given))
        for step in script:
            trial.play(step)

    return play


def _has_timed_out(error: StartFailed, manager: Any) -> bool:
    """Return whether a sandbox did not start in time, which only the event of its failure records."""
    failures = manager.events(kind="start_failed")
    return any((event.reason, event.reason_code) == (error.reason, "start_timed_out") for event in failures)


@sandbox_output.hidden("all")
def observe(
    script: Callable[[Trial], None],
    given: Any = None,
    manager: Any = None,
    id: str = "check",
    *,
    quick: bool = False,
) -> Observation:
    """Run `script` on the solution `given`, and return what was recorded.

    `manager` is the cluster, by default a new local manager, and `id` that of the first sandbox. `quick` is for a
    simulated cluster that will be discarded: it records only what a verdict needs, and does not clean up.
    """
    if manager is None:
        from superlearner.cluster.local.manager import LocalSandboxManager

        with LocalSandboxManager() as own:
            return observe(script, given, own, id)
    from superlearner.testing.virtual.breakpoints import skipping_breakpoints
    from superlearner.testing.virtual.runaway_handlers import NeverEnds

    crash = None
    aborted = None
    abort_code = None
    line = ""
    with ClusterRecorder(manager, id, replayable=not quick) as record, _simulated_findings() as simulated:
        trial = Trial(given, manager, id, record)
        try:
            with skipping_breakpoints(trial.skip_breakpoint):
                script(trial)
        except CheckAborted as error:
            aborted, abort_code = str(error), error.code
        except NeverEnds as error:
            aborted = str(timed_out(f"{error} did not return"))
        except StartFailed as error:
            if _has_timed_out(error, manager):
                aborted = str(timed_out("It did not finish starting"))
            else:
                crash = Raised.of(error)
        except Exception as error:
            crash = Raised.of(error)
            line = line_of_error(error, given)
        finally:
            tried = len(record.events)
            record.end_replay()
            if quick:
                manager.sleep(_LAST_EVENTS)
            else:
                trial.close()
        # After an abort, the errors that the clean-up causes in waiting callers are irrelevant.
        events = without_shutdown(without_earlier_epochs(record.events[:tried] if aborted else record.events))
        died = next((event for event in events if line_of_event(event, given)), None)
        return Observation(
            events,
            trial.answers,
            crash,
            calls=record.calls,
            aborted=aborted,
            abort_code=abort_code,
            check_error=trial.failed_action if aborted else None,
            output=trial.with_advice(trial.output or record.output),
            began=record.began,
            line=line_of_event(died, given) if died else line or trial.line,
            died=died,
            findings=(*_recorded_findings(events, given), *simulated, *trial.findings),
            run=None if quick else record.run,
        )


@contextlib.contextmanager
def _simulated_findings() -> Iterator[dict[Finding, None]]:
    """Collect the findings of the simulations that a script runs itself, which no cluster records."""
    found: dict[Finding, None] = {}
    thread = threading.get_ident()

    def add(finding: Finding) -> None:
        if threading.get_ident() == thread:
            found[finding] = None

    misuse_observers.append(add)
    try:
        yield found
    finally:
        misuse_observers.remove(add)


def _recorded_findings(events: tuple[Event, ...], given: Any) -> Iterator[Finding]:
    for event in events:
        if event.kind == "misuse":
            place = {name: event.detail[name] for name in ("file", "number", "function")}
            yield Finding(event.detail["text"], line_at(given, **place), **place)


def without_earlier_epochs(events: tuple[Event, ...]) -> tuple[Event, ...]:
    """Return `events` without those of an earlier sandbox that had the same id: its last ones may come late.

    >>> late, created = Event("process_exited", name="a", epoch=1), Event("sandbox_created", sandbox=MAIN, epoch=2)
    >>> without_earlier_epochs((late, created, late)) == (created,)
    True
    """
    first: dict[str | None, int] = {}
    for event in events:
        if event.kind == "sandbox_created" and event.epoch is not None:
            first.setdefault(event.sandbox, event.epoch)
    return tuple(
        event for event in events if event.epoch is None or event.epoch >= first.get(event.sandbox or MAIN, 0)
    )


def without_shutdown(events: tuple[Event, ...]) -> tuple[Event, ...]:
    """Return `events` without the orderly shutdown that ends every run.

    Alerts, checkpoints and cluster-wide events may be reported during the shutdown, and are kept.

    >>> died, ended = Event("process_exited", name="a", reason="killed"), Event("process_exited", reason="shutdown")
    >>> late = Event("alert_resolved", sandbox="main", reason="It answers again.")
    >>> [event.reason for event in without_shutdown((ended, died, ended, late, Event("sandbox_destroyed")))]
    ['shutdown', 'killed', 'It answers again.']
    >>> [event.kind for event in without_shutdown((ended, Event("checkpoint_stored", sandbox="main")))]
    ['checkpoint_stored']
    """
    kept: list[Event] = []
    over = True
    for event in reversed(events):
        if over and (event.reason in _SHUTDOWN_REASONS or event.kind == "sandbox_destroyed"):
            continue
        if (event.name or event.sandbox) and not event.kind.startswith(_BACKGROUND_EVENTS):
            over = False
        kept.append(event)
    return tuple(reversed(kept))
