"""Walkthroughs: what a notebook shows of them, their figures, and what an author is told about a broken one."""

from xml.etree import ElementTree as ET

import pytest

from superlearner.teaching import Lesson, NoQuestion, Progress, Questions
from superlearner.teaching.authoring import build
from superlearner.teaching.authoring.figures import update_figures
from superlearner.teaching.authoring.spoilers import reveals, solution_lines

TEXT = """# Greetings

![Beta has a greeting.](figures/25_heard.svg)

```{code-cell}
:tags: [exercise-greeter]

from superlearner.otp import GenServer, cast


class Greeter(GenServer):
    def init(self, me, peers):
        if me == "alpha":
            cast("beta", "<hello>")
            cast("gamma", "<hello>")
        return []

    def handle_cast(self, greeting, heard):
        ### BEGIN SOLUTION
        return [*heard, greeting.upper()]
        ### END SOLUTION
        ### BEGIN STARTER
        # return ...
        ### END STARTER
```

```{code-cell}
q.walkthrough("greeting")
```
"""
CHECKS = """from superlearner.teaching import Exercise, Figure, Walkthrough
from superlearner.testing import Cell, Network, Row


def picture(run):
    for name, heard in run.states.items():
        yield Row(name, dict(enumerate(map(Cell, heard), 1)), pins={"next": len(heard) + 1})


def make(greeter):
    return Network(greeter, nodes=3, faults=["delay_message", "lose_message"], picture=picture)


def play(run):
    run.drop(run.in_flight[1])
    run.say("One greeting is lost.")
    run.deliver(run.in_flight[0])
    assert run.states["beta"] == ["<HELLO>"]
    run.say("Beta **hears** the other.", ("beta", 1))


QUESTIONS = (Exercise(id="greeter", title="Greet", defines="Greeter", passed=print, praise="Yes.", hints=("Add.",)),)
WALKTHROUGHS = (
    Walkthrough("greeting", "Hello", network=make, script=play, of="greeter", figures={"figures/25_heard.svg": 2}),
)


def draw(greeter):
    members = len(make(greeter).run().states)
    assert members == 3
    return f"<svg><title>{members} greeters</title></svg>"


FIGURES = (Figure("figures/25_own.svg", draw, of='greeter'),)
"""


@pytest.fixture
def lesson(tmp_path):
    folder = tmp_path / "lessons" / "25_greetings"
    folder.mkdir(parents=True)
    (folder / "lesson.md").write_text(TEXT)
    (folder / "check.py").write_text(CHECKS)
    lesson = Lesson(folder)
    assert update_figures([lesson]) == ([folder / "figures/25_heard.svg", folder / "figures/25_own.svg"], [])
    build.build([lesson])
    return lesson


def test_a_walkthrough_plays_the_worked_solution_without_showing_it(lesson, tmp_path):
    q = Questions(lesson, Progress(tmp_path / "progress.json"))
    shown = q.walkthrough("greeting")
    assert "2  Beta hears the other." in shown.text
    assert "beta: 1: <HELLO>" in shown.text
    assert solution_lines(lesson)
    assert not reveals(shown._repr_mimebundle_(), solution_lines(lesson))
    with pytest.raises(NoQuestion, match="there are: greeting"):
        q.walkthrough("farewell")


def test_a_figure_shows_its_step_next_to_the_notebook(lesson, tmp_path):
    assert build.check(lesson.folder) == []
    svg = ET.parse(tmp_path / "notebooks/figures/25_heard.svg")
    assert svg.findtext("{*}title") == "Beta hears the other."
    assert {"gamma", "<HELLO>", "<hello>", "next"} <= {text.text for text in svg.findall(".//{*}text")}
    assert ET.parse(tmp_path / "notebooks/figures/25_own.svg").findtext("title") == "3 greeters"


def test_a_walkthrough_whose_solution_crashes_names_that_exception(lesson):
    text = lesson.folder / "lesson.md"
    text.write_text(lesson.text().replace("greeting.upper()", "greeting.uper()"), "utf-8")
    (reported,) = build.check(lesson.folder)
    assert "AttributeError: 'str' object has no attribute 'uper'" in reported


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        ("**hears**", "gets", "25_heard.svg is out of date"),
        ('== ["<HELLO>"]', "== []", "check.py:18: the walkthrough greeting fails with AssertionError."),
        ('svg": 2', 'svg": 30', "has captions 1 to 2"),
        ("} greeters", "} members", "25_own.svg is out of date"),
        (
            "members == 3",
            "members == 30",
            "check.py:30: the figure figures/25_own.svg fails with AssertionError.",
        ),
        ('return f"<svg>', 'f"<svg>', "returns NoneType"),
        ('Figure("figures/', 'Figure("../', "not an .svg file in its folder"),
        ("of='greeter'", "of='other'", "not an exercise"),
        ("'greeter'),)", "'greeter'))", "FIGURES must be a tuple"),
        ('{"figures/', '{"../', "not an .svg file in its folder"),
        ('of="greeter"', 'of="other"', "not an exercise"),
        ("script=play", "script=id", "has no caption"),
        ("len(heard)", "len(0)", "has a picture that fails"),
        ('("greeting"', '("other"', "no such walkthrough; there are: other"),
        ("2}),", "2})", "must be a tuple"),
    ],
)
def test_check_reports_a_walkthrough_or_figure_that_is_no_longer_true(lesson, old, new, problem):
    (lesson.folder / "check.py").write_text(CHECKS.replace(old, new))
    (reported,) = build.check(lesson.folder)
    assert problem in reported
