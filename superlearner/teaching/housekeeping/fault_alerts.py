"""Acknowledges the alerts that a lesson's own faults have raised, so that they do not show up in other lessons."""

from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any

from superlearner import setting
from superlearner.core.health.alerts import Alert
from superlearner.core.history import Event
from superlearner.core.link_faults import SCHEDULER
from superlearner.errors import SuperlearnerError


def acknowledge_own(cluster: Any) -> None:
    """Acknowledge the alerts that injected faults explain."""
    with suppress(SuperlearnerError):  # this must not stop the lesson
        cluster.run(acknowledge_explained(cluster.awaited()))


async def acknowledge_explained(cluster: Any) -> None:
    """Do what `acknowledge_own` does, on an asynchronous cluster."""
    with suppress(SuperlearnerError):
        alerts = await cluster.alerts("firing")
        if any(alert.rule == "flapping" for alert in alerts):
            most = setting.get("alerts.flapping-most")
            faults = [
                *await cluster.events(kind="fault_injected"),
                *await cluster.events(kind="fault_revealed"),
            ]
            for id in explained(alerts, faults, most):
                await cluster.acknowledge_alert(id, "the lesson", "These faults were injected on purpose.")


def explained(alerts: Iterable[Alert], faults: Iterable[Event], most: int) -> Iterator[str]:
    """Yield the ids of alerts about nodes that failed more than `most` times, if as many faults were injected there.

    >>> alert = Alert("flapping-1", "flapping", "warning", "firing", "It has failed.", since=9.0, node="beta")
    >>> faults = [Event("fault_injected", at=float(at), node="beta") for at in range(4)]
    >>> list(explained([alert], faults, most=3)), list(explained([alert], faults[1:], most=3))
    (['flapping-1'], [])
    """
    struck = Counter(node for fault in faults if fault.sandbox is None for node in _victims(fault))
    for alert in alerts:
        if alert.rule == "flapping" and alert.acknowledged is None and struck[alert.node or ""] > most:
            yield alert.id


def _victims(fault: Event) -> set[str]:
    """Return the node that a fault was aimed at, or those whose link to the scheduler it affects."""
    if fault.node is not None:
        return {fault.node}
    links = fault.detail.get("links") or ()
    return {end for link in links if SCHEDULER in link for end in link} - {SCHEDULER}
