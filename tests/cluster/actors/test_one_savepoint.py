"""The savepoint with which a call ends is its checkpoint, and begins the next call, unless other code may have run."""

import asyncio

import pandas as pd
import pytest

import superlearner as sl
from superlearner.errors import NotSerializable
from superlearner.pickling.objects.durable_dict import record_now
from superlearner.testing import VirtualCluster

CELL = """
RATES = {"tea": 2}

class Probe:
    def __init__(self, log):
        self.log = log

    def __getstate__(self):
        with open(self.log, "a") as file:
            file.write(".")
        return vars(self)

class Till:
    def __init__(self, log, padding):
        self.probe = Probe(log)
        self.padding = list(range(padding))
        self.total = 0

    def sell(self):
        self.total += RATES["tea"]

    async def sell_async(self):
        self.sell()
"""


@pytest.fixture
def simulated():
    with VirtualCluster(nodes=2) as cluster:
        yield cluster


def picklings_in_20_calls(cluster, log, padding, method):
    scope = {"__name__": "__main__"}
    exec(CELL, scope)
    checkpoint = sl.Checkpoint(every=3600, durability="reply")
    till = cluster.actor(scope["Till"], log, padding, checkpoint=checkpoint)
    for _ in range(3):
        getattr(till, method)().result()
    before = len(log.read_text())
    for _ in range(20):
        getattr(till, method)().result()
    return len(log.read_text()) - before


@pytest.mark.parametrize("method", ["sell", "sell_async"])
@pytest.mark.parametrize("padding", [0, 50_000])
def test_a_durable_call_pickles_the_state_once(simulated, tmp_path, padding, method):
    assert picklings_in_20_calls(simulated, tmp_path / "log", padding, method) == 20


@pytest.mark.slow
@pytest.mark.parametrize("padding", [0, 50_000])
def test_a_real_actor_pickles_its_state_once_for_each_call(cluster, tmp_path, padding):
    assert picklings_in_20_calls(cluster, tmp_path / "log", padding, "sell") == 20


class Worker:
    async def work(self):
        await asyncio.sleep(1)


class Inbox:
    def __init__(self, padding):
        self.padding = bytes(padding)
        self.results = []

    def receive(self, *_):
        self.results.append("report")

    def by_reply(self, worker):
        worker.work().add_done_callback(self.receive)

    async def by_callback(self, _):
        asyncio.get_running_loop().call_soon(self.receive)

    async def by_task(self, _):
        asyncio.create_task(self._receive())  # noqa: RUF006 - it ends in its first step

    async def _receive(self):
        self.receive()

    def take(self):
        return self.results.pop() if self.results else None

    def spoil(self):
        self.rows = (row for row in ())


@pytest.mark.parametrize("padding", [0, 100_000])
@pytest.mark.parametrize("method", ["by_reply", "by_callback", "by_task"])
class TestAChangeBetweenTwoCalls:
    @pytest.fixture
    def inbox(self, simulated, method, padding):
        inbox = simulated.actor(Inbox, padding, name="inbox")
        inbox.take().result()
        getattr(inbox, method)(simulated.actor(Worker, name="worker")).result()
        simulated.sleep(20)
        return inbox

    def test_is_stored(self, simulated, inbox):
        simulated.chaos.kill_sandbox("inbox")
        assert inbox.results == ["report"]

    def test_stays_taken_back_after_a_crash(self, simulated, inbox):
        assert inbox.take().result() == "report"
        simulated.chaos.kill_sandbox("inbox")
        assert inbox.take().result() is None

    def test_survives_an_undo(self, inbox):
        assert type(inbox.spoil().exception()) is NotSerializable
        assert inbox.results == ["report"]


class Door:
    def __init__(self):
        self.opened = asyncio.Event()

    async def open_later(self):
        asyncio.get_running_loop().call_later(1, self.opened.set)

    def spoil(self):
        self.rows = (row for row in ())

    def is_open(self):
        return self.opened.is_set()


def test_a_change_by_the_callback_of_a_library_survives_an_undo(simulated):
    door = simulated.actor(Door, name="door")
    door.open_later().result()
    simulated.sleep(5)
    assert (type(door.spoil().exception()), door.is_open().result()) == (NotSerializable, True)


class Bridge(Inbox):
    """Its plain method hands work to the event loop. With a lambda, its checkpoints pickle the live object."""

    def __init__(self, has_lambda):
        super().__init__(0)
        self.key = (lambda: None) if has_lambda else None

    async def __actor_start__(self):
        self.loop = asyncio.get_running_loop()

    def __getstate__(self):
        return {**vars(self), "loop": None}

    def order(self):
        self.results.clear()
        self.orders = getattr(self, "orders", 0) + 1
        self.loop.call_soon_threadsafe(self.receive)


@pytest.mark.parametrize("has_lambda", [False, True])
def test_what_a_plain_method_hands_to_the_loop_is_stored_and_can_be_taken_back(simulated, has_lambda):
    bridge = simulated.actor(Bridge, has_lambda, name="bridge")
    bridge.order().result()
    simulated.chaos.kill_sandbox("bridge")
    assert bridge.results == ["report"]
    bridge.order().result()
    assert bridge.take().result() == "report"
    simulated.chaos.kill_sandbox("bridge")
    assert bridge.take().result() is None


def frame():
    return pd.DataFrame({
        "n": [1, 2],
        "name": ["ann", "bob"],
        "tags": [["new"], []],
        "count": pd.array([1, None], dtype="Int64"),
        "kind": pd.Categorical(["a", "b"]),
        "at": pd.to_datetime(["2026-01-01", "2026-01-02"], utc=True),
    })  # fmt: skip


@pytest.mark.parametrize(
    "read",
    [repr, lambda one: one["n"].sum(), lambda one: one.loc[0], lambda one: one.groupby("name").size()],
)
def test_a_frame_that_was_read_is_not_pickled_by_later_checkpoints(read):
    frames = sl.DurableDict(job=frame())
    read(frames["job"])
    assert record_now(frames, "job") is not None


@pytest.mark.parametrize(
    "part", [lambda one: one["tags"][0], lambda one: one["n"], lambda one: one["tags"].to_numpy()]
)
def test_a_frame_with_a_part_that_something_else_holds_is_saved_with_the_state(part):
    frames = sl.DurableDict(job=frame())
    held = part(frames["job"])
    assert (record_now(frames, "job"), held is None) == (None, False)
