"""Sends a worker plugin to workers that may be unable to load it.

A worker that cannot unpickle a registered plugin fails to start, even for tasks. A `Guarded` plugin's pickle therefore
embeds this module's source, which may import only Dask and the standard library. On the worker it loads the real
plugin, or a placeholder that reports why it could not.
"""

import inspect
import logging
import pickle
import sys
from typing import Any

from distributed import Worker
from distributed.diagnostics.plugin import WorkerPlugin

#: The message on a worker's stream to the scheduler that says why it is not a node.
UNUSABLE_OP = "superlearner_unusable"


class Guarded(WorkerPlugin):
    """Unpickles as `plugin` on workers whose superlearner has this protocol version."""

    idempotent = True

    def __init__(self, plugin: WorkerPlugin, name: str, protocol: int) -> None:
        self.name = name
        self._arguments = pickle.dumps(plugin), protocol

    def __reduce__(self) -> tuple[Any, ...]:
        # Source instead of bytecode, which differs between versions of Python.
        names = {"source": inspect.getsource(sys.modules[__name__]), "arguments": self._arguments}
        return eval, ("exec(source, globals()) or load(*arguments)", {"__name__": __name__, **names})


class Placeholder(WorkerPlugin):
    """Replaces a plugin that could not be loaded."""

    def __init__(self, reason: str) -> None:
        self._reason = reason

    def setup(self, worker: Worker) -> None:
        """Report the reason in the worker's log and to the control plane."""
        logging.getLogger("distributed.worker").warning("This worker runs no sandboxes: %s", self._reason)
        worker.batched_send({"op": UNUSABLE_OP, "reason": self._reason})


def load(pickled: bytes, protocol: int) -> Any:
    """Return the plugin, or a `Placeholder`."""
    advice = "It still runs Dask tasks. Install the scheduler's version of superlearner there, and restart it"
    try:
        package = __import__("superlearner")
        if getattr(package, "__protocol_version__", None) != protocol:
            return Placeholder(
                f"its superlearner {package.__version__} has an incompatible protocol. {advice}"
            )
        return pickle.loads(pickled)
    except Exception as error:
        return Placeholder(f"it cannot import superlearner ({type(error).__name__}: {error}). {advice}")
