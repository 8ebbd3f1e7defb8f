"""An unnamed actor finishes its calls, lives while its creator holds it, and is always destroyed afterwards."""

import copy
import time
from concurrent.futures import ThreadPoolExecutor

import dask.config
import pytest

import superlearner as sl
from superlearner.cluster.client.actors import owner as actor_owner
from tests.support.cluster.cluster_kit import awaiting

pytestmark = pytest.mark.slow


class Writer:
    n = 0

    def write(self, path, after=None):
        time.sleep(0.02)
        while after is not None and not after.exists():
            time.sleep(0.01)
        path.touch()

    def add(self):
        self.n += 1
        return self.n


class Parent:
    def __init__(self, address, security):
        self.where, self.children = (address, security), {}
        self.create("first")

    def create(self, key):
        with sl.connect(self.where[0], security=self.where[1]) as cluster, ThreadPoolExecutor() as pool:
            self.children[key] = pool.submit(cluster.actor, Writer, durable=True).result()
        return self.children[key]

    def export(self, folder, after):
        writer = sl.connect(self.where[0], security=self.where[1]).actor(Writer)
        for number in range(10):
            writer.write(folder / f"{number}.part", after)
        return writer._sandbox

    def add(self, child=None):
        return (child or self.children["first"]).add().result(20)

    def drop(self, key):
        del self.children[key]


@pytest.fixture(scope="module")
def cluster():
    with sl.Cluster(nodes=3) as running:
        yield running


def connect(cluster):
    return sl.connect(cluster.address, security=cluster.security)


def wait_until_destroyed(cluster, id):
    with awaiting(cluster, "sandbox_destroyed", timeout=40, sandbox=id) as destroyed:
        if id in {box.id for box in cluster.sandboxes()}:
            destroyed()


def send(writer, folder, after=None):
    for number in range(10):
        writer.write(folder / f"{number}.part", after)
    return writer._sandbox


def parts(folder):
    return len(list(folder.glob("*.part")))


@pytest.mark.parametrize("durable", [False, True])
def test_sent_calls_complete_after_the_proxy_is_dropped(cluster, tmp_path, durable):
    wait_until_destroyed(cluster, send(cluster.actor(Writer, durable=durable), tmp_path))
    assert parts(tmp_path) == 10


@pytest.mark.full
def test_copied_proxy_reports_why_its_actor_is_gone(cluster, tmp_path):
    writer = cluster.actor(Writer)
    copied = copy.copy(writer)
    first = copied.add()
    id = send(copied, tmp_path)
    first.result()
    del writer
    wait_until_destroyed(cluster, id)
    assert parts(tmp_path) == 10
    with pytest.raises(sl.NoSandbox, match=r"its creator dropped its proxy.*give the actor a name"):
        copied.add().result()


@pytest.mark.parametrize("name", [None, "writer"])
def test_closing_waits_for_sent_calls(cluster, tmp_path, name):
    with connect(cluster) as client:
        send(client.actor(Writer, name=name), tmp_path)
    assert parts(tmp_path) == 10


@pytest.mark.full
def test_long_calls_complete_after_the_creator_has_closed(cluster, tmp_path, monkeypatch, caplog):
    monkeypatch.setattr(actor_owner, "CLOSE_TIMEOUT", 0.5)
    with connect(cluster) as client:
        id = send(client.actor(Writer, durable=False), tmp_path, after=tmp_path / "go")
    assert "10 actor calls unfinished" in caplog.text
    (tmp_path / "go").touch()
    wait_until_destroyed(cluster, id)
    assert parts(tmp_path) == 10


@pytest.mark.full
def test_all_actors_of_a_client_that_vanishes_are_destroyed():
    with (
        dask.config.set({"superlearner.connect-timeout": 3}),
        sl.Cluster(nodes=1) as cluster,
        connect(cluster) as client,
    ):
        writers = [client.actor(Writer) for _ in range(2)]
        client.run(client._session.transport.close())
        for writer in writers:
            wait_until_destroyed(cluster, writer._sandbox)
        with pytest.raises(sl.NoSandbox, match="exited or lost its connection"):
            cluster.actor(writers[1]._sandbox)


def test_children_live_exactly_as_long_as_their_parent_holds_them(cluster, fresh):
    parent = cluster.actor(Parent, cluster.address, cluster.security, name=fresh, durable=True)
    first, second = parent.children["first"], parent.create("second").result()
    cluster.migrate_sandbox(fresh)
    assert parent.add().result() == 1
    cluster.chaos.kill_sandbox(fresh)
    assert parent.add().result() == 2
    cluster.chaos.kill_scheduler()
    parent.drop("second").result()
    wait_until_destroyed(cluster, second._sandbox)  # so the collector has looked at both
    assert parent.add().result() == 3
    with pytest.raises(sl.NoSandbox, match=f"its creator '{fresh}' no longer held"):
        parent.add(second).result()
    cluster.destroy_sandbox(fresh)
    wait_until_destroyed(cluster, first._sandbox)
    with pytest.raises(sl.NoSandbox, match=f"its creator '{fresh}' was destroyed"):
        first.add().result()


def test_after_a_crash_the_parent_holds_the_children_of_its_checkpoint(cluster, fresh):
    manual = sl.Checkpoint(every=None)
    parent = cluster.actor(Parent, cluster.address, cluster.security, name=fresh, checkpoint=manual)
    cluster.sandbox(fresh).checkpoint()
    first, unsaved = parent.children["first"], parent.create("unsaved").result()
    cluster.chaos.kill_sandbox(fresh)
    wait_until_destroyed(cluster, unsaved._sandbox)
    assert parent.add().result() == 1
    parent.drop("first").result()
    wait_until_destroyed(cluster, first._sandbox)
    cluster.chaos.kill_sandbox(fresh)
    assert parent.children == {}  # no dangling proxy is restored


@pytest.mark.full
@pytest.mark.parametrize("migrate", [False, True])
def test_calls_that_an_actor_sent_to_a_temporary_child_complete(cluster, tmp_path, migrate):
    parent = cluster.actor(Parent, cluster.address, cluster.security)
    id = parent.export(tmp_path, tmp_path / "go").result()
    if migrate:
        cluster.migrate_sandbox(parent._sandbox)
    (tmp_path / "go").touch()
    wait_until_destroyed(cluster, id)
    assert parts(tmp_path) == 10
