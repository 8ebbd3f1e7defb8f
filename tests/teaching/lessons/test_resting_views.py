"""The step at which each experiment of part one rests, and what is in view there."""

import re

import pytest

import superlearner as sl
from superlearner.teaching import Progress, Questions
from superlearner.teaching.content.shop import Hall
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.grading.kernel_history import NOTEBOOK
from superlearner.testing import VirtualCluster
from superlearner.views.replay.saved import saved
from superlearner.views.replay.storyboard import opened_state, transcript
from superlearner.views.stage import captions
from superlearner.views.stage.playback import Playback
from tests.support.teaching.judge_solution import LESSONS
from tests.support.teaching.lesson_kit import cells_of, replay_view
from tests.support.views import lab
from tests.support.views.replay_invariant import assert_only_the_running_act, assert_true_in_every_detail

#: For each experiment: a label of its cause, the label at which it rests, and the tickets for seats 1 to 5 if it
#: has a seat map.
POINTS = {
    "06": {
        "next": ("checkpoint", "'seat 4'", [1, 1, 1, 2, 1]),
        "lost": ("'seat 1' lost", "'seat 2'", [0, 1]),
        "twice": ("id 'order 17'", "'seat 1'", [1]),
    },
    "11": {
        "cable": ("lease expired", "'seat 2'", []),
        "alone": ("partition", "NoQuorum", []),
        "four": ("partition", "NoQuorum", []),
    },
    "05": {
        "beside": ("ConnectionError", "stops", []),
        "patience": ("×99", "gives up", []),
        "alarm": ("gives up", "SandboxFailed", []),
    },
    "01": {"process": ("from init", "0", []), "program": ("killed", "3", []), "node": ("killed", "4", [])},
    "02": {
        "unwatched": ("killed", "'taken'", []),
        "linked": ("linked to ann", "dies", []),
        "late": ("killed", "'noproc'", []),
    },
    "03": {
        "poison": ("TypeError", "0", []),
        "finished": ("limit: 3 restarts", "SandboxFailed", []),
        "done": ("abnormal reason 'done'", "'reading prices'", []),
    },
    "04": {
        "alone": ("'list 2'", "'list 1'", []),
        "everybody": ("killed", "1", []),
        "finished": ("killed", "'printing'", []),
    },
    "07": {
        "note": ("call by old pid", "ProcessDied", []),
        "thanks": ("cast by old pid", "'seat 1'", []),
        "node": ("killed", "'seat 2'", []),
    },
    "08": {
        "empty": ("gamma killed", "gamma joined", []),
        "copies": ("the freest node", "starts on alpha", []),
        "rule": ("killed", "lost", []),
    },
    "09": {
        "hand": ("destroyed", "'seat 1'", [2, 1, 1, 1, 1]),
        "drain": ("delta draining", "'seat ", [1] * 5),
        "file": ("an open file", "'seat 4'", [1] * 4),
    },
    "10": {
        "short": ("frozen", "'seat 1'", []),
        "long": ("lease expired", "fenced", []),
        "late": ("frozen", "'98 seats are free'", []),
    },
    "12": {"ann": ("'receipt 2'", "'seat 2'", [0, 1]), "repair": ("killed", "'seat 2'", [])},
}
#: The labels that the sequence diagram shows without scrolling.
IN_VIEW = """scroller => {
    const {left, right} = scroller.getBoundingClientRect();
    const isInside = box => box.left >= left && box.right <= right;
    const labels = [...scroller.querySelectorAll(".step:not(.future) text")];
    return labels.filter(label => isInside(label.getBoundingClientRect())).map(label => label.textContent).join();
}"""


@pytest.fixture
def cluster(monkeypatch):
    monkeypatch.setattr(NOTEBOOK, "_memories", {})
    with VirtualCluster() as cluster:
        monkeypatch.setattr(sl, "connect", lambda: cluster)
        yield cluster


def replays_of(number):
    """Run a lesson up to its last experiment, without its checks and live views."""
    lesson = find_lesson(number, LESSONS)
    cells = [cell for cell in cells_of(lesson, solution=True) if "q.check(" not in cell]
    last = max(place for place, cell in enumerate(cells) if "q.experiment(" in cell)
    source = re.sub(r"live = watch\((.*)\)", r"\1", "\n\n".join(cells[: last + 1]))
    memory = run_source(source, f"<{lesson.name}>")["q"]._context.memory
    return {about: memory.replays[about] for about in memory.seen}


def resting_views(number):
    return {about: replay.view() for about, replay in replays_of(number).items()}


def tickets_at_rest(view):
    tickets = [count for hall in view["steps"][view["opened"]]["seats"] for count in hall["tickets"]]
    while tickets and not tickets[-1]:
        tickets.pop()
    return tickets


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("number", POINTS)
def test_each_experiment_rests_on_its_answer(cluster, number):
    replays = replays_of(number)
    assert replays.keys() == POINTS[number].keys()
    for about, (_, answer, tickets) in POINTS[number].items():
        assert_true_in_every_detail(replays[about])
        view = replays[about].view()
        assert_only_the_running_act(view)
        assert answer in view["steps"][view["opened"]]["marks"][-1]["label"], transcript(view)
        assert tickets_at_rest(view)[:5] == tickets, transcript(view)
        state = opened_state(view)
        assert number >= "10" or "leases" not in state["layers"]
        assert state["faults"] or number != "11", "the partition has not healed yet"


@pytest.mark.full_after(1)
@pytest.mark.slow
@pytest.mark.browser
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
@pytest.mark.parametrize("number", POINTS)
def test_the_cause_is_in_view_and_play_starts_over(cluster, number):
    if lab.chromium() is None:
        pytest.skip("needs Chromium")
    views = resting_views(number)
    with lab.browser_page(950, 650) as page:
        for about, (cause, answer, _) in POINTS[number].items():
            page.goto("about:blank")
            page.set_content(saved(views[about]))
            page.locator(".step.current").wait_for()
            labels = page.locator(".scroller").evaluate(IN_VIEW)
            assert cause in labels
            assert answer in labels
            tickets = tickets_at_rest(views[about])
            assert page.locator(".seat.sold").count() == tickets.count(1)
            assert page.locator(".seat.oversold").count() == tickets.count(2)
            assert page.locator(".seat.unconfirmed").count() == tickets.count(0)
            assert page.locator(".tie-top").count() == len(opened_state(views[about])["ties"])
            for node in views[about]["start"]["vacant"] if number < "06" else ():
                assert page.locator(f"[data-node={node}]").bounding_box()["width"] < 120
            play = "button => (button.click(), button.parentNode.textContent)"
            assert "Step 1 of" in page.get_by_role("button", name="Play").evaluate(play)


@pytest.mark.slow
def test_a_seat_whose_reply_was_lost_is_shown_as_sold(cluster):
    [hall] = resting_views("06")["lost"]["steps"][-1]["seats"]
    assert hall["text"] == "1 ticket for 2 seats. Seat 1 was sold, but not confirmed to a customer."


@pytest.mark.slow
def test_the_lesson_on_links_shows_them_and_who_holds_the_seat(cluster):
    views = resting_views("02")
    assert "ann>" in opened_state(views["unwatched"])["processes"]["sandbox/hall"]["value"]
    assert opened_state(views["unwatched"])["ties"] == []
    assert opened_state(views["late"])["processes"]["sandbox/hall"]["value"] == "[Down(<dead ann>, 'noproc')]"
    [notice] = [step["marks"][0] for step in views["late"]["steps"] if "receives Down" in step["text"]]
    assert views["late"]["lanes"][notice["lane"]] == "sandbox", "a dead process sends nothing"
    state = opened_state(views["linked"])
    assert [(tie["kind"], tie["broken"]) for tie in state["ties"]] == [("link", True)] * 2
    assert captions.note(state, "sandbox/hall") == "was linked to ann, bob"
    assert state["vacant"] == ["beta", "gamma"]
    restarted = opened_state(views["linked"] | {"opened": len(views["linked"]["steps"])})
    assert restarted["ties"] == []


@pytest.mark.slow
def test_the_challenge_on_monitors_shows_the_watched_list(cluster):
    def attack(cluster, box):
        box.call("ann", ("hold", "A7"))
        box.call("ann", ("release", "A7"))

    q = Questions(find_lesson("02", LESSONS), Progress(), cluster)
    q.check("challenge", attack)
    assert re.search(r"'watched': [^\"]*A7", str(q._context.memory.replays["challenge"].view()))


@pytest.mark.slow
def test_a_waiting_call_is_drawn_until_its_reply(cluster):
    view = resting_views("10")["short"]
    assert opened_state(view | {"opened": view["opened"] - 1})["callers"]["sandbox"]["waiting"] == 1
    assert opened_state(view)["callers"] == {}


@pytest.mark.slow
def test_placement_is_explained_from_the_record(cluster):
    views = resting_views("08")
    reasons = [step["marks"][0]["note"] for step in views["copies"]["steps"]]
    assert reasons == ["as requested", "as requested", "the freest node", "the freest node"]
    rejoined = opened_state(views["empty"])
    assert captions.note(rejoined, "@gamma").startswith("empty")
    assert not rejoined["left"]
    refilled = opened_state(views["rule"] | {"opened": len(views["rule"]["steps"]) - 1})
    assert not any(captions.note(refilled, f"@{node}") for node in refilled["nodes"])


@pytest.mark.slow
def test_a_partition_shows_whose_lease_is_still_renewed(cluster):
    state = opened_state(resting_views("11")["alone"])
    leases = {name: captions.lease(state, node, state["at"]) for name, node in state["nodes"].items()}
    assert leases == {"alpha": "lease still renewed", "beta": "lease expired", "gamma": "lease expired"}


@pytest.mark.slow
def test_a_live_view_has_the_short_names_and_layers_of_its_lesson(cluster):
    q = Questions(find_lesson("01", LESSONS), Progress(), cluster)
    box = q.start(Hall)
    bank = q.start(Hall, "bank")
    assert Playback(cluster.snapshot(), only=box.id).state["layers"] == ["supervisors"]
    assert Playback(cluster.snapshot()).state["labels"] == {box.id: "sandbox", bank.id: "bank"}
    cluster.create_sandbox("bank", Hall)
    assert Playback(cluster.snapshot()).state["labels"] == {box.id: "sandbox"}, "labels stay unique"


def check_without_recovery(cluster, number, about):
    lesson = find_lesson(number, LESSONS)
    names = run_source(standalone(lesson, about).replace(", recover=True", ""), f"<{about} without recovery>")
    return Questions(lesson, Progress(), cluster).check(about, names[lesson.questions()[about].defines])


@pytest.mark.slow
def test_a_failed_check_shows_the_seat_that_was_sold_twice(cluster):
    shown = check_without_recovery(cluster, "06", "crash")
    assert tickets_at_rest(replay_view(shown))[0] == 2
    assert "Seat 1 was sold twice." in shown.html


@pytest.mark.slow
def test_a_sale_is_listed_before_the_crash_that_forgets_it(cluster):
    text = check_without_recovery(cluster, "12", "shop").text
    sale, crash, *_ = (line.split() for line in text.splitlines() if re.match(r"\s*\+\d", line))
    assert sale[0] == crash[0], "both happen at the same instant"
    assert "got 'seat 1'" in " ".join(sale)
    assert "died" in crash
