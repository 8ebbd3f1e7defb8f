"""Measures one point of a sweep, on a cluster of its own."""

import inspect
import io
import math
import reprlib
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from numbers import Integral
from typing import Any, SupportsFloat

from superlearner import setting
from superlearner._util.signatures import signature_of
from superlearner._util.thread_exceptions import raise_in_thread
from superlearner.cluster.client.connection.observer import Observer, observed_by
from superlearner.cluster.client.manager import Manager
from superlearner.errors import InvalidSpec
from superlearner.testing.virtual.cluster import VirtualCluster
from superlearner.testing.virtual.environment import redirected
from superlearner.views.replay.recording import Recording

#: The parameters that are settings in seconds.
DURATIONS = ("lease", "call_timeout", "connect_timeout", "move_timeout")
_SETTINGS = (*DURATIONS, "partition", "message_limit", "spares")
#: The parameters that configure a point's cluster.
CLUSTER_PARAMETERS = ("nodes", "seed", *_SETTINGS)
#: A point's cluster shares no port, state or alert receiver with the user's own.
_PRIVATE = {"dashboard": False, "state-dir": None, "alerts.webhook": None}
MAX_METRICS = 12
MAX_SERIES_LENGTH = 10_000
#: Seconds between two progress reports.
_PROGRESS_INTERVAL = 0.25
#: How often a cancelled function is interrupted, and the seconds it has to react each time.
_INTERRUPTS = 10
_GRACE = 0.5

Value = float | str | dict[Any, float | None] | None


@dataclass(frozen=True)
class ProtocolRecording:
    """A run of a `superlearner.testing.Network`."""

    run: Any

    def replay(self, title: str = "") -> Any:
        """Return a debugger on a copy of the run."""
        from superlearner.views.debugger.widget import DebuggerWidget

        return DebuggerWidget(self.run.branch())


@dataclass(frozen=True)
class Point:
    """The result of one call of a sweep's function."""

    #: The value of each control, by name.
    parameters: Mapping[str, Any]
    #: What the function returned.
    metrics: Mapping[str, Any]
    #: Whether its cluster was real; None if the function neither took nor opened one.
    real: bool | None
    #: What happened on that cluster, or in the first run of a protocol, for the replay.
    recording: Recording | ProtocolRecording | None = field(default=None, repr=False, compare=False)

    @property
    def origin(self) -> str:
        """The word that labels it: "real", "simulated", or none."""
        return {True: "real", False: "simulated", None: ""}[self.real]


class Cancelled(KeyboardInterrupt):
    """Raised in a function whose measurement was cancelled."""


class Measurement(Observer):
    """One call of a sweep's function, which another thread can cancel.

    `on_progress` is called a few times a second while the function waits for its cluster.
    """

    def __init__(
        self,
        run: Callable[..., Any],
        parameters: Mapping[str, Any],
        real: bool,
        on_progress: Callable[[], None],
    ) -> None:
        self._run = run
        self._on_progress = on_progress
        self.parameters = parameters
        self.real = real
        #: What the function has printed.
        self.output = io.StringIO()
        self.cancelled = False
        self._interrupt = False
        #: The thread that measures, until the function returns.
        self._thread: int | None = None
        self._finished = threading.Event()
        self._cluster: Manager | None = None
        self._recording: Recording | None = None
        self._protocol: ProtocolRecording | None = None
        self._cleanup = ExitStack()
        self._began = self._reported = 0.0

    @property
    def elapsed(self) -> float | None:
        """Seconds on the cluster's clock; None until it has started."""
        return None if self._cluster is None else self._cluster.time() - self._began

    def result(self) -> Point:
        """Call the function in this thread, and close its cluster."""
        settings = {n.replace("_", "-"): self.parameters[n] for n in _SETTINGS if n in self.parameters}
        with self._cleanup as stack:
            stack.callback(self._finished.set)
            stack.enter_context(setting.overridden(settings))
            self._thread = threading.get_ident()
            try:
                with observed_by(self), redirected(self.output):
                    metrics = self._call()
            finally:
                self._thread = None
        if self._protocol is not None:
            return Point(self.parameters, checked(metrics), real=False, recording=self._protocol)
        real = None if self._cluster is None else self._cluster.real
        return Point(self.parameters, checked(metrics), real, self._recording)

    def _call(self) -> Any:
        arguments = {name: value for name, value in self.parameters.items() if accepts(self._run, name)}
        if not takes_cluster(self._run):
            return self._run(**arguments)
        self._cleanup.enter_context(setting.overridden(_PRIVATE))
        # Entered before the recording, so that the cluster closes after it.
        closing = self._cleanup.enter_context(ExitStack())
        cluster = closing.enter_context(self._start_cluster())
        if inspect.iscoroutinefunction(self._run):
            return cluster.run(self._run(cluster=cluster.awaited(), **arguments))
        return self._run(cluster=cluster, **arguments)

    def _start_cluster(self) -> Manager:
        nodes = self.parameters.get("nodes", 3)
        if not self.real:
            return VirtualCluster(nodes, seed=self.parameters.get("seed", 0))
        from superlearner.cluster.local.cluster import Cluster  # cannot be imported in a browser

        return Cluster(nodes)

    def opened(self, cluster: Manager) -> None:
        """Record the first cluster that is opened."""
        if self._cluster is None:
            self._began = cluster.time()
            self._cluster = cluster
            self._recording = self._cleanup.enter_context(Recording(cluster))

    def simulating(self, run: Any) -> None:
        """Keep the first run of a protocol."""
        self._protocol = self._protocol or ProtocolRecording(run)

    def waiting(self) -> None:
        """Report progress, or interrupt the function if it was cancelled."""
        if threading.get_ident() != self._thread:
            return
        if self._interrupt:
            self._interrupt = False  # lets the function's own clean-up use the cluster
            raise Cancelled
        if time.monotonic() - self._reported > _PROGRESS_INTERVAL:
            self._reported = time.monotonic()
            self._on_progress()

    def cancel(self) -> None:
        """Interrupt the function the next time it waits for its cluster."""
        self.cancelled = self._interrupt = True

    def enforce_cancel(self) -> None:
        """Wait for a cancelled function, and interrupt it if it never waits for its cluster, as in an endless loop."""
        for _ in range(_INTERRUPTS):
            if self._finished.wait(_GRACE):
                return
            thread = self._thread
            if self._interrupt and thread is not None and _is_safe_to_interrupt(thread):
                raise_in_thread(thread, Cancelled)
            self._interrupt = True


def _is_safe_to_interrupt(thread: int) -> bool:
    """Return whether a thread's innermost frame outside the standard library is also outside this package.

    An exception injected into this package's code could leave the cluster in an inconsistent state. Any other code may
    be interrupted, so unlike `is_user_file` this also accepts installed libraries such as NumPy.
    """
    innermost = sys._current_frames().get(thread)  # noqa: SLF001 - documented
    for frame, _ in traceback.walk_stack(innermost) if innermost else ():
        package = frame.f_globals.get("__name__", "").partition(".")[0]
        if package not in sys.stdlib_module_names:
            return bool(package != "superlearner")
    return False


def takes_cluster(run: Callable[..., Any]) -> bool:
    """Return whether the sweep provides the function's cluster."""
    return "cluster" in signature_of(run).parameters


def accepts(run: Callable[..., Any], name: str) -> bool:
    """Return whether the function accepts a keyword argument."""
    return any(p.name == name or p.kind is p.VAR_KEYWORD for p in signature_of(run).parameters.values())


def checked(metrics: Any) -> dict[str, Any]:
    """Return a copy of what a function returned; raise `InvalidSpec` if it cannot be plotted."""
    if not isinstance(metrics, Mapping) or not 0 < len(metrics) <= MAX_METRICS:
        raise InvalidSpec(
            f"The function returned {reprlib.repr(metrics)}, so no point was added. "
            f'Return a dict of 1 to {MAX_METRICS} metrics, such as {{"outage (s)": 2.5}}.'
        )
    for name, value in metrics.items():
        try:
            plottable(value)
        except TypeError, ValueError:
            raise InvalidSpec(
                f"The metric {name!r} is {reprlib.repr(value)}, so no point was added. Return a number, a string, "
                f"or a list or dict of at most {MAX_SERIES_LENGTH:,} numbers."
            ) from None
    return {str(name): value.copy() if hasattr(value, "copy") else value for name, value in metrics.items()}


def plottable(value: Any) -> Value:
    """Return a metric as a number, a string, numbers by name, or numbers by time.

    >>> plottable([3, float("nan")]), plottable({"p50": 0.5}), plottable(True)
    ({0: 3, 1: None}, {'p50': 0.5}, 1)
    """
    if isinstance(value, str):
        return value
    if not isinstance(value, Iterable):
        return _number(value)
    if len(value) > MAX_SERIES_LENGTH:  # type: ignore[arg-type] # an iterator raises TypeError
        raise ValueError
    pairs = list(value.items() if hasattr(value, "items") else enumerate(value))
    if all(isinstance(key, str) for key, _ in pairs):
        return {key: _number(item) for key, item in pairs}
    return {at: _number(item) for key, item in sorted(pairs) if (at := _number(key)) is not None}


def _number(value: Any) -> float | None:
    if value is None:
        return None
    if not isinstance(value, SupportsFloat):
        raise TypeError
    if isinstance(value, Integral):
        return int(value)
    return float(value) if math.isfinite(value) else None
