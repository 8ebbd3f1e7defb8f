"""A few seeds of the learner's ledger. `tests.support.learner_ledger` describes it, and runs more."""

import shutil

import pytest

from tests.support.learner_ledger.run import PLACES, play
from tests.support.views import lab

pytestmark = [
    *lab.marks(),
    pytest.mark.skipif(shutil.which("npm") is None, reason="needs Chromium and npm"),
]


@pytest.mark.timeout(600)
@pytest.mark.full_after(1)
@pytest.mark.parametrize("seeds", [(1,), (2, 3, 4, 5)], ids=str)
def test_no_work_is_lost_without_a_browser(tmp_path, seeds):
    with PLACES["node"](tmp_path) as place:
        for seed in seeds:
            play(seed, place, marks=seed <= 2)


@pytest.mark.timeout(900)
@pytest.mark.full
@pytest.mark.parametrize(("where", "seed", "acts"), [("lab", 2, 5), ("lab", 3, 20), ("site", 5, 12)])
def test_no_work_is_lost_in_chromium(tmp_path, where, seed, acts):
    if where == "site":
        pytest.importorskip("jupyterlite_pyodide_kernel")
    with PLACES[where](tmp_path) as place:
        play(seed, place, acts)
