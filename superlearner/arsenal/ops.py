"""The operations as Python methods: ``cluster.ops.NAME(...)``."""

import getpass
import inspect
from collections.abc import Callable, Coroutine, Iterator
from functools import partial
from typing import Any, Protocol

from superlearner._util.call_mode import HasMode, Mode, awaitable_if_async
from superlearner.arsenal import registry as registries
from superlearner.arsenal.access import Caller
from superlearner.arsenal.errors import InvalidParameters, NoOperation
from superlearner.arsenal.operation import AwaitedCluster, Operation
from superlearner.arsenal.pipeline import run_operation
from superlearner.arsenal.remote_operations import OperationTable, answer, to_offer
from superlearner.core.sandbox_references import referent


class OperationRunner(Protocol):
    """What `Ops` needs from a manager."""

    @property
    def asynchronous(self) -> bool:
        """Whether `run` returns an awaitable."""

    def awaited(self) -> AwaitedCluster:
        """Return the asynchronous manager that operations receive."""

    def run[T](self, work: Coroutine[Any, Any, T]) -> T:
        """Run `work` on the manager's event loop; an asynchronous manager returns it to be awaited."""


def user() -> str:
    """Return the name of the user who runs this process."""
    try:
        return getpass.getuser()
    except KeyError, OSError:  # a container's user may have no name
        return "somebody"


class Ops(HasMode[Mode]):
    """Every operation as a method. Pass parameters by keyword; path parameters may also be positional.

    With an asynchronous cluster, the methods return awaitables. Operations registered by other processes are looked up
    on first use; with an asynchronous cluster, call `learn` first.

    >>> cluster.ops.list_sandboxes(node="alpha").total        # doctest: +SKIP
    0
    >>> print(cluster.ops)                                    # doctest: +SKIP
    """

    def __init__(self, cluster: OperationRunner) -> None:
        self._cluster = cluster
        self._table = OperationTable(registries.shared())

    def __getattr__(self, name: str) -> Callable[..., Any]:
        if name.startswith("_"):
            raise AttributeError(name)
        if name not in self._table.own and not self._cluster.asynchronous:
            self.learn()
        try:
            return method(self._table.all.get(name), self._cluster)
        except NoOperation as error:
            raise AttributeError(str(error)) from None

    def __dir__(self) -> list[str]:
        return sorted([*super().__dir__(), *(operation.name for operation in self)])

    def __iter__(self) -> Iterator[Operation]:
        return iter(self._table.all)

    def __repr__(self) -> str:
        lines = [f"{o.name:<28} {o.access:<8} {o.summary}" for o in self]
        return "\n".join(["Operations of this cluster; see help(cluster.ops.NAME) for details.", *lines])

    @awaitable_if_async
    def learn(self) -> Ops[Mode]:
        """Load the operations that other processes have registered in the cluster; return all operations."""
        return self._cluster.run(self._learn())

    async def _learn(self) -> Ops[Mode]:
        await self._table.learn(self._cluster.awaited())
        return self

    @awaitable_if_async
    def register(self, operation: Operation, *, replace: bool = False) -> Operation:
        """Add an operation to this process and to all interfaces of the cluster; its route exists when this returns.

        The operation always runs in this process, because code in a notebook cell exists nowhere else. It lasts until
        `remove`, or until this cluster object is closed. Packages add operations to every process with the entry point
        ``superlearner.operations``, and servers with ``superlearner serve --operations MODULE``; a server prefers its
        own operations to those of other processes.

        Parameters
        ----------
        operation
            Created by ``@operation(...)``.
        replace
            Whether to replace an operation with the same name, for example when a cell is run again.

        Returns
        -------
        Operation
            The same operation; an awaitable of it if the cluster is asynchronous.

        Raises
        ------
        InvalidOperation, OfferTaken
            Its name or its route is in use, here or in another process; nothing was changed.
        """
        return self._cluster.run(self._register(operation, replace=replace))

    async def _register(self, operation: Operation, *, replace: bool) -> Operation:
        own = registries.shared()
        cluster = self._cluster.awaited()
        before = own.get(operation.name) if getattr(operation, "name", None) in own else None
        own.add(operation, replace=replace)
        try:
            await cluster.offers.add(
                to_offer(operation), partial(answer, operation, cluster), replace=replace
            )
        except BaseException:
            own.remove(operation.name)
            if before is not None:
                own.add(before)
            raise
        return operation

    @awaitable_if_async
    def remove(self, name: str) -> None:
        """Remove an operation registered here, also from all interfaces of the cluster.

        Raises
        ------
        NoOperation
            There is no such operation in this process.
        """
        return self._cluster.run(self._remove(name))

    async def _remove(self, name: str) -> None:
        registries.shared().remove(name)
        await self._cluster.awaited().offers.withdraw(name)


def method(operation: Operation, cluster: OperationRunner) -> Callable[..., Any]:
    """Return an operation as a method of a cluster, with its signature and docstring."""
    signature = signature_of(operation)

    def call(*args: Any, **kwargs: Any) -> Any:
        try:
            bound = signature.bind(*args, **kwargs).arguments
        except TypeError as error:
            raise InvalidParameters(operation.name, (("", str(error)),)) from None
        for name in bound.keys() & {"id", "ids", "sandbox", "sandboxes"}:
            bound[name] = _with_ids(bound[name], cluster)
        confirm = bound.pop("confirm", False) is True
        caller = Caller(user(), "admin", "python")
        work = run_operation(operation, cluster.awaited(), bound, caller, confirm=confirm, strict=False)
        return cluster.run(work)

    call.__name__ = operation.name
    call.__qualname__ = f"ops.{operation.name}"
    call.__doc__ = docstring_of(operation)
    call.__signature__ = signature  # type: ignore[attr-defined]
    return call


def _with_ids(value: Any, cluster: Any) -> Any:
    """Replace a handle or a proxy by its sandbox's id, also in a list."""
    if type(value) is list:
        return [item if referent(item) is None else cluster.sandbox(item).id for item in value]
    return value if referent(value) is None else cluster.sandbox(value).id


def signature_of(operation: Operation) -> inspect.Signature:
    """Return the method's signature: parameters in the path first, the others by name only."""
    kinds = inspect.Parameter
    fields = operation.params.model_fields
    names = [*operation.in_path, *sorted(operation.beside_path, key=lambda n: not fields[n].is_required())]
    parameters = []
    for name in names:
        kind = kinds.POSITIONAL_OR_KEYWORD if name in operation.in_path else kinds.KEYWORD_ONLY
        given = fields[name]
        default = kinds.empty if given.is_required() else given.get_default(call_default_factory=True)
        parameters.append(kinds(name, kind, default=default, annotation=given.annotation))
    if operation.dangerous:
        parameters.append(kinds("confirm", kinds.KEYWORD_ONLY, default=False, annotation=bool))
    return inspect.Signature(parameters, return_annotation=operation.result)


def docstring_of(operation: Operation) -> str:
    """Return the docstring of the method."""
    lines = [operation.summary, ""]
    if operation.description:
        lines += [operation.description, ""]
    if operation.params.model_fields:
        lines += ["Parameters", "----------"]
        for name, given in operation.params.model_fields.items():
            lines += [name, f"    {given.description or 'See the reference.'}"]
        lines.append("")
    if operation.errors:
        lines += ["Raises", "------", ", ".join(error.__name__ for error in operation.errors)]
    return "\n".join(lines).rstrip()
