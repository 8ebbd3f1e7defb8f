"""The finale of a lesson: a protocol serves clients on the real cluster while a member is killed and cut off."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from itertools import cycle
from math import ceil, inf
from typing import Any

from superlearner._util.durations import Seconds, convert_fields
from superlearner._util.immutable import immutable
from superlearner.core.checking import linearizability
from superlearner.core.checking.operations import Operation
from superlearner.errors import SuperlearnerError
from superlearner.teaching.definition.check import Exercise, Verdict
from superlearner.teaching.protocols.finale_evidence import MachineLoad, evidence
from superlearner.teaching.ui.feedback import Shown, show, show_verdict
from superlearner.teaching.ui.replay import replace_widget
from superlearner.testing.network.deployment import Deployment
from superlearner.testing.network.simulation.spec import Network
from superlearner.views.charts.plot import PALETTE, Band, Plot, Series

#: The chart counts operations in intervals of this many seconds, and is redrawn after each.
_INTERVAL = 0.5
#: Seconds for which the members may keep settling after the last operation.
_SETTLING = 15.0


@immutable
class Finale:
    """How a lesson's protocol is run and judged on the real cluster.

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

    def __post_init__(self) -> None:
        convert_fields(self, "seconds")

    def play(self, exercise: Exercise, network: Network, live: Deployment, cluster: Any) -> Shown:
        """Run the workload and the faults under a live chart, and return the verdict."""
        from superlearner.views.charts.chart import Chart

        faults: list[Band] = []
        victims: list[str] = []
        load = MachineLoad()
        chart = Chart(_plots((), faults, 0, self.seconds), height=230)
        show(replace_widget("finale", chart))

        def wait(share: float) -> None:
            for _ in range(round(share * self.seconds / _INTERVAL)):
                cluster.sleep(_INTERVAL)
                load.sample(cluster.nodes())
                shown = [replace(band, end=min(band.end, live.time)) for band in faults]
                chart.show(_plots(list(live.history), shown, live.time, self.seconds))

        members = cycle(network.classes)
        try:
            with live.workload():
                for fault, color in ((_killed, PALETTE[4]), (_cut_off, PALETTE[6])):
                    wait(0.2)
                    name = self.victim(live) if self.victim else next(members)
                    victims.append(name)
                    with fault(name, live, cluster) as label:
                        faults.append(Band(live.time, inf, label, color=color))
                        wait(0.2)
                    faults[-1] = replace(faults[-1], end=live.time)
                wait(0.2)
            chart.show(_plots(list(live.history), faults, live.time, self.seconds))
            verdict = Verdict(exercise.id, "passed", self._judge(network, live, cluster, faults[-1].end))
        except (AssertionError, SuperlearnerError) as error:
            trace = live.trace
            # An error's advice is for the caller, which is the finale and not the learner.
            problem = error.what() if isinstance(error, SuperlearnerError) else str(error)
            message = trace.violation.message if trace.violation else problem
            verdict = Verdict(exercise.id, "wrong", message, traces=(evidence(trace, victims[:1], load),))
            show(live)
        return show_verdict(verdict, replace(exercise, title="Finale on the real cluster"))

    def _judge(self, network: Network, live: Deployment, cluster: Any, healed: float) -> str:
        served = [one for one in live.history if one.outcome == "ok"]
        counts = f"{len(served)} of {len(live.history)} requests were answered."
        recovered = any(one.completed and one.completed > healed for one in served)
        assert recovered, f"No request was answered after the faults had ended. {counts}"
        deadline = live.time + _SETTLING
        while True:
            try:
                held = self.verdict(live)
                break
            except (AssertionError, SuperlearnerError):
                if live.time > deadline:
                    raise
                cluster.sleep(_INTERVAL)
        assert live.trace.violation is None, "A member has crashed."
        if network.model is None:
            return f"{counts} {held}"
        order = linearizability.linearizable(live.history, network.model)
        assert order.holds is not False, f"The history is not linearizable: {order.why}."
        linear = "The history is linearizable." if order.holds else "Linearizability could not be decided."
        return f"{counts} {linear} {held}"


@contextmanager
def _killed(name: str, live: Deployment, _cluster: Any) -> Iterator[str]:
    live.kill(name)
    yield f"{name} killed"
    live.restart(name)


@contextmanager
def _cut_off(name: str, live: Deployment, cluster: Any) -> Iterator[str]:
    """Cut the links of a member's node to the other nodes, but not to the scheduler, which would stop the member."""
    node = live.sandbox(name).info().node
    with ExitStack() as cuts:
        for other in cluster.nodes():
            if other.name != node and other.status == "up":
                cuts.enter_context(cluster.chaos.cut(node, other.name))
        yield f"{name} cut off"


def _plots(history: Sequence[Operation], faults: Sequence[Band], now: float, seconds: float) -> list[Plot]:
    ends = [one.completed for one in history if one.completed]
    took = [one.completed - one.invoked for one in history if one.completed]
    counts = Counter(ceil(at / _INTERVAL) for at in ends)
    ticks = range(min(counts, default=1), int(now / _INTERVAL) + 1)  # starting up is not an outage
    rate = Series("", [n * _INTERVAL for n in ticks], [counts[n] / _INTERVAL for n in ticks], "line")
    axis: dict[str, Any] = {"x_label": "time (s)", "bands": faults, "x_range": (0, seconds)}
    return [
        Plot("Requests answered (real cluster)", [rate], y_label="per second", **axis),
        Plot("Latency of each request", [Series("", ends, took, "points")], y_label="seconds", **axis),
    ]
