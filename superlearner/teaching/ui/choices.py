"""The widgets of a step's card: its options, its buttons and its pages.

They are stock ipywidgets, so that they work in any editor. ``frontend/lab/lesson.css`` styles them in JupyterLab.
"""

import hashlib
from collections.abc import Callable, Mapping, Sequence
from html import escape
from typing import Any

from superlearner.teaching.definition.check import ChartQuestion, Recall

#: How sure a learner can be of a prediction.
SURE = {"guess": "I am guessing", "fairly": "fairly sure", "certain": "certain"}


def arranged(question: str, choices: Mapping[str, str]) -> dict[str, str]:
    """Return choices in a stable order that does not reveal the right one.

    >>> arranged("2 + 2?", {"three": "3", "four": "4", "five": "5"})
    {'three': '3', 'five': '5', 'four': '4'}
    """
    place = {key: hashlib.sha256(f"{text} {question}".encode()).digest() for key, text in choices.items()}
    return {key: choices[key] for key in sorted(choices, key=place.__getitem__)}


def letter(index: int) -> str:
    """Return the label of a choice or a step in class. A number would be taken for a count, or for a section's."""
    return chr(ord("A") + index) if index < 26 else letter(index // 26 - 1) + letter(index % 26)


def feedback_on(question: Recall | ChartQuestion, choice: str) -> str:
    """Return what a learner reads after answering."""
    if choice == question.right:
        return f"Right. {question.why}"
    return f"Not quite. The answer is: {question.choices[question.right]} {question.why}"


def status_html(text: str) -> str:
    """Return text as an element whose changes screen readers announce."""
    return f'<div role="status">{escape(text)}</div>'


def _judged_html(text: str, *, is_right: bool) -> str:
    """Return `status_html` after a tick or a cross, which also show without a style sheet."""
    kind = "sl-right" if is_right else "sl-not-right"
    mark = f'<b aria-hidden="true">{"✓" if is_right else "✗"}</b>'
    return f'<div role="status" class="{kind}">{mark} <span>{escape(text)}</span></div>'


def radio_group(
    question: str,
    choices: Mapping[str, str],
    chosen: str | None,
    choose: Callable[[str], str],
    *,
    label: str = "",
    said: str = "",
    right: str | None = None,
) -> Any | None:
    """Return a question with a radio button for each choice, `chosen` selected; None without ipywidgets.

    `choose` is called with the key of a selected choice, and returns the text that replaces `said` below them.
    `label` stands above the question. With the key of the `right` choice, that text is marked as right or wrong, and
    the arrow keys do not select a choice.
    """
    try:
        import ipywidgets as widgets
    except ImportError:
        return None
    above = label and f"<div class='sl-label'>{escape(label)}</div>"
    asked = widgets.HTML(f"{above}<b>{escape(question)}</b>").add_class("sl-asked")
    options = [(text, key) for key, text in choices.items()]
    radios = widgets.RadioButtons(options=options, value=chosen, layout={"width": "auto"})

    def about_choice(text: str) -> str:
        if right is None or radios.value is None:
            return status_html(text)
        return _judged_html(text, is_right=radios.value == right)

    status = widgets.HTML(said and about_choice(said)).add_class("sl-said")

    def selected(change: Any) -> None:
        status.value = about_choice(choose(change.new))

    radios.observe(selected, "value")
    group = widgets.VBox([asked, radios, status]).add_class("sl-choices")
    return group if right is None else group.add_class("sl-judged")


def confidence(chosen: str | None, choose: Callable[[str], str], *, said: str = "") -> Any | None:
    """Return the footer of a question's card, which asks how sure the learner is."""
    group = radio_group("How sure are you?", SURE, chosen, choose, said=said)
    return group and group.add_class("sl-confidence")


def card(parts: Sequence[Any | None]) -> Any | None:
    """Return several widgets in one frame; None where there are none."""
    box = stacked(parts)
    return box and box.add_class("sl-card")


def as_outputs(data: Mapping[str, Any]) -> tuple[dict[str, Any], ...]:
    """Return a MIME bundle as the ``outputs`` of an ``Output`` widget."""
    return ({"output_type": "display_data", "data": data, "metadata": {}},)


def output_widget(data: Mapping[str, Any] | None) -> Any:
    """Return an ``Output`` that shows a MIME bundle from the start: an update while the cell runs can hang VS Code."""
    import ipywidgets as widgets

    return widgets.Output(outputs=() if data is None else as_outputs(data))


def with_actions(
    html: str,
    actions: Mapping[str, Callable[[], Any]],
    first: Any = None,
    *,
    details: str = "",
    picture: Any = None,
    folded_as: str = "",
) -> Any | None:
    """Return a card with `html`, a button for each action, and the last action's result, initially `first`.

    `details` and the widget `picture` follow. With `folded_as`, the picture is hidden behind a button of that name.
    Return None if there is neither an action nor a picture, or ipywidgets is not installed.
    """
    try:
        import ipywidgets as widgets
    except ImportError:
        return None
    if not actions and picture is None:
        return None
    returned = output_widget(None if first is None else first.bundle())

    def pressed(action: Callable[[], Any]) -> None:
        returned.outputs = ()
        returned.append_display_data(action())

    buttons = [widgets.Button(description=name, layout=widgets.Layout(width="auto")) for name in actions]
    for button, action in zip(buttons, actions.values(), strict=True):
        button.add_class("sl-once").on_click(lambda _button, action=action: pressed(action))
    if buttons:
        buttons[0].add_class("sl-first-action")
    box = widgets.VBox().add_class("sl-card").add_class("sl-check")
    if picture is not None and folded_as:
        toggle, picture = _fold(folded_as, picture)
        buttons.append(toggle)
        box.add_class("sl-folded")
    parts = [
        widgets.HTML(html),
        widgets.HBox(buttons).add_class("sl-actions"),
        returned,
        widgets.HTML(details) if details else None,
        picture,
    ]
    box.children = [part for part in parts if part is not None]
    return box


def stacked(parts: Sequence[Any | None]) -> Any | None:
    """Return several widgets one below the other; None where there are none."""
    shown = [part for part in parts if part is not None]
    if not shown:
        return None
    import ipywidgets as widgets

    return widgets.VBox(shown)


def folded(title: str, content: Any) -> Any:
    """Return a widget that is hidden until its button is pressed. An `Accordion` cannot be opened with the keyboard."""
    import ipywidgets as widgets

    return widgets.VBox(_fold(title, content)).add_class("sl-folded")


def _fold(title: str, content: Any) -> tuple[Any, Any]:
    """Return a button, and the box with `content` that it shows and hides."""
    import ipywidgets as widgets

    button = widgets.Button(description=f"Show: {title}", layout={"width": "max-content"})
    body = widgets.VBox([content], layout={"display": "none"})

    def toggle(_button: Any) -> None:
        opens = body.layout.display == "none"
        body.layout.display = "flex" if opens else "none"
        button.description = f"{'Hide' if opens else 'Show'}: {title}"

    button.on_click(toggle)
    return button.add_class("sl-toggle"), body


def paged(questions: list[Any | None], start: int = 0) -> Any | None:
    """Return a card that shows one question at a time, initially the one at `start`; None where there are none."""
    pages = [question for question in questions if question is not None]
    if not pages:
        return None
    import ipywidgets as widgets

    stack = widgets.Stack(pages, selected_index=start)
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
    forward.add_class("sl-first-action")
    return card(
        [stack, widgets.HBox([back, forward, position]).add_class("sl-actions").add_class("sl-pages")]
    )
