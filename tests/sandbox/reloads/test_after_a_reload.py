"""After a reload, checkpoints stay small and alerts stay quiet."""

import contextlib
import gc

import pytest

import superlearner as sl
from superlearner.errors import ReloadFailed


@pytest.fixture
def no_automatic_collection():
    gc.disable()
    yield
    gc.enable()


def losses(cluster):
    cluster.sleep(3)
    return [alert.summary for alert in cluster.alerts() if alert.rule == "lost_state"]


TILL = """
LIMIT = {0}
class Receipt:
    def limit(self): return LIMIT
class Till:
    TAX = {0}
    def settings(self, *_): return self.TAX, LIMIT, Receipt().limit()
    def raise_tax(self): type(self).TAX += 1
"""


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("sent_before", [False, True])
def test_reloaded_constants_are_not_lost_state(cluster, cell, sent_before):
    till = cluster.actor(cell(TILL.format(1)).Till, name="till", durable=True)
    notebook = cell(TILL.format(2))
    if sent_before:
        assert till.settings(notebook.Receipt()).result() == (1, 2, 2)
    sandbox = cluster.sandbox("till")
    for operation, value in [(lambda: sandbox.reload(notebook.Till), 2), (sandbox.roll_back, 1)]:
        operation()
        cluster.sleep(3)
        till.settings().result()
        cluster.chaos.kill_sandbox("till")
        assert till.settings().result() == (value,) * 3
        assert losses(cluster) == []


@pytest.mark.slow
def test_a_change_after_a_reload_is_reset_only_by_an_accepted_edit(cluster, cell):
    till = cluster.actor(cell(TILL.format(2)).Till, name="till", durable=True)
    cluster.sandbox("till").reload(cell(TILL.format(1)).Till)
    till.raise_tax().result()
    with pytest.raises(ReloadFailed, match=r"another initial value for Till\.TAX"):
        cluster.sandbox("till").reload(cell(TILL.format(5)).Till)
    assert till.settings().result() == (2, 1, 1)
    cluster.sandbox("till").reload(cell("").Till, accept_edits=["Till"])
    assert till.settings().result() == (5, 5, 5)
    (loss,) = losses(cluster)
    assert "reloaded without its changes to the class attribute TAX." in loss


SHOP = """
import asyncio, dataclasses, superlearner as sl
@dataclasses.dataclass
class Order:
    articles: list
    {field}
class Shop:
    def __init__(self):
        self.orders = sl.DurableDict((n, Order([f"article {{n}}"])) for n in range(1100))
        self.itself = self
    def add(self, n): self.orders[n].articles.append("tea")
    {method}
class Server(sl.otp.GenServer):
    def init(self):
        return Shop()
    def handle_call(self, n, sender, shop):
        return sl.otp.Reply(shop.add(n), shop)
"""
TASK = """async def __actor_start__(self): asyncio.create_task(self.tick())
    async def tick(self): await asyncio.sleep(1000)"""


@pytest.mark.slow
@pytest.mark.usefixtures("no_automatic_collection")
@pytest.mark.parametrize("field", ["paid: bool = False", "paid: bool"], ids=["accepted", "refused"])
@pytest.mark.parametrize("kind", ["actor", "actor with a task", "server"])
def test_writes_stay_small(cluster, cell, caplog, kind, field):
    method = TASK if kind == "actor with a task" else ""
    notebook = cell(SHOP.format(field="", method=method))
    if kind == "server":
        sandbox = cluster.create_sandbox(
            "shop", notebook.Server, checkpoint=sl.Checkpoint(durability="reply")
        )
    else:
        shop = cluster.actor(notebook.Shop, name="shop", durable=True)
        sandbox = cluster.sandbox("shop")

    cell(SHOP.format(field=field, method=method))
    with contextlib.nullcontext() if "=" in field else pytest.raises(ReloadFailed, match=r"Order\.paid"):
        sandbox.reload(notebook.Server if kind == "server" else notebook.Shop)
    if kind == "server":
        sandbox.call("Server", 0)
    else:
        shop.add(0).result()

    assert sandbox.checkpoint()["size"] < 20_000
    assert "DurableDict" not in caplog.text + sandbox.logs()


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("kind", ["actor", "server"])
def test_a_crash_before_the_next_periodic_checkpoint_does_not_undo_it(cluster, cell, kind):
    source = """
import pydantic, superlearner as sl
class Line(pydantic.BaseModel):
    {0}
class Cart:
    def __init__(self): self.line = Line()
    def look(self): return self.line.model_dump(), Line().model_dump()
class Server(sl.otp.GenServer):
    def init(self): return Cart()
    def handle_call(self, request, sender, cart): return sl.otp.Reply(cart.look(), cart)
"""
    notebook = cell(source.format("fee: int = 1"))
    policy = sl.Checkpoint(every=600)
    if kind == "actor":
        cluster.actor(notebook.Cart, name="cart", checkpoint=policy).look().result()
    else:
        cluster.create_sandbox("cart", notebook.Server, checkpoint=policy)
    sandbox = cluster.sandbox("cart")
    sandbox.checkpoint()

    cell(source.format("fee: int = 2; size: int = 3"))
    sandbox.reload(notebook.Cart if kind == "actor" else notebook.Server)
    cluster.chaos.kill_sandbox("cart")

    seen = cluster.actor("cart").look().result() if kind == "actor" else sandbox.call("Server", "look")
    assert seen == ({"fee": 1, "size": 3}, {"fee": 2, "size": 3})


def test_a_reload_updates_a_model_that_only_messages_have_brought(cluster, cell):
    source = """
import pydantic
class Job(pydantic.BaseModel):
    retries: int = {0}
class Queue:
    def put(self, job):
        self.job = job
        return type(job)().retries
"""
    notebook = cell(source.format(1))
    queue = cluster.actor(notebook.Queue, name="queue", durable=False)
    assert queue.put(notebook.Job()).result() == 1
    cell(source.format(2))
    with pytest.warns(UserWarning, match="class Job than this program.*keeps its own defaults"):
        assert queue.put(notebook.Job()).result() == 1
    cluster.sandbox("queue").reload(notebook.Queue)
    assert queue.put(notebook.Job()).result() == 2


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(("state", "count"), [(0, 1), (None, 0)])
@pytest.mark.parametrize("cause", ["reload", "crash"])
def test_any_state_but_none_counts_as_lost(cluster, cause, state, count):
    till = sl.child(sl.GenServer, name="till")
    sandbox = cluster.create_sandbox("shop", till, checkpoint=sl.Checkpoint(durability="reply"))
    sandbox.replace_state("till", state)
    if cause == "reload":
        sandbox.reload(sl.supervisor([]))
    else:
        sandbox.kill("till")
    assert len(losses(cluster)) == count
