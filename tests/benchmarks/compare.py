"""Compare calls, casts and migrations with another commit: ``python tests/benchmarks/compare.py COMMIT``.

Each version has its own Dask cluster of three workers. They take turns in short rounds, so that both meet the same
noise, and the ratio is the median over all pairs of rounds. Compare with HEAD to see how much noise remains.
"""

import argparse
import json
import logging
import os
import statistics
import subprocess
import sys
import tempfile
import time
import warnings
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CASES = [f"{kind} {api}" for kind in ("plain", "durable") for api in ("sandbox.call", "cluster.actor")]
CASES += ["500 calls in flight", "500 casts", "echo of 32 MB", "migration of 1 MB"]
#: Seconds of sequential calls in one round.
ROUND = 0.05
#: Clusters per version and setup: two clusters of the same code differ by a few percent.
STARTS = 2


class Counter:
    n = 0

    def increment(self) -> int:
        self.n += 1
        return self.n

    def echo(self, value):
        return value


class Megabyte(Counter):
    def __init__(self) -> None:
        self.data = os.urandom(10**6)


def other_cases(cluster) -> dict[str, Callable[[], object]]:
    import numpy as np

    from superlearner.otp import GenServer, Reply

    class Sink(GenServer):
        def init(self):
            return 0

        def handle_cast(self, message, state):
            return state + 1

        def handle_call(self, request, sender, state):
            return Reply(state, state)

    counter = cluster.actor(Counter, durable=False)
    sink = cluster.create_sandbox("sink", Sink)
    traveller = cluster.actor(Megabyte, name="traveller", durable=False)
    mirror = cluster.actor(Counter, durable=False)
    array = np.ones(32 * 2**17)

    def pipeline():
        for call in [counter.increment() for _ in range(500)]:
            call.result()

    def cast():
        for _ in range(500):
            sink.cast("Sink", 1)
        sink.call("Sink", "count")

    def migrate():
        cluster.sandbox("traveller").migrate()
        traveller.increment().result()

    return {
        "500 calls in flight": pipeline,
        "500 casts": cast,
        "echo of 32 MB": lambda: mirror.echo(array).result(),
        "migration of 1 MB": migrate,
    }


def serve(state_dir: str) -> None:
    """For each case named on standard input, run a round and print the mean latency in us."""
    from distributed import LocalCluster

    import superlearner as sl

    assert Path(sl.__file__).is_relative_to(os.environ["PYTHONPATH"]), sl.__file__
    warnings.filterwarnings("ignore", "Durable sandbox")
    # Releases before 0.12.0 warn instead, and do not accept False.
    temporary = False if tuple(map(int, sl.__version__.split(".")[:2])) >= (0, 12) else None
    loopback = {"host": "127.0.0.1", "dashboard_address": "127.0.0.1:0"}
    with (
        LocalCluster(n_workers=3, threads_per_worker=1, silence_logs=logging.CRITICAL, **loopback) as dask,
        sl.connect(dask, state_dir=state_dir or temporary) as cluster,
    ):
        calls = other_cases(cluster)
        for kind, durability in (("plain", "interval"), ("durable", "reply")):
            policy = sl.Checkpoint(durability=durability)
            box = cluster.create_sandbox(kind, "superlearner.cli.demo_app:Counter", checkpoint=policy)
            actor = cluster.actor(Counter, name=f"{kind}-actor", durable=kind == "durable")
            calls[f"{kind} sandbox.call"] = partial(box.call, "Counter", "increment")
            calls[f"{kind} cluster.actor"] = lambda actor=actor: actor.increment().result()
        for line in sys.stdin:
            call, count, began = calls[line.strip()], 0, time.perf_counter()
            while (elapsed := time.perf_counter() - began) < ROUND or not count:
                call()
                count += 1
            print(1e6 * elapsed / count, flush=True)


@contextmanager
def version(source: Path, *, state_dir: bool) -> Iterator[Callable[[str], float]]:
    """Start a cluster with the package in `source`; yield a function that runs one round of a case."""
    with tempfile.TemporaryDirectory() as folder:
        own = ("SUPERLEARNER_RUNTIME_DIR", "SUPERLEARNER_STATE_DIR", "DASK_TEMPORARY_DIRECTORY")
        with subprocess.Popen(
            [sys.executable, Path(__file__).resolve(), "--serve", f"{folder}/state" if state_dir else ""],
            env=os.environ | dict.fromkeys(own, folder) | {"PYTHONPATH": str(source)},
            cwd=folder,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        ) as process:

            def measure(case: str) -> float:
                print(case, file=process.stdin, flush=True)
                return float(process.stdout.readline() or sys.exit(f"The cluster of {source} has failed."))

            yield measure


def compare(baseline: Path, seconds: float) -> dict[str, dict[str, float]]:
    rounds = defaultdict(list)
    setups = [False, True] * STARTS
    for number, state_dir in enumerate(setups, 1):
        print(f"Measuring, part {number} of {len(setups)}...", file=sys.stderr)
        with ExitStack() as stack:
            old, new = (stack.enter_context(version(one, state_dir=state_dir)) for one in (baseline, ROOT))
            for case in CASES * 2:  # warm-up
                old(case)
                new(case)
            end, order = time.monotonic() + seconds / len(setups), [old, new]
            while time.monotonic() < end:
                order.reverse()
                for case in CASES:
                    found = {measure: measure(case) for measure in order}
                    rounds[case + ", state_dir" * state_dir].append((found[old], found[new]))
    return {
        case: {
            "baseline": statistics.median(old for old, _ in pairs),
            "current": statistics.median(new for _, new in pairs),
            "ratio": statistics.median(new / old for old, new in pairs),
        }
        for case, pairs in rounds.items()
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit", help="the baseline for the working tree")
    parser.add_argument("--seconds", type=float, default=48, help="total time spent measuring (default: 48)")
    parser.add_argument("--json", action="store_true", help="print the figures for programs")
    options = parser.parse_args()
    archive = subprocess.run(
        ["git", "archive", options.commit, "superlearner"], cwd=ROOT, stdout=subprocess.PIPE, check=False
    )
    if archive.returncode:
        parser.error(f"{options.commit} is not a commit of this repository")
    with tempfile.TemporaryDirectory() as baseline:
        subprocess.run(["tar", "-x", "-C", baseline], input=archive.stdout, check=True)
        figures = compare(Path(baseline), options.seconds)
    if options.json:
        print(json.dumps(figures, indent=2))
        return
    print(f"{'us per call':34}{options.commit[:10]:>12}{'current':>10}{'change':>10}")
    for case, figure in figures.items():
        print(f"{case:34}{figure['baseline']:12.0f}{figure['current']:10.0f}{figure['ratio'] - 1:+10.1%}")


if __name__ == "__main__":
    if sys.argv[1:2] == ["--serve"]:
        serve(sys.argv[2])
    else:
        main()
