"""The card of a failed check shows what happened in the learner's run, with the evidence for its headline."""

import re

import pytest

import superlearner as sl
from superlearner.teaching import Progress, Questions
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.grading.kernel_history import NOTEBOOK
from superlearner.views.debugger.evidence import evidence_of
from superlearner.views.debugger.steps import Steps
from tests.support.teaching.card_values import assert_shows_what_happened
from tests.support.teaching.judge_solution import LESSONS
from tests.support.views.debugger_runs import edit_checked, solution_checked

pytestmark = pytest.mark.slow

#: Their checks run no protocol. The corpus compares their cards with their replays.
OF_SANDBOXES = ("07", "build_a_service")
LATE_YES_ACKNOWLEDGES = """def on_yes(self, state, order, peer):
        state["waiting"][order].discard(peer)
"""


@pytest.fixture
def check(request, monkeypatch, tmp_path):
    monkeypatch.setenv("SUPERLEARNER_PROGRESS", str(tmp_path / "progress.json"))
    monkeypatch.setattr(NOTEBOOK, "_memories", {})

    def check(lesson, id, *change):
        shown = (edit_checked if len(change) == 2 else solution_checked)(lesson, id, *change)
        request.addfinalizer(shown.widget.close)
        if shown.outcome != "passed" and lesson not in OF_SANDBOXES:
            assert_shows_what_happened(shown.verdict)
        return shown

    return check


def test_the_strip_of_a_lost_update_shows_the_loss(check):
    shown = check(
        "25",
        "conflicts",
        "self.versions(db, key)[-1]\n        return newest",
        "self.versions(db, key)[0]\n        return newest",
    )
    assert "In the store, jazz: empty → Ada → Ben\n" in shown.text


def test_transactions_without_a_cycle_are_on_lanes_too(check):
    shown = check("25", "skew", 'ann = [("read", "jazz"), ("read", "rock"), ', 'ann = [("read", "jazz"), ')
    assert "ann begins; reads jazz: empty; adds Ada to jazz" in shown.text
    assert "✕ They would have read the same if bob had finished before ann began." in shown.text


def test_a_pass_does_not_point_to_a_replay_that_is_not_shown(check):
    shown = check("25", "skew", "def skew", "def skew")
    assert shown.outcome == "passed"
    assert "see below" not in shown.html


def test_a_story_has_only_the_variables_of_the_learners_object(check):
    text = check("19", "board", "while ready", "if ready").text
    assert "self." not in text
    assert "sets shown to {alpha: 1, beta: 0, gamma: 0}" in text


def test_a_step_names_each_of_its_changes(check):
    merged = "max(self.entered[gate], other.entered[gate])"
    text = check("20", "counter", merged, "self.entered[gate] + other.entered[gate]").text
    [*_, failing] = re.findall(r"Step \d+: .*", text)
    assert "sets entered to {beta: 0, alpha: 6, gamma: 0}" in failing
    assert "sets left to" in failing


@pytest.mark.parametrize(
    ("right", "wrong", "advice"),
    [
        ("        node.voted_for = None\n", "", "clear a node's old vote"),
        ("node.term + 1", "node.term", "start a new term"),
    ],
)
def test_the_hint_for_a_symptom_says_that_it_is_general(check, right, wrong, advice):
    controls = check("15", "votes", right, wrong).widget._controls
    controls.act("hint", [], 0)
    (_, hint), *_ = controls.offers()["banner"]
    assert hint.startswith("**A general hint")
    assert advice in hint


def test_the_diagram_of_unstable_leaders_shows_a_replacement(check):
    shown = check("15", "votes", "= peer\n                self.wait_for_leader(node)", "= peer")
    assert shown.verdict.mistake == "unstable"
    trace = shown.verdict.traces[0].run.trace
    step = evidence_of(Steps(trace))["diagram"]
    before, after = ({row.cells["term"].text for row in trace.frames[at].picture} for at in (step - 1, step))
    assert (len(before), len(after)) == (1, 2)
    assert f"In step {step}, {trace.frames[step].member} gave up on" in shown.text
    assert "Progress stopped" not in shown.text


def test_a_stall_after_a_restart_shows_the_restart(check):
    text = check("20", "gossip", "wrong_acknowledges_without_saving.toml").text
    assert text.splitlines()[1].startswith("  After a restart")
    assert "beta restarts" in text


def test_a_missing_return_is_not_called_an_exception(check):
    text = check("15", "votes", "self.lead(node)\n        return node", "self.lead(node)").text
    assert text.splitlines()[1].startswith("  Voter.handle_cast returned nothing.")
    assert "exception" not in text


def test_an_exception_of_a_given_member_is_not_called_the_learners(check):
    text = check("design_stream", "correct", '("read", ', '("raed", ').text
    assert "log crashed" in text
    assert "Your code raised" not in text


def test_a_wrong_total_is_shown_with_the_reads_that_made_it(check):
    text = check("design_stream", "correct", "wrong_batch_known_by_its_start.py").text
    first, second = re.findall(r"receives (\[.*\]) from log", text)
    assert second.startswith(first.removesuffix("]") + ", ")


def test_a_fold_does_not_call_committed_entries_uncommitted(check):
    text = check("22", "retries", "if number > last:", "if number > last or not result:").text
    assert "dashed) [dashed: not known to be committed]" in text
    assert "not applied" not in text


def test_a_missing_guest_is_not_blamed_on_a_remove(check):
    text = check("20", "set", "wrong_overwrites_the_tags_of_a_guest.py").text
    assert text.splitlines()[1] == "  After an add and a concurrent remove, the guest was missing."
    assert "although it has" not in text
    assert "Only value() is read from the object" in text


def test_a_lost_post_is_not_said_to_be_held_back(check):
    text = check("19", "board", "wrong_one_slot_per_author.toml").text
    assert "does not show 'alpha: post" in text
    assert not re.search("(holds|held) back", text)


def test_a_lasting_suspicion_is_shown_with_a_heartbeat_that_arrived(check):
    text = check("15", "detector", "wrong_forgives_itself.py").text
    _, since_restart = text.split("gamma restarts.")
    assert re.search(r"alpha receives gamma from gamma.*\n(.*\n)?.*gamma: suspects \[marked\]", since_restart)
    assert "alpha has received 7 messages from gamma." in text


def test_a_missing_suspicion_is_shown_with_the_latest_step_of_its_member(check):
    shown = check("15", "detector", "wrong_only_known_peers.toml")
    trace = shown.verdict.traces[0].run.trace
    [(member, _)] = trace.violation.look
    latest = max(index for index, frame in enumerate(trace.frames) if frame.member == member)
    assert f"Step {latest}: " in shown.text


def test_the_listed_call_of_before_is_the_one_that_failed(check):
    shown = check("19", "vector", "wrong_compares_entries_by_position.py")
    trace = shown.verdict.traces[0].run.trace
    [call] = [call for call in trace.frames[-1].calls if call.name == "before"]
    assert f"before({call.arguments['a']}, {call.arguments['b']}) is true" in shown.text
    assert call.result == "True"


def test_a_forgotten_refusal_is_the_step_that_is_cited(check):
    shown = check("24", "undo", 'state["disk"].load() != (seats, closed)', 'reply != "refused"')
    trace = shown.verdict.traces[0].run.trace
    cited = trace.frames[trace.violation.earlier]
    messages = Steps(trace).messages
    assert [message.text for message in cited.sent] == ["'refused'"]
    assert messages[cited.message].text == messages[trace.frames[-1].message].text
    assert f"Step {trace.violation.earlier}: " in shown.text


def test_a_failed_election_shows_how_it_ended(check):
    text = check("21", "commit", "log_end >= self.log_end(node)", "log_end > self.log_end(node)").text
    [term] = re.findall(r"alpha reports no leader in term (\d+)", text)
    assert re.search(rf"alpha \((in )?term {term}\b", text)


def test_a_slow_repair_shows_a_refusal_and_marks_no_repaired_entry(check):
    text = check("21", "backtrack", "                index -= 1", "                break").text
    assert "sends refused" in text
    assert "This is message 21 since step" in text
    assert "marked" not in text


def test_a_result_is_shown_with_an_earlier_different_reply_to_its_request(check):
    text = check("22", "retries", "if number > last:", "if number != last:").text
    assert "replies ('ok', True) to ann's cas" in text
    assert "replies ('ok', False) to ann's cas" in text


def test_a_step_names_everyone_who_gets_the_same_reply(check):
    text = check("22", "retries", "if number > last:", "if number > last or not result:").text
    assert "replies ('ok', True) to cy and ann" in text


def test_an_unfinished_order_marks_only_who_holds_an_item(check):
    shown = check("24", "commit", "def on_yes(self, state, order, peer):\n", LATE_YES_ACKNOWLEDGES)
    run = shown.verdict.traces[0].run
    [(service, number)] = run.violation.look
    assert f"{service} still reports it as prepared" in shown.text
    [customers] = [row for row in run.trace.frames[-1].picture if row.label == "customer"]
    assert (customers.cells[number].text, customers.cells[number].dashed) == ("has left", False)


def replay_after(shown):
    """Return the view of the replay in a card."""
    return shown.widget.children[-1].view


def sure_labels(view):
    """Return the labels that the diagram keeps however narrow it is."""
    causes = [step for step in view["steps"][: view["opened"] + 1] if step["weight"] == "cause"]
    return [f"{mark['label']} {mark['note']}".strip() for step in causes for mark in step["marks"]]


def test_a_retry_before_the_reload_is_framed_and_blamed_on_the_old_code(check):
    shown = check("build_a_service", "repair", "wrong_retries_first.toml")
    assert "still running Friday's code" in shown.verdict.message
    assert shown.verdict.output == ""
    assert sure_labels(replay_after(shown))[-1] == "retry take('Bob', 'A7', 30) raised KeyError, kept"


@pytest.mark.full
def test_both_calls_of_a_repeated_payment_have_labels(check):
    shown = check("build_a_service", "wallets", "wrong_awaits_from_a_timer.toml")
    assert sum(label.startswith("take(") for label in sure_labels(replay_after(shown))) == 2


@pytest.mark.full
def test_a_lost_release_is_named(check):
    shown = check("build_a_service", "carts", "wrong_releases_without_waiting.toml")
    assert "release('A7', 'Ann') held" in sure_labels(replay_after(shown))


def test_a_hold_that_ends_early_is_shown_with_its_times_and_its_timer(check):
    shown = check("build_a_service", "carts", "self.timers[seat].cancel()", "pass")
    assert "ended before its new deadline" in shown.verdict.message
    assert re.search(r"release\('A7', 'Ann'\) after 2\.\d s\. Ann's new deadline was at 4\.0 s", shown.text)
    assert "timer expire()" in sure_labels(replay_after(shown))


def test_a_future_that_is_tested_in_an_async_method_is_to_be_awaited(check):
    shown = check("build_a_service", "carts", "not await hall.reserve", "not hall.reserve")
    assert "`await hall.reserve(...)`" in shown.verdict.hint
    assert ".result()" not in shown.text + shown.verdict.hint


def test_a_name_in_a_headline_is_in_code_font(check):
    shown = check("build_a_service", "hall", "wrong_always_creates.toml")
    assert ">open_hall</code> raised" in shown.html
    assert "`" not in shown.html


def test_a_failed_kiosk_is_described_only_up_to_its_failure(check):
    shown = check("07", "kiosk", ", request_id=order", "")
    assert (
        shown.verdict.mismatch.observed == "no reply (process died). No call to hall/Hall had a request id."
    )
    assert re.search(r"enough to cause this: order 1; .*; order 4\.\n", shown.text)


def test_a_pass_counts_every_test_that_ran(check):
    assert "In simulation, your code passed 3 scripted tests." in check("07", "kiosk", "class", "class").text


@pytest.mark.full
def test_a_pass_mentions_its_run_on_real_processes(tmp_path):
    lesson = find_lesson("07", LESSONS)
    with sl.Cluster(nodes=3) as cluster:
        q = Questions(lesson, Progress(tmp_path / "progress.json"), cluster)
        shown = q.check("kiosk", run_source(standalone(lesson, "kiosk"), "<kiosk>")["Kiosk"])
    shown.widget.close()
    assert "passed 1 test on real processes, and then, in simulation, 2 scripted tests." in shown.text
