"""The live panel shows how a change happened: its trace, and the steps that followed each action."""

import json

import pytest

from superlearner.otp import GenServer, NoReply, Reply, call, reply, self_, send_after
from superlearner.teaching import Finale
from superlearner.teaching.protocols.clip_viewer import ClipViewer
from superlearner.teaching.protocols.live_run import LiveRun, Plan
from superlearner.testing import Cell, Network, Row, VirtualCluster
from superlearner.testing.network.deployment import step_log
from superlearner.views.debugger.film import Action, Film
from superlearner.views.debugger.model import operation_view
from tests.support.teaching.live_kit import finish, leaders, press, rows, started, subject_of


class Sign(GenServer):
    """Shows a word a second after it was told to, and counts down meanwhile."""

    def init(self, me, peers):
        send_after(self_(), "tick", 0.05)
        return {"word": "open", "ticks": 0}

    def handle_cast(self, word, state):
        send_after(self_(), word, 1)
        return state

    def handle_info(self, message, state):
        if message == "tick":
            send_after(self_(), "tick", 0.05)
            return state | {"ticks": state["ticks"] + 1}
        assert message != "crash"
        print("now", message)  # noqa: T201
        return state | {"word": message}

    def handle_call(self, request, sender, state):
        return Reply(state, state)


def signs(run):
    return [
        Row(name, {key: Cell(str(one)) for key, one in state.items()}) for name, state in run.states.items()
    ]


def is_legal(run):
    if run.states["alpha"]["word"] == "illegal":
        error = AssertionError("The sign is illegal.")
        error.look = [("alpha", "word")]
        raise error


@pytest.fixture
def run():
    network = Network(Sign, 1, picture=signs, requests={"alpha": ["closed", "illegal", "crash"]})
    with VirtualCluster() as cluster, network.deploy(cluster) as live:
        yield LiveRun(Plan(network, "Sign", Finale(str, lambda _: "Fine.", always=is_legal)), cluster, live)


def watched(film, clip):
    """Return the frame at which a clip opens, its trace, and the text of its pictures."""
    trace, view = clip.opened(film.violated_at)
    return trace.frames[view["opened"]], trace, [" ".join(grid["text"]) for _, grid in view["pictures"]]


def test_a_trace_stays_until_the_next_action(run):
    press(run, "closed at alpha", pause=4)
    word, ticks = run.film.scenes[-1]["grid"]["rows"][0]["boxes"]
    assert (word["trace"], ticks.get("trace")) == ("open", None)
    press(run, "Cut off alpha", pause=0.5)
    assert "open" not in rows(run)["alpha"]


def test_a_clip_outlives_the_log_and_opens_where_the_picture_changed(request, monkeypatch):
    monkeypatch.setattr(step_log, "MAX_STEPS", 200)
    run = request.getfixturevalue("run")
    run.wait(1)
    press(run, "closed at alpha", pause=15)
    assert run.live.trace.frames[1].at > 5

    frame, trace, (before, after) = watched(run.film, run.film.clips[-1])
    assert ("print", "now closed") in [(one.kind, one.text) for one in frame.effects]
    assert 5 < trace.frames[-1].at - trace.frames[1].at < 6
    assert trace.frames[0].variables["alpha"]["word"] == "'open'"
    assert "word: open" in before
    assert "word: closed [was open]" in after


def test_the_pictures_of_a_clip_say_that_a_member_is_down(run):
    run.wait(1)
    press(run, "Kill alpha", pause=6)
    press(run, "Restart alpha", pause=6)
    *_, kill, restart = run.film.clips
    assert "killed" in watched(run.film, kill)[2][1]
    assert ["killed" in text for text in watched(run.film, restart)[2]] == [True, False]


class Kitchen(GenServer):
    """Replies after as many seconds as the order says."""

    def init(self, me, peers):
        return {}

    def handle_call(self, request, sender, state):
        match request:
            case ("order", dish, seconds):
                send_after(self_(), dish, seconds)
                return NoReply(state | {dish: sender})
            case ("pay", dish, amount):
                del state[dish]  # raises in a member that has had no such order
                return Reply(amount, state)

    def handle_info(self, dish, state):
        reply(state[dish], "served")
        return state


class Guest:
    def __init__(self, name, members):
        pass

    async def eat(self, seconds):
        await call("alpha", ("order", "soup", seconds), timeout=60)

    async def pay(self):
        await call("alpha", ("pay", "soup", 5))


@pytest.fixture
def dinner():
    network = Network(Kitchen, 1, clients={"ann": Guest})
    requests = {"quick": ("eat", 1), "slow": ("eat", 8), "endless": ("eat", 50), "pay": ("pay",)}
    buttons = {label: ("ann", lambda _live, _number, one=one: one) for label, one in requests.items()}
    with VirtualCluster() as cluster, network.deploy(cluster) as live:
        yield LiveRun(Plan(network, "Kitchen", Finale(str, str, buttons=buttons)), cluster, live)


def note_of(run):
    """Return what the panel says above the steps of the latest clip."""
    viewer = ClipViewer(lambda: viewer.draw(run.film), lambda: None)
    viewer.draw(run.film)
    viewer.controls[0].click()
    [debugger] = viewer.widget.children
    return json.loads(debugger.children[0].view)["note"]


@pytest.mark.parametrize(("label", "seconds"), [("quick", 5), ("slow", 9)])
def test_a_clip_lasts_until_its_request_is_answered_and_opens_at_the_reply(dinner, label, seconds):
    press(dinner, label, pause=12)
    clip = dinner.film.clips[-1]
    assert clip.until - dinner.film.actions[-1].at == pytest.approx(seconds, abs=0.3)
    frame, _, _ = watched(dinner.film, clip)
    assert [one.text for one in frame.sent] == ["'served'"]
    assert note_of(dinner) == ""


def test_a_clip_says_when_it_is_partial(dinner):
    press(dinner, "endless", pause=6)
    assert "still being recorded" in note_of(dinner)
    dinner.wait(17)
    assert "had no reply yet" in note_of(dinner)


def test_a_clip_that_the_end_of_the_run_cuts_short_is_no_longer_being_recorded(dinner):
    press(dinner, "slow")
    dinner.live.close()
    assert "had no reply yet" in note_of(dinner)


def test_fields_are_named_although_a_message_crashes_the_simulated_member(dinner):
    press(dinner, "quick", pause=6)
    press(dinner, "pay", "quick")
    _, trace, _ = watched(dinner.film, dinner.film.clips[-2])
    assert [one.fields for frame in trace.frames for one in frame.sent if one.kind == "call"] == [
        (("dish", "'soup'"), ("amount", "5")),
        (("dish", "'soup'"), ("seconds", "1")),
    ]


@pytest.mark.slow
def test_the_clip_of_a_refused_commit_opens_there_and_shows_the_versions():
    with VirtualCluster() as cluster, started(subject_of(cluster, "25", "serializable")) as run:
        press(run, "Ann sells jazz", "Bob sells rock")
        run.wait(8)
        frame, trace, (before, after) = watched(run.film, run.film.clips[-1])
    assert [one.text for one in frame.sent] == ["'aborted'"]
    assert "jazz: commit 0: empty [ann]" in before
    assert "jazz: commit 0: empty; commit 1: Ada" in after
    writes = [one for step in trace.frames for one in step.sent if one.text.startswith("('write'")]
    assert [name for name, _ in writes[0].fields] == ["clerk", "key", "value"]


@pytest.mark.slow
def test_the_clip_of_an_order_opens_where_it_arrives_and_not_at_a_poll():
    with VirtualCluster() as cluster, started(subject_of(cluster, "21", "backtrack")) as run:
        [leader] = leaders(run)
        press(run, f"Cut off {leader}", f"Order at {leader}")
        run.wait(6)
        frame, trace, _ = watched(run.film, run.film.clips[-1])
    [message] = [one for step in trace.frames for one in step.sent if one.id == frame.message]
    assert (message.target, message.text) == (leader, "('command', 'seat 1')")
    [order] = trace.operations
    assert any(
        text.endswith(f"→ {operation_view(order)['result']}") for text in run.film.scenes[-1]["requests"]
    )


@pytest.mark.parametrize("word", ["illegal", "crash"])
def test_the_clip_of_a_failed_run_opens_at_the_violation(run, word):
    press(run, "closed at alpha", f"{word} at alpha")
    assert finish(run).outcome == "wrong"
    run.live.close()
    view = run.film.view()
    frame, _, _ = watched(run.film, run.film.clip_of(view["scenes"][view["opened"]]["action"]))
    assert frame.effects[0].text == repr(word)


def test_a_replay_opens_once_the_reports_show_what_a_reply_has_violated():
    film = Film(["alpha"], "Sign", real=False)
    film.act(Action(0, "It starts."))
    for at, word in ((0, "open"), (2.1, "outdated"), (2.35, "illegal"), (4, "closed")):
        film.record(at, [Row("alpha", {"word": Cell(word)})], {})
    film.violated_at = 2
    view = film.view()
    assert view["scenes"][view["opened"]]["at"] == 2.35


def test_only_the_open_clip_of_the_last_thirty_is_sent_and_none_is_saved(run):
    press(run, *["closed at alpha"] * 31, pause=0.05)
    viewer = ClipViewer(lambda: viewer.draw(run.film), lambda: None)
    button, menu = viewer.controls
    viewer.draw(run.film)
    assert viewer.widget.children == ()
    button.click()
    assert (len(menu.options), menu.index) == (30, 29)
    [latest] = viewer.widget.children
    menu.index = 0
    assert latest.comm is None
    assert viewer.wanted is run.film.clips[0]
    button.click()
    assert viewer.widget.children == ()
    assert "'tick'" not in json.dumps(run.film.view())


@pytest.mark.slow
@pytest.mark.parametrize("quiet", [1, pytest.param(120, marks=pytest.mark.full)])
def test_the_append_that_overwrote_an_entry_can_be_watched(quiet):
    with VirtualCluster() as cluster, started(subject_of(cluster, "21", "backtrack")) as run:
        [old] = leaders(run)
        press(run, f"Cut off {old}", f"Order at {old}", f"Heal {old}")
        run.wait(quiet)
        assert "was seat 1" in rows(run)[old]
        frame, trace, (before, _) = watched(run.film, run.film.clips[-1])
    [message] = [one for step in trace.frames for one in step.sent if one.id == frame.message]
    assert (message.target, message.text[:9]) == (old, "('append'")
    assert not any(name.isdigit() for name, _ in message.fields)
    assert "term" in dict(message.fields)
    assert "next" in before
    earlier = [
        one.variables[old] for one in trace.frames[: trace.frames.index(frame)] if old in one.variables
    ]
    assert "seat 1" in before
    assert "seat 1" in earlier[-1]["log"]
    assert "seat 1" not in frame.variables[old]["log"]
