"""Choices as buttons, operable by mouse and keyboard."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Mapping
from html import escape
from typing import Any

#: How sure a learner can be of a prediction.
SURE = {"guess": "I am guessing", "fairly": "fairly sure", "certain": "certain"}


def arranged(question: str, choices: Mapping[str, str]) -> dict[str, str]:
    """Return choices in a stable order that does not reveal the right one.

    >>> arranged("2 + 2?", {"three": "3", "four": "4", "five": "5"})
    {'three': '3', 'five': '5', 'four': '4'}
    """
    place = {key: hashlib.sha256(f"{text} {question}".encode()).digest() for key, text in choices.items()}
    return {key: choices[key] for key in sorted(choices, key=place.__getitem__)}


def status_html(text: str) -> str:
    """Return text as an element whose changes screen readers announce."""
    return f'<div role="status">{escape(text)}</div>'


def style_button(button: Any, style: str) -> None:
    """Set a ``button_style`` in a darker shade: JupyterLab's own lack contrast with the label."""
    button.button_style = style
    button.style.button_color = {"info": "#00707c", "success": "#2e7d32", "warning": "#9a5b00"}.get(style)
    button.style.text_color = "white" if style else None


def choice_buttons(
    question: str,
    choices: Mapping[str, str],
    chosen: str | None,
    choose: Callable[[str], str],
    *,
    wide: bool = True,
    said: str = "",
) -> Any | None:
    """Return a widget with a button for each choice, `chosen` marked; None if ipywidgets is not installed.

    `choose` is called with the key of a clicked button, and returns the text that replaces `said` below the buttons.
    With `wide`, each choice has a line of its own.
    """
    try:
        import ipywidgets as widgets
    except ImportError:
        return None
    place = {"justify_content": "flex-start", "align_items": "center", "display": "flex"} if wide else {}
    layout = widgets.Layout(width="auto", height="auto", margin="2px 4px 2px 0", **place)
    buttons = {key: widgets.Button(description=text, layout=layout) for key, text in choices.items()}
    status = widgets.HTML(said and status_html(said))

    def mark(key: str | None) -> None:
        for other, button in buttons.items():
            style_button(button, "info" if other == key else "")
            # Never by colour alone, and not by a check mark, which reads as "correct".
            button.icon = "circle" if other == key else ""

    def clicked(key: str) -> None:
        status.value = status_html(choose(key))
        mark(key)

    for key, button in buttons.items():
        button.on_click(lambda _button, key=key: clicked(key))
    mark(chosen)
    asked = widgets.HTML(f"<b>{escape(question)}</b>" if wide else escape(question))
    rows = [asked, *buttons.values(), status] if wide else [widgets.HBox([asked, *buttons.values()]), status]
    return widgets.VBox(rows, layout=widgets.Layout(margin="4px 0")).add_class("sl-choices")


def as_outputs(data: Mapping[str, Any]) -> tuple[dict[str, Any], ...]:
    """Return a MIME bundle as the ``outputs`` of an ``Output`` widget."""
    return ({"output_type": "display_data", "data": data, "metadata": {}},)


def output_widget(data: Mapping[str, Any] | None) -> Any:
    """Return an ``Output`` that shows a MIME bundle from the start: an update while the cell runs can hang VS Code."""
    import ipywidgets as widgets

    return widgets.Output(outputs=() if data is None else as_outputs(data))


def with_actions(html: str, actions: Mapping[str, Callable[[], Any]], first: Any = None) -> Any | None:
    """Return a widget with `html`, a button for each action, and the last action's result, initially `first`.

    Return None if there are no actions, or ipywidgets is not installed.
    """
    try:
        import ipywidgets as widgets
    except ImportError:
        return None
    if not actions:
        return None
    returned = output_widget(None if first is None else first._repr_mimebundle_())

    def pressed(action: Callable[[], Any]) -> None:
        returned.outputs = ()
        returned.append_display_data(action())

    buttons = [widgets.Button(description=name, layout=widgets.Layout(width="auto")) for name in actions]
    for button, action in zip(buttons, actions.values(), strict=True):
        button.on_click(lambda _button, action=action: pressed(action))
    return widgets.VBox([widgets.HTML(html), widgets.HBox(buttons), returned])


def stacked(parts: list[Any | None]) -> Any | None:
    """Return several widgets one below the other; None where there are none."""
    shown = [part for part in parts if part is not None]
    if not shown:
        return None
    import ipywidgets as widgets

    return widgets.VBox(shown)


def folded(title: str, content: Any) -> Any:
    """Return a widget that is hidden until its button is pressed. An `Accordion` cannot be opened with the keyboard."""
    import ipywidgets as widgets

    button = widgets.Button(description=f"Show: {title}", layout={"width": "max-content"})
    body = widgets.VBox([content], layout={"display": "none"})

    def toggle(_button: Any) -> None:
        opens = body.layout.display == "none"
        body.layout.display = "flex" if opens else "none"
        button.description = f"{'Hide' if opens else 'Show'}: {title}"

    button.on_click(toggle)
    return widgets.VBox([button, body]).add_class("sl-folded")


def paged(questions: list[Any | None]) -> Any | None:
    """Return a widget that shows one question at a time, starting with the first; None where there are none."""
    pages = [question for question in questions if question is not None]
    if not pages:
        return None
    import ipywidgets as widgets

    stack = widgets.Stack(pages, selected_index=0)
    position = widgets.HTML()
    back, forward = (widgets.Button(description=f"{which} question") for which in ("Previous", "Next"))

    def turn(by: int) -> None:
        # A second click may arrive before the button is disabled.
        index = max(0, min(stack.selected_index + by, len(pages) - 1))
        stack.selected_index = index
        back.disabled = index == 0
        forward.disabled = index == len(pages) - 1
        position.value = status_html(f"Question {index + 1} of {len(pages)}")

    back.on_click(lambda _button: turn(-1))
    forward.on_click(lambda _button: turn(1))
    turn(0)
    return widgets.VBox([stack, widgets.HBox([back, forward, position])])
