"""A declaration with `if_exists="reload"` gets its options, and is refused once for other arguments."""

import asyncio
import os
import time
from functools import partial

import pytest

import superlearner as sl
from superlearner.errors import NoPlacement
from superlearner.testing import VirtualCluster


class Till:
    def __init__(self, limit=100):
        self.limit = limit
        self.total = 0

    def add(self, amount):
        self.total += amount
        return self.total


class Doubling(Till):
    def add(self, amount):
        return super().add(2 * amount)


class Server(sl.GenServer):
    def init(self, total=0):
        return total

    def handle_call(self, amount, sender, total):
        return sl.Reply(total + amount, total + amount)


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=2) as cluster:
        yield cluster


@pytest.fixture
def declare(cluster):
    return partial(cluster.actor, name="till", if_exists="reload")


def info(cluster):
    return cluster.sandbox("till").info()


@pytest.mark.slow_after(3)
@pytest.mark.parametrize("cls", [Till, Doubling])
@pytest.mark.parametrize(
    "option",
    [
        {"resources": sl.Resources(memory="1 GiB")},
        {"workers": ["beta"]},
        {"env": {"PAYMENTS": "test"}},
        {"labels": {"job": "pay"}},
        {"start_timeout": 7},
        {"checkpoint": sl.Checkpoint(copies=1)},
    ],
    ids=lambda option: next(iter(option)),
)
def test_an_option_is_applied_with_one_restart(cluster, declare, caplog, option, cls):
    (name,) = option
    declare(Till, node="alpha", max_restarts=9).add(5).result()
    cluster.actor(Till, name="new", **option)
    for _ in range(2):
        till = declare(cls, **option)
        assert info(cluster).options[name] == cluster.sandbox("new").info().options[name]
        assert (info(cluster).epoch, info(cluster).options["max_restarts"]) == (2, 9)
    assert info(cluster).node == ("beta" if name == "workers" else "alpha")
    assert till.add(1).result() == (7 if cls is Doubling else 6)
    assert not caplog.text


def test_the_node_is_not_applied(cluster, declare, caplog):
    declare(Till, node="alpha")
    declare(Till, node="beta")
    assert (info(cluster).node, info(cluster).epoch) == ("alpha", 1)
    assert "migrate_sandbox()" in caplog.text


@pytest.mark.slow
def test_calls_overlap_with_a_new_max_concurrency(cluster, declare):
    class Slow:
        async def wait(self):
            await asyncio.sleep(1)

    for limit, seconds in [(1, 4), (4, 1)]:
        slow = declare(Slow, durable=False, max_concurrency=limit)
        began = cluster.time()
        for call in [slow.wait() for _ in range(4)]:
            call.result()
        assert round(cluster.time() - began) == seconds


@pytest.mark.slow
def test_a_reload_can_be_rolled_back_after_a_new_limit(cluster, declare):
    declare(Till)
    till = declare(Doubling, resources=sl.Resources(memory="1 GiB"))
    cluster.sandbox("till").roll_back()
    assert till.add(1).result() == 1


@pytest.mark.parametrize(
    ("option", "error"),
    [({"node_selector": {"zone": "none"}}, NoPlacement), ({"group": "shop"}, sl.InvalidSpec)],
    ids=["no node", "group"],
)
def test_an_option_that_cannot_be_applied_is_refused_before_the_reload(cluster, declare, option, error):
    cluster.create_group("shop")
    till = declare(Till)
    with pytest.raises(error):
        declare(Doubling, **option)
    assert (till.add(1).result(), info(cluster).epoch) == (1, 1)


@pytest.mark.slow
def test_a_state_that_cannot_be_saved_is_not_restarted(cluster, declare):
    class Streaming(Till):
        def __init__(self):
            super().__init__()
            self.rows = (row for row in ())

    till = declare(Streaming, durable=False)
    till.add(5).result()
    with pytest.raises(sl.InvalidSpec, match=r"cannot get other options.*rows.*options as before"):
        declare(Streaming, durable=False, max_restarts=9)
    assert declare(Streaming, durable=False).add(1).result() == 6


@pytest.mark.slow
@pytest.mark.parametrize("status", ["failed", "lost"])
def test_a_sandbox_that_is_down_starts_with_the_new_options(cluster, declare, status):
    cluster.add_node("gamma")
    declare(Till, workers=["alpha"], max_restarts=0).add(5).result()
    while info(cluster).status != status:
        cluster.chaos.kill_sandbox("till") if status == "failed" else cluster.remove_node("alpha")
        cluster.sleep(3)
    assert declare(Doubling, workers=["beta"]).add(1).result() == 7
    assert info(cluster).node == "beta"


def test_an_application_gets_its_options_and_becomes_durable(cluster):
    declare = partial(cluster.create_sandbox, "till", Server, if_exists="reload")
    declare().call("Server", 5)
    box = declare(durable=True, shutdown=9)
    assert box.call("Server", 1) == 6
    cluster.chaos.kill_sandbox("till")
    cluster.sleep(5)
    assert (box.call("Server", 1), info(cluster).options["shutdown"]) == (7, 9)


@pytest.mark.slow
def test_each_shard_gets_the_options(cluster):
    declare = partial(cluster.actors, name="tills", shards=2, if_exists="reload")
    declare(Till)["ann"].add(5).result()
    assert declare(Doubling, labels={"job": "pay"})["ann"].add(1).result() == 7
    for shard in ("tills-0-of-2", "tills-1-of-2"):
        assert cluster.sandbox(shard).info().options["labels"]["job"] == "pay"
    assert cluster.actors("tills").keys() == ["ann"]


@pytest.mark.slow
def test_a_real_actor_gets_its_environment_and_survives_one_in_which_it_cannot_start():
    class Payments(Till):
        def mode(self):
            return os.environ["PAYMENTS"], self.total

        def __setstate__(self, state):
            assert os.environ["PAYMENTS"] != "broken"
            vars(self).update(state)

    with sl.Cluster(nodes=1) as cluster:
        declare = partial(cluster.actor, Payments, name="till", if_exists="reload", max_restarts=0)
        declare(env={"PAYMENTS": "live"}).add(5).result()
        payments = declare(env={"PAYMENTS": "test"})
        assert payments.mode().result() == ("test", 5)
        with pytest.raises(sl.InvalidSpec, match=r"did not start with the new options.*'running'"):
            declare(env={"PAYMENTS": "broken"})
        assert payments.mode().result() == ("test", 5)


# -- Arguments


@pytest.mark.parametrize("name", ["limit", "Till"])
def test_another_argument_is_refused_until_it_is_recorded(cluster, declare, name):
    till = declare(Till, 1234)
    till.add(5).result()
    with pytest.raises(
        sl.errors.ReloadFailed, match=r"argument limit of Till.*accept_edits=\['limit'\]"
    ) as refused:
        declare(Till, 5678, max_restarts=9)
    assert not any(value in str(refused.value) for value in ("1234", "5678"))
    assert (info(cluster).epoch, len(cluster.sandbox("till").versions())) == (1, 1)

    declare(Till, 5678, accept_edits=[name])
    declare(Till, 5678)
    assert (till.limit, till.total) == (1234, 5)
    with pytest.raises(sl.errors.ReloadFailed):
        declare(Till, 1234)


def stamped_in_init():
    class Till:
        def __init__(self, limit):
            self.started = time.time()
            self.limit = limit

    return Till


def stamped_by_a_function():
    def open_till(limit):
        return Stamped(time.time(), limit)

    return open_till


class Stamped:
    def __init__(self, started, limit):
        self.started = started
        self.limit = limit


@pytest.mark.parametrize("remedy", [stamped_in_init, stamped_by_a_function])
def test_a_time_is_computed_instead_of_passed(declare, remedy):
    declare(Stamped, 1.0, 100)
    with pytest.raises(sl.errors.ReloadFailed, match="compute the value in __init__"):
        declare(Stamped, 2.0, 100)
    for _ in range(2):
        assert declare(remedy(), 100).started == 1.0
    with pytest.raises(sl.errors.ReloadFailed, match="argument limit"):
        declare(remedy(), 200)


def test_another_argument_of_a_server_is_refused_once(cluster):
    def run(first, **options):
        app = sl.child(Server, first, name="server")
        return cluster.create_sandbox("till", app, if_exists="reload", **options).call("server", 1)

    assert run(10) == 11
    with pytest.raises(sl.errors.ReloadFailed, match=r"argument 1 of Server.*accept_edits=\['Server'\]"):
        run(20)
    assert [run(20, accept_edits=["Server"]), run(20)] == [12, 13]
