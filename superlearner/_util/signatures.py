"""Signatures that list the options a function takes as ``**keywords``, for Shift-Tab, ``help()`` and doc tools.

The function itself still rejects unknown options.
"""

import inspect
from annotationlib import Format
from collections.abc import Callable, Mapping
from dataclasses import MISSING, fields
from typing import Any


def signature_of(function: Callable[..., Any], *, follow_wrapped: bool = True) -> inspect.Signature:
    """Return the signature of a user's code, whose annotations may use undefined names."""
    return inspect.signature(function, follow_wrapped=follow_wrapped, annotation_format=Format.FORWARDREF)


class Written:
    """A default value displayed as source code."""

    def __init__(self, text: str) -> None:
        self._text = text

    def __repr__(self) -> str:
        return self._text


def options_of(spec: type, *, without: tuple[str, ...] = ()) -> dict[str, Any]:
    """Return the fields of a dataclass with their defaults, as they are shown.

    >>> from superlearner.core.spec import Checkpoint, SandboxSpec
    >>> options_of(Checkpoint)["every"], options_of(SandboxSpec, without=("id",))["resources"]
    (1.0, Resources())
    """
    shown: dict[str, Any] = {}
    for each in fields(spec):
        if each.name in without:
            continue
        if each.default_factory is not MISSING:
            made = each.default_factory()
            shown[each.name] = made if isinstance(made, dict) else Written(f"{type(made).__name__}()")
        else:
            shown[each.name] = each.default
    return shown


def _readable(parameter: inspect.Parameter) -> inspect.Parameter:
    return (
        parameter.replace(annotation=parameter.empty) if parameter.annotation in ("Any", Any) else parameter
    )


def typed_as[**P, T](model: Callable[P, Any]) -> Callable[[Callable[..., T]], Callable[P, T]]:
    """Tell type checkers that a function has the parameters of `model`."""
    return lambda function: function


def shows[F: Callable[..., Any]](options: Mapping[str, Any], *, keeps: bool = False) -> Callable[[F], F]:
    """Show these options in place of ``**keywords``, or with `keeps` in addition to it.

    >>> @shows({"node": "auto"})
    ... def create(id, **options): ...
    >>> str(inspect.signature(create))
    "(id, *, node='auto')"
    """

    def decorate(function: F) -> F:
        found = inspect.signature(function)
        own = list(found.parameters.values())
        keywords = [p for p in own if p.kind is inspect.Parameter.VAR_KEYWORD]
        written = [
            inspect.Parameter(name, inspect.Parameter.KEYWORD_ONLY, default=default)
            for name, default in options.items()
            if name not in found.parameters
        ]
        before = [_readable(p) for p in own if p not in keywords]
        after = [_readable(p) for p in keywords] if keeps else []
        function.__signature__ = found.replace(parameters=[*before, *written, *after])  # type: ignore[attr-defined]
        return function

    return decorate
