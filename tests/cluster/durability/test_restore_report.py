"""The report of a start tells a failed call that is kept from a loss of state."""

from types import SimpleNamespace

import pytest

from superlearner.cli import restore_report
from superlearner.cluster.storage import journal
from superlearner.core.history import Event

KEPT = Event("state_lost", sandbox="shop", reason="its timer raised", detail={"kept": 1})
LOST = Event("state_lost", sandbox="shop", reason="a file is damaged")


@pytest.mark.parametrize(
    ("events", "line"),
    [
        ([KEPT], "Failed call: shop (its timer raised)."),
        ([KEPT, LOST], "Lost state: shop (a file is damaged)."),
        ([LOST, KEPT], "Lost state: shop (a file is damaged)."),
    ],
)
def test_a_failed_call_neither_counts_as_a_loss_nor_hides_one(monkeypatch, capsys, events, line):
    monkeypatch.setattr(restore_report, "_settled", lambda _: [SimpleNamespace(id="shop", status="running")])
    monkeypatch.setattr(journal, "read_newest_run", lambda *_: events)
    report = restore_report.RestoreReport()
    report.collect(None)
    report.show()
    assert capsys.readouterr().err.splitlines() == [line]
