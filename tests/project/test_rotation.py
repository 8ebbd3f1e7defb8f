"""Rotating tests run in a daily order, within a time budget."""

from __future__ import annotations

from itertools import groupby
from pathlib import Path
from types import SimpleNamespace

import pytest
from inner_pytest import run_pytest
from rotation import VARIABLE, Rotation

TESTS = [
    (Path(file), name) for file in ("a/test_x.py", "b/test_y.py", "a/test_z.py") for name in ("one", "two")
]


def test_order_depends_on_the_day_and_keeps_files_and_folders_together(monkeypatch):
    def order(day):
        monkeypatch.setenv(VARIABLE, f"2026-12-{day:02}")
        items = [SimpleNamespace(path=path, name=name) for path, name in TESTS]
        Rotation(1).pytest_collection_modifyitems(items)
        return [(item.path, item.name) for item in items]

    days = [order(day) for day in range(1, 32)]
    assert order(1) == days[0]
    assert {day[0] for day in days} == set(TESTS)
    for day in days:
        assert len(list(groupby(path for path, _ in day))) == 3
        assert len(list(groupby(path.parent for path, _ in day))) == 2


@pytest.mark.slow
@pytest.mark.parametrize(("minutes", "outcome"), [("0", "1 skipped"), ("10", "1 passed")])
def test_no_test_starts_after_the_deadline(minutes, outcome, tmp_path):
    done = run_pytest(tmp_path, "def test_one():\n    pass\n", "--minutes", minutes)
    assert outcome in done.stdout
