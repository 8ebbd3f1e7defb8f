"""How steps count in an actor's status, and what a user is told when they are lost."""

from superlearner.core.health.deliveries import OutboxStatus, after_intervention, all_delivered


def test_a_step_that_came_and_went_between_two_sweeps_is_noticed():
    before = {"jobs": OutboxStatus(newest_step="work-1")}
    assert all_delivered(before, before)
    assert not all_delivered(before, {"jobs": OutboxStatus(newest_step="work-2")})


def test_lost_steps_are_not_counted_as_undelivered_calls():
    event = after_intervention("jobs", "restored", OutboxStatus(pending=3, steps=1), at=0)
    assert (
        event.reason
        == "it was restored with 2 stored calls unanswered and 1 step unfinished, as last reported"
    )
    assert event.detail["undelivered"] == 2
    assert "The steps that its checkpoint lacks are cancelled" in event.detail["advice"]
