"""Describes why a run of a scenario has failed, without keeping its frames or its cluster alive."""

import re
import traceback
from dataclasses import dataclass
from types import FrameType, TracebackType
from typing import Any

from superlearner._util.user_code import is_solution_file, is_user_file, without_solution_source
from superlearner.testing.differences import exact_text, explain_assertion
from superlearner.testing.virtual.runaway_handlers import NeverEnds

#: Values of these types are shown beside the failing line.
_SHOWN = (bool, bytes, dict, float, frozenset, int, list, set, str, tuple, type(None))


@dataclass(frozen=True)
class Failure:
    """An exception that has aborted a scenario."""

    #: The exception, without its traceback.
    error: BaseException
    #: Its type and message.
    summary: str
    #: The scenario's frames, the variables of the failing line, and the exception with its notes.
    details: str
    #: The exception's type and its line; failures with the same signature count as the same.
    signature: tuple[str, str, int | None]
    #: The source of that line.
    line: str

    @classmethod
    def of(cls, error: BaseException) -> Failure:
        """Describe an exception."""
        frames = list(traceback.walk_tb(error.__traceback__))
        frames = [(frame, line) for frame, line in frames if _is_shown(frame)]
        stack = traceback.StackSummary.extract(iter(frames))
        last = stack[-1] if stack else traceback.FrameSummary("", None, "", line="")

        name = type(error).__name__
        text = _text(error)
        if isinstance(error, NeverEnds):
            name = "NeverFinishes"
            text = f"{text} was stopped: it keeps running, and never waits or returns."
        headline = f"{name}: {text}".removesuffix(": ")
        source = "" if is_solution_file(last.filename) else last.line or ""
        # An exception without a message, as from a bare `assert`, is summarised by its line.
        summary = f"{name}: {source}" if source and not text else headline.partition("\n")[0]

        variables = _variables(frames[-1][0], source) if frames else []
        if source and isinstance(error, AssertionError):
            variables += explain_assertion(*frames[-1])
        lines = ["".join(stack.format()).rstrip(), *variables, headline, *getattr(error, "__notes__", ())]
        error.__context__ = None
        return cls(
            error=error.with_traceback(None),
            summary=summary,
            details=without_solution_source("\n".join(line for line in lines if line)),
            signature=(name, last.filename, last.lineno),
            line=source,
        )

    @staticmethod
    def waiting_at(coroutine: Any) -> TracebackType | None:
        """Return a traceback of where a coroutine is waiting."""
        frame = getattr(coroutine, "cr_frame", None)
        if frame is None:
            return None
        return TracebackType(Failure.waiting_at(coroutine.cr_await), frame, frame.f_lasti, frame.f_lineno)


def _is_shown(frame: FrameType) -> bool:
    """Return whether a frame is the user's. A module opts out with ``__tracebackhide__``, as for pytest."""
    return is_user_file(frame.f_code.co_filename) and not frame.f_globals.get("__tracebackhide__")


def _text(error: BaseException) -> str:
    try:
        return str(error)
    except Exception:  # a broken __str__ must not hide the failure
        return ""


def _variables(frame: FrameType, line: str) -> list[str]:
    """Return the values of the local variables in a line: a plain ``assert`` does not show them."""
    values = frame.f_locals
    names = [name for name in dict.fromkeys(re.findall(r"\w+", line)) if name in values and name != "_"]
    return [
        f"    where {name} = {exact_text(values[name])}" for name in names if isinstance(values[name], _SHOWN)
    ]
