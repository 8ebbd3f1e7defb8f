"""A lesson that a teacher has packed with a release can still be added, and its checks still work."""

from __future__ import annotations

import zipfile
from pathlib import Path

import pytest
from click.testing import CliRunner
from releases import HERE

from superlearner.cli import main
from superlearner.teaching.authoring.selftest import cases
from superlearner.teaching.grading.verdicts import judge
from superlearner.teaching.lesson import find_lesson
from superlearner.testing import VirtualCluster


@pytest.mark.parametrize("package", sorted(HERE.glob("*/lesson.zip")), ids=lambda path: path.parent.name)
def test_package_installs_and_judges_its_examples(package: Path, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("SUPERLEARNER_PROGRESS", str(tmp_path / "progress.json"))  # lessons go next to it
    monkeypatch.chdir(tmp_path)
    done = CliRunner().invoke(main, ["lessons", "add", str(package)])
    assert done.exit_code == 0, done.output

    lesson = find_lesson("25")
    with zipfile.ZipFile(package) as archive:
        for name in archive.namelist():
            assert (lesson.folder.parent / name).read_bytes() == archive.read(name)

    examples = list(cases(lesson))
    assert len(examples) > 2  # the worked solution, the starter and the mistakes
    with VirtualCluster() as cluster:
        for case in examples:
            assert case.complaint(judge(case.exercise, case.observe(cluster))) is None
