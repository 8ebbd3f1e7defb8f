"""Predictions: what the learner expects, compared with what an experiment recorded."""

from __future__ import annotations

import time
from contextlib import suppress
from dataclasses import replace
from functools import partial
from html import escape
from typing import Any

from superlearner.errors import ClusterClosed
from superlearner.teaching.check import Observation, Prediction, Verdict, read
from superlearner.teaching.grading.comparable import short
from superlearner.teaching.grading.kernel_history import NOTEBOOK, Choice, interruptible, own_name
from superlearner.teaching.grading.recorder import cluster_time
from superlearner.teaching.grading.verdicts import as_sentence, compare
from superlearner.teaching.questions.context import LessonContext, NoQuestion
from superlearner.teaching.questions.multiple_choice import invalid_choice
from superlearner.teaching.questions.recorded_events import with_recorded_events
from superlearner.teaching.questions.results import Results
from superlearner.teaching.questions.sandboxes import NotebookSandboxes
from superlearner.teaching.ui.choices import SURE, arranged, choice_buttons, stacked
from superlearner.teaching.ui.experiment import Experiment
from superlearner.teaching.ui.feedback import Shown, show_note, show_question
from superlearner.views.stage.predictions import MARKS


class Predictions:
    """Takes predictions and judges them."""

    def __init__(self, context: LessonContext, sandboxes: NotebookSandboxes, results: Results) -> None:
        self._context = context
        self._sandboxes = sandboxes
        self._results = results
        self._restore()

    def _restore(self) -> None:
        """Restore the predictions that this notebook made in an earlier kernel."""
        with suppress(OSError):  # a check reports the error
            for about, saved in self._context.progress.predictions(
                self._context.lesson.name, own_name()
            ).items():
                question, key, at = self._context.questions.get(about), str(saved.get("key")), saved.get("at")
                if not isinstance(question, Prediction):
                    continue
                if key in question.choices and isinstance(at, float):
                    self._context.memory.predicted.setdefault(about, Choice(key, at))
                if saved.get("sure") in SURE:
                    self._context.memory.sure.setdefault(about, saved["sure"])

    def get(self, about: str) -> Prediction:
        """Return a prediction by its id."""
        question = self._context.question(about)
        if not isinstance(question, Prediction):
            raise NoQuestion(f"{about!r} is not a prediction: use q.check({about!r}, ...).")
        return question

    def predict(self, about: str, choice: Any = ..., *, sure: str | None = None) -> Shown:
        """See `Questions.predict`."""
        prediction = self.get(about)
        self._context.memory.last = about
        if isinstance(choice, str) and choice in prediction.choices:
            text = self._choose(prediction, choice)
            if sure is not None:
                text = f"{text} {self._set_confidence(prediction, sure)}"
            return show_note(prediction.question, text)
        refused = invalid_choice(choice)
        if sure is not None:
            refused = f"{refused} {self._set_confidence(prediction, sure)}".strip()
        known = self._context.memory.predicted.get(about)
        buttons = choice_buttons(
            prediction.question,
            arranged(prediction.question, prediction.choices),
            known.key if known else None,
            lambda key: escape(self._choose(prediction, key)),
            said=escape(refused),
        )
        certainty = choice_buttons(
            "How sure are you?",
            SURE,
            self._context.memory.sure.get(about),
            lambda key: escape(self._set_confidence(prediction, key)),
            wide=False,
        )
        text = f"{refused} Choose what you expect:".strip()
        return show_question("predict", prediction, text, stacked([buttons, certainty]))

    def _choose(self, prediction: Prediction, choice: str) -> str:
        known = self._context.memory.predicted.get(prediction.id)
        chosen = self._context.memory.choose(prediction.id, choice, self._now())
        self._context.save_prediction(prediction.id, key=chosen.key, at=chosen.at)
        self._mark(prediction, "predicted")
        text = f"You predict: {as_sentence(prediction.choices[choice])}"
        judged = self._context.memory.verdicts.get(prediction.id)
        if judged and judged.evidence and (known is None or known.key != choice):
            return f"{text} The experiment has already run: run it again for this choice to count."
        return f"{text} Now find out."

    def _now(self) -> float:
        """Return the time of a choice: never later than the events of an experiment that starts afterwards.

        A simulated cluster's clock falls behind during a long cell or while the machine sleeps. It can also be ahead,
        but a saved choice must still precede the events of the next kernel's cluster.
        """
        if not self._context.real:
            with suppress(ClusterClosed):
                return min(cluster_time(self._context.cluster), time.time())
        return time.time()

    def _mark(self, prediction: Prediction, mark: str | None) -> None:
        """Mark the state of the latest prediction on the live stage."""
        MARKS.pop(self._sandboxes.main, None)
        if prediction.process and mark:
            MARKS[self._sandboxes.main] = {prediction.process: mark}

    def _set_confidence(self, prediction: Prediction, sure: str) -> str:
        if sure not in SURE:
            return f"{short(sure)} is not one of: {', '.join(SURE)}."
        self._context.memory.sure[prediction.id] = sure
        self._context.save_prediction(prediction.id, sure=sure)
        return f"You are {SURE[sure].removeprefix('I am ')}."

    def experiment(self, about: str) -> Experiment:
        """See `Questions.experiment`."""
        prediction = self.get(about)
        self._sandboxes.experiment = Experiment(
            prediction, self._context.connect(), self._sandboxes.main, partial(self.conclude, prediction)
        )
        return self._sandboxes.experiment

    def conclude(self, prediction: Prediction, seen: Observation) -> Shown:
        """Keep the record of a finished experiment, and compare the prediction with it."""
        self._context.memory.last = prediction.id
        self._context.memory.seen[prediction.id] = seen
        return self.show_comparison(prediction, seen)

    def show_comparison(self, prediction: Prediction, seen: Observation) -> Shown:
        """Compare a prediction with the record of its experiment, and show the verdict."""
        chosen = self._context.memory.predicted.get(prediction.id)
        usual = self._context.lesson.usual_choice(prediction.id)
        choice, at = (chosen.key, chosen.at) if chosen else (None, None)
        verdict = compare(prediction, choice, seen, at, usual=usual, real=self._context.real)
        verdict = replace(verdict, output=seen.output, began=seen.began)
        certain = chosen and self._context.memory.sure.get(prediction.id) == "certain"
        self._context.memory.verdicts[prediction.id] = verdict
        self._mark(prediction, {"passed": "true", "wrong": "false"}.get(verdict.outcome))
        self._results.keep_run(seen, verdict)
        notes = [
            seen.other_nodes if verdict.changed or not verdict.evidence else None,
            self._results.record(prediction.id, verdict),
        ]
        if certain and verdict.outcome == "wrong":
            notes.insert(0, "You were certain. Surprises like this are the ones you remember.")
        return self._results.show(verdict, prediction, notes, real=self._context.real)

    def _compare_recorded(
        self, prediction: Prediction, cluster: Any, sandbox: str | None, seen: Observation
    ) -> Verdict:
        """Compare a prediction with the cluster's events and the notebook's calls, without an experiment."""
        chosen = self._context.memory.predicted.get(prediction.id)
        calls = tuple(NOTEBOOK.calls)
        seen = replace(seen, calls=calls, sandbox=sandbox or self._sandboxes.last_called(calls))
        seen = with_recorded_events(
            cluster, sandbox, seen, lambda seen: isinstance(read(prediction.happened, seen), tuple)
        )
        # Events that were passed in may have any timestamps.
        at = None if cluster is None or chosen is None else chosen.at
        usual = self._context.lesson.usual_choice(prediction.id)
        verdict = compare(
            prediction, chosen.key if chosen else None, seen, at, usual=usual, real=self._context.real
        )
        self._context.memory.verdicts[prediction.id] = verdict
        return verdict

    def check(self, prediction: Prediction, cluster: Any, sandbox: str | None, seen: Observation) -> Shown:
        """Judge a prediction by its last experiment or, given a cluster or events, by those."""
        experiments = self._context.memory.seen
        if prediction.id in experiments and cluster is None and not seen.events:
            return self.show_comparison(prediction, experiments[prediction.id])
        with interruptible():
            verdict = self._compare_recorded(prediction, cluster, sandbox, seen)
        notes = [self._results.keep_run(seen, verdict), self._results.record(prediction.id, verdict)]
        return self._results.show(verdict, prediction, notes, real=self._context.real)
