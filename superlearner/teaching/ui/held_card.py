"""The card of an experiment that waits for its prediction.

A kernel cannot run a cell, so the buttons only lift the hold, and ask the user to run it. In JupyterLab,
``frontend/lab/held_experiments.js`` does that for them when the card gets one of the classes below.
"""

from collections.abc import Callable
from typing import Any

from superlearner.teaching.ui.choices import card, status_html

_WARNING = "This shows every answer in the lesson, so no later prediction counts as a first try."


def held_card(html: str, release_one: Callable[[], None], release_all: Callable[[], None]) -> Any | None:
    """Return `html` with the buttons that release this experiment, or all of them; None without ipywidgets."""
    try:
        import ipywidgets as widgets
    except ImportError:
        return None

    def button(label: str) -> Any:
        return widgets.Button(description=label, layout={"width": "auto"})

    anyway = button("Run it anyway")
    whole = button("For teachers: run the whole notebook")
    confirm = button("Show all answers")
    status = widgets.HTML().add_class("sl-said")
    actions = widgets.HBox([anyway, whole, status]).add_class("sl-actions")
    box: Any = card([widgets.HTML(html), actions])

    def run_cell(_button: Any) -> None:
        release_one()
        status.value = status_html("Now run this cell again.")
        box.add_class("sl-run-cell")

    def warn(_button: Any) -> None:
        status.value = status_html(_WARNING)
        # After the warning, so that a double click cannot confirm.
        actions.children = [anyway, whole, status, confirm]

    def run_notebook(_button: Any) -> None:
        release_all()
        status.value = status_html("Now run all cells.")
        box.add_class("sl-run-notebook")

    anyway.on_click(run_cell)
    whole.on_click(warn)
    confirm.on_click(run_notebook)
    return box.add_class("sl-check").add_class("sl-held")


def stop_asking(box: Any, html: str) -> None:
    """Show `html` on a `held_card` whose prediction has been made, with only the button that runs the experiment."""
    text, actions = box.children
    run, _, status, *_ = actions.children
    text.value = html
    status.value = ""
    run.description = "Run the experiment"
    actions.children = [run, status]
