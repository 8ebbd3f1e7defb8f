"""Lesson 25: its picture, its rule on aborts, its exercise on write skew, and the answers to its questions."""

import re
from copy import deepcopy
from dataclasses import replace
from functools import cache
from types import SimpleNamespace

import pytest

from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.protocols.runner import _snapshot_rule
from superlearner.teaching.submissions.starter import starter_file
from superlearner.testing import Operation, VirtualCluster
from superlearner.views.debugger.lanes import lanes_of_walkthrough
from superlearner.views.debugger.steps import Steps
from tests.support.teaching.judge_solution import LESSONS, cell_in, corpus, exercises, verdict_on
from tests.support.teaching.live_kit import finish, press, rows, started, subject_of

pytestmark = pytest.mark.slow

LESSON = find_lesson("25_two_clerks", LESSONS)


@cache
def worked():
    return run_source(standalone(LESSON, "serializable"), "<lesson 25>")


def run_of(store, **options):
    return replace(exercises(LESSON)["serializable"].network(store), **options).run()


def sale(guest, *keys):
    return [step for key in keys for step in (("read", key), ("append", key, guest))]


def proceed(run, clerk, calls=100):
    run.deliver_all((clerk, "store"), (clerk, "store"), limit=2 * calls)


def prepare(run, clerk, steps):
    run.request(clerk, "transact", steps)
    proceed(run, clerk, 1 + len(steps))


def picture(run):
    assert not any(frame.picture_error for frame in run.trace.frames)
    return {row.label: row for row in run.trace.frames[-1].picture}


def test_the_picture_keeps_an_old_version_while_a_snapshot_sees_it():
    run = run_of(worked()["Serializable"])
    for number, key in enumerate(["jazz", "rock", *["jazz"] * 4]):
        if number == 2:
            prepare(run, "bob", sale("Ben", "rock"))
        prepare(run, "ann", sale(f"Guest{number}", key))
        proceed(run, "ann")
    rows = picture(run)
    assert list(rows["jazz"].cells) == [1, 4, 5, 6]
    assert rows["jazz"].note == "4 of 6 versions"
    assert [rows[key].pins for key in ("jazz", "rock")] == [{"bob": 1}, {"bob": 2}]
    bob = {column: cell.text for column, cell in rows["bob"].cells.items()}
    assert bob == {2: "snapshot", "has read": "rock", "writes": "Guest1, Ben"}

    proceed(run, "bob")
    rows = picture(run)
    assert list(rows["jazz"].cells) == [4, 5, 6]
    assert rows["bob"].cells["outcome"].text == "committed"


@pytest.mark.parametrize(
    "path",
    [path for path in corpus(LESSON.name) if path.name.startswith("correct_") and path.parent.name != "skew"],
    ids=lambda path: path.stem,
)
def test_the_picture_draws_any_correct_design(path):
    id = path.parent.name
    store = run_source(standalone(LESSON, id, cell=cell_in(path)), f"<{path.stem}>")[
        exercises(LESSON)[id].defines
    ]
    run = run_of(store)
    prepare(run, "ann", sale("Ada", "jazz"))
    proceed(run, "ann")
    assert picture(run)["ann"].cells["outcome"].text == "committed"


def test_the_picture_keeps_a_committed_write_also_while_its_reply_is_in_flight():
    run = run_of(worked()["Serializable"])
    prepare(run, "ann", sale("Ada", "jazz", "rock"))
    before = picture(run)["ann"].cells["writes"]
    for source, target in (("ann", "store"), ("store", "ann")):
        run.deliver(run.oldest(source, target))
        assert picture(run)["ann"].cells["writes"] == replace(before, tone=2, dashed=False)


def test_the_picture_ignores_the_late_reply_to_an_earlier_transaction():
    run = run_of(worked()["Serializable"], faults=("delay_message", "clock_jump"))
    prepare(run, "ann", sale("Ada", "jazz"))
    run.deliver(run.oldest("ann", "store"))
    run.timeout("ann")
    run.request("ann", "transact", sale("Ben", "rock"))
    assert run.oldest("store", "ann").value == "committed"
    assert picture(run)["ann"].cells == {}


def crossed_sales(cluster, goal):
    subject = subject_of(cluster, "25", "serializable")
    subject.goals.number = goal
    with started(subject) as run:
        assert run.faults == ["killed", "frozen"]
        press(run, "Ann sells jazz", "Bob sells rock")
        run.wait(6)
        shown = rows(run)
        finish(run)
    return shown, run.film


def test_the_panel_strikes_only_an_aborted_write_through():
    with VirtualCluster() as cluster:
        shown, _ = crossed_sales(cluster, goal=1)
    assert "has read: jazz, rock; writes: Ada (jazz); outcome: committed" in shown["ann"]
    assert "writes: none [was Ada (rock)]; outcome: aborted" in shown["bob"]
    assert "Ada" not in shown


def test_write_skew_makes_a_guest_pay_twice_and_the_replay_opens_at_both_commits():
    with VirtualCluster() as cluster:
        shown, film = crossed_sales(cluster, goal=3)
    assert shown["Ada"] == "Ada (on both lists): outcome: paid twice"
    view = film.view()
    assert "rock: commit 0: empty; commit 2: Ada" in view["scenes"][view["opened"]]["grid"]["text"]


def test_the_picture_believes_a_reply_that_is_newer_than_the_report():
    run = run_of(worked()["Serializable"])
    prepare(run, "bob", sale("Ben", "rock"))
    reported = SimpleNamespace(states=deepcopy(run.states), network=run.network, in_flight=())
    proceed(run, "bob")
    reported.history = run.history
    *others, bob = run.network.picture(reported)
    assert {column: (cell.text, cell.dashed) for column, cell in bob.cells.items()} == {
        "has read": ("rock", False),
        "writes": ("Ben", False),
        "outcome": ("committed", False),
    }
    assert not any(row.pins for row in others)


def test_a_pausing_clerk_sells_nothing_to_a_guest_who_has_a_ticket():
    run = exercises(LESSON)["serializable"].finale.by_hand(worked()["Serializable"]).run()
    for clerk, other, show in (("ann", "rock", "jazz"), ("bob", "jazz", "rock")):
        run.request(clerk, "transact", [("read", other), *sale("Ada", show)])
        run.sleep(7)
    assert ([one.value for one in run.history], run.violation) == ([[(), ()], "aborted"], None)


@pytest.mark.parametrize(
    ("stage", "name", "required"),
    [
        ("snapshots", "wrong_misses_the_latest_commit", "A transaction sees every commit"),
        ("snapshots", "wrong_snapshot_for_each_key", "Each transaction reads one snapshot"),
        ("conflicts", "wrong_tests_the_first_key", "No update is lost"),
    ],
)
def test_a_failed_check_states_only_the_requirement_that_was_broken(stage, name, required):
    [path] = [path for path in corpus(LESSON.name) if path.stem == name]
    stated = verdict_on(LESSON, stage, cell_in(path)).mismatch.requirement
    assert stated.startswith(required)
    assert ("update is lost" in stated) == (stage == "conflicts")


def test_stage_three_rejects_a_reader_that_misses_a_pivot_after_its_commit():
    [path] = [
        path for path in corpus(LESSON.name) if path.stem == "wrong_lets_a_reader_miss_a_committed_pivot"
    ]
    assert verdict_on(LESSON, "serializable", cell_in(path)).mistake == "write-skew"


def test_a_restart_excuses_only_the_aborts_of_transactions_that_it_interrupted():
    class Refusing(worked()["Snapshots"]):
        def may_commit(self, db, txn):
            return False

    run = (
        exercises(LESSON)["serializable"].finale.by_hand(Refusing).run()
    )  # its clerks pause before they commit
    prepare(run, "ann", sale("Ada", "jazz"))
    run.restart("store")
    run.sleep(7)
    assert (run.history[0].value, run.violation) == ("aborted", None)

    run.request("bob", "transact", sale("Ben", "rock"))
    run.sleep(7)
    assert run.violation.property == "aborts_have_a_reason"
    assert run.violation.look == (("bob", "outcome"),)


@pytest.mark.parametrize(
    ("order", "committed"), [(("ann", "bob", "cy"), {"ann", "cy"}), (("bob", "ann", "cy"), {"bob"})]
)
def test_the_answer_about_three_writers(order, committed):
    run = run_of(worked()["FirstWins"])
    for clerk, keys in {"ann": ["jazz"], "bob": ["jazz", "rock"], "cy": ["rock"]}.items():
        prepare(run, clerk, sale(clerk, *keys))
    for clerk in order:
        proceed(run, clerk)
    assert {one.client for one in run.history if one.value != "aborted"} == committed


@pytest.mark.parametrize(("store", "is_aborted"), [("Serializable", True), ("FirstWins", False)])
def test_validation_aborts_a_transaction_that_closes_no_cycle(store, is_aborted):
    run = run_of(worked()[store])
    prepare(run, "ann", sale("Ada", "jazz"))
    prepare(run, "bob", [("read", "jazz"), *sale("Ben", "rock")])
    run.sleep(1)
    assert (run.history[1].value == "aborted") == is_aborted
    assert run.violation is None


@pytest.mark.parametrize(
    ("store", "committed"),
    [("ReadCommitted", "ann bob cy"), ("FirstWins", "ann bob"), ("Serializable", "ann")],
)
def test_the_answer_to_the_exam_question(store, committed):
    run = run_of(worked()[store], model=None)
    prepare(run, "ann", [("read", "y"), *sale("A", "x")])
    prepare(run, "bob", [("read", "x"), *sale("B", "y")])
    prepare(run, "cy", sale("C", "x"))
    run.sleep(1)
    assert [one.client for one in run.history if one.value != "aborted"] == committed.split()


@pytest.mark.parametrize(
    ("returned", "problem"),
    [
        ("[('read', 'jazz')]", "must return Ann's steps and Bob's"),
        ("[], []", "list of 1 to 12 steps"),
        ("[('write', 'jazz', 'Ada')], []", "but a step is"),
        ("[('append', 'jazz', 'Ada')], []", "must read jazz before adding Ada"),
        ("[('read', 'jazz'), *[('append', 'jazz', 'Ada')] * 2], []", "adds Ada to jazz twice"),
    ],
)
def test_malformed_transactions_are_explained(returned, problem):
    verdict = verdict_on(LESSON, "skew", f"def skew():\n    return {returned}")
    assert (verdict.outcome, verdict.mistake) == ("wrong", "form")
    assert problem in verdict.mismatch.observed


def test_the_starter_file_leaves_out_what_is_only_for_the_notebook():
    assert "shows your cycle" in "".join(cell.source for cell in LESSON.cells())
    text = starter_file(LESSON)
    assert "notebook-only" not in text
    assert "shows your cycle" not in text


@pytest.mark.parametrize(
    ("fate", "text"),
    [
        ("delivered", "commits"),
        ("in flight", "commits"),
        ("lost", "commits: no reply"),
        ("late", "commits: no reply"),
        ("wrong", "commits: ok"),
    ],
)
def test_a_commit_has_no_reply_only_if_its_clerk_will_get_none(fate, text):
    class Store(worked()["Serializable"]):
        def handle_call(self, request, *rest):
            reply = super().handle_call(request, *rest)
            return replace(reply, value="ok") if fate == "wrong" and request[0] == "commit" else reply

    run = run_of(Store, faults=("lose_message", "delay_message", "clock_jump"))
    prepare(run, "ann", sale("Ada", "jazz"))
    run.deliver(run.in_flight[0])
    if fate == "lost":
        run.drop(run.in_flight[0])
    elif fate in ("delivered", "late"):
        if fate == "late":
            run.timeout("ann")
        run.deliver(run.in_flight[0])
    lanes = lanes_of_walkthrough(Steps(run.trace))
    assert lanes["steps"][-1]["text"] == text
    assert [strip["versions"][-1][1] for strip in lanes["strips"]] == ["Ada"]


def test_a_list_that_the_store_keeps_elsewhere_is_not_drawn_as_empty():
    class Store(worked()["ReadCommitted"]):
        def versions(self, db, key):
            return db.setdefault("lists", {}).setdefault(key, [(0, ())])

        def install(self, db, key, version):
            self.versions(db, key).append(version)

    run = run_of(Store)
    prepare(run, "ann", sale("Ada", "jazz"))
    proceed(run, "ann")
    assert picture(run)["jazz"].cells == {}
    assert lanes_of_walkthrough(Steps(run.trace))["strips"] == []


@pytest.mark.parametrize(
    ("ann", "bob", "start", "rule"),
    [
        (sale("Ada", "jazz"), sale("Ben", "jazz"), 0, "^no update is lost"),
        (sale("Ada", "jazz"), sale("Ben", "jazz"), 2, "^a transaction sees every commit"),
        (
            [("read", "jazz"), ("append", "rock", "Ada"), ("append", "folk", "Ada")],
            [("read", "rock"), ("append", "jazz", "Ben"), ("append", "folk", "Ben")],
            0,
            "one snapshot.*no update is lost",
        ),
    ],
)
def test_a_check_states_the_part_of_snapshot_isolation_that_is_broken(ann, bob, start, rule):
    network = exercises(LESSON)["snapshots"].network(worked()["Serializable"])
    history = [
        Operation("ann", "transact", ann, 0, 1, value=[[]]),
        Operation("bob", "transact", bob, start, start + 1, value=[[]], number=1),
    ]
    found = network.model.judge(history)
    violation = SimpleNamespace(anomaly=found.anomaly, cycle=found.cycle, operations=(0, 1))
    assert re.search(rule, _snapshot_rule(network, violation, history))
