"""A reload gives objects the identity, sharing and classes that pickle would. With ``-s``, it counts the refusals."""

from collections import Counter

import pytest

from tests.support.sandbox.reload_histories import History

STANDARD = pytest.param(range(4), marks=pytest.mark.slow)
FULL = [pytest.param(range(first, first + 25), marks=pytest.mark.full) for first in range(0, 2000, 25)]


@pytest.mark.parametrize("seeds", [STANDARD, *FULL], ids=lambda seeds: f"{seeds[0]}-{seeds[-1]}")
def test_histories_agree_with_pickle(cluster, tmp_path, seeds):
    counts = sum((History(seed, cluster, tmp_path).run() for seed in seeds), Counter())
    print(f"refused {counts['refused']} of {counts['changes']} reloads and rollbacks")  # noqa: T201
    assert counts["refused"] < counts["changes"] / 2
