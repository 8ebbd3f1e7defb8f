"""The pictures of lessons 23 and 24 draw any correct design and mark a violation, and their figures are true."""

import re
from collections import Counter

import pytest

from superlearner.teaching.definition.exercise_script import standalone, worked_solution
from superlearner.teaching.definition.lesson import find_lesson
from tests.support.teaching.judge_solution import LESSONS, SOLUTIONS, exercises

ORDER = (1, "A1", "V1")
MOVE = ("cy", "configure", 2, {"jazz": "beta", "rock": "alpha"})


def played(number, id, request, design=None, mistake=None):
    lesson = find_lesson(number, LESSONS)
    exercise = exercises(lesson)[id]
    cell = design and (SOLUTIONS / lesson.name / id / f"correct_{design}.py").read_text(encoding="utf-8")
    source = standalone(lesson, id, cell=cell)
    for old, new in (mistake or {}).items():
        source = source.replace(old, new)
    namespace = {"__name__": "solution"}
    exec(source, namespace)
    run = exercise.network(namespace[exercise.defines]).run()
    run.request(*request)
    run.sleep(1)
    assert not any(frame.picture_error for frame in run.trace.frames)
    return run


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("number", "id", "request_", "design", "label", "column", "text"),
    [
        ("23", "handover", MOVE, None, "beta", "jazz", "0 sold"),
        ("23", "restart", MOVE, "new_owner_pulls", "alpha", "jazz", "not here"),
        ("24", "commit", ("ann", "buy", *ORDER), None, "shop", 1, "committed"),
        ("24", "recovery", ("ann", "buy", *ORDER), "replays_a_journal", "customer", 1, "committed"),
        ("24", "undo", ("shop", "undo", *ORDER), None, "hall", 1, "closed"),
        ("24", "undo", ("shop", "do", *ORDER), "two_growing_sets", "latest reply", 1, "done"),
        ("24", "saga", ("ann", "buy", *ORDER), "state_machine", "bank", 1, "done"),
    ],
)
def test_picture_shows_the_outcome(number, id, request_, design, label, column, text):
    rows = {row.label: row for row in played(number, id, request_, design).trace.frames[-1].picture}
    assert rows[label].cells[column].text == text


def test_two_owners_are_both_marked():
    run = played("23", "handover", MOVE, mistake={'state["shards"].pop(show)': 'state["shards"][show]'})
    assert set(run.violation.look) == {("alpha", "jazz"), ("beta", "jazz")}


@pytest.fixture(scope="module")
def ring():
    """Return lesson 23, its `place`, and a function that gives a position as a fraction of the ring."""
    lesson = find_lesson("23", LESSONS)
    place = worked_solution(lesson, exercises(lesson)["ring"])
    return lesson, place, lambda text: place.__globals__["position"](text) / 2**64


def texts_in(lesson, figure):
    return re.findall(r">([^<]+)</text>", (lesson.folder / "figures" / figure).read_text(encoding="utf-8"))


def test_the_figure_of_the_ring_has_the_real_positions_and_owners(ring):
    lesson, place, position = ring
    expected = []
    for servers in (["alpha", "beta"], ["alpha", "beta", "gamma"]):
        expected += [
            f"{name} {int(100 * position(f'{name} #0'))}"
            for name in sorted(servers, key=lambda name: position(f"{name} #0"))
        ]
        for show, owner in place(["rock", "tango", "blues", "soul", "pop", "folk"], servers, 1).items():
            expected += [f"{show} {int(100 * position(show))}", f"→ {owner}"]
    assert [
        text for text in texts_in(lesson, "23_ring.svg") if re.fullmatch(r"\w+ \d+|→ \w+", text)
    ] == expected


@pytest.mark.parametrize("points", [1, 10, 100])
def test_the_figure_of_virtual_nodes_has_the_real_shares(ring, points):
    lesson, _, position = ring
    servers = ("alpha", "beta", "gamma")
    ends = sorted((position(f"{name} #{n}"), name) for name in servers for n in range(points))
    arcs = Counter()
    for index, (end, name) in enumerate(ends):
        arcs[name] += (end - ends[index - 1][0]) % 1
    shares = [f"{arcs[name]:.0%}" for name in servers]
    assert " ".join(map("{} {}".format, servers, shares, strict=False)) in " ".join(
        texts_in(lesson, "23_points.svg")
    )
    assert "their shares are {}, {} and {}.".format(*shares) in lesson.text()
