"""Which ends of a batch job the next start of a sandbox reports."""

import pytest

from superlearner.core.health.final_checkpoints import FinalCheckpoints
from superlearner.core.health.state_loss import loss_of
from superlearner.core.history import Event


def event(kind, node="alpha", reason=None, **detail):
    return Event(kind, sandbox="shop", node=node, reason=reason, detail=detail)


LEFT = None
LOST = Event("node_lost", node="alpha")
UNWRITTEN = event("checkpoint_failed", **{"in": "state directory"})
CRASH = event("host_exited", reason="exit code 1")
RESTARTED = event("sandbox_restarted", restored=[1, 4], restored_at=60.0)


@pytest.mark.parametrize("exposed", [False, True])
@pytest.mark.parametrize(
    ("history", "is_reported"),
    [
        ([LOST], True),
        ([LEFT, LOST], False),
        ([event("checkpoint_failed", final=True), LEFT, LOST], True),
        ([event("checkpoint_failed"), LEFT, LOST], False),
        ([event("host_exited", reason="killed (SIGTERM)")], True),
        ([event("checkpoint_failed", node="beta", final=True), LEFT, LOST], False),
        ([UNWRITTEN, LEFT, LOST], True),
        ([UNWRITTEN, event("checkpoint_written"), LEFT, LOST], False),
        ([CRASH], False),
        ([CRASH, LEFT, LOST], True),
        ([CRASH, RESTARTED, LEFT, LOST], False),
        ([event("sandbox_moved", node="beta"), LOST], False),
        ([event("sandbox_exited"), LOST], False),
        ([LOST, event("sandbox_reset")], False),
        ([LOST, event("sandbox_destroyed")], False),
    ],
)
def test_a_missing_final_checkpoint_is_reported_once(history, is_reported, exposed):
    unsaved = FinalCheckpoints()
    for step in (event("sandbox_started"), *history):
        if step is LEFT:
            unsaved.left("alpha")
        else:
            assert unsaved.note(step, exposed=exposed) is None
    assert (unsaved.note(RESTARTED) is not None) == (is_reported and exposed)
    assert unsaved.note(RESTARTED) is None


def test_a_node_that_has_left_is_not_awaited_again_until_it_rejoins():
    unsaved = FinalCheckpoints()
    unsaved.expose("shop", "alpha")
    assert unsaved.awaits("alpha")
    unsaved.left("alpha")
    unsaved.expose("shop", "alpha")
    assert "shop" not in unsaved
    assert not unsaved.awaits("alpha")
    unsaved.note(Event("node_joined", node="alpha"))
    unsaved.expose("shop", "alpha")
    assert unsaved.awaits("alpha")


def test_the_next_run_says_from_when_changes_are_lost():
    unsaved = FinalCheckpoints()
    unsaved.restore(["shop"])
    assert "shop" in unsaved
    text = loss_of(unsaved.note(RESTARTED))
    assert text.startswith("Sandbox shop resumed from an earlier checkpoint")
    assert "any changes between 1970-01-01 00:01:00 UTC and its restart" in text
    assert "shop" not in unsaved
