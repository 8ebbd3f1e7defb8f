"""Alert rules, the life cycle of alerts against a model, and health scores."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.health.alert_rules import (
    REPLACED_WITHIN,
    DiskFacts,
    FlapDetector,
    LostStates,
    NodeFacts,
    PlannedShutdowns,
    SandboxFacts,
    UnsavedStates,
    conditions,
    of_failed_nodes,
)
from superlearner.core.health.alerts import Alert, AlertManager, Condition, Subject
from superlearner.core.health.scores import (
    CPU_SAMPLES,
    Score,
    cluster_score,
    limited_by_alerts,
    node_score,
    points,
    sandbox_score,
    steady,
)
from superlearner.core.health.state_loss import risk_of
from superlearner.core.health.thresholds import DISK_LOW_BELOW, Thresholds
from superlearner.core.history import Event
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.supervision.restart import ASKED, RESTART, RESTORED
from superlearner.errors import NoAlert
from superlearner.errors.phrases import OTHER_PYTHON

LIMITS = Thresholds(processes=10, memory=100)

# -- Rules


@pytest.mark.parametrize(
    ("facts", "rule", "severity", "says"),
    [
        (NodeFacts("a", reachable=False), "node_failure", "critical", "is unreachable."),
        (
            NodeFacts("a", reachable=False, reason="it has left.", memory=999),
            "node_failure",
            "critical",
            "unreachable (it has left).",
        ),
        (NodeFacts("a", suspected=True), "node_failure", "warning", "no heartbeat for half"),
        (NodeFacts("a", processes=11), "resource_exhaustion", "warning", "11 processes, more than 10"),
        (NodeFacts("a", memory=101), "resource_exhaustion", "warning", "101 bytes, more than 100"),
        (NodeFacts("a", limit=1.22), "resource_exhaustion", "warning", "its own limit (122%)"),
        (NodeFacts("a", machine=0.96), "resource_exhaustion", "critical", "is using 96% of its memory"),
        (
            SandboxFacts("s", "failed", reason="it crashed"),
            "sandbox_failure",
            "critical",
            "failed permanently (it crashed)",
        ),
        (SandboxFacts("s", "failed", reason="its state is lost"), "sandbox_failure", "critical", "rejoins"),
        (SandboxFacts("s", "failed", reason=OTHER_PYTHON), "sandbox_failure", "critical", "keeps everything"),
        (SandboxFacts("s", "lost"), "sandbox_failure", "critical", "No node can take sandbox s."),
        (SandboxFacts("s", "running", responsive=False), "sandbox_failure", "warning", "is not responding"),
        (
            SandboxFacts("s", "running", memory=0.91),
            "resource_exhaustion",
            "warning",
            "91% of its memory limit",
        ),
    ],
)
def test_each_problem_is_one_condition(facts, rule, severity, says):
    nodes, boxes = ([facts], []) if isinstance(facts, NodeFacts) else ([], [facts])
    (found,) = conditions(nodes, boxes, thresholds=LIMITS)
    assert (found.subject.rule, found.severity) == (rule, severity)
    assert says in found.summary


def test_value_at_limit_or_unmeasured_is_not_a_condition():
    nodes = [NodeFacts("a"), NodeFacts("b", processes=10, memory=100, machine=0.95)]
    boxes = [SandboxFacts("s", "running"), SandboxFacts("t", "migrating", memory=0.9, responsive=True)]
    assert conditions(nodes, boxes, thresholds=LIMITS) == []


def test_silent_then_lost_node_counts_as_one_failure():
    flaps = FlapDetector(most=1, window=60.0)
    for at, kind in enumerate(["node_suspected", "node_lost"]):
        assert flaps.note(Event(kind, at=float(at), node="a"))
    assert flaps.conditions(2.0) == []
    for at, kind in enumerate(["node_suspected", "node_recovered", "node_lost"], start=2):
        flaps.note(Event(kind, at=float(at), node="a"))
    assert [found.subject for found in flaps.conditions(5.0)] == [Subject("flapping", "a")]


def test_flapping_counts_only_unplanned_failures():
    flaps = FlapDetector(most=2, window=10.0)
    for at in (0.0, 1.0):
        flaps.note(Event("sandbox_restarting", at=at, sandbox="s", reason="its node was lost"))
    flaps.note(Event("sandbox_restarted", at=1.5, sandbox="s"))
    for asked in (ASKED, RESTART, f"{RESTORED} 3 of epoch 1"):
        assert not flaps.note(Event("sandbox_restarted", at=1.6, sandbox="s", reason=asked))
    flaps.note(Event("sandbox_moved", at=1.7, sandbox="s"))
    assert flaps.conditions(2.0) == []
    flaps.note(Event("sandbox_restarted", at=2.0, sandbox="s", node="a", reason="killed"))
    (found,) = flaps.conditions(2.0)
    assert (found.subject, found.summary) == (
        Subject("flapping", sandbox="s"),
        "Sandbox s has failed more than 2 times within 10 s.",
    )
    assert flaps.conditions(10.0) == []
    assert flaps.conditions(12.0) == []
    assert flaps._times == {}
    for _ in range(3):
        assert flaps.note(Event("sandbox_unresponsive", at=13.0, sandbox="s"))
    assert flaps.conditions(13.0)
    assert not flaps.note(Event("sandbox_destroyed", at=13.0, sandbox="s"))
    assert flaps.conditions(13.0) == []


@given(st.lists(st.floats(0, 50), max_size=30), st.integers(1, 4), st.floats(1, 20))
def test_flapping_needs_threshold_exceeded_within_window(times, most, window):
    flaps, times = FlapDetector(most, window), sorted(times)
    for index, at in enumerate(times):
        flaps.note(Event("node_lost", at=at, node="a"))
        recent = sum(at - window < earlier for earlier in times[: index + 1])
        assert bool(flaps.conditions(at)) == (recent > most)


def test_planned_worker_close_is_not_a_failure():
    flaps, ends = FlapDetector(most=1, window=600.0), PlannedShutdowns()

    def happens(kind, cause, **fields):
        event = Event(kind, at=1.0, cause=cause, **fields)
        ends.note(event)
        return flaps.note(event, ends)

    for turn, code in enumerate(["left", "retired", "left"]):
        assert not happens("node_lost", f"end-{turn}", node="a", reason_code=code)
        assert not happens("sandbox_restarting", f"end-{turn}", sandbox="moves", reason="node 'a' was lost")
        assert not happens("sandbox_lost", f"end-{turn}", sandbox="waits", reason="no worker is connected")
        assert (ends.nodes, ends.sandboxes) == ({"a"}, {"moves", "waits"})
        happens("node_joined", f"back-{turn}", node="a")
        assert not happens(
            "sandbox_restarting", f"back-{turn}", sandbox="waits", reason="no worker is connected"
        )
        for sandbox in ("moves", "waits"):
            assert not happens("sandbox_restarted", None, sandbox=sandbox)
        assert (ends.nodes, ends.sandboxes) == (set(), set())
    assert flaps.conditions(2.0) == []
    assert happens("node_lost", "crash", node="a", reason="its process has ended")
    assert happens("sandbox_restarting", "crash", sandbox="moves", reason="node 'a' was lost")


def test_planned_exit_alerts_only_without_replacement():
    nodes = [NodeFacts("a", reachable=False, planned=True)]
    found = conditions(nodes, [SandboxFacts("s", "lost", planned=True)])
    book = AlertManager()
    assert book.evaluate(found, 5.0).due == 5.0 + REPLACED_WITHIN
    assert len(book.evaluate(found, 5.0 + REPLACED_WITHIN).fired) == 2
    assert node_score(nodes[0], [], LIMITS).score is None


def test_closing_worker_never_counts_as_failed():
    flaps, ends = FlapDetector(most=0, window=600.0), PlannedShutdowns()

    def happens(kind, **fields):
        event = Event(kind, at=1.0, cause="end", **fields)
        ends.note(event)
        return flaps.note(event, ends)

    happens("node_draining", node="a")
    assert not happens("sandbox_unresponsive", node="a", sandbox="s")
    assert not happens("node_suspected", node="a")
    assert not happens("node_lost", node="a", reason="its process has ended")
    assert not happens("sandbox_lost", sandbox="s", reason="no quorum")
    happens("host_exited", node="a", sandbox="s")
    assert not happens("sandbox_restarting", sandbox="s", reason="no quorum")
    happens("node_forgotten", node="a")
    assert happens("node_suspected", node="b")
    ends.expect("b")
    happens("drain_failed", node="b")
    assert happens("sandbox_unresponsive", node="b", sandbox="s")


def test_planned_change_alerts_only_when_overdue():
    silent = NodeFacts("a", suspected=True, planned=True)
    busy = SandboxFacts("s", "running", node="a", responsive=False, planned=True)
    assert [found.wait for found in conditions([silent], [busy])] == [REPLACED_WITHIN] * 2


@pytest.mark.parametrize(
    ("disk", "severity", "says", "score"),
    [
        (DiskFacts("/state", DISK_LOW_BELOW // 2), "warning", "Free space on the disk of /state.", 25),
        (DiskFacts("/state", 0), "critical", "new changes are lost if the cluster stops. Free space", 0),
        (
            DiskFacts("/state", DISK_LOW_BELOW, "read-only"),
            "critical",
            "written (read-only): new changes are lost",
            0,
        ),
    ],
)
def test_full_disk_is_a_condition_and_lowers_score(disk, severity, says, score):
    (found,) = conditions([], [], disk=disk)
    assert (found.severity, "/state" in found.summary, says in found.summary) == (severity, True, True)
    scored = cluster_score([Score("a", 100)], [], quorum=True, disk=disk)
    assert (scored.score, scored.advice) == (score, (disk.advice,))
    assert "/state" in scored.why
    assert conditions([], [], disk=DiskFacts("/state", DISK_LOW_BELOW)) == []


# -- Life cycle


def wrong(node="a", severity="warning", says="It is.", rule="resource_exhaustion"):
    return Condition(Subject(rule, node, resource="memory"), severity, says)


def test_unsaved_state_is_a_condition_until_saved():
    states = UnsavedStates()

    def told(kind, **detail):
        return states.note(Event(kind, sandbox="shop", detail=detail)), states.of("shop")

    assert told("checkpoint_stored") == (False, None)
    assert told("checkpoint_incomplete", skipped={"till": "log is of type File"}) == (
        True,
        "till: log is of type File",
    )
    (found,) = conditions([], [SandboxFacts("shop", "running", unsaved=states.of("shop"))])
    assert found.summary.endswith("is at risk: till: log is of type File.")
    assert "__reduce__" in states.advice("shop")
    assert told("checkpoint_complete", skipped={}) == (True, None)
    assert told("checkpoint_failed") == (False, None), "the one before it still counts"
    full = {"in": "state directory"}
    assert told("checkpoint_failed", **full) == (
        True,
        "its latest checkpoint is not safely in the state directory (None)",
    )
    assert told("checkpoint_failed", **full)[0] is False
    assert told("checkpoint_written", **full) == (True, None)
    assert told("checkpoint_failed", **full)[0]
    assert told("sandbox_moved") == (True, None), "the new node reports its own failures"
    assert told("state_on_self", **{"class": "Till", "attributes": ["total"]})[0]
    assert told("sandbox_destroyed") == (True, None)
    assert told("sandbox_destroyed") == (False, None)


@pytest.mark.parametrize(
    ("until_restart", "kind", "key", "ended"),
    [
        (False, "state_safe", "overdue", True),
        (False, "state_safe", "another", False),
        (False, "sandbox_restarted", None, False),
        (True, "sandbox_restarted", None, True),
        (False, "sandbox_reloaded", None, True),
        (True, "sandbox_reloaded", None, False),
    ],
)
def test_a_risk_lasts_until_its_cause_is_gone(until_restart, kind, key, ended):
    states = UnsavedStates()
    detail = {"risk": "overdue", "until_restart": until_restart, "advice": "Wait."}
    event = Event("state_at_risk", sandbox="shop", reason="it is busy", detail=detail)
    assert risk_of(event).summary == "The state of sandbox 'shop' is at risk: it is busy. Wait."
    assert states.note(event)
    assert states.note(Event(kind, sandbox="shop", detail={"risk": key})) is ended
    assert states.of("shop") == (None if ended else "it is busy")


@pytest.mark.parametrize(
    ("detail", "summary"),
    [
        ({"restored": [2, 6]}, "Sandbox shop lost state and resumed from an older checkpoint: why."),
        ({"restored": None}, "Sandbox shop lost its state and started from scratch: why."),
        ({"advice": "Do this."}, "Sandbox shop lost state: why. Do this."),
    ],
)
def test_lost_state_lasts_until_expiry_or_destruction(detail, summary):
    lost, event = (
        LostStates(window=60.0),
        Event("state_lost", at=10.0, sandbox="shop", reason="why", detail=detail),
    )
    assert not lost.note(Event("sandbox_restarted", sandbox="shop", detail=detail))
    assert lost.note(event)
    assert [found.summary for found in lost.conditions(20.0)] == [summary]
    assert lost.conditions(70.0) == []
    lost.note(event)
    assert not lost.note(Event("sandbox_destroyed", sandbox="shop"))
    assert lost.conditions(20.0) == []


def test_a_worker_that_cannot_join_is_critical():
    (found,) = of_failed_nodes({"beta": "it does not see state_dir."})
    assert (found.severity, found.summary) == (
        "critical",
        "Worker beta runs no sandboxes: it does not see state_dir.",
    )


def test_alert_goes_from_pending_to_firing_to_resolved():
    book = AlertManager({"resource_exhaustion": 10.0}, prefix="local-")
    assert book.evaluate([wrong()], 0.0) == ((), (), 10.0)
    assert [alert.state for alert in book.active] == ["pending"]
    assert book.evaluate([wrong(says="Still.")], 9.9).fired == ()
    (fired,) = book.evaluate([wrong(severity="critical", says="Worse.")], 10.0).fired
    assert (fired.id, fired.since, fired.fired_at) == ("local-resource_exhaustion-1", 0.0, 10.0)
    assert (fired.severity, fired.summary) == ("critical", "Worse.")
    assert book.evaluate([wrong()], 20.0) == ((), (), None)
    (over,) = book.evaluate([], 30.0).resolved
    assert (over.state, over.resolved_at) == ("resolved", 30.0)
    assert (book.active, book.resolved) == ([], [over])


def test_an_alert_that_becomes_critical_fires_again_as_the_same_alert():
    book = AlertManager()
    (first,) = book.evaluate([wrong()], 0.0).fired
    book.acknowledge(first.id, "ann", 1.0)
    (worse,) = book.evaluate([wrong(severity="critical", says="Worse.")], 2.0).fired
    assert (worse.id, worse.fired_at, worse.acknowledged.by) == (first.id, 0.0, "ann")
    assert (worse.severity, worse.summary) == ("critical", "Worse.")
    assert book.evaluate([wrong(severity="critical")], 3.0).fired == ()
    assert book.evaluate([wrong()], 4.0).fired == (), "an improvement is not an alarm"
    other = AlertManager()
    other.restore(
        [
            first.as_event("alert_firing", 0.0),
            book.active[0].as_event("alert_acknowledged", 1.0),
            worse.as_event("alert_firing", 2.0),
        ]
    )
    assert other.active == [worse]


def test_pending_alert_is_dropped_when_condition_clears():
    book = AlertManager({"resource_exhaustion": 10.0})
    book.evaluate([wrong()], 0.0)
    assert book.evaluate([], 5.0) == ((), (), None)
    assert (book.active, book.resolved) == ([], [])


def test_acknowledgement_does_not_carry_over():
    book = AlertManager()
    (fired,) = book.evaluate([wrong()], 0.0).fired
    known = book.acknowledge(fired.id, "ann", 1.0, "I am on it.")
    assert (known.state, known.acknowledged.by) == ("firing", "ann")
    assert known.as_event("alert_acknowledged", 1.0).detail["note"] == "I am on it."
    assert "by" not in fired.as_event("alert_firing", 0.0).detail
    (over,) = book.evaluate([], 2.0).resolved
    assert over.acknowledged == known.acknowledged
    with pytest.raises(NoAlert):
        book.acknowledge(fired.id, "ann", 3.0)
    (again,) = book.evaluate([wrong()], 4.0).fired
    assert (again.id != fired.id, again.acknowledged) == (True, None)
    with pytest.raises(NoAlert) as caught:
        book.acknowledge("nothing-1", "ann", 5.0)
    assert caught.value.active == (again.id,)


def test_sandbox_event_includes_its_location():
    book = AlertManager()
    (fired,) = book.evaluate(
        [Condition(Subject("sandbox_failure", sandbox="s"), "critical", "No.", "beta")], 0.0
    ).fired
    event = fired.as_event("alert_firing", 0.0)
    assert (event.sandbox, event.node, event.reason) == ("s", "beta", "No.")
    assert "resource" not in event.detail


def test_alerts_are_rebuilt_from_events():
    """Pending alerts are the exception: they have no events, and are forgotten even if acknowledged."""
    book, events = AlertManager({"flapping": 10.0}), [Event("node_lost", node="a")]

    def evaluate(found, at):
        judged = book.evaluate(found, at)
        events.extend(alert.as_event("alert_firing", at) for alert in judged.fired)
        events.extend(alert.as_event("alert_resolved", at) for alert in judged.resolved)

    sandbox = Condition(Subject("sandbox_failure", sandbox="s"), "critical", "No.", "beta")
    evaluate([wrong("a"), wrong("b"), wrong("c", rule="flapping"), sandbox], 1.0)
    for alert in list(book.active):
        known = book.acknowledge(alert.id, "ann", 2.0)
        events.append(known.as_event("alert_acknowledged", 2.0))
    evaluate([wrong("b"), wrong("c", rule="flapping"), sandbox], 3.0)
    other = AlertManager()
    other.restore(events)
    assert other.active == [alert for alert in book.active if alert.state == "firing"]
    assert other.resolved == book.resolved
    assert other.evaluate([wrong("b"), wrong("d")], 4.0).fired[0].id == "resource_exhaustion-5"
    lost = AlertManager()
    lost.restore([event for event in events if event.kind != "alert_firing"])
    assert (lost.active, lost.resolved) == ([], [])


steps = st.lists(st.tuples(st.floats(0.1, 9.0), st.sets(st.sampled_from("abc"))), max_size=30)


@given(steps, st.floats(0.0, 10.0), st.integers(1, 5))
def test_alert_fires_after_condition_holds_continuously(steps, wait, kept):
    book, now = AlertManager({"resource_exhaustion": wait}, kept), 0.0
    began: dict[str, float] = {}
    firing: set[str] = set()
    for step, names in steps:
        now += step
        judged = book.evaluate([wrong(name) for name in sorted(names)], now)
        assert {alert.node for alert in judged.resolved} == firing - names
        firing &= names
        began = {name: began.get(name, now) for name in names}
        new = {name for name in names - firing if now >= began[name] + wait}
        assert {alert.node for alert in judged.fired} == new
        firing |= new
        waiting = [began[name] + wait for name in names - firing]
        assert judged.due == min(waiting, default=None)
        assert {alert.node for alert in book.active} == names
        assert len(book.resolved) <= kept
    ids = [alert.id for alert in [*book.active, *book.resolved]]
    assert len(set(ids)) == len(ids)


@pytest.mark.parametrize(("severity", "health"), [("warning", "healthy"), ("critical", "degraded")])
def test_a_cluster_with_a_critical_alert_is_not_healthy(severity, health):
    book = AlertManager()
    fired = book.evaluate([wrong(severity=severity)], 0.0).fired
    assert ClusterSnapshot(alerts=fired).status().cluster_health == health


# -- Scores


@given(st.floats(0, 10), st.floats(0, 10), st.floats(0.1, 5), st.floats(0.1, 5))
def test_score_is_monotonic_in_load(one, other, limit, above):
    less, more = sorted((one, other))
    assert 100 >= points(less, limit, limit + above) >= points(more, limit, limit + above) >= 0


def test_too_few_samples_give_no_score():
    few = [{"cpu": 90.0}] * (CPU_SAMPLES - 1)
    assert steady(few, "cpu") is None
    assert node_score(NodeFacts("a"), few, LIMITS).score is None
    enough = node_score(NodeFacts("a"), [*few, {"cpu": 90.0}], LIMITS)
    assert (enough.score, enough.advice) == (
        17,
        ("Node a is busy: spread its work over more sandboxes or nodes.",),
    )


def test_node_above_own_limit_scores_low_on_healthy_machine():
    score = node_score(NodeFacts("a", limit=1.5, machine=0.1), [], LIMITS)
    assert (score.score, len(score.advice)) == (25, 1)
    assert "has reached its memory limit" in score.advice[0]


def test_node_score_is_its_worst_metric():
    score = node_score(NodeFacts("a", memory=10, processes=1, machine=0.1, suspected=True), [], LIMITS)
    assert score.score == 50
    assert [one.score for one in score.checks] == [100, 100, 100, None, 50]
    assert "not sending heartbeats" in score.advice[0]


@pytest.mark.parametrize(
    ("facts", "score"),
    [
        (SandboxFacts("s", "failed"), 0),
        (SandboxFacts("s", "running", responsive=False), 0),
        (SandboxFacts("s", "running", deadlocked=True), 0),
        (SandboxFacts("s", "running"), None),
        (SandboxFacts("s", "running", memory=0.2), 100),
    ],
)
def test_a_sandbox_is_scored(facts, score):
    assert sandbox_score(facts, [], LIMITS).score == score


def test_cluster_score_is_worse_of_nodes_and_sandboxes():
    well, down = Score("a", 100), Score("b", 0, advice=("Mend b.",))
    assert cluster_score([well, down], [well], quorum=True).score == 50
    assert cluster_score([well], [well, down, Score("c", None)], quorum=True).why.endswith(
        "2 of 3 are scored."
    )
    assert cluster_score([Score("a", None)], [], quorum=True).score is None
    without = cluster_score([well, down], [], quorum=False)
    assert (without.score, without.why, without.advice[1:]) == (0, "There is no quorum.", ("Mend b.",))


@pytest.mark.parametrize(
    ("severity", "state", "score", "limited"),
    [
        ("critical", "firing", 100, 50),
        ("critical", "firing", 20, 20),
        ("critical", "pending", 100, 100),
        ("warning", "firing", 100, 100),
    ],
)
def test_a_critical_alert_limits_the_score(severity, state, score, limited):
    alert = Alert("lost_state-1", "lost_state", severity, state, "shop has lost its state.", since=0.0)

    assert limited_by_alerts(cluster_score([Score("a", score)], [], quorum=True), [alert]).score == limited
