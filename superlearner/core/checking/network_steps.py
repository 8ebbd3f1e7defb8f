"""The steps of a run on a simulated network, the faults that they may contain, and their replay token.

A message is named by the step that sent it, so removing a step from a run removes its consequences and renumbers
nothing.
"""

import ast
import base64
import zlib
from collections.abc import Iterable
from typing import Any, NamedTuple

from superlearner.core.checking.step_kinds import STEP_KINDS, StepKind
from superlearner.errors import InvalidSpec

#: ``kill`` stops a minority of the members for good; after ``restart`` a member has only its disk.
FAULTS = ("lose_message", "duplicate_message", "delay_message", "partition", "clock_jump", "kill", "restart")
_PREFIX = "net-"
#: The most bytes to which a token may expand.
_TOKEN_LIMIT = 2**20

#: The number of a chosen step, and how many automatic steps have followed it. Ids increase during a run.
StepId = tuple[int, int]
#: The id of the step that sent it, its target, and its position among that step's messages to that target.
MessageId = tuple[StepId, str, int]


class NetworkStep(NamedTuple):
    """One step of a run."""

    id: StepId
    #: Seconds since the start of the run.
    at: float
    kind: StepKind
    member: str = ""
    #: A `MessageId`; the groups of a partition; a request, or its number in the workload; or for a timer, where to
    #: stop firing timers: after the ``"next"``, at an ``"effect"`` of any kind, or at a ``"message"`` or disk write.
    #: A wait that is ``"due"`` takes only the steps that no allowed fault could delay.
    detail: Any = None
    #: The number of the disk write in this step during which the power fails; 0 for none.
    failing_write: int = 0
    #: Whether it followed from the passing of time. A replay repeats such steps automatically.
    automatic: bool = False

    def __str__(self) -> str:
        """Return the step in a few words.

        >>> print(NetworkStep((1, 0), 0.5, "timer", "beta", "next", failing_write=1))
        timer beta, with a power failure during write 1
        """
        failure = f", with a power failure during write {self.failing_write}" if self.failing_write else ""
        return f"{self.kind} {self.member}".rstrip() + failure


def select_faults(faults: Iterable[str] | None, *, disk: bool) -> frozenset[str]:
    """Validate the names of faults. By default, members restart if they have a disk, and otherwise stay down.

    >>> sorted(set(FAULTS) - select_faults(None, disk=False)), select_faults(["kill"], disk=True)
    (['restart'], frozenset({'kill'}))
    """
    if faults is None:
        return frozenset(FAULTS) - {"kill" if disk else "restart"}
    chosen = [faults] if isinstance(faults, str) else list(faults)
    unknown = [fault for fault in chosen if fault not in FAULTS]
    if unknown:
        raise InvalidSpec(
            f"{unknown[0]!r} is not a fault of a Network; nothing was run. Choose from {', '.join(FAULTS)}."
        )
    return frozenset(chosen)


def to_token(seed: int, steps: Iterable[NetworkStep]) -> str:
    """Return the replay token of a run whose requests are literals or come from its workload.

    >>> steps = (NetworkStep((3, 0), 0.25, "deliver", "beta", ((1, 0), "beta", 0)),)
    >>> from_token(to_token(7, steps)) == (7, steps)
    True
    """
    rows = [(step.id, step.at, step.kind, step.member, step.detail, step.failing_write) for step in steps]
    packed = zlib.compress(repr((seed, rows)).encode(), level=9)
    return _PREFIX + base64.urlsafe_b64encode(packed).decode().rstrip("=")


def from_token(token: object) -> tuple[int, tuple[NetworkStep, ...]]:
    """Return the seed and the steps in a replay token. It holds only literals, so reading one runs no code."""
    try:
        packed = base64.urlsafe_b64decode(str(token).strip().removeprefix(_PREFIX) + "==")
        text = zlib.decompressobj().decompress(packed, _TOKEN_LIMIT).decode()
        seed, rows = ast.literal_eval(text)
        return int(seed), tuple(map(_step, rows))
    except ValueError, TypeError, SyntaxError, RecursionError, MemoryError, zlib.error:
        raise InvalidSpec(
            f"replay={token!r:.60} is not the replay token of a Network; nothing was run. Copy the whole token from "
            "a failed exploration, or pass report.counterexample.token."
        ) from None


def _step(row: Any) -> NetworkStep:
    (number, automatic), at, kind, member, detail, failing_write = row
    kinds = [one for one in STEP_KINDS if one != "start"]
    known_kind = kinds[kinds.index(kind)]  # raises ValueError for any other
    return NetworkStep(
        (int(number), int(automatic)), float(at), known_kind, str(member), detail, int(failing_write)
    )
