"""Messages that a stop finds half sent are not repeated, reordered or lost without a report."""

import asyncio
import time

import pytest

import superlearner as sl
from superlearner import otp
from superlearner.testing import VirtualCluster


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=3) as simulated:
        yield simulated


def dropped(cluster):
    return sum(event.detail["dropped"] for event in cluster.events(kind="messages_dropped"))


class Log(otp.GenServer):
    async def init(self, start_time=0):
        await asyncio.sleep(start_time)
        return []

    def handle_cast(self, entry, entries):
        return [*entries, entry]

    def handle_call(self, entry, sender, entries):
        return otp.Reply(None, [*entries, entry])


class Relay(Log):
    def handle_cast(self, entry, state):
        otp.cast("log/Log", entry)
        return state

    async def handle_call(self, seconds, sender, state):
        await asyncio.gather(otp.call("log/Log", "entry", timeout=100))
        await asyncio.sleep(seconds)
        return otp.Reply(None, state)


@pytest.mark.parametrize("has_arrived", [False, True])
def test_the_call_of_a_handler_that_is_retried_is_withdrawn_or_reported(cluster, has_arrived):
    async def program(client):
        relay = await client.create_sandbox("relay", Relay)
        log = otp.child(Log, 0 if has_arrived else 20, name="Log")
        starting = asyncio.ensure_future(client.create_sandbox("log", otp.supervisor([log])))
        await asyncio.sleep(1)
        call = asyncio.ensure_future(relay.call("Relay", 20, 100, request_id="one"))
        await asyncio.sleep(0.1)
        await asyncio.gather(relay.restart(), starting, call)

    cluster.run(program(cluster.awaited()))
    assert len(cluster.sandbox("log").get_state("Log")) == 1 + has_arrived
    reports = ["may repeat 1 of" in event.reason for event in cluster.events(kind="state_lost")]
    assert reports == [True] * has_arrived


class Clock(otp.GenServer):
    def init(self):
        otp.send_after(otp.self_(), "tick", 0.05)
        return 0

    def handle_info(self, message, count):
        otp.cast("log/Log", count)
        otp.send_after(otp.self_(), "tick", 0.05)
        return count + 1


class SlowToLoad(otp.GenServer):
    def init(self, loads):
        return loads

    async def restore(self, loads, state):
        await asyncio.sleep(0.5)
        assert loads
        return loads


@pytest.mark.parametrize("commits", [False, True])
def test_the_casts_of_a_migrations_target_wait_for_the_commit(cluster, commits):
    log = cluster.create_sandbox("log", Log)
    box = cluster.create_sandbox("box", otp.supervisor([otp.child(Clock), otp.child(SlowToLoad, commits)]))
    if commits:
        box.migrate()
    else:
        with pytest.raises(sl.MoveFailed):
            box.migrate()
    cluster.sleep(2)
    assert log.get_state("Log")[:30] == list(range(30))


class SlowToStop(Relay):
    trap_exit = True

    async def terminate(self, reason, state):
        await asyncio.sleep(4)


@pytest.mark.parametrize("moves", [False, True])
def test_a_restarted_member_does_not_overtake_its_messages(cluster, moves):
    cluster.create_group("all")
    relay = otp.supervisor([otp.child(SlowToStop, name="Relay")])
    cluster.create_sandbox("relay", relay, group="all", node="beta")
    cluster.create_sandbox("slow", otp.supervisor([otp.child(Log, 22)]), node="beta")  # prolongs the drain

    async def program(client):
        log = otp.supervisor([otp.child(Log, 20, name="Log")])
        starting = asyncio.ensure_future(client.create_sandbox("log", log, node="alpha"))
        await asyncio.sleep(1)
        await client.sandbox("relay").cast("Relay", "old")
        await asyncio.sleep(0.1)
        restart = asyncio.ensure_future(client.restart_group("all"))
        await asyncio.sleep(8)  # until it terminates
        drain = [asyncio.ensure_future(client.drain("beta"))] if moves else []
        await restart
        await client.sandbox("relay").get_state("Relay")  # finds its address
        await client.sandbox("relay").cast("Relay", "new")
        await asyncio.gather(starting, *drain)
        await asyncio.sleep(2)

    cluster.run(program(cluster.awaited()))
    outcome = cluster.sandbox("log").get_state("Log"), dropped(cluster)
    assert outcome == ((["new"], 1) if moves else (["old", "new"], 0))


class Book:
    def __init__(self):
        self.entries = []

    def add(self, entry):
        self.entries.append(entry)
        return entry

    def send_later(self, other, seconds):
        from distributed import get_client

        other.add(get_client().submit(time.sleep, seconds))
        other.add("next")

    def send_never(self, other):
        from distributed import get_client

        other.add(get_client().submit(int, resources={"missing": 1}))
        other.add("next")


@pytest.mark.slow
def test_calls_that_wait_for_a_dask_future_are_sent_or_counted():
    with sl.Cluster(nodes=2) as cluster:
        book = cluster.actor(Book, name="book")
        writer = cluster.actor(Book, name="writer")
        writer.send_later(book, 0.5).result()
        cluster.sandbox("writer").migrate()
        assert (book.entries, dropped(cluster)) == ([None, "next"], 0)
        writer.send_never(book).result()
        cluster.sandbox("writer").restart()
        assert (book.entries, dropped(cluster)) == ([None, "next"], 2)


class Guest(Book):
    def __init__(self, host, path):
        super().__init__()
        self.host = host
        self.path = path

    def __actor_stop__(self):
        self.path.write_text(self.host.add("bye").result())


@pytest.mark.slow
@pytest.mark.parametrize("keeps", [False, True])
def test_a_stop_hook_gets_its_reply_when_a_local_manager_closes(tmp_path, keeps):
    state_dir = tmp_path / "state" if keeps else None
    with sl.LocalSandboxManager(state_dir) as manager:
        host = manager.actor(Book, name="book")
        for name in ("first", "second"):
            host = manager.actor(Guest, host, tmp_path / name, name=name)
    assert (tmp_path / "first").read_text() == (tmp_path / "second").read_text() == "bye"
    if keeps:
        with sl.LocalSandboxManager(state_dir) as manager:
            assert manager.actor("book").entries == manager.actor("first").entries == ["bye"]
            manager.destroy_sandbox("second")
