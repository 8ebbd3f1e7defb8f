from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.durability.overdue_changes import OverdueChanges


@given(st.none() | st.integers(1, 100))
def test_the_oldest_change_is_reported_once_with_the_latest_cause(every):
    changes, limit = OverdueChanges(every), max(10, 5 * (every or 0))
    for at, cause in enumerate(["slow", "disk full", ""]):
        changes.unsaved(cause, at)
    assert changes.check(limit - 1) is None
    assert changes.check(limit).endswith(f"{limit} s: disk full")
    assert changes.check(limit + 1) is None
    assert changes.saved()
    assert not changes.saved()


def test_saved_changes_are_never_overdue():
    changes = OverdueChanges(1)
    changes.unsaved("slow", 0)
    assert not changes.saved()
    assert changes.check(100) is None
    changes.unsaved("", 100)
    assert "too busy" in changes.check(110)
