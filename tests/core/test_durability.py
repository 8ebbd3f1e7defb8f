"""Which replies may be sent, and when the next checkpoint is due."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule

from superlearner.core.durability.replies import (
    GroupCommit,
    Holders,
    Replication,
    ReplyGate,
    SilentPeers,
    why_not_durable,
)
from superlearner.core.spec import Checkpoint
from superlearner.errors import InvalidSpec


class Gate(RuleBasedStateMachine):
    """A host that replies and takes checkpoints, which are stored in any order, or never."""

    def __init__(self):
        super().__init__()
        self.gate: ReplyGate[int] = ReplyGate()
        self.answers = 0
        #: By mark: the number of replies whose effects the checkpoint contains.
        self.has: dict[int, int] = {}
        self.stored = 0
        self.frozen = False
        self.left: list[int] = []
        self.refused: list[int] = []
        #: By reply: the last write that it depends on, which is itself unless it is a read.
        self.needs: list[int] = []

    @rule()
    def answer(self):
        self.gate.hold(self.answers)
        self.needs.append(self.answers)
        self.answers += 1

    @precondition(lambda self: self.needs)
    @rule()
    def read(self):
        followed = self.gate.follow(self.answers)
        assert followed or self.answers - 1 in self.refused
        assert followed or self.gate.wants_more
        self.needs.append(self.needs[-1])
        self.answers += 1
        self._leave()

    @rule()
    def take(self):
        self.has[self.gate.mark()] = self.answers

    @precondition(lambda self: self.has)
    @rule(data=st.data())
    def store(self, data):
        mark = data.draw(st.sampled_from(sorted(self.has)))
        self.gate.stored(mark)
        self.stored = max(self.stored, self.has[mark])
        self._leave()

    @precondition(lambda self: self.has)
    @rule(data=st.data())
    def lose(self, data):
        mark = data.draw(st.sampled_from(sorted(self.has)))
        lost = self.gate.lost(mark)
        assert all(self.needs[answer] < self.has[mark] for answer in lost)
        self.refused += lost

    @rule()
    def freeze(self):
        self.gate.freeze()
        self.frozen = True

    @rule()
    def thaw(self):
        self.gate.thaw()
        self.frozen = False
        self._leave()

    def _leave(self):
        due = self.gate.due()
        assert not (due and self.frozen)
        self.left += due

    @invariant()
    def nothing_leaves_before_its_effect_is_stored(self):
        assert all(self.needs[answer] < self.stored for answer in self.left)

    @invariant()
    def everything_leaves_or_is_refused_once_and_in_order(self):
        assert self.left == sorted(set(self.left))
        assert not set(self.left) & set(self.refused)
        if not self.frozen:
            assert set(range(self.stored)) <= set(self.left) | set(self.refused)


TestGate = Gate.TestCase
TestGate.settings = settings(stateful_step_count=30)


def test_a_read_shares_the_fate_of_the_write_before_it():
    gate = ReplyGate()
    gate.hold("write")
    assert gate.follow("early read")
    mark = gate.mark()
    assert gate.follow("late read")
    assert gate.lost(mark) == ["write", "early read", "late read"]
    assert not gate.follow("retry")
    gate.stored(gate.mark())
    assert gate.due() == ["retry"]
    gate.mark()  # a checkpoint that no reply waits for
    assert (gate.follow("read"), gate.due()) == (True, ["read"])


def test_cleared_replies_are_never_sent():
    gate = ReplyGate()
    gate.hold("one")
    mark = gate.mark()
    gate.hold("two")
    assert gate.wants_more
    gate.clear()
    gate.stored(mark + 1)
    assert (gate.due(), gate.wants_more) == ([], False)


@given(st.lists(st.sampled_from(("answer", "turn", "stored")), max_size=60))
def test_pending_replies_have_exactly_one_checkpoint_in_flight(steps):
    commit = GroupCommit()
    asked = under_way = False
    waiting = 0

    def take():
        nonlocal asked, under_way, waiting
        assert not under_way
        commit.begin()
        asked, under_way, waiting = False, True, 0

    for step in [*steps, "turn", "stored", "turn", "stored"]:
        if step == "answer":
            waiting += 1
            if commit.add_reply():
                assert not asked
                asked = True
        elif step == "turn" and asked:
            take()
        elif step == "stored":
            was, under_way = under_way, False
            if commit.end():
                assert was
                take()
    assert waiting == 0


@pytest.mark.parametrize(
    ("peers", "copies", "durable"),
    [
        ([], Replication(), True),
        (["beta", "gamma"], Replication(("beta", "gamma")), True),
        (["beta", "gamma"], Replication(("gamma",)), True),
        (["beta", "gamma"], Replication(), False),
        (["beta", "gamma"], Replication(on_control_plane=True), True),
        (["beta", "gamma"], Replication(in_directory=True), True),
        (["beta"], Replication(("beta",), in_directory=False, trouble="the disk is full"), False),
        ([], Replication(in_directory=False, trouble="the disk is full"), False),
        (["beta", "gamma"], Replication(("beta",), in_directory=True, stale=True), False),
    ],
)
def test_when_a_checkpoint_counts_as_stored(peers, copies, durable):
    assert (why_not_durable(peers, copies) is None) is durable


NODES = st.sets(st.sampled_from("abcd"))


@given(
    st.lists(
        st.tuples(NODES, NODES, NODES, st.booleans(), st.booleans()).map(
            # The owner is always asked and always has it; each other node may have it, and may respond.
            lambda t: (t[0] | {"a"}, (t[1] & t[0]) | {"a"}, (t[2] & t[1] & t[0]) | {"a"}, *t[3:])
        ),
        max_size=20,
    )
)
def test_acknowledged_state_is_on_every_failover_target(checkpoints):
    holders = Holders()
    newest = dict.fromkeys("abcd", 0)
    seq = known = answered = 0
    for asked, have_it, say_so, reported, once_more in checkpoints:
        if not once_more or not seq:  # else the same one goes to other peers
            seq += 1
        newest.update(dict.fromkeys(have_it, seq))
        if holders.must_report(seq, asked, say_so):
            known = seq
            holders.reported(seq)
        elif reported:  # a report that nobody waits for
            known = seq
        answered = seq
        # The registry refuses to start from anything older than it knows of.
        assert all(has >= answered for has in newest.values() if has >= known)


def test_invalid_durability_is_rejected():
    assert Checkpoint().durability == "interval"
    with pytest.raises(InvalidSpec, match=r"durability='always' must be \"interval\" .* or \"reply\""):
        Checkpoint(durability="always")


def test_silent_peer_gets_no_checkpoints_until_it_responds():
    silent, peers = SilentPeers(), (("beta", "tcp://b"), ("gamma", "tcp://c"))
    silent.add("tcp://b")
    assert silent.choose(peers, needed=True) == peers[1:]
    silent.add("tcp://c")
    assert silent.choose(peers, needed=False) == ()
    assert silent.choose(peers, needed=True) == peers, "they are all there is"
    silent.discard("tcp://b")
    assert silent.choose(peers, needed=False) == peers[:1]
