"""The predictions of lesson 1, on the record of a notebook whose cells are run in any order."""

from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from superlearner.core.checking.operations import Operation
from superlearner.core.history import Event
from superlearner.teaching.definition.check import Observation
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.grading.verdicts import compare

LESSON = Lesson(Path(__file__).parents[3] / "lessons" / "01_a_process_that_dies")
QUESTIONS = LESSON.questions()
SANDBOX = "lesson-01-abcd"
#: What a cluster does, whatever the notebook's variables say.
TRUTH = {"process": "fresh", "program": "checkpoint", "node": "elsewhere"}


class Notebook:
    """A simulated learner: each cell produces the events and replies that it would on a real cluster."""

    def __init__(self):
        self.now, self.events, self.calls, self.nodes = 0.0, [], [], ["alpha", "beta"]
        self.create()

    def event(self, kind, **fields):
        self.now += 1
        self.events.append(
            Event(
                kind,
                seq=len(self.events),
                at=self.now,
                **{"sandbox": SANDBOX, "node": self.nodes[0]} | fields,
            )
        )

    def call(self, request, value):
        self.now += 1
        self.calls.append(
            Operation(
                "client",
                "call",
                request,
                self.now,
                self.now + 0.5,
                value=value,
                subject=f"{SANDBOX}/counter",
            )
        )

    def create(self):
        self.value, self.saved, self.seq, self.epoch = 0, 0, 0, 1
        self.event("sandbox_created", epoch=1)
        self.event("sandbox_started", epoch=1)

    def increment(self):
        self.value += 1
        self.call("increment", self.value)

    def ask(self):
        self.call("value", self.value)

    def checkpoint(self):
        self.saved, self.seq = self.value, self.seq + 1
        self.event("checkpoint_stored", epoch=self.epoch, detail={"seq": self.seq})

    def kill_process(self):
        self.value = 0
        self.event("process_exited", name="counter", reason="killed")
        self.event("process_restarted", name="counter")

    def kill_program(self):
        self.event("host_exited", reason="killed (SIGKILL)")
        self.back()

    def kill_node(self):
        self.event("node_lost", sandbox=None)
        self.nodes.reverse()
        self.event(
            "sandbox_restarting",
            reason="node 'x' was lost: its process has ended",
            reason_code="node_lost",
            epoch=self.epoch + 1,
        )
        self.back()

    def kill_two_nodes(self):
        """Kill a node before the previous one has rejoined: without a quorum, the failover has to wait."""
        self.event("sandbox_lost", reason="no quorum", epoch=self.epoch)
        self.nodes.reverse()
        self.event("sandbox_restarting", reason="no quorum", epoch=self.epoch + 1)
        self.back()

    def kill_two_nodes_and_wait(self):
        """The same, and the node that was killed last is back first."""
        self.event("sandbox_lost", reason="no quorum", epoch=self.epoch)
        self.event("sandbox_restarting", reason="no quorum", epoch=self.epoch + 1)
        self.back()

    def back(self):
        self.value = self.saved
        # A checkpoint is known by the epoch in which it was stored; this model keeps to the first one.
        restored = [self.epoch, self.seq] if self.seq else None
        self.event("sandbox_restarted", detail={"restored": restored})

    def verdict(self, about, predicted):
        seen = Observation(tuple(self.events), calls=tuple(self.calls), sandbox=SANDBOX)
        return compare(QUESTIONS[about], predicted, seen)


def play(*cells):
    notebook = Notebook()
    for cell in cells:
        getattr(notebook, cell)()
    return notebook


CELLS = ["create", "increment", "ask", "checkpoint", "kill_process", "kill_program", "kill_node"]
CELLS += ["kill_two_nodes", "kill_two_nodes_and_wait"]
COUNT = ("increment",) * 5


@given(st.lists(st.sampled_from(CELLS), max_size=25))
@example([*COUNT, "kill_process", "ask", *COUNT, "ask"])
@example([*COUNT, "kill_process", *COUNT, "ask"])
@example([*COUNT, "checkpoint", "increment", "kill_program", "kill_process", "ask"])
def test_verdict_is_correct_in_any_cell_order(cells):
    notebook = play(*cells)
    for about, truth in TRUTH.items():
        for choice in QUESTIONS[about].choices:
            outcome = notebook.verdict(about, choice).outcome
            assert outcome in ("not tried", "passed" if choice == truth else "wrong"), (about, choice)


@pytest.mark.parametrize(
    ("about", "cells", "evidence"),
    [
        ("process", [*COUNT, "kill_process", "ask"], ["process_exited", "process_restarted", "call"]),
        (
            "process",
            [*COUNT, "kill_process", "ask", *COUNT, "ask"],
            ["process_exited", "process_restarted", "call"],
        ),
        (
            "program",
            ["increment", "checkpoint", "increment", "kill_program", "ask"],
            ["checkpoint_stored", "host_exited", "sandbox_restarted", "call"],
        ),
        (
            "node",
            ["increment", "checkpoint", "kill_node", "ask"],
            ["checkpoint_stored", "sandbox_restarting", "sandbox_restarted", "call"],
        ),
        (
            "node",
            ["increment", "checkpoint", "kill_two_nodes", "ask"],
            ["checkpoint_stored", "sandbox_lost", "sandbox_restarted", "call"],
        ),
    ],
)
def test_lesson_run_in_order_is_judged_with_evidence(about, cells, evidence):
    notebook = play(*cells)
    verdict = notebook.verdict(about, TRUTH[about])
    assert verdict.outcome == "passed"
    assert [item.kind for item in verdict.evidence] == evidence
    others = set(QUESTIONS[about].choices) - {TRUTH[about]}
    assert {notebook.verdict(about, choice).outcome for choice in others} == {"wrong"}


@pytest.mark.parametrize(
    ("about", "cells"),
    [
        ("process", [*COUNT]),
        ("process", [*COUNT, "kill_process"]),
        ("process", [*COUNT, "kill_process", "increment", "ask"]),
        ("process", ["kill_process", "ask"]),
        ("process", [*COUNT, "kill_process", "ask", "create"]),
        ("program", ["increment", "checkpoint", "kill_program", "ask"]),
        ("program", ["increment", "checkpoint", "increment", "kill_program", "kill_process", "ask"]),
        ("node", [*COUNT, "kill_node", "ask"]),
        ("node", ["increment", "checkpoint", "kill_two_nodes_and_wait", "ask"]),
    ],
)
def test_inconclusive_record_is_not_judged(about, cells):
    assert play(*cells).verdict(about, TRUTH[about]).outcome == "not tried"
