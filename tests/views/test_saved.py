"""Runs saved as web pages from a journal."""

import json

from click.testing import CliRunner

from superlearner.cli.app import main
from superlearner.cluster.storage.connection_file import journal_path
from superlearner.cluster.storage.journal import Journal
from superlearner.core.history import Event
from superlearner.core.snapshot.rows import ClusterRow, Rows, with_rows


def run_of(page: str) -> dict:
    """Return what a saved page plays."""
    return json.loads(page.partition('id="run">')[2].partition("</script>")[0])


def test_finished_run_is_saved_as_page(tmp_path, monkeypatch):
    monkeypatch.setenv("SUPERLEARNER_STATE_DIR", str(tmp_path))
    journal = Journal(journal_path())
    row = ClusterRow(run=10.0, reachable=1, known=1)
    journal.append(with_rows(Event("cluster_started", 1, 10.0), Rows(at=10.0, complete=True, cluster=row)))
    journal.append(
        with_rows(
            Event("cluster_stopped", 2, 12.0), Rows(at=12.0, cluster=ClusterRow(10.0, control_plane="ended"))
        )
    )
    journal.close()
    done = CliRunner().invoke(main, ["history", "--save", str(tmp_path / "run.html")])
    assert done.exit_code == 0, done.output
    view = run_of((tmp_path / "run.html").read_text("utf-8"))["view"]
    assert (view["real"], view["state"]["glance"]["text"]) == (True, "The cluster has stopped.")
