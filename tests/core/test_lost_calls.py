"""The reports about a sandbox's own unanswered calls."""

import pytest

from superlearner.core.health.close_losses import losses_at_close
from superlearner.core.health.lost_calls import (
    discarded_replies,
    failed_retry,
    orphaned_calls,
    unanswered_calls,
)
from superlearner.core.history import Event, Story


@pytest.mark.parametrize(
    "loss",
    [
        unanswered_calls("log", 2),
        orphaned_calls("log", 2),
        discarded_replies("log", 1),
        failed_retry("log", "NoSandbox"),
    ],
)
def test_such_a_loss_is_never_worded_as_a_dropped_cast(loss):
    event = Event("messages_dropped", sandbox="shop", reason=loss.reason, detail=loss.detail)
    assert losses_at_close([event]) == {"shop": f"In sandbox shop, {loss.reason}."}
    assert " dropped" not in str(Story([event]))
