"""The dashboard's buttons as plain data, and a click on one."""

from typing import NotRequired, TypedDict

from superlearner.views.controls.actions import ActionName
from superlearner.views.text.status_marks import Tone


class Button(TypedDict):
    """An `Action`, which documents the fields."""

    name: ActionName
    group: str
    label: str
    target: str
    doing: str
    title: str
    reason: str
    shown: str
    choices: list[list[str]]
    affected: tuple[str, ...]
    choice: str
    dangerous: bool
    urgent: bool


class Status(TypedDict):
    """The outcome of the last action."""

    text: str
    tone: Tone


# "for" is a keyword, so this field cannot be declared in a class.
_ForSelection = TypedDict("_ForSelection", {"for": str}, total=False)


class ToolbarState(_ForSelection):
    """The buttons and the status line. ``for`` is the key of the selection that they act on."""

    #: Counts the accepted clicks and the finished actions.
    turn: int
    buttons: list[Button]
    #: The action that awaits confirmation.
    armed: Button | None
    status: Status
    real: NotRequired[bool]
    #: Whether an action is running.
    busy: NotRequired[bool]
    #: All of it as text.
    text: NotRequired[str]


class Click(TypedDict):
    """The page's message about a click."""

    #: The name of the action.
    press: str
    target: str
    #: That of the toolbar on which it was made.
    turn: int
    choice: str
    #: The reply to a request for confirmation, ``yes`` or ``no``; otherwise empty.
    answer: str
