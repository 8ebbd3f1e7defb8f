"""What can lose data or marks is tested on every merge, however long that takes."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

TESTS = Path(__file__).parents[1]
#: Every test function in these modules needs a case that runs before a merge. `full_after` defers its other cases.
MODULES = [
    "cluster/actors/test_actor_checkpoints.py",
    "cluster/actors/test_actor_contract.py",
    "cluster/actors/test_actor_timers.py",
    "cluster/actors/test_default_durability.py",
    "cluster/actors/test_exact_undo.py",
    "cluster/actors/test_failed_calls.py",
    "cluster/actors/test_failed_timers.py",
    "cluster/actors/test_steps.py",
    "cluster/actors/test_steps_on_dask.py",
    "cluster/actors/test_generated_turns.py",
    "cluster/actors/test_held_locks.py",
    "cluster/actors/test_interrupted_deliveries.py",
    "cluster/actors/test_one_savepoint.py",
    "cluster/actors/test_periodic_jobs.py",
    "cluster/actors/test_savepoints.py",
    "cluster/actors/test_stored_arguments.py",
    "cluster/actors/test_stored_calls.py",
    "cluster/actors/test_unchanged_calls.py",
    "cluster/actors/test_timer_checkpoints.py",
    "cluster/actors/test_unpicklable_variables.py",
    "cluster/client/test_dual_manager.py",
    "cluster/client/test_if_exists.py",
    "cluster/client/test_redeclared_options.py",
    "cluster/collections/test_collection_reloads.py",
    "cluster/collections/test_crashing_entities.py",
    "cluster/collections/test_neighbours.py",
    "cluster/collections/test_waiting_entities.py",
    "cluster/durability/test_*.py",
    "pickling/test_array_views.py",
    "released/test_released_state*.py",
    "sandbox/host/test_awaiting_handlers.py",
    "sandbox/host/test_checkpoint_policies.py",
    "sandbox/reloads/test_class_data_reloads.py",
    "sandbox/actors/test_class_mismatches.py",
    "sandbox/calls/test_deduplication.py",
    "sandbox/calls/test_durable_replies.py",
    "sandbox/calls/test_repeated_requests.py",
    "sandbox/reloads/test_edited_keys.py",
    "sandbox/host/test_forked_checkpoints.py",
    "sandbox/limits/test_full_disk.py",
    "sandbox/actors/test_held_timers.py",
    "sandbox/host/test_large_states.py",
    "sandbox/payloads/test_own_variables.py",
    "sandbox/actors/test_outside_data.py",
    "sandbox/actors/test_quick_calls.py",
    "sandbox/reloads/test_misread_states.py",
    "sandbox/reloads/test_refused_edits.py",
    "sandbox/instance/test_request_queue.py",
    "sandbox/reloads/test_rolling_back_arguments.py",
    "sandbox/test_state_files.py",
    "sandbox/actors/test_state_losses.py",
    "sandbox/instance/test_unfit_checkpoints.py",
    "sandbox/payloads/test_upgraded_classes.py",
    "teaching/learner/test_learner_ledger.py",
    "teaching/marking/test_challenge_marks.py",
    "teaching/questions/test_my_code.py",
    "teaching/submissions/test_class_grading.py",
    "teaching/loader/test_graded_notebooks.py",
    "teaching/export/test_handed_in_files.py",
    "teaching/export/test_merging_progress.py",
    "teaching/submissions/test_homes_and_copies.py",
    "teaching/learner/test_renamed_notebooks.py",
    "teaching/learner/test_saving.py",
    "teaching/marking/test_late_marks.py",
    "teaching/marking/test_moodle_worksheets.py",
    "teaching/submissions/test_stray_files.py",
    "teaching/marking/test_tables_of_marks.py",
    "teaching/submissions/test_what_decides_a_mark.py",
]
#: Long variations in those modules may wait for a release. Each is listed under the test that covers its guarantee.
VARIATIONS = {
    "test_backups_of_a_bank_under_traffic_balance": [
        "test_twenty_backups_of_the_bank_test_keep_its_rules",
        "test_a_dask_cluster_is_backed_up_and_restored_as_the_manual_says",
    ],
    "test_the_books_agree_after_simulated_faults": [
        "test_it_notices_if_calls_leave_before_they_are_stored",
        "test_it_notices_if_a_retry_is_not_atomic",
    ],
    "test_ctrl_c_saves_the_actors_of_dask_worker": ["test_ctrl_c_saves_the_actors_of_a_subprocess_cluster"],
    "test_a_step_survives_its_nodes_the_scheduler_and_a_reopening": [
        "test_a_thousand_steps_take_effect_once_through_real_kills"
    ],
    "test_the_books_of_entities_agree_after_simulated_faults": [
        "test_the_books_of_entities_agree_after_real_faults_and_a_new_cluster"
    ],
    "test_work_from_an_earlier_release_is_imported_whole": [
        "test_work_that_an_earlier_release_stored_in_the_browser_opens"
    ],
    "test_acknowledged_calls_survive_the_loss_of_all_disks": [
        "test_the_examples_of_the_manual_find_the_counter_on_each_new_cluster",
        "test_stored_checkpoints_are_listed_when_no_node_has_them",
        "test_a_long_restore_reports_its_progress",
    ],
    "test_outage_gives_not_durable_and_hides_credentials": [
        "test_long_outage_suspends_and_resumes_sandboxes",
        "test_worker_started_during_an_outage_joins_afterwards",
    ],
    "test_storage_has_one_owner_at_a_time": ["test_the_preload_waits_for_the_owner_of_a_store"],
    "test_probe_refuses_a_store_that_ignores_conditions": [
        "test_the_preload_refuses_a_store_that_ignores_conditions"
    ],
    "test_a_scheduler_that_was_cut_off_is_waited_out_and_can_commit_nothing": [
        "test_a_frozen_scheduler_that_wakes_up_commits_nothing"
    ],
    "test_large_acknowledged_state_survives_the_only_worker": [
        "test_acknowledged_state_survives_without_state_directory",
        "test_large_state_keeps_lease_and_survives_its_node",
    ],
    "test_durable_state_survives_scheduler_death": [
        "test_every_worker_proves_that_it_shares_the_directory",
    ],
    "test_stop_for_restart_saves_latest_state": ["test_stop_for_restart_waits_for_large_states"],
    "test_busy_worker_restarts_lose_no_acknowledged_call": ["test_replies_survive_a_restart_of_all_workers"],
    "test_start_and_an_alert_report_the_state_lost_in_a_power_cut": [
        "test_a_power_cut_on_ext4",
        "test_start_reports_what_it_really_restored",
    ],
    "test_stop_with_keep_counts_the_casts_that_it_drops": [
        "test_a_retired_worker_counts_its_dropped_casts_exactly"
    ],
    "test_acknowledged_state_survives_node_loss": ["test_durable_actor_survives_workers_out_of_memory"],
    "test_durable_actor_fails_until_reset_when_all_replicas_are_gone": [
        "test_lost_state_and_its_reset_outlive_the_scheduler"
    ],
    "test_groups_survive_death_of_all_processes": ["test_groups_recover_with_scheduler"],
    "test_killed_scheduler_restores_sandboxes_and_history": [
        "test_the_pages_of_a_killed_scheduler_are_served_at_the_same_address"
    ],
    "test_the_next_run_reports_a_kill_that_preceded_the_save": [
        "test_a_second_ctrl_c_does_not_wait_for_the_save_and_the_loss_is_reported"
    ],
    "test_no_work_is_lost_without_a_browser": ["test_no_work_is_lost_in_chromium"],
    "test_leaving_the_window_saves_immediately": [
        "test_an_idle_page_with_a_live_widget_leaves_its_file_and_its_server_alone",
        "test_nothing_is_saved_early_without_autosave_or_in_another_notebook",
    ],
    "test_a_refused_save_is_reported_without_a_dialog_and_can_be_repeated": [
        "test_a_failed_save_is_repeated_until_the_server_is_back_and_no_longer"
    ],
    "test_a_stale_tab_keeps_its_own_edits_and_the_newer_ones": [
        "test_a_save_that_changed_no_work_or_whose_reply_was_lost_is_no_conflict",
        "test_a_tab_keeps_its_place_when_it_loads_another_tabs_edit",
    ],
    "test_work_survives_a_file_that_becomes_empty_damaged_or_older": [
        "test_work_in_a_file_that_cannot_be_read_is_saved_as_a_copy",
        "test_a_lesson_is_saved_after_any_rename",
    ],
    "test_a_killed_check_is_retried_and_noted_if_it_never_finishes": ["test_a_real_timeout_is_retried_alone"],
}
#: These functions of modules on other subjects need a case, too.
FUNCTIONS = {
    "cluster/actors/test_actor_lifetime.py": [
        "test_after_a_crash_the_parent_holds_the_children_of_its_checkpoint",
        "test_children_live_exactly_as_long_as_their_parent_holds_them",
    ],
    "cluster/actors/test_actor_patterns.py": [
        "test_a_checkpoint_waits_for_concurrent_calls_and_an_alert_reports_that",
        "test_a_class_may_allow_checkpoints_at_its_awaits",
    ],
    "cluster/actors/test_actor_resources.py": ["test_a_recovering_child_keeps_what_it_has_acknowledged"],
    "cluster/actors/test_actors.py": ["test_unsaveable_state_is_reported_immediately_and_until_fixed"],
    "cluster/client/test_local_manager.py": [
        "test_killed_program_leaves_state_but_no_process",
        "test_keeps_a_new_sandbox_apart_from_the_state_of_an_unreadable_one",
        "test_keeps_the_state_of_a_sandbox_that_cannot_start_for_now",
    ],
    "cluster/dask_clusters/test_any_dask_cluster.py": [
        "test_a_retired_worker_keeps_its_lease_until_all_is_saved",
        "test_large_acknowledged_state_survives_the_only_worker",
        "test_busy_worker_restarts_lose_no_acknowledged_call",
    ],
    "cluster/dask_clusters/test_batch_jobs.py": ["test_closing_saves_and_the_next_run_reports_a_killed_job"],
    "cluster/dask_clusters/test_cluster_managers.py": [
        "test_ledgers_are_exact_after_closing_and_reopening",
        "test_ledgers_are_exact_through_zero_workers",
        "test_a_later_change_survives_if_durable_and_is_reported_otherwise",
    ],
    "cluster/dask_clusters/test_deployments.py": [
        "test_sigterm_saves_sandboxes_whichever_process_of_the_worker_gets_it"
    ],
    "cluster/faults/test_crash_loops.py": ["test_owner_checkpoints_count_after_aborted_migration"],
    "cluster/local/test_cluster_lifecycle.py": ["test_stop_for_restart_saves_latest_state"],
    "cluster/local/test_long_running_clusters.py": ["test_clock_step_loses_no_lease_or_state"],
    "teaching/site/test_returning_learners.py": [
        "test_work_from_an_earlier_release_is_imported_whole",
        "test_work_that_an_earlier_release_stored_in_the_browser_opens",
        "test_progress_is_merged_as_python_merges_it",
        "test_no_rename_or_new_file_overwrites_work_without_asking",
        "test_a_second_tab_is_warned_and_a_download_has_the_unsaved_edits_of_both",
    ],
    "teaching/learner/test_work_on_a_server.py": ["test_work_from_binder_is_restored_on_a_laptop"],
    "teaching/submissions/test_submissions.py": [
        "test_a_broken_exercise_does_not_affect_the_others",
        "test_a_submission_is_stopped_at_each_limit",
    ],
}


def functions_in(path):
    return re.findall(r"^ *(?:async )?def (test_\w+)", path.read_text("utf-8"), re.MULTILINE)


def left_out(required, *options):
    """Return those of the functions, given by module, of which pytest selects no case."""
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "-n", "0", *options, *required]
    done = subprocess.run(command, cwd=TESTS.parent, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    selected = set(re.findall(r"(\w+\.py)::(?:\w+::)*(\w+)", done.stdout))
    return {(path.name, name) for path, names in required.items() for name in names} - selected


@pytest.mark.slow
def test_each_test_of_data_or_marks_has_a_case_before_a_merge():
    required = {TESTS / module: names for module, names in FUNCTIONS.items()}
    for pattern in MODULES:
        paths = list(TESTS.glob(pattern))
        assert paths, f"{pattern} has moved"
        required |= {path: functions_in(path) for path in paths}
    assert VARIATIONS.keys() <= {name for names in required.values() for name in names}
    deferred = {name for _, name in left_out(required, "-m", "not full and not network")}
    assert deferred == {name for names in VARIATIONS.values() for name in names}


@pytest.mark.slow
def test_the_layers_are_checked_by_default():
    layers = TESTS / "project" / "test_layers.py"
    assert not left_out({layers: functions_in(layers)})
