"""Run the bank test for some seeds. The exit code is 1 if a rule is broken."""

# ruff: noqa: T201

import argparse
import contextlib
import gc
import itertools
import sys
import tempfile
from collections import Counter
from pathlib import Path

from tests.support.bank import run
from tests.support.bank.entities import EntityBank
from tests.support.cluster import s3_kit
from tests.support.ledger.__main__ import seeds


@contextlib.contextmanager
def player(deployment, kind):
    """Yield the function that runs a seed."""
    with tempfile.TemporaryDirectory() as root:

        def folder():
            return Path(tempfile.mkdtemp(dir=root))

        if deployment == "simulated":
            yield lambda seed: run.simulated(seed, kind=kind)
        elif deployment == "local":
            yield lambda seed: run.local(seed, folder(), kind=kind)
        else:
            with s3_kit.s3_server(s3_kit.find_weed(), folder()) as endpoint:
                yield lambda seed: run.on_s3(seed, folder(), endpoint, kind=kind)


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.support.bank", description=__doc__)
    parser.add_argument("seeds", nargs="+", type=seeds, help="such as 7 or 1-200")
    parser.add_argument("--on", choices=("simulated", "local", "s3"), default="simulated")
    parser.add_argument(
        "--entities", action="store_true", help="make the accounts the entities of a collection"
    )
    arguments = parser.parse_args()
    totals = Counter()
    with player(arguments.on, EntityBank if arguments.entities else run.Bank) as play:
        for seed in itertools.chain(*arguments.seeds):
            result = play(seed)
            if not totals:
                gc.freeze()  # otherwise each simulated cluster's garbage collection traverses all modules
            totals.update(result.operated, runs=1, failed=int(bool(result.broken)), payments=result.payments)
            print(f"seed {seed}:", result.broken or "ok", *result.history, flush=True)
    print(dict(totals))
    return 1 if totals["failed"] else 0


if __name__ == "__main__":
    sys.exit(main())
