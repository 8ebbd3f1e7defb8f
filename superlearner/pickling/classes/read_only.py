"""`read_only`: marks the methods of an actor that need no checkpoint."""

from typing import Any

from superlearner._util.stored_names import stored_as

__name__ = stored_as("otp._classes.read_only")

#: The attribute that marks a function. `functools.wraps` copies it to a wrapper, so its value counts the decorations:
#: a function has one of its own if its count is higher than that of the function it wraps.
_MARK = "__read_only__"


def read_only[Method](method: Method) -> Method:
    """Declare that a method or property of an actor does not change its state, so that calls do not pickle it.

    On a durable actor, a call still waits until earlier writes are stored. A change that the method makes anyway may
    be lost; `superlearner.testing.explore` reports it.

    The declaration is not inherited. A method that overrides or wraps this one may write, so it needs its own: put
    ``@read_only`` above other decorators.

    Parameters
    ----------
    method
        A function, property, class method or static method.

    Notes
    -----
    The reply is not stored. On a durable actor, a read needs a valid lease, and is retried after a failover. If the
    state is not known to be stored, as after a restart or ``NotDurable``, the read stores it first, or raises
    ``NotDurable``.

    Examples
    --------
    >>> class Counter:
    ...     n = 0
    ...     @read_only
    ...     def get(self):
    ...         return self.n
    >>> Counter().get()
    0
    """
    function = _function_of(method)
    setattr(function, _MARK, _wrapped_marks(function) + 1)
    return method


def is_read_only(member: Any) -> bool:
    """Return whether an attribute of a class was itself decorated with `read_only`."""
    function = _function_of(member)
    attributes: Any = getattr(function, "__dict__", ()) if callable(function) else ()
    if _MARK not in attributes:
        return False
    return "__wrapped__" not in attributes or attributes[_MARK] > _wrapped_marks(function)


def has_read_only_mark(member: Any) -> bool:
    """Return whether an attribute of a class, or a function that it wraps, was decorated with `read_only`."""
    return _marks(_function_of(member)) > 0


def _marks(function: Any) -> int:
    # This may be any class attribute, whose own __getattr__ must not run.
    return getattr(function, "__dict__", {}).get(_MARK, 0) if callable(function) else 0


def _wrapped_marks(function: Any) -> int:
    return _marks(_function_of(getattr(function, "__dict__", {}).get("__wrapped__")))


def _function_of(member: Any) -> Any:
    if issubclass(type(member), classmethod | staticmethod):
        return member.__func__
    return member.fget if issubclass(type(member), property) else member
