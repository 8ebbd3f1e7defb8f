"""A progress file written by a release opens whole, and accepts new results."""

import shutil
from pathlib import Path

import pytest
from click.testing import CliRunner

from superlearner.cli import main
from superlearner.teaching import Progress
from tests.support.released.releases import RELEASED, RELEASES, read


@pytest.fixture(params=RELEASES, ids=lambda folder: folder.name)
def recorded(request) -> Path:
    return request.param / "progress.json"


@pytest.fixture
def progress(recorded: Path, tmp_path: Path) -> Progress:
    return Progress(shutil.copyfile(recorded, tmp_path / "progress.json"))


def entries(progress: Progress, lessons):
    """Return every entry, in the fields that were recorded."""
    return {
        lesson: {
            about: {field: getattr(progress.entry(lesson, about), field) for field in entry}
            for about, entry in known.items()
        }
        for lesson, known in lessons.items()
    }


@pytest.mark.slow_after(1)
def test_entries_are_unchanged(recorded: Path, progress: Progress):
    lessons = read(recorded)["lessons"]
    assert lessons
    assert entries(progress, lessons) == lessons
    assert {lesson: set(progress.entries(lesson)) for lesson in lessons} == {
        lesson: set(known) for lesson, known in lessons.items()
    }


@pytest.mark.slow_after(1)
def test_new_results_keep_old_entries(recorded: Path, progress: Progress):
    lessons = read(recorded)["lessons"]
    lesson, about = next(
        (lesson, about)
        for lesson in lessons
        for about in lessons[lesson]
        if lessons[lesson][about]["outcome"] == "wrong"
    )
    before = lessons[lesson].pop(about)
    passed = progress.checked(lesson, about, "passed")
    assert (passed.outcome, passed.tries) == ("passed", before["tries"] + 1)
    assert progress.hinted("another lesson", "ring", 1).hints == 1
    again = Progress(progress.path)
    assert again.entry(lesson, about) == passed
    assert entries(again, lessons) == lessons, "the others are as they were"
    assert not [path for path in progress.path.parent.iterdir() if "unreadable" in path.name]


@pytest.mark.slow
@pytest.mark.parametrize("export", sorted(RELEASED.glob("*/progress.csv")), ids=lambda path: path.parent.name)
def test_export_gives_the_same_class_report_as_its_progress_file(export: Path, tmp_path: Path):
    def report(file: Path) -> str:
        done = CliRunner().invoke(main, ["lessons", "class", str(shutil.copy(file, tmp_path)), "--json"])
        assert done.exit_code == 0, done.output
        return done.stdout

    assert "board" in report(export)
    assert report(export) == report(export.with_suffix(".json"))
