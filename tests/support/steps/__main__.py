"""Run the test of steps for some seeds. The exit code is 1 if a rule is broken."""

# ruff: noqa: T201

import argparse
import gc
import itertools
import sys
import tempfile
from collections import Counter

from tests.support.ledger.__main__ import seeds
from tests.support.steps import run


def play(deployment, seed):
    if deployment == "simulated":
        return run.simulated(seed)
    with tempfile.TemporaryDirectory() as folder:
        return run.local(seed, folder)


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.support.steps", description=__doc__)
    parser.add_argument("seeds", nargs="+", type=seeds, help="such as 7 or 1-200")
    parser.add_argument("--on", choices=("simulated", "local"), default="simulated")
    arguments = parser.parse_args()
    totals = Counter()
    for seed in itertools.chain(*arguments.seeds):
        result = play(arguments.on, seed)
        if not totals:
            gc.freeze()  # otherwise each simulated cluster's garbage collection traverses all modules
        totals.update(result.faults, runs=1, failed=int(bool(result.broken)), given_up=result.given_up)
        print(f"seed {seed}:", result.broken or "ok", flush=True)
    print(dict(totals))
    return 1 if totals["failed"] else 0


if __name__ == "__main__":
    sys.exit(main())
