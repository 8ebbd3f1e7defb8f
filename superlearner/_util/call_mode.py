"""Static types for classes whose methods either block or return awaitables, depending on ``asynchronous=``.

Such a class derives from ``HasMode[Mode]`` and declares each method once, with its blocking return type and the
decorator `awaitable_if_async`. The decorators change only the type: at run time they return the function unchanged.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import (
    TYPE_CHECKING,
    Any,
    Concatenate,
    Generic,
    Literal,
    ParamSpec,
    Protocol,
    TypeVar,
    cast,
    overload,
)

Blocking = Literal[False]
Async = Literal[True]

if TYPE_CHECKING:
    import typing_extensions

    #: The value of ``asynchronous=``. The literal bound makes type checkers infer ``Literal[True]``, not ``bool``.
    Mode = typing_extensions.TypeVar("Mode", bound=Literal[True, False], default=Blocking, covariant=True)  # noqa: PLC0105
else:  # typing.TypeVar accepts a default only from Python 3.13
    Mode = TypeVar("Mode")

P = ParamSpec("P")
T = TypeVar("T")
Result_co = TypeVar("Result_co", covariant=True)
AsyncResult_co = TypeVar("AsyncResult_co", covariant=True)


class HasMode(Generic[Mode]):
    """Tells type checkers the mode of an object; it has no behaviour."""


class ModalMethod(Protocol[P, Result_co, AsyncResult_co]):
    """A method whose return type depends on its object's mode; `Any` if the mode is not known statically."""

    @overload
    def __get__(self, instance: None, owner: type, /) -> Callable[..., Any]: ...
    @overload
    def __get__(self, instance: HasMode[Blocking], owner: type, /) -> Callable[P, Result_co]: ...
    @overload
    def __get__(self, instance: HasMode[Async], owner: type, /) -> Callable[P, AsyncResult_co]: ...
    @overload
    def __get__(self, instance: HasMode[bool], owner: type, /) -> Callable[P, Any]: ...


def awaitable_if_async(method: Callable[Concatenate[Any, P], T]) -> ModalMethod[P, T, Coroutine[Any, Any, T]]:
    """Declare that on an asynchronous object the method returns a coroutine of its result."""
    return cast("ModalMethod[P, T, Coroutine[Any, Any, T]]", method)
