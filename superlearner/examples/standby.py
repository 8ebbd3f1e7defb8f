"""Stage 8: a service and its standby never share a node, so one node failure cannot stop both.

They share a label and have anti-affinity to it. Neither is pinned to a node, so each can be placed elsewhere if its
node is lost.

>>> from superlearner.examples import on
>>> from superlearner.testing import VirtualCluster
>>> with VirtualCluster() as cluster:
...     services = open_shop(on(cluster))
...     len({service.info().node for service in services})
2
"""

from typing import Any

from superlearner.examples import Start
from superlearner.otp import GenServer, Reply


class Payments(GenServer):
    """Takes payments, and numbers its receipts."""

    def init(self) -> int:
        return 0

    def handle_call(self, request: Any, sender: Any, receipts: int) -> Reply:
        return Reply(f"receipt {receipts + 1}", receipts + 1)


def open_services(start: Start) -> str:
    """Open two services, each with a standby."""
    for job in ("cards", "vouchers"):
        start(Payments, job, labels={"job": job}, anti_affinity={"job": job})
        start(Payments, f"{job}-standby", labels={"job": job}, anti_affinity={"job": job})
    return "open"


def open_shop(start: Start) -> list[Any]:
    """Open the card payments and their standby, and return both."""
    apart = {"labels": {"job": "cards"}, "anti_affinity": {"job": "cards"}}
    return [start(Payments, name, **apart) for name in ("cards", "cards-standby")]
