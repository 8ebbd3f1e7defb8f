"""Timeouts that are scaled to the machine's speed still stop a hanging test."""

from pathlib import Path

import pytest

from tests.support.project.inner_pytest import run_pytest

HANGS = """
    import threading
    import pytest

    @pytest.mark.timeout(50)
    def test_that_hangs():
        threading.Event().wait()

    def test_after_it():
        pass
"""


@pytest.mark.slow
def test_a_test_that_hangs_fails_at_its_scaled_limit(tmp_path: Path):
    done = run_pytest(tmp_path, HANGS, "-p", "pytest_timeout")
    assert "Failed: Timeout (>1.0s)" in done.stdout
    assert "1 failed, 1 passed" in done.stdout
