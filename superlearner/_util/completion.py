"""Recognises an attribute lookup by a Tab completer."""

from __future__ import annotations

from types import FrameType

#: They evaluate attributes to learn their types, and an object has no way to opt out.
_COMPLETERS = ("jedi.", "rlcompleter.", "IPython.core.completer.", "IPython.core.guarded_eval.")


def is_called_by_completer(frame: FrameType | None) -> bool:
    """Return whether a completer has called the function of `frame`, directly or through `eval`."""
    caller = frame and frame.f_back
    if caller is not None and (caller.f_code.co_filename, caller.f_code.co_name) == ("<string>", "<module>"):
        caller = caller.f_back
    return caller is not None and f"{caller.f_globals.get('__name__')}.".startswith(_COMPLETERS)
