"""A class's progress on one page, from exported files."""

import json

import pytest
from click.testing import CliRunner

import superlearner as sl
from superlearner.cli.app import main
from superlearner.teaching import Progress
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.ui.classroom import Classroom, InvalidProgress
from superlearner.teaching.ui.quiz import Quiz

pytestmark = pytest.mark.slow

LESSON = find_lesson("02")


@pytest.fixture
def files(tmp_path, progress_file):
    """Three learners: two predict wrongly in the same way, and one of these has passed the exercise."""
    late, hall = LESSON.questions()["late"], LESSON.questions()["hall"]
    wrong = next(iter(late.choices))
    written = []
    for name, mistake, mark in (
        ("ann", wrong, "passed"),
        ("ben", wrong, "wrong"),
        ("<eve>", None, "not tried"),
    ):
        progress = Progress()
        progress.checked(LESSON.name, "late", "wrong" if mistake else "passed", mistake=mistake)
        progress.checked(LESSON.name, "hall", mark, mistake=hall.mistakes[0].id if mark == "wrong" else None)
        written.append(tmp_path / f"{name}.csv")
        sl.progress().to_csv(written[-1])
        progress_file.unlink()
    return written


def test_step_shows_completion_and_most_common_mistake(files):
    steps = {step.question: step for step in Classroom(files).steps()}
    assert set(steps) == {"late", "hall"}, "questions that nobody has tried are omitted"
    late, hall = steps["late"], steps["hall"]
    assert (late.done, late.tried, late.wrong, late.mistaken) == (3, 3, 2, 2)
    assert late.mistake == next(iter(LESSON.questions()["late"].choices.values()))
    assert (hall.done, hall.tried, hall.wrong, hall.mistaken) == (1, 2, 1, 1)
    assert hall.mistake == LESSON.questions()["hall"].mistakes[0].message


def test_names_are_shown_only_on_request_and_are_escaped(files):
    assert "ann.csv" not in Classroom(files).to_html()
    assert "ben" not in repr(Classroom(files))
    named = Classroom(files, names=True)
    assert "ben.csv" in repr(named)
    assert "&lt;eve&gt;.csv" in named.to_html()
    assert "<eve>" not in named.to_html()


def test_quiz_counts_and_unknown_lesson_keeps_its_ids(tmp_path):
    Quiz().answer("killed", "unknown")
    Quiz(after=True).answer("killed", "zero")
    text = sl.progress().to_csv() + "77_elsewhere,mine,exercise,False,wrong,wrong,,1,0,False,slip\n"
    (tmp_path / "a.csv").write_text(text)
    mine, before, after = Classroom([tmp_path / "a.csv"]).steps()
    assert (mine.text, mine.mistake) == ("mine", "slip")
    assert (before.mistake, after.mistake) == ("I do not know.", "")


def test_first_release_file_is_readable(tmp_path):
    header = "lesson,question,kind,done,outcome,first,sure,tries,hints,solution_shown"
    (tmp_path / "a.csv").write_text(f"{header}\n{LESSON.name},late,prediction,True,wrong,wrong,,1,0,False\n")
    (step,) = Classroom([tmp_path / "a.csv"]).steps()
    assert (step.done, step.wrong, step.mistaken) == (1, 1, 0)


@pytest.mark.parametrize(
    "content", [b"", b"lesson;question\n1;2\n", b"\xff\xfe\x00", b"lesson,question\n02\n"]
)
def test_wrong_file_is_rejected_with_advice(content, tmp_path):
    (tmp_path / "a.csv").write_bytes(content)
    with pytest.raises(InvalidProgress, match=r"a\.csv .*sl\.progress\(\)\.to_csv"):
        Classroom([tmp_path / "a.csv"])


def test_unreadable_file_is_named_and_skipped(files, tmp_path):
    (tmp_path / "fay.csv").write_text("")
    classroom = Classroom([*files, tmp_path / "fay.csv"])
    assert len(list(classroom.steps())) == 2
    for shown in (repr(classroom), classroom.to_html()):
        assert "3 learners; 1 file left out" in shown
        assert "fay.csv is empty." in shown


def test_notebook_progress_file_is_read_directly(tmp_path):
    progress = Progress(tmp_path / "progress.json")
    progress.checked(LESSON.name, "late", "wrong", mistake=next(iter(LESSON.questions()["late"].choices)))
    (step,) = Classroom([progress.path]).steps()
    assert (step.question, step.done, step.mistaken) == ("late", 1, 1)
    progress.path.write_text('{"version": 99}')
    with pytest.raises(InvalidProgress):
        Classroom([progress.path])
    assert progress.path.exists(), "an unreadable file is left in place"


def test_the_command_prints_a_table_or_writes_the_page(files, tmp_path):
    def run(*words):
        return CliRunner().invoke(main, ["lessons", "class", *map(str, words)])

    assert "3 learners" in run(*files).output
    assert len(json.loads(run(*files, "--json").output)["steps"]) == 2
    page = tmp_path / "class.html"
    assert str(page) in run(*files, "--save", page).output
    assert "most common wrong answer" in page.read_text("utf-8")
    assert run().exit_code == 2
    assert "No such file or directory" in run(*files, "--save", tmp_path / "nowhere" / "class.html").stderr
    page.write_text("something else")
    refused = run(page)
    assert refused.exit_code == 1
    assert "is not a progress export" in refused.stderr
