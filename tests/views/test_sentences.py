"""The sentence that describes each event."""

from dataclasses import replace
from datetime import UTC

import pytest

from superlearner.core.history import Event
from superlearner.otp import Runtime
from superlearner.views import feed, story
from superlearner.views.controls.sample_app import shop
from superlearner.views.text.sentences import describe, is_notable

BUDGET = {"supervisor": "root", "child": "counter", "budget_left": 2, "max_restarts": 3, "max_seconds": 5.0}
DIED = Event("process_exited", 7, 43_384.12, "shop", "alpha", 1, "<alpha.shop.2>", "counter", "killed")
AGAIN = Event(
    "restart_scheduled", 8, 43_384.12, "shop", "alpha", 1, "<alpha.shop.2>", "counter", detail=BUDGET
)


def test_an_exit_and_the_restart_it_led_to_are_one_sentence():
    view = feed([DIED, AGAIN], real=True, tz=UTC)
    assert view.text().splitlines()[1:] == [
        "12:03:04.120 ✕ shop/counter died (killed); its supervisor root will restart it (1 of 3 restarts in 5 s)."
    ]


def test_start_after_quorum_wait_names_the_quorum():
    reason = "Only 1 of 3 nodes can be reached: no quorum."
    event = Event("sandbox_restarting", 9, 1.0, "shop", "beta", 8, reason=reason, reason_code="no_quorum")
    assert describe(event).text == "shop is restarting on beta (epoch 8) now that quorum is restored."


def test_intervening_event_keeps_sentences_apart():
    other = Event("process_started", 8, 43_384.12, "shop", name="printer", pid="<alpha.shop.3>")
    sentences = [entry.sentence for entry in feed([DIED, other, AGAIN], real=True).entries]
    assert sentences[0] == "shop/counter died (killed)."
    assert len(sentences) == 3


def test_planned_exit_is_not_described_as_crash():
    planned = replace(DIED, reason="normal")
    assert (
        "shop/counter exited (normal); its supervisor root will restart it" in describe(planned, AGAIN).text
    )


def test_children_that_are_started_again_together_are_named():
    together = Event("restart_scheduled", name="counter", detail=BUDGET | {"starts": ["counter", "printer"]})
    assert (
        "its supervisor root will restart it along with printer (1 of 3 restarts in 5 s)."
        in describe(together).text
    )


CASES = {
    "node_joined": (Event("node_joined", node="alpha"), "Node alpha joined."),
    "node_lost": (
        Event("node_lost", node="beta", reason="connection closed", detail={"sandboxes": 1}),
        "Node beta was lost (connection closed); it hosted 1 sandbox.",
    ),
    "sandbox_started": (
        Event("sandbox_started", sandbox="shop", node="alpha", epoch=1),
        "shop started on alpha (epoch 1).",
    ),
    "sandbox_restarted without a checkpoint": (
        Event("sandbox_restarted", sandbox="shop", node="beta", epoch=2, detail={"restored": None}),
        "shop restarted on beta (epoch 2) from scratch: there was no checkpoint.",
    ),
    "sandbox_restarted that was not used": (
        Event("sandbox_restarted", sandbox="shop", node="beta", detail={"restored": None, "unused": True}),
        "shop restarted on beta; it had handled no messages, so nothing was lost.",
    ),
    "sandbox_kept_local": (
        Event("sandbox_kept_local", sandbox="shop", node="local", epoch=1, reason="no cluster answers"),
        "shop is running locally, outside any cluster (no cluster answers).",
    ),
    "sandbox_not_restored": (
        Event("sandbox_not_restored", sandbox="shop", reason="the file is damaged"),
        "shop could not be restored (the file is damaged); its files were kept.",
    ),
    "sandbox_restarted": (
        Event("sandbox_restarted", sandbox="shop", node="beta", epoch=2, detail={"restored": [1, 14]}),
        "shop restarted on beta (epoch 2) from checkpoint 1.14.",
    ),
    "sandbox_restarted from a checkpoint of known age": (
        Event("sandbox_restarted", at=75.0, sandbox="shop", detail={"restored": [1, 14], "restored_at": 72.5}),
        "shop restarted from checkpoint 1.14, taken 2.5 s earlier.",
    ),
    "run_ended": (
        Event("run_ended", at=7500.0, reason="the cluster ended without a stop", detail={"last_heard": 300.0}),
        "The previous run did not shut down cleanly; it was last active 2 h 00 min ago.",
    ),
    "host_exited": (
        Event(
            "host_exited",
            sandbox="shop",
            node="alpha",
            reason="exit code 3",
            detail={"output": "first\nno more ink\n\n"},
        ),
        "The OS process of shop exited on alpha (exit code 3); its last output was 'no more ink'.",
    ),
    "host_exited in silence": (
        Event("host_exited", sandbox="shop", node="alpha", reason="killed (SIGKILL)", detail={"output": ""}),
        "The OS process of shop exited on alpha (killed (SIGKILL)).",
    ),
    "host_exited after a supervisor gave up": (
        Event("host_exited", sandbox="shop", reason="shutdown", detail={"because": "'root' gave up"}),
        "The OS process of shop exited ('root' gave up).",
    ),
    "events_dropped": (
        Event("events_dropped", sandbox="shop", node="alpha", pid="<alpha.shop.9>", detail={"dropped": 812}),
        "shop is emitting events too fast on alpha; 812 events dropped.",
    ),
    "journal_failed": (
        Event("journal_failed", reason="database or disk is full"),
        "The journal cannot be written (database or disk is full); events are buffered in memory for now.",
    ),
    "journal_failed for damage": (
        Event("journal_failed", reason="file is not a database", detail={"set_aside": "/state/old"}),
        "The journal was corrupt (file is not a database); it was moved to /state/old.",
    ),
    "journal_recovered": (
        Event("journal_recovered", detail={"missing": 0}),
        "The journal is writable again; no events were lost.",
    ),
    "journal_recovered with a gap": (
        Event("journal_recovered", detail={"missing": 7}),
        "The journal is writable again; 7 events lost.",
    ),
    "sandbox_exited": (
        Event("sandbox_exited", sandbox="shop", node="alpha", reason="memory limit 64 MiB"),
        "shop is down on alpha (memory limit 64 MiB).",
    ),
    "restart_scheduled": (
        Event("restart_scheduled", sandbox="shop", reason="killed (SIGKILL)", detail={"delay": 0.1, "left": 1}),
        "shop will restart in 100 ms (killed (SIGKILL)); 1 restart left.",
    ),
    "checkpoint_downloading": (
        Event("checkpoint_downloading", sandbox="shop", node="alpha", detail={"bytes": 12, "total": 812}),
        "shop is downloading its checkpoints: 12 B of 812 B.",
    ),
    "sandbox_copying": (
        Event("sandbox_copying", sandbox="shop", node="alpha", detail={"target": "beta", "bytes": 812}),
        "shop is paused while 812 B of state is copied to beta.",
    ),
    "node_suspected": (
        Event("node_suspected", node="beta", detail={"silent": 1.5}),
        "Node beta has sent no heartbeat for 1.5 s; it gets no new sandboxes.",
    ),
    "node_lost in order": (
        Event("node_lost", node="beta", reason="it has left", reason_code="left", detail={"sandboxes": 0}),
        "Node beta left; it hosted no sandboxes.",
    ),
    "node_lost in order, with sandboxes": (
        Event("node_lost", node="beta", reason="it has left", reason_code="left", detail={"sandboxes": 2}),
        "Node beta left; it hosted 2 sandboxes.",
    ),
    "node_lost by retirement": (
        Event("node_lost", node="beta", reason="it was retired", reason_code="retired", detail={"sandboxes": 0}),
        "Node beta left; it hosted no sandboxes.",
    ),
    "sandbox_moved": (
        Event(
            "sandbox_moved",
            sandbox="shop",
            node="beta",
            epoch=2,
            detail={"source": "alpha", "target": "beta", "bytes": 812, "pause": 0.012},
        ),
        "shop migrated from alpha to beta (epoch 2): 812 B of state, callers waited 12 ms.",
    ),
    "supervisor_gave_up": (
        Event("supervisor_gave_up", sandbox="shop", name="desk", detail=BUDGET | {"child": "printer"}),
        "shop/desk gave up after more than 3 restarts in 5 s; the last child to exit was printer.",
    ),
    "supervisor_changed": (
        Event(
            "supervisor_changed",
            sandbox="shop",
            name="desk",
            detail={"before": {"max_restarts": 3}, "after": {"max_restarts": 9}},
        ),
        "shop/desk was reconfigured: max_restarts 3 → 9.",
    ),
    "state_lost": (
        Event("state_lost", sandbox="shop", reason="no replica is left", detail={"restored": None}),
        "shop lost its state and started from scratch: no replica is left.",
    ),
    "failed_call_kept": (
        Event("failed_call_kept", sandbox="shop", reason="2 timers raised", detail={"kept": 2}),
        "shop kept failed calls: 2 timers raised.",
    ),
    "state_at_risk": (
        Event("state_at_risk", sandbox="shop", reason="its checkpoint is overdue"),
        "The state of shop is at risk (its checkpoint is overdue).",
    ),
    "deadlocked": (
        Event("deadlocked", sandbox="bob", reason="ann.pay waits for ann"),
        "bob is stuck because of a deadlock: ann.pay waits for ann.",
    ),
    "messages_dropped/calls": (
        Event("messages_dropped", sandbox="shop", reason="1 call to log may be lost", detail={"receiver": "log"}),
        "In shop, 1 call to log may be lost.",
    ),
    "slow_saving": (
        Event("slow_saving", sandbox="trainer"),
        "trainer is slow to save, and each call waits for that.",
    ),
    "long_method": (
        Event("long_method", sandbox="trainer", detail={"method": "run"}),
        "trainer cannot be saved until run() returns.",
    ),
    "checkpoint_delayed": (
        Event("checkpoint_delayed", sandbox="shop", reason="a method is still running"),
        "The checkpoint of shop is delayed (a method is still running).",
    ),
    "state_safe": (Event("state_safe", sandbox="shop"), "The state of shop is being saved again."),
    "sandbox_reset": (Event("sandbox_reset", sandbox="shop"), "shop was reset: its stored state is discarded."),
    "misuse": (
        Event("misuse", sandbox="shop", name="till", detail={"text": "Till has no init."}),
        "shop/till: Till has no init.",
    ),
    "state_on_self": (
        Event("state_on_self", sandbox="shop", name="till", detail={"attributes": ["total"]}),
        "shop/till keeps self.total outside its state; such data is reset on restore from a checkpoint.",
    ),
    "supervision_paused": (
        Event("supervision_paused", sandbox="shop", name="desk"),
        "shop/desk is paused: children that exit are not restarted.",
    ),
    "decision_postponed": (
        Event("decision_postponed", sandbox="shop", name="printer", reason="boom", detail={"supervisor": "desk"}),
        "shop/printer exited (boom); its supervisor desk is paused and will not restart it yet.",
    ),
    "supervision_resumed": (
        Event("supervision_resumed", sandbox="shop", name="desk", detail={"decides_on": ["printer"]}),
        "shop/desk resumed supervision, starting with 1 child that exited.",
    ),
    "group_restarting": (
        Event(
            "group_restarting",
            reason="killed (SIGKILL)",
            detail=BUDGET | {"group": "web", "member": "db", "starts": ["db", "cache"]},
        ),
        "Group web: db exited (killed (SIGKILL)); restarting db, cache (1 of 3 restarts in 5 s).",
    ),
    "group_restarting by hand": (
        Event("group_restarting", reason="it was asked for", detail={"group": "web", "starts": ["db", "cache"]}),
        "Group web is restarting all members (it was asked for): db, cache.",
    ),
    "group_failed": (
        Event("group_failed", reason="'db' ended", detail={"group": "web"}),
        "Group web gave up; its sandboxes will not be restarted ('db' ended).",
    ),
    "group_created": (
        Event("group_created", detail={"group": "web", "strategy": "one_for_all"}),
        "Group web was created with strategy one_for_all.",
    ),
    "group_restored": (
        Event("group_restored", detail={"group": "web", "strategy": "one_for_all", "status": "running"}),
        "Group web was restored after the scheduler restarted, with strategy one_for_all.",
    ),
    "group_restored, though it had given up": (
        Event("group_restored", reason="'db' ended", detail={"group": "web", "status": "failed"}),
        "Group web was restored, but it had given up ('db' ended) and stays down.",
    ),
    "group_not_restored": (
        Event("group_not_restored", reason="the file is damaged", detail={"group": "web"}),
        "Group web could not be restored (the file is damaged); its sandboxes run independently.",
    ),
    "group_not_kept": (
        Event("group_not_kept", reason="the disk is full", detail={"group": "web"}),
        "Group web would not be restored in its current form after a full cluster crash (the disk is full).",
    ),
    "group_destroyed": (
        Event("group_destroyed", detail={"group": "web"}),
        "Group web was destroyed, with all its sandboxes.",
    ),
    "orderly end": (
        Event("process_exited", sandbox="shop", name="counter", reason=["shutdown", "scaled down"]),
        "shop/counter exited (shutdown: scaled down).",
    ),
    "killed from outside": (
        Event("process_exited", sandbox="shop", name="counter", reason="killed", detail={"who": "<alpha.shop.0>"}),
        "shop/counter died (killed, from outside).",
    ),
    "killed by another process": (
        Event("process_exited", name="hall", reason="killed", detail={"who": "<alpha.shop.3>", "by": "ann"}),
        "hall died (killed, by ann).",
    ),
    "fault": (
        Event("fault_injected", node="beta", detail={"signal": "SIGKILL"}),
        "Fault injected: SIGKILL to node beta.",
    ),
    "frozen": (
        Event("fault_injected", node="beta", detail={"fault": "pause_node", "seconds": 2.0}),
        "Fault injected: node beta is frozen for 2 s.",
    ),
    "frozen sandbox": (
        Event("fault_injected", node="beta", sandbox="shop", detail={"fault": "pause_sandbox", "seconds": None}),
        "Fault injected: shop is frozen on beta.",
    ),
    "partition": (
        Event("fault_injected", detail={"fault": "partition", "groups": [["alpha"], ["beta", "gamma"]]}),
        "Fault injected: the cluster is partitioned into alpha | beta, gamma.",
    ),
    "cut one way": (
        Event("fault_injected", detail={"fault": "cut", "a": "alpha", "b": "beta", "one_way": True}),
        "Fault injected: the link from alpha to beta is cut.",
    ),
    "delay": (
        Event("fault_injected", detail={"fault": "delay", "a": "alpha", "b": "beta", "seconds": 0.2}),
        "Fault injected: messages between alpha and beta are delayed by 0.2 s.",
    ),
    "slow": (
        Event("fault_injected", detail={"fault": "slow", "a": "alpha", "b": "beta", "bytes_per_second": 2048}),
        "Fault injected: the link between alpha and beta is limited to 2.0 KiB/s.",
    ),
    "drop": (
        Event("fault_injected", detail={"fault": "drop", "a": "alpha", "b": "beta", "probability": 0.1}),
        "Fault injected: 10% of messages between alpha and beta are dropped, breaking the connection.",
    ),
    "flap": (
        Event("fault_injected", detail={"fault": "flap", "a": "alpha", "b": "*", "cut_for": 1.0, "open_for": 0.5}),
        "Fault injected: the link between alpha and all others is flapping: down for 1 s, then up for 0.5 s.",
    ),
    "partition reverted": (
        Event("fault_reverted", detail={"fault": "partition", "groups": [["alpha"], ["beta", "gamma"]]}),
        "The partition was healed.",
    ),
    "cut reverted": (
        Event("fault_reverted", detail={"fault": "cut", "a": "alpha", "b": "beta"}),
        "The fault between alpha and beta was reverted (cut).",
    ),
    "thawed": (
        Event("fault_reverted", node="beta", detail={"fault": "pause_node"}), "Node beta is no longer frozen."
    ),
    "thawed sandbox": (
        Event("fault_reverted", sandbox="shop", detail={"fault": "pause_sandbox"}), "shop is no longer frozen."
    ),
    "hold reverted": (Event("fault_reverted", sandbox="shop", detail={"fault": "hold"}), "shop is no longer held."),
    "step held": (
        Event("step_held", sandbox="shop", node="beta", detail={"step": "start"}),
        "shop is held; the next step is to start the new instance on beta.",
    ),
    "step released": (
        Event("step_released", sandbox="shop", node="alpha", detail={"step": "stop"}),
        "shop takes the next step: stop the old instance on alpha.",
    ),
    "healed": (Event("healed", detail={"faults": ["cut-1"]}), "Cluster healed: 1 fault reverted."),
    "alert": (
        Event("alert_firing", node="beta", reason="Node beta cannot be reached.", detail={"severity": "critical"}),
        "Alert: Node beta cannot be reached.",
    ),
    "alert over": (
        Event("alert_resolved", sandbox="shop", reason="Sandbox shop does not answer."),
        "Alert resolved: Sandbox shop does not answer.",
    ),
    "alert known": (
        Event("alert_acknowledged", reason="Sandbox shop does not answer.", detail={"by": "ann"}),
        "ann acknowledged an alert: Sandbox shop does not answer.",
    ),
    "alert not sent": (
        Event("alert_not_sent", reason="refused", detail={"id": "flapping-1"}),
        "Alert flapping-1 could not be delivered (refused).",
    ),
    "unknown kind": (Event("moon_landed", sandbox="shop", reason="gravity"), "shop: moon landed (gravity)."),
}  # fmt: skip


@pytest.mark.parametrize("case", CASES)
def test_each_kind_of_event_has_its_sentence(case):
    event, sentence = CASES[case]
    assert describe(event).text == sentence


def test_missing_metric_is_a_dash():
    moved = Event("sandbox_moved", sandbox="shop", detail={"source": "alpha", "target": "beta"})
    assert describe(moved).text == "shop migrated from alpha to beta: – of state, callers waited –."


def test_a_long_reason_is_cut_to_its_first_line():
    event = Event("process_exited", name="counter", reason="ValueError: x\nTraceback" + "y" * 500)
    assert describe(event).text == "counter died (ValueError: x)."


def test_periodic_checkpoints_are_omitted():
    assert not is_notable(Event("checkpoint_stored", sandbox="shop"))
    assert feed([Event("checkpoint_stored", sandbox="shop")], real=True).entries == ()


def test_a_feed_keeps_the_newest_lines_and_their_keys():
    events = [Event("node_joined", seq=n, at=float(n), node="alpha") for n in range(1, 11)]
    assert [entry.key for entry in feed(events, real=True, limit=3).entries] == ["8", "9", "10"]


def test_runtime_story_shows_cause_and_restarting_supervisor():
    with Runtime(shop()) as runtime:
        assert runtime.call("counter", "increment") == 1
        runtime.kill("counter")
        assert runtime.call("counter", "value") == 0
        lines = story(runtime.events(), title="shop", real=True).splitlines()
    assert lines[0].startswith("The story of shop (real), from ")
    died = next(line for line in lines if "died" in line)
    assert (
        "counter died (killed, from outside); its supervisor root will restart it (1 of 3 restarts in 5 s)."
        in died
    )
    assert "counter restarted as <" in lines[lines.index(died) + 1]


def test_a_story_without_events_says_so():
    assert story([], title="shop", real=False) == "The story of shop (simulated): nothing has happened yet."


@pytest.mark.parametrize("gave_up", [True, False])
def test_os_process_exit_is_reported_once(gave_up):
    of = {"sandbox": "shop", "node": "beta", "reason": "shutdown"}
    ended = describe(Event("host_exited", **of, detail={"because": "'root' gave up"})).text
    assert ended == "The OS process of shop exited on beta ('root' gave up)."
    down = describe(Event("sandbox_exited", **of, detail={"gave_up": gave_up})).text
    assert down == ("shop exceeded its restart limit on beta." if gave_up else "shop is down on beta.")
