"""What `timeline` and `simulate` show of a learner's own steps and code.

13_write_a_supervisor and 14_survive_a_retry_storm use them.
"""

from xml.etree import ElementTree as ET

import pytest

from superlearner.errors import InvalidSpec
from superlearner.otp import Exit
from superlearner.teaching.content.goodput_chart import simulate
from superlearner.teaching.content.retry_storm import Scenario
from superlearner.teaching.content.supervisor_rig import Exits, Start, Worker
from superlearner.teaching.content.supervisor_timeline import timeline

START = Start((Worker("till", cleanup=0.5),), wait=1)


def test_a_timeline_lists_and_draws_a_shutdown():
    run = timeline([START, Exits("supervisor", "shutdown")])
    assert run.lines() == [
        "0 s: the supervisor starts → till starts",
        (
            "1 s: the parent sends the exit signal 'shutdown' → "
            "till exits (shutdown) at 1.5 s, supervisor exits (shutdown) at 1.5 s"
        ),
    ]
    assert {"till", "cleans up", "shutdown"} <= set(ET.fromstring(run.svg()).itertext())


def test_failed_supervisor_is_shown_with_output_and_reason(capsys):
    async def broken(parent, children):
        print("starting")  # noqa: T201
        raise Exit("<b>oops")

    run = timeline([START, Exits("till")], broken)
    assert "starting" in capsys.readouterr().out
    assert run.lines() == ["0 s: the supervisor starts → supervisor exits (<b>oops)"]
    assert "<b>oops" in ET.fromstring(run.svg()).itertext()
    assert "<b>" not in run._repr_html_()


@pytest.mark.parametrize(
    ("steps", "problem"),
    [
        ([], "must be one Start"),
        ([Exits("till")], "must be one Start"),
        ([START, START], "must be one Start"),
        ([START, Exits("tll")], "no process 'tll'. Choose from supervisor, till"),
        ([START, Exits("till", wait=0)], "at least 0.05 s"),
        ([START, Exits("till", wait=1e9)], "at most 120 s"),
    ],
)
def test_steps_that_cannot_be_played_are_refused(steps, problem):
    with pytest.raises(InvalidSpec, match=problem):
        timeline(steps)


def test_a_starter_is_not_run(capsys):
    async def one_for_one(parent, children): ...

    class Retrier:
        async def pay(self, order): ...

    assert timeline([START], one_for_one) is None
    simulate(Scenario(), client=Retrier)
    first, second = capsys.readouterr().out.splitlines()
    assert first.startswith("one_for_one still has `...`")
    assert second.startswith("Retrier still has `...`")
