"""Turns the arguments of `Manager.actor` into the application and the options of a sandbox."""

import functools
import inspect
import re
import uuid
import warnings
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from typing import Any, Literal

from superlearner._util.durations import as_seconds
from superlearner._util.immutable import immutable
from superlearner._util.signatures import options_of
from superlearner.cluster.client.actors.dask_arguments import find_futures, results_of, with_results
from superlearner.cluster.client.actors.keywords import (
    accepts,
    check_all_options,
    check_arguments,
    split_keywords,
)
from superlearner.cluster.client.actors.options import DEFAULTS, check_values
from superlearner.cluster.client.actors.proxy import ABOUT_PROXIES, Actor
from superlearner.cluster.client.sandboxes import options as sandbox_options
from superlearner.cluster.client.sandboxes.options import (
    IfExists,
    accepted_of,
    if_exists_of,
    spec_options,
)
from superlearner.cluster.wire.addresses import location
from superlearner.core.info import NodeInfo
from superlearner.core.spec import Checkpoint, Resources, validate_id
from superlearner.errors import InvalidSpec, SandboxExists, no_such_node, unsaved_advice
from superlearner.errors.phrases import CANNOT_BE_SAVED
from superlearner.otp.messages import safe_repr
from superlearner.otp.supervisor import is_behaviour, is_subclass
from superlearner.sandbox.actors.actor_class import why_code_change_is_unused
from superlearner.sandbox.actors.server import ActorServer, actor_application

#: The options that neither a sandbox has, nor the client applies itself.
OWN_OPTIONS = (
    DEFAULTS.keys() - sandbox_options.OPTIONS.keys() - {"name", "get_if_exists", "allow_other_workers"}
)
#: Maximum characters of the class's name in the id of an unnamed actor.
_MAX_ID_PREFIX = 40


@immutable
class NewActor:
    """An actor that is about to be created."""

    #: A class, or a function that returns the object.
    cls: Any
    args: tuple[Any, ...]
    kwargs: Mapping[str, Any]
    #: The id of its sandbox.
    id: str
    named: bool
    durable: bool
    #: The options of its sandbox.
    options: Mapping[str, Any]
    #: The options that its process gets, and its sandbox does not.
    own_options: Mapping[str, Any]
    #: ``"get"`` stands for ``get_if_exists=True``.
    if_exists: IfExists | Literal["get"] | None = None
    #: The names of the options that the caller has passed.
    passed: frozenset[str] = frozenset()
    is_partial: bool = False
    allow_other_workers: bool = False
    server: type[ActorServer] = ActorServer
    #: Whether only an existing actor may be reloaded or returned, as for a shard, which must not come back empty.
    must_exist: bool = False
    #: The names in ``accept_edits``.
    accepted: tuple[str, ...] = ()
    #: Whether it is durable without the caller having asked for that.
    is_durable_by_default: bool = False

    @classmethod
    def of(cls, factory: Any, args: tuple[Any, ...], keywords: Mapping[str, Any]) -> NewActor:
        """Split the keywords between the sandbox and the class; raise `InvalidSpec` for any that both accept.

        With a `functools.partial` as the class, all `keywords` are options.

        >>> class Counter:
        ...     def __init__(self, n=0): ...
        >>> new = NewActor.of(Counter, (), {"n": 41, "name": "counter", "node": "beta"})
        >>> new.kwargs, new.id, new.options["node"], new.options["checkpoint"].durability
        ({'n': 41}, 'counter', 'beta', 'reply')
        """
        is_partial = isinstance(factory, functools.partial)
        if is_partial:
            check_all_options(keywords)
            options = dict(keywords)
            kwargs = factory.keywords
            args = (*factory.args, *args)
            factory = factory.func
            _check_class(factory)
            check_arguments(factory, args, kwargs)
        else:
            _check_class(factory)
            options, kwargs = split_keywords(factory, args, keywords)
        check_values(options)

        name = options.pop("name", None)
        checkpoint = options.get("checkpoint", Checkpoint())
        is_periodic = isinstance(checkpoint, Checkpoint) and checkpoint._is_periodic_by_choice  # noqa: SLF001
        has_chosen = "durable" in options or getattr(checkpoint, "chosen_durability", None) is not None
        durable = options.setdefault("durable", not is_periodic)
        passed = set(options)
        accepted = accepted_of(options)
        if_exists = _pop_if_exists(options, name)
        options = spec_options(options)

        allow_other_workers = options.pop("allow_other_workers", False)
        resources = options.get("resources")
        # A dict with the fields of `Resources` is rejected later, with a hint.
        if isinstance(resources, dict) and resources and not resources.keys() & options_of(Resources).keys():
            options["worker_resources"] = options.pop("resources") | (options.get("worker_resources") or {})
            passed = passed - {"resources"} | {"worker_resources"}
        own_options = {key: options.pop(key, DEFAULTS[key]) for key in OWN_OPTIONS}
        _check_concurrency(factory, own_options["max_concurrency"], options.get("checkpoint"))
        if (unused := why_code_change_is_unused(factory)) is not None:
            warnings.warn(unused, UserWarning, stacklevel=3)

        return cls(
            factory,
            args,
            kwargs,
            id=_generated_id(factory) if name is None else validate_id(name, "name"),
            named=name is not None,
            durable=durable,
            options=options,
            own_options=own_options,
            if_exists=if_exists,
            accepted=accepted,
            passed=frozenset(passed),
            is_partial=is_partial,
            allow_other_workers=allow_other_workers,
            is_durable_by_default=durable and not has_chosen,
        )

    @property
    def start_timeout(self) -> Any:
        """Seconds that ``__init__`` may take."""
        return as_seconds(self.options.get("start_timeout", DEFAULTS["start_timeout"]))

    def advice_if_taken(self) -> str:
        """Return what to write if its name is in use."""
        advice = f"cluster.actor({self.id!r}) returns it, if it is an actor. {SandboxExists.advice}"
        if not self.is_partial and accepts(self.cls, self.args, "if_exists"):
            name = self.cls.__name__
            advice += (
                f" {name} itself accepts the keyword if_exists, so bind its arguments first: "
                f'actor(functools.partial({name}, ...), name={self.id!r}, if_exists="reload").'
            )
        return advice

    def advice_if_unsaved(self, reason: Any) -> str:
        """Return what to do if its first state cannot be stored."""
        advice = f"Nothing was created. {unsaved_advice(reason)}"
        if CANNOT_BE_SAVED in str(reason) and self.server is ActorServer:
            advice += (
                " Or pass durable=False: the actor then starts afresh after a crash, and cannot migrate."
            )
        return advice

    def application(self) -> Any:
        """Return the application of its sandbox."""
        return actor_application(
            self.cls,
            self.args,
            self.kwargs,
            durable=self.durable,
            start_timeout=self.start_timeout,
            server=self.server,
            **self.own_options,
        )

    async def resolved(self, ask: Callable[[str], Awaitable[Any]]) -> NewActor:
        """Replace Dask futures with their results, and workers with node names; `ask` queries the control plane."""
        args = self.args
        kwargs = self.kwargs
        options = dict(self.options)
        if futures := find_futures((args, kwargs)):
            args, kwargs = with_results((args, kwargs), await results_of(futures))
        if (workers := options.pop("workers", None)) is not None:
            nodes = await ask("nodes")
            listed = workers if isinstance(workers, list | tuple | set | frozenset) else [workers]
            names = [name for worker in listed for name in _node_names(worker, nodes)]
            if not self.allow_other_workers:
                options["workers"] = names
            elif preferred := [node for node in nodes if node.name in names and node.status == "up"]:
                options.setdefault("node", min(preferred, key=lambda node: len(node.sandboxes)).name)
        return replace(self, args=args, kwargs=kwargs, options=options)


def _generated_id(factory: Any) -> str:
    """Return a unique id for an unnamed actor, such as ``Counter-3f9c0a71be52``."""
    prefix = re.sub("[^A-Za-z0-9_]", "", factory.__name__)[:_MAX_ID_PREFIX] or "actor"
    return f"{prefix}-{uuid.uuid4().hex[:12]}"


def _node_names(worker: Any, nodes: list[NodeInfo]) -> list[str]:
    """Resolve a Dask worker's name, address or host to node names; a named node may join later."""
    wanted = location(str(worker))
    found = [
        node.name
        for node in nodes
        if wanted in {node.name, location(node.address), location(node.address).rpartition(":")[0]}
    ]
    if not found and re.search("[:.]", wanted):
        raise no_such_node(str(worker), [node.name for node in nodes], known=False)
    return found or [str(worker)]


def _pop_if_exists(options: dict[str, Any], name: Any) -> IfExists | Literal["get"] | None:
    if_exists = if_exists_of(options)
    get = options.pop("get_if_exists", False)
    if get and if_exists:
        raise InvalidSpec(
            f"get_if_exists=True and if_exists={if_exists!r} conflict; nothing was changed. Omit one of them."
        )
    if name is None and (get or if_exists):
        option = "get_if_exists=True" if get else f"if_exists={if_exists!r}"
        raise InvalidSpec(f"{option} needs a name to look up; nothing was created. Pass name=.")
    return "get" if get else if_exists


def _check_concurrency(cls: Any, limit: int, checkpoint: Any) -> None:
    if limit == 1:
        return
    if inspect.isclass(cls):
        methods = (inspect.unwrap(method) for _, method in inspect.getmembers(cls, inspect.isroutine))
        wrappers = (method for _, method in inspect.getmembers(cls))
        if not any(map(inspect.iscoroutinefunction, (*methods, *wrappers))):
            raise InvalidSpec(
                f"max_concurrency={limit} has no effect, as {cls.__name__} has no async methods and plain ones "
                "share one thread; nothing was created. Omit it, or define an async method that awaits "
                "asyncio.to_thread(...) and pass durable=False."
            )
    if isinstance(checkpoint, Checkpoint) and checkpoint.durability == "reply":
        raise InvalidSpec(
            f"An actor with max_concurrency={limit} cannot be durable, which is the default: its calls overlap, so "
            "they cannot be saved one by one; nothing was created. Omit max_concurrency, or pass durable=False, with "
            "which a crash loses the changes since the last periodic checkpoint."
        )


def _check_class(cls: Any) -> None:
    name = getattr(cls, "__name__", type(cls).__name__)
    if is_behaviour(cls):
        raise InvalidSpec(
            f"{name} is a GenServer or Supervisor; nothing was created. Start it with create_sandbox(id, {name})."
        )
    if not inspect.isclass(cls) and not inspect.isroutine(cls):
        raise InvalidSpec(
            f"{safe_repr(cls)} is not a class or a function; nothing was created. Use actor(Counter, 41) to create "
            'an actor, or actor("counter") to look one up by name.'
        )
    if is_subclass(cls, Actor):
        raise InvalidSpec(f"{name} inherits from Actor; nothing was created. {ABOUT_PROXIES}")
    if hasattr(cls, "result"):
        raise InvalidSpec(
            f"{name} has an attribute 'result', which is reserved by the actor proxy; nothing was created. "
            "Rename it."
        )
