"""The handles that an attack receives: real ones, limited to the moves that its challenge allows.

They keep an honest learner within the rules. They are not a security boundary.
"""

import inspect
import threading
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from copy import deepcopy
from functools import partial
from typing import Any, NoReturn

from superlearner._util.durations import in_seconds
from superlearner.core.sandbox_references import Referent, referent, sandbox_id
from superlearner.teaching.definition.challenge import FAULTS, TIME_LIMIT, Challenge
from superlearner.teaching.grading.trial import CheckAborted

#: The most moves of one attack. This also ends an endless loop in a browser, which cannot enforce a time limit.
MOVE_LIMIT = 300
#: What every attack may use, besides its challenge's faults.
_OF_CLUSTER = ("alerts", "nodes", "real", "sleep", "time", "whereis")
_OF_CHAOS = ("faults", "heal", "kill_process")
_OF_SANDBOX = (
    "call",
    "checkpoint",
    "checkpoints",
    "count_children",
    "events",
    "get_state",
    "id",
    "info",
    "inspect",
    "kill",
    "logs",
    "process",
    "processes",
    "tree",
    "which_children",
)
#: Why an attack cannot use these variables of a notebook.
NOTEBOOK_ONLY = {
    "q": "An attack cannot use q.start, or any other method of q. The check has already started the system, and "
    "passes its sandboxes to your function: attack those.",
    "seen": "An attack cannot use seen.wait or seen.fate: seen records only the block of its own experiment. "
    "To wait, use cluster.sleep(seconds), or give your next call a long timeout.",
}
_THREAD = (
    "An attack cannot make moves in another thread, since their order would be left to chance. To act during a "
    "call, give it a short timeout, and catch sl.CallTimeout."
)
_referee: ContextVar[Referee | None] = ContextVar("referee", default=None)


def refuse_in_attack(variable: str) -> None:
    """End the running attack, if there is one, because it uses a variable of `NOTEBOOK_ONLY`."""
    if referee := _referee.get():
        referee.refuse(NOTEBOOK_ONLY[variable])


class Referee:
    """Checks and counts the moves of one attack."""

    def __init__(self, challenge: Challenge, cluster: Any) -> None:
        self._challenge = challenge
        self._cluster = cluster
        self._sandboxes: list[str] = []
        self._deadline = 0.0
        self._thread = threading.get_ident()
        #: The names of the methods that the attack has called, in order.
        self.moves: list[str] = []
        #: The first rule that it has broken. It is kept here because the attack may catch the exception.
        self.foul = ""
        self.is_over = False

    def handles(self, sandboxes: Sequence[Any]) -> list[Any]:
        """Start the clock, and return the attack's arguments: the cluster, then each sandbox."""
        self._sandboxes = [sandbox.id for sandbox in sandboxes]
        self._deadline = self._cluster.clock() + TIME_LIMIT
        faults = self._challenge.faults
        chaos = _Limited(self, self._cluster.chaos, (*_OF_CHAOS, *faults))
        cluster = _Limited(self, self._cluster, _OF_CLUSTER)
        vars(cluster)["chaos"] = chaos
        return [cluster, *(_LimitedSandbox(self, sandbox, (*_OF_SANDBOX, *faults)) for sandbox in sandboxes)]

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Mark the block in which the attack runs."""
        token = _referee.set(self)
        try:
            yield
        finally:
            _referee.reset(token)
            self.is_over = True

    @property
    def faults(self) -> int:
        """How many of the moves were faults of ``cluster.chaos``."""
        return sum(move in FAULTS and move != "migrate" for move in self.moves)

    def refuse(self, reason: str) -> NoReturn:
        """End the attack at a move that is not allowed, before that takes effect."""
        self.foul = self.foul or reason
        raise CheckAborted(reason)

    def play(self, move: str, method: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
        """Make a move, if it is allowed."""
        if threading.get_ident() != self._thread:
            self.refuse(_THREAD)
        try:
            arguments = inspect.signature(method).bind(*args, **options).arguments
        except TypeError as error:
            raise TypeError(f"{move}(): {error}") from None
        self._check_limits(in_seconds(arguments["seconds"], "seconds") if move == "sleep" else 0)
        self._check_target(move, arguments)
        self.moves.append(move)
        if move == "call":
            # The record keeps the request and the reply, so the attack must not share these objects with it.
            return deepcopy(method(*deepcopy(args), **deepcopy(options)))
        return method(*args, **options)

    def sleep(self, seconds: float) -> None:
        """Let time pass, within the limit. This is not a move."""
        self._check_limits(seconds)
        self._cluster.sleep(seconds)

    def _check_limits(self, wait: float) -> None:
        if len(self.moves) >= MOVE_LIMIT:
            raise CheckAborted(f"An attack may make at most {MOVE_LIMIT} moves. A few are enough.")
        if self._cluster.clock() + wait > self._deadline:
            raise CheckAborted(f"An attack may take at most {TIME_LIMIT:g} s. Does a wait in it never end?")

    def _check_target(self, move: str, arguments: Mapping[str, Any]) -> None:
        target = arguments.get("target")
        match move:
            case "call" | "kill" if str(target).startswith("<"):
                self.refuse(f"In a challenge, {move} a process by its name, and not by its pid or a handle.")
            case "call" if target not in self._challenge.calls:
                self.refuse(f"You may not call {target!r} in this challenge.")
            case "kill" if target not in self._challenge.kills:
                self.refuse(f"You may not kill {target!r} in this challenge.")
            case "kill_process":
                sandbox, _, process = str(target).partition("/")
                self._check_sandbox(sandbox)
                self._check_target("kill", {"target": process})
            case "kill_sandbox" | "pause_sandbox":
                self._check_sandbox(sandbox_id(arguments["id"]))
            case "kill_node" if move in self.moves:
                self.refuse("You may kill only one node: more could destroy every replica of a checkpoint.")

    def _check_sandbox(self, id: Any) -> None:
        if id not in self._sandboxes:
            self.refuse(
                f"{id!r} is not the id of a sandbox in this challenge. Use one that your function receives, or its .id."
            )


class _Limited:
    """A handle that has only some of its attributes."""

    def __init__(self, referee: Referee, handle: Any, allowed: Collection[str]) -> None:
        self._referee = referee
        self._handle = handle
        self._allowed = allowed

    def __repr__(self) -> str:
        return repr(self._handle)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        found = getattr(self._handle, name)  # first, so that a misspelt name raises the usual error
        if name not in self._allowed:
            self._referee.refuse(f"You may not use {name} in this challenge.")
        return partial(self._referee.play, name, found) if callable(found) else found


class _LimitedSandbox(_Limited):
    """Like any sandbox's handle, it can be passed in place of its id."""

    def __sandbox__(self) -> Referent | None:
        return referent(self._handle)
