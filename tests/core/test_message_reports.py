"""The text and the routing of message reports."""

from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.message_reports import MAX_TEXT, MESSAGE, message_text, split_reports


@given(st.lists(st.text(max_size=300)))
def test_message_text_is_bounded(value):
    assert len(message_text(value)) <= MAX_TEXT


def test_only_long_messages_are_truncated():
    assert message_text(("buy", 7)) == "('buy', 7)"
    assert message_text(["x" * 100] * 3).endswith("…")


def test_an_unprintable_message_is_named_by_its_type():
    impostor = type("ndarray", (), {"__module__": "numpy"})
    assert message_text(impostor()) == "ndarray"


def test_reports_are_kept_out_of_the_log():
    exited, report = {"kind": "process_exited"}, {"kind": MESSAGE, "detail": {"text": "'secret'"}}
    assert split_reports([exited, report]) == ([exited], [{"text": "'secret'", "after": 1}])
