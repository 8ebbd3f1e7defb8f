"""A real cluster runs on another system."""

from dataclasses import replace
from pathlib import Path

import pytest

from superlearner.teaching.definition.lesson import find_lesson

pytestmark = [pytest.mark.slow, pytest.mark.full, pytest.mark.timeout(900)]
on_both = pytest.mark.parametrize("system", ["imitated_macos", "wine"], indirect=True)

ROOT = Path(__file__).parents[2]
EXAMPLE = (ROOT / "README.md").read_text("utf-8").partition("```python\n")[2].partition("```")[0]
UNSAVED = """
import time
import superlearner as sl

class Holder(sl.GenServer):
    def init(self):
        return 0

    def handle_call(self, request, sender, state):
        return sl.Reply(None, (number for number in range(3)))

with sl.connect(nodes=1) as cluster:
    app = sl.supervisor([sl.child(Holder, name="holder")])
    cluster.create_sandbox("shop", app).call("holder", "hold a generator")
    while not any(alert.rule == "unsaved_state" for alert in cluster.snapshot().alerts):
        time.sleep(0.2)
"""
#: Runs a script, and stops the cluster that it leaves. Wine keeps Linux's pipes open while any process runs.
THEN_STOP = """
import subprocess, sys

stop = [sys.executable, "-m", "superlearner", "stop"]
try:
    subprocess.run([sys.executable, "-c", sys.argv[1]], capture_output=True, check=True)
    sys.exit(subprocess.call([*stop, "--keep"]))
finally:
    subprocess.call([*stop, "--delete"])
"""
OWN_CLUSTER = """
import superlearner as sl
from distributed import Client, LocalCluster

class Box:
    content = None

    def swap(self, new):
        old, self.content = self.content, new
        return old

if __name__ == "__main__":  # Dask's own requirement
    large = bytes(range(256)) * 8000
    with (
        LocalCluster(n_workers=2, host="127.0.0.1", dashboard_address="127.0.0.1:0") as dask,
        Client(dask) as client,
        sl.connect(client, state_dir="state") as cluster,
    ):
        box = cluster.actor(Box, name="aux", checkpoint=sl.Checkpoint(fsync=True))
        box.swap(large).result()
        cluster.sandbox("aux").migrate()
        cluster.chaos.kill_sandbox("aux")
        print(box.swap(None).result() == large)
"""
#: Makes a venv that also has this interpreter's packages, and runs the arguments in it.
IN_VENV = """
import subprocess, sys, venv

venv.create("venv", system_site_packages=True)
sys.exit(subprocess.call([r"venv\\Scripts\\python.exe", *sys.argv[1:]]))
"""
#: The lessons share a cluster, which is slow to start under Wine.
SOLVED = """
import sys
from pathlib import Path

import nbformat
from tests.support.nbval_kit import run_nbval
from tests.support.teaching.solved_lessons import with_expected_output

folder = Path("solved")
folder.mkdir()
for name in sys.argv[1:]:
    nbformat.write(with_expected_output(name), folder / f"{name}.ipynb")
done = run_nbval("--nbval", folder)
sys.exit(done.stdout if done.returncode else 0)
"""
CHOOSE = "from superlearner.cli.lab import choose_simulated; print(choose_simulated(None, requested=False))"


def test_the_readmes_example_runs(system):
    assert system.script(EXAMPLE) == "seat 1\nseat 2\n"


def test_the_demo_passes_in_a_venv_on_windows(wine):
    wine.script(IN_VENV, "-m", "superlearner", "demo")


def test_the_demo_passes_on_macos(imitated_macos):
    imitated_macos.command("demo")


def test_the_table_of_guarantees_holds_on_macos(imitated_macos):
    imitated_macos.run(
        "-m", "pytest", "-q", "-m", "not full", f"{ROOT}/tests/cluster/durability/test_guarantees.py"
    )


@on_both
def test_a_large_state_survives_on_the_users_own_dask_cluster(system):
    assert system.script(OWN_CLUSTER).startswith("True\n")


def test_solved_lessons_pass_on_windows(wine):
    names = [find_lesson(number).name for number in ("01", "06", "10", "11", "17")]
    wine.script(SOLVED, *names)


def test_stop_for_restart_is_refused_on_windows_if_state_cannot_be_saved(wine):
    assert "state would be lost" in wine.script(THEN_STOP, UNSAVED, code=1)


@on_both
def test_lab_keeps_the_result_of_its_test_until_doctor_repeats_it(system):
    impatient = replace(system, variables=system.variables | {"DASK_SUPERLEARNER__START_TIMEOUT": "0.01"})
    cause = "starting three nodes failed: The local cluster was not ready within 0.01 s."
    assert cause in impatient.script(CHOOSE)
    again = system.script(CHOOSE)
    assert cause in again
    assert again.endswith("True\n")
    assert "ok       real cluster: passed" in system.command("doctor")
    assert system.script(CHOOSE) == "False\n"
