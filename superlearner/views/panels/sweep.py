"""`sweep`: controls that run an experiment, and Bokeh charts of its results."""

import asyncio
import inspect
import threading
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from html import escape
from typing import Any, Self

import ipywidgets

from superlearner._util.simulated_mode import simulated_mode
from superlearner.errors import InvalidSpec, Unsupported
from superlearner.sandbox.payloads.payload import cut
from superlearner.views.charts.chart import Chart
from superlearner.views.display import is_batch_run, kernel_shell
from superlearner.views.live.base import close_widget
from superlearner.views.panels.panel import Panel, in_browser, row
from superlearner.views.panels.sweep_controls import SweepControls
from superlearner.views.panels.sweep_failures import FailedPoint, count, explain, report
from superlearner.views.panels.sweep_plots import heading, plots, provenance, summary
from superlearner.views.panels.sweep_point import Measurement, Point, takes_cluster
from superlearner.views.sweep_guards import sweep_guards

#: Without threads: seconds between two points, in which the kernel can handle a click on Cancel.
_PAUSE = 0.05
#: Seconds that `close` waits for a cancelled point and its cluster.
_CLOSE_TIMEOUT = 30.0
#: Characters shown of a function's output, and of its traceback.
_MAX_OUTPUT = 4000
#: Ends the title of a sweep with ``real=True`` in simulated mode.
NOT_REAL = " (Simulated: the real cluster that this measurement needs is not available here.)"


def sweep(
    run: Callable[..., Any],
    /,
    *,
    real: bool = False,
    labels: Mapping[str, str] | None = None,
    **controls: Any,
) -> Sweep:
    """Display controls for an experiment, as ``ipywidgets.interact`` does, and plot each result.

    In a notebook, the first curve is measured in the background, whenever no cell is running.

    Parameters
    ----------
    run
        The experiment, which returns ``{"metric (unit)": number or series}``. A parameter named ``cluster`` receives
        a fresh simulated cluster for each point. The first line of its docstring is the panel's title.
    real
        Whether to measure every point on a real cluster instead.
    labels
        Labels for controls and axes, by parameter name; ``"time"`` labels the x axis of series.
    **controls
        As for ``interact``: ``(min, max)``, ``(min, max, step)``, a list of options, a widget, or ``fixed(value)``.
        The first is the x axis. ``nodes``, ``seed`` and settings such as ``lease`` also configure the cluster.

    Raises
    ------
    InvalidSpec
        The controls do not match the function; no panel was opened.

    Notes
    -----
    An ``async def`` gets an asynchronous cluster: await its ``sleep``, but not its ``time``. Without the parameter
    ``cluster``, a point cannot be repeated on a real cluster. The function returns up to 12 metrics, each of which is
    one of these:

    - a number or a string, for one point against the first control;
    - a dict such as ``{"p50": 2, "p99": 9}``, for a curve with each name;
    - a list with one number per second, or ``{time: number}``, for a line of up to 10,000 values;
    - None or NaN, for a gap.

    The settings that a control can set are ``lease``, ``partition``, ``call_timeout``, ``connect_timeout``,
    ``move_timeout``, ``message_limit`` and ``spares``.

    A sweep has these limits:

    - The function runs in a thread of your kernel, so it shares global variables with your cells. Use a control
      instead of ``dask.config.set``, which affects the whole process, and your own ``random.Random(seed)`` for
      repeatable results.
    - While a cell runs, Jupyter may hold back clicks and slider changes until it has finished.
    - Cancel interrupts waits for the cluster and Python loops. A blocking call such as ``time.sleep`` finishes first.
    - The static site has no threads or real clusters. There, cells wait for the running point, Cancel takes effect
      between points, and a sweep with ``real=True`` simulates and says so.

    Examples
    --------
    Plot the length of an outage against the length of the lease:

    >>> import superlearner as sl
    >>> class Echo(sl.GenServer):
    ...     def handle_call(self, request, sender, state):
    ...         return sl.Reply(request, state)
    >>> def outage(cluster):
    ...     shop = cluster.create_sandbox("shop", Echo)
    ...     began = cluster.time()
    ...     cluster.chaos.pause_node(shop.info().node)
    ...     shop.call("Echo", "hello", timeout=60, idempotent=True)
    ...     return {"outage (s)": cluster.time() - began}
    >>> panel = sweep(outage, lease=(0.5, 8))  # doctest: +SKIP
    """
    for guard in sweep_guards:
        guard()
    return Sweep(run, controls, real=real, labels=labels or {}).show()


class Sweep(Panel):
    """The panel that `sweep` returns. Its controls measure in the background, one point at a time."""

    def __init__(
        self, run: Callable[..., Any], controls: Mapping[str, Any], *, real: bool, labels: Mapping[str, str]
    ) -> None:
        if not isinstance(real, bool) or not isinstance(labels, Mapping):
            raise InvalidSpec(
                "real= takes a bool and labels= a dict; no panel was opened. To sweep a parameter with one of these "
                "names, rename it."
            )
        if real and callable(run):
            _require_cluster_parameter(run)
        self._run = run
        self._real = real and not simulated_mode()
        self._controls = SweepControls(run, controls, labels)
        self._time_label = labels.get("time", "time (s)")
        #: The widget of each parameter; setting its ``value`` measures a point.
        self.controls = self._controls.widgets
        #: The latest of the errors that are shown, if the function has raised one.
        self.error: BaseException | None = None
        #: The open replay widget, if any.
        self.replay: Any = None

        # Guards the state below and all writes to widgets: callbacks run in any of the kernel's threads.
        self._lock = threading.Condition()
        self._points: dict[str, Point] = {}
        #: By key, the points whose last measurement failed; and those that failed since the panel was last idle.
        self._failures: dict[str, FailedPoint] = {}
        self._reported: list[FailedPoint] = []
        self._chosen: str | None = None
        self._queue: deque[Measurement] = deque()
        #: By key, what remains of the curve with which the panel opens. It gives way to the queue, and to cells.
        self._opening: dict[str, Measurement] = {}
        self._opened = False
        self._cell_is_running = False
        self._shell: Any = None
        self._current: Measurement | None = None
        #: The measurement for the last change of a control; the next change replaces it if it is still queued.
        self._latest: Measurement | None = None
        self._done = 0
        self._working = self._moving = False
        self._threads: list[threading.Thread] = []
        self._outcome = ""

        self.chart = Chart(on_tap=self._on_tap)
        #: The buttons, by label.
        self.buttons: dict[str, Any] = {}
        self._button("Run all", lambda: self._submit(self._missing() or self._curve()))
        self._cancel = self._button("Cancel", self.cancel)
        self._replay = self._button("Replay", lambda: self._show_replay(self.replay is None))
        self._repeat = self._button("Repeat on a real cluster", self._on_repeat)
        if real or simulated_mode() or not takes_cluster(run):
            self._repeat.layout.display = "none"
        self._progress = ipywidgets.FloatProgress(max=1)
        self._status = ipywidgets.HTML()
        self._output = ipywidgets.HTML()
        self._below = ipywidgets.VBox()
        actions = row(*self.buttons.values(), self._progress, self._status)
        title = (inspect.getdoc(run.func if isinstance(run, partial) else run) or "Sweep").splitlines()[0]
        if real and simulated_mode():
            title += NOT_REAL
        super().__init__(
            title, [row(*self.controls.values()), actions, self._output, self.chart, self._below]
        )
        self.widget.add_class("sl-sweep")
        for widget in self.controls.values():
            widget.observe(self._on_change, "value")
        self._on_change()

    # -- For programs

    def show(self) -> Self:
        """Display the panel if this is a notebook, and fill in its curve once the cell has finished."""
        shell = kernel_shell()
        if shell is not None and self._shell is None and not self.closed and not is_batch_run():
            self._shell = shell
            shell.events.register("pre_run_cell", self._on_cell_start)
            shell.events.register("post_run_cell", self._on_cell_end)
        return super().show()

    @property
    def points(self) -> list[Point]:
        """The measured points; measuring the same parameters again replaces a point."""
        with self._lock:
            return list(self._points.values())

    @property
    def figure(self) -> Any:
        """The Bokeh figure, or a grid with one for each metric; waits for the first point, which names the metrics."""
        if not self._points:
            self.wait()
        return super().figure

    def measure(self, /, *, real: bool = False, **parameters: Any) -> Mapping[str, Any]:
        """Measure and plot one point, and return its metrics or raise the function's error.

        Parameters that are not given have the values of their controls. With `real` it uses a real cluster.
        """
        if real and simulated_mode():
            raise Unsupported(
                "A real cluster is not available in simulated mode; nothing was measured. Remove real=True."
            )
        if real:
            _require_cluster_parameter(self._run)
        return self._measure_now(self._measurement(self._controls.values(**parameters), real)).metrics

    def compare(self, /, **values: Sequence[Any]) -> None:
        """Make *Run all* measure a curve for each of these values of other controls: ``compare(jitter=[0, 1])``."""
        with self._lock:
            self._controls.compare(values)

    def run_all(self) -> list[Point]:
        """Measure the whole curve, as the button does, and return its points or raise the function's error."""
        return [self._measure_now(measurement) for measurement in self._curve()]

    def wait(self) -> None:
        """Wait until the background measurements have finished; an interrupt cancels them."""
        try:
            while in_browser() and self._step():
                pass
            with self._lock:
                self._lock.wait_for(lambda: not self._busy)
        except KeyboardInterrupt:
            self.cancel()
            raise

    def cancel(self) -> None:
        """Cancel the running and the queued measurements; finished points stay."""
        with self._lock:
            if self._busy:
                self._outcome = "Cancelled."
            self._queue.clear()
            self._opening.clear()
            self._opened = True
            if self._current is not None and not self._current.cancelled:
                self._current.cancel()
                if not in_browser():
                    self._start_thread(self._current.enforce_cancel)
            self._refresh()

    def text(self) -> str:
        """Return the title and one line for each point."""
        return "\n".join([self.title, *(summary(point, self._controls) for point in self.points)])

    @property
    def status(self) -> str:
        """The line beside the buttons: the progress, or the chosen point."""
        with self._lock:
            if not self._busy:
                return self._outcome
            current = self._current or self._pending[0]
            if current.cancelled:
                return "Cancelling…"
            text = f"Measuring {self._controls.describe(current.parameters)}"
            if self._total > 1:
                text += f" (point {self._done + 1} of {self._total})"
            if not takes_cluster(self._run):
                return f"{text}…"
            kind = "real" if current.real else "simulated"
            if current.elapsed is None:
                return f"{text}: starting a {kind} cluster…"
            return f"{text}: {current.elapsed:.0f} s on a {kind} cluster…"

    # -- Controls

    def _button(self, label: str, action: Callable[[], None]) -> Any:
        self.buttons[label] = button = ipywidgets.Button(description=label)
        button.on_click(lambda _: action())
        return button

    def _on_change(self, _change: object = None) -> None:
        with self._lock:
            if not self._moving:
                if self._latest is not None and self._latest in self._queue:
                    self._queue.remove(self._latest)
                self._latest = self._measurement(self._controls.values())
                self._submit([self._latest])

    def _on_cell_start(self, _info: object) -> None:
        with self._lock:
            self._cell_is_running = True
            if self._opening:
                self._refresh()

    def _on_cell_end(self, _result: object) -> None:
        with self._lock:
            self._cell_is_running = False
            # Not before now, because the rest of the panel's cell may call `compare`.
            if not self._opened:
                self._opened = True
                self._opening = {self._key(measurement): measurement for measurement in self._missing()}
                for key in self._failures:
                    self._opening.pop(key, None)
            if self._opening:
                self._start_working()

    def _on_repeat(self) -> None:
        with self._lock:
            if self._chosen is not None:
                self._submit([self._measurement(self._points[self._chosen].parameters, real=True)])

    def _on_tap(self, key: str) -> None:
        with self._lock:
            if key not in self._points or self.closed:
                return
            self._moving = True
            try:
                self._controls.move_to(self._points[key].parameters)
            finally:
                self._moving = False
            self._choose(key)
            self._show_replay(True)

    # -- Measuring

    @property
    def _pending(self) -> list[Measurement]:
        """The measurements that may run now, the most urgent first."""
        if self._cell_is_running or not self._opening:
            return list(self._queue)
        submitted = self._submitted()
        return [*self._queue, *(one for key, one in self._opening.items() if key not in submitted)]

    @property
    def _busy(self) -> bool:
        return self._current is not None or bool(self._pending)

    @property
    def _total(self) -> int:
        running = 0 if self._current is None else 1
        return self._done + running + len(self._pending)

    def _measurement(self, parameters: Mapping[str, Any], real: bool = False) -> Measurement:
        return Measurement(self._run, parameters, real or self._real, self._refresh)

    def _key(self, measurement: Measurement) -> str:
        return f"{self._controls.key(measurement.parameters)} {measurement.real}"

    def _curve(self) -> list[Measurement]:
        return [self._measurement(parameters) for parameters in self._controls.curves()]

    def _missing(self) -> list[Measurement]:
        return [measurement for measurement in self._curve() if self._key(measurement) not in self._points]

    def _submitted(self) -> set[str]:
        return {self._key(m) for m in (self._current, *self._queue) if m is not None and not m.cancelled}

    def _submit(self, measurements: list[Measurement]) -> None:
        """Queue measurements ahead of older ones, except those already queued or running."""
        with self._lock:
            if self.closed:
                return
            submitted = self._submitted()
            self._queue.extendleft(m for m in reversed(measurements) if self._key(m) not in submitted)
            self._start_working()

    def _start_working(self) -> None:
        self._refresh()
        if not self._working:
            self._working = True
            if in_browser():
                asyncio.get_event_loop().call_later(_PAUSE, self._work_in_browser)
            else:
                self._start_thread(self._work)

    def _start_thread(self, work: Callable[[], None]) -> None:
        thread = threading.Thread(target=work, name="superlearner-sweep", daemon=True)
        self._threads = [*filter(threading.Thread.is_alive, self._threads), thread]
        thread.start()

    def _work(self) -> None:
        while self._step():
            pass

    def _work_in_browser(self) -> None:
        if self._current is not None or self._step():
            asyncio.get_event_loop().call_later(_PAUSE, self._work_in_browser)

    def _step(self) -> bool:
        """Run the next queued measurement; return False if there is none."""
        with self._lock:
            self._lock.wait_for(lambda: self._current is None)
            if not self._pending:
                self._working = False
                return False
            self._current = measurement = self._queue.popleft() if self._queue else self._pending[0]
        # The panel shows the error. Without threads, an interrupt must also reach the cell that waits.
        with suppress(Exception if in_browser() else BaseException):
            self._execute(measurement)
        return True

    def _measure_now(self, measurement: Measurement) -> Point:
        with self._lock:
            self.wait()
            if self.closed:
                raise InvalidSpec("This panel is closed; nothing was measured. Call sweep(...) again.")
            self._current = measurement
        return self._execute(measurement)

    def _execute(self, measurement: Measurement) -> Point:
        """Run the current measurement in this thread, and show its outcome."""
        failure = None
        try:
            self._refresh()
            point = measurement.result()
            self._add(self._key(measurement), point)
        except KeyboardInterrupt:
            self._outcome = "Cancelled."
            raise
        except BaseException as error:
            failure = None if measurement.cancelled else error
            raise
        finally:
            self._finish(measurement, failure)
        return point

    def _add(self, key: str, point: Point) -> None:
        """Plot a point. It becomes the chosen one if the controls stand at it."""
        with self._lock:
            self._points[key] = point
            self._failures.pop(key, None)
            if self.closed:
                return
            at_controls = self._controls.key(point.parameters) == self._controls.key(self._controls.values())
            self._choose(key if at_controls or self._chosen is None else self._chosen)
            if self.replay is not None and key == self._chosen:
                self._show_replay(True)

    def _finish(self, measurement: Measurement, error: BaseException | None) -> None:
        with self._lock:
            if not self._done:
                self._reported = []
            self._current = None
            self._opening.pop(self._key(measurement), None)
            self._done += 1
            if error is not None:
                self._add_failure(measurement, error)
            # Errors stay in view while "Run all" continues with the other points.
            if error is not None or not self._reported:
                self.error = error
                printed = _block(measurement.output.getvalue(), "log")
                self._output.value = printed + _block(report(self._reported), "alert")
            if self._reported and not measurement.cancelled:
                self._outcome = count(self._reported, self._done)
            self._refresh()

    def _add_failure(self, measurement: Measurement, error: BaseException) -> None:
        name = self._controls.describe(measurement.parameters)
        failure = FailedPoint(measurement.parameters, measurement.real, name, explain(error))
        self._failures[self._key(measurement)] = failure
        self._reported.append(failure)
        if self._chosen is not None and not self.closed:
            self._choose(self._chosen)

    def _stop(self) -> None:
        if self._shell is not None:
            self._shell.events.unregister("pre_run_cell", self._on_cell_start)
            self._shell.events.unregister("post_run_cell", self._on_cell_end)
        for widget in self.controls.values():
            widget.unobserve(self._on_change, "value")
        self.cancel()
        for thread in self._threads:
            if thread is not threading.current_thread():
                thread.join(_CLOSE_TIMEOUT)

    # -- Drawing

    def _choose(self, key: str) -> None:
        self._chosen = key
        self._outcome = summary(self._points[key], self._controls)
        failures = list(self._failures.values())
        self.chart.show(plots(self._points, key, self._controls, self._time_label, failures))
        self.chart.note = provenance(self._points.values())

    def _show_replay(self, wanted: bool) -> None:
        with self._lock:
            point = self._points.get(self._chosen or "")
            older = self.replay
            self.replay = None
            if wanted and point is not None and point.recording is not None and not self.closed:
                self.replay = point.recording.replay(title=heading(point, self._controls))
            self._below.children = [] if self.replay is None else [self.replay]
            close_widget(older)
            self._refresh()

    def _refresh(self) -> None:
        """Update the status line and the buttons, and wake up `wait`."""
        with self._lock:
            self._lock.notify_all()
            if not self._busy:
                self._done = 0
            point = self._points.get(self._chosen or "")
            self._status.value = f'<div role="status">{escape(self.status)}</div>'
            self._progress.value = (self._done + 0.5) / self._total if self._busy else 0
            self._progress.layout.display = "" if self._busy else "none"
            self._cancel.disabled = not self._busy
            self._repeat.disabled = point is None
            self._replay.disabled = point is None or point.recording is None
            self._replay.description = "Replay" if self.replay is None else "Close replay"


def _require_cluster_parameter(run: Callable[..., Any]) -> None:
    if not takes_cluster(run):
        raise InvalidSpec(
            "real=True passes a real cluster to the function; nothing was measured. Add a parameter named cluster."
        )


def _block(text: str, role: str) -> str:
    return (
        text and f'<pre class="sl-output" role="{role}" tabindex="0">{escape(cut(text, _MAX_OUTPUT))}</pre>'
    )
