"""Runs an attack on a challenge's system and, if it breaks the claim, on the repaired system."""

import inspect
from contextlib import nullcontext, suppress
from dataclasses import replace
from functools import partial
from typing import Any

from superlearner.errors import NoSandbox, SuperlearnerError
from superlearner.teaching.definition.challenge import Challenge
from superlearner.teaching.definition.challenge_system import load_system
from superlearner.teaching.definition.check import Observation, Raised
from superlearner.teaching.grading.attack_moves import NOTEBOOK_ONLY, Referee
from superlearner.teaching.grading.attack_verdicts import ATTACK, Attack, counterexample, same_result
from superlearner.teaching.grading.learner_traceback import blank_line, line_of_error
from superlearner.teaching.grading.trial import CheckAborted, Trial, observe

#: Seconds that the system has to start, and to recover from the attack.
_PATIENCE = 30.0
#: The id of a simulated system. It is the same in every notebook, so that it cannot affect a verdict.
_SIMULATED_ID = "check-challenge"
_OTHER_HANDLE = (
    "A call or a fault did not go through your function's arguments. Use only those: not a variable of the "
    "notebook, or a helper that reads one."
)


def run_attack(challenge: Challenge, given: Any, cluster: Any, id: str) -> Observation:
    """Return the record of an attack on the flawed system.

    Timing and placement vary on the learner's `cluster`, so a new simulated one decides the verdict. The record is
    of the run on `cluster` if that has the same result.
    """
    # This run comes first: only it notices, and heals, a fault that goes through the notebook's own handles.
    own = None if cluster is None else _observe(challenge, given, cluster, id, repaired=False)
    if own is not None and _uses_other_handle(own):
        return own
    seen = _simulate(challenge, given, repaired=False)
    if own is not None and not _uses_other_handle(seen):
        seen = (
            own if same_result(challenge, own, seen) else _with_attack(seen, differs_from_real=cluster.real)
        )
    if counterexample(challenge, seen) is None:
        blank = blank_line(given)
        return Observation(blank=blank) if blank else seen
    return _with_attack(seen, on_repaired=_simulate(challenge, given, repaired=True))


def _uses_other_handle(seen: Observation) -> bool:
    return bool(seen.answers.get(ATTACK, Attack()).foul == _OTHER_HANDLE)


def _simulate(challenge: Challenge, given: Any, *, repaired: bool) -> Observation:
    from superlearner.testing.virtual.cluster import VirtualCluster

    with VirtualCluster() as cluster:
        return _observe(challenge, given, cluster, _SIMULATED_ID, repaired=repaired)


def _observe(challenge: Challenge, given: Any, cluster: Any, id: str, *, repaired: bool) -> Observation:
    from superlearner.teaching.grading.attack_time import showing_progress  # loads the simulator

    system = load_system(challenge, repaired=repaired)
    referee = Referee(challenge, cluster)
    title = f"the {'repaired' if repaired else 'given'} system ({'real' if cluster.real else 'simulated'})"
    with showing_progress(title, referee):
        seen = observe(partial(_script, challenge, system, referee), given, cluster, id)
    # Findings are about the given code, and would give its flaw away.
    seen = replace(seen, findings=())
    if len(seen.calls) > referee.moves.count("call") or len(seen.of("fault_injected")) > referee.faults:
        return _with_attack(seen, foul=_OTHER_HANDLE)
    return seen


def _with_attack(seen: Observation, **changes: Any) -> Observation:
    attack = replace(seen.answers.get(ATTACK, Attack()), **changes)
    return replace(seen, answers={**seen.answers, ATTACK: attack})


def _script(challenge: Challenge, system: Any, referee: Referee, trial: Trial) -> None:
    """Start the system, attack it, and let it recover. After an interrupt, `observe` heals the faults."""
    from superlearner.teaching.grading.attack_time import simulated_time  # loads the simulator

    cluster = trial.cluster
    trial.until(lambda: all(node.status == "up" for node in cluster.nodes()), _PATIENCE)
    earlier = {fault.id for fault in cluster.chaos.faults()}
    started = system(partial(trial.start, start_timeout=_PATIENCE))
    sandboxes = started if isinstance(started, tuple | list) else [started]

    with referee.watching(), nullcontext() if cluster.real else simulated_time(cluster, referee, trial.given):
        attack = _attack(challenge, trial, referee.handles(sandboxes))

    for fault in cluster.chaos.faults():
        if fault.id not in earlier:
            fault.revert()
    for sandbox in sandboxes:
        trial.until(partial(_has_settled, sandbox), _PATIENCE)
    audit = challenge.audit(trial) if challenge.audit else None
    trial.answers[ATTACK] = replace(attack, foul=referee.foul or attack.foul, audit=audit or "")


def _attack(challenge: Challenge, trial: Trial, handles: list[Any]) -> Attack:
    """Run the learner's function, and return how it has ended."""
    if inspect.iscoroutinefunction(trial.given):
        return Attack(foul=f"Write {challenge.defines} as a plain function, without async and await.")
    try:
        challenge.script(trial, *handles)
    except NoSandbox:  # no allowed move destroys one
        return Attack(foul=_OTHER_HANDLE)
    except CheckAborted as error:
        return Attack(error=str(error), line=line_of_error(error, trial.given))
    except Exception as error:
        if isinstance(error, NameError) and error.name in NOTEBOOK_ONLY:  # marking does not define them
            return Attack(foul=NOTEBOOK_ONLY[error.name], line=line_of_error(error, trial.given))
        return Attack(
            error=str(Raised.of(error)),
            line=line_of_error(error, trial.given),
            is_bug=not isinstance(error, SuperlearnerError | AssertionError),
        )
    return Attack()


def _has_settled(sandbox: Any) -> bool:
    """Return whether a sandbox has handled the attack's last move, or has stopped for good."""
    status = sandbox.info().status
    if status == "running":
        with suppress(SuperlearnerError):
            sandbox.processes()  # a round trip through the sandbox, behind the last kill
            return True
    return status in ("failed", "stopped")
