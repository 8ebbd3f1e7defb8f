"""The report of a start tells a failed call that is kept from a loss of state."""

from types import SimpleNamespace

import pytest

from superlearner.cli import restore_report
from superlearner.cluster.storage import journal
from superlearner.core.history import Event
from superlearner.errors.phrases import OTHER_PYTHON

KEPT = Event("failed_call_kept", sandbox="shop", reason="its timer raised", detail={"kept": 1})
LOST = Event("state_lost", sandbox="shop", reason="a file is damaged")
KEPT_LINE = "Failed call: shop (its timer raised)."
LOST_LINE = "Lost state: shop (a file is damaged)."


@pytest.mark.parametrize(
    ("events", "lines"),
    [
        ([KEPT], [KEPT_LINE]),
        ([KEPT, LOST], [LOST_LINE, KEPT_LINE]),
        ([LOST, KEPT], [LOST_LINE, KEPT_LINE]),
    ],
)
def test_a_failed_call_neither_counts_as_a_loss_nor_hides_one(monkeypatch, capsys, events, lines):
    monkeypatch.setattr(restore_report, "_settled", lambda _: [SimpleNamespace(id="shop", status="running")])
    monkeypatch.setattr(journal, "read_newest_run", lambda *_: events)
    report = restore_report.RestoreReport()
    report.collect(None)
    report.show()
    assert capsys.readouterr().err.splitlines() == lines
    assert bool(report.as_json()["state_lost"]) == (LOST in events)


def test_under_another_python_it_asks_for_the_program_except_for_a_lesson(monkeypatch, capsys):
    waiting = [
        SimpleNamespace(id=id, status="failed", reason=OTHER_PYTHON) for id in ("shop", "lesson-05-3f2a91")
    ]
    monkeypatch.setattr(restore_report, "_settled", lambda _: waiting)
    monkeypatch.setattr(journal, "read_newest_run", lambda *_: [])
    report = restore_report.RestoreReport()
    report.collect(None)
    report.show()
    (line,) = capsys.readouterr().err.splitlines()
    assert line.startswith("Not restored: shop")
    assert 'if_exists="reload"' in line
