"""Sixty sandboxes with traffic, five of which have a bug."""

import itertools
import threading
import time
from contextlib import contextmanager, suppress

import superlearner as sl
from superlearner.errors import SuperlearnerError

CARTS = 56


class Cart:
    def __init__(self):
        self.owner = "ada"
        self.total = 0
        self.items = {"apple": 12}
        self.prices = {"apple": 30, "pear": 20}

    def add(self, item, n=1):
        print("adding", item, flush=True)  # noqa: T201
        self.total += self.prices[item] * n
        self.items[item] = self.items.get(item, 0) + n
        return self.total


class Payments:
    def charge(self):
        time.sleep(3600)


class Mailer:
    def deliver(self):
        time.sleep(0.8)


class Thumbnails:
    def __init__(self):
        self.cache = []

    def render(self):
        self.cache.append(b"x" * (120_000 + len(self.cache)))


class Printer(sl.GenServer):
    def init(self):
        return 0

    def handle_cast(self, message, state):
        raise RuntimeError("paper jam")


@contextmanager
def troubled(cluster):
    """Create the sandboxes, and keep calling them. Those with a bug are not on gamma."""
    nodes = ("alpha", "beta", "gamma")
    carts = [cluster.actor(Cart, name=f"cart-{n}", node=nodes[n % 3], durable=False) for n in range(CARTS)]
    unsaved = sl.Checkpoint(every=None)
    payments = cluster.actor(Payments, name="payments", node="alpha", checkpoint=unsaved)
    mailer = cluster.actor(Mailer, name="mailer", node="alpha", checkpoint=unsaved)
    thumbnails = cluster.actor(Thumbnails, name="thumbnails", node="beta", checkpoint=unsaved)
    app = sl.supervisor([sl.child(Printer, id="printer", name="printer")], max_restarts=1000)
    office = cluster.create_sandbox("office", app, node="beta")
    stop = threading.Event()
    replies = [payments.charge(), payments.charge(), *(mailer.deliver() for _ in range(25))]

    def call():
        for beat in itertools.count():
            if stop.wait(0.5):
                return
            with suppress(SuperlearnerError):
                replies.extend(carts[n].add("pear") for n in (0, 1, 1, 2, 43, 43, beat % 9))
                replies.extend([carts[43].add("plum"), mailer.deliver(), thumbnails.render()])
                if beat % 6 == 0:
                    office.cast("printer", "page")

    caller = threading.Thread(target=call)
    caller.start()
    try:
        yield
    finally:
        stop.set()
        caller.join()
