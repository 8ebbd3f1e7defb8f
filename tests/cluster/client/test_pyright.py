"""Pyright, which VS Code uses, accepts the programs of the manual and finds planted mistakes."""

import doctest
import inspect
import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from superlearner import Cluster
from superlearner.cluster.client.actors.options import Signature
from superlearner.cluster.client.option_types import Declarations
from superlearner.teaching.definition.exercise_script import standalone
from superlearner.teaching.definition.lesson import find_lesson
from tests.support.manual_kit import README, ROOT, blocks

#: In a notebook, a cell may redefine a class.
CELLS = "# pyright: reportRedeclaration=false\n"
MISTAKES = """\
import superlearner as sl

class Counter(sl.GenServer):
    def init(self, start=0):
        return start

    def handle_call(self, request, sender, count):
        return sl.Reply(count, count)

    def handle_cast(self, message):  # mistake
        return 0

cluster = sl.connect()
cluster.actor(dict, 1, name="shop", durable=True, seats=12, workers=4)
cluster.actor(dict, durable="yes")  # mistake
cluster.create_sandbox("shop", Counter, restart="permanant")  # mistake
print(cluster.status().quorom)  # mistake
sl.conect()  # mistake
sl.Cluster().chaos.kill_node()  # mistake
print(sl.connect(asynchronous=True).status().quorum)  # mistake
"""


def programs():
    tutorial = doctest.DocTestParser().get_examples("".join(blocks(ROOT / "docs/tutorial.md", "pycon")))
    # Without the lines that mypy must reject, Pyright checks only the inferred types.
    usage = re.sub(r".*# type: ignore.*\n", "", Path(__file__).with_name("typed_usage.py").read_text("utf-8"))
    return {
        "readme": "".join(blocks(README, "python")),
        "tutorial": CELLS + "".join(example.source for example in tutorial),
        "lesson": standalone(find_lesson("01"), "counter"),
        "usage": usage,
        "mistakes": MISTAKES,
    }


@pytest.mark.full
@pytest.mark.skipif(shutil.which("npm") is None, reason="needs npm")  # or Pyright would download Node.js
def test_pyright_reports_exactly_the_planted_mistakes(tmp_path, monkeypatch):
    monkeypatch.setenv("PYRIGHT_PYTHON_IGNORE_WARNINGS", "1")  # it would look for a newer version
    for name, source in programs().items():
        (tmp_path / f"{name}.py").write_text(source, "utf-8")
    command = [sys.executable, "-m", "pyright", "--outputjson", "--pythonpath", sys.executable]
    done = subprocess.run(command, cwd=tmp_path, stdout=subprocess.PIPE, check=False)
    report = json.loads(done.stdout)
    errors = {
        (Path(one["file"]).stem, one["range"]["start"]["line"]): one["message"]
        for one in report["generalDiagnostics"]
        if one["severity"] == "error"
    }
    planted = {
        ("mistakes", number) for number, line in enumerate(MISTAKES.splitlines()) if "# mistake" in line
    }
    assert report["summary"]["filesAnalyzed"] == len(programs())
    assert errors.keys() == planted, "\n".join(map(str, errors.items()))


@pytest.mark.parametrize(("model", "method"), [(Signature, "actor"), (Declarations, "create_sandbox")])
def test_editors_know_every_option(model, method):
    typed, real = (inspect.signature(getattr(owner, method)) for owner in (model, Cluster))
    assert set(typed.parameters) == set(real.parameters)
