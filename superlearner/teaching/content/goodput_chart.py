"""The live chart of lesson 14: attempts, throughput and goodput while a scenario runs."""

from typing import Any

from IPython import get_ipython
from IPython.display import display

from superlearner.cluster.client.connection.observer import current_observer
from superlearner.cluster.client.output import sandbox_output
from superlearner.teaching.content.learner_errors import first_error
from superlearner.teaching.content.retry_storm import Scenario, shop
from superlearner.teaching.grading.learner_traceback import blank_line
from superlearner.teaching.grading.printed import shortened
from superlearner.testing import VirtualCluster
from superlearner.views.panels import Band, Chart, Plot, Series

_COLOURS = {"attempts": 1, "throughput": 7, "goodput": 2}


def watch(sandbox: Any, *solutions: Any) -> None:
    """Start the scenario of a sandbox that runs `shop`, and chart it until it is over.

    If one of the learner's `solutions` raises, its line is shown.
    """
    if observer := current_observer.get():
        observer.charting()
    scenario = sandbox.call("shop", "start")
    real = sandbox.cluster.real
    chart = Chart([_plot(scenario, {}, real=real)], height=280)
    output = display(chart, display_id=True) if get_ipython() is not None else None
    reason = None
    while reason is None:
        sandbox.cluster.sleep(1)
        rates, reason = sandbox.call("shop", "progress", timeout=60)
        chart.show([_plot(scenario, rates, real=real)])
    if reason != "normal":
        print(first_error(sandbox.events(), *solutions) or f"The run crashed: {reason}")  # noqa: T201
    if output is None:
        chart.close()
    else:
        output.update(chart)  # the saved output would otherwise keep the empty chart


def simulate(scenario: Scenario, **classes: Any) -> None:
    """Chart a scenario on a new simulated cluster, and then show what it has printed.

    `classes` are the ``client``, ``breaker`` and ``shedder``.
    """
    for given in classes.values():
        if blank_line(given):
            print(f"{given.__name__} still has `...` in it. Replace that, and run this cell again.")  # noqa: T201
            return
    with sandbox_output.hidden("all"), VirtualCluster(1) as cluster:
        sandbox = cluster.create_sandbox("shop", shop(scenario, **classes))
        watch(sandbox, *classes.values())
        printed = sandbox.logs()
    if printed:
        print(shortened(printed.rstrip()))  # noqa: T201 - the learner's own output


def _plot(scenario: Scenario, rates: dict[str, list[int]], *, real: bool) -> Plot:
    series = [
        Series(label, range(1, len(values) + 1), values, style="line", color=_COLOURS[label])
        for label, values in rates.items()
    ]
    bands = [Band(*interval, "bank unreachable") for interval in scenario.outages]
    if scenario.stall[1]:
        bands.append(Band(*scenario.stall, "bank stalls"))
    title = f"Load and goodput ({'real' if real else 'simulated'} cluster)"
    return Plot(title, series, "time (s)", "per second", bands, x_range=(0, scenario.seconds))
