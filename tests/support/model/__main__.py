"""Test the control plane against seeded faults in virtual time; shrink failures for replay."""

import sys
from collections import Counter
from typing import Any, NamedTuple

import click

from superlearner.cli.nemesis import read_numbers
from superlearner.cli.output import echo, json_option, print_json
from superlearner.views.text import numbers as fmt
from tests.support.model.schedule import MAX_SHOWN, Schedule
from tests.support.model.simulation import Report, shrink
from tests.support.model.simulation import simulate as play


@click.command()
@click.option(
    "--seeds", default=100, show_default=True, type=click.IntRange(1), help="Number of seeds to run."
)
@click.option("--seed", type=int, help="Run only this seed and print its schedule.")
@click.option("--first", default=0, show_default=True, help="The first seed.")
@click.option(
    "--steps",
    metavar="N,N,...",
    callback=read_numbers,
    help="With --seed: run only these steps of its schedule.",
)
@click.option(
    "--nodes", type=click.IntRange(1), help="Number of nodes.  [default: 3 to 5, chosen by the seed]"
)
@click.option(
    "--sandboxes", type=click.IntRange(1), help="Number of sandboxes.  [default: 1 to 3, chosen by the seed]"
)
@click.option("--trace", is_flag=True, help="With --seed: print the control plane's events and instructions.")
@json_option
def simulate(
    *,
    seeds: int,
    seed: int | None,
    first: int,
    steps: tuple[int, ...] | None,
    nodes: int | None,
    sandboxes: int | None,
    trace: bool,
    as_json: bool,
) -> None:
    """Run the control plane in virtual time against seeded faults, and check its guarantees after every step.

    No real cluster is started. The exit code is 1 if a guarantee was violated; the seed is printed with the shortest
    schedule that still fails, and the command that replays it.
    """
    if seed is None and (steps is not None or trace):
        raise click.UsageError("--steps and --trace require --seed.")
    size = Size(nodes, sandboxes)
    if seed is None:
        _play_many(range(first, first + seeds), size, as_json=as_json)
    else:
        report = _play_one(seed, size, steps, trace=trace, as_json=as_json)
        raise SystemExit(0 if report.ok else 1)


class Size(NamedTuple):
    """The size of the cluster; None: chosen by the seed."""

    nodes: int | None
    sandboxes: int | None

    def __str__(self) -> str:
        return "".join(f" --{name} {number}" for name, number in self._asdict().items() if number is not None)


def _play_one(seed: int, size: Size, steps: tuple[int, ...] | None, *, trace: bool, as_json: bool) -> Report:
    schedule = Schedule.generate(seed, *size)
    if steps is not None:
        if not set(steps) <= set(range(len(schedule.steps))):
            raise click.UsageError(
                f"The steps of seed {seed} are numbered 0 to {len(schedule.steps) - 1}: --steps is out of range."
            )
        schedule = schedule.only(steps)
    report = play(schedule, trace=trace)
    if as_json:
        print_json(_as_json(report, size))
    else:
        for line in report.trace:
            echo(line)
        echo(str(report))
    return report


def _play_many(seeds: range, size: Size, *, as_json: bool) -> None:
    reports: list[Report] = []
    events: Counter[str] = Counter()
    steps = 0
    with click.progressbar(seeds, label="Playing", file=sys.stderr) as row:
        for seed in row:
            report = play(Schedule.generate(seed, *size))
            steps += report.steps
            events.update(report.events)
            if not report.ok:
                reports.append(report)
    failed = [_shrunk(report) for report in reports[:3]]
    if as_json:
        numbers = {"seeds": len(seeds), "steps": steps, "broken": [r.schedule.seed for r in reports]}
        shrunk = [_as_json(report, size) for report in failed]
        print_json({"ok": not reports, **numbers, "events": events, "shrunk": shrunk})
    else:
        for report in failed:
            echo(f"{report}\nReplay: {_command(report.schedule, size)}\n")
        verdict = (
            f"{fmt.count(len(reports), 'seed')} violated a guarantee" if reports else "all guarantees held"
        )
        echo(f"{fmt.count(len(seeds), 'seed')}, {steps:,} steps (simulated): {verdict}.")
        common = ", ".join(f"{count:,} {kind}" for kind, count in events.most_common(8))
        echo(f"Events included: {common}.")
    raise SystemExit(0 if not reports else 1)


def _shrunk(report: Report) -> Report:
    if len(report.schedule.steps) > MAX_SHOWN:
        return report  # each try would take long, and thousands would be needed
    echo(f"Seed {report.schedule.seed} violated a guarantee; looking for a shorter schedule ...", err=True)
    return play(shrink(report.schedule))


def _command(schedule: Schedule, size: Size) -> str:
    """Return the command that replays a part of a seed's schedule."""
    whole = Schedule.generate(schedule.seed, *size).steps
    command = f"python -m tests.support.model --seed {schedule.seed}{size}"
    if schedule.steps == whole:
        return f"{command} --trace"
    return f"{command} --steps {','.join(str(whole.index(step)) for step in schedule.steps)} --trace"


def _as_json(report: Report, size: Size) -> dict[str, Any]:
    return {
        "ok": report.ok,
        "seed": report.schedule.seed,
        "broken": report.broken,
        "what": report.what,
        "steps": report.steps,
        "schedule": report.schedule,
        "command": _command(report.schedule, size),
        "events": report.events,
        "outcomes": report.outcomes,
        "trace": report.trace,
    }


if __name__ == "__main__":
    simulate()
