"""The alert about callers that have another version of a class than their sandbox."""

from dataclasses import dataclass, field
from typing import Literal

from superlearner.core.health.alerts import Condition, Subject
from superlearner.core.history import Event

#: What a sandbox did with a call or a message.
Outcome = Literal["converted", "refused", "dropped"]
_UPDATE = "Update the sender, or upgrade the sandbox if the sender has the newer version."


def describe(outcome: Outcome, class_name: str) -> str:
    """Return the reason of a ``class_mismatch`` event.

    >>> describe("refused", "Sku")
    'it refused a message with another version of the class Sku'
    """
    return f"it {outcome} a message with another version of the class {class_name}"


@dataclass(slots=True)
class RecentMismatches:
    """A sandbox has a condition for each class and outcome, for `window` seconds after the latest event."""

    window: float = 300.0
    _latest: dict[Subject, Event] = field(default_factory=dict)

    def note(self, event: Event) -> bool:
        """Process an event; return whether it reports a mismatch."""
        if event.kind == "sandbox_destroyed":
            self._latest = {key: one for key, one in self._latest.items() if one.sandbox != event.sandbox}
        if event.kind != "class_mismatch":
            return False
        resource = f"{event.detail['outcome']} {event.detail['class']}"
        self._latest[Subject("class_mismatch", sandbox=event.sandbox, resource=resource)] = event
        return True

    def conditions(self, at: float) -> list[Condition]:
        """Return a condition for each mismatch within the window before a time, and drop the older ones."""
        self._latest = {key: one for key, one in self._latest.items() if at < one.at + self.window}
        return [_condition(subject, event) for subject, event in self._latest.items()]


def _condition(subject: Subject, event: Event) -> Condition:
    outcome = event.detail["outcome"]
    summary = f"Sandbox {event.sandbox} has other code than a sender: {event.reason}. {_UPDATE}"
    # A caller learns of its refusal, but a dropped cast has no reply.
    return Condition(subject, "critical" if outcome == "dropped" else "warning", summary)
