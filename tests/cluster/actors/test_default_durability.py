"""An actor without options loses nothing; a weaker one exists only by choice."""

import asyncio
import pickle
import queue
import threading
import time
import warnings
from fractions import Fraction

import pytest

import superlearner as sl
from superlearner.examples import catalog
from superlearner.pickling.objects import locks
from superlearner.testing import VirtualCluster
from tests.support.cluster.cluster_kit import awaiting


class Tickets:
    sold = 0

    def sell(self):
        self.sold += 1
        return self.sold


class Guarded:
    def __init__(self, make_lock=None):
        self.count = 0
        self.lock = threading.Lock() if make_lock is None else make_lock()

    def add(self):
        with self.lock:
            self.count += 1
            return self.count


@pytest.fixture
def simulated():
    with VirtualCluster(nodes=3) as cluster:
        yield cluster


def sold_after_a_kill(cluster, tickets):
    for _ in range(20):
        tickets.sell().result()
    cluster.chaos.kill_sandbox(tickets.key)
    cluster.sleep(5)
    return tickets.sold


@pytest.mark.parametrize(
    ("options", "is_durable"),
    [
        ({}, True),
        ({"checkpoint": sl.Checkpoint(copies=1, keep=5)}, True),
        ({"checkpoint": pickle.loads(pickle.dumps(sl.Checkpoint(copies=1)))}, True),
        ({"checkpoint": sl.Checkpoint(fsync=False)}, True),
        ({"checkpoint": sl.Checkpoint(every=60, durability="reply")}, True),
        ({"checkpoint": sl.Checkpoint(every=60), "durable": True}, True),
        ({"durable": False}, False),
        ({"checkpoint": sl.Checkpoint(every=1.0)}, False),
        ({"checkpoint": sl.Checkpoint(every=None)}, False),
        ({"checkpoint": sl.Checkpoint(messages=100)}, False),
        ({"checkpoint": sl.Checkpoint(durability="interval")}, False),
    ],
)
def test_only_a_choice_makes_an_actor_lose_calls(simulated, options, is_durable):
    tickets = simulated.actor(Tickets, **options)
    assert (sold_after_a_kill(simulated, tickets) == 20) == is_durable


def test_the_counter_of_the_dashboard_is_durable(simulated):
    (name,) = catalog.create(simulated, "counter")
    counter = simulated.actor(name)
    counter.increment().result()
    simulated.chaos.kill_sandbox(name)
    assert counter.increment().result() == 2


class Waiter:
    async def wait(self):
        await asyncio.sleep(1)
        return "done"


class Reader:
    def __init__(self):
        self.rows = (word for word in ["done"])

    def wait(self):
        return next(self.rows)


@pytest.mark.parametrize(("cls", "options"), [(Waiter, {"max_concurrency": 2}), (Reader, {})])
def test_an_actor_that_cannot_be_durable_is_refused_with_a_choice_that_works(simulated, cls, options):
    with pytest.raises(sl.SuperlearnerError, match=r"(?i)nothing was created.*pass durable=False") as refused:
        simulated.actor(cls, name="it", **options)
    assert refused.value.definite
    assert not simulated.sandboxes()
    assert simulated.actor(cls, name="it", durable=False, **options).wait().result() == "done"


@pytest.mark.parametrize("make_lock", [None, threading.RLock, threading.Condition, threading.Semaphore])
def test_a_lock_is_restored_as_a_new_one(simulated, make_lock):
    counter = simulated.actor(Guarded, make_lock, name="counter")
    assert counter.add().result() == 1
    simulated.chaos.kill_sandbox("counter")
    assert counter.add().result() == 2
    simulated.migrate_sandbox("counter")
    assert counter.add().result() == 3
    assert not simulated.events(kind="state_lost")


def test_an_event_and_a_queue_keep_their_contents(simulated):
    class Jobs:
        def __init__(self):
            self.jobs = queue.Queue()
            self.has_begun = threading.Event()

        def put(self, job):
            self.jobs.put(job)
            self.has_begun.set()

        def get(self):
            return self.jobs.get_nowait(), self.has_begun.is_set()

    jobs = simulated.actor(Jobs, name="jobs")
    jobs.put("resize").result()
    simulated.chaos.kill_sandbox("jobs")
    assert jobs.get().result() == ("resize", True)


@pytest.mark.parametrize("unfinished", ["Thread", "Future"])
def test_what_needs_its_thread_is_not_saved(simulated, unfinished):
    class Holder:
        def __init__(self):
            from concurrent.futures import Future

            self.work = {"Thread": threading.Thread, "Future": Future}[unfinished]()

    with pytest.raises(sl.NotDurable, match=f"cannot pickle '{unfinished}' object"):
        simulated.actor(Holder)


@pytest.mark.slow
def test_a_real_kill_and_a_close_lose_no_call(tmp_path):
    with sl.Cluster(nodes=1, state_dir=tmp_path / "state") as cluster:
        counter = cluster.actor(Guarded, name="counter")
        assert [counter.add().result() for _ in range(20)][-1] == 20
        cluster.chaos.kill_sandbox("counter")
        assert counter.add().result() == 21
        cluster.actor(Tickets, name="plain", durable=False).sell().result()
    with sl.Cluster(nodes=1, state_dir=tmp_path / "state") as cluster:
        assert cluster.actor("counter").count == 21
        tickets = cluster.actor(Tickets, name="plain", if_exists="reload")
        assert tickets.sell().result() == 2
        cluster.chaos.kill_sandbox("plain")
        assert tickets.sell().result() == 3
    with sl.Cluster(nodes=1, state_dir=tmp_path / "state") as cluster:
        tickets = cluster.actor("plain")
        assert tickets.sell().result() == 4
        cluster.chaos.kill_sandbox("plain")
        assert tickets.sell().result() == 5


def test_a_local_manager_without_a_state_dir_warns_only_of_an_explicit_choice():
    with sl.LocalSandboxManager() as manager:
        with warnings.catch_warnings():
            warnings.simplefilter("error", sl.DurabilityWarning)
            manager.actor(Tickets)
        with pytest.warns(sl.DurabilityWarning, match="has no state_dir"):
            manager.actor(Tickets, durable=True)


class Halves:
    """Its thread changes two attributes under the lock, and pauses in between."""

    def __init__(self):
        self.first = 0
        self.lock = threading.Lock()
        self.second = 0

    def begin(self):
        def change():
            self.first += 1
            time.sleep(0.05)
            self.second += 1
            self.lock.release()

        self.lock.acquire()
        threading.Thread(target=change).start()


class Model:
    def __init__(self):
        self.rows = {}

    def load(self, rows):
        self.rows = rows
        rows.update((key, Fraction(key)) for key in range(30_000))

    def touch(self):
        self.rows[0] = 0


@pytest.mark.slow
def test_a_checkpoint_waits_for_a_held_lock(cluster, fresh):
    halves = cluster.actor(Halves, name=fresh)
    halves.begin().result()
    cluster.chaos.kill_sandbox(fresh)
    assert (halves.first, halves.second) == (1, 1)


@pytest.mark.parametrize("make_lock", [threading.Lock, threading.RLock])
def test_a_call_that_keeps_a_lock_is_refused(simulated, make_lock, monkeypatch):
    monkeypatch.setattr(locks, "LOCK_WAIT", 0.01)

    class Keeper(Guarded):
        def keep(self):
            self.count = 100
            self.lock.acquire()

    keeper = simulated.actor(Keeper, make_lock)
    with pytest.raises(sl.errors.NotSerializable, match=r"a lock is held.*\.lock"):
        keeper.keep().result()
    assert keeper.add().result() == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("rows", "options", "count"), [(dict, {}, 1), (sl.DurableDict, {}, 0), (dict, {"durable": False}, 0)]
)
def test_a_state_that_is_slow_to_save_causes_one_warning(cluster, fresh, caplog, rows, options, count):
    model = cluster.actor(Model, name=fresh, **options)
    model.load(rows()).result()
    for _ in range(6):
        model.touch().result()
    with awaiting(cluster, "sandbox_restarted", sandbox=fresh) as restarted:  # follows the earlier events
        cluster.sandbox(fresh).restart()
        restarted()
    assert caplog.text.count("saving the state takes over 20 ms") == count
    assert ("DurableDict" in caplog.text and "durable=False" in caplog.text) == bool(count)
