"""The pure rules that turn an observation into a verdict.

>>> from superlearner.core.history import Event
>>> alive = Exercise("alive", "Start a process", passed=lambda seen: seen.of("process_started"), praise="It runs.")
>>> judge(alive, Observation(events=(Event("process_started", name="counter"),))).outcome
'passed'
>>> judge(alive, Observation(answers={"value": ...})).outcome
'not tried'
"""

from dataclasses import replace
from typing import Any

from superlearner.core.history import Event
from superlearner.teaching.definition.challenge import Challenge
from superlearner.teaching.definition.check import (
    Exercise,
    Mistake,
    Observation,
    Outcome,
    Prediction,
    Raised,
    Verdict,
    known_at,
    read,
    read_evidence,
)
from superlearner.teaching.grading.attack_verdicts import ATTACK, failure_of_check, judge_attack
from superlearner.teaching.grading.comparable import short
from superlearner.teaching.grading.error_hints import RAISED_HINTS, READ_THE_ERROR, hint_for
from superlearner.teaching.grading.missing_await import NOT_AWAITED

#: The start of the message for a crash that none of the exercise's known mistakes explains.
CRASHED = "It crashed during the check. "
#: The number of exits shown as evidence of a crash.
EXITS = 3

#: Exit reasons that indicate a programming error. Such a solution never passes, even if a restart hides the error.
_CODE_ERRORS = (
    "AttributeError: ",
    "BadReturn: ",
    "IndexError: ",
    "InvalidSpec: ",
    "KeyError: ",
    "NameError: ",
    "TypeError: ",
    "UnboundLocalError: ",
)

#: Further errors that do so, unless they are raised on purpose. They only keep a known mistake from being blamed.
_SLIPS = (
    "CallsItself: ",
    "FileNotFoundError: ",
    "ImportError: ",
    "ModuleNotFoundError: ",
    "NotInProcess: ",
    "RecursionError: ",
    "RuntimeError: ",
    "StopIteration",
    "ValueError: ",
    "ZeroDivisionError: ",
    "io.UnsupportedOperation: ",
)

AS_PREDICTED = "As you predicted."
#: Replaces the explanation of a result that the lesson's original code does not produce.
_CHANGED = "The lesson's original code gives a different result. Did you change a cell?"
NOT_YET = "It runs, but does not yet do what was asked."
_REPAIRED = "Repaired: with this code the outage does not happen."


def judge(exercise: Exercise, seen: Observation) -> Verdict:
    """Return the first verdict that applies: not tried, no await, no reply, mistake, bad return, passed, crash."""
    verdict = _first_verdict(exercise, seen)
    # A run that has ended early would break requirements that are not the cause.
    if verdict.outcome in ("passed", "not tried") or seen.aborted or seen.unawaited or seen.crash:
        return verdict
    mismatch = read(lambda seen: next(iter(exercise.mismatches(seen)), None), seen)
    if mismatch is not None and verdict.outcome == "wrong" and verdict.mistake is None:
        verdict = replace(verdict, message=NOT_YET, evidence=tuple(mismatch.evidence))
    return replace(verdict, mismatch=mismatch)


def _check_failed(exercise: Exercise, why: object) -> Verdict:
    text = f"The check itself has failed, so your code was not judged. Run it again. {why}"
    return Verdict(exercise.id, "not tried", text, reason_code="check_failed")


def _first_verdict(exercise: Exercise, seen: Observation) -> Verdict:
    if seen.forgotten_faults:
        return not_judged(exercise.id, seen.forgotten_faults)
    if seen.untouched:
        text = "There is still a ... in the cell above. Replace it, run that cell, then run this one again."
        return Verdict(exercise.id, "not tried", text, line=seen.blank, reason_code="untouched")
    if seen.check_error is not None:
        return _check_failed(exercise, seen.check_error)
    if isinstance(exercise, Challenge):
        if failure := failure_of_check(seen):
            return _check_failed(exercise, failure)
        if ATTACK in seen.answers:
            return judge_attack(exercise, seen)
    if seen.unawaited and judge(exercise, replace(seen, unawaited="")).outcome != "passed":
        # Any other finding would be a consequence of this.
        return Verdict(exercise.id, "wrong", NOT_AWAITED, hint=RAISED_HINTS["coroutine"], line=seen.unawaited)
    if seen.aborted is not None:
        if seen.died is not None and is_code_error(str(seen.died.reason)):
            return _crashed(exercise, seen, "")  # that happened first
        # The record is incomplete, so other findings would be unreliable.
        return Verdict(exercise.id, "wrong", seen.aborted, _exits(seen)[-EXITS:], hint_for(seen.aborted))
    errors = [event for event in seen.of("process_exited") if is_code_error(str(event.reason))]
    slips = errors or _slips(seen)
    for mistake in _possible_mistakes(exercise, seen):
        evidence = read_evidence(mistake, seen)
        # After a programming error, only a mistake about that error counts.
        if evidence is not None and (not slips or (evidence and all(e in slips for e in evidence))):
            outcome: Outcome = "crashed" if seen.crash is not None or errors else "wrong"
            return Verdict(
                exercise.id,
                outcome,
                mistake.message,
                tuple(evidence),
                mistake.hint,
                mistake.id,
                line=seen.line,
            )
    bad_return = next((event for event in errors if "BadReturn: " in str(event.reason)), None)
    if bad_return is not None:
        return _bad_return(exercise, bad_return, "" if seen.died else seen.line)
    proof = read_evidence(exercise, seen) if seen.crash is None and not errors else None
    if proof is not None:
        return Verdict(exercise.id, "passed", exercise.praise, tuple(proof))
    raised = [(f"{label}: ", answer) for label, answer in seen.answers.items() if isinstance(answer, Raised)]
    if seen.crash is not None:
        # After the learner's function has raised, the script fails on whatever that left undone.
        first = next((error for _, error in raised if is_code_error(str(error))), seen.crash)
        return _crashed(exercise, seen, str(first))
    if raised or seen.line or errors:
        return _crashed(exercise, seen, "".join(map(str, raised[0])) if raised else "")
    got = ", ".join(f"{label} = {short(answer)}" for label, answer in seen.answers.items())
    return Verdict(exercise.id, "wrong", f"{NOT_YET} Seen: {got or 'no answers'}.")


def not_judged(about: str, faults: tuple[str, ...]) -> Verdict:
    """Return the verdict on a run that faults from elsewhere would distort."""
    which = (
        "A fault that was injected earlier is"
        if len(faults) == 1
        else "Faults that were injected earlier are"
    )
    text = f"{which} still active on this cluster: {'; '.join(faults)}. That could change the result."
    return Verdict(about, "not tried", text, label="not judged")


def is_code_error(reason: str) -> bool:
    """Return whether the summary of an exception indicates a programming error."""
    return reason.removeprefix("superlearner.errors.").startswith(_CODE_ERRORS)


def _possible_mistakes(exercise: Exercise, seen: Observation) -> list[Mistake]:
    """Return the known mistakes. After a failed start, that is only those about it: the record has no test in it."""
    if seen.crash is None or seen.crash.type != "StartFailed":
        return list(exercise.mistakes)
    return [one for one in exercise.mistakes if read_evidence(one, replace(seen, crash=None)) is None]


def _slips(seen: Observation) -> list[Event]:
    """Return the exits with an error that the learner's line has caused by accident, and that no fault explains."""
    if seen.died is None or seen.line.startswith(("raise", "assert")):
        return []
    if not str(seen.died.reason).removeprefix("superlearner.errors.").startswith(_SLIPS):
        return []
    return [event for event in seen.of(seen.died.kind) if event.reason == seen.died.reason]


def _bad_return(exercise: Exercise, died: Event, line: str) -> Verdict:
    """Return the verdict on a handler that returned an invalid value."""
    text = explain_bad_return(str(died.reason), died.detail.get("message", ""))
    message = f"The process {died.name} died: {text}"
    return Verdict(exercise.id, "crashed", message, (died,), hint_for(str(died.reason)), line=line)


def explain_bad_return(error: str, handled: str = "") -> str:
    """Reword the `BadReturn` in an error's text for a learner; empty if it has none."""
    text = error.partition("BadReturn: ")[2]
    handler, _, rest = text.partition(" returned ")
    if rest.startswith("None"):
        text = f"{handler} returned nothing. Is there a case for each message, and does each case end in a return?"
        if handled:
            _kind, _, message = handled.partition(" ")
            text += f" It had received {message}."
    elif handler.endswith(".handle_call"):
        value = rest.partition(": return ")[0]
        text = f"{handler} returned {value} and not a Reply. What does the caller get, and what does the process keep?"
    elif rest.startswith("Reply("):
        text = f"{handler} returned a Reply, but no caller is waiting for one. Return only the new state."
    return text


def _crashed(exercise: Exercise, seen: Observation, raised: str) -> Verdict:
    """Return the verdict on a crash, with the process's exit reason rather than its caller's error."""
    exits = _exits(seen)
    died = seen.died or next((event for event in exits if event.name and "traceback" in event.detail), None)
    first = exits.index(died) if died in exits else max(0, len(exits) - EXITS)
    what = raised if died is None else f"{died.name} died: {died.reason}".replace("superlearner.errors.", "")
    text = f"{CRASHED}{what}"
    in_handler = died is not None and ", in handle_" in str(died.detail.get("traceback"))
    hint = hint_for(what, in_handler=in_handler) or READ_THE_ERROR
    return Verdict(exercise.id, "crashed", text, exits[first : first + EXITS], hint, line=seen.line)


def compare(
    prediction: Prediction,
    predicted: Any,
    seen: Observation,
    predicted_at: float | None = None,
    *,
    usual: str | None = None,
    real: bool = True,
) -> Verdict:
    """Return the verdict on a prediction, given what was seen afterwards.

    Parameters
    ----------
    prediction
        The question.
    predicted
        The key of the choice; None or ``...``: none was made, so what happened is shown without a judgement.
    seen
        The record.
    predicted_at
        When the choice was made, as Unix time. One made after the result does not count.
    usual
        The choice that the lesson's original code produces; ``why`` is shown only for it. None: always.
    real
        Whether the experiment ran on real processes.
    """
    if prediction.needs_real and not real:
        text = (
            f"This experiment needs real processes: it relies on {prediction.needs_real}, which is not simulated. "
            "Ignore its output here, and run it with `superlearner lab` on a real cluster, or on Binder."
        )
        return Verdict(prediction.id, "not tried", text)
    happened = read(prediction.happened, seen)
    if happened is None or isinstance(happened, str):
        text = (
            happened
            or "The experiment did not get as far as the question. Run this step from its first cell; "
            "if you changed a cell, look there first."
        )
        return Verdict(prediction.id, "not tried", text)
    choice, evidence = happened
    changed = usual not in (None, choice)
    if not changed:
        why = prediction.why
    elif choice in prediction.repaired:
        why = _REPAIRED
    else:
        why = _CHANGED
    result = f"{as_sentence(prediction.choices[choice])} {why}".rstrip()
    if predicted is None or predicted is ...:
        text = (
            f"What happened: {result} It is not judged without a prediction: "
            "next time, choose an answer above before you run this cell."
        )
        return Verdict(prediction.id, "not tried", text, tuple(evidence), changed=changed, why=why)
    if predicted_at is not None and predicted_at > known_at(evidence):
        text = (
            f"What happened: {result} You chose afterwards, so it does not count as a prediction. Run this step "
            "again, and choose before anything breaks."
        )
        return Verdict(prediction.id, "not tried", text, tuple(evidence), changed=changed, why=why)
    if choice == predicted:
        text = f"{AS_PREDICTED} {result}"
        return Verdict(prediction.id, "passed", text, tuple(evidence), changed=changed, why=why)
    text = f"You chose “{as_sentence(prediction.choices[predicted])}” What happened instead: {result}"
    return Verdict(prediction.id, "wrong", text, tuple(evidence), changed=changed, why=why)


def as_sentence(text: str) -> str:
    """Add a full stop to a choice that ends in a word or a number.

    >>> as_sentence("30"), as_sentence("It restarts.")
    ('30.', 'It restarts.')
    """
    return f"{text}." if text[-1:].isalnum() else text


def _exits(seen: Observation) -> tuple[Event, ...]:
    """Return the unintended exits and failures, oldest first."""
    wanted = ("process_exited", "start_failed", "supervisor_gave_up", "instance_exited")
    return tuple(
        event for event in seen.events if event.kind in wanted and event.reason not in ("normal", "shutdown")
    )
