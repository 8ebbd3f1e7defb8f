"""Exercises: runs the learner's solution, and judges the record."""

import re
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import replace
from types import FunctionType
from typing import Any

from superlearner.cluster.client.output import sandbox_output
from superlearner.core.checking.operations import Operation
from superlearner.teaching.definition.challenge import Challenge
from superlearner.teaching.definition.check import Exercise, Observation, Verdict, read, read_evidence
from superlearner.teaching.definition.exercise_script import plain, worked_solution
from superlearner.teaching.grading.budget import budget_trace
from superlearner.teaching.grading.failure_explanation import explained
from superlearner.teaching.grading.interim import Interim
from superlearner.teaching.grading.kernel_history import NOTEBOOK, interruptible
from superlearner.teaching.grading.learner_traceback import untouched_line
from superlearner.teaching.grading.missing_await import await_warnings
from superlearner.teaching.grading.recorder import with_recorded_events
from superlearner.teaching.grading.schedules import describe_steps, play, repeat, run_solution
from superlearner.teaching.grading.starter_classes import is_starter_class
from superlearner.teaching.grading.thorough import THOROUGH_FACTOR, effort
from superlearner.teaching.housekeeping.background_runs import close_drills
from superlearner.teaching.housekeeping.forgotten_faults import NIGHT, forgotten_faults
from superlearner.teaching.housekeeping.pager_night import is_night
from superlearner.teaching.housekeeping.required_nodes import restore_nodes
from superlearner.teaching.questions import challenges, my_code, results
from superlearner.teaching.questions.context import LessonContext, NoQuestion
from superlearner.teaching.questions.early_card import early_card, is_watched
from superlearner.teaching.ui import feedback
from superlearner.teaching.ui.feedback import Shown, show_note
from superlearner.views.text import numbers as fmt


@sandbox_output.hidden("all")
def check(
    context: LessonContext,
    exercise: Exercise,
    given: Any,
    cluster: Any,
    sandbox: str | None,
    seen: Observation,
    show: Callable[..., Shown] = results.show,
) -> Shown:
    """Run a solution, or read what the cluster has recorded, and show the verdict."""
    given = NOTEBOOK.value(exercise.defines) if given is None else given
    if is_borrowed(context, exercise, given):
        text = f"This {exercise.defines} is the worked solution from q.use. Run your own cell, then this one."
        return show(context, Verdict(exercise.id, "not tried", text), exercise, [], real=context.real)
    is_early = is_watched() and not outdated_base(context, given)  # whose failure would not count
    with early_card(context, exercise) if is_early else nullcontext() as interim:
        return _checked(context, exercise, given, cluster, sandbox, seen, show, interim)


def _checked(
    context: LessonContext,
    exercise: Exercise,
    given: Any,
    cluster: Any,
    sandbox: str | None,
    seen: Observation,
    show: Callable[..., Shown],
    interim: Interim | None,
) -> Shown:
    is_unchanged = _has_failed_before(context, exercise, given)
    with interruptible():
        if exercise.script:
            seen = _run(context, exercise, given, cluster, interim=interim)
        elif cluster is not None and is_night(cluster):
            seen = Observation(forgotten_faults=NIGHT)
        else:
            seen = with_recorded_events(
                cluster, sandbox, seen, lambda seen: read_evidence(exercise, seen) is not None
            )
        if seen.forgotten_faults:
            return results.offer_to_heal(cluster or context.cluster, exercise, seen.forgotten_faults)
        verdict = _judge(context, exercise, given, seen)
        not_kept = _keep(context, exercise, given, verdict)  # first: the learner may interrupt the comparison
        if verdict.outcome == "passed":
            verdict = replace(verdict, costs=_costs(context, exercise, seen, cluster))
    if verdict.outcome != "passed" and (outdated := outdated_base(context, given)):
        problem, advice = outdated
        text = f"{problem}, so its failure was not recorded. {advice}, and then this one."
        return show(context, Verdict(exercise.id, "not tried", text), exercise, [], real=context.real)
    saved = f"{results.record(context, exercise.id, verdict)} {not_kept}".strip()
    if is_unchanged:
        show = _noting_unchanged_code(show, seen)
    if isinstance(exercise, Challenge):
        return challenges.present(context, exercise, seen, verdict, saved, show)
    return _present(context, exercise, given, seen, verdict, saved, show)


@sandbox_output.hidden("all")
def rerun(context: LessonContext, about: str | None, given: Any) -> Shown:
    """See `Questions.rerun`."""
    memory = context.memory
    about = context.question(about).id if about else next(reversed(memory.failures), "")
    if about not in memory.failures:
        return show_note("Rerun", "There is no failed case to repeat. Run q.check first.")
    exercise = context.question(about)
    (failed, before) = memory.failures[about]
    assert isinstance(exercise, Exercise)
    given = _newest(before, exercise) if given is None else given
    memory.last = about
    if is_borrowed(context, exercise, given):
        return check(context, exercise, given, None, None, Observation())
    with interruptible():
        seen = _run(context, exercise, given, None, failed)
    if seen.forgotten_faults:
        return results.offer_to_heal(context.cluster, exercise, seen.forgotten_faults)
    verdict = explained(exercise, seen)
    if verdict.outcome == "passed":
        again = f'q.check("{about}", {exercise.defines})'
        text = f"This case no longer fails. To try all the others, run {again}."
        verdict = replace(verdict, outcome="not tried", label="this case passes", message=text)
    memory.verdicts[about] = verdict
    show = _noting_unchanged_code(results.show, seen) if given is before else results.show
    return _present(context, exercise, given, seen, verdict, "", show)


def _has_failed_before(context: LessonContext, exercise: Exercise, given: Any) -> bool:
    """Return whether this very class or function was checked last, and did not pass."""
    checked, _ = context.memory.judged.get(exercise.id, (None, 0))
    is_code = isinstance(given, type | FunctionType)
    return is_code and checked is given and context.memory.passed.get(exercise.id) is not given


def _noting_unchanged_code(show: Callable[..., Shown], seen: Observation) -> Callable[..., Shown]:
    """Return a `show` that suggests running the exercise's cell: the kernel cannot see whether it was edited."""

    def noting(
        context: LessonContext, verdict: Verdict, exercise: Exercise, notes: list[str | None], *, real: bool
    ) -> Shown:
        has_failed = verdict.outcome in ("wrong", "crashed") or seen.blank or seen.untouched
        is_explained = exercise.defines in NOTEBOOK.failed  # the verdict says that its cell has raised
        note = (
            f"Your {exercise.defines} has not changed since the last check. "
            "If you have edited it, run its cell, then this one."
        )
        return show(
            context, verdict, exercise, [note if has_failed and not is_explained else None, *notes], real=real
        )

    return noting


@await_warnings()  # showing a protocol's run repeats it, and the verdict has named the missing await
def _present(
    context: LessonContext,
    exercise: Exercise,
    given: Any,
    seen: Observation,
    verdict: Verdict,
    saved: str,
    show: Callable[..., Shown],
) -> Shown:
    failed = verdict.outcome in ("wrong", "crashed")
    failures = context.memory.failures
    repeatable = failed and bool(seen.began or seen.found_by)  # otherwise nothing has run
    if repeatable or verdict.outcome == "passed":
        failures.pop(exercise.id, None)
    if repeatable:
        failures[exercise.id] = seen, given
    if exercise.budget and "attempt" in seen.answers:
        attempts = context.memory.attempts.setdefault(exercise.id, [])
        attempts.append(seen.answers["attempt"])
        verdict = replace(verdict, traces=(budget_trace(exercise.budget, attempts),))
        repeatable = False  # there is no single failing case
    notes = [
        seen.other_nodes if failed else None,
        _about_schedule(exercise, verdict, seen),
        _about_costs(context, exercise, verdict, seen),
        _about_search(exercise, verdict),
        results.RERUN if repeatable else None,
        _next_step(exercise, verdict, given),
        results.keep_run(context, seen, verdict),
        saved,
    ]
    real = seen.run.real if seen.run else context.real
    return show(context, verdict, exercise, notes, real=real and not exercise.traces)


def use(context: LessonContext, about: str, given: Any = None) -> Any:
    """See `Questions.use`."""
    question = context.question(about)
    if not isinstance(question, Exercise) or not question.defines:
        raise NoQuestion(
            f"The exercise {about!r} of {context.lesson.name} does not define anything that can be used."
        )
    if not context.lesson.has_solutions:
        given = NOTEBOOK.value(question.defines) if given is None else given
    if given is not None:
        if not is_borrowed(context, question, given) and passes(context, question, given):
            return given
        if not context.lesson.has_solutions:
            print(  # noqa: T201 - a plain line under the learner's cell
                f"Your {question.defines} has not passed its check yet. This lesson comes without worked solutions, "
                "so the next cells use yours as it is."
            )
            return given
        print(  # noqa: T201 - a plain line under the learner's cell
            f"Your {question.defines} has not passed its check yet. The next cells use the worked solution in its "
            "place, so you can read on and come back."
        )
        if offer := my_code.offer(context, question):
            print(offer)  # noqa: T201
    for name in {one.__name__ for one in context.memory.loaded.values()}:
        print(f"The worked {question.defines} uses the given {name}, not yours.")  # noqa: T201
    worked = worked_solution(context.lesson, question)
    context.memory.borrowed.append((question.defines, worked))
    return worked


def network(context: LessonContext, about: str, given: Any) -> Any:
    """See `Questions.network`."""
    exercise = context.question(about)
    if not isinstance(exercise, Exercise) or exercise.network is None:
        raise NoQuestion(f"The exercise {about!r} is not about a protocol, so it has no network.")
    built = exercise.network(given)
    if is_borrowed(context, exercise, given):
        note = "This runs the worked solution from q.use. To debug yours, run its cell, then this one."
        built = replace(built, _note=note)
    context.networks[built] = exercise, given
    return built


def own_solution(context: LessonContext, exercise: Exercise, given: Any) -> Any:
    """Return the newest version of the learner's solution, passed or not; None if they have not written one.

    `use` may have put the worked solution in the place of `given`, and of the notebook's variable.
    """
    checked, _ = context.memory.judged.get(exercise.id, (None, 0))
    for candidate in (_newest(given, exercise), given, NOTEBOOK.value(exercise.defines), checked):
        if callable(candidate) and not is_borrowed(context, exercise, candidate):
            return None if _is_unwritten(context, exercise, candidate) else candidate
    return None


def _is_unwritten(context: LessonContext, exercise: Exercise, given: Any) -> bool:
    if not exercise.starter_mistake:
        return bool(untouched_line(given, _starter(context, exercise)))
    stages = [one for one in context.questions.values() if isinstance(one, Exercise)]
    return is_starter_class(given, [_starter(context, stage) for stage in stages])


def _costs(
    context: LessonContext, exercise: Exercise, seen: Observation, cluster: Any
) -> tuple[tuple[str, float, float], ...]:
    """Repeat the run that passed with the worked solution, and return the costs of both."""
    if exercise.costs is None or not context.lesson.has_solutions:
        return ()
    worked = worked_solution(context.lesson, exercise)
    id = context.sandbox_for(exercise)
    if exercise.schedules:
        again = play(exercise, seen.steps, worked, None, id)
    else:
        measured = replace(exercise, script=exercise.benchmark or exercise.script, explore=())
        again = run_solution(measured, worked, cluster or context.cluster, id)
    yours = read(exercise.costs, seen) or {}
    theirs = read(exercise.costs, again) or {}
    return tuple((label, value, theirs[label]) for label, value in yours.items() if label in theirs)


def is_borrowed(context: LessonContext, exercise: Exercise, given: Any) -> bool:
    """Return whether this is a worked solution from `use`, or a subclass. An earlier stage's may be extended."""
    origins = given.__mro__ if isinstance(given, type) else (given,)
    return any(
        worked is given or (name == exercise.defines and worked in origins)
        for name, worked in context.memory.borrowed
    )


def outdated_base(context: LessonContext, given: Any) -> tuple[str, str] | None:
    """Return the problem and the advice, as clauses, if a class extends one that has been redefined since."""
    from superlearner.testing.network.simulation.spec import newest

    lineage = given.__mro__ if isinstance(given, type) else ()
    borrowed = [worked.__mro__ for _, worked in context.memory.borrowed if isinstance(worked, type)]
    for position, base in reversed(list(enumerate(lineage))[1:]):
        latest = newest(base)
        is_replaced = isinstance(latest, type) and not issubclass(latest, base)
        if is_replaced and not any(base in classes for classes in borrowed):
            heirs = [one.__name__ for one in reversed(lineage[:position]) if issubclass(one, base)]
            return (
                f"{given.__name__} still extends an earlier version of {base.__name__}",
                f"Run the cell that defines {', then '.join(heirs)} again",
            )
    return None


def passes(context: LessonContext, exercise: Exercise, given: Any) -> bool:
    """Return whether a solution passes, by a check unless it has passed before or just failed. Nothing is saved."""
    passed = context.memory.passed
    if not exercise.script:
        return exercise.id in passed
    if passed.get(exercise.id) is given:
        return True
    if exercise.id in context.memory.judged:
        judged, cells_ended = context.memory.judged[exercise.id]
        if judged is given and NOTEBOOK.is_recent(cells_ended):
            return False
    # The check's cell may have been skipped, or the solution changed since.
    with interruptible():
        seen = _run(context, exercise, given)
        if seen.forgotten_faults:
            feedback.show(results.offer_to_heal(context.cluster, exercise, seen.forgotten_faults))
            return False
        verdict = _judge(context, exercise, given, seen)
    if not_kept := _keep(context, exercise, given, verdict):
        print(not_kept)  # noqa: T201 - a plain line under the learner's cell
    return verdict.outcome == "passed"


def _run(
    context: LessonContext,
    exercise: Exercise,
    given: Any,
    cluster: Any = None,
    only: Observation | None = None,
    interim: Interim | None = None,
) -> Observation:
    """Run a solution as the exercise prescribes, or in the case of one earlier record; return what was observed."""
    close_drills("A check has started.")
    cluster = cluster or (context.connect() if exercise.needs_cluster else context.cluster)
    name = exercise.defines
    if (failed := NOTEBOOK.failed.get(name)) is not None:
        problem = f"{failed} There is nothing new to check. Fix that cell, run it, then run this cell again."
    elif given is None or given is ...:
        return Observation(answers={"given": ...})
    elif callable(NOTEBOOK.value(name)) and not callable(given):
        problem = f'Pass {name} itself, without parentheses or quotes: q.check("{exercise.id}", {name}).'
    elif not isinstance(given, type) and _is_class(context, exercise):
        problem = f"{name} must be a class. Does its cell begin with “class {name}”?"
    elif blank := untouched_line(given, _starter(context, exercise)):
        return Observation(blank=blank)
    elif cluster is not None and (faults := forgotten_faults(cluster, is_used=_runs_on_cluster(exercise))):
        return Observation(forgotten_faults=faults)
    else:
        id = context.sandbox_for(exercise)
        other_nodes = restore_nodes(cluster) if exercise.needs_cluster else None
        if only:
            seen = repeat(exercise, only, given, cluster, id)
        else:
            seen = run_solution(exercise, given, cluster, id, interim)
        return replace(seen, other_nodes=other_nodes)
    return Observation(aborted=problem)


def _runs_on_cluster(exercise: Exercise) -> bool:
    """Return whether a solution runs in sandboxes, and not only in simulations of the check's own."""
    return exercise.needs_cluster or not exercise.traces


def _starter(context: LessonContext, exercise: Exercise) -> str:
    cells = [cell for cell in context.lesson.cells() if cell.exercise == exercise.id]
    return plain(context.lesson.cut(cells[0], solution=False)) if cells else ""


def _is_class(context: LessonContext, exercise: Exercise) -> bool:
    """Return whether an exercise asks for a class."""
    source = context.lesson.solution(exercise.id)
    return re.search(rf"^class {exercise.defines}\b", source, re.MULTILINE) is not None


def _judge(context: LessonContext, exercise: Exercise, given: Any, seen: Observation) -> Verdict:
    """Judge an observation, and remember the verdict."""
    verdict = explained(exercise, seen)
    before = context.memory.verdicts.get(exercise.id)
    read = context.memory.hints_read.get(exercise.id, [])
    if verdict.hint in read and (before is None or before.hint != verdict.hint):
        read.remove(verdict.hint)  # other mistakes came in between, so show it again
    context.memory.verdicts[exercise.id] = verdict
    context.memory.judged[exercise.id] = given, NOTEBOOK.cells_ended
    if verdict.outcome == "passed":
        context.memory.passed[exercise.id] = given
    return verdict


def _keep(context: LessonContext, exercise: Exercise, given: Any, verdict: Verdict) -> str:
    """Keep the judged code; return a note if that fails. If its cell has raised, `given` is old and was not run."""
    if exercise.defines in NOTEBOOK.failed:
        return ""
    return my_code.keep(context, exercise, given, verdict.outcome)


def _newest(solution: Any, exercise: Exercise) -> Any:
    """Return the latest definition of a solution."""
    from superlearner.testing.network.simulation.spec import newest

    if isinstance(solution, type | FunctionType):
        return newest(solution)
    return NOTEBOOK.value(exercise.defines) or solution


def _next_step(question: Exercise, verdict: Verdict, given: Any) -> str | None:
    if verdict.outcome == "passed" or verdict.label:
        return None
    unknown = re.search(r"NameError: name '(\w+)'", verdict.message)
    if unknown and given is not None and (about := NOTEBOOK.explain_name(unknown[1], solution=given)):
        return about
    return results.HINT if verdict.hint or question.hints else None


def _about_costs(
    context: LessonContext, exercise: Exercise, verdict: Verdict, seen: Observation
) -> str | None:
    """List the costs of a solution that has passed, where no worked solution can be compared with it."""
    if verdict.outcome != "passed" or exercise.costs is None or context.lesson.has_solutions:
        return None
    costs = read(exercise.costs, seen) or {}
    listed = "; ".join(f"{label}: {round(value, 2):g}" for label, value in costs.items())
    return f"There is no worked solution to compare your costs with. {listed}." if costs else None


def _about_search(exercise: Exercise, verdict: Verdict) -> str | None:
    """Say how much a pass means, and offer a longer search."""
    if verdict.outcome != "passed":
        return None
    is_thorough = effort.get().factor > 1
    has_suite = exercise.network is not None and exercise.benchmark is not None
    if not has_suite and not exercise.explore:
        return (
            "This check always runs the same cases, so thorough=True has no effect." if is_thorough else None
        )
    if is_thorough:
        return (
            f"The check searched {THOROUGH_FACTOR} times as long as usual. "
            "That is stronger evidence, but still not proof."
        )
    arguments = ", ".join(part for part in (f'"{exercise.id}"', exercise.defines, "thorough=True") if part)
    return f"A pass is evidence, not proof: q.check({arguments}) searches {THOROUGH_FACTOR} times as long."


def _about_schedule(question: Exercise, verdict: Verdict, seen: Observation) -> str | None:
    """Describe the runs that a solution has passed, or the faults that broke it."""
    if verdict.outcome == "passed":
        return _about_passed_runs(question, seen)
    if verdict.outcome == "not tried":
        return None
    if seen.faults:
        workload = f" The check ran these steps: {describe_steps(seen)}." if seen.steps else ""
        return f"This is enough to break it: {'; then, '.join(seen.faults)}.{workload}"
    if verdict.traces:  # they describe the case
        return "This is the simplest failing case that the check found." if seen.shrunk else None
    if seen.shrunk:
        return f"This is the simplest failing case that the check found: {describe_steps(seen)}."
    seen = replace(seen, steps=_until_failure(seen.steps, verdict))
    if seen.seed is None:
        return f"These steps are enough to cause this: {describe_steps(seen)}." if seen.steps else None
    number = list(question.schedules).index(seen.seed) + 1
    test = f"simulated test {number} of {len(question.schedules)}"
    return f"Your code failed {test}, with these steps: {describe_steps(seen)}."


def _about_passed_runs(question: Exercise, seen: Observation) -> str | None:
    scripted = len([steps for steps in question.schedules.values() if steps])  # an empty one has no faults
    if not scripted and not seen.explored:
        return None
    has_first_test = bool(question.schedule or not question.schedules)
    is_real = has_first_test and seen.began_real and _runs_on_cluster(question)
    if has_first_test and not is_real:
        scripted += 1
    counts = {"scripted test": scripted, "fault-injection run": seen.explored}
    simulated = " and ".join(fmt.count(count, what) for what, count in counts.items() if count)
    if is_real:
        return f"Your code passed 1 test on real processes, and then, in simulation, {simulated}."
    return f"In simulation, your code passed {simulated}."


def _until_failure(steps: tuple[Any, ...], verdict: Verdict) -> tuple[Any, ...]:
    """Leave out the steps after the request whose reply is wrong, if that request is one of them."""
    last = verdict.evidence[-1] if verdict.evidence else None
    if isinstance(last, Operation) and isinstance(last.argument, str) and steps.count(last.argument) == 1:
        return steps[: steps.index(last.argument) + 1]
    return steps
