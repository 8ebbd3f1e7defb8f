"""Reveals hints one at a time, and worked solutions, and records what was read."""

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from superlearner.teaching.definition.check import ChartQuestion, Exercise, Puzzle, Question, Recall, Verdict
from superlearner.teaching.grading.verdicts import judge
from superlearner.teaching.questions.context import LessonContext
from superlearner.teaching.ui.feedback import Shown, show_note, with_folded

#: The title under which the hints that have been read are folded.
SO_FAR = "Hints so far"


class Hint(NamedTuple):
    """A hint that has just been revealed."""

    title: str
    text: str
    #: Such as that it was the last one.
    remarks: Sequence[str] = ()
    earlier: Sequence[str] = ()


def hint(context: LessonContext, about: str | None = None, hidden_error: str = "") -> Shown:
    """See `Questions.hint`."""
    title, text, remarks, earlier = reveal(context, context.resolve(about), hidden_error)
    return with_folded(show_note(title, text, items=remarks), SO_FAR, earlier)


def reveal(context: LessonContext, about: str, hidden_error: str = "") -> Hint:
    """Return the next hint. One about a `hidden_error` comes first: the check has seen only its symptom."""
    question = context.question(about)
    if isinstance(question, Recall):
        return Hint("Hint", "Take a guess: the answer is shown immediately.")
    if isinstance(question, ChartQuestion):
        return Hint("Hint", 'Hover over the points of the chart. "Run all" measures any that are missing.')
    verdict = context.memory.verdicts.get(about)
    read = context.memory.hints_read.setdefault(about, [])
    if hidden_error and hidden_error not in read:
        title = "An error that your code has caught"
        text = hidden_error
    elif verdict is not None and verdict.hint and verdict.hint not in read:
        title = _title_for(question, verdict)
        text = verdict.hint
    elif (displaced := _displaced_hint(context, about)) and displaced not in read:
        title = "A hint about another possible cause"
        text = displaced
    elif question.hints:
        # The last hint is the strongest, so it is repeated once all have been read.
        number = next(
            (n for n, hint in enumerate(question.hints, 1) if hint not in read), len(question.hints)
        )
        title = f"Hint {number} of {len(question.hints)}"
        text = question.hints[number - 1]
    else:
        return Hint("Hint", "This step has no hints. Run the cells above it, and read their output.")
    earlier = so_far(context, about, but=text, hidden_error=hidden_error)
    if text not in read:
        read.append(text)
    note = context.save(context.progress.hinted, about, len(read))
    last = question.hints and set(question.hints) <= set(read) and isinstance(question, Exercise)
    more = f'This was the last hint. q.solution("{about}") offers a worked solution.' if last else None
    if last and not context.lesson.has_solutions:
        more = "This was the last hint."
    return Hint(title, text, [remark for remark in (more, note) if remark], earlier)


def _title_for(question: Question, verdict: Verdict) -> str:
    """Say how specific a verdict's hint is. A check of requirements sees which one broke, but not why."""
    is_protocol = isinstance(question, Exercise) and question.network is not None
    if verdict.mistake is None or verdict.mismatch is not None or is_protocol:
        return "A general hint for this kind of failure"
    return "A hint about this mistake"


def _displaced_hint(context: LessonContext, about: str) -> str:
    """Return the hint that a failure would have got without its findings, which may be harmless."""
    exercise = context.question(about)
    verdict = context.memory.verdicts.get(about)
    if not (
        isinstance(exercise, Exercise) and verdict and verdict.findings and about in context.memory.failures
    ):
        return ""
    seen, _ = context.memory.failures[about]
    return judge(exercise, replace(seen, unawaited="")).hint


def so_far(context: LessonContext, about: str, *, but: str = "", hidden_error: str = "") -> list[str]:
    """Return the hints that the learner has read, and mark those about code that may have changed since."""
    verdict = context.memory.verdicts.get(about)
    current = {*getattr(context.question(about), "hints", ()), verdict.hint if verdict else ""}
    current |= {hidden_error, _displaced_hint(context, about)}
    return [
        f"Earlier hint: {hint}" if hint in current else f"Hint for an earlier attempt: {hint}"
        for hint in context.memory.hints_read.get(about, ())
        if hint != but
    ]


def solution(context: LessonContext, about: str | None = None, *, reveal: bool = False) -> Shown:
    """See `Questions.solution`."""
    about = context.resolve(about)
    question = context.question(about)
    if isinstance(question, Puzzle):
        return show_note(
            "Solution", "Press the puzzle's Hint button: after the last hint, it shows a solution."
        )
    if not isinstance(question, Exercise):
        return show_note("Solution", "The cluster itself gives the answer: run the next cells.")
    if not context.lesson.has_solutions:
        return show_note(
            "Solution", f'This lesson comes without worked solutions. q.hint("{about}") gives a hint.'
        )
    if not reveal:
        left = set(question.hints) - set(context.memory.hints_read.get(about, ()))
        text = f'To read one worked solution, write q.solution("{about}", reveal=True).'
        more = " There are hints left: q.hint() shows the next one." if left else ""
        return show_note("Solution", text + more)
    note = context.save(context.progress.revealed, about)
    code = context.lesson.solution(about)
    text = "This is one way to solve it. Read it, then write your own from memory."
    return show_note(f"A worked solution: {question.title}", text, code=code, items=[note] if note else [])
