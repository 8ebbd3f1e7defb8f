"""The stage as plain data and text: a function of one snapshot, and the changes between two."""

import xml.etree.ElementTree as ET
from dataclasses import replace
from functools import reduce
from unittest.mock import Mock

import pytest

from superlearner.core.health.alerts import Acknowledgement, Alert
from superlearner.core.history import Event
from superlearner.core.info import LeaseInfo, MoveInfo, NodeInfo, ProcessInfo, SandboxInfo
from superlearner.core.link_faults import FaultRecord, link_fault
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.rows import ClusterRow, Rows, with_rows
from superlearner.core.snapshot.trees import TreeRows
from superlearner.views.controls.actions import Action
from superlearner.views.controls.effects import execute
from superlearner.views.stage import captions
from superlearner.views.stage.aftermath import Aftermath
from superlearner.views.stage.layout import stage, text
from superlearner.views.stage.playback import BURST, Playback, merged
from superlearner.views.stage.recent import MAX_EXITS, STORM, RecentEvents
from superlearner.views.stage.still import still
from superlearner.views.web.page import page, recorded


def node(name: str, status: str = "up", **more) -> NodeInfo:
    return NodeInfo(name, f"tls://{name}", 1, status, "healthy", **more)


ROOT = ProcessInfo("root", "<a.shop.1>", None, "supervisor", "waiting", strategy="one_for_one", path=())
COUNTER = ProcessInfo("counter", "<a.shop.2>", "counter", "worker", "waiting", path=("counter",))
FAILING = {"sandbox": "shop", "name": "counter", "node": "alpha"}
SHOP = SandboxInfo("shop", "running", node="alpha", epoch=1)
WELL = ClusterSnapshot().changed(
    Rows(
        at=10.0,
        complete=True,
        cluster=ClusterRow(run=1.0, lease=3.0, reachable=3, known=3),
        nodes={name: node(name) for name in ("alpha", "beta", "gamma")},
        sandboxes={"shop": SHOP},
        trees={"shop": TreeRows((ROOT, COUNTER), complete=True)},
    ),
    1,
)


def told(kind: str, seq: int, at: float, rows: Rows | None = None, **more) -> Event:
    return with_rows(Event(kind, seq=seq, at=at, **more), rows or Rows(at=at))


def after(*events: Event) -> tuple[ClusterSnapshot, RecentEvents]:
    """Return the cluster after some events, including the processes that have just exited."""
    snapshot, recent = WELL, RecentEvents()
    for event in events:
        recent = recent.after(event, snapshot)
        snapshot = snapshot.after(event)
    return snapshot, recent


def glance(*events: Event) -> str:
    return stage(*after(*events))["glance"]["text"]


def test_healthy_cluster_shows_each_process_on_its_node():
    assert text(stage(WELL)).splitlines() == [
        "All is well.",
        "alpha: up",
        "  shop: running, epoch 1",
        "    root: one_for_one, running, <a.shop.1>",
        "      counter: running, <a.shop.2>",
        "beta: up",
        "gamma: up",
        "scheduler: shop → alpha; reaches 3 of 3 nodes",
    ]


EXITED = told(
    "process_exited", 2, 11.0, sandbox="shop", name="counter", reason="killed", detail={"path": ["counter"]}
)
AGAIN = told("process_restarted", 3, 11.0, sandbox="shop", name="counter", detail={"path": ["counter"]})


def test_long_headline_wraps_in_static_view():
    state = stage(ClusterSnapshot())
    long = "The first promise is broken: two customers have the same seat, and both have paid for it"
    drawn = ET.fromstring(still(state | {"glance": {"text": long}}, real=True))
    lines = [
        one.text for one in drawn.iter("{http://www.w3.org/2000/svg}text") if one.get("font-size") == "16"
    ]
    assert len(lines) > 1
    assert " ".join(lines) == long
    assert max(map(len, lines)) * 9 < int(drawn.get("width")) - 60


def test_process_is_shown_dead_from_exit_until_restart():
    snapshot, recent = after(EXITED)
    assert stage(snapshot, recent)["processes"]["shop/counter"]["status"] == "died"
    assert glance(EXITED) == "counter in shop died."
    assert glance(EXITED, AGAIN) == "All is well again."


def test_all_is_not_well_while_calls_fail():
    snapshot, recent = after(EXITED, AGAIN)

    def headline(error_rate: float) -> str:
        measured = {"alpha": {"sandboxes": {"shop": {"error_rate": error_rate}}}}
        return stage(replace(snapshot, measured=measured), recent)["glance"]["text"]

    assert headline(1.0) == "Some calls to shop are failing."
    assert headline(0.0) == "All is well again."


LOST = told("node_lost", 2, 12.0, node="alpha", reason="its process has ended")
ELSEWHERE = Rows(
    at=12.1,
    nodes={"alpha": node("alpha", "down")},
    sandboxes={"shop": SandboxInfo("shop", "restarting", node="beta", epoch=2)},
)
AGAIN_ELSEWHERE = told(
    "sandbox_restarted",
    4,
    12.5,
    Rows(
        at=12.5,
        nodes={"alpha": node("alpha")},
        sandboxes={"shop": SandboxInfo("shop", "running", node="beta", epoch=2)},
    ),
    sandbox="shop",
    node="beta",
    epoch=2,
)
MOVING = SandboxInfo("shop", "migrating", "alpha", move=MoveInfo("alpha", "beta", "start", 1.0))
RESTARTING = told("sandbox_restarting", 3, 12.0, ELSEWHERE, sandbox="shop", node="beta", epoch=2)


def test_lost_node_keeps_outlines_until_it_rejoins():
    assert glance(LOST) == "alpha is lost."
    state = stage(*after(LOST, RESTARTING))
    assert state["glance"]["text"] == "alpha is lost; shop is starting on beta."
    assert state["left"] == {
        "shop": {"node": "alpha", "epoch": 1, "fate": "lost", "values": [["counter", ""]]}
    }
    joined = told("node_joined", 4, 13.0, Rows(at=13.0, nodes={"alpha": node("alpha")}), node="alpha")
    assert stage(*after(LOST, RESTARTING, joined))["left"] == {}


@pytest.mark.parametrize(
    "late",
    [
        {"kind": "host_exited"},
        {"kind": "process_exited", "name": "counter", "reason": "killed", "detail": {"path": ["counter"]}},
    ],
)
def test_late_report_of_old_instance_is_not_applied_to_successor(late):
    old = told(**late, seq=5, at=13.0, sandbox="shop", node="alpha", epoch=1)
    before, now = (
        stage(*after(LOST, RESTARTING, AGAIN_ELSEWHERE, *more))["sandboxes"] for more in ([], [old])
    )
    assert now == before
    assert now["shop"]["status"] == "running"
    own = told(**late, seq=5, at=13.0, sandbox="shop", node="beta", epoch=2)
    assert stage(*after(LOST, RESTARTING, AGAIN_ELSEWHERE, own)) != stage(
        *after(LOST, RESTARTING, AGAIN_ELSEWHERE)
    )


def restarted(seq: int, at: float, restored: list[int] | None, **more: object) -> Event:
    detail = {"restored": restored, **more}
    return told("sandbox_restarted", seq, at, sandbox="shop", node="alpha", epoch=1, detail=detail)


GAVE_UP = told("supervisor_gave_up", 2, 11.0, sandbox="shop", node="alpha", name="root", reason="killed")
BROKE_OFF = told("run_ended", 2, 20.0, detail={"last_heard": 15.0})


@pytest.mark.parametrize(
    ("events", "said"),
    [
        ([restarted(2, 11.0, [1, 4])], "All is well."),
        ([restarted(2, 11.0, None)], "Everything is running, but shop restarted from scratch."),
        ([restarted(2, 11.0, None, unused=True)], "All is well."),
        ([GAVE_UP, restarted(3, 11.5, [1, 4])], "root in shop gave up after too many restarts; shop restarted."),
        (
            [GAVE_UP, restarted(3, 11.5, None)],
            "root in shop gave up after too many restarts; shop restarted from scratch.",
        ),
        ([told("supervisor_gave_up", 2, 11.0, sandbox="shop", name="sales", detail={"path": ["sales"]})],
         "sales in shop gave up after too many restarts."),
        ([BROKE_OFF], "The scheduler restarted; everything is running again."),
        ([BROKE_OFF, restarted(3, 21.0, None)],
         "The scheduler restarted; everything is running again, but shop restarted from scratch."),
        ([restarted(2, 11.0, None), told("cluster_stopped", 3, 12.0)], "All is well."),
        ([restarted(2, 11.0, None), told("node_joined", 3, 700.0, node="beta")], "All is well."),
        ([EXITED, AGAIN, told("node_joined", 4, 700.0, node="beta")], "All is well."),
    ],
)  # fmt: skip
def test_loss_stays_visible_for_minutes_after_recovery(events, said):
    assert glance(*events) == said


def failed(seq: int, at: float, **detail: object) -> Event:
    return told(
        "process_exited", seq, at, **FAILING, reason="KeyError: 'tea'", detail={"path": ["counter"], **detail}
    )


def test_crash_loop_is_shown_until_process_is_stable():
    fails = [failed(2, 11.0), failed(3, 15.0), failed(4, 19.0)]
    assert glance(*fails[:2]) == "counter in shop died."
    again = told("process_restarted", 5, 19.1, **FAILING, detail={"path": ["counter"]})
    now = stage(*after(*fails, again))["glance"]
    assert now["text"] == "counter in shop keeps crashing."
    assert now["advice"] == "KeyError: 'tea'. The event log shows what it was doing."
    assert glance(*fails, again, told("node_measured", 6, 27.5)) == "All is well again."
    record = Playback(WELL)
    changes = record.follow([*fails, again], after(*fails, again)[0])
    assert [change.get("with") for change in changes] == [None, None, *["shop/counter fails"] * 2]


def test_a_storm_has_one_headline():
    died = [
        told(
            "process_exited",
            seq,
            10.0 + seq,
            **FAILING,
            reason="killed",
            detail={"path": ["counter"], "who": "ann"},
        )
        for seq in range(2, 2 + STORM)
    ]
    assert glance(*died[:-1]) == "counter in shop died."
    assert glance(*died) == "Many processes died within a minute."


@pytest.mark.parametrize("reason", ["shutdown", "destroyed", ["shutdown", "scaled down"]])
def test_terminated_processes_raise_no_warning(reason):
    ends = [
        told("process_exited", seq, 10.0 + seq, **FAILING, reason=reason, detail={"path": ["counter"]})
        for seq in range(2, 2 + STORM)
    ]
    assert glance(*ends) == "All is well."


def test_permanently_stopped_processes_are_removed():
    recent = RecentEvents()
    for n in range(MAX_EXITS + 5):
        ended = Event(
            "process_exited",
            n,
            60.0 * n,
            sandbox="shop",
            reason="oh",
            detail={"path": ["jobs", f"order-{n}"]},
        )
        recent = recent.after(ended, WELL)
    assert len(recent.exits["shop"]) == MAX_EXITS
    assert list(recent.failures["shop"]) == [f"jobs/order-{MAX_EXITS + 4}"]


def test_killed_process_does_not_count_as_failing():
    assert glance(*(failed(n, 10.0 + n, who="<0.0.0>") for n in range(2, 6))) == "counter in shop died."


def test_unresponsive_sandbox_is_flagged_until_it_replies():
    silent, heard = (
        told("sandbox_unresponsive", 2, 11.0, sandbox="shop"),
        told("sandbox_responsive", 3, 12.0, sandbox="shop"),
    )
    state = stage(*after(silent))
    assert state["glance"]["text"] == "shop is not responding."
    assert "shop: not responding, epoch 1" in text(state)
    assert glance(silent, heard) == "All is well again."
    sample = {"sandboxes": {"shop": {"responsive": False, "processes": 2}}}
    assert stage(WELL.changed(Rows(measured={"alpha": sample}), 2))["sandboxes"]["shop"]["status"] == "stuck"


def test_long_queue_is_a_fact_and_no_problem():
    slow = replace(COUNTER, mailbox=200)
    state = stage(WELL.changed(Rows(trees={"shop": TreeRows((slow,))}), 2))
    assert state["glance"]["text"] == "All is well."
    assert state["processes"]["shop/counter"]["mailbox"] == 200


def test_suspended_process_is_shown_with_advice():
    held = replace(COUNTER, status="suspended")
    now = stage(WELL.changed(Rows(trees={"shop": TreeRows((held,))}), 2))["glance"]
    assert now["text"] == "counter in shop is suspended; its callers are waiting."
    assert now["advice"] == "Select counter and resume it."


def test_scheduler_restart_stays_on_time_axis_without_rows():
    record = Playback(WELL)
    cluster = ClusterRow(run=20.0, lease=3.0, reachable=3, known=3)
    began = ClusterSnapshot().changed(replace(WELL.rows(), at=22.0, cluster=cluster), 60)
    storm = [Event("process_started", seq, 21.0, sandbox="shop", name=f"p{seq}") for seq in range(3, 60)]
    lost = Event(
        "sandbox_restarted", 60, 22.0, sandbox="shop", node="alpha", epoch=1, detail={"restored": None}
    )
    changes = record.follow([Event("run_ended", 2, 20.0, detail={"last_heard": 15.0}), *storm, lost], began)
    assert [change["mark"]["word"] for change in changes if "mark" in change] == [
        "scheduler exited",
        "state reset",
    ]
    assert changes[0]["off"] == 15.0
    assert set(changes[-1]["rows"]["nodes"]) == {"alpha", "beta", "gamma"}  # their bars begin again
    assert record.state["glance"]["text"].startswith("The scheduler restarted")


def test_a_frozen_node_says_what_will_move_and_when():
    frozen = FaultRecord("pause_node-1", "pause_node", {"node": "alpha"}, at=11.0)
    silent = node("alpha", "suspected", lease=LeaseInfo(11.0, 14.0, suspected=True))
    state = stage(WELL.changed(Rows(at=12.0, nodes={"alpha": silent}, faults=(frozen,)), 2))
    assert state["nodes"]["alpha"] == {
        "status": "suspected",
        "frozen": True,
        "unheard": True,
        "lease": [11.0, 14.0],
    }
    assert text(state, now=12.0).startswith("alpha is frozen; shop will fail over in 2 s.")


@pytest.mark.parametrize(
    ("code", "said"), [("left", "has left"), ("retired", "has left"), ("lease_expired", "is lost")]
)
def test_a_node_that_shut_down_gracefully_is_not_called_lost(code, said):
    rows = Rows(at=12.0, nodes={"gamma": node("gamma", "down", reason_code=code)})
    assert stage(WELL.changed(rows, 2))["glance"]["text"] == f"gamma {said}."


@pytest.mark.parametrize("code", ["left", "retired"])
def test_the_sandboxes_of_a_node_that_has_left_are_not_called_lost(code):
    left = told("node_lost", 2, 12.0, node="alpha", reason_code=code)
    assert text(stage(*after(left))).splitlines()[:3] == [
        "alpha has left.",
        "alpha: has left",
        "  shop: stopped, epoch 1",
    ]
    state = stage(*after(left, RESTARTING))
    assert state["glance"]["text"] == "alpha has left; shop is starting on beta."
    assert captions.fate(state["left"]["shop"]) == "■ stopped"
    assert "lost" not in text(state) + still(state, real=True)


@pytest.mark.parametrize(("code", "label"), [("left", "up"), (None, "was lost, rejoined")])
def test_a_lesson_recalls_only_a_loss_after_a_node_has_rejoined(code, label):
    recent = RecentEvents(aftermath=Aftermath(lasting=True))
    for event in (Event("node_lost", node="gamma", reason_code=code), Event("node_joined", node="gamma")):
        recent = recent.after(event, WELL)
    assert captions.status_label(stage(WELL, recent)["nodes"]["gamma"]) == label


def test_a_lease_that_the_scheduler_cannot_renew_is_shown_as_expired():
    state = stage(WELL.changed(Rows(at=12.0, nodes={"alpha": node("alpha", lease=LeaseInfo(11.0, 11.0))}), 2))
    assert state["nodes"]["alpha"] == {"status": "up", "expired": True}
    assert "alpha: up, lease expired" in text(state)


SLOW = FaultRecord("delay-1", "delay", {"a": "alpha", "b": "beta", "seconds": 0.2}, 1.0)
KNOWN = Alert(
    "node_failure-1", "node_failure", "critical", "firing", "Node beta is slow.", 1.0,
    acknowledged=Acknowledgement("ann", 3.0),
)  # fmt: skip


FAILED = SandboxInfo("shop", "failed", reason="ValueError: no key.")


def test_failed_sandbox_shows_reason():
    now = stage(WELL.changed(Rows(sandboxes={"shop": FAILED}), 2))["glance"]
    assert now["advice"] == "ValueError: no key. Fix the cause, then restart shop."


def test_a_sandbox_of_another_python_asks_for_its_program():
    waiting = replace(FAILED, reason="its code was pickled by Python 3.11")
    now = stage(WELL.changed(Rows(sandboxes={"shop": waiting}), 2))["glance"]
    assert 'if_exists="reload"' in now["advice"]


def test_an_alert_about_a_node_is_the_same_on_the_panel_of_one_sandbox():
    flaps = Alert("flapping-1", "flapping", "warning", "firing", "Node gamma has failed.", 1.0, node="gamma")
    other = replace(flaps, id="flapping-2", sandbox="till", summary="Sandbox till has failed.")
    moment = WELL.changed(Rows(alerts=(flaps, other)), 2)
    panel = stage(moment, only="shop")
    assert [alert["key"] for alert in panel["alerts"]] == ["flapping-1"]
    assert panel["glance"] == stage(moment)["glance"]


@pytest.mark.parametrize(
    ("rows", "said"),
    [
        (Rows(cluster=ClusterRow(run=1.0, reachable=1, known=3)), "Only 1 of 3 nodes are reachable: no sandbox"),
        (Rows(cluster=ClusterRow(run=1.0, control_plane="ended")), "The cluster has stopped."),
        (Rows(sandboxes={"shop": FAILED}), "shop failed and will not be restarted."),
        (Rows(sandboxes={"shop": MOVING}), "shop is migrating to beta; its callers are waiting."),
        (
            Rows(faults=(FaultRecord("cut-1", "cut", {"links": [["alpha", "beta"], ["beta", "alpha"]]}, 1.0),)),
            "alpha is cut off from beta; calls between them are blocked.",
        ),
        (Rows(sandboxes={"shop": replace(SHOP, status="stopped")}), "shop is stopped."),
        (Rows(faults=(SLOW,)), "Active fault: messages between alpha and beta are delayed by 0.2 s."),
        (Rows(alerts=(KNOWN,)), "All else is well."),
    ],
)  # fmt: skip
def test_most_severe_headline_comes_first(rows, said):
    assert stage(WELL.changed(rows, 2))["glance"]["text"].startswith(said)


def test_record_stores_deltas_that_rebuild_the_snapshot():
    record = Playback(WELL)
    events = [EXITED, AGAIN]
    snapshot, _ = after(*events)
    changes = record.follow(events, snapshot)
    assert [(change["kind"], change.get("hold")) for change in changes] == [
        ("process_exited", 0.6),
        ("process_restarted", 0.45),
    ]
    assert set(changes[0]["rows"]) == {"processes", "glance"}
    whole = record.as_dict()
    assert reduce(merged, whole["changes"], whole["start"])["processes"] == record.state["processes"]
    assert record.follow(events, snapshot) == []


def test_only_last_changes_of_a_flood_are_played():
    events = [told("process_started", seq, 11.0, sandbox="shop", name=f"p{seq}") for seq in range(2, 502)]
    snapshot, _ = after(*events)
    assert len(Playback(WELL).follow(events, snapshot)) <= BURST


def test_node_loss_is_one_line_but_lost_state_has_its_own():
    again = [
        told("sandbox_restarted", seq, 11.0, sandbox=f"s{seq}", cause="lost-1", detail={"restored": restored})
        for seq, restored in enumerate([[1, 4], None, [1, 2]], 2)
    ]
    changes = Playback(WELL).follow(again, after(*again)[0])
    assert [change.get("with") for change in changes] == [
        "sandbox_restarted lost-1",
        None,
        "sandbox_restarted lost-1",
    ]


def test_failure_includes_process_activity():
    detail = {**EXITED.detail, "message": "call 'milk'", "state": "{'tea': 2}"}
    failed = replace(EXITED, reason="KeyError: 'milk'", detail=detail)
    (change,) = Playback(WELL).follow([failed], after(failed)[0])
    assert change["doing"] == ["It was handling call 'milk'; its state was {'tea': 2}."]


def test_event_gap_jumps_to_newest_snapshot():
    later = WELL.changed(Rows(at=20.0, nodes={"alpha": None}), 90)
    record = Playback(WELL)
    assert record.follow([told("node_forgotten", 90, 20.0, node="alpha")], later)
    assert sorted(record.state["nodes"]) == ["beta", "gamma"]


def test_a_record_of_one_sandbox_leaves_the_others_out():
    record = Playback(
        WELL.changed(Rows(sandboxes={"till": SandboxInfo("till", "running", "beta")}), 2), only="till"
    )
    assert list(record.state["sandboxes"]) == ["till"]


def test_page_is_self_contained_and_escapes_content():
    wild = WELL.changed(Rows(sandboxes={"</script><b>": SandboxInfo("</script><b>", "running", "alpha")}), 2)
    traits = recorded(Playback(wild).as_dict(), real=True)
    made = page(traits, "<A run>")
    assert "</script><b>" not in made
    assert "&lt;A run&gt;" in made
    assert "http://" not in made.replace("http://www.w3.org/2000/svg", "")
    assert "&lt;/script&gt;" in still(traits["view"]["state"], real=True)


def test_samples_are_kept_once_and_a_panel_has_only_its_own_sandbox():
    record = Playback(ClusterSnapshot(), only="shop")
    idle = {"memory": 7, "cpu": 0.0, "calls": 0.0, "latency": None}
    first, second = (
        {"at": at, "cpu": 1.0, "memory": 9, "sandboxes": {"shop": idle, "hall": idle}} for at in (1.0, 3.0)
    )
    assert record.measure({"alpha": [first]}) == [[1.0, "alpha", [1.0, 9, None, None], {"shop": [7]}]]
    assert [sample[0] for sample in record.measure({"alpha": [first, second]})] == [3.0]
    assert [sample[0] for sample in record.as_dict()["samples"]] == [1.0, 3.0]


def test_concurrent_placements_are_both_explained():
    record, row = Playback(ClusterSnapshot()), {"node": "beta", "total": 0.5, "reason": "the freest"}
    events = [
        Event("sandbox_restarting", seq, 5.0, sandbox=id, detail={"placement": [row]})
        for seq, id in ((1, "shop"), (2, "hall"))
    ]
    assert [id for _, id, _ in record.place(events)] == ["shop", "hall"]
    assert record.place(events) == []
    assert record.scores("hall") == [("beta", 0.5, "the freest")]


def test_alerts_with_one_cause_are_one_row_and_acknowledged_together():
    down = Alert(
        "node_failure-1", "node_failure", "critical", "firing", "Node beta is silent.", 1.0, node="beta"
    )
    mute = [
        Alert(
            f"sandbox_failure-{n}",
            "sandbox_failure",
            "warning",
            "firing",
            f"Sandbox s{n} is mute.",
            2.0,
            node,
            f"s{n}",
        )
        for n, node in ((2, "beta"), (3, "alpha"), (4, "alpha"))
    ]
    cluster = Mock(alerts=lambda: [down, *mute])
    rows = stage(replace(WELL, alerts=(down, *mute)))["alerts"]
    assert [(row["key"], row["text"]) for row in rows] == [
        ("node_failure-1", "Node beta is silent. Also: s2."),
        ("sandbox_failure-3", "Sandbox s3 is mute. Also: s4."),
    ]
    assert [row["also"] for row in rows] == [["s2"], ["s4"]]  # their cards are marked too
    execute(cluster, "", Action("acknowledge", "Alert", "", "node_failure-1", "", ""), "", who="ann")
    assert {call.args for call in cluster.acknowledge_alert.mock_calls} == {
        ("node_failure-1", "ann"),
        ("sandbox_failure-2", "ann"),
    }
    known = Acknowledgement("ann", 3.0)
    rows = stage(
        replace(
            WELL, alerts=(replace(down, acknowledged=known), replace(mute[1], acknowledged=known), *mute[::2])
        )
    )
    assert [(row["key"], row["known"]) for row in rows["alerts"]] == [
        ("node_failure-1", "ann"),  # failures caused by the node's loss are reported with it
        ("sandbox_failure-3", "ann"),
        ("sandbox_failure-4", None),
    ]


def with_faults(*faults: tuple[str, dict]) -> dict:
    records = tuple(
        FaultRecord(kind, kind, {**detail, "links": link_fault(kind, detail, sorted(WELL.node_rows))[0]}, 1.0)
        for kind, detail in faults
    )
    return stage(WELL.changed(Rows(faults=records), 2))


@pytest.mark.parametrize(
    ("faults", "sides", "links"),
    [
        ([("cut", {"a": "beta", "b": "*"})], [["alpha", "gamma"], ["beta"]], []),
        ([("cut", {"a": "beta", "b": "*", "one_way": True})], [], ["beta → all others: ✕ cut one way"]),
        ([("cut", {"a": "beta", "b": "scheduler"})], [], ["beta ↔ scheduler: ✕ cut"]),
        ([("partition", {"groups": [["scheduler"]]})], [["alpha", "beta", "gamma"], []], []),
        (
            [("partition", {"groups": [["alpha"]]}), ("delay", {"a": "beta", "b": "gamma", "seconds": 1})],
            [["alpha"], ["beta", "gamma"]],
            ["beta ↔ gamma: 1 s late"],
        ),
    ],
)
def test_only_a_complete_split_has_sides(faults, sides, links):
    state = with_faults(*faults)
    assert [side["nodes"] for side in state["sides"]] == sides
    assert [captions.link(link) for link in state["links"]] == links
    assert ET.fromstring(still(state, real=True)).get("aria-label").split() == text(state).split()


@pytest.mark.parametrize(("status", "shown"), [("up", True), ("suspected", False)])
def test_waiting_calls_are_shown_while_their_node_reports(status, shown):
    sample = {"sandboxes": {"shop": {"in_flight": 3, "oldest": 2.24}}}
    state = stage(WELL.changed(Rows(nodes={"alpha": node("alpha", status)}, measured={"alpha": sample}), 2))
    assert ("3 calls wait, the first for 2.2 s" in text(state, now=99.0)) == shown
