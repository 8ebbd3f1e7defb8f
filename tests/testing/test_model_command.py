"""The command that plays and replays seeds on the model of a cluster."""

import json

import pytest
from click.testing import CliRunner

from superlearner.core.control.nodes import Nodes
from tests.support.model.__main__ import simulate


def run(*words: str):
    return CliRunner().invoke(simulate, words)


@pytest.mark.slow
def test_simulate_reports_that_guarantees_hold():
    done = run("--seeds", "5")
    assert done.exit_code == 0, done.output
    assert "5 seeds" in done.stdout
    assert "all guarantees held" in done.stdout
    told = json.loads(run("--seeds", "2", "--first", "7", "--json").stdout)
    assert (told["ok"], told["seeds"], told["broken"]) == (True, 2, [])


def test_simulate_prints_the_schedule_of_one_seed_and_plays_a_part_of_it():
    done = run("--seed", "3", "--steps", "0,1", "--trace")
    assert done.exit_code == 0, done.output
    assert "seed 3: nodes" in done.stdout
    assert "CreateRequested" in done.stdout
    told = json.loads(run("--seed", "3", "--steps", "0,1", "--json").stdout)
    assert told["command"] == "python -m tests.support.model --seed 3 --steps 0,1 --trace"
    assert len(told["schedule"]["steps"]) == 2


@pytest.mark.slow
@pytest.mark.full
def test_simulate_plays_a_cluster_of_any_size():
    done = run("--seed", "3", "--nodes", "60", "--sandboxes", "600")
    assert done.exit_code == 0, done.output
    assert done.stdout.startswith("seed 3: nodes 60; ")
    assert " steps\n" in done.stdout
    told = json.loads(run("--seed", "3", "--nodes", "7", "--sandboxes", "9", "--json").stdout)
    assert told["command"] == "python -m tests.support.model --seed 3 --nodes 7 --sandboxes 9 --trace"
    assert told["schedule"]["nodes"][-1] == "alpha-6"
    assert told["events"]["sandbox_created"] == 9
    assert run("--nodes", "0").exit_code == 2


@pytest.mark.slow
@pytest.mark.full
def test_simulate_shrinks_failing_seed_and_prints_replay_command(monkeypatch):
    monkeypatch.setattr(Nodes, "no_quorum", property(lambda _nodes: None))
    done = run("--seeds", "120")
    assert done.exit_code == 1
    assert "BROKEN: without a quorum nothing is started" in done.stdout
    replay = "Replay: python -m tests.support.model "
    (command, *_) = [line for line in done.stdout.splitlines() if line.startswith(replay)]
    again = run(*command.removeprefix(replay).split())
    assert again.exit_code == 1
    assert "BROKEN" in again.stdout


@pytest.mark.parametrize(
    "words", [["--steps", "1"], ["--seed", "1", "--steps", "x"], ["--seed", "1", "--steps", "999"]]
)
def test_simulate_rejects_invalid_steps(words: list[str]):
    done = run(*words)
    assert done.exit_code == 2
    assert "--steps" in done.stderr
