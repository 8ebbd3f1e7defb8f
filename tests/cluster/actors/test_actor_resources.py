"""Actors that hold files, connections, threads and data frames keep their state, or report its loss."""

import logging
import sqlite3
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import superlearner as sl
from superlearner import errors
from superlearner.otp import GenServer, Reply, child
from tests.support.pace import scaled

pytestmark = pytest.mark.slow


def eventually(condition):
    deadline = time.monotonic() + scaled(30)
    while not (result := condition()):
        assert time.monotonic() < deadline
        time.sleep(0.05)
    return result


def reasons(cluster, sandbox, kind):
    return [event.reason for event in cluster.events(kind=kind) if event.sandbox == sandbox]


def kill(cluster, sandbox):
    before = len(reasons(cluster, sandbox, "sandbox_restarted"))
    cluster.chaos.kill_sandbox(sandbox)
    eventually(lambda: len(reasons(cluster, sandbox, "sandbox_restarted")) > before)


class Holder:
    calls = 0

    def keep(self, make, *args):
        self.resource = make(*args)
        self.calls += 1
        return self.calls


class Refused(Exception):
    def __init__(self, text, *, status):
        super().__init__(text)


def memory_map(path):
    import numpy as np

    return np.memmap(path, mode="w+", shape=3)


def duckdb_connection(path):
    import duckdb

    return duckdb.connect(path)


@pytest.mark.parametrize(
    "make",
    [
        pytest.param(lambda _: Refused("busy", status=503), id="exception"),
        pytest.param(lambda path: path.open("a+"), id="file"),
        *(sqlite3.connect, duckdb_connection, memory_map, logging.FileHandler),
    ],
)
def test_a_call_that_keeps_an_unrestorable_value_is_undone(cluster, fresh, tmp_path, make):
    holder = cluster.actor(Holder, name=fresh, durable=True)
    assert holder.keep(list).result() == 1
    for _ in range(4):  # more than the checkpoints that a node keeps
        with pytest.raises(errors.NotSerializable, match=r"it is at \.resource"):
            holder.keep(make, tmp_path / "file").result()
    cluster.migrate_sandbox(fresh)
    kill(cluster, fresh)
    assert holder.keep(list).result() == 2


@pytest.mark.full
def test_a_writable_file_is_refused_as_an_argument(cluster, fresh, tmp_path):
    holder = cluster.actor(Holder, name=fresh)
    with (tmp_path / "log").open("a+") as file, pytest.raises(errors.NotSerializable, match="pass its path"):
        holder.keep(repr, file).result()


def test_data_frames_and_arrays_survive_a_migration(cluster, fresh):
    def make():
        import numpy as np
        import pandas as pd

        frame = pd.DataFrame(
            {"at": pd.date_range("2020", periods=2, tz="UTC"), "kind": pd.Categorical(["a", "b"])}
        )
        return frame.set_index(["at", "kind"]), np.ma.array([1, 2], mask=[0, 1]), np.random.default_rng(0)

    holder = cluster.actor(Holder, name=fresh, durable=True)
    holder.keep(make).result()
    cluster.migrate_sandbox(fresh)
    assert holder.keep(make).result() == 2


class Orders:
    def __init__(self):
        self.__setstate__("create table orders (item)")

    def __getstate__(self):
        return "\n".join(self.db.iterdump())

    def __setstate__(self, script):
        self.db = sqlite3.connect(":memory:")
        self.db.executescript(script)

    def add(self):
        return self.db.execute("insert into orders values ('tea')").lastrowid


def test_a_sqlite_connection_works_after_a_migration_a_crash_and_a_reload(cluster, fresh):
    orders = cluster.actor(Orders, name=fresh, durable=True)
    assert orders.add().result() == 1
    cluster.migrate_sandbox(fresh)
    assert orders.add().result() == 2
    kill(cluster, fresh)
    assert orders.add().result() == 3
    cluster.sandbox(fresh).reload(Orders)
    assert orders.add().result() == 4


class Poller:
    def __init__(self):
        self.log = logging.getLogger("poller")
        self.log.addHandler(logging.StreamHandler())
        logging.idle_pool = ThreadPoolExecutor()  # as a library would keep one
        logging.idle_pool.submit(int).result()
        threading.Thread(target=self._poll, daemon=True).start()
        self.__setstate__({})

    def __setstate__(self, saved):
        vars(self).update(saved)
        threading.Thread(target=self._restarted, daemon=True).start()

    def _poll(self):
        threading.Event().wait()

    def _restarted(self):
        threading.Event().wait()


@pytest.mark.full
def test_only_background_work_that_is_not_recreated_raises_an_alert(cluster, fresh):
    cluster.actor(Poller, name=fresh).result()
    cluster.migrate_sandbox(fresh)
    lost = "the actor was restored without its log handlers of self.log, thread _poll"
    assert eventually(lambda: reasons(cluster, fresh, "state_lost")) == [lost]
    eventually(lambda: any(lost in alert.summary for alert in cluster.alerts()))


class Table:
    def __init__(self):
        import polars as pl

        self.rows = pl.DataFrame({"a": range(1000)}).with_columns(text=pl.col("a").cast(pl.String))

    def __getstate__(self):
        time.sleep(0.1)  # slow enough for the next checkpoint to fork
        return vars(self)

    def append(self):
        import polars as pl

        self.rows = pl.concat([self.rows, self.rows.head(1)])
        return len(self.rows) - 1000


@pytest.mark.full
def test_a_polars_frame_is_checkpointed_and_stalls_at_most_once(cluster, fresh):
    table, sandbox = cluster.actor(Table, name=fresh, durable=False), cluster.sandbox(fresh)
    for count in range(1, 5):
        assert table.append().result() == count
        appended = time.time()
        eventually(lambda: (newest := sandbox.info().checkpoint) and newest.at > appended)  # noqa: B023
        if count % 2 == 0:
            kill(cluster, fresh)
    assert table.append().result() == 5
    # Whether polars deadlocks in a forked child depends on its version.
    assert len(reasons(cluster, fresh, "checkpoint_failed")) <= 1


class Till(GenServer):
    def init(self):
        return 0

    def handle_call(self, amount, sender, total):
        return Reply(total + amount, total + amount)


def test_a_recovering_child_keeps_what_it_has_acknowledged(cluster, fresh):
    app = child(Till, name="till", recover=True)
    shop = cluster.create_sandbox(fresh, app, checkpoint=sl.Checkpoint(durability="reply"))
    assert shop.call("till", 5, request_id="a") == 5
    with pytest.raises(errors.ProcessDied, match="TypeError"):
        shop.call("till", "five")
    assert [shop.call("till", 5, request_id=id) for id in "ab"] == [5, 10]
