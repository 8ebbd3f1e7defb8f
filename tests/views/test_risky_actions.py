"""The dashboard asks before it loses state, keeps a loss in view, and frees an actor that hangs."""

import time

import pytest

import superlearner as sl
from superlearner.cluster.client.sandboxes.literal_calls import send
from superlearner.testing import VirtualCluster
from superlearner.views.controls.button_state import Press
from superlearner.views.controls.controller import ButtonController
from superlearner.views.controls.effects import execute
from superlearner.views.stage.playback import live_playback, merged
from tests.support.cluster.apps import shop


class Mailer:
    def __init__(self):
        self.sent = 0

    def send(self, seconds=0):
        time.sleep(seconds)
        self.sent += 1
        return self.sent

    def send_later(self, seconds):
        sl.call_later(0, self.send, seconds)


class Operator:
    """Clicks the buttons of a selection, whose actions finish before a click returns."""

    def __init__(self, cluster, selected):
        self._live = cluster.live_snapshot
        self._buttons = ButtonController(
            lambda *action: execute(cluster, *action), lambda work, _urgent: work(), lambda: None
        )
        self._buttons.choose(selected)

    @property
    def toolbar(self):
        return self._buttons.as_dict(self._live.snapshot, "", real=False)

    def click(self, name, choice="", answer=""):
        """Return the status line afterwards."""
        seen = self.toolbar
        button = seen["armed"] if answer else next(one for one in seen["buttons"] if one["name"] == name)
        self._buttons.press(
            Press(name, button["target"], seen["turn"], choice, answer), self._live.snapshot, ""
        )
        return self.toolbar["status"]["text"]


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=3) as cluster:
        stop = cluster.live_snapshot.watch(lambda: None)
        yield cluster
        stop()


def hourly(cluster):
    """Return an actor with one saved change, and one unsaved."""
    mailer = cluster.actor(Mailer, name="mailer", node="beta", checkpoint=sl.Checkpoint(every=3600))
    mailer.send().result()
    cluster.sandbox("mailer").checkpoint()
    mailer.send().result()
    cluster.sleep(3)
    return mailer


def watch(cluster):
    """Return a function that returns the run so far."""
    live = cluster.live_snapshot
    playback = live_playback(live, live.snapshot)

    def follow():
        cluster.sleep(3)
        playback.update(live, real=False, note="")
        return playback

    return follow


def losses(playback):
    return [problem["text"] for problem in playback.state["problems"] if "mailer" in problem["text"]]


@pytest.mark.parametrize(
    ("selected", "action"), [("mailer", "kill_sandbox"), ("@beta", "kill_node"), ("@beta", "pause_node")]
)
def test_a_click_that_loses_changes_asks_first_and_the_loss_stays_listed(cluster, selected, action):
    mailer = hourly(cluster)
    follow = watch(cluster)
    operator = Operator(cluster, selected)
    assert "mailer would lose any changes since the last checkpoint" in operator.click(action)
    assert (mailer.sent, losses(follow())) == (2, [])
    operator.click(action, answer="yes")
    cluster.sleep(70)
    assert mailer.sent == 1
    assert losses(follow()) == ["mailer restarted from a checkpoint: any changes made after it are lost."]


def test_clicks_that_lose_nothing_neither_ask_nor_list_a_loss(cluster):
    follow = watch(cluster)
    mailer = hourly(cluster)
    assert "done" in Operator(cluster, "mailer").click("restart")
    assert (losses(follow()), mailer.sent) == ([], 2)

    cluster.destroy_sandbox("mailer")
    cluster.actor(Mailer, name="mailer", durable=True).send().result()
    cluster.sleep(3)
    (process,) = cluster.sandbox("mailer").tree().children
    assert "done" in Operator(cluster, f"mailer/{process.id}").click("kill_process")
    assert "done" in Operator(cluster, "mailer").click("kill_sandbox")
    assert losses(follow()) == []


def test_killing_a_process_that_would_lose_its_state_asks_first(cluster):
    cluster.create_sandbox("shop", shop())
    cluster.sleep(3)
    assert Operator(cluster, "shop/counter").click("kill_process").startswith("Kill process counter?")


def test_a_timer_that_hangs_is_named_and_can_be_skipped(cluster):
    mailer = cluster.actor(Mailer, name="mailer", durable=True)
    mailer.send_later(3600).result()
    cluster.sleep(5)
    operator = Operator(cluster, "mailer")
    failure = operator.click("move")
    assert "mailer has been running send() for" in failure
    assert "TimeoutError" not in failure
    assert "mailer has been running send() for" in operator.click("restart")
    assert operator.toolbar["armed"]["choices"][0] == ["skip", "Skip the call and restart"]
    assert "done" in operator.click("restart_now", "skip", "yes")
    assert mailer.send().result() == 1
    assert [call.method for call in cluster.failed_calls()] == ["send"]


def test_a_restart_that_cannot_save_asks_first(cluster):
    mailer = hourly(cluster)
    stuck = mailer.send(3600)
    cluster.sleep(5)
    follow = watch(cluster)
    operator = Operator(cluster, "mailer")
    assert "Any changes since its last checkpoint are lost" in operator.click("restart")
    assert "done" in operator.click("restart_now", answer="yes")
    assert stuck.exception() is not None
    assert losses(follow())


def test_send_waits_for_a_slow_call_and_never_advises_a_timeout(cluster):
    cluster.actor(Mailer, name="mailer")
    sandbox = cluster.sandbox("mailer")
    assert send(sandbox, "6", method="send").text == "1"
    assert send(sandbox, "3600", method="send").text.endswith("check the state before you send it again.")


def test_the_counts_of_nodes_agree_at_every_moment_of_a_kill(cluster):
    hourly(cluster)
    follow = watch(cluster)
    cluster.chaos.kill_node("beta")
    record = follow().as_dict()
    state = record["start"]
    counts = set()
    for change in record["changes"]:
        state = merged(state, change)
        counts.add((sum(node["status"] == "up" for node in state["nodes"].values()), state["reach"][0]))
    assert (2, 2) in counts
    assert all(up == reached for up, reached in counts)
