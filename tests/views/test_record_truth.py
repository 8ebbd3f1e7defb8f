"""A recording shows each fact from when it became true, and only for as long as it was true."""

import asyncio
import re
import time

import pytest

import superlearner as sl
from superlearner import otp
from superlearner.sandbox.host.reports.state_reports import state_fields
from superlearner.testing import VirtualCluster
from superlearner.views.replay.storyboard import unfolded
from superlearner.views.stage.playback import merged
from tests.support.cluster.power_cut import wait_until
from tests.support.views.replay_invariant import assert_true_in_every_detail


class Purse:
    coins = 5

    def give(self, other):
        self.coins -= 1
        sl.call_later(0, other.take)

    def take(self):
        self.coins += 1

    async def take_slowly(self):
        await asyncio.sleep(0.1)

    def tell(self, other):
        other.take_slowly()

    async def ask(self, other):
        await other.take_slowly()


class Offer:
    is_broken = False

    def __init__(self, key=None):
        self.key = key

    def make(self, seconds, *, is_broken=False):
        self.is_broken = is_broken
        sl.call_later(seconds, self.expire, "A7")

    def expire(self, seat):
        if self.is_broken:
            raise KeyError(seat)

    def pass_on(self, other):
        sl.call_later(0, other.expire, "A8")


class OfferWithHook(Offer):
    def __actor_start__(self):
        pass


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


def stages(recording):
    """Return the text of each step, with the stage after it."""
    view = unfolded(recording._storyboard().view())
    state = view["start"]
    return [(step["text"], state := merged(state, step)) for step in view["steps"]]


def labels(recording):
    """Return the label and the note of each mark."""
    steps = unfolded(recording._storyboard().view())["steps"]
    return [(mark["label"], mark["note"]) for step in steps for mark in step["marks"]]


def test_a_restored_timer_is_the_actors_own(cluster):
    with cluster.record() as run:
        cluster.actor(OfferWithHook, name="offer").make(1).result()
        cluster.chaos.kill_sandbox("offer")
        cluster.sleep(2)
    assert "offer runs its timer for expire('A7')." in str(run)
    assert ("timer expire()", "") in labels(run)
    assert "another client" not in str(run).lower()


def test_a_timer_names_its_entity(cluster):
    with cluster.record() as run:
        cluster.actors(Offer, name="offers", shards=1)["Ann"].make(0.1).result()
        cluster.sleep(0.5)
    assert "runs its timer for offers['Ann'].expire('A7')." in str(run)


@pytest.mark.parametrize(("durable", "note"), [(True, "raised KeyError, kept"), (False, "raised KeyError")])
def test_a_timer_that_raises_is_called_kept_only_if_it_is(cluster, durable, note):
    with cluster.record() as run:
        cluster.actor(Offer, name="offer", durable=durable).make(0.1, is_broken=True).result()
        cluster.sleep(0.5)
    assert ("timer expire()", note) in labels(run)
    assert (("state lost", "") in labels(run)) is not durable


def test_a_kept_call_and_its_retry_are_one_step_each(cluster):
    with cluster.record() as run:
        broken = cluster.actor(Offer, name="broken")
        broken.make(1000, is_broken=True).result()
        cluster.actor(Offer, name="sender").pass_on(broken).result()
        cluster.wait_for_deliveries()
        cluster.failed_calls().retry()
        cluster.wait_for_deliveries()
    assert [mark for mark in labels(run) if re.search("expire|kept|lost", str(mark))] == [
        ("expire('A8')", "raised KeyError, kept"),
        ("retry expire('A8')", "raised KeyError, kept"),
    ]


@pytest.mark.parametrize("pause", [2.2, 3.5])
def test_a_stored_call_is_pending_until_it_arrives(cluster, pause):
    left = cluster.actor(Purse, name="left", node="alpha", durable=True)
    right = cluster.actor(Purse, name="right", node="gamma", durable=True)
    with cluster.record() as run:
        with cluster.chaos.cut("alpha", "gamma"):
            left.give(right).result()
            cluster.sleep(pause)
            assert right.coins == 5
        cluster.wait_for_deliveries(timeout=60)
    shown = stages(run)
    cards = [state["sandboxes"]["left"].get("outbox", {}).get("text", "") for _, state in shown]
    (arrival,) = (number for number, (text, _) in enumerate(shown) if "reaches right" in text)
    assert f"the stored call right.take() has waited {pause:.1f} s" in cards[:arrival]
    assert not any(cards[arrival:])


def test_a_checkpoint_does_not_cross_a_partition(cluster):
    purse = cluster.actor(Purse, name="purse", node="alpha", checkpoint=sl.Checkpoint(every=1, copies=3))
    with cluster.record() as run:
        with cluster.chaos.partition([["gamma"], ["alpha", "beta"]]):
            purse.take().result()
            cluster.sleep(1.5)
        cluster.sleep(3)
        cluster.chaos.kill_sandbox("purse")
        assert purse.coins == 6
    shown = stages(run)
    assert any("A checkpoint of purse was stored on 2 nodes" in text for text, _ in shown), str(run)
    holders = [
        (bool(state["sides"]), {node for saved in newest for node in saved["nodes"]})
        for _, state in shown
        if (
            newest := [
                one for one in state["sandboxes"]["purse"].get("saved", ()) if one["at"] > shown[0][1]["at"]
            ]
        )
    ]
    assert not any(is_split and "gamma" in nodes for is_split, nodes in holders)


@pytest.mark.parametrize(("method", "is_drawn"), [("tell", False), ("ask", True)])
def test_an_empty_reply_is_drawn_only_if_it_may_be_awaited(cluster, method, is_drawn):
    left = cluster.actor(Purse, name="left")
    right = cluster.actor(Purse, name="right")
    with cluster.record() as run:
        getattr(left, method)(right).result()
    view = run._storyboard().view()
    replies = [mark for step in view["steps"] for mark in step["marks"] if mark["kind"] == "reply"]
    assert "left calls right with take_slowly()" in str(run)
    assert ("right" in {view["lanes"][mark["lane"]] for mark in replies}) == is_drawn


def test_a_server_with_format_status_shows_no_more_than_without_a_recording(cluster):
    class Open(otp.GenServer):
        def init(self):
            return {"pin": [[["moonlight"]]]}

        def handle_call(self, request, sender, state):
            return otp.Reply(None, {**state, "calls": 1})

    class Discreet(Open):
        def format_status(self, state):
            return state

    shown = {}
    for cls in (Open, Discreet):
        sandbox = cluster.create_sandbox(cls.__name__.lower(), cls)
        with cluster.record() as run:
            sandbox.call(cls.__name__, "hello")
        shown[cls] = "moonlight" in str(run._storyboard().view())
        sandbox.stop()
    assert shown == {Open: True, Discreet: False}


def test_a_state_shows_the_defaults_of_its_class():
    class Wallet(Purse):
        LIMIT = 9
        owner = "ann"
        _secret = 1

        @property
        def total(self):
            raise AssertionError

    wallet = Wallet()
    assert state_fields(wallet) == ("", [("coins=", "5"), ("owner=", "'ann'")])
    wallet.take()
    assert state_fields(wallet) == ("", [("coins=", "6"), ("owner=", "'ann'")])


@pytest.mark.slow
def test_a_task_is_drawn_on_its_node_and_dies_with_it():
    def work(purse, seconds):
        purse.take().result()
        time.sleep(seconds if purse.coins < 8 else 0)

    with sl.Cluster() as cluster, cluster.get_client() as client:
        purse = cluster.actor(Purse, name="purse", node="alpha")
        with cluster.record() as run:
            client.submit(work, purse, 0, key="quick", workers="beta").result()
            slow = client.submit(work, purse, 100, key="slow", workers="beta", allow_other_workers=True)
            wait_until(lambda: sum(one.source_name == "@task slow" for one in run.messages) == 4)
            cluster.chaos.kill_node("beta")
            slow.result()
    shown = stages(run)
    (death,) = (number for number, (text, _) in enumerate(shown) if "dies with" in text)
    assert shown[death][0] == "Task slow dies with beta, unfinished."
    assert shown[0][1]["tasks"] == [{"name": "task quick", "node": "beta", "lost": False}]
    assert shown[death - 2][1]["tasks"] == [{"name": "task slow", "node": "beta", "lost": False}]
    assert shown[death][1]["tasks"] == [{"name": "task slow", "node": "beta", "lost": True}]
    assert any(text.startswith("Dask runs task slow again") for text, _ in shown[death:])
    assert_true_in_every_detail(run._storyboard())
