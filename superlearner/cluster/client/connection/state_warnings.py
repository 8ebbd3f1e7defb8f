"""Warns a program when a sandbox that it uses has lost or may lose state, is overloaded or stuck, or lacks a limit."""

import logging
import warnings
from collections import deque
from collections.abc import Awaitable, Callable, Collection, Sequence
from typing import Any

from superlearner._util.running_cell import CellLogger
from superlearner.cluster.client.output.sandbox_output import SandboxOutput
from superlearner.core.health import deadlocks, lost_calls
from superlearner.core.health.kept_calls import warning_of_kept
from superlearner.core.health.state_loss import loss_of, risk_of
from superlearner.core.history import Event
from superlearner.core.spec import OPEN_FILES, SandboxSpec
from superlearner.errors import DurabilityWarning

logger = CellLogger(__name__)
_LOST_STATE_RULE = "lost_state"
_FAILED_CALLS_RULE = "failed_calls"
#: The alerts that a session logs when it begins to use a sandbox.
_CAUGHT_UP_RULES = frozenset({_LOST_STATE_RULE, _FAILED_CALLS_RULE, "unsaved_state"})


class StateWarnings:
    """Logs the events behind the alerts about state: every loss and failed call, and each risk once."""

    def __init__(self, output: SandboxOutput, *, real: bool) -> None:
        self._output = output
        self._real = real
        #: The sandboxes that the session uses, with the kinds of warning that were logged.
        self._watched: dict[str, set[str]] = {}
        #: Recently destroyed sandboxes, which may still report a skipped stop hook.
        self._destroyed: deque[str] = deque(maxlen=1000)
        self._checked_state_dir = False
        #: By restored sandbox: the code that differs in this program, which may yet declare it and so reload it.
        self._held_edits: dict[str, Collection[str]] = {}
        #: For each stuck actor: the actor that the deadlock's alert is about, and the cycle in words.
        self._deadlocks: dict[str, tuple[str, str]] = {}
        #: For each shard: the name of its collection, and the first shard of that.
        self._collections: dict[str, tuple[str, str]] = {}
        #: For each shard that is being destroyed with its collection: the name of that, until it has had its warning.
        self._ending: dict[str, str | None] = {}

    def watch(self, sandbox: str) -> None:
        """Warn about this sandbox from now on."""
        if sandbox not in self._watched:
            self._watched[sandbox] = set()

    def name_shards(self, collection: str, shards: Sequence[object]) -> None:
        """Let the warnings about declaring these shards name their collection."""
        self._collections |= {str(shard): (collection, str(shards[0])) for shard in shards}

    def expect_destruction(self, collection: str, shards: Sequence[object]) -> None:
        """Watch the shards of a collection that is about to be destroyed, and warn once for all of them."""
        for shard in map(str, shards):
            self.watch(shard)
            self._ending[shard] = collection

    def warn_once(self, sandbox: str, message: str, *, alone: bool = False) -> None:
        """Log a warning about the caller's own request, unless this sandbox has already caused it.

        A warning about a shard is given once for its collection, unless it concerns that shard `alone`.
        """
        if sandbox in self._collections and not alone:
            name, first = self._collections[sandbox]
            message = message.replace(f"sandbox {sandbox!r}", f"collection {name!r}")
            sandbox = first
        logged = self._watched.setdefault(sandbox, set())
        if message not in logged:
            logged.add(message)
            logger.warning("superlearner: %s", message)

    def warn_of_edits(self, sandbox: str, names: Collection[str]) -> None:
        """Warn that these classes, functions and constants, if any, differ between this program and a sandbox."""
        if names:
            self.warn_once(
                sandbox,
                f"sandbox {sandbox!r} has another version of {', '.join(sorted(names))} than this program, and keeps "
                'running it. To run the current code with the same state, declare it with if_exists="reload". Do that '
                "only in the one program that owns it, since an old client would undo an upgrade.",
            )

    def hold_edits(self, sandbox: str, names: Collection[str]) -> None:
        """Keep a warning about edits until `release_edits`."""
        self._held_edits[sandbox] = names

    def forget_edits(self, sandbox: str) -> None:
        """Drop the held warning of a sandbox whose code is compared again."""
        self._held_edits.pop(sandbox, None)

    @property
    def undeclared(self) -> list[str]:
        """The restored sandboxes that the program has neither declared nor looked up."""
        return list(self._held_edits)

    def release_edits(self, sandbox: str) -> None:
        """Log the held warning of a sandbox that the program uses without declaring it."""
        self.warn_of_edits(sandbox, self._held_edits.get(sandbox, ()))

    async def catch_up(self, sandbox: str, ask: Callable[[str], Awaitable[Any]]) -> None:
        """Watch a sandbox; if it is new to this session, log the state alerts that are already firing."""
        if sandbox not in self._watched:
            self.watch(sandbox)
            for alert in await ask("alerts"):
                if (alert.sandbox, alert.state) == (sandbox, "firing") and alert.rule in _CAUGHT_UP_RULES:
                    self._log_alert(alert)
                elif (alert.rule, alert.state) == ("deadlock", "firing") and sandbox in alert.actors:
                    self._warn_of_deadlock(sandbox, alert.sandbox, alert.cycle)

    async def recall_loss(self, sandbox: str, ask: Callable[[str], Awaitable[Any]]) -> None:
        """Log a recent loss of a sandbox that this session tried to create, and so watches without `catch_up`."""
        for alert in await ask("alerts") if self._real else ():
            is_new = _LOST_STATE_RULE not in self._watched.get(sandbox, ())
            if is_new and (alert.sandbox, alert.rule, alert.state) == (sandbox, _LOST_STATE_RULE, "firing"):
                self._log_alert(alert)

    def _log_alert(self, alert: Any) -> None:
        self._watched.get(alert.sandbox, set()).add(alert.rule)
        self._log(alert.summary)

    def deadlock_of(self, sandbox: str) -> str | None:
        """Return the cycle that an actor is known to be stuck in or behind, in words."""
        _, cycle = self._deadlocks.get(sandbox, (None, None))
        return cycle

    def _warn_of_deadlock(self, sandbox: str, first: str, cycle: str) -> None:
        if (first, cycle) not in self._deadlocks.values():
            self._log(deadlocks.summary(cycle))
        self._deadlocks[sandbox] = first, cycle

    async def check_state_dir(self, spec: SandboxSpec, ask: Callable[[str], Awaitable[Any]]) -> None:
        """Issue a `DurabilityWarning` for the first durable sandbox of a local manager without a state directory."""
        if self._checked_state_dir or spec.checkpoint.durability != "reply" or not self._real:
            return
        self._checked_state_dir = True
        hello = await ask("hello")
        # A Dask cluster refuses the sandbox instead, unless it is an unnamed actor, which ends with its client.
        if not (hello.get("state_dir", True) or hello.get("external")):
            message = (
                f"Durable sandbox {spec.id!r} has no state_dir: its state is lost when this manager closes. Pass "
                "state_dir= to the local manager."
            )
            # The connection's thread has no caller frame to attribute the warning to.
            warnings.warn_explicit(message, DurabilityWarning, "<superlearner>", 0)

    async def check_limits(self, spec: SandboxSpec, ask: Callable[[str], Awaitable[Any]]) -> None:
        """Issue a `RuntimeWarning` if the caller has chosen a limit that the cluster's system cannot enforce."""
        open_files = spec.resources.open_files
        is_chosen = open_files != OPEN_FILES
        if self._real and is_chosen and "open_files" in (await ask("hello")).get("unenforced", ()):
            message = (
                f"Sandbox {spec.id!r} runs without its limit open_files={open_files}, which the cluster's operating "
                "system cannot enforce. Its other limits apply."
            )
            warnings.warn_explicit(message, RuntimeWarning, "<superlearner>", 0)

    def handle(self, event: Event) -> None:
        """Log the event if it reports a loss or a new risk."""
        if event.kind == "stored_calls_diverged":
            if event.sandbox in self._watched or event.sandbox in self._destroyed:
                self._warn_of_divergence(str(event.sandbox), str(event.reason))
            return
        if event.kind == "alert_resolved" and event.detail["rule"] == "deadlock":
            self._deadlocks = {id: one for id, one in self._deadlocks.items() if one[0] != event.sandbox}
        elif event.kind == "deadlocked" and event.sandbox in self._watched:
            self._warn_of_deadlock(event.sandbox, event.detail["first"], str(event.reason))
        elif (warning := lost_calls.warning_of(event)) is None:
            self._handle_state_event(event)
        elif event.sandbox in self._watched or event.detail["receiver"] in self._watched:
            self._log(warning)

    def _warn_of_divergence(self, sandbox: str, reason: str) -> None:
        if sandbox not in self._ending:
            self._log(f"Actor {sandbox}: {reason}.")
        elif (name := self._ending.pop(sandbox)) is not None:
            self._log(f"Collection {name}: {reason}.")
            self._ending |= {shard: None for shard, other in self._ending.items() if other == name}

    def _handle_state_event(self, event: Event) -> None:
        if event.sandbox is None or (logged := self._watched.get(event.sandbox)) is None:
            warning = loss_of(event) or warning_of_kept(event)
            if warning is not None and event.sandbox in self._destroyed:
                self._log(warning)
            return
        if event.kind == "sandbox_destroyed":
            del self._watched[event.sandbox]
            self._destroyed.append(event.sandbox)
        elif event.kind == "sandbox_created":
            self._ending.pop(event.sandbox, None)
        elif (loss := loss_of(event)) is not None:
            logged.add(_LOST_STATE_RULE)
            self._log(loss)
        elif (kept := warning_of_kept(event)) is not None:
            logged.add(_FAILED_CALLS_RULE)
            self._log(kept)
        elif (
            event.kind == "alert_firing"
            and event.detail["rule"] in {_LOST_STATE_RULE, _FAILED_CALLS_RULE} - logged
        ):
            self._log(str(event.reason))  # its cause came just before the first use
        elif event.kind == "alert_firing" and event.detail["rule"] == "overload":
            self._log(str(event.reason))
        elif event.kind == "class_mismatch" and event.detail["outcome"] == "dropped":
            self._log(
                f"Sandbox {event.sandbox} dropped a cast or send with another version of the class "
                f"{event.detail['class']}, which does not fit its own. Update its sender."
            )
        elif event.kind == "messages_dropped" and event.kind not in logged:
            logged.add(event.kind)
            self._log(
                f"Casts or sends to sandbox {event.sandbox} were dropped, because it was migrating, restarting or not "
                "running. Its story has the numbers. Use calls for messages that must arrive."
            )
        elif event.kind in ("long_method", "slow_saving") and (reason := str(event.reason)) not in logged:
            logged.add(reason)
            self._log(f"In actor {event.sandbox!r}, {reason}. {event.detail['advice']}")
        elif (
            event.kind == "misuse" and event.pid is None and self._real and event.sandbox not in self._output
        ):
            # A client's mistake, such as a cast to an unknown name. The sandbox's output has it too.
            self._log(f"Sandbox {event.sandbox}: {event.detail['text']}")
        elif event.kind == "checkpoint_failed" and event.detail.get("final"):
            self._log(f"Sandbox {event.sandbox} resumes from an earlier checkpoint: {event.reason}.")
        elif (risk := risk_of(event)) is not None and risk.key not in logged:
            logged.add(risk.key)
            self._log(risk.summary)

    def _log(self, message: str) -> None:
        # In tests and searches, a simulated cluster loses state on purpose, often in thousands of runs.
        is_interactive = self._output.in_notebook and not self._output.is_quiet
        level = logging.WARNING if self._real or is_interactive else logging.INFO
        logger.log(level, "superlearner: %s", message)
