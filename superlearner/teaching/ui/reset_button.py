"""The button "Get a fresh copy of this lesson" in a lesson's notebook."""

from html import escape
from pathlib import Path
from typing import Any

import ipywidgets

from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.notebook import render
from superlearner.teaching.learner.notebook_copies import fresh_copy, newer_version
from superlearner.teaching.learner.progress import Progress
from superlearner.teaching.learner.saved_copies import link_to, saved_copies
from superlearner.teaching.learner.this_notebook import (
    learner_folder,
    notebook_folder,
    notebook_path,
    own_name,
)
from superlearner.teaching.ui.choices import as_outputs, output_widget
from superlearner.views.text.error_text import explain

LABEL = "Get a fresh copy of this lesson"


def with_button(html: str, lesson: Lesson) -> ipywidgets.VBox:
    """Return `html` with the button below it."""
    return ipywidgets.VBox([ipywidgets.HTML(html), ResetButton(lesson)])


def _newer_version() -> Path | None:
    """Return the version that an update has offered in place of this notebook, if there is one."""
    path = notebook_path()
    if path is None:
        return None
    folder = learner_folder()
    copies = saved_copies(folder)
    own = next((copy for copy in copies if folder / copy.path == path), None)
    offer = newer_version(folder, own, copies) if own else None
    return folder / offer.path if offer else None


def _note(text: str, copy: Path | None = None) -> dict[str, str]:
    """Return `text`, with a link that JupyterLab resolves from the place of this notebook and opens in a tab."""
    link = (
        f' <a href="{link_to(copy, notebook_folder())}" target="_blank">{escape(copy.name)}</a>'
        if copy
        else ""
    )
    return {
        "text/html": f'<span style="opacity:.85">{escape(text)}{link}</span>',
        "text/plain": f"{text} {copy}" if copy else text,
    }


class ResetButton(ipywidgets.VBox):  # type: ignore[misc]
    """A button that puts a fresh copy of a lesson next to this notebook, and links to it."""

    def __init__(self, lesson: Lesson) -> None:
        self._lesson = lesson
        self._copy: Path | None = None
        self.button = ipywidgets.Button(description=LABEL, icon="refresh", layout={"width": "auto"})
        self.button.on_click(self._press)
        if offer := _newer_version():
            note = _note("This lesson has been updated. Your work was kept, and the new version is in", offer)
        else:
            note = _note("The copy is saved next to this notebook, which is not changed.")
        self._outcome = output_widget(note)
        super().__init__([self.button, self._outcome], layout={"align_items": "flex-start"})
        self.add_class("sl-reset")

    def text(self) -> str:
        """Return what is shown as text."""
        return f"[{LABEL}] {self._outcome.outputs[0]['data']['text/plain']}"

    def _press(self, _: ipywidgets.Button) -> None:
        try:
            if (
                self._copy is None
                or not self._copy.exists()
                or self._copy.read_text("utf-8") != render(self._lesson)
            ):
                self._copy = fresh_copy(self._lesson, notebook_folder(), self._was_used)
        except Exception as error:  # a callback's exception would only reach the server's log
            self._show(explain(error))
            return
        self._show("Your fresh copy:", self._copy)

    def _was_used(self, path: Path) -> bool:
        """Return whether a renamed notebook had this path. A fresh copy there would get its predictions."""
        name = own_name(str(path))
        return name == own_name() or bool(Progress().predictions(self._lesson.name, name))

    def _show(self, text: str, copy: Path | None = None) -> None:
        self._outcome.outputs = as_outputs(_note(text, copy))

    def _repr_mimebundle_(self, **kwargs: Any) -> dict[str, Any]:
        return {**super()._repr_mimebundle_(**kwargs), "text/plain": self.text()}
