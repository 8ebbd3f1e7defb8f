"""The nemesis: injects real faults into a local cluster under load, then checks its guarantees. See `run_nemesis`.

Its workloads, and what each checks:

- a durable register, counter and actor: the callers' history is linearizable;
- a ledger, which is a concurrent actor: no transfer is half applied or applied twice;
- reminders, a durable actor with timers and a read-only method: each timer takes effect once;
- a table in a `DurableDict`: it matches a plain `dict` that gets the same changes;
- a feed, whose client pipelines calls with request ids: they take effect once and in order;
- a relay of two sandboxes that call and cast to each other: no message is repeated, and no acknowledged one is lost;
- with ``--state``, a large state that keeps changing: it is intact after every restore.

Some calls to the first actor and the ledger carry messages of 2 MiB.

Besides kills, freezes and partitions, a schedule makes handlers raise (``crash_process``), makes new checkpoints
unloadable (``poison_checkpoints``), kills all workers together (``kill_all_nodes``), and steps the cluster's wall clock
(``step_clock``). ``pause_client`` makes the feed's client lose its replies and retry only after a pause. Request ids
expire after 2 s in these runs, so many pauses outlast them.

A simulated run has three to five nodes. It adds blocked nodes and schedulers, partial partitions, and faults that
outlast the timeouts between nodes. It also checks that every reported replica was stored, and that a fault explains
each failed start.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from superlearner.testing.nemesis.runner import Run, run_nemesis

__all__ = ["Run", "run_nemesis"]


def __getattr__(name: str) -> Any:
    """Import the runner on first use: it needs Dask, and sandboxes import ``workload`` from this package."""
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(f"{__name__}.runner"), name)
