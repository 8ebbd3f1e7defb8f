"""Run the ledger test for some seeds. The exit code is 1 if a rule is broken."""

# ruff: noqa: T201

import argparse
import gc
import sys
from collections import Counter

from tests.support.ledger import plans
from tests.support.ledger.deployments import DEPLOYMENTS
from tests.support.ledger.rules import violations
from tests.support.ledger.run import play


def seeds(text):
    first, _, last = text.partition("-")
    return range(int(first), int(last or first) + 1)


def parse_arguments():
    parser = argparse.ArgumentParser(prog="python -m tests.support.ledger", description=__doc__)
    parser.add_argument("seeds", nargs="*", type=seeds, help="such as 7 or 1-200")
    parser.add_argument("--on", choices=DEPLOYMENTS, default="simulated")
    parser.add_argument("--ops", help="only these operations, separated by commas")
    parser.add_argument("--plan", action="append", default=[], help="replay a printed plan")
    parser.add_argument(
        "--shrink", action="store_true", help="show the smallest plan that breaks the same rule"
    )
    parser.add_argument("--verbose", action="store_true", help="also print the events, warnings and books")
    return parser.parse_args()


def describe(run, *, verbose):
    yield run.plan
    yield from run.history
    yield from (f"{rule}: {why}" for rule, why in violations(run).items())
    errors = Counter(sent.error for sent in run.sent.values() if sent.error)
    yield from (f"{count} times {error}" for error, count in errors.most_common(3))
    if verbose:
        for event in run.reports.events:
            if not event.kind.startswith(("checkpoint_stored", "process_", "slow")):
                fields = (event.kind, event.sandbox, event.node, event.reason, event.detail)
                yield f"{event.at % 100:.3f} {' '.join(str(field) for field in fields if field)}"[:160]
        yield from run.reports.texts
        for book, (_, entries) in run.books.items():
            yield f"{book}: {' '.join(f'{id}.{number}:{outcome}' for id, number, outcome in entries)}"


def check(plan, kind, arguments):
    """Run a plan and print its result; return what to add to the totals."""
    run = play(plan, kind)
    rules = list(violations(run))
    print(f"seed {plan.seed}: {' '.join(rules) or 'ok'}", flush=True)
    totals = [*rules, "failed" if rules else "passed"]
    if run.reports.dropped:
        totals.append("with reports of dropped messages")
    if run.reports.unsaved:
        totals.append("with reports of unsaved state")
    if rules and arguments.shrink:
        run = play(plans.shrink(plan, lambda smaller: rules[0] in violations(play(smaller, kind))), kind)
    if rules or arguments.verbose:
        for line in describe(run, verbose=arguments.verbose):
            print(f"    {line}", flush=True)
    return totals


def main():
    arguments = parse_arguments()
    kind = DEPLOYMENTS[arguments.on]
    verbs = arguments.ops.split(",") if arguments.ops else kind.verbs
    chosen = [plans.generate(seed, verbs, kind.crashes) for span in arguments.seeds for seed in span]
    chosen += [eval(text, vars(plans)) for text in arguments.plan]
    gc.freeze()  # otherwise each simulated cluster's garbage collection traverses all modules
    totals = Counter(total for plan in chosen for total in check(plan, kind, arguments))
    print(f"{len(chosen)} runs, {arguments.on}: {dict(totals.most_common())}")
    return 1 if totals["failed"] else 0


if __name__ == "__main__":
    sys.exit(main())
