import pytest

from superlearner.teaching.grading.kernel_history import NOTEBOOK


@pytest.fixture(autouse=True)
def fresh_kernel(monkeypatch):
    """A drill would run the solution that an earlier test has checked."""
    monkeypatch.setattr(NOTEBOOK, "_memories", {})
