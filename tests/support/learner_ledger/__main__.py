"""Run the learner's ledger for some seeds. The exit code is 1 if a rule is broken."""

# ruff: noqa: T201

import argparse
import itertools
import sys
import tempfile
from collections import Counter
from pathlib import Path

from tests.support.learner_ledger.run import ACTS_PER_SEED, PLACES, Broken, play
from tests.support.ledger.__main__ import seeds


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.support.learner_ledger", description=__doc__)
    parser.add_argument("seeds", nargs="+", type=seeds, help="such as 7 or 1-300")
    parser.add_argument("--on", choices=PLACES, default="node")
    parser.add_argument("--acts", type=int, default=ACTS_PER_SEED, help="how many acts each seed has")
    parser.add_argument(
        "--no-marks", action="store_true", help="skip the marking, which takes most of the time"
    )
    arguments = parser.parse_args()
    totals = Counter()
    with tempfile.TemporaryDirectory() as home, PLACES[arguments.on](Path(home).resolve()) as place:
        for seed in itertools.chain(*arguments.seeds):
            totals.update(seeds=1)
            try:
                totals.update(play(seed, place, arguments.acts, marks=not arguments.no_marks).done)
                print(f"seed {seed}: ok", flush=True)
            except Broken as error:
                totals.update(failed=1)
                print(f"seed {seed}: {error}", flush=True)
    print(dict(totals))
    return 1 if totals["failed"] else 0


if __name__ == "__main__":
    sys.exit(main())
