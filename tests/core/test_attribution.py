"""Which events name the requester of a change."""

from superlearner.core.attribution import MAX_REQUESTS, Attribution
from superlearner.core.history import Event


def detail(attribution, kind, sandbox="shop", **fields):
    return attribution.annotate(Event(kind, sandbox=sandbox, **fields)).detail


def test_a_restart_that_a_request_only_makes_room_for_is_attributed_to_nobody():
    attribution = Attribution()
    attribution.note_request("restart-1", "ann", "shop")
    attribution.note_request("drain-2", "ann", None, migrates=True)

    assert detail(attribution, "sandbox_restarting", "lost", cause="restart-1") == {}
    assert detail(attribution, "sandbox_restarting", "lost", cause="drain-2") == {}
    assert detail(attribution, "sandbox_moving", cause="drain-2 shop#1") == {"by": "ann"}


def test_a_failover_takes_over_from_a_requested_restart():
    attribution = Attribution()
    attribution.note_request("restart-1", "ann", "shop")
    detail(attribution, "sandbox_restarting", cause="restart-1")
    detail(attribution, "sandbox_restarting", cause="node-lost-2")

    assert detail(attribution, "sandbox_restarted") == {}


def test_a_crash_is_not_mistaken_for_a_pending_restore():
    attribution = Attribution()
    attribution.note_command("shop", "restore", "ann")

    assert detail(attribution, "sandbox_restarted", reason="killed") == {}
    assert detail(attribution, "sandbox_restarted", reason="restored from checkpoint 1 of epoch 1") == {
        "by": "ann"
    }


def test_a_failed_rollback_does_not_mark_the_next_reload():
    attribution = Attribution()
    attribution.note_command("shop", "rollback", "ann")
    attribution.note_command("shop", "reload", None)

    assert detail(attribution, "sandbox_reloaded") == {}


def test_old_requests_and_destroyed_sandboxes_are_forgotten():
    attribution = Attribution()
    for number in range(MAX_REQUESTS + 1):
        attribution.note_request(f"restart-{number}", "ann", "shop")
    attribution.note_command("shop", "reload", "ann")
    detail(attribution, "sandbox_destroyed")

    assert detail(attribution, "sandbox_reloaded") == {}
    assert detail(attribution, "sandbox_restarting", cause="restart-0") == {}
