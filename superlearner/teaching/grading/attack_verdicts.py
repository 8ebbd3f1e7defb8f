"""The pure rules that judge the record of an attack. What the learner's function returns or prints never counts."""

from dataclasses import replace

from superlearner._util.immutable import immutable
from superlearner.core.checking.operations import Operation
from superlearner.core.history import Event
from superlearner.teaching.definition.challenge import Challenge
from superlearner.teaching.definition.check import (
    Evidence,
    Observation,
    Verdict,
    known_at,
    read_evidence,
)
from superlearner.teaching.grading.finders import died

#: The label of the `Attack` among an observation's answers.
ATTACK = "the attack"
_BREAKS_BOTH = (
    "Your run contradicts the claim, but it does so on the repaired system too, so it has not found the flaw in "
    "this code. Look for an attack that needs only ordinary requests, and as few faults as possible."
)


@immutable
class Attack:
    """How the learner's function has ended."""

    #: The rule that it has broken, if any.
    foul: str = ""
    #: The error or the limit that has ended it early, and the learner's line at that moment.
    error: str = ""
    line: str = ""
    #: Whether that error is a slip in the function. An error of the cluster is a result, as in an experiment.
    is_bug: bool = False
    #: What the challenge's audit has found afterwards, as a sentence.
    audit: str = ""
    #: The record of the same function on the repaired system, if it has broken the flawed one.
    on_repaired: Observation | None = None
    #: Whether this simulated run is shown because the one on the real cluster had another result.
    differs_from_real: bool = False


def counterexample(challenge: Challenge, seen: Observation) -> Evidence | None:
    """Return what contradicts the claim in a complete run that kept to the rules; None if nothing does."""
    if seen.crash or seen.aborted or seen.answers[ATTACK].foul:
        return None
    return read_evidence(challenge, seen)


def same_result(challenge: Challenge, one: Observation, other: Observation) -> bool:
    """Return whether two runs on the flawed system would get the same verdict and hint."""

    def result(seen: Observation) -> object:
        if failure_of_check(seen) or ATTACK not in seen.answers:
            return None
        if counterexample(challenge, seen) is not None:
            return "broken"
        verdict = judge_attack(challenge, seen)
        return verdict.outcome, verdict.label, verdict.mistake

    return result(one) == result(other)


def failure_of_check(seen: Observation) -> str:
    """Return why a system could not be started or audited, which is never the attack's fault; empty if it could."""
    if seen.crash or (seen.aborted and seen.run):
        return str(seen.crash or seen.aborted)
    on_repaired = seen.answers.get(ATTACK, Attack()).on_repaired
    return failure_of_check(on_repaired) if on_repaired else ""


def allowed_moves(challenge: Challenge) -> str:
    """Return a challenge's rules as a sentence."""
    moves = {
        "call": map(repr, challenge.calls),
        "kill": map(repr, challenge.kills),
        "use": challenge.faults,
    }
    listed = {verb: ", ".join(names) for verb, names in moves.items()}
    return f"Allowed moves: {'; '.join(f'{verb} {names}' for verb, names in listed.items() if names)}."


def judge_attack(challenge: Challenge, seen: Observation) -> Verdict:
    """Return the first verdict that applies: not allowed, not broken, breaks the repair too, passed."""
    attack: Attack = seen.answers[ATTACK]
    on_repaired = attack.on_repaired
    if foul := attack.foul or (on_repaired and on_repaired.answers[ATTACK].foul):
        message = f"{foul} So this run says nothing about the claim. {allowed_moves(challenge)}"
        return Verdict(challenge.id, "wrong", message, line=attack.line, label="not allowed")
    evidence = counterexample(challenge, seen)
    if evidence is None or on_repaired is None:
        verdict = _not_broken(challenge, seen, attack)
    elif counterexample(challenge, on_repaired) is not None:
        verdict = Verdict(
            challenge.id, "wrong", _BREAKS_BOTH, _with_faults(seen, evidence), label="not the flaw"
        )
    else:
        message = f"The claim is false. {challenge.praise}"
        verdict = Verdict(challenge.id, "passed", message, _with_faults(seen, evidence))
    if attack.audit:
        verdict = replace(verdict, message=f"{verdict.message} {attack.audit}")
    if not attack.error:
        return verdict
    return replace(
        verdict, message=f"{verdict.message} Your attack ended early. {attack.error}", line=attack.line
    )


def _with_faults(seen: Observation, evidence: Evidence) -> tuple[Event | Operation, ...]:
    """Add the faults, crashes and migrations that came before the end of the evidence."""
    faults = [*seen.of("fault_injected"), *died(seen), *seen.of("sandbox_moved")]
    end = known_at(evidence)
    return (*(one for one in faults if one.at <= end and one not in evidence), *evidence)


def _not_broken(challenge: Challenge, seen: Observation, attack: Attack) -> Verdict:
    missing = f"This run does not show that the claim is false. Missing evidence: {challenge.evidence}."
    if attack.is_bug:
        return Verdict(challenge.id, "crashed", missing)
    verdict = Verdict(challenge.id, "wrong", missing, label="not broken yet")
    for mistake in challenge.mistakes:
        if read_evidence(mistake, seen) is not None:
            return replace(
                verdict, message=f"{missing} {mistake.message}", hint=mistake.hint, mistake=mistake.id
            )
    return verdict
