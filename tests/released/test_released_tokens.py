"""A replay token that a release has printed still reproduces the same failure."""

import pytest

from superlearner.testing import explore
from tests.support.released.releases import RELEASED, read
from tests.support.released.searches import SEARCHES

FAILURES = [
    pytest.param(name, failure, id=f"{file.parent.name}-{name}")
    for file in sorted(RELEASED.glob("*/tokens.json"))
    for name, failure in read(file).items()
]


def headline(summary):
    """Return the error's class or the violated property; the wording of the details may change."""
    return summary.partition(": ")[0]


@pytest.mark.slow_after(2)
@pytest.mark.parametrize(("name", "failure"), FAILURES)
def test_token_reproduces_its_failure(name, failure):
    subject, _ = SEARCHES[name]
    report = explore(subject, replay=failure["token"])
    assert report.outcome == "failed"
    assert headline(report.counterexample.summary) == headline(failure["summary"])
    assert not report.skipped
