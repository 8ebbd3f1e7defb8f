"""Event handlers registered with ``subscribe``."""

from collections.abc import Callable

from superlearner._util.running_cell import CellLogger
from superlearner.core.history import Event
from superlearner.core.snapshot.rows import ENDED, MEASURED, RECONNECTED, RECONNECTING

logger = CellLogger(__name__)
EventHandler = Callable[[Event], None]
#: Unlogged events, delivered only to handlers that subscribed to their kind.
_ONLY_WANTED = frozenset({MEASURED, RECONNECTING, RECONNECTED, ENDED})


class EventHandlers:
    """Calls the handlers given to ``subscribe``; an exception in one is logged and does not affect the others."""

    def __init__(self) -> None:
        self._handlers: dict[object, tuple[EventHandler, str | None]] = {}

    def __len__(self) -> int:
        return len(self._handlers)

    def add(self, handler: EventHandler, kind: str | None) -> Callable[[], None]:
        """Call `handler` with every new event of a kind (None: all); return a function that unsubscribes it."""
        key = object()
        self._handlers[key] = (handler, kind)
        return lambda: self._handlers.pop(key, None) and None

    def dispatch(self, event: Event) -> None:
        """Call every handler that subscribed to this kind of event."""
        for handler, wanted in list(self._handlers.values()):
            if wanted == event.kind or (wanted is None and event.kind not in _ONLY_WANTED):
                try:
                    handler(event)
                except Exception:
                    logger.exception("superlearner: a handler given to subscribe() failed on %s", event.kind)
