"""What `Manager.actor` is given: options for the sandbox, and arguments for the class."""

from __future__ import annotations

import inspect
import re
import sys
import uuid
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from superlearner._util.immutable import immutable
from superlearner._util.signatures import options_of
from superlearner.core.childspec import nearest
from superlearner.core.spec import Checkpoint, SandboxSpec, validate_id
from superlearner.errors import InvalidSpec
from superlearner.otp.messages import safe_repr
from superlearner.otp.supervisor import is_behaviour

#: The options of an actor, with their defaults. Its ``__init__`` may load much: it has more time than other sandboxes.
OPTIONS = {
    "name": None,
    "durable": False,
    **options_of(SandboxSpec, without=("id", "application")),
    "start_timeout": 300.0,
}


@immutable
class NewActor:
    """An actor that is to be made."""

    cls: type
    args: tuple[Any, ...]
    kwargs: Mapping[str, Any]
    #: The id of its sandbox.
    id: str
    named: bool
    durable: bool
    #: The options of its sandbox.
    options: Mapping[str, Any]

    @classmethod
    def of(cls, made_of: Any, args: tuple[Any, ...], keywords: Mapping[str, Any]) -> NewActor:
        """Sort the keywords: options go to the sandbox, others to the class; one that both know is refused.

        >>> class Counter:
        ...     def __init__(self, n=0): ...
        >>> new = NewActor.of(Counter, (), {"n": 41, "name": "counter", "node": "beta"})
        >>> new.kwargs, new.id, new.options
        ({'n': 41}, 'counter', {'node': 'beta'})

        Raises
        ------
        InvalidSpec
            Nothing was created.
        """
        _check_class(made_of)
        options = {key: value for key, value in keywords.items() if key in OPTIONS}
        kwargs = {key: value for key, value in keywords.items() if key not in OPTIONS}
        _check_arguments(made_of, args, kwargs, options)
        if _holds_future((args, kwargs)):
            raise InvalidSpec(
                f"An argument of {made_of.__name__} is a Dask future, which an actor cannot read; nothing was created. "
                f"Pass its result: actor({made_of.__name__}, future.result())."
            )
        name, durable = options.pop("name", None), options.pop("durable", False)
        if not isinstance(durable, bool):
            raise InvalidSpec(f"durable={durable!r} must be True or False; nothing was created.")
        checkpoint = options.get("checkpoint", Checkpoint())
        # A value of another type is refused later, with the sandbox's other options.
        if durable and isinstance(checkpoint, Checkpoint):
            if checkpoint.chosen_durability == "interval":
                raise InvalidSpec(
                    f"durable=True and checkpoint={checkpoint!r} conflict; nothing was created. Omit "
                    'durable=True, or pass a Checkpoint without durability="interval".'
                )
            options["checkpoint"] = replace(checkpoint, durability="reply")
        if name is None:
            id = f"{re.sub('[^A-Za-z0-9_]', '', made_of.__name__)[:40] or 'actor'}-{uuid.uuid4().hex[:12]}"
        else:
            id = validate_id(name, "name")
        return cls(made_of, args, kwargs, id, name is not None, durable, options)


def _check_class(cls: Any) -> None:
    name = getattr(cls, "__name__", type(cls).__name__)
    if is_behaviour(cls):
        raise InvalidSpec(
            f"{name} is a GenServer or Supervisor; nothing was created. Start it with create_sandbox(id, {name})."
        )
    if not inspect.isclass(cls):
        raise InvalidSpec(
            f"{safe_repr(cls)} is not a class; nothing was created. Use actor(Counter, 41) to create an actor, or "
            'actor("counter") to look one up by name.'
        )
    if hasattr(cls, "result"):
        raise InvalidSpec(
            f"{name} has an attribute 'result', which is reserved by the actor proxy; nothing was created. "
            "Rename it."
        )


def _check_arguments(
    cls: type, args: tuple[Any, ...], kwargs: Mapping[str, Any], options: Mapping[str, Any]
) -> None:
    """Refuse arguments that ``__init__`` would refuse, and options that it may have been meant to take."""
    try:
        takes = inspect.signature(cls)
    except (TypeError, ValueError):  # a class written in C
        return
    try:
        given = takes.bind_partial(*args, **kwargs).arguments
        for option in options:
            if option in takes.parameters and option not in given:
                raise InvalidSpec(
                    f"Both the sandbox and {cls.__name__} accept {option!r}; nothing was created. Pass the class's "
                    f"argument by position and the sandbox option by keyword: "
                    f"actor({_example(cls, takes, option)}, {option}=...). "
                    "Or rename it in the class."
                )
        takes.bind(*args, **kwargs)
    except TypeError as error:
        unknown = next((name for name in kwargs if name not in takes.parameters), None)
        hint = "" if unknown is None else nearest(unknown, [*takes.parameters, *OPTIONS])
        raise InvalidSpec(
            f"{cls.__name__} cannot be instantiated: {error}; nothing was created. {hint}".rstrip()
        ) from None


def _holds_future(arguments: Any) -> bool:
    """Tell whether there is a future of Dask where ``client.submit`` would replace it by its value."""
    if (dask := sys.modules.get("distributed")) is None:  # then there are no futures
        return False
    pending, seen = [arguments], set()
    while pending:
        value = pending.pop()
        if isinstance(value, dask.Future):
            return True
        if type(value) in (dict, list, set, tuple) and id(value) not in seen:
            seen.add(id(value))
            pending.extend(value.values() if type(value) is dict else value)
    return False


def _example(cls: type, takes: inspect.Signature, option: str) -> str:
    """Return the class and its parameters up to `option`, as they are written in a call."""
    parameters = list(takes.parameters)
    return ", ".join([cls.__name__, *parameters[: parameters.index(option) + 1]])
