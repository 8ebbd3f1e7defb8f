"""A lesson whose cells and checks import modules from its folder."""

import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

pytest.importorskip("anywidget")

from superlearner.cli.app import main
from superlearner.teaching.authoring.new_lesson import create_lesson
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.lesson_files import LESSONS_VARIABLE
from superlearner.testing import VirtualCluster

MESSAGES = """
from dataclasses import dataclass


@dataclass(frozen=True)
class Write:
    value: object
"""
FIGURE = "figures/50_crossing.svg"


def lessons(*arguments):
    return CliRunner().invoke(main, ["lessons", *map(str, arguments)])


def change(path: Path, replacements: dict[str, str]) -> None:
    text = path.read_text("utf-8")
    for old, new in replacements.items():
        assert old in text
        text = text.replace(old, new)
    path.write_text(text)


@pytest.fixture
def lesson(tmp_path, monkeypatch):
    """The protocol template with a figure, and a message class that its cells and its checks both import."""
    monkeypatch.delenv(LESSONS_VARIABLE, raising=False)
    monkeypatch.chdir(tmp_path)
    folder = create_lesson("Replicas", protocol=True)
    (folder / "replica_messages.py").write_text(MESSAGES)
    change(
        folder / "lesson.md",
        {
            "\nq\n": "\nfrom replica_messages import Write\n",
            '("write", value)': "Write(value)",
            "## Your turn": f"![Two writes.]({FIGURE})\n\n## Your turn",
        },
    )
    change(
        folder / "check.py",
        {
            "from pathlib import Path": "from pathlib import Path\nfrom replica_messages import Write",
            '("write", number)': "Write(number)",
            '("write", "red")': 'Write("red")',
            '("write", "blue")': 'Write("blue")',
            'of="replica"': f'of="replica", figures={{"{FIGURE}": 2}}',
        },
    )
    yield folder
    sys.modules.pop("replica_messages", None)


def test_figure_works_with_a_solution_that_imports_a_module(lesson):
    assert "has not been drawn yet: run `superlearner lessons build`" in lessons("check", 50).output
    for command in (("build", 50), ("check", lesson), ("pack", 50, "--without-solutions")):
        result = lessons(*command)
        assert result.exit_code == 0, result.output
    assert "replica_messages" not in sys.modules

    (lesson / FIGURE).write_text("<svg/>")
    assert "was not packed: 50_crossing.svg is out of date" in lessons("pack", 50, "--with-solutions").output


def test_the_checks_share_a_module_with_cells_that_import_it_later(lesson, tmp_path, monkeypatch):
    lessons("build", lesson)
    monkeypatch.syspath_prepend(tmp_path / "notebooks")
    network = Lesson(lesson).declared("network")
    import replica_messages

    assert network.__globals__["Write"] is replica_messages.Write
    assert Path(replica_messages.__file__).parent == tmp_path / "notebooks"


def test_a_value_of_the_checks_returns_with_its_class_after_they_were_loaded_again(lesson):
    with (lesson / "check.py").open("a") as file:
        file.write(MESSAGES.replace("Write", "Order"))
    order = Lesson(lesson).declared("Order")(1)

    class Echo:
        def echo(self, value):
            return value

    with VirtualCluster() as cluster:
        actor = cluster.actor(Echo)
        assert actor.echo(order).result() == order
        Lesson(lesson).questions()
        assert actor.echo(order).result() == order


def test_a_learners_file_does_not_replace_a_module_of_the_checks(lesson, tmp_path, monkeypatch):
    (lesson / "replica_rules.py").write_text("WHOSE = 'teacher'")
    change(lesson / "check.py", {"from pathlib": "from replica_rules import WHOSE\nfrom pathlib"})
    (tmp_path / "replica_rules.py").write_text("WHOSE = 'learner'")
    monkeypatch.syspath_prepend(tmp_path)
    assert Lesson(lesson).declared("WHOSE") == "teacher"
    assert "replica_rules" not in sys.modules


def test_broken_worked_solution_is_reported_with_its_cell(lesson):
    change(lesson / "lesson.md", {"class Replica(GenServer):": "class Replica(Missing):"})
    line = (lesson / "lesson.md").read_text("utf-8").splitlines().index(":tags: [exercise-replica]") + 1
    assert f"lesson.md:{line}: the worked Replica cannot be defined: NameError" in lessons("build").output


def test_a_module_in_another_encoding_is_reported_with_its_line(lesson):
    lessons("build")
    (lesson / "replica_messages.py").write_bytes(f"{MESSAGES}# café\n".encode("cp1252"))
    assert "replica_messages.py:8: this is not UTF-8" in lessons("pack", 50, "--without-solutions").output


@pytest.mark.full
def test_a_solution_that_uses_the_shared_class_passes_when_run_and_graded(lesson, tmp_path):
    lessons("build")
    result = lessons("check", 50, "--run")
    assert result.exit_code == 0, result.output

    imports = "from superlearner.otp import GenServer, cast\nfrom replica_messages import Write\n"
    (tmp_path / "work.py").write_text(imports + Lesson(lesson).solution("replica"))
    result = lessons("grade", 50, "work.py")
    assert result.exit_code == 0, result.output
