"""A durable call that changes nothing takes no checkpoint, yet its reply never shows what may be lost."""

import asyncio
from unittest.mock import MagicMock, Mock

import pytest

import superlearner as sl
from superlearner.otp._runtime import snapshot
from superlearner.sandbox.actors.turns.runner import Turns
from superlearner.sandbox.actors.turns.turn import Turn
from superlearner.sandbox.calls.actor_messages import PROCESS, Describe
from superlearner.testing import VirtualCluster, explore

pytestmark = pytest.mark.slow_after(1)


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=3) as simulated:
        yield simulated


@pytest.fixture
def snapshots(monkeypatch):
    """The checkpoints that simulated hosts take."""
    taken, take = [], snapshot.take
    monkeypatch.setattr(snapshot, "take", lambda *a, **k: taken.append(take(*a, **k)) or taken[-1])
    return taken


def shop_class():
    """Return a class that is saved by value, as a notebook's is."""
    visits = []

    class Till:
        opened = 0

        def open(self):
            type(self).opened += 1

    class Shop:
        sales = 0

        def __init__(self, key=None, padding=0):
            self.stock = 0
            self.carts = sl.DurableDict(ann=[])
            self.till = Till()
            self.padding = bytes(padding)

        def add(self):
            self.stock += 1

        def take(self):
            if not self.stock:
                raise LookupError("sold out")
            self.stock -= 1

        def fill_cart(self):
            self.carts["ann"].append("tea")

        def sell(self):
            Shop.sales += 1

        def open_till(self):
            self.till.open()

        def visit(self):
            visits.append(1)

        def add_later(self):
            sl.call_later(5, self.add)

        async def add_in_background(self):
            asyncio.get_running_loop().call_later(0.01, self.add)

        async def add_slowly(self):
            await asyncio.sleep(1)
            self.add()

        async def forward(self, other):
            await other.add()

        def total(self):
            return self.stock + len(self.carts["ann"]) + Shop.sales + self.till.opened + len(visits)

        @property
        def is_empty(self):
            return not self.stock

    return Shop


@pytest.fixture(params=["actor", "large actor", "entity"])
def shop(request, cluster):
    """A shop whose previous call has been stored."""
    if request.param == "entity":
        made = cluster.actors(shop_class(), name="it", shards=1)[1]
    else:
        made = cluster.actor(shop_class(), padding=2**17 if request.param == "large actor" else 0, name="it")
    assert made.total().result() == 0
    return made


def crash(cluster):
    (info,) = [one for one in cluster.sandboxes() if one.id.startswith("it")]
    cluster.chaos.kill_node(info.node)


def test_calls_that_change_nothing_take_no_checkpoint(cluster, shop, snapshots):
    shop.fill_cart().result()
    snapshots.clear()
    assert [call.result() for call in [shop.total() for _ in range(3)]] == [1, 1, 1]
    assert shop.is_empty
    with pytest.raises(LookupError):
        shop.take().result()
    cluster.sleep(10)
    assert snapshots == []


@pytest.mark.parametrize("method", ["add", "fill_cart", "sell", "open_till", "visit", "add_later"])
def test_each_kind_of_change_is_stored_before_its_reply(cluster, shop, method):
    getattr(shop, method)().result()
    crash(cluster)
    cluster.sleep(30)
    assert shop.total().result() == 1


def test_changes_that_cancel_out_are_both_stored(cluster, shop):
    shop.add().result()
    shop.take().result()
    crash(cluster)
    assert shop.total().result() == 0


def test_a_reply_waits_for_the_write_that_it_shows(cluster, shop):
    for one in cluster.nodes():
        for other in cluster.nodes():
            if one.name < other.name:
                cluster.chaos.delay(one.name, other.name, 0.5)
    write, read = shop.add(), shop.total()
    cluster.sleep(0.3)
    assert (write.done(), read.done()) == (False, False)
    assert read.result() == 1


def test_a_read_stores_a_write_whose_checkpoint_has_failed(cluster, shop, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(snapshot, "take", None)
        for method in (shop.add, shop.total):
            with pytest.raises(sl.NotDurable):
                method().result()
    assert shop.total().result() == 1
    crash(cluster)
    assert shop.total().result() == 1


def test_a_read_stores_what_background_work_has_changed(cluster, shop):
    shop.add_in_background().result()
    cluster.sleep(0.02)
    assert shop.total().result() == 1
    crash(cluster)
    assert shop.total().result() == 1


def test_background_work_is_saved_although_its_call_has_changed_nothing(cluster, shop):
    shop.add_in_background().result()
    cluster.sleep(10)
    crash(cluster)
    assert shop.total().result() == 1


@pytest.mark.parametrize("request_id", [None, "a"])
def test_a_read_stores_a_write_whose_caller_has_timed_out(cluster, request_id):
    shop = cluster.actor(shop_class(), name="it", checkpoint=sl.Checkpoint(every=60, durability="reply"))
    with pytest.raises(sl.CallTimeout):
        cluster.sandbox("it").call_method("add_slowly", timeout=0.5, request_id=request_id)
    assert shop.total().result() == 1
    crash(cluster)
    assert shop.total().result() == 1


def test_a_request_that_has_timed_out_in_the_mailbox_covers_no_read(cluster):
    shop = cluster.actor(shop_class(), name="it", checkpoint=sl.Checkpoint(every=60, durability="reply"))
    with pytest.raises(sl.CallTimeout):
        cluster.sandbox("it").call_method("add_slowly", timeout=0.2)
    with pytest.raises(sl.CallTimeout):
        cluster.sandbox("it").call(PROCESS, Describe(), timeout=0.2)
    assert shop.total().result() == 1
    crash(cluster)
    assert shop.total().result() == 1


def test_a_call_without_a_request_id_takes_no_checkpoint(cluster, snapshots):
    cluster.actor(shop_class(), name="it").add().result()
    snapshots.clear()
    assert (cluster.sandbox("it").call_method("total"), snapshots) == (1, [])


def test_a_callers_own_request_id_gets_its_stored_reply(cluster):
    shop = cluster.actor(shop_class(), name="it")
    shop.add().result()
    assert cluster.sandbox("it").call_method("total", request_id="report-7") == 1
    crash(cluster)
    shop.add().result()
    assert cluster.sandbox("it").call_method("total", request_id="report-7") == 1


def test_the_reply_of_a_call_that_has_called_another_actor_is_stored(cluster, shop, snapshots):
    other = cluster.actor(shop_class(), name="other", durable=False, checkpoint=sl.Checkpoint(every=600))
    other.total().result()
    cluster.sleep(5)
    snapshots.clear()
    shop.forward(other).result()
    assert any("answers" in taken for taken in snapshots)


class UnchangedTurn(Turn):
    begin = undo = allows_checkpoint = has_unsavable_variable = Mock()

    def save(self):
        self.changes_nothing = True


def test_a_search_for_running_work_covers_only_the_calls_that_had_ended():
    def call():
        turns.run(UnchangedTurn(), "get", b"", lambda: ("value", b""))

    def needs_checkpoint():
        turns.settle()
        return turns.last_needs_checkpoint()

    def overtaken():
        running_work.side_effect = lambda: ["thread work"]
        call()  # in the actor's thread, after the search has passed over the threads
        return []

    process = MagicMock()
    process.kernel.gateway.open_calls = {}
    running_work = Mock(side_effect=overtaken)
    turns = Turns(process, Mock(), running_work, Mock())
    call()
    call()
    assert (needs_checkpoint(), needs_checkpoint(), running_work.call_count) == (False, False, 1)
    call()
    assert (needs_checkpoint(), needs_checkpoint()) == (True, True)


class ChangingTurn(Turn):
    begin = undo = allows_checkpoint = has_unsavable_variable = Mock()
    save = Mock(return_value=None)


def test_only_the_same_method_in_the_same_batch_counts_as_a_repeated_change():
    turns = Turns(MagicMock(), Mock(), list, Mock())

    def repeats(turn, method):
        turns.run(turn, method, b"", lambda: ("value", b""))
        return turn.repeats_change

    assert [repeats(ChangingTurn(), "add") for _ in range(2)] == [False, True]
    assert [repeats(UnchangedTurn(), "get") for _ in range(2)] == [False, False]
    assert not repeats(ChangingTurn(), "add")
    for _ in range(5):
        turns.settle()
    assert not repeats(ChangingTurn(), "add")


NOTEBOOK = """
import threading, time

class Counter:
    n = 0

    def add(self):
        self.n += 1

    def add_in_thread(self):
        threading.Thread(target=lambda: (time.sleep(0.1), self.add())).start()

    def get(self):
        return self.n
"""


def last_checkpoint(folder):
    return max(int(path.stem.partition("-")[2]) for path in folder.rglob("*.checkpoint"))


@pytest.mark.slow
def test_real_processes_write_only_changes(tmp_path):
    cell = {"__name__": "__main__"}
    exec(NOTEBOOK, cell)
    with sl.Cluster(nodes=1, state_dir=tmp_path / "state") as real:
        counter = real.actor(cell["Counter"], name="it")
        counter.add().result()
        before = last_checkpoint(tmp_path)
        assert [counter.get().result() for _ in range(200)] == [1] * 200
        assert last_checkpoint(tmp_path) - before < 10  # the policy may still take a few

        counter.add_in_thread().result()
        while counter.get().result() == 1:
            real.sleep(0.01)
        real.chaos.kill_sandbox("it")
        assert counter.get().result() == 2


BATCHES = """
class Log:
    flushes = 0

    def __init__(self, key=None):
        self.n = 0

    def add(self):
        self.n += 1
        if self.n % 50 == 25:
            Log.flushes += 1

    def get(self):
        return self.n

    def count(self, more):
        Log.flushes += more
        return Log.flushes
"""


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["actor", "entity"])
def test_a_change_of_the_class_is_stored_after_reads_in_its_batch(tmp_path, kind):
    cell = {"__name__": "__main__"}
    exec(BATCHES, cell)
    with sl.Cluster(nodes=1, state_dir=tmp_path / "state") as real:
        if kind == "actor":
            log = real.actor(cell["Log"], name="it")
        else:
            log = real.actors(cell["Log"], name="it", shards=1)[1]
        (sandbox,) = real.sandboxes()
        for expected in range(1, 4):
            for _ in range(20):  # its method becomes known as quick
                log.count(0).result()
            calls = [log.count(more) for more in [0] * 30 + [1]]
            assert calls[-1].result() == expected
            real.chaos.kill_sandbox(sandbox.id)
            assert log.count(0).result() == expected


@pytest.mark.slow
def test_reads_write_nothing_after_batches_that_have_changed_a_class_attribute(tmp_path):
    cell = {"__name__": "__main__"}
    exec(BATCHES, cell)
    with sl.Cluster(nodes=1, state_dir=tmp_path / "state") as real:
        log = real.actor(cell["Log"], name="it")
        for _ in range(40):
            for call in [log.add() for _ in range(50)]:
                call.result()
        before = last_checkpoint(tmp_path)
        assert [log.get().result() for _ in range(200)] == [2000] * 200
        assert last_checkpoint(tmp_path) - before < 10


@pytest.mark.slow
def test_reads_never_go_back_under_faults():
    def scenario(cluster):
        shop = cluster.actor(shop_class(), name="it")
        shop.total().result()
        with cluster.chaos.explored():
            calls = [shop.add(), shop.total(), shop.total()]
            seen = [calls[1].result(), calls[2].result(), shop.total().result()]
        assert [*seen, shop.total().result()] == [1] * 4

    explore(scenario, runs=40).assert_ok()
