"""The names of an actor's lifecycle hooks, and whether one is running."""

from contextvars import ContextVar

#: The methods that are called before the first call to an object, and before a planned stop.
START_HOOK = "__actor_start__"
STOP_HOOK = "__actor_stop__"
#: Whether this code runs for a stop hook or a ``terminate``, whose messages leave the host after its final checkpoint.
in_stop_hook: ContextVar[bool] = ContextVar("superlearner_stop_hook", default=False)
