"""The check that no caller sees a counter go backwards."""

import pytest

from superlearner.core.checking.operations import Operation
from superlearner.core.checking.verdicts import never_backwards


@pytest.mark.parametrize(
    ("kind", "value", "invoked", "subject", "holds"),
    [
        ("read", 5, 2.0, "a", True),
        ("read", 4, 2.0, "a", False),
        ("increment", 6, 2.0, "a", True),
        ("increment", 5, 2.0, "a", False),
        ("read", 4, 0.5, "a", True),  # concurrent
        ("read", 4, 2.0, "b", True),
    ],
)
def test_a_reply_is_compared_with_those_received_before_its_request(kind, value, invoked, subject, holds):
    first = Operation("one", "increment", value=5, invoked=0.0, completed=1.0, subject="a")
    unknown = Operation("one", "increment", invoked=1.5, outcome="unknown", subject="a")
    second = Operation("two", kind, value=value, invoked=invoked, completed=3.0, subject=subject)
    assert never_backwards([second, unknown, first]).holds is holds
