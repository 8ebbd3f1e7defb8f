"""Specs of supervisors and children: `child`, `supervisor` and the module-based `Supervisor`."""

import inspect
import logging
import math
from collections.abc import Iterable
from dataclasses import fields, replace
from typing import Any

from superlearner._util.signatures import Written, options_of, shows
from superlearner.core.childspec import (
    ChildSpec,
    SupervisorSpec,
    refuse_unknown,
)
from superlearner.errors import InvalidSpec
from superlearner.otp.genserver import GenServer
from superlearner.otp.task import Task

logger = logging.getLogger(__name__)

#: A `shutdown` of at least this many seconds may have been meant in milliseconds.
_SUSPICIOUS = 1000
_CHILD_OPTIONS = ("id", "name", "restart", "shutdown", "significant", "recover")


class Supervisor:
    """A module-based supervisor: a subclass whose `init` returns a supervisor spec.

    It can be used wherever a spec can, and computes its children when it starts.

    >>> class Pool(Supervisor):
    ...     def init(self, size):
    ...         return supervisor([child(GenServer, id=n) for n in range(size)])
    >>> spec = child(Pool, 3)
    >>> spec.type, spec.shutdown
    ('supervisor', 'infinity')
    """

    def init(self, *args: Any) -> Any:
        """Return ``supervisor([...], ...)``, or ``Ignore()``."""
        raise NotImplementedError(f"{type(self).__name__} has no init: return supervisor([...]) from it")


@shows(
    {
        "id": Written("the name of the class"),
        "name": None,
        "restart": "permanent",
        "shutdown": 5.0,
        "significant": False,
        "recover": False,
    }
)
def child(target: Any, *args: Any, **options: Any) -> ChildSpec | SupervisorSpec:
    """Return the spec of a child: a behaviour class or a function, with its start arguments.

    Parameters
    ----------
    target
        A `GenServer` or `Supervisor` class, `Task`, or a function. Or a spec, to get a copy with other options:
        ``child(spec, id="other")``.
    *args
        Passed to ``init``, or to the function, at every start.
    id
        Unique within the supervisor; by default, the name of the class or function.
    name
        The name under which it is registered, so that it can be called; by default, none.
    restart
        ``"permanent"`` (default): always restarted; ``"transient"``: only after an abnormal exit; ``"temporary"``
        (the default of a `Task`): never.
    shutdown
        How long it may take to stop: seconds, ``"brutal_kill"`` or ``"infinity"``. The default is 5.0, and
        ``"infinity"`` for a supervisor.
    significant
        Whether its exit may shut down the supervisor; see ``auto_shutdown`` of `supervisor`.
    recover
        Not in OTP. True keeps a GenServer's state: where a supervisor would restart it from ``init``, the whole sandbox
        restarts from its last checkpoint instead. A plain `Runtime` has no checkpoints, and stops.

    Raises
    ------
    InvalidSpec
        The target or an option is not valid.

    Examples
    --------
    >>> spec = child(GenServer, 0, id="counter", name="counter")
    >>> spec.args, spec.restart
    ((0,), 'permanent')
    >>> child(GenServer, nmae="counter")
    Traceback (most recent call last):
        ...
    superlearner.errors.InvalidSpec: child has no option 'nmae'. Did you mean 'name'? ...
    """
    unknown = {k: v for k, v in options.items() if k not in _CHILD_OPTIONS}
    _refuse_misplaced(target, unknown)
    refuse_unknown("child", unknown, _CHILD_OPTIONS)
    _warn_about_milliseconds(options.get("shutdown"))

    start = target.start if isinstance(target, ChildSpec) else target
    if not is_subclass(start, GenServer):
        recover = options.pop("recover", False)
        if recover:
            raise InvalidSpec(
                "recover=True applies only to a GenServer: set it on each child whose state must survive."
            )

    if isinstance(target, ChildSpec | SupervisorSpec):
        if args:
            raise InvalidSpec(
                "A spec already has its arguments: write child(spec, id=...) to change options."
            )
        return replace(target, **options)

    is_function = callable(target) and not isinstance(target, type)
    defaults: dict[str, Any] = {"id": getattr(target, "__name__", type(target).__name__)}
    if is_subclass(target, Supervisor):
        defaults |= {"type": "supervisor", "shutdown": "infinity"}
    elif target is Task:
        defaults |= {"restart": "temporary"}
        if not args or not callable(args[0]):
            raise InvalidSpec("A Task needs a function to run: write child(Task, fn, *args).")
    elif not (is_subclass(target, GenServer) or is_function):
        advice = f" Did you mean class {target.__name__}(GenServer)?" if isinstance(target, type) else ""
        if isinstance(target, GenServer):
            advice = f" Write child({type(target).__name__}, ...), without calling the class."
        raise InvalidSpec(
            f"{target!r} cannot be a child: pass a GenServer or Supervisor class, Task and a function, or a "
            f"function.{advice}"
        )
    return ChildSpec(start=target, args=args, **(defaults | options))


_SUPERVISOR_OPTIONS = tuple(f.name for f in fields(SupervisorSpec) if f.init and f.name != "children")


@shows(options_of(SupervisorSpec, without=("children", "type")))
def supervisor(children: Any = (), **options: Any) -> SupervisorSpec:
    """Return the spec of a supervisor with its children, in start order.

    The options are those of OTP, with Elixir's defaults.

    Parameters
    ----------
    children
        A list of `child` specs, supervisor specs, and `GenServer` or `Supervisor` classes.
    strategy
        Which children restart when one exits. ``"one_for_one"`` (default): only that one; ``"one_for_all"``: all;
        ``"rest_for_one"``: that one and those after it.
    max_restarts, max_seconds
        The supervisor exits after more than `max_restarts` restarts within `max_seconds`. The default is 3 in 5.0 s
        (OTP: 1 in 5 s).
    auto_shutdown
        Whether it exits with its ``significant`` children: ``"never"`` (default; dynamic supervisors support no other),
        ``"any_significant"`` or ``"all_significant"``.
    kind
        ``"static"`` (default); ``"dynamic"``, for children that `start_child` adds; or ``"partition"``, whose children
        are addressed as ``(name, key)``.
    max_children
        The limit of a dynamic supervisor; None: no limit.
    partitions
        The number of children of a partition supervisor.
    id, name, restart, shutdown, significant
        As for any `child`; `shutdown` defaults to ``"infinity"``.

    Raises
    ------
    InvalidSpec
        A child or an option is not valid.

    Examples
    --------
    >>> from superlearner.otp import Runtime
    >>> children = [child(GenServer, id=name, name=name) for name in ("database", "cache")]
    >>> with Runtime(supervisor(children, strategy="rest_for_one")) as rt:
    ...     [info.id for info in rt.tree().children]
    ['database', 'cache']
    >>> supervisor([], id="jobs", kind="dynamic", max_children=100).kind
    'dynamic'
    """
    unknown = {k: v for k, v in options.items() if k not in _SUPERVISOR_OPTIONS}
    refuse_unknown("supervisor", unknown, _SUPERVISOR_OPTIONS)
    _warn_about_milliseconds(options.get("shutdown"))
    if isinstance(children, list | tuple):
        children = tuple(_as_child(item) for item in children)
    return SupervisorSpec(children, **options)


def _refuse_misplaced(target: Any, keywords: Iterable[str]) -> None:
    """Reject the keywords of `child` that belong to the target itself, or to its supervisor."""
    start = target.init if is_behaviour(target) else target
    for keyword in keywords:
        if inspect.isfunction(start) and keyword in start.__code__.co_varnames[: start.__code__.co_argcount]:
            raise InvalidSpec(
                f"child has no option {keyword!r}. Pass the arguments of {start.__name__} by position: "
                f"child({target.__name__}, ...)."
            )
        if keyword in _SUPERVISOR_OPTIONS:
            raise InvalidSpec(
                f"child has no option {keyword!r}. Pass it to supervisor([...], {keyword}=...)."
            )


def _warn_about_milliseconds(shutdown: Any) -> None:
    if isinstance(shutdown, int | float) and _SUSPICIOUS <= shutdown < math.inf:
        question = (
            "shutdown=%g is in seconds, not milliseconds as in Erlang and Elixir: did you mean shutdown=%g?"
        )
        logger.warning(question, shutdown, shutdown / 1000)


def is_subclass(value: Any, base: type) -> bool:
    """Return whether a value, which need not be a class, is a subclass of `base`."""
    return isinstance(value, type) and issubclass(value, base)


def is_behaviour(value: Any) -> bool:
    """Return whether a value is a GenServer or Supervisor class."""
    return isinstance(value, type) and issubclass(value, GenServer | Supervisor)


def _as_child(item: Any) -> Any:
    return child(item) if is_behaviour(item) and item is not Supervisor else item
