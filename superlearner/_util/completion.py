"""Recognises an attribute lookup by a Tab completer, or for its tooltip."""

from types import FrameType

#: They evaluate attributes to learn their types, and an object has no way to opt out.
_COMPLETERS = (
    "jedi.",
    "rlcompleter.",
    "_pyrepl.fancycompleter.",
    "IPython.core.completer.",
    "IPython.core.guarded_eval.",
)
#: Answers a front end's request for a tooltip, as on Shift-Tab. A cell with ``name?`` does not go through it.
_TOOLTIP = "object_inspect_mime"


def is_called_by_completer(frame: FrameType | None) -> bool:
    """Return whether a completer has called the function of `frame`, directly or through `eval`."""
    caller = frame and frame.f_back
    if caller is not None and (caller.f_code.co_filename, caller.f_code.co_name) == ("<string>", "<module>"):
        caller = caller.f_back
    return _is_in(caller, *_COMPLETERS) or _is_for_tooltip(caller)


def _is_for_tooltip(frame: FrameType | None) -> bool:
    while frame is not None and _is_in(frame, "IPython."):
        if frame.f_code.co_name == _TOOLTIP:
            return True
        frame = frame.f_back
    return False


def _is_in(frame: FrameType | None, *modules: str) -> bool:
    return frame is not None and f"{frame.f_globals.get('__name__')}.".startswith(modules)
