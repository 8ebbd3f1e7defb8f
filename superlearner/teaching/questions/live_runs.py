"""A lesson's protocol on the cluster: its finale, its deployments, and the code that *Start* runs."""

from __future__ import annotations

import secrets
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import cache, cached_property
from typing import TYPE_CHECKING, Any

from superlearner.errors import Unsupported
from superlearner.teaching.definition.check import Exercise, Verdict
from superlearner.teaching.definition.course import FINALE_NEEDS_REAL
from superlearner.teaching.definition.exercise_script import worked_solution
from superlearner.teaching.definition.goal import Goal, as_goals
from superlearner.teaching.housekeeping.background_runs import REPLACED, stop_all
from superlearner.teaching.housekeeping.forgotten_faults import forgotten_faults, refusal
from superlearner.teaching.housekeeping.required_nodes import restore_nodes
from superlearner.teaching.protocols.filming import Camera
from superlearner.teaching.protocols.finale import TITLE, Finale, play_script
from superlearner.teaching.protocols.goals import GoalList
from superlearner.teaching.protocols.live_run import LiveRun, Plan
from superlearner.teaching.protocols.live_verdict import not_started
from superlearner.teaching.questions import exercises, results, unfinished
from superlearner.teaching.questions.context import LessonContext, NoQuestion
from superlearner.teaching.ui.feedback import Shown, show, show_note, show_verdict
from superlearner.teaching.ui.goal_text import all_goals
from superlearner.testing import VirtualCluster
from superlearner.testing.network.deployment.watched import WatchedDeployment
from superlearner.testing.network.simulation.spec import Network
from superlearner.views.debugger.film import Film
from superlearner.views.display import is_batch_run, kernel_shell

if TYPE_CHECKING:
    from superlearner.teaching.protocols.live_panel import LivePanel

#: Stands in for the exercise of a network that belongs to none.
_NO_EXERCISE = Exercise("deployment", "", lambda _seen: (), "")
_SCRIPT_ONLY = "This verdict is about the scripted run, not about later runs or changes to the code."


@dataclass
class LessonProtocol:
    """The `Subject` of a live panel: an exercise with the solution that was passed in, or else just a network."""

    context: LessonContext
    exercise: Exercise = _NO_EXERCISE
    given: Any = None
    network: Network | None = None
    #: Replaces the goals of the exercise's finale.
    own_goals: Sequence[Goal] | None = None

    @property
    def about(self) -> str:
        """The exercise's id."""
        return self.exercise.id

    @property
    def cluster(self) -> Any:
        """Where a run by hand takes place."""
        return _paced_cluster() if sys.platform == "emscripten" else self.context.connect()

    @cached_property
    def goals(self) -> GoalList:
        """The things to try, and which of them were reached."""
        if self.own_goals is not None:
            return GoalList(self.own_goals)
        return GoalList(self.exercise.finale.goals if self.exercise.finale else ())

    def offer(self) -> str:
        """Say what *Start* runs."""
        name = self.exercise.defines
        if self.network is not None:
            return "Press Start to break it yourself."
        if exercises.own_solution(self.context, self.exercise, self.given) is not None:
            return f"Press Start to break your {name} yourself."
        if self.context.lesson.has_solutions:
            return "Start runs the worked class until you write yours."
        return f"Write your {name}, and press Start."

    def plan(self) -> Plan:
        """Return the newest version of the learner's code, passed or not, or else the worked solution."""
        exercise = self.exercise
        if self.network is not None:
            network = self.network.redefined()
            self._refuse_outdated(*network.classes.values(), *network.clients.values())
            return Plan(network, _classes_of(network))
        own = exercises.own_solution(self.context, exercise, self.given)
        self._refuse_outdated(own)
        solution = worked_solution(self.context.lesson, exercise) if own is None else own
        finale = exercise.finale
        build = (finale.by_hand or finale.network) if finale else exercise.network
        assert build is not None
        return Plan(build(solution), _whose(exercise, is_worked=own is None), finale)

    def _refuse_outdated(self, *classes: Any) -> None:
        """Refuse to run other code than the notebook shows."""
        for cls in classes:
            if outdated := exercises.outdated_base(self.context, cls):
                problem, advice = outdated
                raise Unsupported(f"{problem}. {advice}, and then press Start.")

    def start(self) -> LiveRun:
        """Start a run by hand."""
        if faults := forgotten_faults(self.cluster):
            raise refusal(faults)
        restore_nodes(self.cluster)
        run = self.launch(self.goals.adapt(self.plan()))
        run.on_loop(lambda: run.live.spawn(self.goals.watch(run)))
        return run

    def launch(self, plan: Plan) -> LiveRun:
        """Start a run, in sandboxes with new ids: the cluster may be about to collect those of a dead kernel."""
        prefix = f"{self.context.sandbox}-{secrets.token_hex(2)}-"
        return LiveRun(plan, self.cluster, WatchedDeployment(plan.network, self.cluster, prefix, owned=True))

    def conclude(self, run: LiveRun | None, verdict: Verdict, title: str) -> Shown:
        """Keep a run for `Questions.replay`, and render its verdict. Progress is not affected."""
        if run is not None:
            if run.plan.variant:
                title = f"{title}, with other code ({run.plan.variant})"
            run.film.result = (
                f"[{verdict.label or verdict.outcome}] {verdict.message}\n{verdict.line}".strip()
            )
            self.keep(run.film)
        return show_verdict(verdict, replace(self.exercise, title=title), real=self.cluster.real)

    def keep(self, film: Film) -> None:
        """Make a film the most recent replay."""
        replays = self.context.memory.replays
        replays.pop(self.about, None)
        replays[self.about] = film


def finale(context: LessonContext, about: str, given: Any) -> Shown:
    """See `Questions.finale`."""
    exercise = context.question(about)
    if not isinstance(exercise, Exercise) or exercise.finale is None:
        raise NoQuestion(f"The question {about!r} has no finale.")
    stop_all(REPLACED)
    subject = LessonProtocol(context, exercise, given)
    cluster = context.connect()
    if not cluster.real:
        _show_panel(subject)
        return show_note("Finale", FINALE_NEEDS_REAL)
    if faults := forgotten_faults(cluster):
        return results.offer_to_heal(cluster, exercise, faults)
    if not context.lesson.has_solutions and not exercises.passes(context, exercise, given):
        _show_panel(subject)
        return unfinished.note([exercise])
    restore_nodes(cluster)
    solution = exercises.use(context, about, given)
    whose = _whose(exercise, is_worked=exercises.is_borrowed(context, exercise, solution))
    return _play(subject, exercise.finale, Plan(exercise.finale.network(solution), whose, exercise.finale))


def _play(subject: LessonProtocol, script: Finale, plan: Plan) -> Shown:
    panel = _show_panel(subject)
    follow = panel.follow if panel else lambda *_: None
    run = None

    def conclude(verdict: Verdict) -> Shown:
        if panel is not None:  # the verdict stays below the panel while that runs other code
            verdict = replace(verdict, message=f"{_SCRIPT_ONLY} {verdict.message}")
        return subject.conclude(run, verdict, TITLE)

    try:
        follow(None)
        try:
            run = subject.launch(plan)
        except Exception as error:
            return conclude(not_started(subject.about, error))
        with run.live:
            follow(run, script.seconds)
            verdict = play_script(script, run, subject.about)
        if verdict.outcome == "passed":
            verdict = replace(verdict, message=f"{plan.subject} survived the script. {verdict.message}")
        return conclude(verdict)
    finally:  # also after an interrupt
        if panel is not None:
            panel.rest(run.film if run else None)
        elif run is not None:
            show(Shown(run.film.text(), run.film.html()))


def deploy(
    context: LessonContext, network: Network, create: Callable[..., Any], goals: Any = None
) -> WatchedDeployment:
    """See `Questions.deploy`."""
    own_goals = None if goals is None else as_goals(goals)
    stop_all(REPLACED)
    if network in context.networks:
        exercise, given = context.networks[network]
        subject = LessonProtocol(context, exercise, given, own_goals=own_goals)
        whose = _whose(exercise, is_worked=exercises.is_borrowed(context, exercise, given))
    else:
        subject = LessonProtocol(context, network=network, own_goals=own_goals)
        whose = _classes_of(network)
    cluster = context.connect()
    film = Film(network.classes, whose, real=cluster.real)

    def show_film() -> str:
        if kernel_shell() is None:
            return film.text()
        if _show_panel(subject, film) is None:
            show(Shown(film.text(), film.html()))
        return ""

    live = WatchedDeployment(network, cluster, "", create)
    live.on_display = show_film
    try:
        cluster.run(Camera(live, network, film).start())
    except BaseException:
        live.close()
        raise
    subject.keep(film)
    return live


def _show_panel(subject: LessonProtocol, film: Film | None = None) -> LivePanel | None:
    """Display an idle panel. Where nobody could use it, display only its goals, and return None."""
    if kernel_shell() is None:
        return None
    if not is_batch_run():
        try:
            from superlearner.teaching.protocols.live_panel import LivePanel
        except ImportError:  # the widgets are optional
            pass
        else:
            return LivePanel(subject, film).show()
    if subject.goals.goals:
        show(all_goals(subject.goals.goals))
    return None


@cache
def _paced_cluster() -> Any:
    """Return a cluster whose time only the run advances, so that a slow browser shows it in slow motion.

    The notebook's own cluster follows the wall clock, and would block the only thread while it catches up.
    """
    return VirtualCluster()


def _whose(exercise: Exercise, *, is_worked: bool) -> str:
    return f"{'The worked' if is_worked else 'Your'} {exercise.defines}"


def _classes_of(network: Network) -> str:
    return " and ".join(dict.fromkeys(cls.__name__ for cls in network.classes.values()))
