"""The exercise in which the learner causes write skew, and the store on which it is played."""

from collections import Counter
from collections.abc import Iterator
from typing import Any

from clerk_rules import serializable_network, unjudged
from clerk_scenarios import prepare, proceed
from clerks import ABORTED, CLERKS, Step, used, written

from superlearner.otp import GenServer, Reply
from superlearner.teaching import Mismatch, Observation, Trace, Trial
from superlearner.teaching.protocols import names, text_of
from superlearner.testing import Network, NetworkRun

#: Failures show the learner's lines, not these.
__tracebackhide__ = True

MAX_STEPS = 12


class Malformed(Exception):
    """The learner's function has not returned two transactions that a clerk can run."""


class CopyingStore(GenServer):
    """Gives snapshot isolation in a simpler and more costly way than the lesson: each transaction copies all keys."""

    def init(self, me: str, peers: list[str], disk: Any) -> dict[str, Any]:
        self.disk = disk
        latest, versions = disk.load() or (0, {})
        return {"latest": latest, "versions": versions, "open": {}}

    def handle_call(self, request: Any, sender: Any, db: dict[str, Any]) -> Reply:
        current = {key: versions[-1][1] for key, versions in db["versions"].items()}
        verb, clerk, *details = request
        if verb == "begin":
            db["open"][clerk] = {"snapshot": db["latest"], "copy": current, "writes": {}}
        elif clerk not in db["open"]:
            return Reply(ABORTED, db)
        elif verb == "read":
            txn = db["open"][clerk]
            return Reply((txn["copy"] | txn["writes"]).get(details[0], ()), db)
        elif verb == "write":
            db["open"][clerk]["writes"].update([details])
        else:
            return Reply(self.commit(db, db["open"].pop(clerk), current), db)
        return Reply("ok", db)

    def commit(self, db: dict[str, Any], txn: dict[str, Any], current: dict[str, Any]) -> str:
        if any(current.get(key) != txn["copy"].get(key) for key in txn["writes"]):
            return ABORTED
        if txn["writes"]:
            db["latest"] += 1
            for key, value in txn["writes"].items():
                db["versions"].setdefault(key, [(0, ())]).append((db["latest"], value))
            self.disk.save((db["latest"], db["versions"]))
        return "committed"


def _valid_steps(clerk: str, given: object) -> list[Step]:
    if not isinstance(given, list | tuple) or not 0 < len(given) <= MAX_STEPS:
        raise Malformed(
            f"{clerk}'s transaction must be a list of 1 to {MAX_STEPS} steps, not {text_of(given)}."
        )
    steps: list[Step] = []
    for step in given:
        match step:
            case ("read", str()):
                pass
            case ("append", str(key), str(guest)):
                if key not in used(steps):
                    raise Malformed(f"{clerk} must read {key} before adding {guest} to it.")
                if tuple(step) in steps:
                    raise Malformed(
                        f"{clerk} adds {guest} to {key} twice, but a name may be on a list only once."
                    )
            case _:
                raise Malformed(
                    f'{clerk} has the step {text_of(step)}, but a step is ("read", key) or ("append", key, name).'
                )
        steps.append(tuple(step))
    return steps


def _played(network: Network, transactions: dict[str, list[Step]]) -> NetworkRun:
    run = network.run()
    for clerk, steps in transactions.items():
        prepare(run, clerk, steps)
    for clerk in transactions:
        proceed(run, clerk)
    return run


def _valid_transactions(given: object) -> dict[str, list[Step]]:
    if not isinstance(given, list | tuple) or len(given) != 2:
        raise Malformed(f"skew must return Ann's steps and Bob's, but it returned {text_of(given)}.")
    return {clerk: _valid_steps(clerk, steps) for clerk, steps in zip(CLERKS, given, strict=False)}


def play(trial: Trial) -> None:
    """Bring the learner's two transactions to their commits, and then let Ann and Bob commit."""
    try:
        transactions = _valid_transactions(trial.run(trial.given))
    except Malformed as problem:
        trial.answers["problem"] = str(problem)
        transactions = {}
    writers = Counter(key for steps in transactions.values() for key in written(steps))
    contested = [key for key, count in writers.items() if count > 1]
    # Both may then have added the same name to a list, which the model could not judge.
    build = unjudged if contested else serializable_network
    trial.answers.update(
        transactions=transactions, contested=contested, run=_played(build(CopyingStore), transactions)
    )


def is_skewed(seen: Observation) -> tuple[()] | None:
    violation = seen.answers["run"].violation
    return () if violation is not None and violation.property == "serializability" else None


def is_malformed(seen: Observation) -> tuple[()] | None:
    return () if "problem" in seen.answers else None


def is_contested(seen: Observation) -> tuple[()] | None:
    return () if seen.answers["contested"] else None


def has_an_order(seen: Observation) -> tuple[()] | None:
    return () if seen.answers["run"].violation is None else None


def mismatches(seen: Observation) -> Iterator[Mismatch]:
    if problem := seen.answers.get("problem"):
        yield Mismatch("A clerk can run each transaction.", "two lists of steps", problem)
        return
    transactions = seen.answers["transactions"]
    if contested := seen.answers["contested"]:
        yield Mismatch(
            "Both transactions commit.",
            "two commits",
            f"Both wrote {names(contested)}, so bob's transaction was aborted.",
        )
        return
    first, second = (
        ("bob", "ann") if written(transactions["ann"]) & used(transactions["bob"]) else ("ann", "bob")
    )
    yield Mismatch(
        "No serial order explains what the two clerks have read.",
        "a cycle",
        f"They would have read the same if {first} had finished before {second} began.",
    )


def traces(seen: Observation) -> list[Trace]:
    run = seen.answers.get("run")
    return [] if run is None else [Trace("Your two transactions, under snapshot isolation", (), run)]
