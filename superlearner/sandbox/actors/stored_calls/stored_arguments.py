"""The arguments of stored calls. They are checked when a call is made: later, there is no caller to tell."""

import inspect
import io
import sys
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from typing import Any, NamedTuple

import cloudpickle

from superlearner.core.durability.shards import TO, Key, entity_text, split_entities
from superlearner.core.durability.stored_calls import MAX_BYTES
from superlearner.errors import InvalidSpec, MessageTooLarge, NotSerializable
from superlearner.otp.lowlevel import public_repr
from superlearner.pickling.classes.class_state import Update
from superlearner.pickling.classes.reloads import Reload
from superlearner.pickling.classes.variables import unpickling
from superlearner.pickling.conversion.conversion import Conversion, stored_functions
from superlearner.sandbox.actors.dask_client import PICKLED_FUTURE
from superlearner.sandbox.actors.held_actors import held_actors
from superlearner.sandbox.actors.steps.task import Task
from superlearner.sandbox.payloads import by_value
from superlearner.sandbox.payloads.parcel import Payload
from superlearner.sandbox.payloads.payload import dumps, has_local_code, loads

#: The stored name of the module of proxies, which is in a higher layer.
_PROXY_MODULE = "superlearner.cluster.client.actor"
#: Occurs in every pickle that contains an actor proxy, whose signatures a reload clears.
_PICKLED_PROXY = _PROXY_MODULE.encode()
#: Occurs in every pickle with code. `has_local_code` is not enough: a sandbox knows no local module but the script.
_PICKLED_CODE = by_value.__name__.encode()


class ProxyMethod(NamedTuple):
    """A method of an actor, as its proxy describes it."""

    actor: str
    name: str
    durable: bool
    cluster_id: str | None
    signature: inspect.Signature | None
    #: If `actor` is a shard: the collection and the key.
    entity: tuple[str, Key] | None = None

    @classmethod
    def of(cls, callback: Callable[..., Any]) -> ProxyMethod | None:
        """Describe a callback; None unless it is the method of a proxy."""
        # In a state of 0.10.0 or earlier, it is a function.
        if not (type(callback).__module__ == _PROXY_MODULE or inspect.isfunction(callback)):
            return None
        # ``functools.wraps`` copies the attribute to a function whose own code would be skipped.
        if hasattr(callback, "__wrapped__"):
            return None
        if (proxy := getattr(callback, "_proxy", None)) is None:
            return None
        # Not the callback's own signature: it may be in the state, and a reload changes only its proxy.
        _, signature = proxy._described.methods.get(callback.__name__, (None, None))  # noqa: SLF001
        return cls(proxy._sandbox, callback.__name__, proxy._described.durable, proxy._cluster_id, signature)  # noqa: SLF001

    @property
    def is_in_this_cluster(self) -> bool:
        """Whether the calling sandbox reaches the actor by its name."""
        return self.cluster_id in (None, held_actors.cluster_id)

    def addressed(self, kwargs: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return the keyword arguments that are sent."""
        return kwargs if self.entity is None else {**kwargs, TO: self.entity}

    def check(self, args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> None:
        """Raise `InvalidSpec` unless it can receive a stored call with these arguments."""
        if not self.is_in_this_cluster:
            raise InvalidSpec(
                f"The actor {self.actor!r} belongs to another cluster; no call was stored. Call it directly instead."
            )
        if not self.durable:
            raise not_durable(self.actor)
        try:
            if self.signature is not None:
                self.signature.bind(*args, **kwargs)
        except TypeError as error:
            receiver = self.actor if self.entity is None else entity_text(self.entity)
            lookup = f"actor({self.actor!r})" if self.entity is None else f"actors({self.entity[0]!r})"
            raise InvalidSpec(
                f"The arguments do not fit {receiver}.{self.name}{self.signature}: {error}; no call was stored. "
                f"If a reload has changed that method, use a new proxy from cluster.{lookup}."
            ) from None


def not_durable(actor: str, *, is_step: bool = False) -> InvalidSpec:
    """Return the error for a sender or receiver that is not durable."""
    if is_step:
        return InvalidSpec(
            f"submit() works only in a durable actor, and {actor!r} is not; no step was submitted. Declare it with "
            'durable=True and if_exists="reload".'
        )
    return InvalidSpec(
        f"call_later() can call another actor only if both are durable, and {actor!r} is not; no call was stored. "
        'Declare it with durable=True and if_exists="reload", and pass on its new proxy; or call the method directly.'
    )


def serialize(args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> bytes:
    """Return the arguments as they are stored; raise if they could never be delivered."""
    data = dumps((args, kwargs), "the stored call's arguments")
    if len(data) > MAX_BYTES:
        raise MessageTooLarge("the stored call", len(data), MAX_BYTES)
    if PICKLED_FUTURE in data and _has_future((args, kwargs)):
        raise InvalidSpec(
            "A stored call cannot contain a Dask future, which would not survive a restart; no call was stored. "
            "Pass its result instead."
        )
    return data


def has_code(data: bytes) -> bool:
    """Return whether pickled arguments contain a class or a function by value."""
    return _PICKLED_CODE in data or has_local_code(data)


class PickledCode(NamedTuple):
    """The code in some arguments. The sandbox knows a class only while something refers to it, as this does."""

    #: Each version of each class.
    classes: list[Update]
    #: By module and name.
    functions: dict[tuple[str, str], Any]

    @classmethod
    def of(cls, pickles: Iterable[bytes]) -> PickledCode:
        """Load the arguments that have code, without changing a class that the sandbox already has."""
        classes = {}
        functions: dict[tuple[str, str], Any] = {}
        for data in filter(has_code, pickles):
            found = Reload()  # never applied
            with suppress(Exception), unpickling(found):
                functions |= stored_functions([loads(data)])
            for update in found.updates:
                one, _, values = update
                classes[one, *(version for version, _ in values.values())] = update
        return cls(list(classes.values()), functions)


def converted[K](pickles: Mapping[K, bytes], conversion: Conversion) -> dict[K, bytes]:
    """Return the arguments that a reload may change, with its classes. Those that do not load are left out."""
    values = {}
    for key, data in pickles.items():
        if _PICKLED_PROXY in data or has_code(data):
            with suppress(NotSerializable):
                values[key] = loads(data, "a stored call")
    return {key: serialize(*value) for key, value in conversion.convert(values).items()}


def converted_if_possible[K](
    pickles: Mapping[K, bytes], conversion: Conversion
) -> tuple[dict[K, bytes], dict[K, str]]:
    """As `converted`, but return why the others do not fit instead of raising: they must not prevent the fix."""
    with suppress(Exception):
        return converted(pickles, conversion), {}
    fitting: dict[K, bytes] = {}
    misfits: dict[K, str] = {}
    for key, data in pickles.items():
        try:
            fitting |= converted({key: data}, conversion)
        except Exception as error:
            misfits[key] = str(error).partition("\n")[0] or type(error).__name__
    return fitting, misfits


def _has_future(value: Any) -> bool:
    """Return whether the pickle of a value has a Dask future, at any depth."""
    future = getattr(sys.modules.get("distributed"), "Future", ())
    found = []

    class Finder(cloudpickle.Pickler):  # type: ignore[misc]
        def persistent_id(self, obj: Any) -> None:
            if isinstance(obj, future):
                found.append(obj)

    Finder(io.BytesIO()).dump(value)
    return bool(found)


def call_text(method: str, arguments: Payload) -> str:
    """Return a call for the log, without the attributes of objects.

    >>> from types import SimpleNamespace
    >>> call_text("deposit", serialize((5,), {"card": SimpleNamespace(pin=1234)}))
    'deposit(5, card=SimpleNamespace)'
    """
    try:
        args, kwargs = loads(arguments)
    except Exception:
        return f"{method}(…)"
    entities, kwargs = split_entities(kwargs)
    texts = (repr(value) if type(value) is Task else public_repr(value) for value in args)
    parts = [*texts, *(f"{name}={public_repr(value)}" for name, value in kwargs.items())]
    return f"{entities.method(method)}({', '.join(parts)})"
