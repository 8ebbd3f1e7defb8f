"""The sandboxes of a cluster as the rows of a table.

>>> from superlearner.core.info import SandboxInfo
>>> shop = SandboxInfo("shop", "running", node="alpha", pid=77, epoch=2, created_at=90.0, restarts=1)
>>> print(sandboxes([shop], real=True, now=100.0).text())
1 sandbox (real)
sandbox  status     node   epoch  lease  restarts  memory  cpu  checkpoint  age     last migration
shop     ▶ running  alpha  2      –      1         –       –    none yet    10.0 s  –
"""

from collections.abc import Sequence
from dataclasses import asdict
from datetime import tzinfo
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.core.info import CheckpointInfo, HeldStep, Migration, MoveInfo, SandboxInfo
from superlearner.views.text import numbers as fmt
from superlearner.views.text.faults import STEP_WORDS
from superlearner.views.text.nodes import lease
from superlearner.views.text.status_marks import Tone, mark, origin

#: The columns: the row's field, and its heading.
COLUMNS = (
    ("id", "sandbox"),
    ("status", "status"),
    ("node", "node"),
    ("epoch", "epoch"),
    ("lease", "lease"),
    ("restarts", "restarts"),
    ("memory", "memory"),
    ("cpu", "cpu"),
    ("checkpoint", "checkpoint"),
    ("age", "age"),
    ("move", "last migration"),
)

#: The steps of a migration. `MoveInfo` reports only the first two; the others follow immediately.
STEPS = ("quiesce", "copy", "flip", "resume")


@immutable
class SandboxRow:
    """One line of the table; every field but `key` and `tone` is ready-made text."""

    key: str
    id: str
    status: str
    symbol: str
    tone: Tone
    node: str
    epoch: str
    lease: str
    restarts: str
    memory: str
    cpu: str
    checkpoint: str
    age: str
    #: The migration in progress, or else the last one.
    move: str
    #: Why it is not running; empty if it is.
    reason: str
    #: One sentence for screen readers and the tool tip.
    description: str


@immutable
class SandboxesView:
    """One row per sandbox, sorted by id."""

    real: bool
    rows: tuple[SandboxRow, ...]
    note: str = ""

    def text(self) -> str:
        """Return the table as aligned text."""
        heading = f"{fmt.count(len(self.rows), 'sandbox', 'sandboxes')} ({origin(self.real)})"
        heading += fmt.states([row.status for row in self.rows])
        if self.note:
            heading += f"\n{self.note}"
        if not self.rows:
            return heading
        cells = [tuple(_cell(row, name) for name, _ in COLUMNS) for row in self.rows]
        lines = [heading, fmt.table(tuple(title for _, title in COLUMNS), cells)]
        lines += [f"{row.id}: {row.reason}" for row in self.rows if row.reason]
        return "\n".join(lines)

    def as_dict(self) -> dict[str, Any]:
        """Return the view as plain data, for a widget's trait."""
        return {
            "real": self.real,
            "note": self.note,
            "columns": [list(column) for column in COLUMNS],
            "rows": [asdict(row) for row in self.rows],
            "text": self.text(),
        }


def sandboxes(
    infos: Sequence[SandboxInfo], *, real: bool, now: float, note: str = "", tz: tzinfo | None = None
) -> SandboxesView:
    """Turn ``cluster.sandboxes()`` into rows, sorted by id so that a row keeps its place.

    Parameters
    ----------
    infos
        One `SandboxInfo` per sandbox.
    real
        Whether the sandboxes are real or simulated. Required, because every view is labelled with it.
    now
        The time of the snapshot, in Unix seconds; ages are relative to it.
    note
        A caveat to show with the view.
    tz
        The time zone for timestamps; local time by default.
    """
    return SandboxesView(
        real, tuple(_row(info, now, tz) for info in sorted(infos, key=lambda info: info.id)), note
    )


def _row(info: SandboxInfo, now: float, tz: tzinfo | None) -> SandboxRow:
    status = mark(info.status)
    alive = info.status in ("running", "suspended", "migrating")
    where = info.node or fmt.UNKNOWN
    if info.move:
        move = moving(info.move, info.held)
    elif info.moved:
        move = moved(info.moved)
    else:
        move = fmt.UNKNOWN
    return SandboxRow(
        key=info.id,
        id=info.id,
        status=status.word,
        symbol=status.symbol,
        tone=status.tone,
        node=where,
        epoch=str(info.epoch) if info.epoch else fmt.UNKNOWN,
        lease=lease(info.lease, tz),
        restarts=fmt.number(info.restarts),
        # An exited process's metrics do not apply to its successor.
        memory=fmt.size(info.memory if alive else None),
        cpu=fmt.share(info.cpu if alive else None),
        checkpoint=_checkpoint(info.checkpoint, now),
        age=fmt.seconds(max(0.0, now - info.created_at)) if info.created_at else fmt.UNKNOWN,
        move=move,
        reason="" if info.reason is None else str(info.reason),
        description=f"sandbox {info.id}: {status.word} on {where}, {fmt.count(info.restarts, 'restart')}"
        + (f", migrating {move}" if info.move else ""),
    )


def moving(move: MoveInfo, held: HeldStep | None = None) -> str:
    """Describe the progress of a migration.

    >>> moving(MoveInfo("alpha", "beta", "quiesce", since=0.0))
    'to beta: quiesce (step 1 of 4)'
    >>> moving(MoveInfo("alpha", "beta", "start", since=0.0, bytes=812))
    'to beta: copy (step 2 of 4), 812 B'
    >>> moving(MoveInfo("alpha", "beta", "start", since=0.0), HeldStep("switch", "beta", 2))
    'to beta: held; next: switch to the new instance'
    """
    if held is not None:
        return f"to {move.target}: held; next: {STEP_WORDS[held.name]}"
    step = 1 if move.phase == "quiesce" else 2
    much = "" if move.bytes is None else f", {fmt.size(move.bytes)}"
    return f"to {move.target}: {STEPS[step - 1]} (step {step} of {len(STEPS)}){much}"


def moved(move: Migration) -> str:
    """Describe a completed migration.

    >>> moved(Migration("shop", "alpha", "beta", 2, {"quiesce": 0.01, "start": 0.03}, bytes=812, pause=0.04))
    'from alpha: 812 B, callers waited 40 ms'
    """
    return f"from {move.source}: {fmt.size(move.bytes)}, callers waited {fmt.seconds(move.pause)}"


def _checkpoint(newest: CheckpointInfo | None, now: float) -> str:
    if newest is None:
        return "none yet"
    copies = fmt.count(len(newest.nodes), "copy", "copies")
    return f"{newest.epoch}.{newest.seq}, {fmt.size(newest.size)}, {copies}, {fmt.age(newest.at, now)}"


def _cell(row: SandboxRow, name: str) -> str:
    return f"{row.symbol} {row.status}" if name == "status" else str(getattr(row, name))
