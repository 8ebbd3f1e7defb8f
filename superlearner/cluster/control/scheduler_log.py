"""Writes lease expiries, lost nodes and quorum changes to the log of Dask's scheduler."""

import logging

from superlearner.core.history import Event
from superlearner.core.reason_codes import GRACEFUL
from superlearner.errors import NoQuorum, in_words

#: A child of Dask's logger, so that ``client.get_scheduler_logs()`` has its records.
logger = logging.getLogger("distributed.scheduler.superlearner")
_NODE_EVENTS = {
    "node_joined": (logging.INFO, "joined"),
    "node_suspected": (logging.INFO, "is late renewing its lease"),
    "node_recovered": (logging.INFO, "renews its lease again"),
    "node_failed": (logging.WARNING, "cannot run sandboxes"),
    "node_resumed": (
        logging.WARNING,
        "has resumed its sandboxes, which were suspended while its lease was expired",
    ),
    "node_fenced": (logging.WARNING, "has killed its sandboxes"),
    "node_lost": (logging.WARNING, "is lost"),
}


class SchedulerLog:
    """Logs the events of nodes, and their effect on the quorum."""

    def __init__(self) -> None:
        self._has_quorum = True

    def note(self, event: Event, no_quorum: NoQuorum | None) -> None:
        """Log an event of a node; `no_quorum` is the control plane's state after it."""
        if event.kind == "node_lost" and event.reason_code in GRACEFUL:
            logger.info("Node %s has left", event.node)
            return  # its effect on the quorum is known once it is forgotten
        if event.kind in _NODE_EVENTS:
            level, what = _NODE_EVENTS[event.kind]
            why = f": {in_words(event.reason)}" if event.reason else ""
            logger.log(level, "Node %s %s%s", event.node, what, why)
        if no_quorum is not None and self._has_quorum:
            logger.warning("Quorum lost: %s", no_quorum)
        elif no_quorum is None and not self._has_quorum:
            logger.warning("Quorum restored")
        self._has_quorum = no_quorum is None
