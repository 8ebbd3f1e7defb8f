"""Digests of the control machine's decisions in thousands of runs, stored beside this file.

A refactoring that changes no decision changes no digest. Each run gives the machine the same
events each time: `superlearner.testing` simulates a cluster for a seed, and `random_schedules` and `scenes` reach what
those seeds rarely do, such as groups, drains, and the next run of a control plane.

    python -m tests.support.core.traces check              plays every run, and shows the first step that differs
    python -m tests.support.core.traces show groups 17     prints one run
    python -m tests.support.core.traces record             regenerates the digests, after an intended change

The text that is digested holds the names of events, of instructions and of their fields, and plain values. A field with
its default value is left out, so that a new field alone changes nothing. Other classes, and modules, may be renamed.
"""

import base64
import hashlib
import io
import os
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor
from dataclasses import MISSING, fields, is_dataclass
from enum import Enum
from functools import cache
from itertools import takewhile, zip_longest
from pathlib import Path
from typing import Any, NamedTuple

import click

from superlearner.core.control.machine import ControlState
from superlearner.core.control.records import ControlPolicy
from superlearner.errors import SuperlearnerError
from tests.support.core.driver import Driver
from tests.support.core.random_schedules import Leased, play, play_groups, play_leases
from tests.support.core.scenes import SCENES
from tests.support.model.cluster import Parts
from tests.support.model.simulation import simulate

FILE = Path(__file__).with_suffix(".txt")
ROOT = FILE.parents[3]
#: How many runs a line of the file holds, and how many characters each has, of 6 bits.
BLOCK, WIDTH = 100, 4
#: How many characters of a line that differs are shown.
SHOWN = 400


# -- The text of a run ----------------------------------------------------------------------------


def text(value: Any) -> str:
    """Return a value as text that depends only on its content, not on its class or on the order of a set.

    >>> text({"b": (1, 2.0), "a": None})
    "{'a': None, 'b': [1, 2.0]}"
    """
    match value:
        case None | bool() | int() | float() if not isinstance(value, Enum):
            return repr(value)
        case Enum():
            return text(value.value)
        case str() | bytes():
            return ascii(value)
        case SuperlearnerError():
            return f"{value.code}{text(value.args)}"
        case Mapping():
            return f"{{{', '.join(sorted(f'{text(key)}: {text(item)}' for key, item in value.items()))}}}"
        case set() | frozenset():
            return f"{{{', '.join(sorted(map(text, value)))}}}"
        case _ if known := _fields(type(value)):
            pairs = ((name, getattr(value, name), default) for name, default in known)
            return (
                f"({', '.join([f'{name}={text(item)}' for name, item, default in pairs if item != default])})"
            )
        case tuple() | list():
            return f"[{', '.join(map(text, value))}]"
    raise TypeError(f"{type(value)} has no text yet: {value!r}")


@cache
def _fields(kind: type) -> tuple[tuple[str, Any], ...]:
    """Return the fields of a class by name, each with its default."""
    if is_dataclass(kind):
        found = {
            f.name: f.default if f.default_factory is MISSING else f.default_factory() for f in fields(kind)
        }
    else:
        defaults = getattr(kind, "_field_defaults", {})
        found = {name: defaults.get(name, MISSING) for name in getattr(kind, "_fields", ())}
    return tuple(sorted(found.items()))


def step(event: Any, out: Iterable[Any]) -> str:
    """Return the machine's events and instructions, one instruction per line."""
    return "\n  ".join(f"{type(told).__name__}{text(told)}" for told in (event, *out))


def digest(steps: Iterable[str]) -> str:
    """Return the short digest of a run."""
    whole = hashlib.sha256("\n".join(steps).encode("ascii")).digest()
    return base64.urlsafe_b64encode(whole)[:WIDTH].decode("ascii")


# -- The runs -------------------------------------------------------------------------------------

Machine = Callable[[ControlPolicy | None], ControlState]


def _simulated(machine: Machine, seed: int) -> None:
    report = simulate(seed, Parts(machine=machine))
    if not report.ok:
        raise AssertionError(str(report))


def _leases(machine: Machine, seed: int) -> None:
    play_leases(Leased(machine(Leased.policy)), seed)


class Kind(NamedTuple):
    """Runs that are played in the same way."""

    number: int
    play: Callable[[Machine, int], None]


KINDS = {
    "simulated": Kind(5_000, _simulated),
    "alone": Kind(400, lambda machine, seed: play(Driver(machine(None)), seed)),
    "groups": Kind(600, lambda machine, seed: play_groups(Driver(machine(None)), seed)),
    "leases": Kind(600, _leases),
    "scenes": Kind(len(SCENES), lambda machine, number: SCENES[number](machine)),
}


def steps(kind: str, number: int, base: type[ControlState] = ControlState) -> list[str]:
    """Play a run, and return its steps."""
    taken: list[str] = []

    class Watched(base):  # type: ignore[valid-type, misc]
        def handle(self, event):
            out = super().handle(event)
            taken.append(step(event, out))
            return out

        def validate(self):
            """Skip the checks that other tests cover."""

    KINDS[kind].play(Watched, number)
    return taken


# -- The file -------------------------------------------------------------------------------------


class Block(NamedTuple):
    """Consecutive runs of one kind."""

    kind: str
    first: int
    digests: tuple[str, ...]

    def __str__(self) -> str:
        return f"{self.kind} {self.first} {''.join(self.digests)}"


def recorded() -> Iterator[Block]:
    """Return what the file holds."""
    for line in FILE.read_text(encoding="ascii").splitlines():
        kind, first, digests = line.split()
        found = (digests[n : n + WIDTH] for n in range(0, len(digests), WIDTH))
        yield Block(kind, int(first), tuple(found))


def played(block: Block) -> Block:
    """Play the runs of a block again."""
    again = range(block.first, block.first + len(block.digests))
    return block._replace(digests=tuple(digest(steps(block.kind, number)) for number in again))


def differing(before: Iterable[Block], now: Iterable[Block]) -> Iterator[tuple[str, int, str]]:
    """Yield the runs in which the machine now decides differently: their kind, their number and their old digest."""
    for was, block in zip(before, now, strict=True):
        pairs = zip(was.digests, block.digests, strict=True)
        yield from (
            (was.kind, n, one) for n, (one, other) in enumerate(pairs, start=was.first) if one != other
        )


# -- The first step that differs ------------------------------------------------------------------


def as_recorded(kind: str, number: int) -> list[str]:
    """Play a run with the revision that has written the file."""
    git = ("git", "-C", str(ROOT))
    name = str(FILE.relative_to(ROOT))
    revision = subprocess.run(
        [*git, "log", "-1", "--format=%H", "--", name], capture_output=True, text=True, check=True
    )
    what = [revision.stdout.strip(), "superlearner", "tests/__init__.py", "tests/support"]
    packed = subprocess.run([*git, "archive", *what], capture_output=True, check=True)
    with tempfile.TemporaryDirectory() as folder:
        with tarfile.open(fileobj=io.BytesIO(packed.stdout)) as tar:
            tar.extractall(folder, filter="data")
        command = [
            sys.executable,
            str(folder / FILE.with_suffix(".py").relative_to(ROOT)),
            "show",
            kind,
            str(number),
        ]
        shown = subprocess.run(
            command, env=os.environ | {"PYTHONPATH": folder}, capture_output=True, text=True, check=True
        )
    return shown.stdout.removesuffix("\n").split("\n\n")


def first_difference(before: Iterable[str], now: Iterable[str]) -> str | None:
    """Return the first step that differs: its number, counted from 1, and its old and new text."""
    for number, (one, other) in enumerate(zip_longest(before, now, fillvalue="nothing more"), start=1):
        if one != other:
            lines = zip_longest(one.splitlines(), other.splitlines(), fillvalue="  nothing more")
            was, is_now = next(pair for pair in lines if pair[0] != pair[1])
            same = sum(1 for _ in takewhile(lambda pair: pair[0] == pair[1], zip(was, is_now, strict=False)))
            start = max(0, same - SHOWN // 4)
            event = one.partition("\n")[0][:SHOWN]
            prefix = "..." if start else ""
            shown = [prefix + line[start : start + SHOWN] for line in (was, is_now)]
            return f"step {number}: {event}\n  before: {shown[0].strip()}\n  now:    {shown[1].strip()}"
    return None


# -- The command ----------------------------------------------------------------------------------


def _play_all(blocks: Sequence[Block]) -> list[Block]:
    with (
        ProcessPoolExecutor() as pool,
        click.progressbar(
            pool.map(played, blocks), length=len(blocks), label="Playing", file=sys.stderr
        ) as row,
    ):
        return list(row)


most_runs = click.option(
    "--most", type=click.IntRange(1), help="Play no more runs of each kind than that.  [default: all]"
)


@click.group(help=__doc__.partition("\n")[0])
def main() -> None:
    """Take the command."""


@main.command()
@most_runs
def check(most: int | None) -> None:
    """Play the runs again, and show the first step that differs."""
    blocks = [block for block in recorded() if most is None or block.first < most]
    found = list(differing(blocks, _play_all(blocks)))
    runs = sum(len(block.digests) for block in blocks)
    if not found:
        click.echo(f"The machine decides as before in all of {runs:,} runs.")
        return
    kind, number, old = found[0]
    click.echo(
        f"The machine decides otherwise in {len(found):,} of {runs:,} runs. The first is {kind} {number}:"
    )
    before = as_recorded(kind, number)
    if digest(before) == old:
        click.echo(first_difference(before, steps(kind, number)))
    else:
        click.echo("Its steps are not known: the last commit to the digests gives another one for it, too.")
    raise SystemExit(1)


@main.command()
@click.argument("kind", type=click.Choice(list(KINDS)))
@click.argument("number", type=click.IntRange(0))
def show(kind: str, number: int) -> None:
    """Print the events and instructions of a run."""
    click.echo("\n\n".join(steps(kind, number)))


@main.command()
@most_runs
def record(most: int | None) -> None:
    """Regenerate the digests."""
    numbers = {name: min(kind.number, most or kind.number) for name, kind in KINDS.items()}
    blocks = [
        Block(name, first, ("",) * min(BLOCK, number - first))
        for name, number in numbers.items()
        for first in range(0, number, BLOCK)
    ]
    FILE.write_text("".join(f"{block}\n" for block in _play_all(blocks)), encoding="ascii")


if __name__ == "__main__":
    main()
