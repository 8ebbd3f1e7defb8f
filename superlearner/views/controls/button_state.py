"""The state machine of the buttons: which clicks are accepted, and what the status line says.

A click carries the `turn` of the view on which it was made. Only the first click of a turn is accepted, so neither a
double click nor a second window repeats an action. Urgent actions are always accepted.
"""

from collections.abc import Sequence
from dataclasses import field, replace
from typing import Literal

from superlearner._util.immutable import immutable
from superlearner.views.controls.actions import INLINE_GROUPS, URGENT, Action
from superlearner.views.controls.toolbar_payloads import Button, Click, ToolbarState
from superlearner.views.messages import is_message
from superlearner.views.text.status_marks import Tone

_ANSWERS: dict[str, Literal["", "yes", "no"]] = {"yes": "yes", "no": "no"}


@immutable
class StatusLine:
    """The outcome of the last action."""

    text: str = "Ready."
    tone: Tone = "quiet"


@immutable
class Press:
    """A click as the browser reports it."""

    name: str
    target: str
    turn: int
    #: The selected option, such as the node to migrate to.
    choice: str = ""
    #: The reply to a request for confirmation.
    answer: Literal["", "yes", "no"] = ""

    @classmethod
    def from_message(cls, message: object) -> Press | None:
        """Parse a message from the browser; return None if it is not a click."""
        if not is_message(message, Click):
            return None
        answer = _ANSWERS.get(message["answer"], "")
        return cls(message["press"], message["target"], message["turn"], message["choice"], answer)


@immutable
class ButtonState:
    """The immutable state of the buttons.

    >>> kill = Action("kill_node", "Node", "Kill", "beta", "Killing node beta", "")
    >>> state, todo = ButtonState().press(Press("kill_node", "beta", turn=0), [kill]); todo is None, state.armed.target
    (True, 'beta')
    >>> state, todo = state.press(Press("kill_node", "beta", turn=1, answer="yes"), [kill]); todo.doing
    'Killing node beta'
    >>> state, todo = state.press(Press("kill_node", "beta", turn=1, answer="yes"), [kill]); todo is None
    True
    """

    turn: int = 0
    #: The action that waits for its confirming click.
    armed: Action | None = None
    #: At most one ordinary action, and any urgent ones.
    running: tuple[Action, ...] = ()
    status: StatusLine = field(default_factory=StatusLine)

    def press(self, press: Press, offered: Sequence[Action]) -> tuple[ButtonState, Action | None]:
        """Handle a click; return the next state and the action to execute, if any."""
        if press.name not in URGENT and (press.turn != self.turn or self.running):
            return self, None
        on = replace(self, turn=self.turn + 1, armed=None)
        known = (*offered, self.armed) if self.armed else offered
        action = next((a for a in known if (a.name, a.target) == (press.name, press.target)), None)
        if action is None:
            gone = StatusLine("Nothing was done: what you clicked no longer exists.", "warn")
            return replace(on, status=gone), None
        if press.answer == "no":
            return replace(on, status=StatusLine(f"{action.doing}: cancelled.", "quiet")), None
        if action.reason:
            return replace(on, status=StatusLine(action.reason, "warn")), None
        if action.dangerous:
            action = replace(action, choice=press.choice)
        if action.dangerous and not (press.answer == "yes" and self._confirms(action)):
            label = dict(action.choices).get(action.choice, action.choice)
            option = f" ({label})" if label else ""
            name = action.shown or action.target
            question = StatusLine(
                f"{action.label} {action.group.lower()} {name}{option}? {action.title}.", "warn"
            )
            return replace(on, armed=action, status=question), None
        status = StatusLine(f"{action.doing} …", "busy")
        return replace(on, running=(*self.running, action), status=status), action

    def _confirms(self, action: Action) -> bool:
        """Return whether the confirmation was for this action and covered all sandboxes that it now affects."""
        asked = self.armed
        return (
            asked is not None
            and (asked.name, asked.target, asked.choice) == (action.name, action.target, action.choice)
            and set(action.affected) <= set(asked.affected)
        )

    def selection_changed(self) -> ButtonState:
        """Return the state after the selection has changed, which cancels a confirmation about the old one."""
        if self.armed is None or self.armed.group not in {"Process", "Sandbox", "Node"}:
            return self
        status = StatusLine(f"{self.armed.doing}: cancelled.", "quiet")
        return replace(self, turn=self.turn + 1, armed=None, status=status)

    def done(self, action: Action, status: StatusLine, *, then: Action | None = None) -> ButtonState:
        """Return the state after an action has finished; `then` is a follow-up that `status` asks to confirm."""
        running = tuple(other for other in self.running if other != action)
        if running:
            status = StatusLine(f"{status.text} {running[0].doing} …", "busy")
        return replace(self, running=running, armed=then, turn=self.turn + 1, status=status)


def as_dict(state: ButtonState, offered: Sequence[Action], *, real: bool, note: str = "") -> ToolbarState:
    """Return the buttons as plain data, for a widget's trait; `note` is the running action's progress."""
    status = f"{state.status.text} {note}".rstrip() if state.running else state.status.text
    return {
        "real": real,
        "turn": state.turn,
        "busy": bool(state.running),
        "buttons": [_button(action) for action in offered if action.group not in INLINE_GROUPS],
        "armed": None if state.armed is None else _button(state.armed),
        "status": {"text": status, "tone": state.status.tone},
        "text": text(status, offered),
    }


def _button(action: Action) -> Button:
    return {
        "name": action.name,
        "group": action.group,
        "label": action.label,
        "target": action.target,
        "doing": action.doing,
        "title": action.title,
        "reason": action.reason,
        "shown": action.shown,
        "choices": [list(choice) for choice in action.choices],
        "affected": action.affected,
        "choice": action.choice,
        "dangerous": action.dangerous,
        "urgent": action.urgent,
    }


def text(status: str, offered: Sequence[Action]) -> str:
    """Return the buttons and the status line as text."""
    lines = [
        f"[{action.group}: {action.label}{' ' + action.target if action.target else ''}]"
        + (f" unavailable: {action.reason}" if action.reason else "")
        for action in offered
    ]
    return "\n".join([*lines, status])
