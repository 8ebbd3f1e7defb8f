"""What a write to a large `DurableDict` costs: ``python tests/benchmarks/durable_dict.py [KEYS=1000000]``.

It books random distinct seats until three new bases are written. A durable actor with an empty state is called in turn
with it, so that other work on the machine slows down both. Bytes are those that reach the state directory.
"""

import random
import statistics
import sys
import time
from collections.abc import Callable
from typing import Any

import superlearner as sl
from superlearner.core.durability.segments import size_of

BASES = 3
#: Writes, and calls of the empty actor, in each turn.
WRITES, CALLS = 200, 50


class Empty:
    def book(self, seat, holder):
        pass


class Hall:
    def __init__(self, seats):
        self.seats = sl.DurableDict((seat, None) for seat in range(seats))

    def book(self, seat, holder):
        self.seats[seat] = holder

    def count(self):
        return sum(holder is not None for holder in self.seats.values())

    def storage(self):
        """Return the first piece of the base, and all segments."""
        return self.seats._log._base[0], self.seats._log.segments

    def count_segments(self):
        """Add up the bytes of all segments that are made from now on."""
        from superlearner.core.durability import change_log

        identify, change_log.made = change_log.identify, []
        change_log.identify = lambda content: change_log.made.append(len(content)) or identify(content)

    def segment_bytes(self):
        return sum(sys.modules["superlearner.core.durability.change_log"].made)


def timed(call: Callable[[], Any]) -> float:
    began = time.perf_counter()
    call()
    return 1e3 * (time.perf_counter() - began)


def describe(times: list[float]) -> str:
    p50, p99 = (statistics.quantiles(times, n=100)[n] for n in (49, 98))
    return f"mean {statistics.mean(times):.2f} ms, median {p50:.2f}, p99 {p99:.2f}, longest {max(times):.0f}"


def main(keys: int) -> None:
    chance = random.Random(1)
    seats = chance.sample(range(keys), keys)
    writes, calls, sizes, bases = [], [], [], set()

    def book(actor: Any, seat: int) -> float:
        holder = f"{chance.getrandbits(128):032x}"
        return timed(lambda: actor.book(seat, holder).result())

    with sl.Cluster(nodes=3) as cluster:
        empty = cluster.actor(Empty, name="empty", durable=True, node="alpha")
        hall = cluster.actor(Hall, keys, name="hall", durable=True, node="alpha")
        hall.count_segments().result()
        while len(bases) <= BASES:
            base, segments = hall.storage().result()
            bases.add(base)
            calls += [book(empty, 0) for _ in range(CALLS)]
            writes += [book(hall, seats.pop()) for _ in range(chance.randrange(WRITES // 2, WRITES * 3 // 2))]
            sizes.append(cluster.sandbox("hall").checkpoint()["size"])
        made, floor = (
            hall.segment_bytes().result() / len(writes),
            cluster.sandbox("empty").checkpoint()["size"],
        )
        restore = timed(lambda: (cluster.chaos.kill_sandbox("hall"), hall.book(seats.pop(), None).result()))
        assert hall.count().result() == len(writes)
    print(f"{len(writes):,} writes to {keys:,} keys, {BASES} new bases: {describe(writes)}")
    print(f"{len(calls):,} durable calls with an empty state: {describe(calls)}")
    print(f"ratio of the means: {statistics.mean(writes) / statistics.mean(calls):.2f}")
    print(
        f"bytes per write: {statistics.mean(sizes):,.0f} in its checkpoint (empty: {floor:,}), {made:,.0f} in segments"
    )
    print(
        f"{sum(map(size_of, segments)) / 1e6:.1f} MB of segments, restored after a kill in {restore:,.0f} ms"
    )


if __name__ == "__main__":
    main(int(sys.argv[1]) if sys.argv[1:] else 1_000_000)
