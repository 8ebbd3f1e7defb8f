"""Large states on a real cluster do not make leases expire, and survive the loss of their node."""

import itertools
import os
import zlib

import pytest

import superlearner as sl
from superlearner._util.os_compat.signals import send_signal
from superlearner._util.signal_numbers import SIGKILL
from superlearner.cluster.local.launch import stop_daemon
from superlearner.cluster.storage.connection_file import find_connection
from superlearner.otp import GenServer, Reply, child

pytestmark = pytest.mark.slow
#: Events of a node that did not respond in time, or was replaced.
TROUBLE = {"node_lost", "node_fenced", "node_down", "sandbox_lost", "checkpoint_failed", "checkpoint_refused"}


class Large(GenServer):
    """Has `size` megabytes in one piece, or as many small objects, and counts its calls."""

    def init(self, kind, size):
        content = os.urandom(2**20) * size if kind == "bytes" else {n: (n, str(n)) for n in range(size)}
        return {"content": content, "calls": 0}

    def handle_call(self, request, sender, state):
        if request == "sum":
            content = state["content"]
            return Reply(zlib.crc32(content if type(content) is bytes else repr(content).encode()), state)
        return Reply(state["calls"] + 1, {**state, "calls": state["calls"] + 1})


@pytest.mark.full
@pytest.mark.parametrize(("kind", "size"), [("bytes", 300), ("objects", 10**6)])
def test_large_state_keeps_lease_and_survives_its_node(cluster, fresh, kind, size):
    shop = cluster.create_sandbox(fresh, child(Large, kind, size, name="shop"), start_timeout=120)
    calls, before = itertools.count(1), cluster.events()[-1].seq
    while not cluster.events(kind="checkpoint_stored", sandbox=fresh):
        assert shop.call("shop", "count", timeout=60) == next(calls)
    content = shop.call("shop", "sum", timeout=60)
    counted = shop.call("shop", "count", timeout=60)
    assert len(shop.checkpoint()["nodes"]) == 3
    assert not [event for event in cluster.events(since=before) if event.kind in TROUBLE]
    node = shop.info().node
    send_signal(next(one.pid for one in cluster.nodes() if one.name == node), SIGKILL)
    assert shop.call("shop", "count", timeout=60, idempotent=True) == counted + 1
    assert shop.call("shop", "sum", timeout=60, idempotent=True) == content


@pytest.mark.full
def test_stop_for_restart_waits_for_large_states(monkeypatch, tmp_path):
    monkeypatch.setenv("SUPERLEARNER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("SUPERLEARNER_RUNTIME_DIR", str(tmp_path))
    cluster = sl.connect(nodes=2)
    try:
        cluster.create_sandbox("large", child(Large, "bytes", 300, name="shop"), start_timeout=120)
        counted = [cluster.call("large/shop", "count", timeout=60) for _ in range(5)][-1]
        content = cluster.call("large/shop", "sum", timeout=60)
        cluster.close()
        stop_daemon(find_connection(), keep=True)
        cluster = sl.connect(nodes=2)
        assert cluster.call("large/shop", "count", timeout=60) == counted + 1
        assert cluster.call("large/shop", "sum", timeout=60) == content
    finally:
        cluster.close()
        stop_daemon(find_connection())
