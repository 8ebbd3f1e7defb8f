"""The registry of operations: those of superlearner, of other packages, and of notebook cells in this process."""

import importlib
import logging
import pkgutil
import threading
from collections.abc import Iterable, Iterator
from importlib.metadata import entry_points
from itertools import groupby
from types import ModuleType

from superlearner.arsenal.errors import InvalidOperation, NoOperation
from superlearner.arsenal.operation import METHODS, Operation
from superlearner.arsenal.routes import Match, find, split

logger = logging.getLogger(__name__)
#: The entry point group for operations of other packages: an `Operation`, or a module that contains some.
ENTRY_POINTS = "superlearner.operations"


class Registry:
    """Operations by name. All interfaces look them up at each request, so changes take effect immediately.

    It may be used from any thread: changes replace the whole table, so readers need no lock.
    """

    def __init__(self) -> None:
        self._table: dict[str, Operation] = {}
        self._lock = threading.Lock()
        #: Grows with every change, so that derived data can be cached.
        self.version = 0

    def add(self, operation: Operation, *, replace: bool = False) -> Operation:
        """Add an operation; its route exists immediately.

        Parameters
        ----------
        operation
            Created by ``@operation(...)``.
        replace
            Whether to replace an operation with the same name, for example when a cell is run again.

        Raises
        ------
        InvalidOperation
            The name or route is in use, or the object is not an operation; nothing was changed.
        """
        if not isinstance(operation, Operation):
            raise InvalidOperation(
                f"{operation!r} is not an operation; nothing was registered. Declare one with @operation(...)."
            )
        with self._lock:
            if operation.name in self._table and not replace:
                raise InvalidOperation(
                    f"An operation {operation.name!r} already exists; nothing was registered. "
                    "Choose another name, or pass replace=True."
                )
            if (other := self.in_place_of(operation)) is not None:
                raise InvalidOperation(
                    f"{operation.method} {operation.route.path} belongs to {other.name!r}; {operation.name!r} "
                    "was not registered. Choose another path."
                )
            self._table = {**self._table, operation.name: operation}
            self.version += 1
        return operation

    def remove(self, name: str) -> None:
        """Remove an operation with its route."""
        with self._lock:
            if name not in self._table:
                raise NoOperation(name, tuple(self._table))
            self._table = {key: value for key, value in self._table.items() if key != name}
            self.version += 1

    def get(self, name: str) -> Operation:
        """Return an operation by its name, or raise `NoOperation`."""
        table = self._table
        if name not in table:
            raise NoOperation(name, tuple(table))
        return table[name]

    def in_place_of(self, operation: Operation) -> Operation | None:
        """Return another operation with the same route, if there is one."""
        for other in self._table.values():
            if other.place == operation.place and other.name != operation.name:
                return other
        return None

    def find(self, method: str, path: str) -> Match[Operation]:
        """Find the operation for a request to a path below ``/api/v1``."""
        parts = split(path)
        if parts is None:
            return Match(None, {})
        return find(((o.method, o.route, o) for o in self._table.values()), method, parts)

    def add_all(self, module: ModuleType) -> None:
        """Add all operations declared in a module."""
        for value in list(vars(module).values()):
            if isinstance(value, Operation) and self._table.get(value.name) is not value:
                self.add(value)

    def __iter__(self) -> Iterator[Operation]:
        return iter(sorted(self._table.values(), key=lambda operation: (operation.group, operation.name)))

    def __contains__(self, name: object) -> bool:
        return name in self._table

    def __len__(self) -> int:
        return len(self._table)


#: The order of the groups in lists; groups of other packages follow.
GROUPS = (
    "sandboxes",
    "batches",
    "processes",
    "messages",
    "stored_calls",
    "traces",
    "supervisors",
    "children",
    "failures",
    "cluster",
    "nodes",
    "health",
    "chaos",
)


def by_group(operations: Iterable[Operation] | None = None) -> list[tuple[str, list[Operation]]]:
    """Return operations by group, in the order of lists; by default, all of this process."""
    place = {name: number for number, name in enumerate(GROUPS)}

    def order(one: Operation) -> tuple[int, str, str, int]:
        return place.get(one.group, len(GROUPS)), one.group, one.route.path, METHODS.index(one.method)

    ordered = sorted(shared() if operations is None else operations, key=order)
    return [(name, list(found)) for name, found in groupby(ordered, key=lambda one: one.group)]


def load(registry: Registry) -> Registry:
    """Add the operations of superlearner and of other packages; if a package fails to load, log the error."""
    from superlearner.arsenal import operations

    for found in pkgutil.iter_modules(operations.__path__, f"{operations.__name__}."):
        registry.add_all(importlib.import_module(found.name))
    for point in sorted(entry_points(group=ENTRY_POINTS), key=lambda point: point.name):
        try:
            loaded = point.load()
            if isinstance(loaded, ModuleType):
                registry.add_all(loaded)
            else:
                registry.add(loaded)
        except Exception:
            logger.exception("superlearner: the operations of %s were not registered", point.value)
    return registry


_shared: Registry | None = None
_making = threading.Lock()


def shared() -> Registry:
    """Return the registry of this process, shared by all interfaces."""
    global _shared  # noqa: PLW0603 - created on first use, as that imports every operation
    with _making:
        if _shared is None:
            _shared = load(Registry())
        return _shared
