"""The calls that a client queues behind those in flight to a durable actor keep their order, and always end."""

import asyncio
import time
from pathlib import Path
from unittest import mock

import pytest
from distributed import Client
from hypothesis import given
from hypothesis import strategies as st

import superlearner as sl
from superlearner.cluster.client.actors import call_slots, owner
from superlearner.cluster.client.actors.call_slots import MAX_DURABLE_CALLS, RESERVED_SLOTS, CallSlots
from superlearner.errors import ClusterClosed
from tests.support.pace import scaled

MANY = 3 * MAX_DURABLE_CALLS


@pytest.fixture
def slots(monkeypatch):
    monkeypatch.setattr(call_slots, "MAX_DURABLE_CALLS", 2)
    return CallSlots()


def test_a_new_call_does_not_overtake_one_that_has_just_got_its_slot(slots):
    async def scenario():
        assert [slots.take() for _ in range(3)] == [True, True, False]
        granted = slots.wait()
        slots.release()
        slots.release()
        await asyncio.sleep(0)  # the caller's thread can get a call in between two callbacks
        assert (granted.done(), slots.take()) == (True, False)
        second = slots.wait()
        slots.resume(granted)
        assert second.done()

    asyncio.run(scenario())


@pytest.mark.parametrize("has_its_slot", [False, True])
def test_a_cancelled_task_keeps_no_slot(slots, has_its_slot):
    async def scenario():
        assert (slots.take(), slots.take()) == (True, True)
        task = asyncio.create_task(slots.acquire())
        await asyncio.sleep(0)
        steps = [slots.release, task.cancel] if has_its_slot else [task.cancel, slots.release]
        for step in steps:
            step()
        await asyncio.wait([task])
        assert (task.cancelled(), slots.take(), slots.take()) == (True, True, False)

    asyncio.run(scenario())


def test_entities_that_keep_their_slots_leave_some_for_the_others():
    slots = CallSlots()
    taken = [sum(slots.take(entity) for _ in range(MANY)) for entity in range(RESERVED_SLOTS)]
    assert taken[:3] == [100, 34, 11]
    assert min(taken) == 1
    assert sum(taken) <= MAX_DURABLE_CALLS


@given(
    st.lists(
        st.tuples(st.sampled_from(["call", "call", "end", "cancel", "run"]), st.integers(0, 3)), max_size=80
    )
)
def test_each_entity_keeps_its_order_and_no_slot_is_lost(steps):
    async def scenario():
        slots = CallSlots()
        tasks = []
        in_flight = []
        sent = {entity: [] for entity in (None, 1, 2, 3)}

        async def call(entity, number):
            await slots.acquire(entity)
            in_flight.append(entity)
            sent[entity].append(number)
            assert len(in_flight) <= 5

        for number, (step, choice) in enumerate(steps):
            if step == "call":
                tasks += [asyncio.create_task(call(choice or None, (number, n))) for n in range(2)]
            elif step == "end" and in_flight:
                slots.release(in_flight.pop(choice % len(in_flight)))
            elif step == "cancel" and tasks:
                tasks[-1 - choice % len(tasks)].cancel()
            else:
                await asyncio.sleep(0)
        for _ in range(3 * len(tasks)):
            await asyncio.sleep(0)
            if in_flight:
                slots.release(in_flight.pop())
        assert all(task.cancelled() or task.result() is None for task in tasks)
        assert all(numbers == sorted(numbers) for numbers in sent.values())
        assert [slots.take() for _ in range(6)] == [True] * 5 + [False]

    with mock.patch.multiple(call_slots, MAX_DURABLE_CALLS=5, RESERVED_SLOTS=2):
        asyncio.run(scenario())


class Line:
    def __init__(self):
        self.items = []

    def add(self, item):
        self.items.append(item)

    def wait_for(self, gate):
        while not Path(gate).exists():
            time.sleep(0.01)


@pytest.fixture
def gate(tmp_path):
    path = tmp_path / "gate"
    yield path
    path.touch()


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["none", "kill", "migrate"])
def test_queued_calls_run_once_and_before_a_later_read(cluster, fresh, gate, fault):
    line = cluster.actor(Line, name=fresh)
    line.wait_for(gate)
    calls = [line.add(number) for number in range(MANY)]
    if fault == "kill":
        cluster.chaos.kill_sandbox(fresh)
    gate.touch()
    if fault == "migrate":
        cluster.sandbox(fresh).migrate()
    assert line.items == list(range(MANY))
    assert [call.result() for call in calls] == [None] * MANY


@pytest.mark.slow
def test_a_call_with_a_dask_future_keeps_its_place_among_queued_calls(cluster, fresh, gate):
    line = cluster.actor(Line, name=fresh)
    with Client(cluster.address, security=cluster.security, set_as_default=False) as client:
        middle = client.submit(abs, MANY // 2)
        middle.result()
        line.wait_for(gate)
        for number in range(MANY):
            line.add(middle if number == MANY // 2 else number)
        gate.touch()
        assert line.items == list(range(MANY))


@pytest.mark.slow
def test_cancelled_calls_never_run_and_give_back_their_slots(cluster, fresh, gate):
    line = cluster.actor(Line, name=fresh)
    line.wait_for(gate)
    calls = [line.add(number) for number in range(MANY)]
    assert all(call.cancel() for call in calls[MAX_DURABLE_CALLS - 5 :])
    gate.touch()
    line.add("last").result(scaled(30))
    assert line.items == [*range(MAX_DURABLE_CALLS - 5), "last"]


@pytest.mark.slow
def test_closing_fails_the_queued_calls(cluster, fresh, gate, monkeypatch, caplog):
    monkeypatch.setattr(owner, "CLOSE_TIMEOUT", 0.2)
    with sl.connect(cluster.address, security=cluster.security) as own:
        line = own.actor(Line, name=fresh)
        calls = [line.wait_for(gate), *(line.add(number) for number in range(20 * MANY))]
    assert f"{len(calls)} actor calls unfinished" in caplog.text
    errors = [call.exception(0) for call in calls]
    assert set(map(type, errors[MAX_DURABLE_CALLS:])) == {ClusterClosed}
    gate.touch()
    assert len(cluster.actor(fresh).items) < MAX_DURABLE_CALLS
