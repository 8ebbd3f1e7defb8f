"""Saves a notebook with the views of the importable superlearner: ``python saved_notebook.py FILE``.

It runs on every release, so each cell shows its view only if the release has it.
"""

import os
import sys
import tempfile
from pathlib import Path

import nbformat
from nbclient import NotebookClient

CELLS = (
    """\
from importlib.util import find_spec

import superlearner as sl
from superlearner import otp, testing, views

class Hall(otp.GenServer):
    def init(self, *arguments):
        return 0

    def handle_cast(self, message, sold):
        return sold + 1

cluster = getattr(testing, "VirtualCluster", sl.Cluster)(1)
q = sl.lesson("01", cluster) if hasattr(sl, "lesson") else None""",
    'views.watch(cluster.create_sandbox("hall", Hall))',
    """\
if hasattr(q, "experiment"):
    with q.experiment("process"):
        q.start(Hall).kill("Hall")""",
    """\
if hasattr(getattr(testing, "Network", None), "run"):
    run = testing.Network(Hall).run()
    run.request("alpha", "buy")
    display(run)""",
    """\
if hasattr(cluster, "record"):
    with cluster.record():
        cluster.create_sandbox("recorded", Hall).cast("Hall", "buy")
        cluster.chaos.kill_sandbox("recorded")""",
    """\
if find_spec("superlearner.views.debugger") and find_spec("superlearner.views.debugger.film"):
    with q.deploy(testing.Network(Hall)) as live:
        live.cast("alpha", "buy")
        cluster.sleep(1)
        live.kill("beta")
        cluster.sleep(1)
    display(live)""",
    "cluster.close()",
)


def save_notebook(path: Path) -> None:
    notebook = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(cell) for cell in CELLS])
    with tempfile.TemporaryDirectory() as folder:
        private = {
            f"SUPERLEARNER_{name}": f"{folder}/{name}" for name in ("PROGRESS", "STATE_DIR", "RUNTIME_DIR")
        }
        client = NotebookClient(notebook, store_widget_state=False, record_timing=False)
        client.execute(cwd=folder, env=os.environ | private)
    nbformat.write(notebook, path)


if __name__ == "__main__":
    save_notebook(Path(sys.argv[1]))
