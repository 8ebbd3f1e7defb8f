"""The control machine decides as it did when `traces.txt` was written."""

import os
import shutil
import subprocess
import sys
from dataclasses import dataclass, replace
from enum import Enum

import pytest

from superlearner.core.control.instructions import SetTimer, StopInstance
from superlearner.core.control.machine import ControlState
from superlearner.errors import NoQuorum, StartFailed
from tests.support.core import traces

#: How many runs of each kind are played with the slow tests, and in the full run.
SLOW, FULL = 100, 1_500


def blocks():
    for block in traces.recorded():
        marks = pytest.mark.slow if block.first < SLOW else pytest.mark.full
        if block.first < FULL:
            yield pytest.param(block, id=f"{block.kind} {block.first}", marks=marks)


@pytest.mark.parametrize("block", [*blocks()])
def test_decisions_match_recorded_traces(block):
    changed = [f"{kind} {number}" for kind, number, _ in traces.differing([block], [traces.played(block)])]
    assert not changed, "`python -m tests.support.core.traces check` shows the first step that differs"


def test_every_kind_of_run_is_recorded():
    runs = dict.fromkeys(traces.KINDS, 0)
    for block in traces.recorded():
        assert block.first == runs[block.kind]
        runs[block.kind] += len(block.digests)
    assert runs["simulated"] >= SLOW
    assert runs["scenes"] == len(traces.SCENES)


# -- The trace tooling --


class Late(ControlState):
    """From some point on, checks its nodes a microsecond later."""

    def handle(self, event):
        out = super().handle(event)
        return [
            replace(i, delay=i.delay + 1e-6) if isinstance(i, SetTimer) and "#5" in i.token else i
            for i in out
        ]


def test_changed_decision_is_reported_with_its_step():
    before, now = traces.steps("simulated", 0), traces.steps("simulated", 0, Late)
    assert traces.digest(before) != traces.digest(now)
    number = next(n for n, step in enumerate(before, start=1) if "#5'" in step)
    told = traces.first_difference(before, now)
    assert told.startswith(f"step {number}: ")
    was, is_now = told.splitlines()[1:]
    assert was.startswith("  before: ")
    assert is_now.startswith("  now:    ")
    assert "SetTimer(delay=" in was
    assert was.removeprefix("  before: ") != is_now.removeprefix("  now:    ")


def test_runs_of_different_length_differ():
    assert traces.first_difference(["one", "two"], ["one", "two"]) is None
    assert (
        traces.first_difference(["one", "two"], ["one"])
        == "step 2: two\n  before: two\n  now:    nothing more"
    )


class Colour(Enum):
    RED = "red"


@dataclass
class Point:
    y: int
    x: int = 1


def test_value_rendering_is_canonical():
    assert traces.text({"b": {2, 1}, "a": [None, True]}) == "{'a': [None, True], 'b': {1, 2}}"
    assert traces.text((1.5, "é", b"\0", Colour.RED)) == r"[1.5, '\xe9', b'\x00', 'red']"
    assert traces.text([Point(2), Point(y=2, x=3)]) == "[(y=2), (x=3, y=2)]", "defaults are left out"
    assert traces.text(StartFailed(NoQuorum(1, 3), "shop")) == "start_failed[no_quorum[1, 3], 'shop']"
    stop = StopInstance("shop", "alpha", "tcp://a", 2)
    assert traces.step(stop, [stop]).splitlines()[1].strip() == (
        "StopInstance(address='tcp://a', epoch=2, node='alpha', sandbox='shop')"
    )


def test_nondeterministic_rendering_is_rejected():
    with pytest.raises(TypeError, match="has no text yet"):
        traces.text(object())


@pytest.mark.full
def test_the_command_names_the_run_and_the_step_that_a_change_has_altered(tmp_path):
    for folder in ("superlearner", "tests/support"):
        unwanted = shutil.ignore_patterns("__pycache__", "traces.txt")
        shutil.copytree(traces.ROOT / folder, tmp_path / folder, ignore=unwanted)
    (tmp_path / "tests/__init__.py").touch()
    recorded = traces.Block("alone", 0, tuple(traces.digest(traces.steps("alone", n)) for n in range(3)))
    (tmp_path / "tests/support/core/traces.txt").write_text(f"{recorded}\n", encoding="ascii")
    git = ("git", "-C", str(tmp_path), "-c", "user.name=test", "-c", "user.email=test@localhost")
    for words in (["init", "-q"], ["add", "."], ["commit", "-q", "-m", "Record"]):
        subprocess.run([*git, *words], check=True)

    def check():
        command = [sys.executable, str(tmp_path / "tests/support/core/traces.py"), "check"]
        env = os.environ | {"PYTHONPATH": str(tmp_path)}
        return subprocess.run(command, env=env, capture_output=True, text=True, check=False)

    assert check().stdout == "The machine decides as before in all of 3 runs.\n"
    driver = tmp_path / "tests/support/core/driver.py"
    changed = driver.read_text(encoding="utf-8").replace("self.now += 0.01", "self.now += 0.02")
    driver.write_text(changed, encoding="utf-8")
    found = check()
    assert found.returncode == 1, found.stderr
    first, step, was, is_now = found.stdout.splitlines()
    assert first.startswith("The machine decides otherwise in ")
    assert "of 3 runs. The first is alone " in first
    assert step.startswith("step 1: NodeJoined(")
    assert "at=0.01" in was
    assert "at=0.02" in is_now
