"""A chosen request id outlasts its reply: for its whole time, in little memory, and at a small cost per checkpoint."""

import pickle
import tracemalloc

from hypothesis import example, given
from hypothesis import strategies as st

from superlearner.core.durability import used_ids
from superlearner.core.durability.request_ids import RequestMemory
from superlearner.core.durability.used_ids import TAIL, UsedIds

AGE = 100


def digest(name):
    return str(name).encode().ljust(16)


def restored(used, store, then, now):
    used.seal(store)
    copy = UsedIds(age=AGE)
    copy.restore(pickle.loads(pickle.dumps(used.snapshot(then))), store, now)
    return copy


STEPS = st.tuples(st.sampled_from(["add", "wait", "seal", "restore", "lose segments"]), st.integers(1, 200))


@given(st.lists(STEPS, max_size=25))
@example([("add", 200), ("seal", 1), ("wait", 200), ("add", 200), ("restore", 1), ("add", 5), ("restore", 2)])
@example(
    [
        ("add", 200),
        ("wait", 200),
        ("add", 200),
        ("seal", 1),
        ("wait", 200),
        ("lose segments", 1),
        ("restore", 1),
    ]
)
def test_an_id_is_found_for_exactly_its_time_whatever_is_saved_and_restored(steps):
    used, store, added = UsedIds(age=AGE), {}, {}
    running = offset = 0
    for step, amount in steps:
        if step == "add":
            for number in range(len(added), len(added) + amount):
                used.add(f"id {number}", digest(number), running + offset)
                added[number] = running
        elif step == "wait":
            running += amount // 3
            used.room(running + offset)
        elif step == "restore":
            used = restored(used, store, running + offset, running + 1000 * amount)
            offset = 1000 * amount
        else:
            store = {id: store[id] for id in used.segments} if step == "seal" else {}
            used.seal(store)
    for number, at in added.items():
        assert used.find(f"id {number}", running + offset) == (
            digest(number) if running <= at + AGE else None
        )


def test_an_id_can_be_used_again_before_its_old_entry_is_swept():
    used = UsedIds(age=AGE)
    used.add("a", digest("first"), 0)
    used.add("a", digest("second"), 2 * AGE)
    assert used.find("a", 2 * AGE) == digest("second")


def test_ids_with_the_same_place_in_the_index_are_told_apart(monkeypatch):
    monkeypatch.setattr(used_ids, "_key_of", lambda text: text.encode().rjust(12, b"\0"))
    used = UsedIds()
    for id in "ab":
        used.add(id, digest(id), 0)
    assert [used.find(id, 0) for id in "abc"] == [digest("a"), digest("b"), None]


def test_an_id_takes_less_than_64_bytes():
    used = UsedIds()
    tracemalloc.start()
    try:
        for number in range(10_000):
            used.add(f"{number:200}", digest(number), 0)
        size, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert size < 64 * len(used)


def test_checkpoints_store_little_more_than_the_new_ids(monkeypatch):
    monkeypatch.setattr(used_ids, "_FULL", 8 * TAIL)
    used, store = UsedIds(), {}
    assert not used.needs_segments
    largest = 0
    for number in range(64 * TAIL):
        used.add(str(number), digest(number), 0)
        used.seal(store)
        largest = max(largest, len(pickle.dumps(used.snapshot(0))))
    assert used.needs_segments
    assert len(used.segments) == 8
    assert largest < 32 * TAIL + 1000
    assert sum(map(len, store.values())) < 4 * 32 * len(used)


def test_expired_ids_leave_the_memory_and_the_segments():
    used = UsedIds(age=AGE)
    for number in range(4 * TAIL):
        used.add(str(number), digest(number), 0)
    used.seal(store := {})
    for _ in range(2):
        used.snapshot(2 * AGE)
    used.seal(store)
    assert (len(used), used.needs_segments) == (0, False)


# -- In a `RequestMemory`


def ask(memory, id, now=0.0, content=None):
    return memory.classify(id, digest(content or id), now, chosen=True)


def answer(memory, id, now=0.0):
    assert ask(memory, id, now) == "new"
    memory.complete(id, 0, b"reply", now)


def test_a_chosen_id_is_refused_once_its_reply_is_gone():
    memory = RequestMemory(limit=1, age=10.0, used=UsedIds(age=AGE))
    answer(memory, "a")
    answer(memory, "b")
    assert (ask(memory, "a", AGE), ask(memory, "a", AGE, "other")) == ("evicted", "another")
    assert memory.digest_of("a", AGE) == digest("a")
    assert ask(memory, "a", AGE + 1) == "new"


def test_the_id_of_a_proxys_call_is_not_kept():
    memory = RequestMemory(limit=1, age=10.0)
    memory.classify("proxy.1", digest(1), 0.0)
    memory.complete("proxy.1", 0, b"", 0.0)
    assert not memory.used


def test_a_full_memory_refuses_new_ids_and_forgets_none():
    memory = RequestMemory(limit=1, age=10.0, used=UsedIds(limit=2, age=AGE))
    answer(memory, "a")
    assert [ask(memory, id, 20.0) for id in "bcab"] == ["new", "full", "evicted", "running"]
    assert memory.classify("proxy.1", b"", 20.0) == "new"
    memory.withdraw("b")
    assert ask(memory, "c", 20.0) == "new"
    memory.defer("c", 20.0)
    memory.withdraw_deferred("c")
    answer(memory, "d", 20.0)
    assert [ask(memory, "e", now) for now in (AGE, AGE + 1)] == ["full", "new"]


def test_a_request_that_never_got_its_reply_is_kept_too_even_across_a_restore():
    memory = RequestMemory(limit=1, age=10.0)
    ask(memory, "a")
    memory.defer("a", 0.0)
    later = RequestMemory(limit=1, age=10.0)
    later.restore(memory.snapshot(0.0), 0.0)
    assert [ask(one, "a", 11.0) for one in (memory, later)] == ["evicted", "evicted"]
