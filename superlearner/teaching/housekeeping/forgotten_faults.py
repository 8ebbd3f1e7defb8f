"""Finds the faults that are still active when a run begins, such as a slider left on in another notebook."""

import threading
from typing import Any

from superlearner.core.link_faults import CLIENT, LINK_FAULTS, SCHEDULER, FaultRecord
from superlearner.errors import Unsupported
from superlearner.teaching.housekeeping.pager_night import HOW_TO_END, NIGHT_IS_RUNNING, is_night
from superlearner.teaching.housekeeping.required_nodes import RETURN_TIMEOUT
from superlearner.views.text.faults import describe_fault

#: Seconds between two looks at faults that are about to end.
_POLL = 0.1
#: What `forgotten_faults` returns during a night of the pager.
NIGHT = (NIGHT_IS_RUNNING,)


def forgotten_faults(cluster: Any, *, is_used: bool = True) -> tuple[str, ...]:
    """Describe the active faults that could affect a run, after a short wait for those that end by themselves.

    Unless the cluster `is_used` for sandboxes, a run only needs to reach its scheduler.
    """
    if is_night(cluster):
        return NIGHT
    deadline = cluster.clock() + RETURN_TIMEOUT
    while True:
        # A run starts sandboxes of its own, so a frozen or held one is not in its way.
        faults = [fault for fault in cluster.chaos.faults() if fault.kind not in {"pause_sandbox", "hold"}]
        if not is_used:
            faults = [fault for fault in faults if _affects_control(fault)]
        is_lasting = any(fault.kind in LINK_FAULTS or not fault.detail.get("seconds") for fault in faults)
        if not faults or is_lasting or cluster.clock() > deadline:
            return tuple(map(describe_fault, faults))
        cluster.wait(threading.Event(), _POLL)


def refusal(faults: tuple[str, ...]) -> Unsupported:
    """Return the error for a run that does not start because of these faults."""
    if faults == NIGHT:
        return Unsupported(f"{NIGHT_IS_RUNNING} {HOW_TO_END}")
    return Unsupported(f"End the cluster's faults with cluster.chaos.heal() first: {'; '.join(faults)}")


def _affects_control(fault: FaultRecord) -> bool:
    return any(set(link) <= {CLIENT, SCHEDULER, "*"} for link in fault.detail.get("links", ()))
