"""What the explanation of each goal in the live panel says happens, with two seconds between clicks."""

import re
from contextlib import contextmanager

import pytest

from superlearner.teaching.protocols.live_verdict import NOTHING_BROKE
from superlearner.testing import VirtualCluster
from tests.support.teaching.live_kit import finish, leaders, press, rows, started, subject_of

pytestmark = [pytest.mark.slow, pytest.mark.full]
UNCOMMITTED = "not known to be committed"


@contextmanager
def by_hand(lesson, about):
    with VirtualCluster() as cluster, started(subject_of(cluster, lesson, about)) as run:
        yield run
        verdict = finish(run)
    assert verdict.label == NOTHING_BROKE, verdict.message
    assert not any(scene["remark"] for scene in run.film.scenes)


def roles(run):
    """Return the leader, and then the followers."""
    [leader] = leaders(run)
    return leader, *(name for name in run.network.classes if name != leader)


def without_history(run):
    """Return the rows without the notes that say what a cell held before."""
    return {name: re.sub(r" \[was [^]]*\]|, was [^]]*(?=\])", "", row) for name, row in rows(run).items()}


def test_election():
    with by_hand("15", "restart") as run:
        old, *_ = roles(run)
        press(run, f"Cut off {old}")
        assert len(leaders(run)) == 2
        press(run, f"Heal {old}")

        leader, follower, *_ = roles(run)
        term, _ = run.live.call(leader, "status")
        press(run, f"Cut off {follower}", f"Heal {follower}", pause=3)
        assert run.live.call(leader, "status")[0] > term + 1

        leader, first, second, *_ = roles(run)
        press(run, f"Kill {first}", f"Kill {second}", f"Kill {leader}")
        assert leaders(run) == [leader]  # its last report
        press(run, f"Restart {first}")
        assert set(leaders(run)) - {leader}


def test_board():
    with by_hand("19", "board") as run:
        press(run, "Cut off gamma", "Post at alpha", "Post at gamma", "Heal gamma")
        assert "place 1: post 1 (alpha); place 2: post 2" in rows(run)["alpha"]
        assert "place 1: post 2 (gamma); place 2: post 1" in rows(run)["gamma"]

        press(run, "Cut off gamma", "Post at alpha", "Post at beta", "Kill alpha", "Heal gamma")
        assert "post 4 (beta) [has arrived, but is not shown]" in rows(run)["gamma"]
        press(run, "Restart alpha")
        assert without_history(run)["gamma"].endswith("post 3 (alpha); place 4: post 4 (beta)")


def test_guest_list():
    with by_hand("20", "set") as run:
        press(
            run, "Add Ada at alpha", "Cut off gamma", "Add Ada at gamma", "Remove Ada at alpha", "Heal gamma"
        )
        adds = r"add 1: Ada \(at alpha, cancelled\).*add 2: Ada \(at gamma, stands\).*value\(\): Ada"
        assert all(re.search(adds, row) for row in rows(run).values())
        assert run.film.scenes[-1]["requests"][0].endswith("→ lists nobody")
        press(run, "Kill gamma", "Remove Ada at alpha", "Restart gamma")
        assert all("value(): nobody" in row and "stands" not in row for row in without_history(run).values())


def test_log():
    with by_hand("21", "backtrack") as run:
        old, *_ = roles(run)
        press(run, f"Cut off {old}")
        [new] = set(leaders(run)) - {old}
        press(run, f"Order at {old}", f"Order at {new}")
        assert "seat 1" in rows(run)[old]
        press(run, f"Heal {old}")
        assert all("seat 2" in row and "seat 1" not in row for row in without_history(run).values())

        leader, first, second = roles(run)
        press(run, f"Kill {first}", f"Kill {second}", f"Order at {leader}")
        assert UNCOMMITTED in rows(run)[leader]
        press(run, f"Restart {first}")
        assert "seat 3" in rows(run)[first]
        assert UNCOMMITTED not in rows(run)[leader]

        press(run, f"Restart {second}", f"Kill {second}")
        run.pause = 1.2
        run.wait(10)
        assert sum(one.outcome == "ok" for one in run.live.history) > 10
        assert "none [next]" in rows(run)[second]


def test_store():
    with by_hand("22", "snapshots") as run:
        old, *_ = roles(run)
        press(run, "Sell as ann", "Read as bob", f"Cut off {old}", "Sell as ann")
        assert all("add sold 1 (ann #2" in row for row in rows(run).values())
        assert "sold=1" in rows(run)[old]
        press(run, "Read as bob", f"Heal {old}")
        assert run.live.history[-1].value == 2
        assert all("sold=2" in row for row in rows(run).values())

        leader, follower, _ = roles(run)
        press(run, f"Kill {follower}")
        run.pause = 1.2
        run.wait(18)
        assert "snapshot" in rows(run)[leader]
        press(run, f"Restart {follower}")
        assert "snapshot" in rows(run)[follower]


def test_shards():
    with by_hand("23", "restart") as run:
        press(run, "Cut off beta", "Move jazz", "Buy jazz", "Buy rock")
        assert [one.outcome for one in run.live.history] == ["ok", "unknown", "ok"]
        press(run, "Heal beta", "Cut off gamma", "Move jazz", "Kill beta", "Heal gamma")
        assert "jazz: not here" in rows(run)["gamma"]
        press(run, "Restart beta")
        assert "jazz: 1 sold" in rows(run)["gamma"]


def test_two_phase_commit():
    with by_hand("24", "recovery") as run:
        press(run, "Freeze bank", "Buy a new seat", "Kill shop", "Thaw bank", pause=8)
        assert all("order 1: prepared" in rows(run)[name] for name in ("hall", "bank"))
        press(run, "Restart shop", "Freeze bank", "Buy a new seat", "Buy the same seat", "Thaw bank")
        assert [one.value for one in run.live.history] == ["aborted", "committed", "aborted"]


def test_isolation():
    with by_hand("25", "serializable") as run:
        press(run, "Ann sells jazz", "Cy reads both", "Bob sells rock", pause=1)
        run.wait(7)
        press(run, "Ann sells jazz", "Kill store", "Restart store", "Cy reads both")
        run.wait(7)
        nothing = [(), ()]
        assert [one.value for one in run.live.history] == [
            nothing,
            nothing,
            "aborted",
            "aborted",
            [("Ada",), ()],
        ]


def test_failover():
    with by_hand("design_failover", "budget") as run:
        run.pause = 1.2
        run.wait(3)
        press(run, "Kill alpha", pause=8)
        assert any(one.kind == "buy" and one.completed for one in run.live.history[-6:])
        press(run, "Kill beta", "Restart alpha", pause=4)
        assert re.search(r"lacks: \d+ sale", rows(run)["alpha"])
        assert "lacks: nothing" in rows(run)["beta"]
        assert run.unanswered.total() == 3
