"""Event kinds and log filters. An unknown kind is rejected, because it would never match."""

from collections.abc import Container
from typing import Any

from superlearner.errors import InvalidSpec, did_you_mean

KINDS = frozenset(
    {
        # The cluster
        *("cluster_started", "cluster_stopped", "run_ended", "journal_failed", "journal_recovered"),
        *("operation_called", "operation_registered", "operation_removed"),
        *("fault_injected", "fault_reverted", "fault_revealed", "healed", "step_held", "step_released"),
        *("alert_firing", "alert_acknowledged", "alert_resolved", "alert_not_sent"),
        # Nodes
        *("node_joined", "node_failed", "node_suspected", "node_recovered", "node_fenced", "node_timed_out"),
        *("node_draining", "node_drained", "drain_failed", "node_lost", "node_forgotten", "node_resumed"),
        # Groups
        *("group_created", "group_restarting", "group_failed", "group_destroyed"),
        *("group_restored", "group_not_restored", "group_not_kept"),
        # Sandboxes
        *("sandbox_created", "placement_refused", "sandbox_started", "start_failed", "host_exited"),
        *("sandbox_exited", "restart_scheduled", "sandbox_restarting", "sandbox_restarted"),
        *("sandbox_unresponsive", "sandbox_responsive", "sandbox_stopped", "sandbox_failed", "sandbox_lost"),
        *("sandbox_moving", "sandbox_copying", "sandbox_moved", "move_completed", "move_rolled_back"),
        *("sandbox_reloaded", "sandbox_destroyed", "sandbox_kept_local"),
        *("sandbox_not_kept", "sandbox_not_restored", "stale_instance", "events_dropped"),
        *("slow_call", "sandbox_overloaded", "messages_dropped", "deadlocked"),
        *("checkpoint_stored", "checkpoint_written", "checkpoint_complete", "checkpoint_incomplete"),
        *("checkpoint_failed", "checkpoint_delayed", "checkpoint_refused", "checkpoint_downloading"),
        "long_method",
        "slow_saving",
        *("stale_checkpoint", "state_on_self", "state_at_risk", "state_safe", "state_lost", "sandbox_reset"),
        "class_mismatch",
        *("failed_call_kept", "stored_calls_diverged"),
        # Processes
        *("process_started", "process_exited", "process_restarted", "process_orphaned", "misuse"),
        *("name_registered", "name_freed", "application_reloaded", "decision_postponed"),
        *("supervisor_changed", "supervisor_gave_up", "supervision_paused", "supervision_resumed"),
        # Only subscribers get these: a node's sample, and what happens to their connection
        *("measured", "reconnecting", "reconnected", "ended"),
    }
)


def validate_kind(kind: Any, others: Container[Any] = ()) -> None:
    """Reject an unknown kind of event, unless it is among the `others` in a log; None stands for every kind.

    >>> validate_kind("node_lsot")
    Traceback (most recent call last):
        ...
    superlearner.errors.InvalidSpec: There is no event kind 'node_lsot'; nothing was done. Did you mean 'node_lost'?
    """
    if kind is None or (isinstance(kind, str) and (kind in KINDS or kind in others)):
        return
    word = kind if isinstance(kind, str) and kind else "-"
    # A word such as "restart" is part of several kinds, and no misspelling of one.
    if parts := sorted(name for name in KINDS if word in name):
        hint = f"Did you mean one of {', '.join(parts)}?"
    else:
        hint = did_you_mean(word, KINDS) or 'Pass one name, such as "node_lost", or None for all kinds.'
    raise InvalidSpec(f"There is no event kind {kind!r}; nothing was done. {hint}")


def validate_filter(since: Any, kind: Any, limit: Any = None) -> None:
    """Reject an invalid filter for events.

    >>> validate_filter("yesterday", None)
    Traceback (most recent call last):
        ...
    superlearner.errors.InvalidSpec: since='yesterday' must be the seq of an event, an integer.
    >>> validate_filter(0, None, limit=-1)
    Traceback (most recent call last):
        ...
    superlearner.errors.InvalidSpec: limit=-1 must be an integer, 0 or more, or None for all events.
    """
    if not isinstance(since, int):
        raise InvalidSpec(f"since={since!r} must be the seq of an event, an integer.")
    if limit is not None and (not isinstance(limit, int) or limit < 0):
        raise InvalidSpec(f"limit={limit!r} must be an integer, 0 or more, or None for all events.")
    validate_kind(kind)
