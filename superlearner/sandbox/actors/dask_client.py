"""Makes ``distributed.get_client()`` work in a sandbox, as it does in a Dask worker.

A host does not import Dask, which takes a second. If the application does, this module wraps ``get_client``,
``worker_client`` and ``get_worker`` as soon as they are defined, before other modules import them by name.
"""

import functools
import importlib.util
import pickle
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import CancelledError
from contextlib import contextmanager, suppress
from contextvars import Context
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any

from superlearner._util.cpython_compat.event_loops import running_loop

#: Occurs in every pickle that contains a Dask future; a search for it is faster than one for the futures.
PICKLED_FUTURE = b"distributed.client"
_REGISTER_TIMEOUT = 1.0


class DaskClients:
    """Connects to the sandbox's own cluster on first use; also the import hook that wraps Dask's functions."""

    def __init__(self) -> None:
        #: The function that opens a client, pickled because loading it imports Dask; None without a scheduler.
        self.opener: bytes | None = None
        #: The clients opened here, by whether they are asynchronous.
        self._clients: dict[bool, Any] = {}
        self._lock = threading.RLock()
        #: The modules that are not imported yet, with a wrapper for each of their functions.
        self._pending: dict[str, dict[str, Callable[[Any], Any]]] = {
            "distributed.worker": {"get_client": self._connecting, "get_worker": _explaining},
            "distributed.worker_client": {"worker_client": _without_worker},
        }

    def install(self) -> None:
        """Wrap Dask's functions when it is imported."""
        sys.meta_path.insert(0, self)

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        """Find one of Dask's modules as usual, and wrap its functions after it has run."""
        if (wrappers := self._pending.pop(name, None)) is None:
            return None
        spec = importlib.util.find_spec(name)
        if spec is not None and spec.loader is not None:
            execute = spec.loader.exec_module

            def execute_and_wrap(module: ModuleType) -> None:
                execute(module)
                if module.__name__ == name:  # a loader may be shared
                    for function, wrap in wrappers.items():
                        original = getattr(module, function)
                        setattr(module, function, functools.wraps(original)(wrap(original)))

            spec.loader.exec_module = execute_and_wrap  # type: ignore[method-assign]
        return spec

    def adopt_futures(self, arguments: Any) -> None:
        """Connect the persisted collections in `arguments` to the cluster, which keeps their data while they exist."""
        if self.opener is None or (dask := sys.modules.get("distributed")) is None:
            return
        if unbound := [future for future in dask.futures_of(arguments) if future.client is None]:
            client = self._client(self.opener, asynchronous=False)
            wanted = client.get({}, [future.key for future in unbound], sync=False)
            for future in unbound:
                future.bind_client(client)
            # The caller may release the data once the method returns, so let the scheduler register this client first.
            with suppress(TimeoutError, CancelledError):  # it is still being computed, or already lost
                wanted[0].exception(_REGISTER_TIMEOUT)

    def _connecting(self, original: Callable[..., Any]) -> Callable[..., Any]:
        def get_client(address: str | None = None, *args: Any, **kwargs: Any) -> Any:
            # compute() probes for a client; until the application has asked for one, it computes locally.
            probing = sys._getframe(1).f_globals.get("__name__") == "dask.base"  # noqa: SLF001 - documented
            if address or probing or self.opener is None:
                return original(address, *args, **kwargs)
            with suppress(ValueError):
                if (found := original(address, *args, **kwargs)) not in self._clients.values():
                    return found
            return self._client(self.opener, asynchronous=running_loop() is not None)

        return get_client

    def _client(self, opener: bytes, *, asynchronous: bool) -> Any:
        """Return a client; it is opened in an empty context, as its tasks do not belong to its first user."""
        with self._lock:
            client = self._clients.get(asynchronous)
            if client is None or client.status in {"closing", "closed"}:
                client = Context().run(pickle.loads(opener), asynchronous=asynchronous)
                self._clients[asynchronous] = client
        return client


def _explaining(original: Callable[[], Any]) -> Callable[[], Any]:
    def get_worker() -> Any:
        try:
            return original()
        except ValueError:
            raise ValueError(
                "No worker found: an actor runs in its own OS process, outside the worker. Use get_client() instead "
                "of get_worker(), or submit a task that uses the worker."
            ) from None

    return get_worker


def _without_worker(original: Callable[..., Any]) -> Callable[..., Any]:
    @contextmanager
    def worker_client(*args: Any, **kwargs: Any) -> Iterator[Any]:
        from distributed import get_client, get_worker

        try:
            get_worker()
        except ValueError:  # so there is no thread pool to secede from
            pass
        else:  # the application runs its own worker
            with original(*args, **kwargs) as client:
                yield client
            return
        yield get_client()

    return worker_client


dask_clients = DaskClients()
