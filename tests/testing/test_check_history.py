"""`check_history` judges a history by either kind of model, and shows why it fails: alone, and in a `Network`."""

import re
from base64 import b64decode
from dataclasses import replace
from fractions import Fraction
from xml.etree import ElementTree as ET

import pytest

from superlearner.core.checking.judgements import Judgement
from superlearner.errors import InvalidSpec
from superlearner.otp import GenServer, Reply, call
from superlearner.testing import Network, Operation, Register, Transactions, check_history, explore
from superlearner.views.debugger.text import transcript
from tests.support.testing import unguarded_store

WRITE = Operation("ann", "write", 5, invoked=0, completed=1)
STALE = Operation("bob", "read", value=None, invoked=2, completed=3)


def drawn(report) -> list[str]:
    """The text in each picture of a report."""
    images = re.findall(r'base64,([^"]+)', report._repr_mimebundle_()["text/html"])
    roots = (ET.fromstring(b64decode(image)) for image in images)
    return [" ".join(text.text for text in root.findall(".//{*}text")) for root in roots]


def test_violation_is_false_and_fails_a_test_with_its_timeline():
    report = check_history([STALE, replace(STALE, client="cy", value=5), WRITE], Register())
    assert not report
    with pytest.raises(AssertionError) as caught:
        report.assert_ok()
    assert str(caught.value).splitlines()[1:] == [
        "  ann  |-|      write(5), 0 s to 1 s",
        "  bob      |-|  read() → None, 2 s to 3 s  <- impossible",
        "  The timeline shows 2 of 3 operations.",
    ]
    [timeline] = drawn(report)
    assert "bob ✕ read() → None is impossible" in timeline


def test_valid_history_of_dicts_is_true_and_drawn():
    history = [
        {"client": "ann", "kind": "write", "argument": 5, "outcome": "unknown"},
        {"client": "cy", "kind": "write", "argument": 6, "invoked": 1, "outcome": "failed"},
        {"client": "bob", "kind": "read", "value": 5, "invoked": 2, "completed": 3},
    ]
    report = check_history(iter(history), Register())
    report.assert_ok()
    assert str(report).splitlines() == [
        "The history satisfies linearizability.",
        "  ann  |......  write(5), from 0 s, no reply",
        "  cy     |      write(6), from 1 s, failed",
        "  bob      |-|  read() → 5, 2 s to 3 s",
    ]
    assert "write(5) from 0 s, no reply" in drawn(report)[0]
    assert drawn(check_history([], Register())) == []


def test_unknown_verdict_does_not_pass_a_test():
    report = check_history([WRITE, replace(STALE, value=5)], Register(), steps=1)
    assert report.holds is None
    assert not report
    with pytest.raises(AssertionError, match="It is unknown whether"):
        report.assert_ok()


def test_text_of_operations_stays_text():
    report = check_history([WRITE, replace(STALE, client='"><script>', value="<b>\0")], Register())
    assert "<script>" not in report._repr_mimebundle_()["text/html"]
    assert '"><script>' in drawn(report)[0]


@pytest.mark.parametrize(
    "client", ["a\n\x1b[2J\ud800", ["host", 1], "x" * 10_000], ids=["control", "list", "long"]
)
def test_any_client_has_a_short_printable_name(client):
    write = replace(WRITE, client=client)
    aborted = Operation(client, "transact", [("append", "x", 1)], 0, 1, value="aborted")
    dirty = Operation("bob", "transact", [("read", "x")], 2, 3, value=[[1]])
    seen = Operation("cy", "read", value=5, invoked=0, completed=1)
    for report in (
        check_history([write, STALE], Register()),
        check_history([replace(write, outcome="unknown"), seen, STALE], Register()),
        check_history([aborted, dirty], Transactions()),
    ):
        lines = str(report).splitlines()
        assert len(lines) == 1 + len(report.operations)
        assert all(line.isprintable() and len(line) < 300 for line in lines)


def test_impossible_miss_of_a_cache_shows_its_result():
    class Cache:
        initial = None

        def step(self, state, operation):
            return (True, 5) if operation.kind == "put" else (operation.value == state, state)

    put = replace(WRITE, kind="put", argument=("k", 5))
    report = check_history([put, replace(STALE, kind="get", argument="k")], Cache())
    assert report.why.startswith("bob's get('k') → None is impossible. It began after ann's put('k', 5) had")
    assert "get('k') → None is impossible" in drawn(report)[0]


def test_times_are_shown_exactly():
    start = 1_700_000_000_000_000_001
    report = check_history([replace(WRITE, invoked=Fraction(1, 2), completed=start)], Register())
    assert str(report).endswith(f"0.5 s to {start} s")


@pytest.mark.parametrize(
    ("operations", "problem"),
    [
        (WRITE, "must be a list"),
        ("history.json", "must be a list"),
        ([WRITE, ("bob", "read")], r"operations\[1\] is \('bob', 'read'\). Write it like"),
        ([{"client": "ann", "kind": "read", "end": 1}], "It needs client and kind, and may have argument"),
        ([Operation("ann", "read")], r"ann's read\(\), has no end"),
        ([replace(WRITE, outcome="info")], "has the outcome 'info'"),
        ([replace(WRITE, invoked="noon")], "has invoked='noon'"),
        ([replace(WRITE, completed=float("nan"))], "has completed=nan"),
        ([replace(WRITE, invoked=2)], "ends at 1, before it starts at 2"),
        ([replace(WRITE, subject="x"), replace(STALE, subject="y")], "subjects 'x' and 'y'"),
    ],
)
def test_malformed_history_is_refused(operations, problem):
    with pytest.raises(InvalidSpec, match=problem):
        check_history(operations, Register())


def test_malformed_model_is_refused():
    class Forgetful(Register):
        def step(self, state, operation):
            return operation.argument

    for model in (Register, "serializable", None):
        with pytest.raises(InvalidSpec, match="The model must be an object"):
            check_history([WRITE], model)
    with pytest.raises(InvalidSpec, match="not the class Transactions"):
        check_history([WRITE], Transactions)
    with pytest.raises(InvalidSpec, match="positive integer"):
        check_history([WRITE], Register(), steps=0)
    with pytest.raises(TypeError, match=r"state \[1\] is not hashable"):
        check_history([replace(WRITE, argument=[1])], Register())
    with pytest.raises(TypeError, match=r"step returned 5 for ann's write\(5\)"):
        check_history([WRITE], Forgetful())


class Replica(GenServer):
    def init(self):
        return {"value": None}

    def handle_call(self, request, sender, state):
        match request:
            case "read":
                return Reply(state["value"], state)
            case ("write", value):
                return Reply("ok", {"value": value})
            case ("cas", expected, new):
                hit = state["value"] == expected
                return Reply(hit, {"value": new} if hit else state)


class Client:
    def __init__(self, name, members):
        self.member = (
            members[1] if name == "bob" else members[0]
        )  # nothing is replicated, so only Bob is misled

    async def read(self):
        return await call(self.member, "read")

    async def write(self, value):
        await call(self.member, ("write", value))

    async def cas(self, expected, new):
        return await call(self.member, ("cas", expected, new))


@pytest.mark.parametrize(
    "requests",
    [
        [("ann", "write", 5), ("ann", "cas", 5, 7), ("cy", "read")],
        [("ann", "write", 5), ("ann", "cas", 5, 7)],
        [("ann", "cas", None, 7), ("cy", "read"), ("cy", "read")],
    ],
)
def test_network_blames_the_stale_read_and_not_a_correct_read_of_a_cas(requests):
    clients = dict.fromkeys(("ann", "bob", "cy"), Client)
    run = Network(Replica, nodes=2, clients=clients, model=Register(), faults=[]).run()
    for request in [*requests, ("bob", "read")]:
        run.request(*request)
        run.sleep(0.1)
    assert "bob's read() → None is impossible" in run.violation.message
    assert run.violation.operations == (0, len(requests))
    assert "\n  impossible: bob read()" in transcript(run.trace)


def test_cycle_is_shown_in_the_report_the_transcript_and_a_figure(tmp_path):
    run = unguarded_store.write_skew()
    assert (run.violation.property, run.violation.anomaly) == ("serializability", "write skew")
    report = check_history(run.history, Transactions())
    assert run.violation.message == report.message

    run.save(tmp_path / "skew.svg")
    figure = " ".join(text.text for text in ET.parse(tmp_path / "skew.svg").findall(".//{*}text"))
    [lanes] = drawn(report)
    assert "reads jazz empty adds Ada to rock" in lanes
    assert len(report.cycle) == 2
    for one in report.cycle:
        assert lanes.count(one.why) == figure.count(one.why) == 1
        assert f"{one.earlier.client} → {one.later.client} (read-write): {one.why}" in transcript(run.trace)


def test_rule_that_asserts_a_report_keeps_its_cycle():
    def serializable(run):
        check_history(run.history, Transactions()).assert_ok("Both clerks were misled.")

    network = replace(unguarded_store.network("snapshot isolation"), always=[serializable])
    violation = explore(network, runs=20).counterexample.run.violation
    assert (violation.property, violation.message) == ("serializable", "Both clerks were misled.")
    assert [one.kind for one in violation.cycle] == ["read-write", "read-write"]


def test_unknown_verdict_is_reported_by_a_run_and_by_a_search():
    class Doubtful:
        def judge(self, operations):
            return Judgement(None, "serializability", "It is too hard.")

    network = replace(unguarded_store.network(), model=Doubtful())
    run = network.run()
    run.request("ann", "transact")
    run.sleep(1)
    assert run.violation is None
    for text in (run.trace.note, str(explore(network, runs=2))):
        assert "The verdict on a history is unknown. It is too hard." in text
