"""Progress files as students really hand them in, the gradebook, and importing progress."""

import csv
import io
import json
import shutil
import zipfile
from pathlib import Path

import pytest
from click.testing import CliRunner

import superlearner as sl
from superlearner.cli.app import main
from superlearner.teaching import Progress
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.export import inputs
from superlearner.teaching.export.gradebook import attribution_warnings, group
from superlearner.teaching.export.parsing import FILE_LIMIT, parse
from superlearner.teaching.export.rows import load_course
from superlearner.teaching.ui.classroom import Classroom, InvalidProgress

pytestmark = pytest.mark.slow

LESSON = "02_someone_is_watching"
COURSE = load_course([find_lesson(LESSON)])
HEAD = "lesson,question,kind,done,outcome,first,sure,tries,hints,solution_shown,mistake\n"
ROW = f"{LESSON},hall,exercise,True,passed,wrong,,2,0,False,\n"
CSV = HEAD + ROW
JSON = json.dumps(
    {"version": 1, "lessons": {LESSON: {"hall": {"outcome": "passed", "first": "wrong", "tries": 2}}}}
)


def run(*words):
    return CliRunner().invoke(main, ["lessons", "class", *map(str, words)])


def write(path: Path, text: str = CSV) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, "utf-8", newline="")
    return path


def export(path: Path, **outcomes: str) -> Path:
    for question, outcome in outcomes.items():
        Progress().checked(LESSON, question, outcome)
    return write(path, sl.progress().to_csv())


@pytest.mark.parametrize(
    "content",
    [
        *(CSV.replace(",", delimiter).encode() for delimiter in (";", "\t", "|", ", ")),
        *(
            text.encode(encoding)
            for text in (CSV, JSON)
            for encoding in ("utf-8-sig", "utf-16", "utf-16-le", "utf-32")
        ),
        *(CSV.replace("\n", end).encode() for end in ("\r\n", "\r", ",,\n\n")),
        JSON.replace(": 2", ': "2"').replace(": 1", ": 1.0").encode(),
        CSV.upper().encode(),
        JSON.replace("lessons", "Lessons").replace("passed", "PASSED").encode(),
        CSV.replace("True", "WAHR").replace(",2,", ",2.0,").encode(),
        f"sep=,\nÜbung 2, März\n\n{CSV}Total,,,1\n".encode("cp1252"),
    ],
)
def test_resaved_file_gives_the_same_row(content):
    (row,) = (row for row in parse("ann", content, COURSE) if row.tries)
    assert [row] == parse("ann", CSV.encode(), COURSE)
    assert (row.done, row.first, row.tries) == (True, "wrong", 2)


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (CSV.replace("True", "maybe"), "line 2: done is 'maybe'"),
        (CSV.replace(",2,", ",1.234,"), "line 2: tries is '1.234'"),
        (CSV.replace("passed", "ok"), "line 2: outcome is 'ok'"),
        (CSV + ROW, "lines 2 and 3, without learner ids"),
        (CSV.replace("sure", "done"), "two columns named 'done'"),
        (CSV.replace("outcome", "result"), "no column named outcome"),
        (HEAD + f"{LESSON},hall,exercise\n", "3 columns in line 2"),
        (HEAD, "no rows"),
        (JSON[:-5], "not valid JSON"),
        ("[" * 100_000, "not valid JSON"),
        (JSON.replace("passed", "ok"), f"invalid value 'ok' for outcome of {LESSON}/hall"),
        ('{"version": 99}', "format version 99"),
        ('{"nbformat": 4}', "is a notebook"),
        ("PK\x03\x04", "save it as CSV"),
    ],
    ids=lambda value: value[:30],
)
def test_ambiguous_file_is_refused_with_its_cause(content, cause):
    with pytest.raises(InvalidProgress, match=f"^ann .*{cause}"):
        parse("ann", content.encode(), COURSE)


def test_a_learner_in_a_legacy_code_page_is_refused_until_the_file_is_saved_as_utf_8():
    text = f"learner,{HEAD}Paweł,{ROW}"
    with pytest.raises(InvalidProgress, match=r"line 2: the learner 'Pawe\?' is not .*CSV UTF-8"):
        parse("ann", text.encode("cp1250"), COURSE)
    assert [row.learner for row in parse("ann", text.encode("utf-8-sig"), COURSE)] == ["paweł"]


def test_folders_and_nested_archives_are_read_and_left_unchanged(tmp_path):
    folder = tmp_path / "in"
    write(folder / "Ann_1_file" / "progress.csv")
    write(folder / "__MACOSX" / "._progress.csv", "junk")
    with zipfile.ZipFile(folder / "ben.zip", "w") as archive:
        archive.writestr("progress.json", JSON)
    before = {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}
    for source in (folder, shutil.make_archive(str(tmp_path / "all"), "zip", folder)):
        classroom = Classroom([source, source])
        assert ([learner.names for learner in classroom.learners], classroom.left_out) == (
            [["Ann_1_file"], ["ben"]],
            [],
        )
    assert before == {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def test_oversized_files_and_archives_are_named_and_skipped(tmp_path, monkeypatch):
    write(tmp_path / "ann.csv")
    with (tmp_path / "big.csv").open("wb") as file:
        file.truncate(2**32)
    write(tmp_path / "broken.zip", "no archive")
    monkeypatch.setattr(inputs, "ARCHIVE_LIMIT", 2**20)
    monkeypatch.setattr(inputs, "_INDEX_LIMIT", 1000)
    for name, sizes in {"large": [FILE_LIMIT + 1], "many": [0] * 30, "total": [2**20] * 2}.items():
        with zipfile.ZipFile(tmp_path / f"{name}.zip", "w", zipfile.ZIP_DEFLATED) as archive:
            for number, size in enumerate(sizes):
                archive.writestr(f"{number}.csv", bytes(size))
    classroom = Classroom([tmp_path])
    assert len(classroom.learners) == 1
    assert [line.removeprefix(f"{tmp_path}/") for line in classroom.left_out] == [
        "big.csv is larger than the limit of 8 MiB.",
        "broken.zip is not a valid zip archive.",
        "large.zip/0.csv is larger than the limit of 8 MiB.",
        "many.zip contains too many files.",
        "total.zip unpacks to more than the limit of 1 MiB: unpack the archive first.",
    ]


def test_resubmission_counts_once_and_pasted_exports_count_separately(tmp_path, progress_file):
    first, second = (
        export(tmp_path / "ann.csv", hall="wrong"),
        export(tmp_path / "ann (1).csv", hall="passed"),
    )
    classroom = Classroom([second, first])
    (step,) = classroom.steps()
    assert (len(classroom.learners), step.done, step.wrong, classroom.warnings) == (1, 1, 1, [])
    progress_file.unlink()
    pasted = write(
        tmp_path / "all.csv",
        second.read_text("utf-8") + export(tmp_path / "ben.csv", hall="wrong").read_text("utf-8"),
    )
    assert [(step.done, step.tried) for step in Classroom([pasted]).steps()] == [(1, 2)]


def rows_of(learner: str, *, passed: bool = False):
    row = ROW if passed else ROW.replace("True,passed", "False,wrong")
    return parse("export", f"learner,{HEAD}{learner},{row}".encode(), COURSE)


@pytest.mark.parametrize(
    "name", ["{}.csv", "{}/progress.csv", "{}_101_assignsubmission_file/{}.csv", "{}/lab.csv"]
)
def test_two_students_at_one_computer_are_not_merged(name):
    learners = group(
        {
            name.format("ann", "week"): rows_of("id-shared", passed=True),
            name.format("cy", "week"): rows_of("id-shared"),
            name.format("dan", "other"): rows_of("id-own"),
        }
    )
    assert [learner.rows[LESSON, "hall"].done for learner in learners] == [True, False, False]
    assert "from one computer or account count separately" in attribution_warnings(learners, names=False)[0]


@pytest.mark.parametrize(
    "names",
    [
        ("ann/lab.csv", "cy/lab.csv", "dan/other.csv"),
        ("all/lab.csv", "all/lab (1).csv", "all/lab (2).csv"),
        ("all/progress.csv", "all/progress (1).csv", "all/progress (2).csv"),
    ],
    ids=str,
)
def test_a_file_name_that_may_be_anybodys_merges_nothing(names):
    rows = [rows_of("id-shared", passed=True), rows_of("id-shared"), rows_of("id-own")]
    learners = group(dict(zip(names, rows, strict=True)))
    assert [learner.rows[LESSON, "hall"].done for learner in learners] == [True, False, False]


@pytest.mark.parametrize("name", ["lab", "progress"])
def test_downloads_of_one_name_are_not_merged(name):
    learners = group(
        {
            f"class/{name}.csv": rows_of("id-shared", passed=True),
            f"class/{name} (1).csv": rows_of("id-shared"),
            f"class/{name} (2).csv": rows_of("id-own"),
        }
    )
    assert [learner.rows[LESSON, "hall"].done for learner in learners] == [True, False, False]


def test_a_learners_files_are_merged_by_their_name_or_on_request_by_their_folder():
    weeks = dict.fromkeys(["first/ann.csv", "second/Ann (1).csv"], rows_of("id-own"))
    weeks |= dict.fromkeys(["first/ben.csv", "second/ben.csv"], rows_of("id-other"))
    assert len(group(weeks)) == 2
    files = dict.fromkeys(["ann/first.csv", "ann/second.csv"], rows_of("id-own"))
    assert attribution_warnings(group(files), names=True)[0].endswith("first = second.")
    merged = group(files, by_folder=True)
    assert (len(merged), attribution_warnings(merged, names=True)) == (1, [])


def test_doubtful_attribution_is_reported(tmp_path, progress_file):
    shared = [export(tmp_path / "ann.csv", hall="passed"), export(tmp_path / "ben.csv")]
    assert Classroom(shared, names=True).warnings[0].endswith(": ann = ben.")
    visits = []
    for number, question in enumerate(("hall", "late")):
        progress_file.unlink()
        visits.append(export(tmp_path / "cleo" / f"progress ({number}).csv", **{question: "passed"}))
    assert "--by-folder" in Classroom(visits).warnings[0]
    merged = Classroom(visits, by_folder=True)
    assert (len(merged.learners), [step.done for step in merged.steps()], merged.warnings) == (1, [1, 1], [])


@pytest.mark.parametrize(
    "file", ["ada_101_assignsubmission_file_/progress.csv", "ada_LATE_101_5002_progress-1.csv"]
)
def test_suffixes_of_learning_platforms_are_not_part_of_a_name(tmp_path, file):
    assert Classroom([write(tmp_path / file)]).learners[0].names == ["ada"]


def test_gradebook_has_a_row_per_learner_and_names_stay_text(tmp_path):
    for name in ("=1+1", "007", "Zoë"):
        write(tmp_path / f"{name}.csv")
    for _ in range(2):  # the second run finds the first gradebook among its inputs
        assert run(tmp_path, "--gradebook", tmp_path / "grades.csv").output == f"{tmp_path / 'grades.csv'}\n"
    rows = list(csv.DictReader(io.StringIO((tmp_path / "grades.csv").read_text("utf-8-sig"))))
    assert [(row["name"], row["exercises passed"], row[f"{LESSON} (of 6)"]) for row in rows] == [
        ("'007", "1", "1"),
        ("'=1+1", "1", "1"),
        ("Zoë", "1", "1"),
    ]


@pytest.mark.parametrize("option", ["--save", "--gradebook"])
def test_report_never_replaces_a_submission(tmp_path, option):
    refused = run(option, write(tmp_path / "ann.csv"), write(tmp_path / "ben.csv"))
    assert (refused.exit_code, (tmp_path / "ann.csv").read_text("utf-8")) == (2, CSV)
    assert "Nothing was written" in refused.stderr


def test_chart_puts_the_step_with_most_stuck_learners_first(tmp_path):
    figure = Classroom([export(tmp_path / "ann.csv", late="wrong", hall="wrong")]).figure
    assert figure.x_range.factors == ["02 hall", "02 late"]
    assert figure.select_one({"name": "bars"}).data["y"] == [1, 0, 1, 1]


def test_import_merges_with_current_progress_and_keeps_the_learner_id(tmp_path, progress_file):
    earlier, learner = export(tmp_path / "ann.csv", hall="passed"), Progress().learner_id()
    progress_file.unlink()
    Progress().checked(LESSON, "late", "passed")
    Progress().checked(LESSON, "hall", "wrong")
    assert sl.progress().load(earlier) == 1
    assert {id: entry.outcome for id, entry in Progress().entries(LESSON).items()} == {
        "hall": "passed",
        "late": "passed",
    }
    assert Progress().learner_id() == learner


def test_export_keeps_progress_of_all_lessons_next_to_an_own_lesson(tmp_path, monkeypatch):
    write(tmp_path / "lessons" / "50_own" / "lesson.md", "# Own")
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("SUPERLEARNER_LESSONS", raising=False)
    Progress().checked(LESSON, "hall", "passed")
    Progress().checked("77_elsewhere", "mine", "passed")
    done = {(row.lesson, row.question) for row in sl.progress().rows() if row.done}
    assert done == {(LESSON, "hall"), ("77_elsewhere", "mine")}
