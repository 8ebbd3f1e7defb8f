"""Requests with ids take effect once, and the reply cache is saved with the state."""

import pickle

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from superlearner.core.durability.request_ids import RequestMemory, RequestRecord, validate_request_id
from superlearner.errors import InvalidSpec

IDS = st.sampled_from(("a", "b", "c", "d"))


class Server(RuleBasedStateMachine):
    """A state and its reply cache, which are checkpointed, lost and restored together; and clients that retry."""

    def __init__(self):
        super().__init__()
        self.memory = RequestMemory(limit=100, age=1000.0)
        #: The current time; after a crash it comes from another machine's clock.
        self.now = 0.0
        self.state: list[str] = []
        self.running: set[str] = set()
        self.owed: set[str] = set()
        self.checkpoint = pickle.dumps((self.state, self.memory.snapshot(self.now)))

    @rule(id=IDS)
    def ask(self, id):
        match self.memory.classify(id, id.encode(), self.now):
            case "new":
                assert id not in self.state, "it would be executed twice"
                self.running.add(id)
            case "running":
                assert id in self.running | self.owed
            case RequestRecord(body=body):
                assert body == id.encode()
                assert self.state.count(id) == 1
            case verdict:
                raise AssertionError(verdict)

    @rule(id=IDS)
    def answer(self, id):
        if id in self.running:
            self.running.remove(id)
            self.state.append(id)
            self.memory.complete(id, 0, id.encode(), self.now)

    @rule(id=IDS)
    def take_over(self, id):
        if id in self.running:
            self.running.remove(id)
            self.state.append(id)
            self.owed.add(id)
            self.memory.defer(id, self.now)

    @rule(id=IDS)
    def answer_later(self, id):
        if id in self.owed:
            self.owed.remove(id)
            self.memory.complete(id, 0, id.encode(), self.now)

    @rule(id=IDS)
    def give_up(self, id):
        if id in self.running:
            self.running.remove(id)
            self.memory.withdraw(id)

    @rule()
    def save(self):
        self.checkpoint = pickle.dumps((self.state, self.memory.snapshot(self.now)))

    @rule()
    def crash(self):
        self.state, kept = pickle.loads(self.checkpoint)
        self.now += 5000.0
        self.memory = RequestMemory(limit=100, age=1000.0)
        self.memory.restore(kept, self.now)
        kept = kept[1]
        self.running = set()
        self.owed = {id for id, one in kept.items() if RequestRecord(*one).status is None}

    @invariant()
    def each_has_its_effect_at_most_once(self):
        assert len(self.state) == len(set(self.state))


TestServer = Server.TestCase
TestServer.settings = settings(stateful_step_count=40)


def answered(memory, *ids, now=0.0):
    for id in ids:
        memory.classify(id, b"", now)
        memory.complete(id, 0, b"", now)


def test_oldest_ids_are_evicted_first():
    memory = RequestMemory(limit=2, age=60.0)
    answered(memory, "a", "b", "c")
    assert (list(memory.snapshot(0.0)[1]), len(memory)) == (["b", "c"], 2)
    assert memory.classify("a", b"", 0.0) == "new"


def test_ids_expire():
    memory = RequestMemory(limit=9, age=60.0)
    answered(memory, "a", now=0.0)
    answered(memory, "b", now=50.0)
    assert isinstance(memory.classify("a", b"", 60.0), RequestRecord)
    assert memory.classify("a", b"", 61.0) == "new"
    assert isinstance(memory.classify("b", b"", 61.0), RequestRecord)


def test_clock_change_does_not_age_ids():
    memory = RequestMemory(limit=9, age=60.0)
    answered(memory, "a", now=1000.0)
    later = RequestMemory(limit=9, age=60.0)
    later.restore(memory.snapshot(1010.0), 77_000.0)
    assert isinstance(later.classify("a", b"", 77_050.0), RequestRecord)
    assert later.classify("a", b"", 77_051.0) == "new"


def test_pending_ids_have_same_bounds():
    memory = RequestMemory(limit=1, age=60.0)
    memory.classify("a", b"", 0.0)
    memory.defer("a", 0.0)
    answered(memory, "b")
    assert list(memory.snapshot(0.0)[1]) == ["b"]
    memory.complete("a", 0, b"late", 0.0)
    assert list(memory.snapshot(0.0)[1]) == ["b"]


def test_pending_id_ages_from_first_reply():
    memory = RequestMemory(limit=9, age=60.0)
    memory.classify("a", b"x", 0.0)
    memory.defer("a", 1.0)
    answered(memory, "b", now=2.0)
    assert memory.classify("a", b"x", 2.0) == "running"
    memory.complete("a", 0, b"first", 3.0)
    memory.complete("a", 0, b"second", 4.0)
    assert memory.classify("a", b"x", 4.0) == RequestRecord(b"x", 3.0, 0, b"first")
    assert list(memory.snapshot(4.0)[1]) == ["b", "a"]


def test_id_in_flight_is_kept_and_first_reply_wins():
    memory = RequestMemory(limit=1, age=1.0)
    assert memory.classify("a", b"x", 0.0) == "new"
    answered(memory, "b", "c", now=5.0)
    assert memory.classify("a", b"x", 9.0) == "running"
    assert memory.classify("a", b"y", 9.0) == "another"
    memory.complete("a", 0, b"first", 9.0)
    memory.complete("a", 0, b"second", 9.0)
    memory.defer("a", 9.0)
    assert memory.classify("a", b"x", 9.0) == RequestRecord(b"x", 9.0, 0, b"first")
    assert memory.classify("a", b"y", 9.0) == "another"


def test_the_budget_evicts_the_oldest_large_replies_and_keeps_their_ids():
    memory = RequestMemory(limit=4, age=60.0, budget=100)
    for id, size in {"small": 5, "old": 60, "new": 70}.items():
        memory.classify(id, b"x", 0.0)
        memory.complete(id, 0, bytes(size), 0.0)
    assert (memory.classify("old", b"x", 1.0), memory.classify("old", b"y", 1.0)) == ("evicted", "another")
    assert (memory.size, len(memory.classify("small", b"x", 1.0).body)) == (75, 5)
    memory.complete("old", 0, b"late", 1.0)
    assert memory.classify("old", b"x", 1.0) == "evicted"
    memory.classify("later", b"x", 100.0)
    assert memory.size == 0


@given(st.lists(st.tuples(st.sampled_from(["ask", "acknowledge", "restore"]), st.integers(0, 9))))
def test_an_acknowledged_request_is_forgotten_but_never_executed_again(steps):
    memory, executed, watermark = RequestMemory(limit=20, age=60.0), set(), 0
    for step, number in steps:
        if step == "acknowledge":
            memory.acknowledge("ann", number, 0.0)
            watermark = max(watermark, number)
        elif step == "restore":
            saved, memory = pickle.dumps(memory.snapshot(0.0)), RequestMemory(limit=20, age=60.0)
            memory.restore(pickle.loads(saved), 0.0)
        elif number < watermark:
            assert memory.classify(f"ann.{number}", b"x", 0.0) == "evicted"
        elif number in executed:
            assert memory.classify(f"ann.{number}", b"x", 0.0).body == b"r"
        else:
            assert memory.classify(f"ann.{number}", b"x", 0.0) == "new"
            memory.complete(f"ann.{number}", 0, b"r", 0.0)
            executed.add(number)
        kept = sum(number >= watermark for number in executed)
        assert (len(memory), memory.size) == (kept + bool(watermark), kept)
    assert [memory.classify(id, b"x", 0.0) for id in ("bob.0", "ann.first", "0")] == ["new"] * 3


def test_a_withdrawn_request_counts_as_new_again():
    memory = RequestMemory(limit=2, age=60.0)
    assert memory.classify("a", b"increment", now=0.0) == "new"
    memory.withdraw("a")
    assert memory.classify("a", b"increment", now=1.0) == "new"


def test_only_a_stored_reply_is_evicted():
    memory = RequestMemory(limit=4, age=60.0)
    memory.classify("owed", b"x", 0.0)
    memory.defer("owed", 0.0)
    memory.evict("owed"), memory.evict("unknown")
    assert (memory.classify("owed", b"x", 0.0), memory.classify("unknown", b"x", 0.0)) == ("running", "new")


def test_a_checkpoint_from_before_the_budget_is_restored_within_it():
    memory = RequestMemory(limit=1, age=60.0, budget=10)
    memory.restore((0.0, {"a": (b"x", 0.0, 0, bytes(8)), "b": (b"x", 0.0, 0, bytes(8))}), 0.0)
    assert (memory.size, memory.classify("b", b"x", 0.0).body) == (8, bytes(8))


@pytest.mark.parametrize("id", ["", "x" * 201, 7, None, b"bytes"])
def test_id_must_be_a_string_of_valid_length(id):
    with pytest.raises(InvalidSpec, match="nothing was sent"):
        validate_request_id(id)


def test_a_request_can_be_withdrawn_until_it_has_a_reply():
    memory = RequestMemory(limit=10, age=60.0)
    ids = "running", "deferred", "complete"
    for id in ids:
        memory.classify(id, id.encode(), now=0.0)
    memory.defer("deferred", now=0.0)
    memory.complete("complete", 0, b"1", now=0.0)
    for id in ids:
        assert memory.digest_of(id, 0.0) == id.encode()
        memory.withdraw_deferred(id)
    assert [memory.classify(id, b"other", now=1.0) for id in ids] == ["new", "new", "another"]
