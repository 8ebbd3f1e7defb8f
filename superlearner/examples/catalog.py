"""What the dashboard's Create offers: a counter, the shops, and any application by its import path.

>>> from superlearner.testing import VirtualCluster
>>> with VirtualCluster() as cluster:
...     create(cluster, "counter"), create(cluster, "counter"), create(cluster, "kiosk", "north")
(['counter'], ['counter-2'], ['north-hall', 'north'])
"""

import importlib
import itertools
from contextlib import suppress
from typing import Any

from superlearner.core.spec import Checkpoint
from superlearner.errors import SuperlearnerError
from superlearner.otp.application import check_path

#: The examples by name. The shop ``travelling`` is left out, because it writes to a file of the user's choice.
EXAMPLES = {
    "counter": "An actor that counts",
    "hall": "Two halls that sell numbered seats",
    "holds": "A hall that frees the seat of a customer who has left",
    "jobs": "Jobs that restart unless they have finished",
    "tree": "A shop whose dependent processes restart together",
    "cards": "A shop that waits for its bank",
    "orders": "A hall that executes no order twice",
    "kiosk": "A kiosk that finds its hall on any node",
    "standby": "Card payments with a standby on another node",
    "board": "A board that rejects stale messages",
    "offline": "A kiosk that keeps serving during a partition",
    "sale_night": "A kiosk, a hall and payments that keep their promises through faults",
}
#: What the shops call the sandbox that customers use.
_FRONTS = frozenset({"shop", "kiosk", "cards"})


class Counter:
    """An actor that counts."""

    def __init__(self) -> None:
        self.count = 0

    def increment(self, by: int = 1) -> int:
        """Add to the count, and return it."""
        self.count += by
        return self.count

    def value(self) -> int:
        """Return the count."""
        return self.count


def create(
    cluster: Any, what: str, name: str = "", node: str = "auto", durable: bool | None = None
) -> list[str]:
    """Start one of the `EXAMPLES`, or the application at an import path; return the ids, with `name` last.

    Without a `name`, a free one is chosen. A shop's other sandboxes are named after it, and placed automatically.
    Unless `durable` is given, only the actor is durable, as in Python.

    An import path cannot name a plain class, as that would let a caller run the methods of any installed class.
    """
    stem = what if what in EXAMPLES else check_path(what).replace(":", ".").rpartition(".")[2].lower()
    name = name or _free_name(cluster, stem)
    if what == "counter":
        cluster.actor(Counter, name=name, node=node, durable=durable is not False)
        return [name]

    created: list[str] = []

    def start(app: Any, role: str = "shop", **options: Any) -> Any:
        if durable:
            options["checkpoint"] = Checkpoint(durability="reply")
        if role in _FRONTS:
            options["node"] = node
        sandbox = cluster.create_sandbox(name if role in _FRONTS else f"{name}-{role}", app, **options)
        created.append(sandbox.id)
        return sandbox

    try:
        if what in EXAMPLES:
            importlib.import_module(f"{__package__}.{what}").open_shop(start)
        else:
            start(what)
    except SuperlearnerError:
        for id in created:  # the error says that nothing was created
            with suppress(SuperlearnerError):
                cluster.destroy_sandbox(id)
        raise
    return sorted(created, key=lambda one: one == name)


def _free_name(cluster: Any, stem: str) -> str:
    taken = {info.id for info in cluster.sandboxes()}
    names = itertools.chain([stem], (f"{stem}-{number}" for number in itertools.count(2)))
    return next(name for name in names if name not in taken)
