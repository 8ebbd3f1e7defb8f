"""Shows a member's state as named variables, whatever its type."""

from collections.abc import Hashable
from itertools import islice
from typing import Any

from superlearner._util.cpython_compat import event_loops
from superlearner.core.checking.protocol_trace import EffectKind
from superlearner.otp.lowlevel import Deadlines, Kernel
from superlearner.testing.network.simulation.contents import content_of
from superlearner.testing.repr_text import MAX_FIELDS, ReprText, fields_of

#: The most variables of one member that the debugger lists.
_MAX_SHOWN = 500
#: The most characters of one value.
_MAX_TEXT = 400
#: A server that only runs the user's object as its state sets this, so that its own attributes are not shown.
_HIDE_ATTRIBUTES = "__attributeshide__"

_text = ReprText()
_ends = ReprText(ends=True)
_listed = ReprText(ends=True, terse=True)


def text_of(value: Any) -> str:
    """Return a value as one line of bounded length.

    >>> text_of({"b": {3, 1}, "a": 0.12345}), text_of(object())
    ("{'b': {1, 3}, 'a': 0.123}", '<object>')
    """
    return _text.of(value, _MAX_TEXT)


def shown_text(value: Any, limit: int = _MAX_TEXT) -> str:
    """Return a value as the debugger shows it: a long one with both its ends.

    >>> shown_text(list(range(100)), 21)
    '[0, 1, 2, …7, 98, 99]'
    """
    return _ends.of(value, limit)


def listed_text(value: Any) -> str:
    """Return a value for a listing of the lines that ran, which shortens it further.

    >>> from superlearner.otp import Reply
    >>> listed_text(Reply(len, None))
    'Reply(value=<function len>, state=None)'
    """
    return _listed.of(value)


def timer_effects(callback: Any, args: tuple[Any, ...]) -> list[tuple[EffectKind, str]]:
    """Return what to record for a timer that is about to fire: the calls that it times out, or else the timer."""
    owner = getattr(callback, "__self__", None)
    if isinstance(owner, Deadlines):  # calls with the default timeout share a timer, which outlives them
        targets = owner.overdue()
    elif getattr(callback, "__name__", "") == "_expire" and callback.__module__ == Kernel.__module__:
        reply, target, _ = args
        targets = [] if reply.done() else [target]
    else:
        return [("timer", _timer_text(callback, args))]
    if not targets:
        return [("timer", "left over from a finished call")]
    return [("timeout", str(target)) for target in targets]


def _timer_text(callback: Any, args: tuple[Any, ...]) -> str:
    """Describe a timer of the event loop: its message, or what has waited for it."""
    match getattr(callback, "__name__", ""):
        case "_fire" if isinstance(getattr(callback, "__self__", None), Kernel):
            return text_of(callback.__self__.delayed[args[0]])
        case "_on_silence":
            return "Timeout()"
        case event_loops.SLEEP_CALLBACK:
            return "sleep"
        case "<lambda>":
            return "callback"
        case _:
            return "timeout"


def variables_of(process: Any) -> dict[str, str]:
    """Return the first variables of a server's process as text."""
    return {name: text_of(value) for name, value in islice(_variables(process).items(), MAX_FIELDS)}


def shown_variables(process: Any) -> dict[str, str]:
    """Return the variables of a server's process as text. If there are too many, the last entry says so."""
    is_wrapper = getattr(getattr(process, "server", None), _HIDE_ATTRIBUTES, False)
    variables = _parts_of_state(process) if is_wrapper else _variables(process)
    shown = {name: shown_text(value) for name, value in islice(variables.items(), _MAX_SHOWN)}
    if len(variables) > _MAX_SHOWN:
        shown["…"] = f"{len(variables) - _MAX_SHOWN} more variables are omitted"
    return shown


def variable_contents(process: Any) -> dict[str, Hashable]:
    """Return all variables of a server's process, in a form that can be compared."""
    return {name: content_of(value) for name, value in _variables(process).items()}


def _parts_of_state(process: Any) -> dict[str, Any]:
    return dict(fields_of(process.state) or {"state": process.state})


def _variables(process: Any) -> dict[str, Any]:
    """Return the parts of a server's state, and its own attributes."""
    variables = _parts_of_state(process)
    server = getattr(process, "server", None)
    for name, value in getattr(server, "__dict__", {}).items():
        variables[f"self.{name}"] = value
    return variables
