"""Short summaries of process states, cheap to compute for any state."""

from collections.abc import Callable
from typing import Any

from superlearner._util.value_parts import first_attributes, library_name
from superlearner._util.value_text import ValueText, cut

#: Maximum number of characters in a summary.
LENGTH = 40
_SHORT = ValueText(LENGTH, depth=2, items=4, class_names=False)
_HEAD = _SHORT._replace(length=LENGTH // 2)


def brief(
    value: Any, pid_text: Callable[[Any], str | None] = lambda _: None, *, attributes: bool = True
) -> str:
    """Return a value in at most 40 characters; empty for None.

    `pid_text` names the processes in it. Without `attributes`, each object is only the name of its class.

    >>> brief(41), brief("open"), brief(None), brief({"a": [1, 2, 3, 4, 5]})
    ('41', 'open', '', "{'a': [1, 2, 3, 4, ...]}")
    """
    if value is None:
        return ""
    if type(value) is str:
        return cut(value, LENGTH)
    special = (lambda part: pid_text(part) or proxy_text(part)) if attributes else pid_text
    style = _SHORT._replace(special=special, attributes=attributes)
    text = style.of(value)
    if (
        text.endswith("…") and len(first_attributes(value, 2)) > 1
    ):  # one attribute must not crowd out the others
        return style._replace(depth=1).of(value)
    return text


def proxy_text(value: Any) -> str | None:
    """Return an actor's proxy as ``<name>``; None for other values."""
    if library_name(type(value)) in ("superlearner.Actor", "superlearner._CallableActor"):
        return f"<{vars(value)['_sandbox']}>"
    return None


def head(message: Any) -> str:
    """Return what a message asks for, in at most 40 characters, without its arguments: these may be secret.

    >>> head("open"), head(("log in", "ann", "moonlight")), head({"password": "moonlight"})
    ("'open'", "('log in', …)", 'dict')
    """
    match message:
        case str() | int() | None:
            return _HEAD.of(message)
        case (str(what), _, *_):
            return f"({_HEAD.of(what)}, …)"
    return type(message).__name__
