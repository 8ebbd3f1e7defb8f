"""Splits the keywords of `Manager.actor` into options and arguments for the class, and refuses the ambiguous ones."""

import inspect
from collections.abc import Collection, Mapping
from typing import Any

from superlearner._util.signatures import signature_of
from superlearner.cluster.client.actors.options import OPTIONS
from superlearner.errors import InvalidSpec, did_you_mean

#: What to write instead of an option of Dask or Ray.
_FOREIGN = {
    "key": "Use name=.",
    "actor": "Omit actor=True.",
    "pure": "Omit it: every call creates a new actor, unless get_if_exists=True.",
    "lifetime": "Use name=: a named actor lives until it is destroyed.",
    "num_cpus": "Use resources=Resources(cpu=...).",
    "memory": "Use resources=Resources(memory=...).",
    "num_gpus": 'Use resources={"GPU": 1}.',
    "runtime_env": "Use env= for environment variables.",
    "scheduling_strategy": "Use workers= or node_selector=.",
    "max_task_retries": "Omit it: the interrupted calls of a durable actor are retried, and take effect once.",
    "concurrency_groups": "Use max_concurrency=, and an asyncio.Semaphore for each group.",
}
#: Stands in for the signature of a class that is written in C.
_TAKES_ANYTHING = inspect.signature(lambda *args, **kwargs: None)  # noqa: ARG005


def split_keywords(
    cls: Any, args: tuple[Any, ...], keywords: Mapping[str, Any]
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the options, and the validated keywords of the class.

    >>> class Agent:
    ...     def __init__(self, env, steps): ...
    >>> split_keywords(Agent, (), {"env": "maze", "steps": 9, "name": "agent"})
    ({'name': 'agent'}, {'env': 'maze', 'steps': 9})
    """
    takes = _signature(cls)
    named = {
        name
        for name, each in takes.parameters.items()
        if each.kind in (each.POSITIONAL_OR_KEYWORD, each.KEYWORD_ONLY)
    }
    shared = [key for key in keywords if key in OPTIONS and accepts(cls, args, key)]
    uses_kwargs = any(key not in OPTIONS and key not in named for key in keywords)

    def is_ambiguous(key: str) -> bool:
        if key in named:
            return OPTIONS[key].is_reserved
        return uses_kwargs or not OPTIONS[key].is_reserved

    kwargs = {
        key: value
        for key, value in keywords.items()
        if key not in OPTIONS or (key in shared and key in named)
    }
    options = {key: value for key, value in keywords.items() if key not in kwargs}
    if ambiguous := [key for key in shared if is_ambiguous(key)]:
        own = [key for key in kwargs if key not in ambiguous]
        raise _ambiguity(cls.__name__, ambiguous, ["..."] * len(args) + _written(own), {*options, *ambiguous})
    check_arguments(cls, args, kwargs)
    return options, kwargs


def _ambiguity(cls: str, ambiguous: list[str], arguments: list[str], options: Collection[str]) -> InvalidSpec:
    bound = ", ".join([cls, *arguments])
    return InvalidSpec(
        f"Both the actor and {cls} accept {', '.join(map(repr, ambiguous))}; nothing was created. Pass the class's "
        "arguments to functools.partial, and the actor's options after it: "
        f"actor(functools.partial({bound}), {', '.join(_written([key for key in OPTIONS if key in options]))})."
    )


def _written(keywords: list[str]) -> list[str]:
    return [f"{key}=..." for key in keywords]


def accepts(cls: Any, args: tuple[Any, ...], keyword: str) -> bool:
    """Return whether `cls` can be called with this keyword in addition to `args`."""
    try:
        _signature(cls).bind_partial(*args, **{keyword: None})
    except TypeError:
        return False
    return True


def check_all_options(keywords: Mapping[str, Any]) -> None:
    """Refuse a keyword that is not an option, in a call with a `functools.partial`."""
    for key in keywords:
        if key not in OPTIONS:
            raise InvalidSpec(
                f"An actor has no option {key!r}; nothing was created. Pass the keywords of the class to "
                f"functools.partial. {_FOREIGN.get(key) or did_you_mean(key, [*OPTIONS])}".rstrip()
            )


def check_arguments(cls: Any, args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> None:
    """Refuse arguments that the class would reject."""
    takes = _signature(cls)
    try:
        takes.bind(*args, **kwargs)
    except TypeError as error:
        unknown = next((name for name in kwargs if name not in takes.parameters), None)
        hint = ""
        if unknown is not None:
            hint = _FOREIGN.get(unknown) or did_you_mean(unknown, [*takes.parameters, *OPTIONS])
        hint = hint or _about_constructor(cls)
        if not (hint or args or kwargs) and len(takes.parameters) == 1:
            hint = "Pass it after the class; or, for one object per key, use cluster.actors()."
        raise InvalidSpec(
            f"{cls.__name__} cannot be instantiated: {error}; nothing was created. {hint}".rstrip()
        ) from None


def _signature(cls: Any) -> inspect.Signature:
    try:
        return signature_of(cls)
    except TypeError, ValueError:
        return _TAKES_ANYTHING


def _about_constructor(cls: type) -> str:
    """Say why a class may take fewer arguments than its author meant it to; empty if nothing suggests that."""
    constructor = inspect.getattr_static(cls, "__init__")
    if constructor is object.__init__ and inspect.getattr_static(cls, "__new__") is object.__new__:
        return "It has no __init__, with two underscores on each side."
    if inspect.isfunction(constructor) and "self" in constructor.__code__.co_names:  # read as a global
        return "Its __init__ is missing self, the first parameter."
    return ""
