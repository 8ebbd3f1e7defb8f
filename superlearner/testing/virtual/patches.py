"""Temporary replacements of what a whole process shares: functions, streams, hooks and signal handlers.

Other libraries patch the same things, possibly while a simulation runs. Two rules keep both sides working:

- A patch restores the original only if its own stand-in is still in place, so a library's wrapper stays.
- A stand-in passes through to what it replaced when it was created, for good. If the value has changed since, the
  patch creates another stand-in, so none can end up calling a wrapper of itself.
"""

import pkgutil
import threading
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, Protocol

from superlearner._util.cpython_compat.stdlib import get_signal_handler, set_signal_handler

#: Held while a simulation changes something that cannot differ between threads: the program's globals, during an action
#: of a `Network`, and the garbage collector, during a run of a search.
exclusive = threading.RLock()
_NOTHING = object()


class Place(Protocol):
    """Where a replaceable value is kept."""

    def get(self) -> Any:
        """Return the value; None if there is nothing to replace."""

    def set(self, value: Any, /) -> None:
        """Replace the value."""


class Attribute:
    """An attribute of a module or class."""

    def __init__(self, owner: Any, name: str) -> None:
        self.name = name
        prefix = f"{owner.__module__}:{owner.__name__}." if isinstance(owner, type) else f"{owner.__name__}:"
        #: Its name for `pkgutil.resolve_name`.
        self.path = prefix + name
        self.get = partial(vars(owner).get, name)
        self.set = partial(setattr, owner, name)


class Entry:
    """An entry of a dict. While it is absent, its value is `default`."""

    def __init__(self, table: dict[Any, Any], key: Any, default: Any) -> None:
        self._table = table
        self._key = key
        self._default = default
        self.get = partial(table.get, key, default)

    def set(self, value: Any) -> None:
        """Replace the value."""
        if value is self._default:
            del self._table[self._key]
        else:
            self._table[self._key] = value


class SignalHandler:
    """The handler of a signal; only the main thread can set it."""

    def __init__(self, number: int) -> None:
        self.get = partial(get_signal_handler, number)
        self.set = partial(set_signal_handler, number)


class StandIn:
    """What a patch puts in the place of `original`."""

    __slots__ = ("_patch", "original")
    _patch: Patch
    original: Any

    def __init__(self, patch: Patch, original: Any) -> None:
        object.__setattr__(self, "_patch", patch)
        object.__setattr__(self, "original", original)


class FunctionStandIn(StandIn):
    """Stands in for a function. Subclasses decide when to call ``_replacement``."""

    def __init__(self, replacement: Callable[..., Any], patch: Patch, original: Any) -> None:
        super().__init__(patch, original)
        # A library may have marked its wrapper, so as not to wrap the function twice.
        vars(self).update(getattr(original, "__dict__", ()))
        self._replacement = replacement
        if isinstance(patch.place, Attribute):
            self.__name__ = self.__qualname__ = patch.place.name

    def __reduce__(self) -> tuple[Any, ...]:
        assert isinstance(self._patch.place, Attribute)
        return pkgutil.resolve_name, (self._patch.place.path,)


class Patch:
    """Describes how to replace the value in a `place`: by ``create(patch, original)``. See `apply` and `restore`."""

    def __init__(self, place: Place, create: Callable[[Patch, Any], StandIn]) -> None:
        self.place = place
        self.get = place.get
        self.set = place.set
        self._create = create
        self.renew(place.get())

    def renew(self, original: Any) -> None:
        """Create the stand-in for another original."""
        #: The newest stand-in. It is kept after use, also because `print` holds no reference to its stream.
        self.stand_in = self._create(self, original)
        #: The value that this stand-in may replace; never None.
        self.replaces = _NOTHING if original is None else original

    def owns(self, value: Any) -> bool:
        """Return whether a value is one of its stand-ins, old or new."""
        return isinstance(value, StandIn) and value._patch is self  # noqa: SLF001


def apply(patches: Iterable[Patch]) -> None:
    """Put a stand-in in the place of each patch, unless one is there already."""
    for patch in patches:
        if patch.get() is not patch.replaces:
            found = patch.get()
            if found is None or patch.owns(found):
                continue
            patch.renew(found)
        patch.set(patch.stand_in)


def restore(patches: Iterable[Patch]) -> None:
    """Put each original back, unless something else has replaced or wrapped its stand-in."""
    for patch in patches:
        found = patch.get()
        if found is patch.stand_in or patch.owns(found):
            patch.set(found.original)


class Hook(Patch):
    """A patch of a function that calls ``replacement(original, *args)`` instead, during a block or after `install`.

    >>> import math
    >>> with Hook(Attribute(math, "sqrt"), lambda original, x: -original(x)):
    ...     kept = math.sqrt
    ...     kept(4)
    -2.0
    >>> kept(4), math.sqrt(4)
    (2.0, 2.0)
    """

    def __init__(self, place: Place, replacement: Callable[..., Any]) -> None:
        super().__init__(place, partial(_HookStandIn, replacement))
        self.active = False

    def install(self) -> None:
        """Put the hook in place."""
        self.active = True
        apply([self])

    __enter__ = install

    def __exit__(self, *_: object) -> None:
        restore([self])
        self.active = False


class _HookStandIn(FunctionStandIn):
    _patch: Hook

    def __call__(self, /, *args: Any) -> Any:
        if self._patch.active:
            return self._replacement(self.original, *args)
        return self.original(*args) if callable(self.original) else None  # a signal's may be SIG_DFL
