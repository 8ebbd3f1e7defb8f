"""The history of a sandbox's applications, and of the versions of a state."""

from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.control.version_history import MAX_VERSIONS, VersionHistory
from superlearner.core.durability.state_versions import StateVersion


def after(*applications):
    history = VersionHistory(b"first", at=0.0)
    for application in applications:
        history.reloaded(application, at=0.0)
    return history


@given(st.lists(st.sampled_from([b"first", b"second", b"third", "undo"])))
def test_rollback_undoes_the_latest_remaining_reload(steps):
    history = after()
    expected = [b"first"]
    for step in steps:
        if step != "undo":
            history.reloaded(step, at=0.0)
            if step != expected[-1]:
                expected.append(step)
        elif len(expected) == 1:
            assert history.previous is None
        else:
            history.rolled_back(history.versions[history.previous].application, at=0.0)
            expected.pop()
        assert history.versions[history.current].application == expected[-1]


def test_withdrawn_version_is_crossed_only_to_return_to_it():
    history = after(b"broken")
    history.rolled_back(b"first", at=0.0)
    history.reloaded(b"next", at=0.0)
    assert history.between(b"first") == [b"next"]
    assert history.between(b"broken") == [b"broken", b"next"]
    assert history.between(b"new") == []


def test_version_that_ran_longest_ago_is_dropped():
    history = after(*(b"%d" % n for n in range(MAX_VERSIONS - 1)), b"first", b"last")
    assert len(history.versions) == MAX_VERSIONS
    assert history.previous == 1
    assert 2 not in history.versions


@given(st.lists(st.tuples(st.sampled_from([1, "two", [3], None]), st.booleans())))
def test_state_fits_the_versions_since_its_last_conversion(steps):
    history = StateVersion(1)
    form = 0
    last_form = {"1": form}
    for version, converts in steps:
        if converts or version not in history.converted_from:
            history = history.converted_to(version) if converts else history.kept_by(version)
            form += converts
            last_form[repr(version)] = form
    for version, _ in steps:
        assert history.fits(version) == (last_form[repr(version)] == form)
        assert history.fits(version) != (version in history.converted_from)
