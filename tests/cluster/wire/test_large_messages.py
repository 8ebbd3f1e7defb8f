"""Large arguments and results: as shared memory on one machine, in chunks over TLS and through the relay."""

import asyncio
import fcntl
import os
import pickle
import resource
import stat
import subprocess
import sys
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from unittest import mock

import dask
import numpy as np
import psutil
import pytest
from distributed.core import Server

import superlearner as sl
from superlearner.cluster.wire import faulty
from superlearner.cluster.wire.channel import Channel, ServedChannel
from superlearner.cluster.wire.chunks import CHUNK, WINDOW
from superlearner.errors import MessageTooLarge, NoConnection, ReplyEvicted
from superlearner.otp import GenServer, Reply, child
from superlearner.sandbox.payloads import payload
from superlearner.sandbox.payloads import shared_memory as memfd
from superlearner.sandbox.payloads.blob import Blob
from superlearner.sandbox.payloads.parcel import Parcel
from superlearner.testing import VirtualCluster
from tests.support.cluster.cluster_kit import run

MIB = 2**20


@dataclass
class Batch:
    rows: np.ndarray


class Store:
    def __init__(self):
        self.kept, self.files = None, []

    def echo(self, value):
        return value

    def double(self, array):
        array *= 2
        self.kept = array
        return array

    async def relay(self, other, value):
        return await other.echo(value)

    def zeros(self, size):
        return np.zeros(size, np.uint8)

    def nap(self, seconds):
        time.sleep(seconds)

    def size(self, value):
        return len(value)

    def use_up_files(self):
        with suppress(OSError):
            while True:
                self.files.append(os.dup(1))

    def close_files(self):
        while self.files:
            os.close(self.files.pop())


class Blobs(GenServer):
    def init(self):
        return 0

    def handle_call(self, request, sender, state):
        return Reply(state, state) if request == "count" else Reply(bytes(request), state + 1)


def shared_memory(pid):
    """Return the descriptors of messages that a process has open."""
    found = []
    for link in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(OSError):
            if "superlearner-message" in str(link.readlink()):
                found.append(link)
    return found


@pytest.fixture(params=["unix socket", "tls", "relay"])
def client(request, cluster):
    if request.param == "tls":
        request.getfixturevalue("no_unix_socket")
    with (
        dask.config.set({"superlearner.relay": "always" if request.param == "relay" else "never"}),
        sl.connect(cluster.address, security=cluster.security) as connected,
    ):
        yield connected


@pytest.mark.slow_after(1)
def test_arguments_are_copies_and_results_are_writable(client):
    store, array = client.actor(Store), np.arange(5 * 2**17, dtype=float)
    expected = 2 * array
    future = store.double(array)
    array[:] = -1
    result = future.result()
    assert np.array_equal(result, expected)
    result += 1
    assert np.array_equal(store.kept, expected)
    assert future.result() is result


@pytest.mark.slow
@pytest.mark.full_after(1)
def test_large_values_of_every_kind_arrive_in_order(client):
    store, matrix = client.actor(Store), np.random.default_rng(0).random((1000, 700))
    values = [os.urandom(3 * MIB), "é" * MIB, 1, bytearray(MIB), list(range(10**5)), b"\x95" * MIB]
    futures = [store.echo(value) for value in values]
    assert [future.result() for future in futures] == values
    arrays = [matrix, matrix.T, matrix[::2], matrix[:15], matrix[:15].T, matrix[0]]
    assert all(map(np.array_equal, store.echo(arrays).result(), arrays, strict=False))
    rows, function = store.echo((Batch(matrix), lambda: 7)).result()
    assert (np.array_equal(rows.rows, matrix), rows.rows.flags.writeable, function()) == (True, True, 7)
    store.double(matrix), store.double(np.ones(1))
    assert store.kept == 2


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize("node", ["alpha", "beta"])
@pytest.mark.parametrize("durable", [False, True])
def test_actors_send_each_other_large_messages(cluster, node, durable):
    one, other = cluster.actor(Store, node="alpha"), cluster.actor(Store, node=node, durable=durable)
    array = np.arange(2**20)
    assert np.array_equal(one.relay(other, array).result(), array)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("scheme", ["tcp", "faulty"])
def test_only_messages_to_the_same_sandbox_wait_for_a_large_one(scheme):
    arrived = []

    async def accept(comm):
        served = ServedChannel(comm)

        def handle(message):
            arrived.append(message[0])
            served.answer(message[1], 0, message[3])

        await served.serve(handle)

    async def work():
        faulty.register()
        async with Server({"echo": accept}) as server:
            await server.listen(f"{scheme}://127.0.0.1:0")
            ours = await Channel.open(server.address, "echo", {}, timeout=5)
            data = os.urandom(2 * WINDOW * CHUNK)
            requests = [
                ("large", "a", data),
                ("behind", "a", 1),
                ("medium", "b", data[:MIB]),
                ("small", "c", 2),
            ]
            replies = await asyncio.gather(
                *(ours.request(verb, to, payload.dumps_message(value, "it")) for verb, to, value in requests)
            )
            assert [payload.loads(body) for _, body in replies] == [value for *_, value in requests]
            await ours.close()

    run(work())
    assert arrived == ["small", "medium", "large", "behind"]


@pytest.mark.slow
@pytest.mark.full
def test_200_mib_need_two_copies_per_process_and_none_in_the_node(cluster, fresh):
    def peak(pid):
        return 1024 * int(Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[0])

    store, array = cluster.actor(Store, name=fresh, durable=False), np.ones(25 * MIB)
    info = cluster.sandbox(fresh).info()
    node = next(node.pid for node in cluster.nodes() if node.name == info.node)
    before = {pid: peak(pid) for pid in (info.pid, node)}
    assert store.echo(array).result().sum() == len(array)
    # And the reply's shared memory, which it does not map.
    assert peak(info.pid) - before[info.pid] < 300 * MIB
    assert peak(node) - before[node] < 20 * MIB


@pytest.mark.slow
def test_shared_memory_is_private_sealed_and_released(cluster, fresh):
    store = cluster.actor(Store, name=fresh)
    before = set(shared_memory("self"))
    future = store.zeros(MIB)
    future.exception()
    (file,) = set(shared_memory("self")) - before
    assert (stat.S_IMODE(file.stat().st_mode), file.stat().st_nlink) == (0o600, 0)
    with pytest.raises(PermissionError), file.open("r+b", buffering=0) as opened:
        opened.write(b"x")
    kept = [future.result(), store.zeros(8 * MIB).result()]
    store.echo(None).result()
    pids = [cluster.sandbox(fresh).info().pid, *(node.pid for node in cluster.nodes())]
    deadline = time.monotonic() + 20
    while any(map(shared_memory, pids)):  # a thread closes a large one
        assert time.monotonic() < deadline, "Shared memory was not released."
        time.sleep(0.01)
    assert len(shared_memory("self")) <= len(before) + 1  # a thread closes a large one
    assert not any(array.any() for array in kept)


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize("limits", [{"open_files": 64}, {"disk": MIB}], ids=["open files", "disk"])
def test_large_messages_work_within_a_sandboxs_limits(cluster, limits):
    store = cluster.actor(Store, resources=sl.Resources(**limits), durable=False)
    futures = [store.echo(np.full(2**18, n)) for n in range(40)]
    assert [future.result()[-1] for future in futures] == [*range(40)]


@pytest.mark.slow
def test_an_actor_without_a_free_descriptor_takes_and_returns_large_values(cluster):
    store = cluster.actor(Store, resources=sl.Resources(open_files=64), checkpoint=sl.Checkpoint(every=None))
    store.use_up_files().result()
    futures = [store.echo(np.full(2**15, n)) for n in range(40)]
    assert [future.result()[-1] for future in futures] == [*range(40)]


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize("descriptors", [True, False])
def test_300_mb_arrive_in_both_directions(cluster, descriptors):
    store = cluster.actor(Store, resources=sl.Resources(open_files=64), checkpoint=sl.Checkpoint(every=None))
    if not descriptors:
        store.use_up_files().result()
    assert store.size(np.zeros(300_000_000, np.uint8)).result() == 300_000_000
    assert len(store.zeros(300_000_000).result()) == 300_000_000


@pytest.mark.slow
def test_a_client_without_a_free_descriptor_gets_every_durable_reply(cluster):
    store = cluster.actor(Store, durable=True)
    store.echo(None).result()
    here = Store()
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (256, before[1]))
    try:
        here.use_up_files()
        futures = [store.zeros(200_000 + n) for n in range(100)]
        assert [len(future.result()) - 200_000 for future in futures] == [*range(100)]
    finally:
        here.close_files()
        resource.setrlimit(resource.RLIMIT_NOFILE, before)


STOPS_ITSELF = """
import os, pickle, signal, sys, time
import superlearner as sl
address, security, name = pickle.load(sys.stdin.buffer)
store = sl.connect(address, security=security).actor(name)
store.nap(0).result()
calls = [store.nap(1), *(store.zeros(200_000) for _ in range(400))]
time.sleep(0.5)
os.kill(os.getpid(), signal.SIGSTOP)
"""


@pytest.mark.slow
@pytest.mark.full
def test_a_stopped_client_does_not_hold_up_large_replies_to_others(cluster, fresh):
    """Linux limits the descriptors that a user has in transit, unless that is root."""
    first, second = (
        cluster.actor(Store, name=fresh, node="alpha", durable=False),
        cluster.actor(Store, node="alpha", durable=False),
    )
    with subprocess.Popen([sys.executable, "-c", STOPS_ITSELF], stdin=subprocess.PIPE) as stopped:
        try:
            stopped.stdin.write(pickle.dumps((cluster.address, cluster.security, fresh)))
            stopped.stdin.close()
            assert (
                os.waitid(os.P_PID, stopped.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT).si_code
                == os.CLD_STOPPED
            )
            assert [len(store.zeros(MIB).result(20)) for store in (first, second)] == [MIB, MIB]
        finally:
            stopped.kill()


def test_a_python_without_memfd_create_shares_memory_too(monkeypatch):
    for module, name in [(os, "memfd_create"), (fcntl, "F_ADD_SEALS"), (fcntl, "F_GET_SEALS")]:
        monkeypatch.delattr(module, name, raising=False)  # as conda-forge builds it
    sent = payload.dumps_message(bytes(MIB), "it")
    assert Blob.adopt(os.dup(sent.blob.fd)).size == len(sent)


@pytest.mark.slow
@pytest.mark.parametrize("count", [1, 2, 7])
def test_an_array_keeps_no_other_array_of_its_message_in_memory(count):
    kept = payload.loads(payload.dumps_message([np.full(3 * MIB, n, np.uint8) for n in range(count)], "it"))[
        -1
    ]
    assert set(kept[::4096]) == {count - 1}
    (mapping,) = (
        region
        for region in psutil.Process().memory_maps(grouped=False)
        for start, end in [(int(bound, 16) for bound in region.addr.split("-"))]
        if start <= kept.ctypes.data < end
    )
    assert ("superlearner-message" in mapping.path) == (count == 1)


@pytest.mark.slow
@pytest.mark.parametrize("client", ["unix socket", "tls"], indirect=True)
def test_an_error_while_a_reply_is_received_reaches_the_caller(client, monkeypatch):
    store = client.actor(Store, durable=True)
    with monkeypatch.context() as patch:
        patch.setattr(Parcel, "from_header", mock.Mock(side_effect=MemoryError))
        with pytest.raises(NoConnection, match="could not handle a message: MemoryError") as raised:
            store.zeros(MIB).result(20)
    assert isinstance(raised.value.__cause__, MemoryError)
    assert len(store.zeros(MIB).result(20)) == MIB


def test_a_message_above_the_default_limit_is_refused_without_a_copy(cluster):
    store, untouched = cluster.actor(Store), np.empty(3 * 2**30, np.uint8)
    memory = psutil.Process().memory_info().rss
    with pytest.raises(
        MessageTooLarge, match=r"3,072\.0 MiB exceeds the limit of 2,048\.0 MiB.*nothing was done"
    ):
        store.echo({"weights": untouched})
    assert psutil.Process().memory_info().rss < memory + 100 * MIB


@pytest.mark.parametrize("shared", [True, False])
def test_a_simulated_cluster_carries_large_messages(shared, monkeypatch):
    if not shared:  # as in Pyodide
        monkeypatch.setattr(memfd, "create", mock.Mock(side_effect=OSError))
    with VirtualCluster(nodes=2) as cluster:
        one, other = cluster.actor(Store, node="alpha"), cluster.actor(Store, node="beta", durable=True)
        array = np.arange(2**15)
        result = one.relay(other, array).result()
        assert (np.array_equal(result, array), result.flags.writeable) == (True, True)


# -- Stored replies ------------------------------------------------------------------------------------


def test_retrying_an_evicted_reply_raises_and_does_not_execute_again():
    with dask.config.set({"superlearner.request-ids.reply-bytes": MIB}), VirtualCluster(nodes=2) as cluster:
        blobs = cluster.create_sandbox("blobs", child(Blobs, name="blobs"))
        sizes = {"small": 10, "old": 600_000, "new": 600_000, "huge": 2 * MIB}
        for id, size in sizes.items():
            assert blobs.call("blobs", size, request_id=id) == bytes(size)
        blobs.migrate()
        for id in ("small", "new"):
            assert blobs.call("blobs", sizes[id], request_id=id) == bytes(sizes[id])
        for id in ("old", "huge"):
            with pytest.raises(ReplyEvicted, match="not executed again"):
                blobs.call("blobs", sizes[id], request_id=id)
        assert blobs.call("blobs", "count") == 4


def test_acknowledged_replies_leave_the_checkpoint():
    with VirtualCluster(nodes=2) as cluster:
        store = cluster.actor(Store, name="store", durable=True)
        for size in (
            10_000,
            10_000,
            10_000,
            MIB,
        ):  # the next call acknowledges; a command, if the reply is large
            store.zeros(size).result()
        cluster.sleep(0.1)
        size = cluster.sandbox("store").checkpoint()["size"]
        assert size < 10_000
        for _ in range(30):
            store.zeros(1).result()
        assert cluster.sandbox("store").checkpoint()["size"] < size + 200, "their ids leave it too"


@pytest.fixture
def own_cluster():
    with sl.Cluster(nodes=3) as started:
        yield started


@pytest.mark.slow
def test_durable_calls_with_large_replies_survive_a_killed_node(own_cluster, fresh):
    cluster = own_cluster

    class Weights:
        def __init__(self):
            self.values = np.zeros(2**19)

        def step(self, gradient):
            self.values += gradient
            return self.values

    weights = cluster.actor(Weights, name=fresh, durable=True)
    node = cluster.sandbox(fresh).info().node
    futures = [weights.step(np.ones(2**19)) for _ in range(12)]
    futures[0].result()
    cluster.chaos.kill_node(node)
    assert sorted(future.result(60)[-1] for future in futures) == [*range(1, 13)]
    assert set(weights.values) == {12}
