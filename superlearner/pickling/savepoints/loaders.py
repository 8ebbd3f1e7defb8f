"""The functions that a savepoint's pickle calls. Checkpoints refer to them by name.

If the value has variables with data, there are two pickles in a row, which share one memo: first the variables, then
the value.
"""

import io
import pickle
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any

from superlearner._util.stored_names import stored_as
from superlearner.pickling.classes import identity
from superlearner.pickling.classes.variables import is_replaced
from superlearner.pickling.objects.durable_dict import DurableDict
from superlearner.pickling.savepoints.dicts import Items
from superlearner.pickling.savepoints.variables import (
    CONTAINERS,
    Contents,
    Place,
    Values,
    put_back,
    variables_of,
)

__name__ = stored_as("pickling.objects.savepoint")

#: While a savepoint is loaded: what it keeps by reference, and the object to reuse for its value, if any.
_loading: ContextVar[tuple[list[Any], Any]] = ContextVar("savepoint")


def load(
    pickled: Any,
    kept: list[Any],
    into: Any,
    on_variables: Callable[[Values, Contents], object],
    has_data: bool,
) -> Any:
    """Return the value. `on_variables` comes first, so that a ``__setstate__`` finds them as after a restore."""
    token = _loading.set((kept, into))
    try:
        if not has_data:
            on_variables({}, [])
            return pickle.loads(pickled)
        unpickler = pickle.Unpickler(io.BytesIO(pickled))
        on_variables(*unpickler.load())
        return unpickler.load()
    finally:
        _loading.reset(token)


def load_with(
    unpickler: Any, kept: list[Any], on_variables: Callable[[Values, Contents], object], *, has_data: bool
) -> Any:
    """Return the value of a stored savepoint, which another kind of unpickler reads."""
    token = _loading.set((kept, None))
    try:
        on_variables(*(unpickler.load() if has_data else ({}, [])))
        return unpickler.load()
    finally:
        _loading.reset(token)


def load_variables(pickled: Any, kept: list[Any]) -> tuple[Values, Contents]:
    """Return only the data of the variables, from a savepoint that has some."""
    token = _loading.set((kept, None))
    try:
        variables: tuple[Values, Contents] = pickle.loads(pickled)
        return variables
    finally:
        _loading.reset(token)


def ignore(_values: Values, _contents: Contents) -> None:
    """Leave the variables as they are."""


def _load(pickled: Any, kept: list[Any], has_data: bool = False) -> Any:
    """Load a stored savepoint, without its variables."""
    return load(pickled, kept, None, ignore, has_data)


def _load_with_variables(
    pickled: Any, kept: list[Any], has_data: bool, scalars: Values, places: list[Place]
) -> Any:
    """Load a stored savepoint. The classes have arrived with the variables as they were at the checkpoint."""
    classes = {cls for cls, _ in places}
    restored = {cls: variables_of(cls) for cls in classes if is_replaced(identity.records[cls])}
    variables = [restored.get(cls, {}).get(path) for cls, path in places]

    def assign(data: Values, contents: Contents) -> None:
        if len(restored) < len(
            classes
        ):  # a program that loads a checkpoint keeps its own variables and constants
            contents = [(obj, before) for obj, before in contents if type(obj) in CONTAINERS]
        put_back(variables, scalars | data, contents)

    return load(pickled, kept, None, assign, has_data)


def _kept(index: int) -> Any:
    kept, _ = _loading.get()
    return kept[index]


def _emptied(cls: Any) -> Any:
    _, into = _loading.get()
    if type(into) is not cls:
        return cls.__new__(cls)
    vars(into).clear()
    return into


def _set_attributes(obj: Any, attributes: dict[str, Any]) -> None:
    vars(obj).clear()
    vars(obj).update(attributes)


def _update_attributes(obj: Any, attributes: dict[str, Any]) -> None:
    vars(obj).update(attributes)


def _mapping(index: int) -> Any:
    return _kept(index).mapping()


def _fill_mapping(mapping: DurableDict[Any, Any], state: tuple[int, Items]) -> None:
    index, inline = state
    _kept(index).fill(mapping, inline)
