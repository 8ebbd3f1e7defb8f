"""Child and supervisor specs: what to keep running, and how. Validated at construction.

>>> ChildSpec(id="counter", start=int, restart="permanant")
Traceback (most recent call last):
    ...
superlearner.errors.InvalidSpec: restart='permanant' is not valid. Did you mean 'permanent'? ...
"""

import functools
import math
from collections.abc import Callable, Hashable, Iterable, Mapping
from dataclasses import field, fields
from typing import Any, Literal, TypeAlias, get_args

from superlearner._util.durations import Seconds, as_seconds, convert_fields, is_wait
from superlearner._util.immutable import immutable
from superlearner.core.supervision.restart import Restart
from superlearner.errors import InvalidSpec, did_you_mean

ChildType = Literal["worker", "supervisor"]
Strategy = Literal["one_for_one", "one_for_all", "rest_for_one"]
AutoShutdown = Literal["never", "any_significant", "all_significant"]
SupervisorKind = Literal["static", "dynamic", "partition"]
#: ``"brutal_kill"``, ``"infinity"``, or the seconds that a child gets to stop gracefully.
Shutdown: TypeAlias = str | Seconds
_SHUTDOWN_WORDS = ("brutal_kill", "infinity")


def _invalid(problem: str, word: Any, known: Iterable[str], advice: str) -> InvalidSpec:
    return InvalidSpec(" ".join(filter(None, (problem, did_you_mean(word, known), advice))))


def refusing_unknown[T](cls: type[T]) -> type[T]:
    """Make a dataclass reject unknown options and suggest the closest valid one."""
    names = [f.name for f in fields(cls)]  # type: ignore[arg-type]
    original = cls.__init__

    @functools.wraps(original)
    def init(self: T, *args: Any, **options: Any) -> None:
        refuse_unknown(cls.__name__, {k: v for k, v in options.items() if k not in names}, names)
        original(self, *args, **options)

    cls.__init__ = init  # type: ignore[assignment, method-assign]
    return cls


def refuse_unknown(what: str, unknown: Mapping[str, Any], known: Iterable[str]) -> None:
    """Reject options that `what` does not have, suggesting the closest valid one for the first."""
    known = list(known)
    for option in unknown:
        raise _invalid(
            f"{what} has no option {option!r}.", option, known, f"The options are {', '.join(known)}."
        )


def choice(value: Any, option: str, allowed: tuple[str, ...]) -> None:
    """Reject a `value` that is not in `allowed`, naming the option and the closest valid value."""
    if value not in allowed:
        listed = ", ".join(repr(name) for name in allowed)
        raise _invalid(f"{option}={value!r} is not valid.", value, allowed, f"Use one of {listed}.")


def _shutdown_seconds(shutdown: Any) -> float:
    seconds: float = as_seconds(shutdown)
    if not is_wait(seconds) or seconds == math.inf:
        advice = "Use 'brutal_kill', 'infinity' or seconds, 0 or more."
        raise _invalid(f"shutdown={shutdown!r} is not valid.", shutdown, _SHUTDOWN_WORDS, advice)
    return seconds


def _validate_child(spec: ChildSpec | SupervisorSpec) -> None:
    try:
        hash(spec.id)
    except TypeError:
        raise InvalidSpec(f"id={spec.id!r} must be hashable: use a string such as 'counter'.") from None
    if spec.id is None:
        raise InvalidSpec("id=None is not a valid id: use a string such as 'counter'.")
    if spec.name is not None:
        validate_name(spec.name)
    choice(spec.restart, "restart", get_args(Restart))
    if not (isinstance(spec.shutdown, str) and spec.shutdown in _SHUTDOWN_WORDS):
        object.__setattr__(spec, "shutdown", _shutdown_seconds(spec.shutdown))
    if not isinstance(spec.significant, bool):
        raise InvalidSpec(f"significant={spec.significant!r} must be True or False.")
    if spec.significant and spec.restart == "permanent":
        raise InvalidSpec(
            f"significant=True conflicts with restart='permanent' (child {spec.id!r}), which is always restarted: "
            "use restart='transient' or restart='temporary'."
        )


def validate_name(name: Any) -> str:
    """Return `name` if a process may be registered under it, else raise `InvalidSpec`.

    Any non-empty string that does not start like a pid (``<``) and contains no ``/``, which would be parsed as
    ``sandbox/process``.

    >>> validate_name("counter")
    'counter'
    """
    if not isinstance(name, str) or not name or name.startswith("<") or "/" in name:
        raise InvalidSpec(f"name={name!r} cannot be registered: use a string such as 'counter', without '/'.")
    return name


@immutable
class ChildSpec:
    """One child: what runs, under which id and name, and what happens when it exits.

    Options and defaults are OTP's: ``restart="permanent"``, ``shutdown=5.0`` seconds for workers and
    ``"infinity"`` for supervisors, ``significant=False``.
    """

    id: Hashable
    #: A behaviour class, or a function.
    start: Callable[..., Any]
    args: tuple[Any, ...] = ()
    name: str | None = None
    restart: Restart = "permanent"
    shutdown: Shutdown = 5.0
    significant: bool = False
    type: ChildType = "worker"
    #: Whether its crash restarts the whole sandbox from the last checkpoint, instead of this child from ``init``.
    recover: bool = False

    def __post_init__(self) -> None:
        if not callable(self.start):
            raise InvalidSpec(
                f"start={self.start!r} cannot be started: pass a GenServer class or a function."
            )
        choice(self.type, "type", get_args(ChildType))
        _validate_child(self)
        if not isinstance(self.recover, bool):
            raise InvalidSpec(f"recover={self.recover!r} must be True or False.")
        if self.recover and self.restart == "temporary":
            raise InvalidSpec(
                f"recover=True conflicts with restart='temporary' (child {self.id!r}), which is never restarted: "
                "use restart='transient' or restart='permanent'."
            )

    def __setstate__(self, state: list[Any]) -> None:
        # Specs pickled by earlier releases have no `recover`.
        for each, value in zip(fields(self), [*state, False], strict=False):
            object.__setattr__(self, each.name, value)


@immutable
class BareChild(ChildSpec):
    """The child of an application that is only a class: its options are the sandbox's to choose, not the user's."""


@immutable
class SupervisorSpec:
    """A supervisor and its children; it can itself be the child of another supervisor.

    Options are OTP's, defaults Elixir's: ``strategy="one_for_one"``, ``max_restarts=3`` within
    ``max_seconds=5.0`` (OTP: 1), ``auto_shutdown="never"``; as a child ``restart="permanent"`` and
    ``shutdown="infinity"``. ``kind="dynamic"`` starts empty and takes ``max_children`` (None: no limit);
    ``kind="partition"`` runs its one child ``partitions`` times.
    """

    children: tuple[ChildSpec | SupervisorSpec, ...] = ()
    id: Hashable = "supervisor"
    name: str | None = None
    strategy: Strategy = "one_for_one"
    max_restarts: int = 3
    max_seconds: Seconds = 5.0
    auto_shutdown: AutoShutdown = "never"
    restart: Restart = "permanent"
    shutdown: Shutdown = "infinity"
    significant: bool = False
    kind: SupervisorKind = "static"
    max_children: int | None = None
    partitions: int | None = None
    type: ChildType = field(default="supervisor", init=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "children", _children(self.children))
        _validate_child(self)
        if str(self.strategy) == "simple_one_for_one":
            raise InvalidSpec(
                "strategy='simple_one_for_one' is Erlang only: use kind='dynamic', and add children with "
                "start_child()."
            )
        choice(self.strategy, "strategy", get_args(Strategy))
        choice(self.auto_shutdown, "auto_shutdown", get_args(AutoShutdown))
        choice(self.kind, "kind", get_args(SupervisorKind))
        validate_count(self.max_restarts, "max_restarts", least=0)
        convert_fields(self, "max_seconds", positive=True)
        self._validate_kind()
        seen: set[Hashable] = set()
        for child in self.children:
            if child.id in seen:
                raise InvalidSpec(
                    f"Two children have the id {child.id!r}: give one of them a different one, such as "
                    f"id='{child.id}2'."
                )
            seen.add(child.id)
            validate_significant(child, self.auto_shutdown)

    def _validate_kind(self) -> None:
        if self.kind == "dynamic":
            if self.children:
                raise InvalidSpec("A dynamic supervisor starts empty: add its children with start_child().")
            if self.max_children is not None:
                validate_count(self.max_children, "max_children", least=0)
        elif self.max_children is not None:
            raise InvalidSpec("max_children applies only to kind='dynamic'.")
        if self.kind == "dynamic" and self.strategy != "one_for_one":
            raise InvalidSpec("kind='dynamic' supports only strategy='one_for_one'.")
        if self.kind == "dynamic" and self.auto_shutdown != "never":
            raise InvalidSpec(
                "kind='dynamic' supports only auto_shutdown='never': its children are added and removed at runtime."
            )
        if self.kind == "partition":
            self._validate_partitions()
        elif self.partitions is not None:
            raise InvalidSpec("partitions applies only to kind='partition'.")

    def _validate_partitions(self) -> None:
        if len(self.children) != 1:
            raise InvalidSpec(
                "A partition supervisor takes exactly one child, which it runs `partitions` times."
            )
        if self.children[0].name is not None:
            raise InvalidSpec("The child of a partition supervisor cannot have a name: address it by key.")
        validate_count(self.partitions, "partitions", least=1)


#: Anything that can be a child.
AnySpec: TypeAlias = ChildSpec | SupervisorSpec


def _children(children: Any) -> tuple[ChildSpec | SupervisorSpec, ...]:
    if not isinstance(children, list | tuple):
        raise InvalidSpec(f"children={children!r} must be a list: write supervisor([child(Counter)]).")
    for item in children:
        if not isinstance(item, ChildSpec | SupervisorSpec):
            if isinstance(item, str):
                raise InvalidSpec(
                    f"{item!r} is a string, not a child spec: pass a spec, such as child(Counter, id={item!r})."
                )
            if not callable(item):
                raise InvalidSpec(
                    f"{item!r} is not a child spec: each child must be the result of child(...) or supervisor([...])."
                )
            shown = getattr(item, "__name__", repr(item))
            raise InvalidSpec(f"{shown} is not a child spec: write child({shown}).")
    return tuple(children)


def validate_count(value: Any, option: str, *, least: int = 1, none_means: str | None = None) -> None:
    """Reject a `value` that is not an integer of at least `least`; None is allowed if it has a meaning."""
    if value is None and none_means is not None:
        return
    if isinstance(value, bool) or not isinstance(value, int) or value < least:
        instead = f", or None for {none_means}" if none_means else ""
        raise InvalidSpec(f"{option}={value!r} must be an integer, {least} or more{instead}.")


def validate_significant(child: ChildSpec | SupervisorSpec, auto_shutdown: AutoShutdown) -> None:
    """Reject a significant child under a supervisor that would ignore its significance."""
    if child.significant and auto_shutdown == "never":
        raise InvalidSpec(
            f"significant=True (child {child.id!r}) has no effect with auto_shutdown='never': use "
            "auto_shutdown='any_significant' or 'all_significant'."
        )
