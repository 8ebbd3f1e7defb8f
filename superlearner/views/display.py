"""The notebook's kernel and its running cell, as the views need them."""

import os
import sys
from typing import Any

WIDGET_VIEW = "application/vnd.jupyter.widget-view+json"
#: The execution count and widget of each call of `replace_in_cell`, by cell.
_shown: dict[str, list[tuple[int | None, Any]]] = {}


def kernel_shell() -> Any:
    """Return the IPython shell of a notebook's kernel; None anywhere else."""
    shell = ipython_shell()
    return None if getattr(shell, "kernel", None) is None else shell


def exportable(bundle: dict[str, Any]) -> dict[str, Any]:
    """Return a MIME bundle, without its widget if a program such as ``nbconvert --execute`` is running the cell.

    An export would prefer the widget to the text and images next to it, and load its scripts from a CDN.
    """
    batch = is_batch_run()
    return {kind: data for kind, data in bundle.items() if not (batch and kind == WIDGET_VIEW)}


def is_batch_run() -> bool:
    """Return whether a program is running the cell, so that nobody sees its widgets."""
    request = getattr(kernel_shell(), "parent_header", None) or {}
    # Such a program takes no input. Neither does Voilà, but it shows widgets.
    return request.get("content", {}).get("allow_stdin") is False and "VOILA_BASE_URL" not in os.environ


def current_cell() -> tuple[str | None, int | None]:
    """Return the running cell's id, if the front end sends one, and its execution count."""
    shell = ipython_shell()
    request = getattr(shell, "parent_header", None) or {}
    return request.get("metadata", {}).get("cellId"), getattr(shell, "execution_count", None)


def replace_in_cell(widget: Any) -> None:
    """Close the widgets that earlier executions of the running cell passed here; their outputs are gone."""
    cell, execution = current_cell()
    if cell is not None:
        shown = _shown.setdefault(cell, [])
        while shown and shown[0][0] != execution:
            shown.pop(0)[1].close()
        shown.append((execution, widget))


def ipython_shell() -> Any:
    """Return the IPython shell, if any, without importing IPython."""
    return getattr(sys.modules.get("IPython"), "get_ipython", lambda: None)()
