"""Reports an actor's method that runs for so long that a crash would undo much of its work.

It samples at the node's pings, so calls do no work for it. It raises no alert: no caller has been told that those
changes took effect, and the method may only be waiting.
"""

from collections.abc import Container, Hashable

from superlearner.core.durability.overdue_changes import overdue_after
from superlearner.otp.lowlevel import Kernel, ServerProcess
from superlearner.pickling.classes.read_only import is_read_only
from superlearner.sandbox.actors.server import LET_OTHERS_RUN, ActorServer
from superlearner.sandbox.actors.shard import class_of
from superlearner.sandbox.actors.state_losses import actor_of

_ADVICE = (
    "Split the work into shorter calls, for example by ending each step with sl.call_later(0, self.step). If the "
    "method changes nothing, mark it with @sl.read_only."
)


class LongMethods:
    """Watches the actor of one host, if it has one; `every` is its checkpoint interval."""

    def __init__(self, kernel: Kernel, every: float | None) -> None:
        self._kernel = kernel
        self._limit = overdue_after(every)
        #: When each running call was first seen, plus the time for which it was idle.
        self._since: dict[Hashable, float] = {}
        self._reported: set[str] = set()
        self._sampled_at = 0.0

    def sample(self, idle: Container[Hashable]) -> None:
        """Record an event for each method that exceeds the limit for the first time.

        The tasks that are `idle` have done no work since the last sample, so there is none to split.
        """
        now = self._kernel.loop.time()
        running = self._unreported()
        self._since = {call: self._since.get(call, now) for call in running}
        interval = now - self._sampled_at
        self._sampled_at = now
        for call, method in running.items():
            if call in idle:
                self._since[call] += interval
            if now - self._since[call] >= self._limit and _plain(method) not in self._reported:
                self._reported.add(_plain(method))
                detail = {"method": method, "advice": self._advice()}
                self._kernel.record("long_method", reason=_reason(method), detail=detail)

    def _advice(self) -> str:
        actor = actor_of(self._kernel)
        if isinstance(actor, ActorServer) and actor.is_blocked_at_await():
            return f"Other calls are queued behind it: {LET_OTHERS_RUN}. Otherwise, {_ADVICE[0].lower()}{_ADVICE[1:]}"
        return _ADVICE

    def blocked(self) -> str:
        """Return the warning as lines of output, for a method that blocks the event loop and so prevents `sample`."""
        methods = set(self._unreported().values())
        self._reported.update(map(_plain, methods))
        return "".join(f"{_reason(method)}. {_ADVICE}\n" for method in sorted(methods))

    def _unreported(self) -> dict[Hashable, str]:
        """Return the methods that may be changing the object while they prevent a checkpoint, by task."""
        for process in self._kernel.processes.values():
            if isinstance(process, ServerProcess) and isinstance(process.server, ActorServer):
                if not (self._kernel.in_place or (process.server.waiting and process.server.waiting.tasks)):
                    return {}
                calls: dict[Hashable, str] = {
                    task: name for task, (name, _) in process.server.concurrent_calls().items()
                }
                return {
                    call: name
                    for call, name in (
                        calls or {process.task or process.handled: process.current or ""}
                    ).items()
                    if _plain(name) not in self._reported
                    and _may_change(class_of(process.state), _plain(name))
                }
        return {}


def _plain(name: str) -> str:
    """Return a method without its entity: one report is enough for all of them."""
    return name.rpartition(".")[2]


def _may_change(cls: type, name: str) -> bool:
    """Return whether a name is a method that may change the object. Hooks run again after a crash."""
    method = getattr(cls, name, None)
    return callable(method) and not name.startswith("__") and not is_read_only(method)


def _reason(method: str) -> str:
    return f"{method}() is still running, and what it changes is not saved until it returns, so a crash would undo it"
