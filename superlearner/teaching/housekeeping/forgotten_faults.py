"""Finds the faults that are still active when a run begins, such as a slider left on in another notebook."""

import threading
from typing import Any

from superlearner.core.link_faults import CLIENT, LINK_FAULTS, SCHEDULER, FaultRecord
from superlearner.teaching.housekeeping.required_nodes import RETURN_TIMEOUT
from superlearner.views.text.faults import describe_fault

#: Seconds between two looks at faults that are about to end.
_POLL = 0.1


def forgotten_faults(cluster: Any, *, is_used: bool = True) -> tuple[str, ...]:
    """Describe the active faults that could affect a run, after a short wait for those that end by themselves.

    Unless the cluster `is_used` for sandboxes, a run only needs to reach its scheduler.
    """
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


def _affects_control(fault: FaultRecord) -> bool:
    return any(set(link) <= {CLIENT, SCHEDULER, "*"} for link in fault.detail.get("links", ()))
