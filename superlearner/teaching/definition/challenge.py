"""A challenge: the learner reads a small system and its claim, and writes the attack that makes the claim false."""

from collections.abc import Callable, Mapping
from dataclasses import field
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.teaching.definition.check import Exercise

#: Seconds that an attack may take.
TIME_LIMIT = 60.0
#: The faults that a challenge can allow. ``migrate`` is a method of a sandbox, and the others of ``cluster.chaos``.
FAULTS = (
    "migrate",
    "kill_sandbox",
    "kill_node",
    "pause_sandbox",
    "pause_node",
    "partition",
    "cut",
    "delay",
    "drop",
    "flap",
    "slow",
)


def _run_attack(trial: Any, *handles: Any) -> None:
    trial.run(trial.given, *handles, timeout=TIME_LIMIT, returns=False)


@immutable
class Challenge(Exercise):
    """An optional exercise whose solution is an attack: a function of the cluster and of a system's sandboxes.

    An attack passes if it keeps to the allowed moves, breaks the claim, and does not break the repaired system. A
    lesson is complete without its challenges, and one is marked only if ``--points`` names it.

    Options, besides the ``id``, ``title``, ``hints`` and ``mistakes`` of an `Exercise`:

    - ``system``: the name of a function in one of the lesson's cells. It takes ``start``, which works like
      `Questions.start`, and returns a sandbox or a tuple of them. That cell runs with only the lesson's imports;
    - ``passed``: finds the recorded replies and events that contradict the claim, or None;
    - ``evidence``: what it looks for, in words, to follow "Missing evidence:";
    - ``praise``: explains the flaw, after a pass;
    - ``calls``, ``kills``: the names of the processes that an attack may call, and of those that it may kill;
    - ``faults``: the methods of ``cluster.chaos`` that it may use, and ``"migrate"``. It may kill only one node;
    - ``fix``, ``why``: the replacements in the system's cell that repair it, and why they do;
    - ``audit``: takes the `Trial` once all faults have healed, and reads state that no reply shows. It may return a
      sentence about that, which the learner sees;
    - ``defines``: the name of the learner's function, by default ``attack``.
    """

    script: Callable[..., None] = _run_attack
    defines: str = "attack"
    needs_cluster: bool = True
    flags_copies: bool = False  # honest attacks are often identical
    system: str = field(kw_only=True)
    evidence: str = field(kw_only=True)
    fix: Mapping[str, str] = field(kw_only=True)
    why: str = field(kw_only=True)
    calls: tuple[str, ...] = field(kw_only=True)
    kills: tuple[str, ...] = field(default=(), kw_only=True)
    faults: tuple[str, ...] = field(default=(), kw_only=True)
    audit: Callable[[Any], str | None] | None = field(default=None, kw_only=True)
    #: The `Lesson` whose text has the system. `Lesson.questions` sets it.
    lesson: Any = field(default=None, kw_only=True, repr=False, compare=False)

    def __post_init__(self) -> None:
        for option in ("calls", "kills", "faults"):
            if isinstance(names := getattr(self, option), str):
                raise TypeError(f"{option} must be a tuple of names, such as ({names!r},).")
        for fault in self.faults:
            if fault not in FAULTS:
                raise ValueError(f"A challenge cannot allow {fault!r}. Choose from: {', '.join(FAULTS)}.")
