"""The evidence on the card of a failed check, through its text version."""

from types import SimpleNamespace

import pytest

from superlearner.otp import GenServer, cast, self_, send_after
from superlearner.testing import Cell, Contradiction, Network, Row
from superlearner.testing.network.run import replay_note
from superlearner.views.debugger.evidence import evidence_lines, evidence_of
from superlearner.views.debugger.lanes import UNTIMED
from superlearner.views.debugger.picture import grid_lines, lay_out
from superlearner.views.debugger.steps import Steps
from superlearner.views.debugger.text import transcript
from tests.support.testing import unguarded_store
from tests.support.views.debugger_runs import Copier, solution_checked, words


def lines(run):
    return list(evidence_lines(Steps(run.trace)))


def in_order(run):
    if run.states["beta"]["words"] == ["b", "a"]:
        raise Contradiction("beta has a after b.", look=[("beta", 2), ("gamma", 1)])


def test_a_story_has_the_cited_steps_their_causes_and_the_faults():
    run = Network(Copier, always=[in_order], picture=words).run()
    run.restart("gamma")
    for word in "abcd":
        run.request("alpha", word)
    first, second, *_ = run.in_flight
    run.deliver(second)
    run.deliver(first)
    assert lines(run) == [
        "Step 1: gamma restarts.",
        "  Afterwards, gamma: place 1: none [marked]",
        "Step 2: alpha gets the request 'a', and sends copy to beta.",
        "Step 6: beta receives copy from alpha, and sets words to ['b'].",
        "  word='b'",
        "  Afterwards, beta: place 1: b",
        "Step 7: beta receives copy from alpha, sent in step 2, and sets words to ['b', 'a'].",
        "  word='a'",
        "  Afterwards, beta: place 1: b; place 2: a [marked]",
    ]
    assert evidence_of(Steps(run.trace))["raised"] is None


def test_a_message_is_not_named_after_its_data_and_a_traceback_opens_its_step():
    class Voter(GenServer):
        def init(self):
            return 0

        def handle_cast(self, message, state):
            if message == "go":
                cast("beta", (1, "A1"))
                return state
            number, seat = message
            return number + seat

    run = Network(Voter).run()
    run.request("alpha", "go")
    run.deliver(run.in_flight[0])
    assert lines(run)[1:3] == [
        "Step 2: beta receives a message from alpha, and raises an exception.",
        "  number=1, seat='A1'",
    ]
    assert evidence_of(Steps(run.trace))["raised"] == 2


def test_a_stall_has_the_diagram_and_no_story():
    run = Network(Copier, eventually=[lambda run: bool(run.states["gamma"]["words"])], picture=words).run()
    run.request("alpha", "a")
    run.stabilize()
    evidence = evidence_of(Steps(run.trace))
    assert (evidence["diagram"], evidence["story"]) == (run.trace.violation.stalled, [])
    assert lines(run)[-1] == run.trace.violation.stall


def test_a_replay_counts_its_skipped_steps_in_good_english():
    notes = [replay_note(SimpleNamespace(skipped=count, violation=None), 10) for count in range(3)]
    assert "skipped" not in notes[0]
    assert "1 of its 10 steps no longer applied, and was skipped." in notes[1]
    assert "2 of its 10 steps no longer applied, and were skipped." in notes[2]


def test_a_column_that_the_picture_lacks_is_not_marked():
    rows = [Row("alpha", {"term": Cell("2")})]
    assert grid_lines(lay_out(rows, look=[("alpha", "term"), ("alpha", "votes")])) == [
        "alpha: term: 2 [marked]"
    ]


@pytest.mark.parametrize(
    ("committed", "fold"),
    [(0, "⋯ [uncommitted]"), (6, "⋯ (2 dashed) [dashed: uncommitted]"), (8, "⋯")],
)
def test_a_fold_is_dashed_only_if_all_its_cells_are(committed, fold):
    cells = {index: Cell("seat", dashed=index > committed) for index in range(1, 9)}
    grid = lay_out([Row("alpha", cells, legend={"dashed": "uncommitted"})], room=60)
    assert grid_lines(grid) == [f"alpha: 1\N{EN DASH}8: {fold}"]


def test_transactions_have_lanes_although_their_messages_are_unknown():
    assert lines(unguarded_store.write_skew())[:5] == [
        "ann begins; reads jazz: empty; adds Ada to rock",
        "bob begins; reads rock: empty; adds Ben to jazz",
        "ann commits",
        "bob commits",
        UNTIMED,
    ]


def last_of(*messages):
    """Return the story of a run in which alpha sends these messages, and beta must not receive the last."""

    class Sender(GenServer):
        def init(self):
            return 0

        def handle_cast(self, message, state):
            if message == "go":
                for one in messages:
                    cast("beta", one)
                return state
            if isinstance(message, tuple):
                _kind, _leader, _backup = message
            return 1

    run = Network(Sender, always=[lambda run: not run.states["beta"]]).run()
    run.request("alpha", "go")
    run.deliver(run.in_flight[-1])
    return lines(run)


def test_a_story_counts_the_messages_that_it_does_not_name():
    assert last_of(*"abcde")[0].endswith("sends c to beta and sends 2 more messages.")


@pytest.mark.parametrize(
    ("message", "name", "fields"),
    [
        ({"seat": "A1", "type": "vote"}, "vote", "seat='A1'"),
        ({"seat": "A1"}, "a message", "seat='A1'"),
        (("elect", "alpha", "gamma"), "elect", "_leader=alpha, _backup=gamma"),
        (("elect", "beta", "elect"), "elect", "_leader=beta, _backup='elect'"),
    ],
)
def test_a_story_gives_every_field_but_the_one_that_names_the_message(message, name, fields):
    _, sentence, given = last_of(message)
    assert sentence.startswith(f"Step 2: beta receives {name} from alpha")
    assert given == f"  {fields}"


def test_a_story_names_the_member_that_cannot_start():
    class Broken(GenServer):
        def init(self, me, peers):
            cast("gamma", "hello")
            return 1 / (me != "beta")

    assert lines(Network(Broken).run())[0] == "Step 0: The members start, and beta raises an exception."


def test_a_bar_shows_a_result_of_none():
    class Forgetful:
        def __init__(self, name, members): ...

        async def get(self, key):
            return None if key == "x" else 1

    def one_operation(run):
        assert len(run.history) < 2

    def picture(run):
        return [Row("ann", {"x": Cell("?")})]

    run = Network(Copier, clients={"ann": Forgetful}, always=[one_operation], picture=picture).run()
    run.request("ann", "get", "x")
    run.request("ann", "get", "y")
    assert lines(run)[0].startswith("ann: get('x') → None,")


@pytest.mark.slow
def test_a_check_says_everything_once_and_in_the_order_of_the_stores_steps():
    shown = solution_checked("25", "snapshots", "wrong_misses_the_latest_commit.toml")
    shown.widget.close()
    assert shown.text.splitlines()[2:8] == [
        "  Shrunk from a simulated run in which the clerks take turns.",
        "    ann begins; reads jazz: empty; adds Ada to jazz; commits",
        "    bob begins; reads jazz: empty; reads rock: empty; commits",
        "    (1) ann committed and got the reply before bob began, so ann comes first.",
        "    (2) bob read 'jazz' as it was before ann added 'Ada' to it, so bob comes first.",
        "  ✕ They cannot both come first. This is a stale read.",
    ]
    assert "The history violates" not in shown.text


def gamma_has_words(run):
    return bool(run.states["gamma"]["words"])


def test_a_message_to_a_dead_member_is_not_blamed_on_the_network():
    run = Network(Copier, always=[lambda run: len(run.steps) < 3], picture=words).run()
    run.request("alpha", "a")
    run.kill("beta")
    run.deliver(run.in_flight[0])
    assert "Step 3: copy from alpha does not reach beta." in lines(run)


def test_a_calm_period_promises_nothing_beyond_the_next_fault_and_names_who_is_down():
    run = Network(Copier, faults=["kill", "restart"], eventually=[lambda _run: False]).run()
    run.kill("alpha")
    run.kill("beta")
    run.stabilize()
    assert (
        "Step 3: A calm period begins: until the next fault, messages arrive in time. alpha stays down. beta restarts."
    ) in lines(run)


def test_a_stall_after_a_restart_shows_it_however_many_faults_follow():
    run = Network(Copier, eventually=[gamma_has_words], picture=words).run()
    run.restart("gamma")
    for word in "abcdef":
        run.request("alpha", word)
        run.drop(run.in_flight[0])
    run.stabilize()
    assert evidence_of(Steps(run.trace))["story"][0]["step"] == 1
    assert lines(run)[0] == "Step 1: gamma restarts."


def test_a_partition_is_shown_with_its_end():
    run = Network(Copier, always=[in_order], picture=words).run()
    run.partition([["alpha"], ["beta", "gamma"]])
    run.stabilize()
    for word in "abcd":
        run.request("alpha", word)
    first, second, *_ = run.in_flight
    run.deliver(second)
    run.deliver(first)
    assert lines(run)[1].startswith("Step 2: A calm period begins")
    assert lines(run)[1].endswith("The partition heals.")


def test_a_duplicate_says_when_its_original_was_sent():
    run = Network(
        Copier, faults=["lose_message", "duplicate_message"], always=[lambda run: len(run.steps) < 3]
    ).run()
    run.request("alpha", "a")
    [message] = run.in_flight
    run.drop(message)
    run.duplicate(message)
    assert "Step 3: The network duplicates copy from alpha to beta, sent in step 1." in lines(run)


def test_the_state_of_a_dead_member_is_not_shown_as_missing():
    def picture(run):
        yield from (row for row in words(run) if row.label in run.states)
        if "beta" not in run.states:
            yield Row("beta", {}, "down")

    def beta_runs(run):
        if "beta" not in run.states:
            raise Contradiction("beta is down.", look=[("beta", 1)])

    run = Network(Copier, always=[beta_runs], picture=picture).run()
    run.request("alpha", "a")
    run.deliver(run.in_flight[0])
    run.kill("beta")
    assert lines(run)[-1] == "  Afterwards, beta (down)"
    assert "  beta (down)" in transcript(run.trace).splitlines()


def test_a_fold_says_how_many_of_its_places_a_row_fills():
    rows = [
        Row(name, dict.fromkeys(range(1, end), Cell("seat"))) for name, end in (("alpha", 6), ("beta", 7))
    ]
    assert grid_lines(lay_out(rows, room=60))[0] == "alpha: 1\N{EN DASH}6: 5 of 6 places filled"


def test_a_slow_run_is_not_said_to_have_stopped():
    class Slow(GenServer):
        def init(self):
            return self.handle_info("tick", {"words": []})

        def handle_info(self, message, state):
            send_after(self_(), "tick", 1)
            return {"words": [*state["words"], "a"]}

    run = Network(Slow, eventually=[lambda run: len(run.states["gamma"]["words"]) > 99], picture=words).run()
    run.stabilize()
    assert lines(run)[-1].startswith("The members' state kept changing")
