"""Plays a puzzle's solution, on its protocol and on the fixed one."""

from collections.abc import Iterator
from typing import Any

from superlearner.core.checking.step_kinds import STEP_KINDS
from superlearner.teaching.definition.check import Puzzle
from superlearner.teaching.ui.puzzle import allowed_steps, network_of
from superlearner.testing.network.run import NetworkRun
from superlearner.testing.network.simulation.recorder import message_key
from superlearner.views.debugger.model import view
from superlearner.views.debugger.steps import Steps

_LABELLED = [kind for kind in STEP_KINDS.values() if kind.button]
_MESSAGE_BUTTONS = {kind.action: kind.button for kind in _LABELLED if kind.subject == "message"}
_MEMBER_BUTTONS = {kind.action: kind.button for kind in _LABELLED if kind.subject == "member"}


def puzzle_problems(puzzle: Puzzle) -> Iterator[str]:
    """Yield what is wrong with a puzzle: its solution must break the protocol, and must not break the fixed one."""
    unmatched = [wrong for wrong in puzzle.fix if wrong not in puzzle.source()]
    for wrong in unmatched:
        yield f"its fix replaces {wrong!r}, which {puzzle.protocol.name} does not contain."

    run = network_of(puzzle).run()
    if problem := _play(puzzle, run):
        yield problem
    elif puzzle.fix and not unmatched:
        fixed = NetworkRun(network_of(puzzle, fixed=True), run.seed, run.script)
        if fixed.violation is not None:
            yield f"its solution also breaks the fixed protocol: {fixed.violation.message}"


def _play(puzzle: Puzzle, run: NetworkRun) -> str | None:
    """Press the buttons of the solution; return why they do not solve the puzzle, if they do not."""
    for number, name in enumerate(puzzle.solution, 1):
        if run.violation is not None:
            return f"the protocol breaks before step {number} of its solution: {run.violation.message}"
        buttons = _buttons(puzzle, run)
        if "partition" in run.network.allowed:
            buttons |= _split_button(name, run)
        if name not in buttons:
            offered = ", ".join(f'"{button}"' for button in buttons) or "none"
            return f'step {number} of its solution, "{name}", is not a button. The buttons there: {offered}.'
        action, *arguments = buttons[name]
        getattr(run, action)(*arguments)
    return None if run.violation is not None else "its solution breaks no property."


def _split_button(name: str, run: NetworkRun) -> dict[str, tuple[Any, ...]]:
    """Return the button that a step such as ``Split: alpha, beta`` means, or else an example of one."""
    members = [*run.network.classes, *run.network.clients]
    named = name.removeprefix("Split: ").split(", ")
    cut_off = named if set(named) < set(members) else members[:1]
    return {f"Split: {', '.join(cut_off)}": ("partition", [cut_off])}


def _buttons(puzzle: Puzzle, run: NetworkRun) -> dict[str, tuple[Any, ...]]:
    """Return the run's method and its arguments for each button, by the button's accessible name."""
    shown = view(Steps(run.trace))
    buttons: dict[str, tuple[Any, ...]] = {}
    for member in shown["lanes"]:
        for word in puzzle.requests.get(member, ()):
            buttons[f"{word.capitalize()}: {member}"] = ("request", member, word)
        for action, label in _MEMBER_BUTTONS.items():
            buttons[f"{label}: {member}"] = (action, member)
    regroupings = [step.kind for step in run.steps if STEP_KINDS[step.kind].subject == "links"]
    if regroupings[-1:] == ["partition"]:
        buttons["Heal"] = ("heal",)
    in_flight = {message_key(message.id) for message in run.in_flight}
    for message in shown["messages"]:
        if message["id"] in in_flight:
            subject = f"{message['text']} from {message['source']} to {message['target']}"
            for action, label in _MESSAGE_BUTTONS.items():
                buttons[f"{label}: {subject}"] = (action, message["id"])
    allowed = allowed_steps(run.network)
    return {name: button for name, button in buttons.items() if button[0] in allowed}
