"""The finale of a lesson: a protocol serves clients on the real cluster while a member is killed and cut off."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from itertools import cycle
from typing import Any

from superlearner._util.durations import Seconds, convert_fields
from superlearner._util.immutable import immutable
from superlearner.errors import CallTimeout
from superlearner.teaching.definition.check import Exercise, Verdict
from superlearner.teaching.definition.goal import Goal, as_goals
from superlearner.teaching.protocols.live_run import LiveRun, Plan
from superlearner.teaching.protocols.live_verdict import await_first_reply, judge
from superlearner.teaching.ui.feedback import Shown, show, show_verdict
from superlearner.testing.network.deployment import Deployment
from superlearner.testing.network.deployment.watched import WatchedDeployment
from superlearner.testing.network.simulation.spec import Network, Property, as_properties

TITLE = "Finale on the real cluster"
#: Seconds between two requests of a client.
_PAUSE = 0.05
#: The script has two faults, with a calm phase before, between and after them.
_PHASES = 5


@immutable
class Finale:
    """How a lesson's protocol is run and judged on a cluster, by a script and then by the learner.

    ``verdict`` gets the deployment after the faults, and has 15 s to succeed.
    """

    #: Returns a network with clients and a workload, given the learner's solution. If it has a model, the history
    #: must be linearizable.
    network: Callable[[Any], Network]
    #: Says in a sentence what has held, or raises `AssertionError`. It is retried while the members settle.
    verdict: Callable[[Deployment], str]
    #: Returns the member that the next fault strikes. By default the members take turns.
    victim: Callable[[Deployment], str] | None = None
    seconds: Seconds = 10.0
    #: Properties to check on the members' latest reports. They must hold for reports of any age.
    always: Property | Sequence[Property] | None = None
    #: The panel's request buttons, by label: a client, and a function of the deployment and a rising number that
    #: returns its request. By default, each client has a button that draws from the workload.
    buttons: Mapping[str, tuple[str, Callable[[Deployment, int], Any]]] | None = None
    #: Replaces `network` when the learner drives, for example with timeouts that a person can beat.
    by_hand: Callable[[Any], Network] | None = None
    #: The things to try, which the panel offers one at a time.
    goals: Sequence[Goal] = ()

    def __post_init__(self) -> None:
        convert_fields(self, "seconds")
        as_properties("always", self.always or ())
        as_goals(self.goals)

    def play(self, exercise: Exercise, network: Network, live: Deployment, cluster: Any) -> Shown:
        """Run the workload and the faults on a deployment, show their replay, and return the verdict."""
        assert isinstance(live, WatchedDeployment), "pass the result of Network.deploy"
        run = LiveRun(Plan(network, exercise.defines, self), cluster, live)
        verdict = play_script(self, run, exercise.id)
        show(Shown(run.film.text(), run.film.html()))
        return show_verdict(verdict, replace(exercise, title=TITLE))


def play_script(finale: Finale, run: LiveRun, about: str) -> Verdict:
    """Keep the clients busy while one member is killed, and then one is cut off; then judge the run."""
    phase = finale.seconds / _PHASES
    members = cycle(run.network.classes)
    run.pause = _PAUSE
    try:
        await_first_reply(run)  # or else, on a slow machine, a member would be killed with nothing to lose
        for fault in (_killed, _cut_off):
            run.wait(phase)
            with fault(_victim(finale, run) or next(members), run):
                run.wait(phase)
        run.wait(phase)
    except Exception as failure:
        return judge(run, about, failure, by_hand=False)
    return judge(run, about, by_hand=False)


def _victim(finale: Finale, run: LiveRun) -> str | None:
    with suppress(CallTimeout):  # on a slow machine, any member will do
        return finale.victim(run.live) if finale.victim else None
    return None


@contextmanager
def _killed(name: str, run: LiveRun) -> Iterator[None]:
    run.live.kill(name)
    yield
    run.live.restart(name)


@contextmanager
def _cut_off(name: str, run: LiveRun) -> Iterator[None]:
    """Cut the links of a member's node to the other nodes, but not to the scheduler, which would stop the member."""
    places = {member: run.live.sandbox(member).info().node for member in run.network.classes}
    node = places[name]
    struck = [member for member, place in places.items() if place == node]
    with ExitStack() as cuts:
        for other in run.cluster.nodes():
            if other.name != node and other.status == "up":
                cuts.enter_context(run.cluster.chaos.cut(node, other.name))
        for member in struck:
            run.on_loop(run.live.note, member, "cut off", active=True)
        yield
    for member in struck:
        run.on_loop(run.live.note, member, "cut off", active=False)
