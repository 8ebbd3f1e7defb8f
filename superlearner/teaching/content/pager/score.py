"""The score of a night, which counts moves and never seconds. Pure functions."""

from collections.abc import Collection, Sequence

from superlearner._util.immutable import immutable
from superlearner.core.history import Event
from superlearner.core.supervision.restart import RESTORED

#: A night has this many scored waves. The last one that was sent stands for those that were not.
WAVES = 5
#: The cost of interrupting a healthy sandbox. A move, a harmed order and a piece of lasting damage cost 1 each.
INTERRUPTION = 2
#: Every night can be cured without an interruption, and one wave then shows it.
PAR = 1
_INTERRUPTING = frozenset(
    {
        *("sandbox_restarting", "sandbox_moving", "sandbox_reloaded", "sandbox_destroyed", "sandbox_stopped"),
        *("sandbox_lost", "process_restarted", "fault_injected"),
    }
)


@immutable
class Score:
    """How a night went."""

    moves: int
    #: The harmed orders of all the night's waves, and of its last one.
    harmed: int
    still_harmed: int
    #: The healthy sandboxes that were interrupted.
    interrupted: tuple[str, ...]
    #: The lasting damage: tickets that were paid and never arrived, and seats that have two owners.
    tickets_owed: int
    sold_twice: int
    is_cause_right: bool
    is_culprit_right: bool

    @property
    def cost(self) -> int:
        """The total, to compare with `PAR`."""
        damage = self.tickets_owed + self.sold_twice
        return self.moves + self.harmed + INTERRUPTION * len(self.interrupted) + damage

    @property
    def is_cured(self) -> bool:
        """Whether the last wave was served, and every ticket has arrived."""
        return not self.still_harmed and not self.tickets_owed

    @property
    def is_solved(self) -> bool:
        """Whether it was cured, and the diagnosis is right."""
        return self.is_cured and self.is_cause_right and self.is_culprit_right


def harmed_orders(page: int, waves: Sequence[int]) -> tuple[int, int]:
    """Return the harmed orders of a night and of its last wave, from those of the page and of each scored wave.

    >>> harmed_orders(4, []), harmed_orders(4, [2]), harmed_orders(4, [4, 0])
    ((20, 4), (10, 2), (4, 0))
    """
    last = waves[-1] if waves else page
    return sum(waves) + last * (WAVES - len(waves)), last


def quiet_changes(events: Sequence[Event]) -> list[Event]:
    """Return the changes that have no kind of event of their own: restores, and children that were stopped for good.

    >>> stop = Event("process_exited", sandbox="web", name="Carts", reason="shutdown")
    >>> start = Event("process_started", sandbox="web", name="Carts")
    >>> len(quiet_changes([stop])), len(quiet_changes([stop, start]))
    (1, 0)
    """
    restores = [
        event
        for event in events
        if event.kind == "sandbox_restarted" and str(event.reason).startswith(RESTORED)
    ]
    lives = {"process_started", "process_restarted", "process_exited"}
    latest = {event.name: event for event in events if event.sandbox == "web" and event.kind in lives}
    stops = [
        event for event in latest.values() if (event.kind, event.reason) == ("process_exited", "shutdown")
    ]
    return restores + stops


def interrupted(events: Sequence[Event], healthy: Collection[str]) -> tuple[str, ...]:
    """Return the healthy sandboxes that these events have interrupted.

    >>> events = [Event("sandbox_moving", sandbox="web"), Event("checkpoint_stored", sandbox="app")]
    >>> interrupted(events, {"web", "app"})
    ('web',)
    """
    struck = {event.sandbox for event in events if event.kind in _INTERRUPTING}
    struck |= {event.sandbox for event in quiet_changes(events)}
    return tuple(sorted(name for name in healthy if name in struck))
