"""Challenges: shows the verdict on an attack with the replay of its run, and after a pass the repair."""

from collections.abc import Callable
from dataclasses import replace

from superlearner.core.checking.operations import Operation
from superlearner.teaching.definition.challenge import Challenge
from superlearner.teaching.definition.challenge_system import repair_diff
from superlearner.teaching.definition.check import Observation, Verdict
from superlearner.teaching.grading.attack_verdicts import ATTACK, Attack, allowed_moves
from superlearner.teaching.grading.comparable import reply_text, short
from superlearner.teaching.grading.recorder import local_names
from superlearner.teaching.questions import results
from superlearner.teaching.questions.context import LessonContext
from superlearner.teaching.ui.feedback import Shown, show_note

#: The most calls that are listed of the run on the repaired system.
_CALLS = 8
_DIFFERS = (
    "On your real cluster this attack had a different result, so it depends on timing or placement. "
    "The verdict is from this simulated run, which is the same every time."
)


def present(
    context: LessonContext,
    challenge: Challenge,
    seen: Observation,
    verdict: Verdict,
    saved: str,
    show: Callable[..., Shown],
) -> Shown:
    """Show the result of an attempt. `saved` is the note about the learner's progress."""
    has_passed = verdict.outcome == "passed"
    if not verdict.evidence:  # a replay needs a step to open at, even if the attack has done nothing
        verdict = replace(verdict, evidence=tuple(seen.of("sandbox_started")))
    notes = [
        _DIFFERS if seen.answers.get(ATTACK, Attack()).differs_from_real else None,
        None if has_passed else seen.other_nodes,
        allowed_moves(challenge) if seen.untouched else None,
        "The repair is below the replay." if has_passed else results.HINT,
        results.keep_run(context, seen, verdict),
        saved,
    ]
    shown = show(context, verdict, challenge, notes, real=seen.run.real if seen.run else context.real)
    if not has_passed:
        return shown
    repair = show_note("The repair", challenge.why, code=repair_diff(challenge))
    return _followed_by(shown, repair, _on_repaired(seen.answers[ATTACK].on_repaired))


def _on_repaired(seen: Observation) -> Shown:
    """Describe what the same attack has done to the repaired system."""
    lines = [_call_text(call) for call in seen.calls[-_CALLS:]]
    if (error := seen.answers[ATTACK].error) and seen.run:
        lines.append(f"Your attack ended early. {local_names(error, seen.run.id)}")
    if audit := seen.answers[ATTACK].audit:
        lines.append(audit)
    which = f"last {_CALLS} calls" if len(seen.calls) > _CALLS else "calls"
    return show_note(
        "Your attack on the repaired system (simulated)",
        f"This time the claim held. These were your {which}:",
        items=lines,
    )


def _call_text(call: Operation) -> str:
    _, _, process = call.subject.rpartition("/")
    return f"You called {process} with {short(call.argument)} and got {reply_text(call)}."


def _followed_by(shown: Shown, *notes: Shown) -> Shown:
    html = "".join(note.html for note in notes)
    if shown.widget is not None:
        from ipywidgets import HTML

        # As a child, it is closed with the verdict when the cell runs again.
        shown.widget.children = (*shown.widget.children, HTML(html))
    return replace(shown, text="\n".join(one.text for one in (shown, *notes)), html=shown.html + html)
