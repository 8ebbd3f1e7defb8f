"""Plays a scenario once, on a fresh simulated cluster, with the faults of one plan."""

import contextvars
import inspect
import io
import math
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, ExitStack
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from superlearner._util.cpython_compat.event_loops import running_loop
from superlearner._util.garbage import gc_paused
from superlearner.cluster.client.connection.observer import observed_by
from superlearner.core.checking.fault_plans import Boundary, Plan, PlannedFault
from superlearner.testing.exploration.boundaries import BoundaryWatcher, Injected, Observation
from superlearner.testing.exploration.injector import Injector
from superlearner.testing.exploration.read_only import checked
from superlearner.testing.exploration.tracing import TracedCluster
from superlearner.testing.failure import Failure
from superlearner.testing.guard import SimulatorFailed
from superlearner.testing.virtual.cluster import Simulation, VirtualCluster, VirtualSession
from superlearner.testing.virtual.dates import simulated_dates
from superlearner.testing.virtual.environment import SimulatedEnvironment, entered
from superlearner.testing.virtual.host_loop import FREE_READINGS, POLL_TIME
from superlearner.testing.virtual.interrupts import between_steps
from superlearner.testing.virtual.patches import exclusive
from superlearner.testing.virtual.runaway_handlers import LIMIT, NeverEnds, handlers, time_limit
from superlearner.testing.virtual.world import World

#: The virtual time at which each scenario starts, whether or not a recording was set up before.
_START = 0.2
#: After this many steps without any virtual time passing, the scenario is taken to be in a livelock.
_MOST_STEPS_AT_ONCE = 200_000
#: Virtual seconds in which the last reports reach a recording.
_FLUSH_TIME = 0.3
#: Sets up a recording of a run's cluster.
Recorder = Callable[[Any], AbstractContextManager[object]]


class NeverFinishes(BaseException):
    """The scenario has exceeded its limit in virtual time. It bypasses ``except Exception``."""


class CannotSimulate(BaseException):
    """The code in a sandbox has done something that only a real cluster can run, so the run proves nothing."""


@dataclass(frozen=True)
class Scenario:
    """A test function, and all else that its runs have in common."""

    function: Callable[[Any], Any]
    nodes: Mapping[str, dict[str, str]]
    seed: int
    #: Virtual seconds that a run may take.
    timeout: float


@dataclass
class Run:
    """What happened in one run."""

    plan: Plan
    failure: Failure | None = None
    #: What the scenario has printed.
    output: str = ""
    #: Describes each stored call, timer and step that has failed.
    failed_calls: list[str] = field(default_factory=list)
    #: Virtual seconds that it took.
    duration: float = 0.0
    #: Whether it entered ``cluster.chaos.explored()``.
    entered: bool = False
    #: What the recorder's ``with`` has returned.
    recording: Any = None
    injected: list[Injected] = field(default_factory=list)
    boundaries: list[Boundary] = field(default_factory=list)
    observations: list[Observation] = field(default_factory=list)


def play(
    scenario: Scenario,
    plan: Plan,
    selected: Callable[[PlannedFault], bool] | None = None,
    recorder: Recorder | None = None,
) -> Run:
    """Run a scenario. With `selected`, list the boundaries after the plan's last fault with such faults.

    The garbage collector waits for the end of the run: it can destroy unnamed actors, so its timing would matter.
    Raises `CannotSimulate` even if the scenario has caught the error behind it.
    """
    with exclusive, gc_paused():
        return contextvars.copy_context().run(_play, scenario, plan, selected, recorder)


def _play(
    scenario: Scenario, plan: Plan, selected: Callable[[PlannedFault], bool] | None, recorder: Recorder | None
) -> Run:
    run = Run(plan)
    output = io.StringIO()
    with ExitStack() as stack:
        let_interrupt_through = stack.enter_context(between_steps())
        stack.enter_context(observed_by(None))
        stack.enter_context(time_limit(LIMIT))

        simulation = _BoundedSimulation(scenario, let_interrupt_through)
        world = simulation.world
        changed: list[str] = []
        world.check_read_only = partial(checked, changed)
        world.scenario = SimulatedEnvironment(output, simulation, world.began, str(scenario.seed))
        world.failed_calls = run.failed_calls
        stack.enter_context(simulated_dates())
        stack.enter_context(entered(world.scenario))
        stack.callback(world.end)

        manager = VirtualCluster if recorder is None else TracedCluster
        cluster = manager.of(VirtualSession(simulation, asynchronous=False, quiet=True))
        if recorder is not None:
            run.recording = stack.enter_context(recorder(cluster))
        injector = Injector(simulation, list(scenario.nodes))
        watcher = BoundaryWatcher(world, injector, plan, selected)
        block = _ExploredBlock(simulation, watcher, injector)
        world.explored_block = block

        simulation.block(_START - world.time.now)
        try:
            _call(scenario.function, cluster, simulation)
        except SimulatorFailed:
            raise
        except BaseException as error:
            if isinstance(error, KeyboardInterrupt) and not isinstance(error, NeverEnds):
                raise
            run.failure = Failure.of(error)
        world.guard.check()  # the scenario may have caught it

        if changed:
            advice = "A crash may lose that change: remove the change, or the decorator."
            run.failure = Failure.of(
                AssertionError(f"{changed[0]} is read-only, but changed the state. {advice}")
            )
        _check_supported(world, run)

        world.watcher = None
        world.failed_calls = None
        run.output = output.getvalue()
        run.duration = world.time.now - _START
        run.entered = block.entered
        run.injected = list(watcher.injected)
        run.boundaries = list(watcher.boundaries)
        run.observations = watcher.observations
        if recorder is not None:
            simulation.flush()
    return run


def _check_supported(world: World, run: Run) -> None:
    """Raise `CannotSimulate` if the run has done something that needs a real cluster."""
    if run.failure is not None:
        world.note_error(run.failure.summary)
    if world.unsupported is not None:
        raise CannotSimulate(world.unsupported)


def _call(function: Callable[[Any], Any], cluster: VirtualCluster, simulation: _BoundedSimulation) -> None:
    """Call a scenario; an async one runs on the client's loop, as it does with a real cluster."""
    is_async = inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(type(function).__call__)
    if not is_async:
        result = function(cluster)
        if not inspect.iscoroutine(result):
            return
        result.close()  # such as from a lambda around an async function

    task = simulation.loop.create_task(function(cluster.awaited()))
    try:
        simulation.play(math.inf, task.done)
    except NeverFinishes as error:
        raise error.with_traceback(Failure.waiting_at(task.get_coro())) from None
    task.result()


class _BoundedSimulation(Simulation):
    """A simulation that ends a scenario which takes too long; it is also the scenario's clock."""

    def __init__(self, scenario: Scenario, let_interrupt_through: Callable[[], None]) -> None:
        super().__init__(dict(scenario.nodes), World(scenario.seed, repeatable=True))
        self._timeout = scenario.timeout
        self._let_interrupt_through = let_interrupt_through
        #: What has ended the run. It is raised again if the scenario catches it.
        self._end: BaseException | None = None
        #: How often the clock was read without waiting, and when last.
        self._readings = 0
        self._read_at = 0.0
        #: The loop that runs this interpreter, as in a notebook.
        self._outer = running_loop()

    def play(self, seconds: float, done: Callable[[], bool]) -> bool:
        """Advance time by up to `seconds`, until `done` returns True; return whether it did."""
        if self._end is not None:
            raise self._end
        try:
            with self.world.guard:
                return self._play_until(self.world.time.now + seconds, done)
        except (NeverFinishes, SimulatorFailed, KeyboardInterrupt) as error:
            self._end = error
            raise

    def _play_until(self, until: float, done: Callable[[], bool]) -> bool:
        time = self.world.time
        deadline = _START + self._timeout
        guard = self.world.guard
        step = time.step
        let_interrupt_through = self._let_interrupt_through
        stopped = handlers.stopped
        until = min(until, deadline)
        instant = time.now
        steps = 0  # at this instant
        while not done():
            if not step(until):
                if until < deadline:
                    return False
                raise NeverFinishes(
                    f"The scenario has not finished after {self._timeout:g} s of virtual time."
                )

            let_interrupt_through()
            if guard.failure is not None:
                raise guard.failure
            if stopped:
                raise NeverEnds(stopped.pop())
            if self._end is not None:  # within the step
                raise self._end
            if self.world.unsupported is not None:
                raise CannotSimulate

            steps += 1
            if time.now != instant:
                instant = time.now
                steps = 0
            elif steps > _MOST_STEPS_AT_ONCE:
                raise NeverFinishes(
                    "The scenario is in a livelock: code keeps running, but no virtual time passes."
                )
        return True

    def play_within(self, seconds: float, done: Callable[[], bool]) -> None:
        """`play` on behalf of the scenario, even if that is a task of the client's loop."""
        with self.loop.suspended():
            self.play(seconds, done)

    def flush(self) -> None:
        """Let the last reports reach a recording."""
        if self._end is None:
            self._timeout = math.inf
            self.block(_FLUSH_TIME)

    def read(self) -> float:
        """Return the time for the `time` module; polling advances it, so that busy-waits terminate."""
        self._readings = self._readings + 1 if self._read_at == self.world.time.now else 0
        if self._readings > FREE_READINGS and running_loop() in (self._outer, self.loop):
            self.block(POLL_TIME)
        self._read_at = self.world.time.now
        return self._read_at

    def block(self, seconds: float) -> None:
        """Let virtual time pass."""
        self.play_within(seconds, lambda: False)


class _ExploredBlock:
    """``cluster.chaos.explored()``: faults strike only inside, and the cluster has recovered when it is left."""

    def __init__(self, simulation: _BoundedSimulation, watcher: BoundaryWatcher, injector: Injector) -> None:
        self._simulation = simulation
        self._watcher = watcher
        self._injector = injector
        self._depth = 0
        #: How many of the injected faults have been healed.
        self._healed = 0
        self.entered = False

    def __enter__(self) -> None:
        self._depth += 1
        if self._depth == 1:
            world = self._simulation.world
            self.entered = True
            world.watcher = self._watcher
            self._watcher.start(list(world.hosts))

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._depth -= 1
        simulation = self._simulation
        watcher = self._watcher
        if self._depth or simulation.world.ended:
            return
        simulation.world.watcher = None
        if kind is None:
            watcher.mark("the explored block ends")
        with simulation.loop.suspended():
            watcher.finish_step()

        is_aborted = kind is not None and not issubclass(kind, Exception)
        if len(watcher.injected) > self._healed and not is_aborted:
            self._healed = len(watcher.injected)
            simulation.play_within(math.inf, self._injector.heal().done)

    async def __aenter__(self) -> None:
        self.__enter__()

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self.__exit__(kind)
