"""Static types for classes whose methods either block or return awaitables, depending on ``asynchronous=``.

Such a class derives from ``HasMode[Mode]`` and declares each method once, with its blocking return type and the
decorator `awaitable_if_async`. The decorators change only the type: at run time they return the function unchanged.
"""

from collections.abc import Callable, Coroutine
from typing import (
    Any,
    Concatenate,
    Generic,
    Literal,
    Protocol,
    TypeVar,
    cast,
    overload,
)

Blocking = Literal[False]
Async = Literal[True]


#: The value of ``asynchronous=``. The literal bound makes type checkers infer ``Literal[True]``, not ``bool``.
#: Its variance cannot be inferred from a class without methods, so it is not a type parameter of the new syntax.
Mode = TypeVar("Mode", bound=Literal[True, False], default=Blocking, covariant=True)  # noqa: PLC0105


class HasMode(Generic[Mode]):
    """Tells type checkers the mode of an object; it has no behaviour."""


class ModalMethod[**P, Result, AsyncResult](Protocol):
    """A method whose return type depends on its object's mode; `Any` if the mode is not known statically."""

    @overload
    def __get__(self, instance: None, owner: type, /) -> Callable[..., Any]: ...
    @overload
    def __get__(self, instance: HasMode[Blocking], owner: type, /) -> Callable[P, Result]: ...
    @overload
    def __get__(self, instance: HasMode[Async], owner: type, /) -> Callable[P, AsyncResult]: ...
    @overload
    def __get__(self, instance: HasMode[bool], owner: type, /) -> Callable[P, Any]: ...


def awaitable_if_async[**P, T](
    method: Callable[Concatenate[Any, P], T],
) -> ModalMethod[P, T, Coroutine[Any, Any, T]]:
    """Declare that on an asynchronous object the method returns a coroutine of its result."""
    return cast("ModalMethod[P, T, Coroutine[Any, Any, T]]", method)
