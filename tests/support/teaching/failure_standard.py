"""The standard that every failed check of the course must meet."""

import re

from superlearner.teaching.definition.check import Exercise, Observation, known_at
from superlearner.teaching.grading.failure_explanation import explained
from superlearner.teaching.ui.failure_card import is_failed_run
from superlearner.teaching.ui.feedback import show_verdict
from superlearner.teaching.ui.replay import ChartReplay, Replay, replay_of
from tests.support.teaching.card_values import assert_shows_what_happened
from tests.support.teaching.replay_evidence import assert_labels_its_evidence, has_actors
from tests.support.views.replay_invariant import assert_only_the_running_act

#: Internal terms that a learner does not know.
INTERNALS = re.compile(r"when the explored block|check0explored|\bprove-\w|\bRig\b|Invoke\(")


def assert_explains_itself(exercise: Exercise, seen: Observation) -> None:
    """Require that a failure states what was violated, and shows the learner's system at that moment."""
    verdict = explained(exercise, seen)
    text = "\n".join([show_verdict(verdict, exercise).text, *seen.faults])
    assert not INTERNALS.search(text), text
    if is_failed_run(verdict):
        assert_shows_what_happened(verdict)
    replay = replay_of(seen, verdict)
    if isinstance(replay, Replay) and has_actors(seen):
        assert_labels_its_evidence(replay.view(), verdict, seen)
    if seen.aborted or seen.unawaited or verdict.outcome == "crashed":
        # The run has ended early, so its error is the explanation.
        assert verdict.line or seen.aborted or seen.crash or verdict.evidence or verdict.traces, text
        return
    mismatch = verdict.mismatch
    assert mismatch is not None, f"No requirement is stated.\n{text}"
    assert mismatch.requirement.endswith("."), text
    assert mismatch.observed not in ("", mismatch.expected), text
    # A protocol's violation states both values in one sentence.
    assert mismatch.expected or exercise.network, text
    assert replay is not None, f"There is no replay.\n{text}"
    if isinstance(replay, ChartReplay):
        assert all(any(len(series.x) for series in plot.series) for plot in replay.plots), text
    if isinstance(replay, Replay) and verdict.evidence:
        view = replay.view()
        assert_only_the_running_act(view)
        opened = view["steps"][view["opened"]]
        assert not INTERNALS.search(" ".join([*view["lanes"], opened["text"]])), view["lanes"]
        assert abs(opened["at"] - known_at(verdict.evidence)) < 0.1, f"It opens at: {opened['text']}\n{text}"
