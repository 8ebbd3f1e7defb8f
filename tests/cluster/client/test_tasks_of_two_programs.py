"""Two programs with different settings share the workers of a cluster, and their tasks call the same actor."""

import pytest

pytestmark = pytest.mark.slow

SHOP = """
import asyncio, concurrent.futures, dataclasses, enum
import distributed

RATE = {rate}

class Status(enum.Enum):
    OPEN, DONE = 1, 2

@dataclasses.dataclass(frozen=True)
class Order:
    number: int
    def price(self): return 10 * RATE

class Late(Exception): pass

class Shop:
    def orders(self): return {{Order(1): Status.OPEN}}
    def fail(self): raise Late

class Echo(GenServer):
    def init(self): return 0
    def handle_call(self, request, sender, state): return Reply(request, state)

def matches(orders):
    return orders == {{Order(1): Status.OPEN}} and [order.price() for order in orders] == [10 * RATE]

def meet(name):
    "Wait until the other program's task has arrived too."
    distributed.secede()
    distributed.Event(f"{{name}} {{RATE}}").set()
    assert distributed.Event(f"{{name}} {{3 - RATE}}").wait(60)

def catches(shop):
    try:
        shop.fail().result(30)
    except Late:
        return True

def check_all(shop, name):
    meet(name)
    connected = sl.connect()
    return [
        matches(shop.orders().result(30)),
        catches(shop),
        matches(connected.actor(name).orders().result(30)),
        connected.sandbox(name + "-echo").call("Echo", Status.DONE) is Status.DONE,
    ]

async def check_in_coroutine(shop):
    return matches(await shop.orders())

def check_in_thread(shop):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        return matches(pool.submit(lambda: shop.orders().result(30)).result())

def fetch(shop):
    return shop.orders().result(30)

dask = cluster.get_client()
first, *_, last = sorted(dask.nthreads())

def submit(function, *args, on=first):
    return dask.submit(function, *args, workers=[on], pure=False)

shop = cluster.actor(Shop, name={name!r}, get_if_exists=True)
"""


@pytest.fixture
def both(programs, fresh):
    for rate, program in enumerate(programs, 1):
        program.run(SHOP.format(rate=rate, name=fresh))
    return programs


def test_plain_tasks_keep_their_settings(both):
    for program in both:
        program.run("order = submit(Order, 1); distributed.wait(order)")
    assert [program("submit(lambda order: order.price(), order).result(30)") for program in both] == [
        "10",
        "20",
    ]


def test_concurrent_tasks_get_their_own_classes(both, fresh):
    both[0].run(f"cluster.create_sandbox('{fresh}-echo', Echo)")
    for program in both:
        program.run(f"checked = submit(check_all, shop, {fresh!r})")
    assert [program("checked.result(60)") for program in both] == [str([True] * 4)] * 2
    for check in ("check_in_coroutine", "check_in_thread"):
        assert [program(f"submit({check}, shop).result(30)") for program in both] == ["True"] * 2


def test_reply_passes_to_other_tasks_and_the_client(both):
    for _ in range(2):  # before and after the workers have the programs' classes
        for program in both:
            program.run("fetched = submit(fetch, shop); distributed.wait(fetched)")
        for program in both:
            assert program("matches(fetched.result(30))") == "True"
            assert (
                program("[submit(matches, fetched, on=on).result(30) for on in (last, first)]")
                == "[True, True]"
            )
            assert program("matches(fetched.result(30))") == "True"
