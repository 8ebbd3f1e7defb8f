"""Which events report lost or endangered state, and in what words; alerts and client warnings share this."""

from typing import NamedTuple

from superlearner.core.history import Event
from superlearner.errors import unsaved_advice

#: A sandbox with this label is meant to lose its state, as in a lesson. Starting and stopping do not warn about it.
BROKEN = "superlearner-broken"


class Risk(NamedTuple):
    """A reason why a crash would lose more state than the checkpoint policy allows."""

    sandbox: str
    #: A sandbox has one risk for each key at a time.
    key: str
    reason: str
    advice: str = ""
    #: Whether it ends with the sandbox's OS process.
    until_restart: bool = False

    @property
    def summary(self) -> str:
        """The risk and what to do about it."""
        return f"The state of sandbox {self.sandbox!r} is at risk: {self.reason}. {self.advice}".rstrip()


def risk_of(event: Event) -> Risk | None:
    """Return the risk that an event reports, if any."""
    sandbox = str(event.sandbox)
    detail = event.detail
    match event.kind:
        case "state_at_risk":
            advice = detail.get("advice", "")
            until_restart = detail.get("until_restart", False)
            return Risk(sandbox, detail.get("risk", ""), str(event.reason), advice, until_restart)
        case "checkpoint_incomplete" if detail.get("skipped"):
            reason = "; ".join(f"{path}: {why}" for path, why in detail["skipped"].items())
            return Risk(sandbox, "checkpoint", reason, unsaved_advice(reason))
        case "checkpoint_failed" if "in" in detail:  # otherwise the previous checkpoint still counts
            reason = f"its latest checkpoint is not safely in the state directory ({event.reason})"
            return Risk(sandbox, "disk", reason, until_restart=True)
        case "state_on_self":
            cls = str(detail.get("class"))
            kept = (f"self.{name}" for name in detail.get("attributes", ()))
            return Risk(sandbox, cls, f"{cls} keeps {', '.join(kept)} outside of its state")
    return None


def ends(event: Event, risk: Risk) -> bool:
    """Return whether an event of a sandbox ends one of its risks."""
    match event.kind:
        case "state_safe":
            return risk.key == event.detail.get("risk")
        case "checkpoint_complete":
            return risk.key == "checkpoint"
        case "checkpoint_written":
            return risk.key == "disk"
        case "sandbox_restarted" | "sandbox_moved":
            return risk.until_restart
        case "sandbox_reloaded":  # new code ends only the risks that the old code caused
            return not risk.until_restart
    return event.kind == "sandbox_destroyed"


class DelayedCheckpoints:
    """Infers the loss of a sandbox that restarts while its checkpoint is delayed; its node may have died with it.

    >>> delayed = DelayedCheckpoints()
    >>> delayed.note(Event("checkpoint_delayed", sandbox="shop"))
    >>> delayed.note(Event("sandbox_restarted", sandbox="shop")).kind
    'state_lost'
    """

    def __init__(self) -> None:
        self._sandboxes: set[str | None] = set()

    def note(self, event: Event) -> Event | None:
        """Return the ``state_lost`` event that follows from this one, if any."""
        if event.kind == "checkpoint_delayed":
            self._sandboxes.add(event.sandbox)
        elif event.kind == "sandbox_destroyed" or event.detail.get("risk") == "delayed":  # state_safe
            self._sandboxes.discard(event.sandbox)
        elif event.kind == "sandbox_restarted" and event.sandbox in self._sandboxes:
            self._sandboxes.remove(event.sandbox)
            reason = (
                "a long method held back its checkpoint, so the calls that returned before it are not saved"
            )
            advice = "Call checkpoint() on the sandbox before a long method, split the method, or use durable=True."
            return Event(
                "state_lost", at=event.at, sandbox=event.sandbox, reason=reason, detail={"advice": advice}
            )
        return None


def loss_of(event: Event) -> str | None:
    """Describe the loss of state that an event reports, if any.

    >>> loss_of(Event("state_lost", sandbox="shop", reason="no replica is left", detail={"restored": None}))
    'Sandbox shop lost its state and started from scratch: no replica is left.'
    """
    if event.kind != "state_lost":
        return None
    return f"Sandbox {event.sandbox} {what_was_lost(event)}. {event.detail.get('advice', '')}".rstrip()


def what_was_lost(event: Event) -> str:
    """Describe a ``state_lost`` event, as the rest of a sentence that begins with its sandbox."""
    match event.detail:
        case {"restored": None}:
            what = "lost its state and started from scratch"
        case {"certain": False}:  # it may not have changed since
            what = "resumed from an earlier checkpoint"
        case {"restored": _}:
            what = "lost state and resumed from an older checkpoint"
        case _:
            what = "lost state"
    return f"{what}: {str(event.reason).rstrip('.')}"
