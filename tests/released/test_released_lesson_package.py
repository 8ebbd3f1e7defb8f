"""A lesson that a teacher has packed with a release can still be added, and its checks still work."""

import shutil
import zipfile
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner

from superlearner.cli import main
from superlearner.teaching.authoring.selftest import cases
from superlearner.teaching.definition.lesson import Lesson, find_lesson, find_lessons
from superlearner.teaching.grading.verdicts import judge
from superlearner.testing import VirtualCluster
from tests.support.released.releases import RELEASED


@pytest.fixture(autouse=True)
def own_home(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("USERPROFILE", str(tmp_path))
    monkeypatch.setenv("SUPERLEARNER_PROGRESS", str(tmp_path / "progress.json"))  # lessons go next to it
    monkeypatch.chdir(tmp_path)


def each_package(name: str):
    return pytest.mark.parametrize(
        "package", sorted(RELEASED.glob(f"*/{name}")), ids=lambda path: path.parent.name
    )


def add(package: Path) -> Lesson:
    done = CliRunner().invoke(main, ["lessons", "add", str(package)])
    assert done.exit_code == 0, done.output

    with zipfile.ZipFile(package) as archive:
        # By its number, which the course may have taken since.
        lesson = find_lesson(archive.namelist()[0].partition("_")[0])
        for name in archive.namelist():
            assert (lesson.folder.parent / name).read_bytes() == archive.read(name)
    return lesson


def assert_judged_correctly(examples):
    assert len(examples) > 2  # the worked solution, the starter and the mistakes
    with VirtualCluster() as cluster:
        for case in examples:
            assert case.complaint(judge(case.exercise, case.observe(cluster))) is None


@pytest.mark.slow_after(1)
@each_package("lesson.zip")
def test_package_installs_and_judges_its_examples(package: Path):
    assert_judged_correctly(list(cases(add(package))))


@pytest.mark.slow
@each_package("assignment.zip")
def test_package_without_solutions_judges_the_teachers_examples(package: Path, tmp_path):
    exercises = add(package).questions()
    shutil.unpack_archive(package.with_name("lesson.zip"), tmp_path / "teacher")
    (original,) = find_lessons(tmp_path / "teacher")
    examples = cases(original)
    assert_judged_correctly([replace(case, exercise=exercises[case.exercise.id]) for case in examples])
