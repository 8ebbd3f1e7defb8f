"""Transfers between two durable actors, stored against awaited: ``python tests/benchmarks/transfers.py [ROUNDS=5]``.

A transfer counts once the receiver has stored it. The cases alternate, so that other work on the machine slows down
all. The last two compare ordinary calls to an actor that has used stored calls with those to one that has not.
"""

import statistics
import sys
import time

import superlearner as sl

PIPELINED = 300
SERIAL = 60


class Account:
    def __init__(self, other=None):
        self.other = other
        self.balance = 0

    def deposit(self, amount):
        self.balance += amount

    def pay_stored(self, amount):
        self.balance -= amount
        sl.call_later(0, self.other.deposit, amount)

    async def pay_awaited(self, amount):
        self.balance -= amount
        await self.other.deposit(amount)


def rate(cluster, method, *, pipelined: bool) -> float:
    count = PIPELINED if pipelined else SERIAL
    began = time.perf_counter()
    calls = (method(1) for _ in range(count))
    for call in list(calls) if pipelined else calls:
        call.result()
    cluster.wait_for_deliveries()
    return count / (time.perf_counter() - began)


def main(rounds: int) -> None:
    with sl.Cluster(nodes=3) as cluster:
        receivers = [cluster.actor(Account, durable=True, node="beta") for _ in range(2)]
        storing, awaiting = (cluster.actor(Account, one, durable=True, node="alpha") for one in receivers)
        methods = {
            "stored transfer": storing.pay_stored,
            "awaited transfer": awaiting.pay_awaited,
            "call, with an outbox": storing.deposit,
            "call, without": awaiting.deposit,
        }
        for pipelined in (True, False):
            samples = [
                [rate(cluster, method, pipelined=pipelined) for method in methods.values()]
                for _ in range(rounds)
            ]
            medians = list(map(statistics.median, zip(*samples, strict=True)))
            print("Pipelined" if pipelined else "One at a time")
            for name, median in zip(methods, medians, strict=True):
                print(f"  {name:<22}{median:8,.0f} per second")
            stored, awaited, used, unused = medians
            print(
                f"  stored / awaited: {stored / awaited:.2f}; with an outbox / without: {used / unused:.2f}"
            )
        assert [one.balance for one in receivers] == [rounds * (PIPELINED + SERIAL)] * 2


if __name__ == "__main__":
    main(int(sys.argv[1]) if sys.argv[1:] else 5)
