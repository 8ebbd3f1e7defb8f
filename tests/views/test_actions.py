"""The logic of the buttons: which of them work, which ask twice, and which click counts."""

from dataclasses import replace

from superlearner.core.health.alerts import Acknowledgement, Alert
from superlearner.core.history import Event
from superlearner.core.info import CheckpointInfo, MoveInfo, NodeInfo, ProcessInfo, SandboxInfo
from superlearner.core.link_faults import FaultRecord
from superlearner.core.scheduling.rebalance import Suggestion
from superlearner.views.controls.actions import Action, Selection, actions, groups, plan, progress, sides
from superlearner.views.controls.button_state import ButtonState, Press, StatusLine, as_dict
from superlearner.views.controls.details import final_output

ALPHA = NodeInfo("alpha", "tls://a", 1, "up", "healthy")
BETA = NodeInfo("beta", "tls://b", 2, "up", "healthy")
SHOP = SandboxInfo("shop", "running", node="alpha", epoch=1)
COUNTER = ProcessInfo("counter", "<alpha.shop.2>", "counter", "worker", "waiting")
BROKEN = ProcessInfo("broken", None, None, "worker", "restarting")

PAUSE = FaultRecord("pause_node-1", "pause_node", {"node": "beta", "seconds": 5.0}, at=0.0)


def reasons(chosen: Selection, *nodes: NodeInfo, faults=(), unreachable: str = "") -> dict[str, str]:
    offered = actions(chosen, nodes, faults=faults, unreachable=unreachable)
    return {action.name: action.reason for action in offered}


def test_all_buttons_but_heal_work_with_healthy_selection():
    said = reasons(Selection(COUNTER, SHOP, BETA), ALPHA, BETA)
    assert said.pop("heal") == "There are no active faults."
    assert not any(said.values())


def test_buttons_without_target_ask_for_selection():
    said = reasons(Selection(), ALPHA, BETA)
    said.pop("heal")
    assert said.pop("add_node") == said.pop("rebalance") == ""
    node = {said.pop(name) for name in ("pause_node", "partition", "drain", "kill_node")}
    assert node == {"Select a node first."}
    assert set(said.values()) == {"Select a sandbox first."}


def test_faults_heal_singly_or_together_and_pause_is_not_repeated():
    said = reasons(Selection(node=BETA), ALPHA, BETA, faults=[PAUSE])
    assert said["heal"] == said["revert"] == said["partition"] == ""
    assert said["pause_node"] == "beta is already frozen."
    (revert,) = [action for action in actions(Selection(), [BETA], faults=[PAUSE]) if action.name == "revert"]
    assert (revert.target, revert.title) == ("pause_node-1", "Revert this fault: node beta is frozen for 5 s")


def test_active_alert_can_be_acknowledged_once():
    firing = Alert("flapping-1", "flapping", "warning", "firing", "Node beta has failed.", since=1.0)
    known = replace(firing, id="flapping-2", acknowledged=Acknowledgement("ann", at=2.0))
    over = replace(firing, id="flapping-3", state="resolved")
    offered = actions(Selection(), [BETA], alerts=[over, known, firing], unreachable="gone")
    (one,) = [action for action in offered if action.name == "acknowledge"]
    assert (one.target, one.reason, one.urgent, one.dangerous) == ("flapping-1", "", True, False)
    shown = as_dict(ButtonState(), offered, real=True)
    assert "acknowledge" not in {button["name"] for button in shown["buttons"]}
    assert "[Alert: Acknowledge flapping-1]" in shown["text"]


def test_single_node_cannot_be_partitioned_drained_or_rebalanced():
    said = reasons(Selection(node=BETA), BETA)
    assert {said[name] for name in ("partition", "drain", "rebalance")} == {"No other node is up."}
    assert reasons(Selection(node=replace(BETA, status="draining")), ALPHA, BETA)["drain"] == (
        "beta is already draining."
    )


def test_drain_confirms_and_lists_migrations():
    full = replace(BETA, sandboxes=("shop", "till"))
    offered = actions(Selection(node=full), [ALPHA, full])
    desk, todo = ButtonState().press(Press("drain", "beta", turn=0), offered)
    assert todo is None
    assert desk.status.text == (
        "Drain node beta? shop, till will migrate to other nodes; then its worker is permanently retired."
    )
    assert desk.press(Press("drain", "beta", turn=1, answer="yes"), offered)[1].name == "drain"


def test_changed_action_needs_new_confirmation():
    full = replace(BETA, sandboxes=("shop",))
    desk, _ = ButtonState().press(
        Press("drain", "beta", turn=0), actions(Selection(node=full), [ALPHA, full])
    )
    fuller = replace(BETA, sandboxes=("shop", "till"))
    desk, todo = desk.press(
        Press("drain", "beta", turn=1, answer="yes"), actions(Selection(node=fuller), [ALPHA, fuller])
    )
    assert todo is None
    assert "shop, till will migrate" in desk.status.text


def test_default_partition_isolates_node_from_scheduler():
    (cut,) = [action for action in actions(Selection(node=BETA), [ALPHA, BETA]) if action.name == "partition"]
    assert cut.choices[0] == ("alone", "beta | the rest")
    assert groups(cut.choices[0][0], "beta", ["alpha", "beta"]) == [["beta"], ["scheduler", "alpha"]]
    assert [groups(side, "beta", ["alpha", "beta"])[0] for side, _ in sides("beta")[1:]] == [
        ["beta", "scheduler"]
    ] * 2


def test_a_process_that_does_not_run_cannot_be_killed():
    assert (
        reasons(Selection(BROKEN, SHOP), ALPHA)["kill_process"] == "broken is not running: it is restarting."
    )


def test_a_sandbox_needs_another_node_to_migrate_to():
    assert reasons(Selection(sandbox=SHOP), ALPHA)["move"] == "No other node is up."


def test_failed_sandbox_can_only_be_restarted_or_destroyed():
    said = reasons(Selection(sandbox=replace(SHOP, status="failed")), ALPHA, BETA)
    assert (said["restart"], said["destroy"]) == ("", "")
    assert said["kill_sandbox"] == said["move"] == "shop is failed."


def test_failed_sandbox_output_shows_cause():
    trace = 'File "/home/ann/till.py", line 7, in init'
    died = Event("host_exited", sandbox="shop", detail={"output": "no key\n"})
    refused = Event("start_failed", sandbox="shop", reason="ValueError: no key", detail={"traceback": trace})
    failed = Event("sandbox_failed", sandbox="shop")
    says = [final_output(story) for story in ((died, failed), (died, refused, failed), ())]
    assert says == ["no key\n", "It failed (ValueError: no key):\ntill.py, line 7, in init", ""]


def test_confirming_a_restore_covers_only_that_checkpoint():
    offered = actions(Selection(sandbox=SHOP), [ALPHA])
    desk, todo = ButtonState().press(Press("restore", "shop", 0, "1-4"), offered)
    assert todo is None
    assert desk.status.text.startswith("Restore sandbox shop (1-4)?")
    assert desk.press(Press("restore", "shop", 1, "1-3", "yes"), offered)[1] is None
    assert desk.press(Press("restore", "shop", 1, "1-4", "yes"), offered)[1].choice == "1-4"


def test_a_node_that_is_down_cannot_be_killed_again():
    down = replace(BETA, status="down")
    assert reasons(Selection(node=down), ALPHA, down)["kill_node"] == "beta is already down."


def test_only_heal_buttons_work_while_cluster_is_unreachable():
    said = reasons(Selection(COUNTER, SHOP, BETA), ALPHA, BETA, faults=[PAUSE], unreachable="gone")
    assert said.pop("heal") == said.pop("revert") == "", "faults can still be healed"
    assert set(said.values()) == {"gone"}


KILL = Action("kill_process", "Process", "Kill", "<a.b.2>", "Killing process counter", "It ends")
KILL_NODE = Action("kill_node", "Node", "Kill", "beta", "Killing node beta", "Its OS process ends at once")


def test_duplicate_click_runs_once():
    click = Press("kill_process", "<a.b.2>", turn=0)
    desk, todo = ButtonState().press(click, [KILL])
    assert todo == KILL
    assert desk.status == StatusLine("Killing process counter …", "busy")
    desk, todo = desk.press(click, [KILL])
    assert todo is None
    desk = desk.done(KILL, StatusLine("done", "good"))
    assert desk.press(click, [KILL])[1] is None


def test_clicks_are_ignored_while_action_runs():
    desk, _ = ButtonState().press(Press("kill_process", "<a.b.2>", turn=0), [KILL, KILL_NODE])
    assert desk.press(Press("kill_node", "beta", turn=desk.turn), [KILL, KILL_NODE]) == (desk, None)


HEAL = Action("heal", "Cluster", "Heal", "", "Healing", "Ends every fault")


def test_heal_is_accepted_at_any_time():
    desk, _ = ButtonState().press(Press("kill_process", "<a.b.2>", turn=0), [KILL, HEAL])
    desk, todo = desk.press(Press("heal", "", turn=0), [KILL, HEAL])
    assert todo == HEAL
    assert desk.running == (KILL, HEAL)
    desk = desk.done(HEAL, StatusLine("2 faults ended.", "good"))
    assert desk.status == StatusLine("2 faults ended. Killing process counter …", "busy")
    assert desk.done(KILL, StatusLine("done", "good")).status == StatusLine("done", "good")


REBALANCE = Action("rebalance", "Cluster", "Rebalance", "", "Planning moves", "Shows the moves")
SUGGESTED = [Suggestion("shop", "alpha", "beta", "alpha is 20% full and beta 0%")]


def test_plan_is_shown_before_execution():
    desk, todo = ButtonState().press(Press("rebalance", "", turn=0), [REBALANCE])
    asked = plan(todo, SUGGESTED)
    assert asked.text == "Migrate shop from alpha to beta? alpha is 20% full and beta 0%."
    desk = desk.done(todo, StatusLine(asked.text, "warn"), then=asked.then)
    desk, todo = desk.press(Press("rebalance_now", "", turn=2, answer="yes"), [REBALANCE])
    assert (todo.name, desk.status.text) == ("rebalance_now", "Rebalancing …")


def test_empty_plan_needs_no_confirmation():
    assert plan(REBALANCE, []) == "The nodes are balanced; nothing needs to migrate."


def test_long_action_shows_progress():
    drain = Action("drain", "Node", "Drain", "beta", "Draining node beta", "")
    assert progress(drain, [replace(BETA, sandboxes=("shop", "till"))], []) == "2 sandboxes remaining"
    assert progress(drain, [ALPHA], []) == "its worker has exited"
    moving = replace(SHOP, status="migrating", move=MoveInfo("alpha", "beta", "quiesce", 0.0))
    move = Action("move", "Sandbox", "Move", "shop", "Moving shop", "")
    assert progress(move, [], [moving, replace(SHOP, id="till")]) == "to beta: quiesce (step 1 of 4)"
    now = replace(REBALANCE, name="rebalance_now")
    assert progress(now, [], [moving, SHOP]) == "shop to beta: quiesce (step 1 of 4)"
    assert progress(KILL, [], []) == ""
    desk, _ = ButtonState().press(Press("kill_process", "<a.b.2>", turn=0), [KILL])
    assert as_dict(desk, [], real=True, note="half")["status"]["text"] == "Killing process counter … half"


def test_a_dangerous_action_asks_first_and_runs_on_yes():
    desk, todo = ButtonState().press(Press("kill_node", "beta", turn=0), [KILL_NODE])
    assert todo is None
    assert desk.status.text == "Kill node beta? Its OS process ends at once."
    assert desk.press(Press("kill_node", "beta", turn=1, answer="yes"), [KILL_NODE])[1] == KILL_NODE


def test_confirmation_is_void_if_more_would_be_lost():
    asked = replace(KILL_NODE, title="shop would lose all state", affected=("shop",))
    desk, _ = ButtonState().press(Press("kill_node", "beta", turn=0), [asked])
    yes = Press("kill_node", "beta", turn=1, answer="yes")
    assert desk.press(yes, [KILL_NODE])[1] == KILL_NODE  # it has a checkpoint now
    more = replace(asked, title="shop and till would lose all state", affected=("shop", "till"))
    again, todo = desk.press(yes, [more])
    assert (todo, again.armed) == (None, more)


def test_declined_confirmation_does_nothing():
    desk, _ = ButtonState().press(Press("kill_node", "beta", turn=0), [KILL_NODE])
    desk, todo = desk.press(Press("kill_node", "beta", turn=1, answer="no"), [KILL_NODE])
    assert (todo, desk.armed, desk.status.text) == (None, None, "Killing node beta: cancelled.")


def test_new_selection_cancels_confirmation():
    desk, _ = ButtonState().press(Press("kill_node", "beta", turn=0), [KILL_NODE])
    left = desk.selection_changed()
    assert (left.armed, left.status.text) == (None, "Killing node beta: cancelled.")
    assert left.press(Press("kill_node", "beta", turn=1, answer="yes"), [KILL_NODE])[1] is None


def test_unsolicited_confirmation_only_prompts():
    desk, todo = ButtonState().press(Press("kill_node", "beta", turn=0, answer="yes"), [KILL_NODE])
    assert todo is None
    assert desk.armed == KILL_NODE


def test_click_on_vanished_target_is_reported():
    desk, todo = ButtonState().press(Press("kill_process", "<a.b.1>", turn=0), [KILL])
    assert todo is None
    assert "no longer exists" in desk.status.text


def test_disabled_button_explains_itself_when_clicked():
    desk, todo = ButtonState().press(
        Press("kill_node", "beta", turn=0), [replace(KILL_NODE, reason="It is down.")]
    )
    assert (todo, desk.status.text) == (None, "It is down.")


def test_non_click_messages_are_ignored():
    click = {"press": "restart", "target": "shop", "turn": 3, "choice": "", "answer": ""}
    assert Press.from_message(click) == Press("restart", "shop", 3)
    assert Press.from_message({"press": "restart"}) is None
    assert Press.from_message("restart") is None


def test_buttons_have_text_fallback():
    shown = as_dict(ButtonState(), [KILL, replace(KILL_NODE, reason="It is down.")], real=True)
    assert shown["text"].splitlines() == [
        "[Process: Kill <a.b.2>]",
        "[Node: Kill beta] unavailable: It is down.",
        "Ready.",
    ]


def test_killing_a_node_asks_first_and_says_which_state_would_be_lost():
    saved = replace(SHOP, id="till", checkpoint=CheckpointInfo(1, 4, 120, 5.0))
    full = replace(BETA, sandboxes=("shop", "till"))
    desk, _ = ButtonState().press(
        Press("kill_node", "beta", turn=0),
        actions(Selection(node=full, hosted=(SHOP, saved)), [ALPHA, full]),
    )
    assert desk.status.text.endswith("shop would lose all state: there is no checkpoint.")


def test_vanished_button_is_not_replaced_by_another():
    of_cluster = [action.name for action in actions(Selection(), [ALPHA, BETA]) if action.group == "Cluster"]
    assert of_cluster == ["heal", "add_node", "rebalance"]
