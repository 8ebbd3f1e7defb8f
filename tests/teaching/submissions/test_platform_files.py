"""The files of each platform and of the site, and the feedback pages that go back to the students."""

import json
import re
import shutil
import zipfile
from pathlib import Path

import pytest
from click.testing import CliRunner

from superlearner.cli import main
from superlearner.teaching.definition.lesson import find_lesson
from tests.support.teaching.marking_kit import collect, grade, write, zipped
from tests.support.teaching.table_kit import (
    CANVAS,
    INTO_CANVAS,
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

PAGES = ("--html", "pages")
SITE_ZIP = "superlearner-work-2026-10-05.zip"


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("header", "word", "placeholder"),
    [
        ("Last Name,First Name,Username,Lab 1 [Total Pts: 10 Score] |664617", "attempt", "Needs Grading"),
        (
            "Apellidos,Nombre,Usuario,Lab 1 [Puntos totales: 10 Puntuación] |664617",
            "intento",
            "Necesita calificación",
        ),
        ("Nom,Prénom,Nom d'utilisateur,Lab 1 [Total : 10] |664617", "tentative", "Nécessite une notation"),
        ("Achternaam,Voornaam,Gebruikersnaam,Lab 1 [Totaal: 10] |664617", "poging", "Cijfer nodig"),
    ],
)
def test_blackboards_placeholder_gets_the_mark(header: str, word: str, placeholder: str):
    rows = f"Lee,Ann,alee,{placeholder}\nNg,Bob,bng,{placeholder}(1.25)\nWu,Cy,cwu,Exempt\n"
    write({"roster.csv": f"{header}\n{rows}"})
    files = {f"Lab 1_{user}_{word}_2026-10-05-09-15-00_work.py": RIGHT for user in ("alee", "bng", "cwu")}
    assert "allows 10 points" in mark(files, *INTO_CANVAS)["said"]
    assert column(3) == ["2.5", f"{placeholder}(1.25)", "Exempt"]


def test_a_receipt_identifies_blackboard_in_any_language():
    prefix = "all/Lab 1_alee_尝试_2026-10-05-09-15-00"
    write({f"{prefix}_work.py": RIGHT})
    assert [one.student.id for one in collect("all")] == [""]
    write({f"{prefix}.txt": "名称: Ann Lee (alee)"})
    assert [one.student.id for one in collect("all")] == ["alee"]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("separator", [" - ", "/"])
def test_brightspaces_download_and_ids_are_matched(separator: str):
    heading = "Lab 1 Points Grade <Numeric MaxPoints:2.5 Weight:10>"
    people = ["alee,Lee,Ann", "bng,O'Ng,Bob Jo", "cwu,Wu,Cy", "cwu2,Wu,Cy", "droy,Roy,Di"]
    rows = "".join(f"#0400{n}00,#{person},,#\n" for n, person in enumerate(people))
    write(
        {"roster.csv": f"OrgDefinedId,Username,Last Name,First Name,{heading},End-of-Line Indicator\n{rows}"}
    )
    uploads = {
        "11-88 - Ann Lee - Sep 30, 2026 1159 PM": WRONG,
        "11-88 - Ann Lee - Oct 1, 2026 115 PM": RIGHT,
        "11-88 - Ann Lee - Oct 1, 2026 1205 PM": WRONG,
        "12-88 - bng Bob Jo ONg - 1 October, 2026 915 AM": RIGHT,
        "13-88 - Cy Wu - Oct 1, 2026 915 AM": RIGHT,
    }
    files = {f"{prefix}{separator}work.py": code for prefix, code in uploads.items()}
    [unmatched] = mark(files | {"0400400.py": RIGHT}, *INTO_CANVAS, exit_code=1)["unmatched"]
    assert "matches 2 rows" in unmatched
    assert column(4) == ["2.5", "2.5", "", "", "2.5"]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("groups", "folder", "total"),
    [
        (["Team 1: Raft", "Team 2"], "Team 1 Raft", "2,5"),
        (["Ann's A/B_test & co", "Team 2"], "Anns AB test amp; co", "2,5"),
        (["Team 1/2", "Team 12"], "Team 12", ""),
    ],
)
def test_a_moodle_group_is_found_without_its_punctuation(groups: list[str], folder: str, total: str):
    save(MOODLE, name="roster.csv")
    for row, group in enumerate(groups, 1):
        edit(row, {3: group}, "roster.csv")
    files = {f"{folder}_5_assignsubmission_file/work.py": RIGHT}
    mark(files, "--roster", "roster.csv", "--column", "Bewertung", exit_code=int(not total))
    assert column(4) == [total, "", ""]


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", ["200001_200002", "lab1-200001+200002-20261005", "ann_bob_200001_200002_work"]
)
def test_a_file_with_two_ids_gives_both_the_mark(name: str):
    save(CANVAS, name="roster.csv")
    mark({f"{name}.py": RIGHT}, *INTO_CANVAS)
    assert column(5)[2:] == ["2.5", "2.5", "EX"]


@pytest.mark.slow
def test_a_run_without_a_mark_and_a_workbooks_name_are_reported():
    save(CANVAS, name="roster.csv")
    said = mark({"cwu.py": RIGHT}, *INTO_CANVAS, "--gradebook", "marks.xlsx")["said"]
    assert "No mark was entered into marks.xlsx" in said
    assert "marks.xlsx is written as CSV" in said
    assert not re.search("No mark|as CSV", mark({"alee.py": RIGHT}, *INTO_CANVAS)["said"])


# -- The site's "Download my work" ------------------------------------------------------------------------------------


def from_site(code: str) -> bytes:
    other = json.dumps(
        {"cells": [{"cell_type": "code", "source": 'q = sl.lesson("02")\nq.check("hall", 1)'}]}
    )
    return zipped({"superlearner-work.json": '{"version": 1}', "mine.py": code, "other.ipynb": other})


@pytest.mark.slow
@pytest.mark.parametrize("runs", [["ann/{}", "bob/{}"], ["ann/{} bob/{}"], ["ann bob"]])
def test_archives_from_the_site_are_one_student_each(runs: list[str]):
    write({f"ann/{SITE_ZIP}": from_site(RIGHT), f"bob/{SITE_ZIP}": from_site(WRONG)})
    for paths in runs * 2:
        grade("01", *paths.replace("{}", SITE_ZIP).split(), "--gradebook", "marks.csv")
    assert column(2) == ["1", "0"]


def test_an_archive_from_the_site_is_uploaded_to_canvas():
    save(CANVAS, name="roster.csv")
    mark({f"ngbob_4712_902_{SITE_ZIP}": from_site(RIGHT)}, *INTO_CANVAS)
    assert column(5)[2:] == ["", "2.5", "EX"]


@pytest.mark.slow
def test_an_archive_from_the_site_is_one_learner_in_the_class_report():
    write({f"ann/{SITE_ZIP}": (Path(__file__).parents[2] / "released/0.5.0/work.zip").read_bytes()})
    done = CliRunner().invoke(main, ["lessons", "class", "ann", "--gradebook", "marks.csv", "--json"])
    assert json.loads(done.stdout)["left_out"] == []
    assert column(0) == ["ann"]


# -- Feedback ---------------------------------------------------------------------------------------------------------


def for_moodle() -> dict[str, str]:
    """Return the archive's pages by participant, whom Moodle's importziplib.php finds in this way."""
    pages = {}
    with zipfile.ZipFile("pages/moodle/01_a_process_that_dies.zip") as archive:
        for name in archive.namelist():
            _, participant, *plugin, file = name.split("_", 4)
            assert (plugin, file) == (["assignsubmission", "file"], "01_a_process_that_dies.html")
            pages[participant] = archive.read(name).decode()
    return pages


def test_feedback_is_packed_for_moodle_and_follows_an_edited_mark():
    mark({"Ann Lee_4411_assignsubmission_file/work.py": RIGHT}, *PAGES)
    assert for_moodle() == {"4411": Path("pages/Ann_Lee_4411.html").read_text("utf-8")}
    edit(1, {2: "1"})
    mark({"Bob_4412_assignsubmission_file/work.py": RIGHT}, *PAGES)
    assert {id: "2.5 points" in page for id, page in for_moodle().items()} == {"4411": False, "4412": True}
    assert for_moodle()["4411"] == Path("pages/Ann_Lee_4411.html").read_text("utf-8")


def test_a_page_does_not_contradict_a_mark_from_the_platform():
    save(CANVAS, name="roster.csv")
    edit(3, {5: "1.25"}, "roster.csv")
    mark(dict.fromkeys(["alee.py", "bng.py", "cwu.py"], WRONG), *INTO_CANVAS, *PAGES)
    pages = [path.read_text("utf-8") for path in sorted(Path("pages").iterdir())]
    assert ["0 of 2.5 points" in page for page in pages] == [False, True, False]


@pytest.mark.slow
def test_a_page_does_not_replace_another_lessons():
    shutil.copytree(find_lesson("01").folder, "31_same_title")
    mark({"ann.py": RIGHT}, *PAGES)
    first = Path("pages/ann.html").read_bytes()
    for _ in range(2):
        mark({"ann.py": WRONG}, *PAGES, lesson="31_same_title")
    assert Path("pages/ann.html").read_bytes() == first
    assert column(6) == ["ann_2.html"]


def test_a_new_column_in_brightspaces_export_is_refused():
    write({"roster.csv": "OrgDefinedId,Last Name,First Name,End-of-Line Indicator\n#200001,Lee,Ann,#\n"})
    write({"download.zip": zipped({"11-88 - Ann Lee - Oct 1, 2026 115 PM/work.py": RIGHT})})
    done = grade("01", "download.zip", "--gradebook", "marks.csv", *INTO_CANVAS)
    assert done.exit_code != 0
    assert "Create the item in Brightspace" in done.stderr
    assert not Path("marks.csv").exists()
