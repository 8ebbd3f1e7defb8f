"""An exercise with a budget, a starter that runs, and a folded walkthrough."""

import pytest

from superlearner.otp import GenServer, cast
from superlearner.teaching import Lesson, Progress, Questions
from superlearner.teaching.authoring.lint import problems
from superlearner.teaching.authoring.selftest import complaints
from superlearner.testing import VirtualCluster

TEXT = """\
```{code-cell} ipython3
:tags: [exercise-save]

from superlearner.otp import GenServer, cast

class Saver(GenServer):
    def init(self, me, peers, disk):
        ### BEGIN SOLUTION
        disk.save(1)
        ### END SOLUTION
        ### BEGIN STARTER
        # for number in range(5):
        #     disk.save(number)
        ### END STARTER
        cast(peers[0], 'hello')
        return {}

    def handle_cast(self, message, state):
        return state
```
"""
CHECK = """\
from superlearner.teaching import DirectedRun, Mistake, Suite, Walkthrough, broke, exercise
from superlearner.testing import Network

def saves(run):
    assert run.writes, "Nothing was saved."

def network(saver):
    return Network(saver, 2, disk=True, always=[saves], faults=[])

start = DirectedRun("it starts", lambda run: {"Writes": run.writes / 2}, measures=True)
wasteful = Mistake("wasteful", broke("budget", during="Writes"), "Too many.", "Why?",
                   {"disk.save(1)": "[disk.save(1) for _ in range(3)]"})
QUESTIONS = (
    exercise(Suite(network, (start,)), id="save", title="Save", defines="Saver", praise="Saved.", hints=("Once?",),
             mistakes=(wasteful,), budget={"Writes": 2}, starter_mistake="wasteful"),
)
WALKTHROUGHS = (Walkthrough("a", "A <b>", network=network, script=lambda run: run.say("Hi."), of="save", folded=True),)
"""


def lesson_in(folder, check=CHECK):
    (folder / "lesson.md").write_text(TEXT)
    (folder / "check.py").write_text(check)
    return Lesson(folder)


def saver(times):
    class Saver(GenServer):
        def init(self, me, peers, disk):
            for number in range(times):
                disk.save(number)
            cast(peers[0], "hello")
            return {}

        def handle_cast(self, message, state):
            return state

    return Saver


@pytest.fixture
def cluster():
    with VirtualCluster(1) as cluster:
        yield cluster


@pytest.mark.slow
def test_correct_attempts_are_judged_and_charted_against_the_budget(tmp_path, cluster):
    q = Questions(lesson_in(tmp_path), Progress(), cluster)
    over = q.check("save", saver(3))
    assert (over.outcome, over.verdict.mistake) == ("wrong", "wasteful")
    assert "Writes: 3 (at most 2)" in over.text
    assert q.rerun("save", saver(4)).outcome == "wrong"
    assert "Nothing was saved." in q.check("save", saver(0)).text

    within = q.check("save", saver(2))
    assert within.outcome == "passed"
    chart = within.widget.children[-1]
    assert [" ".join(line.split()) for line in chart.text().splitlines()[1:]] == [
        "budget 1: 2, 2: 2, 3: 2, next: 2",
        "over 1: 3, 2: 4",
        "within 3: 2",
    ]
    chart.close()


def test_a_limit_that_nothing_measures_is_not_met(tmp_path, cluster):
    lesson = lesson_in(tmp_path, CHECK.replace('{"Writes": 2}', '{"Reads": 2}'))
    shown = Questions(lesson, Progress(), cluster).check("save", saver(1))
    assert shown.outcome == "wrong"
    assert "limits 'Reads', but no directed run has measured" in shown.text


@pytest.mark.slow
def test_a_starter_that_runs_must_make_its_mistake(tmp_path, cluster):
    lesson = lesson_in(tmp_path)
    assert problems(lesson) == complaints(lesson, cluster) == []
    (tmp_path / "lesson.md").write_text(TEXT.replace("range(5)", "range(2)"))
    [complaint] = complaints(lesson, cluster)
    assert "the starter, whose mistake is 'wasteful'," in complaint


def test_an_unknown_starter_mistake_is_reported(tmp_path):
    [problem] = problems(lesson_in(tmp_path, CHECK.replace('mistake="wasteful"', 'mistake="lazy"')))
    assert "'lazy', is not one of its mistakes" in problem


def test_a_folded_walkthrough_shows_only_its_title(tmp_path):
    html = Questions(lesson_in(tmp_path), Progress()).walkthrough("a").html
    assert html.startswith("<details><summary>A &lt;b&gt;</summary>")
    assert html.endswith("</details>")
