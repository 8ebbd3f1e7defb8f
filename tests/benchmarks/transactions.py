"""How the time to judge a history grows with its transactions, if its lists have a bounded length.

    python tests/benchmarks/transactions.py [--transactions N]

It judges the history of a simulated store of each level at each level. Two more have forbidden cycles but no lost
update, which is quick to find: that of a store where the first committer wins without snapshots, and one cycle through
every transaction. It fails if ten times the transactions take more than twenty times the CPU time.
"""

import argparse
import gc
import sys
import time
from functools import partial
from itertools import count
from random import Random

from superlearner.core.checking.operations import Operation
from superlearner.testing import Transactions, check_history

LEVELS = ("read committed", "snapshot isolation", "serializable")
CLIENTS = 8
#: So many keys are in use at a time. Each is retired after `LONGEST` appends, of which the last are never read.
KEYS = 16
LONGEST = 16
ROUNDS = 3


def workload(random):
    """Yield the steps of one transaction after another."""
    keys = list(range(KEYS))
    unused = count(KEYS)
    lengths = [0] * KEYS
    while True:
        steps = []
        for slot in random.choices(range(KEYS), k=random.randint(1, 4)):
            if random.random() < 0.6:
                steps.append(("read", keys[slot]))
                continue
            steps.append(("append", keys[slot], lengths[slot]))
            lengths[slot] += 1
            if lengths[slot] == LONGEST:
                keys[slot] = next(unused)
                lengths[slot] = 0
        yield steps


def transact(level, lists, steps):
    """Run a transaction, and let others run after each step. Return its reply."""
    snapshot = {step[1]: lists.get(step[1], []) for step in steps}
    own = {}
    reply = []
    for kind, key, *item in steps:
        if kind == "read":
            visible = lists if level in ("read committed", "no snapshots") else snapshot
            reply.append(visible.get(key, []) + own.get(key, []))
        else:
            own[key] = own.get(key, []) + item
        yield
    validated = {"read committed": (), "serializable": snapshot}.get(level, own)
    if any(lists.get(key, []) != snapshot[key] for key in validated):
        return "aborted"
    for key, items in own.items():
        lists[key] = lists.get(key, []) + items
    return reply


def simulate(level, transactions):
    """Return a history of concurrent clients on a store of this level. Replies are delayed, and some are lost."""
    random = Random(0)
    requests = workload(random)
    lists = {}
    running = {}
    history = []
    now = 0
    while len(history) < transactions:
        now += 1
        client = random.randrange(CLIENTS)
        if client not in running:
            steps = next(requests)
            running[client] = (steps, now, transact(level, lists, steps))
        steps, began, transaction = running[client]
        try:
            next(transaction)
        except StopIteration as end:
            del running[client]
            result = {"value": end.value, "completed": now + random.expovariate(1 / 20)}
            if random.random() < 0.02:
                result = {"outcome": "unknown"}
            history.append(
                Operation(f"client {client}", "transact", steps, began, number=len(history), **result)
            )
    return history


def ring(transactions):
    """Return a write skew among all transactions: each misses the append of the next."""
    return [
        Operation(
            "client",
            "transact",
            [("append", n, 1), ("read", (n + 1) % transactions)],
            0,
            1,
            value=[[]],
            number=n,
        )
        for n in range(transactions)
    ]


def measure(model, history):
    """Return the judgement, and the least CPU seconds that it took."""
    times = []
    for _ in range(ROUNDS):
        gc.collect()
        began = time.process_time()
        found = check_history(history, model)
        times.append(time.process_time() - began)
    return found, min(times)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--transactions", type=int, default=5_000, help="in the shorter history")
    few = parser.parse_args().transactions
    cases = [(store, partial(simulate, store), LEVELS) for store in LEVELS]
    cases.append(("no snapshots", partial(simulate, "no snapshots"), ["snapshot isolation"]))
    cases.append(("one ring", ring, ["serializable"]))

    print(f"{'history':20}{'judged at':20}{'verdict':22}{few:10,}{10 * few:10,}")
    ratios = []
    for name, make, levels in cases:
        short = make(few)
        long = make(10 * few)
        for level in levels:
            model = Transactions(level, fresh_reads=True)
            first, before = measure(model, short)
            second, after = measure(model, long)
            assert first.holds is second.holds is not None, (first.message, second.message)
            ratios.append(after / before)
            verdict = second.anomaly or "valid"
            print(
                f"{name:20}{level:20}{verdict:22}{before:8.3f} s{after:8.3f} s{ratios[-1]:6.1f} times",
                flush=True,
            )
    if max(ratios) > 20:
        sys.exit("Ten times the transactions took more than twenty times as long.")


if __name__ == "__main__":
    main()
