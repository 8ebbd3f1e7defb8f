"""The examples of the manual that use a cluster, on a running one."""

from pathlib import Path

import pytest
from IPython.core.interactiveshell import InteractiveShell

from tests.support.cluster.cluster_kit import destroy_all
from tests.support.manual_kit import PAGES, name_of, needs_cluster, run_examples

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("page", [page for page in PAGES if needs_cluster(page)], ids=name_of)
def test_examples_produce_documented_output(page: Path, cluster, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # an example may write files
    # ipywidgets leaves a shell behind when an earlier test clicks a button; the examples run as in a terminal.
    monkeypatch.setattr(InteractiveShell, "_instance", None)
    failed, tried = run_examples(page, cluster=cluster)
    destroy_all(cluster)
    assert (failed, tried > 0) == (0, True)
