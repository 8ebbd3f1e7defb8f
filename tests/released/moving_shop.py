"""A script that stays the same while Python changes. `test_moving_python.py` runs it with each step as its argument."""

import enum
import os
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path

import superlearner as sl


class Kind(enum.Enum):
    BOOK = 1
    TOY = 2


@dataclass(frozen=True)
class Sku:
    kind: Kind
    code: str

    def __post_init__(self):
        object.__setattr__(self, "code", self.code.upper())


@dataclass
class Line:
    count: int
    notes: list[str] = field(default_factory=list)


class Shop:
    def __init__(self):
        self.stock = sl.DurableDict({Sku(Kind.BOOK, f"b{n}"): Line(n) for n in range(600)})
        self.price = lambda count: 3 * count

    def __setstate__(self, state):
        vars(self).update(state)
        if (pause := Path(os.environ["PAUSE"])).exists():
            pause.rename(pause.with_name("paused"))
            time.sleep(3600)

    def sell(self, account, code, delay):
        sku = Sku(Kind.BOOK, code)
        self.stock[sku].count -= 1
        self.stock[sku].notes.append("sold")
        sl.call_later(delay, account.charge, self.price(2), sku)

    def report(self):
        return (
            sum(line.count for line in self.stock.values()),
            repr(self.stock[Sku(Kind.BOOK, "b5")]),
            self.price(4),
        )


class Account:
    def __init__(self, key):
        self.paid, self.rang, self.frozen = [], [], False
        self.far = sl.call_later("36500 days", self.ring, Kind.TOY)

    def arm(self, delay):
        sl.call_later(delay, self.ring, Kind.BOOK)

    def ring(self, kind):
        self.rang.append(kind.name)

    def freeze(self, frozen):
        self.frozen = frozen

    def charge(self, amount, sku):
        if self.frozen:
            raise PermissionError("frozen")
        self.paid.append((amount, sku.code))

    def report(self):
        return self.paid, self.rang, self.far.when() > 4e9


def declare(cluster):
    shop = cluster.actor(Shop, name="shop", if_exists="reload")
    return shop, cluster.actors(Account, name="accounts", shards=2, if_exists="reload")


def write(cluster):
    shop, accounts = declare(cluster)
    accounts["bob"].freeze(True).result()
    shop.sell(accounts["ann"], "b5", 0).result()
    shop.sell(accounts["bob"], "b6", 0).result()
    while not cluster.failed_calls():
        time.sleep(0.2)
    shop.sell(accounts["ann"], "b7", 15).result()
    accounts["ann"].arm(15).result()


def check(cluster, shop, accounts):
    accounts["bob"].freeze(False).result()
    for call in cluster.failed_calls():
        assert call.retry()
    wanted = [([(6, "B5"), (6, "B7")], ["BOOK"], True), ([(6, "B6")], [], True)]
    deadline = time.monotonic() + 180
    while (found := [accounts[key].report().result() for key in ("ann", "bob")]) != wanted:
        assert time.monotonic() < deadline, found
        time.sleep(0.5)
    assert shop.report().result() == (sum(range(600)) - 3, "Line(count=4, notes=['sold'])", 12)


if __name__ == "__main__":
    with sl.connect(nodes=2) as running:
        match sys.argv[1]:
            case "write":
                write(running)
            case "declare":
                check(running, *declare(running))
            case "look up":
                check(running, running.actor("shop"), running.actors("accounts"))
