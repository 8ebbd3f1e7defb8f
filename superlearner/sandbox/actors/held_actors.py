"""Tracks the actors to which this OS process holds a proxy.

An unnamed actor that a sandbox creates must outlive the sandbox's OS process, because the proxy is restored from a
checkpoint. The control plane therefore asks the creator which actors it still holds: see
`superlearner.cluster.control.actor_collector`.
"""

import threading
import weakref
from collections.abc import Callable, Iterable

#: The label of an unnamed actor that names the sandbox which created it.
CREATOR = "superlearner-creator"


class Reference:
    """Shared by all proxies of one actor in this process."""


class HeldActors:
    """Reference counts for actors, using Python's own.

    >>> actors = HeldActors()
    >>> reference = actors.reference("a")
    >>> actors.among(["a", "b"])
    ['a']
    >>> actors.release_early(reference, lambda: print("released"))
    >>> del reference
    released
    """

    def __init__(self) -> None:
        #: The id of the sandbox that this OS process runs, if any.
        self.sandbox: str | None = None
        #: The id of that sandbox's cluster; None in a local manager.
        self.cluster_id: str | None = None
        self._references: weakref.WeakValueDictionary[str, Reference] = weakref.WeakValueDictionary()
        self._early: list[weakref.finalize[[], Reference]] = []
        self._lock = threading.RLock()

    def reference(self, actor: str) -> Reference:
        """Return an object that marks the actor as held for as long as it lives."""
        with self._lock:
            return self._references.setdefault(actor, Reference())

    def among(self, actors: Iterable[str]) -> list[str]:
        """Return the given actors that are held."""
        return [actor for actor in actors if actor in self._references]

    def release_early(self, reference: Reference, release: Callable[[], object]) -> None:
        """Call `release` if a new actor is dropped before the next checkpoint, so that no restart can need it."""
        finalizer = weakref.finalize(reference, release)
        finalizer.atexit = False
        self._early.append(finalizer)

    def before_checkpoint(self) -> None:
        """Hand over the cleanup of all currently held actors to the control plane."""
        while self._early:
            self._early.pop().detach()


held_actors = HeldActors()
