"""A retry never repeats a request that the sandbox has forgotten, and is not refused without cause."""

import pickle

import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.durability.request_ids import MAX_SENDERS, RequestMemory
from superlearner.core.durability.stamps import CONNECTIONS_PER_ERA, MAX_CLIENTS, Horizon, Stamps


def send(memory, id, stamp, now=0.0, *, retry=False):
    verdict = memory.classify(id, b"charge", now, stamp, retry=retry)
    if verdict == "new":
        memory.complete(id, 0, b"done", now)
    return verdict


def restored(memory, now=0.0):
    requests, stamps = pickle.loads(pickle.dumps((memory.snapshot(now), memory.snapshot_stamps())))
    memory = RequestMemory(limit=2, age=60.0)
    memory.restore(requests, now)
    if stamps:
        memory.restore_stamps(stamps)
    return memory


@given(
    st.lists(st.tuples(st.sampled_from(["call", "call", "retry", "sleep", "fail over"]), st.integers(0, 14)))
)
def test_retry_of_a_delivered_call_is_never_executed(steps):
    memory = RequestMemory(limit=2, age=60.0)
    clients = [Stamps(name) for name in (b"ann", b"bob", b"cleo")]
    calls = []
    now = 0.0
    epoch = 1
    for step, choice in steps:
        if step == "call":
            calls.append((f"order-{choice % 5}", clients[choice % 3].issue(epoch)))
            assert send(memory, *calls[-1], now) != "expired"
        elif step == "retry" and calls:
            assert send(memory, *calls[choice % len(calls)], now, retry=True) != "new"
        elif step == "sleep":
            now += 10 * choice
        else:
            memory = restored(memory, now)
            epoch += 1
    assert all(send(memory, *call, now + 61, retry=True) == "expired" for call in calls)


def test_all_senders_of_one_id_are_refused_once_it_is_forgotten():
    memory = RequestMemory(limit=2, age=60.0)
    stamps = [Stamps(number.to_bytes(8)).issue(1) for number in range(MAX_SENDERS + 2)]
    for stamp in stamps:
        send(memory, "order", stamp)
    memory = restored(memory)
    assert {send(memory, "order", stamp, 61.0, retry=True) for stamp in stamps} == {"expired"}


def test_duplicate_from_another_client_expires_nothing():
    memory = RequestMemory(limit=2, age=60.0)
    ann = Stamps(b"ann")
    lost = ann.issue(1)
    send(memory, "order", ann.issue(1))
    send(memory, "order", Stamps(b"bob").issue(1))
    assert send(restored(memory), "lost", lost, retry=True) == "new"


@pytest.mark.parametrize("others", [3, 2 * MAX_CLIENTS])
def test_interrupted_call_is_retried_once_however_many_overtook_it(others):
    memory = RequestMemory(limit=2, age=60.0)
    ann = Stamps(b"ann")
    slow = ann.issue(1)
    memory.classify("slow", b"charge", 0.0, slow)
    send(memory, "quick", ann.issue(1))
    for number in range(others):
        send(memory, str(number), Stamps(number.to_bytes(8)).issue(2))
    memory = restored(memory)
    assert send(memory, "slow", slow, retry=True) == "new"
    assert send(restored(memory), "slow", slow, 61.0, retry=True) == "expired"


def test_only_a_request_in_flight_can_be_withdrawn():
    memory = RequestMemory(limit=2, age=60.0)
    stamp = Stamps(b"ann").issue(1)
    send(memory, "order", stamp)
    memory.withdraw("order")
    assert send(memory, "order", stamp, 61.0, retry=True) == "expired"


def test_retry_of_a_lost_call_is_executed_however_busy_the_sandbox():
    memory = RequestMemory(limit=2, age=60.0)
    idle = Stamps(b"idle")
    busy = Stamps(b"busy")
    send(memory, "earlier", idle.issue(1))
    lost = idle.issue(1)
    for number in range(2000):
        send(memory, str(number), busy.issue(1))
    assert send(restored(memory), "lost", lost, retry=True) == "new"


def test_horizon_is_bounded_and_covers_only_the_past():
    horizon = Horizon()
    forgotten = []
    for number in range(4 * MAX_CLIENTS):
        client = Stamps(number.to_bytes(8))
        client.era = number // CONNECTIONS_PER_ERA
        forgotten.append(client.issue(1))
        assert forgotten[-1] not in horizon
        horizon.add(forgotten[-1])
    floor, highest = horizon.snapshot()
    assert len(highest) <= MAX_CLIENTS
    assert all(stamp in Horizon(floor, highest) for stamp in forgotten)
    assert Stamps(b"restart").issue(2) not in horizon  # a new control plane counts from zero


def test_clients_of_the_newest_era_are_all_kept():
    horizon = Horizon()
    for number in range(MAX_CLIENTS + 2):
        stamp = Stamps(number.to_bytes(8)).issue(1)
        assert stamp not in horizon
        horizon.add(stamp)
        horizon.add(stamp)
