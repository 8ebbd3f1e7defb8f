"""Helpers for the tests of tables of marks. The checks are replaced: a file states its own verdict."""

import codecs
import csv
import io
import json
from pathlib import Path

from superlearner.teaching.submissions.grader import Grade, Grader
from tests.support.teaching.marking_kit import CODE, grade, write, zipped

RIGHT = f"{CODE}  # right"
WRONG = f"{CODE}  # wrong"
CANVAS = [
    ["Student", "ID", "SIS User ID", "SIS Login ID", "Section", "Lab 1 (88)", "Essay (89)", "Final Score"],
    ["", "", "", "", "", "Manual Posting", "", ""],
    ["    Points Possible", "", "", "", "", "2.50", "10.00", "(read only)"],
    ["Lée, Ann", "4711", "0200001", "alee", "A", "", "7.50", "75.00"],
    ["Ng, Bob", "4712", "0200002", "bng", "A", "0.00", "", ""],
    ["Wu, Cy", "4713", "4711", "cwu", "B", "EX", "", ""],
]
MOODLE = [
    [
        "ID",
        "Vollständiger Name",
        "Status",
        "Gruppe",
        "Bewertung",
        "Bestwertung",
        "Zuletzt geändert (Bewertung)",
    ],
    ["Teilnehmer/in17", "Ann Lee", "Abgegeben", "Rot", "", "2,50", "-"],
    ["Teilnehmer/in18", "Ann Lee", "Abgegeben", "Blau", "", "2,50", "-"],
    ["Teilnehmer/in19", "Cy Wu", "Abgegeben", "Blau", "", "2,50", "-"],
]
INTO_CANVAS = ("--roster", "roster.csv", "--column", "Lab 1")
#: The separator, encoding and decimal mark with which spreadsheets save a table.
FORMS = [(",", "utf-8-sig", "."), (";", "cp1252", ","), ("\t", "utf-16", "."), (";", "mac-roman", ",")]


def replace_checks(tmp_path, monkeypatch) -> list[Path]:
    """Work in `tmp_path`, and return the list that collects the checked files."""
    files = []

    def check(self, exercise, file, failed, scratch):
        files.append(file)
        return Grade.unchecked(
            exercise, "passed" if "right" in file.read_text("utf-8") else "wrong", "Checked."
        )

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(Grader, "_grade_exercise", check)
    return files


def mark(
    files: dict, *words: str, points: float | None = 2.5, exit_code: int = 0, lesson: str = "01"
) -> dict:
    write({"download.zip": zipped(files)})
    worth = () if points is None else ("--points", f"counter={points}")
    done = grade(lesson, "download.zip", "--gradebook", "marks.csv", *worth, "--json", *words)
    assert done.exit_code == exit_code, done.output
    return json.loads(done.stdout or "{}") | {"said": done.stderr}


def save(rows: list, form: tuple = FORMS[0], name: str = "marks.csv") -> None:
    separator, encoding, decimal = form
    with Path(name).open("w", encoding=encoding, errors="replace", newline="") as file:
        csv.writer(file, delimiter=separator).writerows(
            [cell.replace(".", decimal) if cell[:1].isdigit() else cell.removeprefix("'") for cell in row]
            for row in rows
        )


def load(form: tuple = FORMS[0], name: str = "marks.csv") -> list[list[str]]:
    content = Path(name).read_bytes()
    text = content.decode("utf-8-sig" if content.startswith(codecs.BOM_UTF8) else form[1])
    return list(csv.reader(io.StringIO(text), delimiter=form[0]))


def column(at: int) -> list[str]:
    return [row[at] for row in load()[1:]]


def edit(row: int, cells: dict[int, str], name: str = "marks.csv") -> None:
    rows = load(name=name)
    for at, cell in cells.items():
        rows[row][at] = cell
    save(rows, name=name)
