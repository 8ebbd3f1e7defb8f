"""Keeps the messages of a page from disturbing the cell that runs meanwhile.

A kernel handles them on a subshell, as if each were a cell. That fires IPython's ``post_execute`` hooks, of which
matplotlib's takes the running cell's figures, and it redirects what that cell's threads print.
"""

from functools import partial
from typing import Any

import ipywidgets

from superlearner._util.running_cell import cells, in_running_cell, kernel_shell


def isolate(widget: Any) -> None:
    """Keep the messages to a widget out of the running cell; also those to its children, now and later."""
    if not isinstance(widget, ipywidgets.Widget) or widget.comm is None:
        return
    widget.comm.handle_msg = partial(_handle, widget.comm)
    if isinstance(widget, ipywidgets.Box):
        widget.observe(_isolate_children, "children")  # traitlets adds an observer only once
        _isolate_children({"new": widget.children})


def _isolate_children(change: Any) -> None:
    for child in change["new"]:
        isolate(child)


def _handle(comm: Any, message: Any) -> None:
    if (cell := cells.latest) is not None and cell.ended is None:
        in_running_cell(_claim_output)
    if (callback := comm._msg_callback) is not None:  # noqa: SLF001 - what `on_msg` has set
        callback(message)


def _claim_output() -> None:
    """Send the output of threads to this context's cell again. ipykernel sends it to the latest message."""
    shell = kernel_shell()
    if hasattr(shell, "set_parent"):  # Pyodide's has no threads
        shell.set_parent(shell.get_parent())
