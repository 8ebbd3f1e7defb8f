"""Saves a protocol's run as a web page, or one of its steps as a figure."""

import os
from pathlib import Path

from superlearner.core.checking.protocol_trace import ProtocolTrace
from superlearner.errors import InvalidSpec
from superlearner.views.debugger.figure import figure
from superlearner.views.debugger.saved import page


def save(trace: ProtocolTrace, path: str | os.PathLike[str], step: int) -> None:
    """See `NetworkRun.save`."""
    file = Path(path).expanduser()
    steps = len(trace.frames) - 1
    if type(step) is not int or not -steps - 1 <= step <= steps:
        raise InvalidSpec(f"The run has no step {step!r}: its last is {steps}. Nothing was saved.")

    match file.suffix.lower():
        case ".html":
            text = page(trace)
        case ".svg":
            text = figure(trace, step % (steps + 1))
        case _:
            raise InvalidSpec(
                f"Cannot save a run as {file.name!r}; nothing was saved. Use .html for the debugger, or .svg for a "
                "figure of one step."
            )
    try:
        file.write_text(text, encoding="utf-8", errors="backslashreplace")
    except OSError as error:
        raise InvalidSpec(
            f"Cannot write {file}: {error.strerror}. The run was not saved; choose another path."
        ) from None
