"""``nemesis``: inject real faults under client load, then heal the cluster and check the history."""

from __future__ import annotations

import asyncio
import shlex
import shutil
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from superlearner._util.paths import state_dir
from superlearner.cli.output import json_option, print_json
from superlearner.core.checking.verdicts import median_and_worst, together
from superlearner.views.text import numbers as fmt

if TYPE_CHECKING:
    from superlearner.testing.nemesis.report import NemesisReport

#: The exit code of a run that could not be judged.
UNKNOWN = 3
#: Bytes of the largest disk that is filled.
MOST_DISK = 4 * 2**30


@dataclass(frozen=True)
class Plan:
    """What each seed is played with."""

    seconds: float
    faults: tuple[str, ...]
    #: MiB of a state that changes all the time.
    state: int | None
    disk: Path | None

    def play(self, seed: int) -> NemesisReport:
        """Play one seed."""
        from superlearner.testing.nemesis.fault_schedule import DISK, FaultSchedule
        from superlearner.testing.nemesis.runner import run_nemesis
        from superlearner.testing.nemesis.stressors import SmallDisk

        faults = self.faults if self.disk is None else (*self.faults, *DISK)
        schedule = FaultSchedule.generate(seed, self.seconds, faults)
        disk = None if self.disk is None else SmallDisk(self.disk)
        return asyncio.run(run_nemesis(schedule, state=(self.state or 0) * 2**20, disk=disk))

    def command(self, seed: int) -> str:
        """Return the command that plays one seed again."""
        from superlearner.testing.nemesis.fault_schedule import FAULTS

        words = [f"superlearner nemesis --seed {seed} --seconds {self.seconds:g}"]
        words += [] if self.faults == FAULTS else [f"--faults {','.join(self.faults)}"]
        words += [] if self.state is None else [f"--state {self.state}"]
        words += [] if self.disk is None else [f"--disk {shlex.quote(str(self.disk))}"]
        return " ".join(words)


def _faults(_ctx: click.Context, _param: click.Parameter, value: str | None) -> tuple[str, ...]:
    """Read names with commas between them."""
    from superlearner.testing.nemesis.fault_schedule import FAULTS

    names = tuple(filter(None, (value or "").split(",")))
    for name in names:
        if name not in FAULTS:
            raise click.BadParameter(f"{name!r} is not one of: {', '.join(FAULTS)}.")
    return names or FAULTS


def _small(_ctx: click.Context, _param: click.Parameter, value: Path | None) -> Path | None:
    """Refuse a disk that others need, too."""
    if value is not None and shutil.disk_usage(value).total > MOST_DISK:
        raise click.BadParameter(
            f"{value} is on a disk larger than {MOST_DISK // 2**30} GiB, which would be filled up. Create a small "
            "one: `mkdir /tmp/small && sudo mount -t tmpfs -o size=512m tmpfs /tmp/small`."
        )
    return value


@click.command()
@click.option("--seeds", default=5, show_default=True, type=click.IntRange(1), help="Number of seeds to run.")
@click.option("--seed", type=int, help="Run only this seed and print its report.")
@click.option("--first", default=0, show_default=True, help="The first seed.")
@click.option(
    "--seconds",
    default=5.0,
    show_default=True,
    type=click.FloatRange(1.0, 3600.0),
    help="How long to inject faults for each seed.",
)
@click.option(
    "--faults", metavar="NAME,NAME,...", callback=_faults, help="Inject only these faults; all by default."
)
@click.option(
    "--state",
    metavar="MIB",
    type=click.IntRange(1),
    help="Add a sandbox with a changing state of this size.",
)
@click.option(
    "--disk",
    metavar="DIR",
    type=click.Path(exists=True, file_okay=False, writable=True, path_type=Path),
    callback=_small,
    help="Store the cluster's files here and inject disk-full faults. Use a small, dedicated file system.",
)
@json_option
def nemesis(
    *,
    seeds: int,
    seed: int | None,
    first: int,
    seconds: float,
    faults: tuple[str, ...],
    state: int | None,
    disk: Path | None,
    as_json: bool,
) -> None:
    """Inject seeded faults into a real local cluster under client load, and check its guarantees.

    Each seed runs on its own cluster. The seed fixes the fault schedule but not how faults and calls interleave, so a
    failure may not reproduce; its history is saved to a file.

    The exit code is 0 if all guarantees held, 1 if one was violated, and 3 if the result is inconclusive.
    """
    plan = Plan(seconds, faults, state, disk)
    chosen = range(first, first + seeds) if seed is None else range(seed, seed + 1)
    trials: list[NemesisReport] = []
    with click.progressbar(chosen, label="Breaking", file=sys.stderr) as row:
        for number in row:
            trials.append(trial := plan.play(number))
            if trial.verdict is not True and not as_json:
                click.echo(f"\n{_told(trial, plan)}\n")
    if as_json:
        print_json(_summary(trials, plan))
    else:
        if seed is not None and trials[0].verdict:
            click.echo(str(trials[0]))
        click.echo(_sentence(trials))
    raise SystemExit({True: 0, False: 1, None: UNKNOWN}[_verdict(trials)])


def _verdict(trials: list[NemesisReport]) -> bool | None:
    return together(verdict for trial in trials for verdict in trial.verdicts)


def _history(trial: NemesisReport) -> Path:
    folder = state_dir() / "nemesis"
    folder.mkdir(mode=0o700, exist_ok=True)
    return trial.write(folder / f"seed-{trial.schedule.seed}.jsonl")


def _told(trial: NemesisReport, plan: Plan) -> str:
    return f"{trial}\nHistory: {_history(trial)}\nReproduce: {plan.command(trial.schedule.seed)}"


def _figures(trials: list[NemesisReport]) -> dict[str, Any]:
    from superlearner.core.checking.verdicts import NOTHING_LOST, ONCE, ONE_OWNER

    broken = [verdict.promise for trial in trials for verdict in trial.verdicts if verdict.holds is False]
    typical, worst = median_and_worst(r.seconds for trial in trials for r in trial.recoveries)
    return {
        "seeds": len(trials),
        "operations": sum(len(trial.operations) for trial in trials),
        "answered": sum(trial.count("ok") for trial in trials),
        "unknown": sum(trial.count("unknown") for trial in trials),
        "faults": sum(done.refused is None for trial in trials for done in trial.done),
        "lost": broken.count(NOTHING_LOST),
        "two_owners": broken.count(ONE_OWNER),
        "doubled": broken.count(ONCE),
        "recovery_median": typical,
        "recovery_worst": worst,
    }


def _summary(trials: list[NemesisReport], plan: Plan) -> dict[str, Any]:
    return {
        "verdict": _verdict(trials),
        **_figures(trials),
        "trials": [
            {
                "seed": trial.schedule.seed,
                "verdict": trial.verdict,
                "verdicts": trial.verdicts,
                "schedule": trial.schedule,
                "command": plan.command(trial.schedule.seed),
                "history": None if trial.verdict else _history(trial),
            }
            for trial in trials
        ],
    }


def _sentence(trials: list[NemesisReport]) -> str:
    figures = _figures(trials)
    words = {
        True: "all guarantees held",
        False: "a guarantee was violated",
        None: "some checks were inconclusive",
    }
    typical, worst = figures["recovery_median"], figures["recovery_worst"]
    recovered = "" if typical is None else f" Recovery time: {typical:.2f} s median, {worst:.2f} s worst."
    return (
        f"{fmt.count(figures['seeds'], 'seed')}, {fmt.count(figures['faults'], 'fault')}, {figures['operations']:,} "
        f"operations (real): {words[_verdict(trials)]}. Runs with lost writes: {figures['lost']}, with two owners: "
        f"{figures['two_owners']}, with duplicated effects: {figures['doubled']}.{recovered}"
    )
