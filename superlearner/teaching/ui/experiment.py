"""``with q.experiment("held"):`` records a block, and compares the prediction with that record.

Neither earlier cells nor the notebook's variables count, so the verdict holds if a cell is repeated or reordered.
"""

import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, redirect_stdout
from dataclasses import replace
from types import TracebackType
from typing import Any, Self

from superlearner._util.durations import Duration, in_seconds
from superlearner.cluster.client.connection.observer import Observer, observed_by
from superlearner.cluster.client.output import sandbox_output
from superlearner.core.event_kinds import validate_kind
from superlearner.errors import SuperlearnerError
from superlearner.teaching.definition.check import Evidence, Observation, Prediction, Raised, read
from superlearner.teaching.grading.attack_moves import refuse_in_attack
from superlearner.teaching.grading.error_hints import RAISED_HINTS
from superlearner.teaching.grading.kernel_history import interruptible
from superlearner.teaching.grading.printed import printed_by_members
from superlearner.teaching.grading.recorder import MAIN, ClusterRecorder, LocalNamesStream, local_names
from superlearner.teaching.housekeeping.background_runs import close_drills
from superlearner.teaching.housekeeping.forgotten_faults import forgotten_faults
from superlearner.teaching.housekeeping.required_nodes import restore_nodes
from superlearner.teaching.ui.experiment_recording import ExperimentRecording
from superlearner.teaching.ui.feedback import Shown, show
from superlearner.teaching.ui.replay import storyboard
from superlearner.views.display import kernel_shell
from superlearner.views.replay.live import LiveReplay
from superlearner.views.stage.predictions import MARKS
from superlearner.views.text.sentences import describe

#: Some front ends show the plain text instead of empty HTML.
_NOTHING = "<div></div>"


def _reserve_output() -> Any | None:
    """Add an empty output to the cell, and return its handle; None outside a notebook."""
    if kernel_shell() is None:
        return None
    from IPython.display import display

    return display({"text/plain": "", "text/html": _NOTHING}, raw=True, display_id=True)


class Experiment(Observer):
    """Records the block of a ``with`` statement, shows it on a live stage, and then judges the prediction."""

    is_quiet = False

    def __init__(
        self,
        prediction: Prediction,
        cluster: Any,
        sandbox: str,
        compare: Callable[[Observation], Shown],
        layers: Sequence[str] | None = None,
    ) -> None:
        self._prediction = prediction
        self._compare = compare
        self._cluster = cluster
        self._layers = layers
        self._recording = ExperimentRecording(cluster, sandbox)
        self._record = ClusterRecorder(cluster, sandbox, recording=self._recording)
        self._started = 0
        self._is_running = False
        self._other_nodes: str | None = None
        self._faults: tuple[str, ...] = ()
        self._runs: list[Any] = []

    def __enter__(self) -> Self:
        close_drills("An experiment has started.")
        self._faults = forgotten_faults(self._cluster)
        try:
            self._begin()
        except SuperlearnerError, KeyboardInterrupt:
            if self._faults:  # they may have cut this notebook off from the scheduler
                self._show_faults()
            raise
        return self

    def _show_faults(self) -> None:
        show(self._compare(Observation(forgotten_faults=self._faults)))

    def _begin(self) -> None:
        self._other_nodes = None if self._faults else restore_nodes(self._cluster)
        self._record.left_over = {info.id for info in self._cluster.sandboxes()}
        with ExitStack() as cleanup:
            # The verdict shows what they print.
            cleanup.enter_context(sandbox_output.hidden("traced"))
            cleanup.enter_context(sandbox_output.hidden_by_prefix(self._record.run.id))
            cleanup.enter_context(self._record)
            self._above = _reserve_output()
            run = self._record.run
            cleanup.enter_context(redirect_stdout(LocalNamesStream(sys.stdout, run.id)))  # as in the picture
            self._stage = LiveReplay(run.recording, storyboard(run, "your cell", self._layers))
            cleanup.callback(lambda: self._stage.finish(self._evidence()))
            cleanup.enter_context(observed_by(self))
            self._cleanup = cleanup.pop_all()
        self._is_running = True

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> bool:
        """Judge the prediction. A cluster error is a valid result: it is printed, not raised."""
        self._is_running = False
        expected = error is None or isinstance(error, SuperlearnerError)
        if self._faults and not self._runs:  # a simulated protocol is not affected
            # Also after an exception or an interrupt, which the faults may have caused.
            self._cleanup.close()
            self._show_faults()
            return expected
        try:
            with interruptible():
                if isinstance(error, KeyboardInterrupt):
                    raise error
                complete = expected and self._record.complete()
                if complete and not self._record.hanging:
                    self._record.wait_until(
                        lambda: isinstance(read(self._prediction.happened, self._seen()), tuple)
                    )
        finally:
            self._cleanup.close()
        if self._record.hanging:
            print("The experiment hangs. Look for an endless loop or wait in your code.")  # noqa: T201
        if isinstance(error, SuperlearnerError):
            # The error is the expected result, so omit its advice, but keep a spelling suggestion.
            message = f"{type(error).__name__}: {error.what()} {getattr(error, 'hint', '')}".rstrip()
            if "coroutine" in message:
                message = f"{message} {RAISED_HINTS['coroutine']}"
            print(local_names(message, self._record.run.id))  # noqa: T201 - part of the cell's output
        if expected:
            # An incomplete record could suggest a different outcome.
            seen = self._seen() if complete else Observation()
            if error is not None and trace is not None:
                seen = replace(seen, ended_by=(trace.tb_lineno, Raised.of(error)))
            output = "\n".join(filter(None, [self._record.output, *map(printed_by_members, self._runs)]))
            self._show(self._compare(replace(seen, output=output, began=self._record.began)))
            if marks := MARKS.get(self._record.run.id):
                self._stage.show_predictions({MAIN: marks})
        return expected

    def _show(self, verdict: Shown) -> None:
        """Put the outcome and its reason above the picture. As text, the whole verdict follows the block's output."""
        if self._above is not None and verdict.lead:
            self._above.update({"text/plain": "", "text/html": verdict.lead}, raw=True)
            verdict = replace(verdict, html=verdict.details or _NOTHING)
        show(verdict)

    def simulating(self, run: Any) -> None:
        """Record the run of a protocol, which has no sandboxes to show."""
        self._runs.append(run)
        self._stage.remove()

    def charting(self) -> None:
        """Make room for the chart: the stage would show only the calls that fetch its data."""
        self._stage.remove()

    @property
    def _is_broken(self) -> bool:
        """Whether a sandbox that starts now is deliberately broken."""
        return self._is_running and self._prediction.broken

    def begin_again(self, sandbox: str, notes: Mapping[str, str] | None = None) -> None:
        """Note that this sandbox is about to be started, and what the stage says about its options."""
        if self._is_running:
            self._record.run.notes.update(notes or {})
        self._record.left_over.discard(sandbox)
        self._recording.labelled.add(sandbox)
        self._started = len(self._record.events)

    def fate(self, name: str, within: Duration = 10.0) -> str:
        """Describe what happened to a process since its sandbox started; wait `within` seconds for it to exit."""
        within = in_seconds(within, "within")
        return self._describe("process_exited", name, within) or f"{name} is still running."

    def wait(self, kind: str, name: str | None = None, within: Duration = 30.0) -> str:
        """Wait for an event since a sandbox was last started, and return it in words.

        `name` is that of a node, a sandbox or a process.
        """
        validate_kind(kind)
        within = in_seconds(within, "within")
        return self._describe(kind, name, within) or f"No {kind} within {within:g} s."

    def _describe(self, kind: str, name: str | None, within: float) -> str:
        """Wait for an event, and return it in words; nothing if it does not happen in time."""
        refuse_in_attack("seen")
        event = self._record.wait(kind, name, since=self._started, timeout=within if self._is_running else 0)
        if event is not None:
            return describe(event).text
        if self._is_running:
            return ""
        return f"This experiment has ended, and sees no later {kind}. Wait inside its with block."

    def _evidence(self) -> Evidence:
        """Return what answers the question, with the deciding moment last; nothing if the record does not."""
        happened = read(self._prediction.happened, self._seen())
        return happened[1] if isinstance(happened, tuple) else ()

    def _seen(self) -> Observation:
        """Return the record since the sandbox was created, without the shutdown of its predecessor."""
        seen = Observation(
            self._record.events,
            calls=self._record.calls,
            run=self._record.run,
            other_nodes=self._other_nodes,
            runs=tuple(self._runs),
        )
        created = [event for event in seen.of("sandbox_created") if event.sandbox == MAIN]
        return seen.after(created[-1]) if created else seen
