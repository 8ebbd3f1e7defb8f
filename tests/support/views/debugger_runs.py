"""Runs and failed checks to show in the debugger."""

import pytest

import superlearner as sl
from superlearner.otp import GenServer, cast
from superlearner.teaching.authoring.selftest import cases
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.testing import Cell, Network, Row, VirtualCluster
from tests.support.teaching.judge_solution import SOLUTIONS, cell_in, exercises
from tests.support.views import lab

#: An exercise of each protocol lesson.
EXERCISES = [
    ("15", "votes"),
    *(
        pytest.param(lesson, id, marks=pytest.mark.full)
        for lesson, id in [
            ("16", "atomic"),
            ("19", "board"),
            ("20", "set"),
            ("21", "append"),
            ("21", "backtrack"),
            ("22", "retries"),
            ("23", "handover"),
            ("24", "commit"),
            ("24", "undo"),
            ("25", "conflicts"),
            ("25", "serializable"),
        ]
    ),
]
#: A typical wrong solution of each protocol lesson, and then one for each other kind of evidence.
WRONG_SOLUTIONS = [
    ("15", "votes", "wrong_counts_old_votes.toml"),
    *(
        pytest.param(lesson, id, f"wrong_{name}.toml", marks=pytest.mark.full)
        for lesson, id, name in [
            ("16", "versions", "local_counter"),
            ("19", "board", "depends_on_the_last_post"),
            ("20", "counter", "last_write_wins"),
            ("21", "append", "always_truncates"),
            ("22", "store", "leader_reads_locally"),
            ("23", "handover", "equal_version_accepted"),
            ("24", "commit", "counts_votes"),
            ("25", "serializable", "ignores_empty_lists"),
            ("25", "serializable", "finds_only_cycles_of_two"),
            ("20", "gossip", "assumes_delivery"),
            ("21", "append", "heartbeats_without_a_pause"),
        ]
    ),
]


class Copier(GenServer):
    """Keeps words, and passes on those that are requested of it."""

    def init(self, me, peers):
        return {"peer": peers[0], "words": []}

    def handle_cast(self, message, state):
        match message:
            case ("copy", word):
                return state | {"words": [*state["words"], word]}
            case "typo":
                cast("Beta", ("copy", "lost"))
            case word:
                cast(state["peer"], ("copy", word))
        return state


def words(run):
    for name, state in run.states.items():
        cells = {place: Cell(word) for place, word in enumerate(state["words"], 1)}
        yield Row(name, cells, heading="place")


def captioned_run():
    run = Network(Copier, picture=words).run()
    run.request("alpha", "set-up")
    run.deliver(run.in_flight[0])
    run.request("alpha", "<i>b</i>")
    run.say("Alpha **sends** <u>a word</u>.", ("gamma", 2))
    run.request("alpha", "c")
    run.deliver(run.in_flight[0])
    run.say("Beta has it.", ("beta", 2))
    return run


def first_mistake_checked(name, id):
    lesson = find_lesson(name, lab.ROOT / "lessons")
    case = next(case for case in cases(lesson) if case.exercise.id == id and case.mistake)
    return _checked(lesson, case.exercise, case.source)


def edit_checked(name, id, right, wrong):
    """Check the worked solution with one replacement."""
    lesson = find_lesson(name, lab.ROOT / "lessons")
    source = standalone(lesson, id)
    assert right in source
    return _checked(lesson, exercises(lesson)[id], source.replace(right, wrong))


def solution_checked(name, id, file):
    """Check a file of tests/teaching/solutions."""
    lesson = find_lesson(name, lab.ROOT / "lessons")
    cell = cell_in(SOLUTIONS / lesson.name / id / file)
    return _checked(lesson, exercises(lesson)[id], standalone(lesson, id, cell=cell))


def _checked(lesson, exercise, source):
    given = run_source(source, f"<{lesson.name} {exercise.id}>")[exercise.defines]
    with VirtualCluster() as cluster:
        return sl.lesson(lesson.name, cluster).check(exercise.id, given)
