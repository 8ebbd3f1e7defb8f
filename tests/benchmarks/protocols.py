"""Compare lessons 15 and 16 with their scripted harness at commit 9c40a44c: ``python tests/benchmarks/protocols.py``.

Both versions take turns in fresh interpreters. Each measures the CPU time of every check with its worked solution, and
the messages that lesson 15's voter gets delivered per CPU second, with all requirements checked and with none.
"""

from __future__ import annotations

import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from dataclasses import replace
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BEFORE = "9c40a44c"
CHECKS = {"15": ("detector", "votes", "restart"), "16": ("majority", "versions", "atomic")}
ROUNDS = 2


def measure() -> dict[str, float]:
    import superlearner as sl
    from superlearner import testing
    from superlearner.teaching.authoring.exercise_script import run_source, standalone
    from superlearner.teaching.lesson import find_lesson
    from superlearner.teaching.protocols import election

    figures, solutions = {}, {}
    for name, ids in CHECKS.items():
        lesson = find_lesson(name)
        for id in ids:
            solutions[id] = run_source(standalone(lesson, id), f"<{id}>")[lesson.questions()[id].defines]
            with testing.VirtualCluster() as cluster:
                began = time.process_time()
                assert sl.lesson(lesson.name, cluster).check(id, solutions[id]).outcome == "passed"
                figures[f"check {id}, CPU s"] = time.process_time() - began
    for label, options in (
        ("messages per CPU s", {}),
        ("the same, unchecked", {"always": (), "sometimes": ()}),
    ):
        began = time.process_time()
        if hasattr(election, "network"):
            network = election.network(solutions["votes"])
            network = replace(network, eventually=(), **options) if options else network
            messages = testing.explore(network, runs=100 if options else 200).coverage.messages
        elif options:  # the harness always checks
            figures[label] = figures["messages per CPU s"]
            continue
        else:
            messages = _harness(election, solutions["votes"])
        figures[label] = messages / (time.process_time() - began)
    return figures


def _harness(election, voter) -> int:
    from superlearner.testing import VirtualCluster

    delivered, arrive = [], election.Network._arrive
    election.Network._arrive = lambda self, message: (delivered.append(None), arrive(self, message))
    for seed, scenario in enumerate(election.VOTER.scenarios):
        with VirtualCluster(election.NODES, seed=seed) as cluster:
            election.play(cluster, election.members(voter), scenario.script, seed)
    return len(delivered)


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        archive = subprocess.run(["git", "archive", BEFORE], cwd=ROOT, capture_output=True, check=True).stdout
        subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
        results: dict[str, list[dict[str, float]]] = {folder: [], str(ROOT): []}
        for tree in [*results] * ROUNDS:
            env = os.environ | {"PYTHONPATH": tree, "SUPERLEARNER_PROGRESS": f"{folder}/progress.json"}
            output = subprocess.check_output([sys.executable, __file__, "--measure"], cwd=tree, env=env)
            results[tree].append(json.loads(output))
    for name in results[folder][0]:
        before, now = (statistics.fmean(one[name] for one in rounds) for rounds in results.values())
        print(f"{name:24} {BEFORE} {before:8,.1f}   now {now:8,.1f}   ratio {now / before:.2f}")


if __name__ == "__main__":
    print(json.dumps(measure())) if "--measure" in sys.argv else main()
