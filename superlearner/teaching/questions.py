"""The object `q` in a lesson's notebook: predict, check, hint, solution.

>>> import superlearner.teaching as teaching
>>> q = teaching.lesson("01")                                                   # doctest: +SKIP
>>> q.predict("process", "fresh")                                               # doctest: +SKIP
>>> q.check("counter", Counter)                                                 # doctest: +SKIP

Whatever the learner's code does, these methods answer; they raise only when the notebook's own text asks for
a question that its lesson does not have.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from html import escape
from typing import Any

from superlearner.core.checking.operations import Operation
from superlearner.core.history import Event
from superlearner.errors import NoSandbox, SuperlearnerError
from superlearner.teaching.authoring.exercise_script import run_source, standalone
from superlearner.teaching.check import (
    BROKE,
    ChartQuestion,
    Exercise,
    Observation,
    Prediction,
    Question,
    Recall,
    Verdict,
    compare,
    judge,
    read,
)
from superlearner.teaching.grading.comparable import comparable, short
from superlearner.teaching.grading.failure_explanation import shortest, story
from superlearner.teaching.grading.kernel_history import NOTEBOOK, Choice, interruptible, own_labels, own_name
from superlearner.teaching.grading.recorder import MAIN, read_events, traced
from superlearner.teaching.housekeeping.fault_alerts import acknowledge_own
from superlearner.teaching.housekeeping.leftovers import left_by_others, names_beside
from superlearner.teaching.housekeeping.required_nodes import restore_nodes
from superlearner.teaching.lesson import Lesson, find_lesson
from superlearner.teaching.progress import Entry, Progress, completion, is_done
from superlearner.teaching.schedules import in_words, try_work
from superlearner.teaching.ui.choices import SURE, arranged, choice_buttons, stacked, with_actions
from superlearner.teaching.ui.experiment import Experiment
from superlearner.teaching.ui.feedback import (
    Shown,
    outcome_word,
    show_note,
    show_question,
    show_verdict,
    still_picture,
    written_anew,
)
from superlearner.teaching.ui.replay import Replay, replace_widget, replay_widget
from superlearner.views.replay.storyboard import transcript
from superlearner.views.stage.predictions import MARKS
from superlearner.views.text.story import story as tell

_HINT = "q.hint() gives a hint."
_REPLAY = "q.replay() shows it."


class NoQuestion(SuperlearnerError, LookupError):
    """The lesson has no exercise or prediction of that id."""

    code = "no_question"
    advice = "The ids stand in the lesson's check.py."


def lesson(name: str, cluster: Any = None, *, progress: Progress | None = None) -> Questions:
    """Return the questions of one lesson, found as `find_lesson` says.

    Parameters
    ----------
    name
        The lesson's folder name, such as ``"01_a_process_that_dies"``, or its number.
    cluster
        The cluster on which the lesson's experiments and exercises run.
    progress
        Where to note what was done. Default: the learner's own file.

    Raises
    ------
    LessonNotFound
        If there is no such lesson; the message says where it was looked for.
    """
    if cluster is not None:
        acknowledge_own(cluster)
        restore_nodes(cluster)
    return Questions(find_lesson(name), progress or Progress(), cluster)


class Questions:
    """The exercises and predictions of one lesson, asked and answered in a notebook."""

    def __init__(self, lesson: Lesson, progress: Progress, cluster: Any = None) -> None:
        self.lesson = lesson
        self._progress = progress
        self._cluster = cluster
        self._experiment: Experiment | None = None
        self._questions = lesson.questions()
        self._earlier = lesson.earlier_questions()
        self._memory = NOTEBOOK.memory(lesson)
        self._recall_predictions()
        for question in self._questions.values():
            NOTEBOOK.words.update(() if isinstance(question, Exercise) else question.choices)

    def _recall_predictions(self) -> None:
        """Take up the predictions that this notebook has made in an earlier kernel."""
        with suppress(OSError):  # a check says why
            for about, said in self._progress.predictions(self.lesson.name, own_name()).items():
                question, key, at = self._questions.get(about), str(said.get("key")), said.get("at")
                if not isinstance(question, Prediction):
                    continue
                if key in question.choices and isinstance(at, float):
                    self._memory.predicted.setdefault(about, Choice(key, at))
                if said.get("sure") in SURE:
                    self._memory.sure.setdefault(about, said["sure"])

    def _keep_prediction(self, about: str, **said: Any) -> None:
        self._save(lambda: self._progress.predicted(self.lesson.name, own_name(), about, **said))

    def __repr__(self) -> str:
        return self._cover().text

    def _repr_mimebundle_(self, include: Any = None, exclude: Any = None) -> dict[str, Any]:
        """Show the lesson, how far the learner has come, and a button that starts it anew."""
        cover = self._cover()
        with suppress(ImportError):  # no widgets: text and HTML say the same
            from superlearner.teaching.ui.reset_button import with_button

            cover = replace(cover, widget=with_button(cover.html, self.lesson))
        return cover._repr_mimebundle_()

    def _cover(self) -> Shown:
        done, required = completion(self._questions, self._entries())
        return show_note(self.lesson.title, f"{done} of {required} done. q.progress() lists them.")

    @property
    def _real(self) -> bool:
        """Whether the lesson's cluster consists of real processes."""
        return bool(getattr(self._cluster, "real", True))

    @property
    def sandbox(self) -> str:
        """The id of this notebook's own sandbox, such as ``lesson-01-3f2a91``; a copy of the notebook has another."""
        return f"{self._stem}-{own_name()}"

    @property
    def _stem(self) -> str:
        return f"lesson-{self.lesson.name.partition('_')[0]}"

    def _check_id(self, exercise: str) -> str:
        """Return the id of the first sandbox in which an exercise is tried."""
        return f"{self.sandbox.replace('lesson', 'check')}-{exercise}"

    def start(self, app: Any, name: str = "", **options: Any) -> Any:
        """Start an application in this notebook's own sandbox, and return that; an earlier one is replaced.

        With a `name` it is one more sandbox, beside the first. The options are those of `Cluster.create_sandbox`;
        labels mean this notebook's sandboxes only.
        """
        cluster = self._needed_cluster()
        id = f"{self.sandbox}-{name}" if name else self.sandbox
        with suppress(NoSandbox):
            cluster.destroy_sandbox(id)
        if self._experiment is not None:
            self._experiment.begin_again(id)
        return cluster.create_sandbox(id, app, **traced(own_labels(options, self.sandbox)))

    def clean_up(self, cluster: Any = None) -> None:
        """Destroy this notebook's own sandboxes, if there are any: at the end, or from an earlier run."""
        MARKS.pop(self.sandbox, None)
        cluster = cluster or self._needed_cluster()
        _destroy(cluster, [info.id for info in cluster.sandboxes() if self._is_own(info.id)])
        acknowledge_own(cluster)

    def clean_up_others(self) -> Shown:
        """Destroy what `q` has started in your other lessons and nobody has cleaned up; all else stays."""
        left = self._left_by_others()
        _destroy(self._needed_cluster(), left)
        return show_note("Other lessons", f"Removed: {', '.join(left) or 'nothing, since nothing was left'}.")

    def _left_by_others(self) -> dict[str, str]:
        """Return the sandboxes of this learner's other lessons, each with its lesson's number."""
        if self._cluster is None:
            return {}
        own = self._stem.removeprefix("lesson-"), own_name()
        try:
            return left_by_others([info.id for info in self._cluster.sandboxes()], names_beside(), own)
        except SuperlearnerError:  # the cells that need the cluster say why
            return {}

    def _about_others(self) -> Shown | None:
        """Offer to remove what other lessons have left; None where there is nothing."""
        left = self._left_by_others()
        if not left:
            return None
        lessons = ", ".join(sorted(set(left.values())))
        text = f"Sandboxes of other lessons ({lessons}) are still there: {len(left)}. If you have finished there,"
        stays = "What you have created without `q` stays."
        typed = show_note("Other lessons", f"{text} `q.clean_up_others()` removes them. {stays}")
        clicked = show_note("Other lessons", f"{text} remove them. {stays}")
        return replace(typed, widget=with_actions(clicked.html, {"Remove them": self.clean_up_others}))

    def story(self) -> str:
        """Return what has happened in this notebook's sandboxes since each was started, in sentences."""
        cluster = self._needed_cluster()
        events = {
            event.seq: event
            for info in cluster.sandboxes()
            if self._is_own(info.id)
            for event in _since_created(cluster.story(info.id))
        }
        told = tell(
            sorted(events.values(), key=lambda event: event.at), title="this notebook", real=self._real
        )
        return (
            told.replace(f"{self.sandbox}-", "").replace(f"{self.sandbox}/", "").replace(self.sandbox, MAIN)
        )

    def _is_own(self, id: str) -> bool:
        return id == self.sandbox or id.startswith(f"{self.sandbox}-")

    def recall(self, about: str | None = None, choice: Any = ...) -> Shown:
        """Ask what earlier lessons have shown: a click, or a typed `choice`, is answered at once.

        Without `about` all are asked, above the button that starts the lesson anew. Where other lessons have left
        sandboxes, one more removes these.
        """
        asked = [
            question
            for question in self._questions.values()
            if isinstance(question, Recall) and about in (None, question.id)
        ]
        if not asked:
            raise NoQuestion(f"{self.lesson.name} has no question {about!r} to recall.")
        if choice in asked[0].choices if isinstance(choice, str) else False:
            return show_note(asked[0].question, self._recalled(asked[0], choice))
        refused = _refused(choice)
        shown = [
            show_question(
                "recall",
                question,
                f"{refused} From memory:".strip(),
                self._recall_buttons(question, refused),
            )
            for question in asked
        ]
        widgets = [one.widget for one in shown]
        if about is None:
            if others := self._about_others():
                shown.append(others)
                widgets.append(others.widget)
            with suppress(ImportError):
                from superlearner.teaching.ui.reset_button import start_anew

                widgets.append(start_anew(self.lesson))
        return Shown(
            "\n".join(one.text for one in shown),
            "".join(one.html for one in shown),
            widget=stacked(widgets),
        )

    def ask(self, about: str, choice: Any = ...) -> Shown:
        """Ask a question about a chart; a click, or a typed `choice`, gets immediate feedback."""
        question = self._question(about)
        if not isinstance(question, ChartQuestion):
            raise NoQuestion(f"{about!r} is not a question about a chart: use q.check({about!r}, ...).")
        if isinstance(choice, str) and choice in question.choices:
            return show_note(question.question, self._recalled(question, choice))
        refused = _refused(choice)
        text = f"{refused} From the chart:".strip()
        return show_question("ask", question, text, self._recall_buttons(question, refused))

    def _recall_buttons(self, question: Recall | ChartQuestion, refused: str) -> Any:
        return choice_buttons(
            question.question,
            arranged(question.question, question.choices),
            None,
            lambda key: escape(self._recalled(question, key)),
            said=escape(refused),
        )

    def _recalled(self, question: Recall | ChartQuestion, choice: str) -> str:
        right = choice == question.right
        self._save(
            lambda: self._progress.checked(
                self.lesson.name,
                question.id,
                "passed" if right else "wrong",
                mistake=None if right else choice,
            )
        )
        if right:
            return f"Right. {question.why}"
        return f"Not quite. The answer is: {question.choices[question.right]} {question.why}"

    def predict(self, about: str, choice: Any = ..., *, sure: str | None = None) -> Shown:
        """Answer a prediction with one of its choices; without one, show the question with a button for each.

        What counts is the last choice, and only if it was made before the result could be known.

        Parameters
        ----------
        about
            The prediction's id.
        choice
            The key of a choice. ``...`` (the starter's place-holder) means: not answered yet.
        sure
            ``"guess"``, ``"fairly"`` or ``"certain"``.
        """
        prediction = self._prediction(about)
        self._memory.last = about
        if isinstance(choice, str) and choice in prediction.choices:
            said = self._choose(prediction, choice)
            if sure is not None:
                said = f"{said} {self._be_sure(prediction, sure)}"
            return show_note(prediction.question, said)
        refused = _refused(choice)
        if sure is not None:
            refused = f"{refused} {self._be_sure(prediction, sure)}".strip()
        known = self._memory.predicted.get(about)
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
            self._memory.sure.get(about),
            lambda key: escape(self._be_sure(prediction, key)),
            wide=False,
        )
        text = f"{refused} Choose what you expect:".strip()
        return show_question("predict", prediction, text, stacked([buttons, certainty]))

    def _choose(self, prediction: Prediction, choice: str) -> str:
        known = self._memory.predicted.get(prediction.id)
        chosen = self._memory.choose(prediction.id, choice)
        self._keep_prediction(prediction.id, key=chosen.key, at=chosen.at)
        self._mark(prediction, "predicted")
        said = f"You predict: {prediction.choices[choice]}"
        judged = self._memory.verdicts.get(prediction.id)
        if judged and judged.evidence and (known is None or known.key != choice):
            return f"{said} It has happened already: run the experiment again, and this choice counts."
        return f"{said} Now find out."

    def _mark(self, prediction: Prediction, mark: str | None) -> None:
        """Show on the live picture what has become of the newest prediction."""
        MARKS.pop(self.sandbox, None)
        if prediction.process and mark:
            MARKS[self.sandbox] = {prediction.process: mark}

    def _be_sure(self, prediction: Prediction, sure: str) -> str:
        if sure not in SURE:
            return f"{short(sure)} is not one of: {', '.join(SURE)}."
        self._memory.sure[prediction.id] = sure
        self._keep_prediction(prediction.id, sure=sure)
        return f"You are {SURE[sure].removeprefix('I am ')}."

    def experiment(self, about: str) -> Experiment:
        """Record what happens in the block of a ``with`` statement, and compare the prediction `about` with that."""
        prediction = self._prediction(about)

        def compared(seen: Observation) -> Shown:
            self._memory.last = about
            self._memory.seen[about] = seen
            return self._show_comparison(prediction, seen)

        self._experiment = Experiment(prediction, self._needed_cluster(), self.sandbox, compared)
        return self._experiment

    def _show_comparison(self, prediction: Prediction, seen: Observation) -> Shown:
        chosen = self._memory.predicted.get(prediction.id)
        usual = self.lesson.usual_choice(prediction.id)
        choice, at = (chosen.key, chosen.at) if chosen else (None, None)
        verdict = compare(prediction, choice, seen, at, usual=usual)
        certain = chosen and self._memory.sure.get(prediction.id) == "certain"
        self._memory.verdicts[prediction.id] = verdict
        self._mark(prediction, {"passed": "true", "wrong": "false"}.get(verdict.outcome))
        self._keep_run(seen, verdict)
        notes = [
            seen.other_nodes if verdict.changed or not verdict.evidence else None,
            self._remember(prediction.id, verdict),
        ]
        if certain and verdict.outcome == "wrong":
            notes.insert(0, "You were certain. A surprise like this one is remembered best.")
        return self._shown(verdict, prediction, notes, real=self._real)

    def _needed_cluster(self) -> Any:
        if self._cluster is None:
            import superlearner

            self._cluster = superlearner.connect()
        return self._cluster

    def check(
        self,
        about: str,
        given: Any = None,
        *,
        cluster: Any = None,
        sandbox: str | None = None,
        events: Iterable[Event] = (),
        **values: Any,
    ) -> Shown:
        """Judge an exercise or compare a prediction with what was recorded.

        A prediction is compared with the events of the cluster and with the answers that this notebook got; what its
        variables hold does not matter.

        Parameters
        ----------
        about
            The exercise's or prediction's id.
        given
            What the learner made, where the exercise asks for something that is then run: a class, a spec, or
            a function without arguments that returns one.
        cluster
            For an exercise that is run: run it in a sandbox of its own on this cluster; default: on this machine,
            without a cluster. Else: read the events that this cluster has recorded.
        sandbox
            Read the events of this sandbox only.
        events
            The recorded events themselves, where there is no cluster to ask.
        values
            Further values that the check asks for.
        """
        question = self._question(about)
        self._memory.last = about
        if isinstance(question, Recall):
            return self.recall(about)
        if isinstance(question, ChartQuestion):
            return self.ask(about)
        if isinstance(question, Prediction) and about in self._memory.seen and cluster is None and not events:
            return self._show_comparison(question, self._memory.seen[about])
        seen = Observation(tuple(events), {name: comparable(value) for name, value in values.items()})
        with interruptible():
            if isinstance(question, Prediction):
                verdict = self._compare(question, cluster, sandbox, seen)
            elif question.script:
                seen = self._try(question, given, cluster, explained=True)
                verdict = self._judge(question, given, seen)
            else:
                seen = _recorded(cluster, sandbox, seen, lambda seen: read(question.passed, seen) is not None)
                verdict = self._judge(question, given, seen)
        failed = isinstance(question, Exercise) and verdict.outcome in ("wrong", "crashed")
        if failed:
            verdict = replace(verdict, evidence=story(seen, verdict.evidence))
        notes = [
            seen.other_nodes if failed else None,
            _about_schedule(question, verdict, seen),
            self._way_on(question, verdict),
            self._keep_run(seen, verdict),
            self._remember(about, verdict),
        ]
        return self._shown(verdict, question, notes, real=seen.run.real if seen.run else self._real)

    def _shown(
        self, verdict: Verdict, question: Question, notes: Iterable[str | None], *, real: bool
    ) -> Shown:
        """Show a verdict; where widgets can be used, what a note says to type is a button."""
        remarks = [note for note in notes if note]
        typed = {_HINT: ("Hint", self.hint), _REPLAY: ("Replay", self.replay)}
        actions = {name: partial(act, question.id) for note, (name, act) in typed.items() if note in remarks}
        others = [note for note in remarks if note not in typed]
        picture, stage = "", None
        if isinstance(question, Exercise) and verdict.outcome != "passed" and _REPLAY in remarks:
            del actions["Replay"]
            view = self._memory.replays[question.id].view()
            picture, stage = still_picture(view), replay_widget(view)
        clicked = show_verdict(verdict, question, notes=others, real=real)
        shown = show_verdict(verdict, question, notes=remarks, real=real, picture=picture)
        widget = with_actions(clicked.html, actions)
        if stage is not None:
            from ipywidgets import HTML

            widget = stacked([widget or HTML(clicked.html), stage])
        return replace(shown, widget=replace_widget(f"verdict {question.id}", widget))

    def replay(self, about: str | None = None) -> Any:
        """Show the run of the last check or experiment, at the moment that has decided about its verdict.

        Step through it with its buttons or the arrow keys.

        Parameters
        ----------
        about
            The exercise's or prediction's id. Default: the last one that has a run to show.
        """
        replays = self._memory.replays
        last = replays.get(about) if about else next(reversed(replays.values()), None)
        if last is None:
            return show_note("Replay", "There is nothing to show yet: run a check or an experiment first.")
        view = last.view()
        return replace_widget(f"replay {about}", replay_widget(view)) or show_note("Replay", transcript(view))

    def _keep_run(self, seen: Observation, verdict: Verdict) -> str | None:
        """Keep a run that shows the evidence for `replay`, and say so."""
        self._memory.replays.pop(verdict.about, None)
        if seen.run is None or not verdict.evidence:
            return None
        tried = isinstance(self._question(verdict.about), Exercise)
        own = None if tried else MARKS.get(self.sandbox)
        said = verdict.message.removeprefix(BROKE) or BROKE
        self._memory.replays[verdict.about] = Replay(
            seen.run,
            verdict.evidence[-1],
            caller="the check" if tried else "your cell",
            predicted={MAIN: own} if own else {},
            violation=said.partition(". ")[0].strip() if tried and verdict.outcome != "passed" else "",
        )
        return _REPLAY

    def hint(self, about: str | None = None) -> Shown:
        """Show the next hint: first the one that the newest outcome has earned, then the general ones in order."""
        about = self._about(about)
        question = self._question(about)
        if isinstance(question, Recall):
            return show_note("Hint", "Guess: the answer is shown at once.")
        if isinstance(question, ChartQuestion):
            return show_note("Hint", 'Press "Run all" above the chart, then hover over its points.')
        verdict = self._memory.verdicts.get(about)
        read = self._memory.hints_read.setdefault(about, [])
        if verdict is not None and verdict.hint and verdict.hint not in read:
            title, text = "A hint for what the check has found", verdict.hint
        elif question.hints:
            # The last one is the strongest: it is shown again when there is no other.
            number = next(
                (n for n, hint in enumerate(question.hints, 1) if hint not in read), len(question.hints)
            )
            title, text = f"Hint {number} of {len(question.hints)}", question.hints[number - 1]
        else:
            return show_note("Hint", "This one has no hints: run the cells above it and read what they show.")
        if text not in read:
            read.append(text)
        note = self._save(lambda: self._progress.hinted(self.lesson.name, about, len(read)))
        last = question.hints and set(question.hints) <= set(read) and isinstance(question, Exercise)
        more = f'This was the last hint. q.solution("{about}") leads to a worked solution.' if last else None
        return show_note(title, text, items=[item for item in (more, note) if item])

    def solution(self, about: str | None = None, *, reveal: bool = False) -> Shown:
        """Show the worked solution, when `reveal` says that it is really wanted."""
        about = self._about(about)
        question = self._question(about)
        if not isinstance(question, Exercise):
            return show_note("Solution", "The cluster itself gives the answer: run the next cells.")
        if not reveal:
            left = set(question.hints) - set(self._memory.hints_read.get(about, ()))
            text = f'To read one worked solution, write q.solution("{about}", reveal=True).'
            more = " There are hints left: q.hint() shows the next one." if left else ""
            return show_note("Solution", text + more)
        if about not in self._questions:
            return show_note(
                "Solution", "This lesson no longer has the exercise. Start it anew for its newest text."
            )
        note = self._save(lambda: self._progress.revealed(self.lesson.name, about))
        code = self.lesson.solution(about)
        text = "One way among several. Read it, then write your own from memory."
        return show_note(
            f"A worked solution: {question.title}", text, code=code, items=[note] if note else []
        )

    def use(self, about: str, given: Any = None) -> Any:
        """Return what the learner made if it passes its check, else the worked one, so that the lesson can go on.

        Without `given` it is the worked one.
        """
        question = self._question(about)
        if not isinstance(question, Exercise) or not question.defines:
            raise NoQuestion(
                f"The exercise {about!r} of {self.lesson.name} makes nothing that could be used."
            )
        if given is not None:
            if self._passes(question, given):
                return given
            print(  # noqa: T201 - a plain line under the learner's cell
                f"Your {question.defines} has not passed its check yet. The next cells use a worked one in its "
                "place, so you can read on and come back."
            )
        source = standalone(self.lesson, about)
        return run_source(source, f"<the worked {question.defines}>")[question.defines]

    def _passes(self, exercise: Exercise, given: Any) -> bool:
        passed = self._memory.passed
        if exercise.id in passed and (passed[exercise.id] is given or not exercise.script):
            return True
        # The cell with the check may have been left out, or what it has tried was changed since.
        with interruptible():
            return (
                bool(exercise.script)
                and self._judge(exercise, given, self._try(exercise, given)).outcome == "passed"
            )

    def progress(self) -> Shown:
        """Show how far the learner has come in this lesson."""
        entries = self._entries()
        items = []
        for id, question in self._questions.items():
            entry = entries.get(id)
            title = question.title if isinstance(question, Exercise) else question.question
            if is_done(question, entry) and entry is not None:
                items.append(f"done ({outcome_word(question, entry.outcome)}): {title}")
            elif isinstance(question, ChartQuestion):
                items.append(f"optional: {title}")
            else:
                items.append(f"to do ({entry.outcome if entry else 'not tried'}): {title}")
        passed, required = completion(self._questions, entries)
        text = (
            f"{passed} of {required} done. Kept in {self._progress.path}; it is yours, delete it as you like."
        )
        if passed < required:
            text += " What is not passed yet can be tried again: run its step from its first cell on."
        return show_note(self.lesson.title, text, items=items)

    def _try(
        self, exercise: Exercise, given: Any, cluster: Any = None, *, explained: bool = False
    ) -> Observation:
        given = NOTEBOOK.value(exercise.defines) if given is None else given
        cluster = cluster or (self._needed_cluster() if exercise.needs_cluster else self._cluster)
        failed = NOTEBOOK.failed.get(exercise.defines)
        if failed is not None:
            seen = Observation(
                broken_off=f"{failed} So there is nothing new to try. Mend it, run it, then run this cell again."
            )
        elif given is None or given is ...:
            seen = Observation(answers={"given": ...})
        elif callable(NOTEBOOK.value(exercise.defines)) and not callable(given):
            seen = Observation(
                broken_off=f"Hand in {exercise.defines} itself, without brackets or quotes: "
                f'q.check("{exercise.id}", {exercise.defines}).'
            )
        elif not isinstance(given, type) and self._is_class(exercise):
            seen = Observation(
                broken_off=f"{exercise.defines} must be a class. Does its cell begin with “class {exercise.defines}”?"
            )
        else:
            id = self._check_id(exercise.id)
            other_nodes = restore_nodes(cluster) if exercise.needs_cluster else None
            seen = try_work(exercise, given, cluster, id)
            if explained:
                seen = shortest(exercise, seen, given, cluster, id, written_anew())
            seen = replace(seen, other_nodes=other_nodes)
        return seen

    def _is_class(self, exercise: Exercise) -> bool:
        """Return whether an exercise asks for a class."""
        return exercise.id in self._questions and bool(
            re.search(rf"^class {exercise.defines}\b", self.lesson.solution(exercise.id), re.MULTILINE)
        )

    def _judge(self, exercise: Exercise, given: Any, seen: Observation) -> Verdict:
        verdict = replace(judge(exercise, seen), output=seen.output)
        before = self._memory.verdicts.get(exercise.id)
        read = self._memory.hints_read.get(exercise.id, [])
        if verdict.hint in read and (before is None or before.hint != verdict.hint):
            read.remove(verdict.hint)  # other mistakes came between: it is worth reading again
        self._memory.verdicts[exercise.id] = verdict
        if verdict.outcome == "passed":
            self._memory.passed[exercise.id] = given
        return verdict

    def _compare(
        self, prediction: Prediction, cluster: Any, sandbox: str | None, seen: Observation
    ) -> Verdict:
        chosen = self._memory.predicted.get(prediction.id)
        calls = tuple(NOTEBOOK.calls)
        seen = replace(seen, calls=calls, sandbox=sandbox or self._sandbox_of(calls))
        seen = _recorded(
            cluster, sandbox, seen, lambda seen: isinstance(read(prediction.happened, seen), tuple)
        )
        # Events that were handed in may have any time.
        at = None if cluster is None or chosen is None else chosen.at
        usual = self.lesson.usual_choice(prediction.id)
        verdict = compare(prediction, chosen.key if chosen else None, seen, at, usual=usual)
        self._memory.verdicts[prediction.id] = verdict
        return verdict

    def _sandbox_of(self, calls: Sequence[Operation]) -> str:
        """Return the sandbox of this lesson that the notebook has called last; its text may name one itself."""
        subjects = (call.subject.partition("/")[0] for call in reversed(calls))
        return next((id for id in subjects if id.startswith(self._stem)), self.sandbox)

    def _way_on(self, question: Exercise | Prediction, verdict: Verdict) -> str | None:
        if isinstance(question, Prediction) or verdict.outcome == "passed":
            return None
        unknown = re.search(r"NameError: name '(\w+)'", verdict.message)
        if unknown and (about := NOTEBOOK.about_name(unknown[1])):
            return about
        return _HINT if verdict.hint or question.hints else None

    def _remember(self, about: str, verdict: Verdict) -> str | None:
        chosen = self._memory.predicted.get(about)
        sure = self._memory.sure.get(about) if chosen else None
        if sure and verdict.outcome != "not tried":  # it was said of this prediction, and of no later one
            del self._memory.sure[about]
            self._keep_prediction(about, sure=None)
        if verdict.changed and verdict.outcome != "not tried":
            return "Your progress stays as it was: it is about the lesson's own experiment."
        mistake = chosen.key if chosen and verdict.outcome == "wrong" else verdict.mistake
        note = self._save(
            lambda: self._progress.checked(
                self.lesson.name, about, verdict.outcome, sure=sure, mistake=mistake
            )
        )
        before = self._entries().get(about)
        if verdict.outcome == "not tried" and before is not None and before.outcome == "passed":
            return "You have passed this one before; that stays."
        return note

    def _entries(self) -> Mapping[str, Entry]:
        try:
            return self._progress.entries(self.lesson.name)
        except OSError:
            return {}  # a check says why

    def _save(self, note: Callable[[], Any]) -> str | None:
        try:
            note()
        except OSError as error:
            return f"(Your progress could not be saved: {error}.)"
        return None

    def _about(self, about: str | None) -> str:
        chosen = about or self._memory.last
        if chosen is None:
            raise NoQuestion(f"Say which one: {', '.join(self._questions)}.")
        return chosen

    def _question(self, about: str) -> Question:
        if about in self._earlier:
            return self._earlier[about]
        if about not in self._questions:
            raise NoQuestion(
                f"{self.lesson.name} has no question {about!r}; there are: {', '.join(self._questions)}."
            )
        return self._questions[about]

    def _prediction(self, about: str) -> Prediction:
        question = self._question(about)
        if not isinstance(question, Prediction):
            raise NoQuestion(f"{about!r} is no prediction: use q.check({about!r}, ...).")
        return question


def _destroy(cluster: Any, sandboxes: Iterable[str]) -> None:
    for id in sandboxes:
        with suppress(NoSandbox):
            cluster.destroy_sandbox(id)


def _refused(choice: Any) -> str:
    """Say that this is none of a question's choices; nothing where none was made."""
    return "" if choice is ... or choice is None else f"{short(choice)} is not one of the choices."


def _since_created(events: Sequence[Event]) -> Sequence[Event]:
    """Return the events of the newest sandbox with this id."""
    created = [place for place, event in enumerate(events) if event.kind == "sandbox_created"]
    return events[created[-1] :] if created else events


def _about_schedule(question: Exercise | Prediction, verdict: Verdict, seen: Observation) -> str | None:
    """Say under which schedules an exercise has passed, or which one is enough to break it."""
    if isinstance(question, Prediction) or verdict.outcome == "not tried" or not seen.steps:
        return None
    if verdict.outcome == "passed":
        many = len(question.schedules)
        return f"{many} schedules of faults were simulated." if many else None
    whole = question.schedule if seen.seed is None else question.schedules[seen.seed]
    of = "" if seen.seed is None else f" of seed {seen.seed}"
    told = in_words(seen)
    if len(seen.steps) < len(whole):
        return f"It takes only {len(seen.steps)} of the {len(whole)} steps{of}: {told}."
    return f"These were all {len(whole)} steps{of}: {told}." if of else None


def _recorded(
    cluster: Any, sandbox: str | None, seen: Observation, enough: Callable[[Observation], bool]
) -> Observation:
    """Return `seen` with the events of `cluster`, where there is one; wait a moment until they are `enough`."""
    if cluster is None:
        return seen
    events = read_events(cluster, sandbox, lambda events: enough(replace(seen, events=tuple(events))))
    return replace(seen, events=events)
