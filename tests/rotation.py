"""``pytest -m rotating --minutes N``: run tests in an order that changes daily, and start none after N minutes."""

from __future__ import annotations

import datetime as dt
import os
import time
from random import Random

import pytest

#: Selects another day's order, as in 2026-12-31.
VARIABLE = "SUPERLEARNER_TEST_DAY"


class Rotation:
    def __init__(self, minutes: float) -> None:
        self._deadline = time.monotonic() + 60 * minutes
        self._day = os.environ.get(VARIABLE) or dt.datetime.now().astimezone().date().isoformat()

    def pytest_report_header(self) -> str:
        return f"order: {VARIABLE}={self._day}"

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        """Shuffle the tests, but keep each folder and file together: they may share a cluster."""

        def position(item: pytest.Item) -> list[float]:
            names = item.path.parent.name, item.path.name, item.name
            return [Random(f"{self._day} {name}").random() for name in names]

        items.sort(key=position)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self) -> None:
        if time.monotonic() > self._deadline:
            pytest.skip("out of time today")
