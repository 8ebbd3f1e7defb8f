"""Checks, marks and the site are the same on another system as on Linux."""

import subprocess
import sys
import zipfile

import pytest

from superlearner.teaching.definition.exercise_script import standalone
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.submissions.starter import exercises
from tests.support.systems.system_kit import System

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

ENDLESS_HANDLER = """
from superlearner.otp import GenServer

class Counter(GenServer):
    def init(self, start=0):
        return start

    def handle_call(self, request, sender, state):
        while True:
            pass
"""
ENDLESS_FUNCTION = """
import superlearner as sl

def evening():
    while True:
        pass

print(ascii(sl.lesson("03", sl.connect()).check("jobs", evening)))
"""
SITE = """
from pathlib import Path
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.site.build import build_site

print(build_site(Path("site"), [find_lesson("01")], next(Path().glob("pyodide-*.tgz"))))
"""


def mark_class(system: System) -> str:
    """Mark a download with names that cp1252 lacks or Windows refuses, and return the table of marks."""
    correct = standalone(find_lesson("01"), "counter")
    with zipfile.ZipFile(system.folder / "class.zip", "w") as download:
        download.writestr("Łucja/final?.py", correct)
        download.writestr("Con/aux.py", ENDLESS_HANDLER)
    assert "Łucja" in system.command(
        "lessons", "grade", "01", "class.zip", "--gradebook=marks.csv", "--html=pages"
    )
    [page] = system.folder.glob("pages/Con*.html")
    assert "Counter.handle_call did not return within 5 s" in page.read_text("utf-8")
    return (system.folder / "marks.csv").read_text("utf-8").replace(page.name, "Con.html")


@pytest.fixture(scope="module")
def marks_on_linux(tmp_path_factory):
    folder = tmp_path_factory.mktemp("linux")
    return mark_class(System("Linux", sys.executable, folder, str(folder)))


@pytest.mark.full
def test_a_class_with_an_endless_loop_gets_the_same_marks_as_on_linux(system, marks_on_linux):
    assert "Łucja,,1,1," in marks_on_linux
    assert mark_class(system) == marks_on_linux


@pytest.mark.full
def test_a_check_stops_an_endless_function(system):
    assert "Your code did not return within 5 s" in system.script(
        ENDLESS_FUNCTION, SUPERLEARNER_SIMULATED="1"
    )


@pytest.mark.full
def test_a_solution_that_writes_to_the_checks_file_passes(wine):
    lesson = find_lesson("09")
    [exercise] = exercises(lesson)
    (wine.folder / "work.py").write_text(standalone(lesson, exercise), "utf-8")
    assert "1 of 1 passed" in wine.command("lessons", "grade", "09", "work.py")


@pytest.mark.full
@pytest.mark.parametrize("system", ["imitated_macos", "wine"], indirect=True)
def test_a_site_is_built(system):
    version = pytest.importorskip("jupyterlite_pyodide_kernel.constants").PYODIDE_VERSION
    # Under Wine, Node.js cannot open a connection.
    subprocess.run(["npm", "pack", "--silent", f"pyodide@{version}"], cwd=system.folder, check=True)
    warnings = system.script(SITE).splitlines()
    assert [
        line for line in warnings if line and "the link to" not in line
    ] == []  # the other lessons are missing
    site = system.folder / "site"
    assert "01_a_process_that_dies.ipynb" in (site / "api/contents/all.json").read_text("utf-8")
    assert "viewer-" in (site / "read/01_a_process_that_dies.html").read_text("utf-8")  # a recorded run
    assert "\\\\" not in (site / "jupyter-lite.json").read_text("utf-8")
