"""Marks reach Moodle's students, or the run says why not. The worksheets have the shape of Moodle 5.0's."""

import re
from pathlib import Path

import pytest

from superlearner.teaching.marking.moodle_languages import LANGUAGES
from tests.support.teaching.marking_kit import grade
from tests.support.teaching.table_kit import (
    FORMS,
    MOODLE,
    RIGHT,
    WRONG,
    column,
    edit,
    mark,
    replace_checks,
    save,
)

checked = pytest.fixture(replace_checks, autouse=True, name="checked")

HEADINGS = {
    "en": "Status,Grade,Maximum grade,Grade can be changed,Last modified (submission),Last modified (grade)",
    "de": "Status,Bewertung,Bestwertung,Bewertung kann geändert werden,Zuletzt geändert (Abgabe),"
    "Zuletzt geändert (Bewertung)",
    "fr": "Statut,Note,Note maximale,La note peut être modifiée,Dernière modification (travail remis),"
    "Dernière modification (note)",
    "es": "Estado,Calificación,Calificación máxima,La calificación puede ser cambiada,"
    "Última modificación (entrega),Última modificación (calificación)",
    "ja": "ステータス,評点,最大評点,評点変更可,最終更新日時 (提出),最終更新日時 (評定)",
    "unknown": "Stato,Noto,Maksimumo,Ŝanĝebla,Sendita,Notita",
}
HEADINGS["scale"] = HEADINGS["en"].replace("Maximum grade", "Scale")
HEADINGS["workflow"] = HEADINGS["en"] + ",Marking workflow state"
SUBMITTED = "Submitted for grading"
FIRST = "Friday, 8 January 2027, 9:28 PM"
LATER = "Monday, 1 February 2027, 9:00 AM"


def run(code=RIGHT, headings="en", *words, exit_code=0, form=FORMS[0], **cells) -> dict:
    """Mark Ann's work into a worksheet whose row has these cells."""
    header = ["ID", "Name", *HEADINGS[headings].split(",")]
    row = {"status": SUBMITTED, "grade": "", "maximum": "10.00", "open": "Yes", "at": FIRST, "graded": "-"}
    row |= cells
    row["status"] += " -  - "
    save([header, ["Participant 14", "Ann Lee", *row.values()]], form, name="roster.csv")
    files = {"Ann Lee_14_assignsubmission_file/work.py": code}
    return mark(
        files, "--roster", "roster.csv", "--column", header[3], *words, points=10, exit_code=exit_code
    )


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("language", "status", "notes"),
    [
        ("en", f"{SUBMITTED} - Graded", []),
        ("en", f"{SUBMITTED} - 3 days late", ["Late (3 days)."]),
        ("en", "Draft (not submitted) - 1 hour late", ["Draft, not submitted.", "Late (1 hour)."]),
        ("en", "Handed in", ["Unknown status, so check for late work or a draft: Handed in."]),
        ("de", "Zur Bewertung abgegeben - 3 Tage zu spät", ["Late (3 Tage)."]),
        ("fr", "Remis pour évaluation - En retard de 3 jours - Noté", ["Late (3 jours)."]),
        (
            "fr",
            "Pas de travail remis - Le devoir est en retard de 3 jours",
            ["The worksheet shows no submission."],
        ),
        ("es", "Enviado para calificar - 3 días después", ["Late (3 días)."]),
        ("ja", "評定のために提出済み - 3 日 遅く提出", ["Late (3 日)."]),
    ],
)
def test_the_status_is_noted_and_changes_no_mark(language, status, notes):
    report = run(RIGHT, language, status=status)
    assert report["students"][0]["notes"] == notes
    assert "not checked" not in report["said"]
    assert column(3) == ["10"]


def test_dates_are_read_in_each_language():
    dates = [
        "Tuesday, March 2, 2027, 12:05 AM",
        "Dienstag, 2. März 2027, 00:05",
        "mardi 2 mars 2027, 00:05",
        "martes, 2 de marzo de 2027, 00:05",
        "2027年 03月 2日(火曜日) 00:05",
    ]
    for language, date in zip(LANGUAGES, dates, strict=True):
        assert language.minute(date) == (2027, 3, 2, 0, 5)
        assert language.minute("02/03/2027 00:05") is None


@pytest.mark.parametrize(("headings", "scale"), [("scale", "fail   pass"), ("unknown", "1   2   3")])
def test_a_scale_is_refused_before_grading(headings, scale, checked):
    assert "uses a scale" in run(RIGHT, headings, maximum=scale, exit_code=2)["said"]
    assert not checked
    assert not Path("marks.csv").exists()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cells", "reason"), [({"maximum": "5.00"}, "maximum of 5"), ({"open": "No"}, "lock")]
)
def test_a_mark_that_moodle_would_skip_is_not_entered(cells, reason):
    [refused] = run(exit_code=1, **cells)["refused"]
    assert reason in refused
    assert column(3) == [""]
    run()
    assert column(3) == ["10"]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("typed", "cells", "reason"),
    [
        ("14", {}, "maximum of 10"),
        ("-1", {}, "negative"),
        ("6+4", {}, "needs a number"),
        ("7", {"grade": "10.00", "open": "No"}, "lock"),
    ],
)
def test_a_typed_mark_that_moodle_would_skip_is_kept_and_fails_the_run(typed, cells, reason):
    run(**cells)
    edit(1, {3: typed})
    report = run(exit_code=1, **cells)
    assert reason in report["refused"][0]
    assert "Marks first" not in report["said"]
    assert column(3) == [typed]
    edit(1, {3: "10"})
    assert run(**cells)["refused"] == []


def test_a_typed_mark_is_checked_for_a_student_without_a_submission():
    save(MOODLE, name="roster.csv")
    files = {"Ann Lee_17_assignsubmission_file/work.py": RIGHT}
    options = ("--roster", "roster.csv", "--column", "Bewertung")
    mark(files, *options)
    edit(3, {4: "3"})
    report = mark(files, *options, exit_code=1)
    assert report["refused"][0].startswith("Teilnehmer/in19: the table has 3,")
    assert "a new mark for Ann Lee (17)." in report["said"]


def test_an_exported_locked_grade_is_accepted_in_place():
    assert run(RIGHT, "en", "--gradebook", "roster.csv", grade="7.00", open="No")["refused"] == []


def test_only_a_higher_maximum_may_be_shared_with_another_lesson():
    assert "If another lesson gives the remaining 4, change nothing" in run(WRONG, maximum="14.00")["said"]
    assert "not scaled. Set them with --points" in run(WRONG, maximum="5.00")["said"]


def test_a_penalty_from_moodle_is_listed_once_and_noted_in_the_printed_table():
    run()
    report = run(grade="7.00", graded=LATER)
    assert report["missing"] == []
    assert report["kept"][0].endswith("The earlier mark was 10.")
    done = grade(
        "01", "download.zip", "--roster", "roster.csv", "--column", "Grade", "--gradebook", "marks.csv"
    )
    assert "See the summary for the mark that counts." in done.stdout


def test_a_locked_grade_that_is_right_needs_no_upload():
    assert "has no new mark" in run(grade="10.00", open="No")["said"]


@pytest.mark.slow
@pytest.mark.parametrize("seen_uploaded", [True, False])
def test_a_new_attempt_is_marked_once_it_is_submitted(seen_uploaded):
    run(WRONG)
    if seen_uploaded:
        run(WRONG, grade="0.00", graded=FIRST)
    for status in ("Draft (not submitted)", "Reopened"):
        report = run(status=status, at=LATER, graded=LATER)
        assert "the empty cell is kept" in report["kept"][0]
        assert report["missing"] == []
        assert column(3) == [""]
    report = run(at=LATER, graded=LATER)
    assert "new work was submitted since the mark of 0" in report["changes"][-1]
    assert report["kept"] == report["missing"] == []
    assert column(3) == ["10"]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("language", "at", "cell"),
    [
        ("en", LATER, "10"),
        ("en", FIRST, ""),
        ("en", "2027-01-08 21:28", ""),
        ("en", "Friday, 8 January 2027, 11:00 AM", ""),
        ("unknown", LATER, ""),
    ],
)
def test_an_emptied_cell_is_filled_only_for_later_work(language, at, cell):
    run(WRONG, language, grade="0.00", graded=FIRST)
    report = run(RIGHT, language, at=at)
    assert column(3) == [cell]
    assert bool(report["kept"]) == bool(report["missing"]) == (not cell)


def test_a_record_without_dates_takes_them_from_its_export():
    run(WRONG, grade="0.00", graded=FIRST)
    record = Path("marks.csv.record.json")
    earlier, removed = re.subn(rb',"submitted_at":"[^"]*"', b"", record.read_bytes())
    assert removed == 1
    record.write_bytes(earlier)
    run(at=LATER)
    assert column(3) == ["10"]


def test_a_reopened_attempt_stays_empty_in_a_new_table():
    assert "reopened" in run(status="Reopened")["kept"][0]
    assert column(3) == [""]


@pytest.mark.slow
def test_a_draft_whose_mark_was_never_uploaded_is_marked_again():
    run(WRONG, status="Draft (not submitted)")
    run(status="Draft (not submitted)", at=LATER)
    assert column(3) == ["10"]


@pytest.mark.slow
def test_a_mark_that_moodle_skipped_is_entered_again():
    run()
    assert "never uploaded" in run(graded=LATER)["said"]
    assert column(3) == ["10"]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(("language", "needs_option"), [("en", False), ("de", True), ("unknown", True)])
def test_a_regrade_needs_the_option_unless_its_dates_are_english(language, needs_option):
    assert "only English dates" not in run(WRONG, language)["said"]
    said = run(RIGHT, language, grade="0.00", graded=FIRST)["said"]
    assert ("only English dates" in said) == needs_option
    assert ("not checked for late work" in said) == (language == "unknown")
    assert column(3) == ["10"]


def test_a_run_ends_with_the_steps_in_their_order():
    said = run(RIGHT, "workflow", "--html", "pages", maximum="100.00")["said"]
    steps = ["allows 100", "Marks first", "Allow updating", "also overwrites", "Released", "feedback files"]
    assert sorted(steps, key=said.index) == steps


@pytest.mark.slow
@pytest.mark.parametrize("form", FORMS[:3])
def test_a_resaved_worksheet_is_read_and_pointed_out(form):
    said = run(form=form, maximum="100.00")["said"]
    assert "allows 100" in said
    assert ("saved in a different format" in said) == (form != FORMS[0])


def test_another_column_than_the_grade_is_pointed_out():
    said = run(RIGHT, "workflow", "--column", "Marking workflow state")["said"]
    assert "only from the column 'Grade'" in said
