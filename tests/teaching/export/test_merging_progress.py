"""``sl.progress().load`` passes the cases that "Import work" passes in ``frontend/tests/progress.test.js``."""

import json
from dataclasses import fields, replace
from pathlib import Path

import pytest

from superlearner.teaching.learner.progress import Entry, Progress
from superlearner.teaching.ui.course_map import CourseMap

TABLE = Path(__file__).parents[3] / "superlearner/frontend/tests/progress_cases.json"
CASES = json.loads(TABLE.read_text("utf-8"))


def file(entry):
    return json.dumps({"version": 1, "lessons": {"lesson": {"other": {}} | ({"id": entry} if entry else {})}})


@pytest.mark.parametrize("name", CASES)
def test_an_import_is_merged_as_in_the_browser(name, tmp_path):
    case, progress = CASES[name], Progress(tmp_path / "progress.json")
    progress.path.write_text(file(case.get("own")))
    # Python merges the rows of an export, which lack the time of a pass.
    expected = replace(Entry(**case["merged"]), passed_at=case.get("own", {}).get("passed_at"))
    for _ in range(2):
        CourseMap([], progress).load(file(case.get("imported")).encode())
        assert progress.entry("lesson", "id") == expected


def test_every_field_of_an_entry_has_a_case():
    assert {name for case in CASES.values() for name in case["merged"]} == {one.name for one in fields(Entry)}
