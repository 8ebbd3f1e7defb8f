"""The ticket shop from the lessons, at each stage: small examples of how to write a fault-tolerant system.

===============  ======  ==============================================================================
module           lesson  what the shop can do
===============  ======  ==============================================================================
``hall``         1       sells numbered seats; a crash in one hall does not affect the others
``holds``        2       frees the seat of a customer who has left
``jobs``         3       restarts jobs that must keep running, but not finished ones
``tree``         4       restarts dependent processes together
``cards``        5       takes cards as soon as the bank is open, and sells until then
``orders``       6       loses no order, and executes none twice
``kiosk``        7       finds its hall on any node
``standby``      8       keeps every service when a node is lost
``travelling``   9       migrates its halls while customers are buying
``board``        10      rejects stale messages
``offline``      11      keeps serving what it can during a partition
``sale_night``   12      keeps its three promises through all of this
===============  ======  ==============================================================================

Each module has a function `open_shop`. Its argument is a function that starts an application in a sandbox, so the same
shop runs on a cluster, in a test and in a lesson. `on` returns such a function for a cluster.

>>> from superlearner.examples import hall, on
>>> from superlearner.testing import VirtualCluster
>>> with VirtualCluster() as cluster:
...     shop = hall.open_shop(on(cluster))
...     shop.call("hall_a", "buy")
'seat 1'

A test compares these modules with the worked solutions of the lessons: they are the same code.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import Any

from superlearner.errors import NoSandbox

#: Starts an application in a sandbox and returns the sandbox: ``start(app, name, **options)``, with the options of
#: `Cluster.create_sandbox`.
Start = Callable[..., Any]


def on(cluster: Any, prefix: str = "") -> Start:
    """Return a function that starts applications on `cluster`, replacing any sandbox of the same name.

    Their sandboxes are named ``shop``, ``hall`` and so on, after the `prefix`.
    """

    def start(app: Any, name: str = "shop", **options: Any) -> Any:
        with suppress(NoSandbox):
            cluster.destroy_sandbox(prefix + name)
        return cluster.create_sandbox(prefix + name, app, **options)

    return start
