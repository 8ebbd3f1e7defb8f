"""Adds to the events of a restart, migration, reload or restore who asked for it, as ``detail["by"]``."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Literal

from superlearner.core.history import Event
from superlearner.core.supervision.restart import RESTORED

#: The requests that are attributed, and so have the parameter ``by``.
ATTRIBUTED_REQUESTS = frozenset(
    {"restart", "restart_group", "reset", "respecify", "restore", "reload", "roll_back"}
    | {"move", "drain", "rebalance"}
)
#: The number of requests that are remembered.
MAX_REQUESTS = 1000
_MIGRATIONS = frozenset({"sandbox_moving", "node_draining"})
_RESTARTS = frozenset({"sandbox_restarting", "sandbox_reset", "group_restarting"})
#: By the kind that begins a change, the kind that completes it.
_COMPLETIONS = {"sandbox_restarting": "sandbox_restarted", "sandbox_moving": "sandbox_moved"}


class Attribution:
    """The recent requests of a control plane. What the cluster decides itself is attributed to nobody.

    >>> attribution = Attribution()
    >>> attribution.note_request("restart-1", "ann", "shop")
    >>> attribution.annotate(Event("sandbox_restarting", sandbox="shop", cause="restart-1")).detail
    {'by': 'ann'}
    >>> [attribution.annotate(Event("sandbox_restarted", sandbox="shop")).detail for _ in range(2)]
    [{'by': 'ann'}, {}]
    """

    def __init__(self) -> None:
        #: By cause, oldest first: who asked, for which sandbox, and the kinds of events that this explains.
        self._requests: dict[str, tuple[str, str | None, frozenset[str]]] = {}
        #: By sandbox, then by "restore" or a kind of event: what the next such event gets.
        self._expected: dict[str, dict[str, Mapping[str, Any]]] = {}

    def note_request(self, cause: str, by: str, sandbox: str | None, *, migrates: bool = False) -> None:
        """Remember who asked for a restart or a migration; `sandbox` is None for a whole group or node."""
        self._requests[cause] = by, sandbox, _MIGRATIONS if migrates else _RESTARTS
        if len(self._requests) > MAX_REQUESTS:
            del self._requests[next(iter(self._requests))]

    def note_command(
        self, sandbox: str, command: Literal["reload", "rollback", "restore"], by: str | None
    ) -> None:
        """Remember a command for a sandbox's instance, whose report does not have the request's cause."""
        detail: dict[str, Any] = {} if by is None else {"by": by}
        if command == "rollback":
            detail["rollback"] = True
        self._expected.setdefault(sandbox, {})["restore" if command == "restore" else "sandbox_reloaded"] = (
            detail
        )

    def annotate(self, event: Event) -> Event:
        """Process an event, and return it with what is known about its request."""
        detail = self._of_request(event)
        sandbox = str(event.sandbox)
        if event.kind in _COMPLETIONS:
            self._expected.setdefault(sandbox, {})[_COMPLETIONS[event.kind]] = detail
        elif event.kind == "sandbox_destroyed":
            self._expected.pop(sandbox, None)
        elif expected := self._expected.get(sandbox):
            is_restore = event.kind == "sandbox_restarted" and str(event.reason).startswith(RESTORED)
            detail = expected.pop("restore" if is_restore else event.kind, detail)
        return replace(event, detail={**event.detail, **detail}) if detail else event

    def _of_request(self, event: Event) -> Mapping[str, Any]:
        # Each migration of a drain has the drain's cause as its first word.
        request = self._requests.get(str(event.cause).partition(" ")[0])
        if request is None:
            return {}
        by, sandbox, kinds = request
        # A request may also make room for a lost sandbox, whose restart nobody has asked for.
        is_its_subject = None in (sandbox, event.sandbox) or sandbox == event.sandbox
        return {"by": by} if event.kind in kinds and is_its_subject else {}
