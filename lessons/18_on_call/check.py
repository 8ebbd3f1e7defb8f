"""The questions of lesson 18."""

from incident_report import mismatch, no_problem, problem, requests_made
from operation_rules import evacuations
from reload_rules import (
    LAST_SCENARIO,
    ON_YOUR_CLUSTER,
    in_phase,
    shorter_scenario,
    upgrade,
    upgrade_scenarios,
)
from runbook_rules import BUDGET, rehearsals, rehearse, smaller_incident

from superlearner.teaching import ChartQuestion, Exercise, Mistake, Prediction, Recall
from superlearner.teaching.housekeeping.required_nodes import NODES

DRAIN = Recall(
    id="drain",
    question="Lesson 9: a node is drained. What happens to a call that arrives while its sandbox is migrating?",
    choices={
        "fails": "It fails, and must be retried.",
        "waits": "It waits for the new instance.",
        "old": "The old instance handles it.",
    },
    right="waits",
    why="Calls are queued until the state has arrived.",
)
RERUN = Recall(
    id="rerun",
    question="Lesson 17: what makes it safe to run an action a second time?",
    choices={
        "durable": "Its effect is durable.",
        "idempotent": "Its effect is idempotent.",
        "ordered": "Its effect is strictly ordered.",
    },
    right="idempotent",
    why="Repeating an idempotent action changes nothing.",
)
CAUSE = ChartQuestion(
    id="cause",
    question="Use the charts, the alerts and the events. Which node should be taken out of service?",
    choices={node: f"Node {node}." for node in NODES},
    right="beta",
    why="Both halls on beta fail with an I/O error. The hall with the most restarts has a healthy neighbour, so its "
    "node works.",
)


def halls_of(calls):
    return {call.subject.partition("/")[0] for call in calls}


def after_restart(seen):
    restarts = seen.of("operation_called", "restart_sandbox")
    if not restarts:
        return None
    before = [call for call in seen.calls if call.invoked < restarts[0].at]
    after = [call for call in seen.calls if call.invoked > restarts[0].at]
    failed_before = [call for call in before if call.outcome != "ok"]
    failed_after = [call for call in after if call.outcome != "ok"]
    if not failed_before or not after:
        return None
    if halls_of(failed_after) >= halls_of(failed_before):
        choice = "same"
    elif failed_after:
        choice = "fewer"
    else:
        choice = "none"
    return choice, [failed_before[-1], restarts[-1], (failed_after or after)[-1]]


RESTART = Prediction(
    id="restart",
    question="All six halls are restarted from their checkpoints. Which of them fail in the next round?",
    choices={
        "none": "None of them, at least for a while.",
        "fewer": "Only some of those that failed before.",
        "same": "Every one of those that failed before.",
    },
    happened=after_restart,
    why="They run the same code on the same nodes, and get the same kinds of order.",
)


DRAIN_IT = '        api.post(f"/distributed/nodes/{broken}/drains", confirm=True)'
FIRST = '    firing = api.get("/distributed/alerts", state="firing")["alerts"]\n'

RUNBOOK = Exercise(
    id="runbook",
    title="A runbook that drains the right node",
    script=rehearse,
    schedules=rehearsals(),
    simpler=smaller_incident,
    mismatches=mismatch,
    traces=requests_made("The incident, and your requests", 8, 8),
    needs_cluster=True,
    defines="mitigate",
    likely=(3,),
    passed=no_problem,
    praise="In every incident, your runbook found the cause, stayed within the error budget, and left healthy "
    "sandboxes alone.",
    costs=lambda seen: {
        "Orders lost after the page": seen.answers["lost"],
        "REST requests": seen.answers["requests"],
    },
    mistakes=(
        Mistake(
            "wrong_node",
            problem("wrong node"),
            "Your runbook took a healthy node out of service.",
            "A failing hall does not prove that its node is broken, however often it restarts. How is the other hall "
            "on that node doing? Count only your own halls. One that was restarted, but has no alert, is healthy.",
            {"hosted <= failing": "hosted & failing"},
        ),
        Mistake(
            "restarts_everything",
            problem("disturbed"),
            "Your runbook restarted, migrated or destroyed a sandbox that was healthy and on a healthy node.",
            "A restart changes neither the machine nor the code. Which single request stops the damage?",
            {
                FIRST: f'{FIRST}    for hall in halls:\n        api.post(f"/distributed/sandboxes/{{hall}}/restarts")\n'
            },
        ),
        Mistake(
            "in_service",
            problem("in service"),
            "The broken node is still in service, so it can host a hall again.",
            "Did you find the node and drain it? Another team's sandbox can be healthy there: it needs no printer.",
            {'if box["id"] in halls:': "if True:"},
        ),
        Mistake(
            "tickets",
            problem("tickets"),
            "Your runbook lost tickets that had already been sold.",
            "A drain migrates each sandbox with its state. Which of your requests discards a sandbox's state?",
            {
                DRAIN_IT: "        for hall in halls_on[broken]:\n"
                f'            api.delete(f"/distributed/sandboxes/{{hall}}", confirm=True)\n{DRAIN_IT}',
                "for alert in alerts:": "for alert in []:",
            },
        ),
        Mistake(
            "budget",
            problem("budget"),
            f"Your runbook lost more than {BUDGET} orders.",
            "Every request before the drain costs orders. What do you need to know first, and what can wait?",
            {
                FIRST: f'{FIRST}    for hall in halls * 4:\n        api.get("/distributed/events", sandbox=hall)\n'
            },
        ),
        Mistake(
            "cause",
            problem("cause"),
            "Your runbook handled the nodes correctly, but returned the wrong cause.",
            "Return the broken node or None, and the ids of your failing halls that were not on it. A hall that was "
            "restarted, but has no alert, is healthy.",
            {"sorted(failing - halls_on[broken])": "sorted(failing)"},
        ),
        Mistake(
            "alerts",
            problem("alerts"),
            "Your runbook missed an alert about one of your halls, or acknowledged another team's alert.",
            "Each alert names its sandbox. Do you acknowledge every alert about your halls, whatever its cause, "
            "and no others?",
            {"for alert in alerts:": "for alert in firing:"},
        ),
    ),
    hints=(
        "The alerts show which halls are failing, and the list of sandboxes shows where they run. Combine the two.",
        "Group your halls by node. A node is broken if all of your halls on it are failing.",
        "Drain that node if there is one, then acknowledge the alerts. Failing halls on other nodes have the bug.",
    ),
)
BUY = 'seat = state["sold"] + 1'

RELOAD = Exercise(
    id="reload",
    title="A fix that keeps every ticket",
    script=upgrade,
    schedule=ON_YOUR_CLUSTER,
    schedules=dict(enumerate([*upgrade_scenarios(), LAST_SCENARIO], 1)),
    simpler=shorter_scenario,
    mismatches=mismatch,
    needs_cluster=True,
    defines="FixedHall",
    likely=(8,),
    passed=no_problem,
    praise="Despite crashes and reloads under load, no seat was sold twice and no customer lost a seat.",
    # A durable hall checkpoints its whole state before each reply.
    costs=lambda seen: {"Bytes that each seat adds to every checkpoint": seen.answers["bytes"]},
    mistakes=(
        Mistake(
            "fresh",
            in_phase("fresh"),
            "Started from scratch, your hall gave a wrong reply to its first customers.",
            "Seats count from 1, and “seats” replies with a list, even for a customer who has none.",
            {BUY: BUY.replace(" + 1", "")},
        ),
        Mistake(
            "returning",
            in_phase("returning"),
            "Your hall fails or gives a wrong reply once a customer buys a second ticket.",
            "Does the customer keep the first seat? And does the number of customers still give the next seat?",
            {BUY: 'seat = len(state["seats"]) + 1'},
        ),
        Mistake(
            "order",
            in_phase("order"),
            "Your hall lists the right seats, but not in ascending order.",
            "Does your state keep a customer's seats in order? A set does not.",
            {'[*state["seats"].get(customer, []), seat]': '[seat, *state["seats"].get(customer, [])]'},
        ),
        Mistake(
            "unconverted",
            in_phase("converted", converts=False),
            "Your hall works from scratch, but not with the state that it takes over from version 1.",
            "A reload does not call init: the new code gets the old dict. Which method converts it?",
            {"def code_change(": "def convert("},
        ),
        Mistake(
            "conversion",
            in_phase("converted"),
            "With your code_change, the hall did not take over the seats that version 1 sold.",
            "Version 1's state maps each customer to one seat number. Does code_change read it that way, and return "
            "all of it in the same shape as a state that your own code has built?",
            {'"sold": len(state),': '"sold": 0,'},
        ),
        Mistake(
            "twice",
            in_phase("again"),
            "The first reload worked, but reloading version 2 over version 2 did not.",
            "code_change runs on every reload. Do you set version = 2, convert only state from version 1, and "
            "return any other unchanged?",
            {"if old_version == 1:": "if True:"},
        ),
        Mistake(
            "on-self",
            in_phase("unsaved"),
            "A call failed, because your hall changed an attribute of self.",
            "A durable reply promises that the sale is saved, and only the state is checkpointed. Can the state hold "
            "that value too?",
            {BUY: f"{BUY}\n                self.last = seat"},
        ),
        Mistake(
            "outside",
            in_phase("restored"),
            "Your hall lost seats when its OS process was killed.",
            "Only the state is checkpointed. Do you keep anything that matters on self?",
            {
                "def init(": '__transient__ = ("last",)\n\n    def init(',
                BUY: f"{BUY}\n                self.last = seat",
                'return Reply(state["seats"].get(customer, []), state)': "return Reply("
                'state["seats"].get(customer, []) if hasattr(self, "last") else [], state)',
            },
        ),
        Mistake(
            "unsold",
            in_phase("empty"),
            "Your hall cannot take over from a version 1 hall that has not sold any seats.",
            "What does your code do with an empty dict? An empty state does not show which version built it.",
            {'"sold": len(state),': '"sold": max(state.values()),'},
        ),
    ),
    hints=(
        "Design the new state first. From it, you must be able to find the next seat and each customer's seats.",
        "For example: the number of seats sold, and a dict from each customer to a list of seats.",
        (
            "In code_change, build the new shape from {customer: seat} if old_version is 1; otherwise return the state "
            "unchanged. Version 1 has sold len(state) seats."
        ),
    ),
)


MIGRATE = "            await cluster.migrate_sandbox(id)"

OPERATION = Exercise(
    id="operation",
    title="An operation that evacuates your sandboxes",
    script=evacuations,
    # The learner's cluster may have a sandbox on every node. A fresh simulated one has an idle node.
    schedules={1: ()},
    mismatches=mismatch,
    traces=requests_made("The requests to your operation", 1, 2),
    needs_cluster=True,
    defines="evacuate",
    passed=no_problem,
    praise="Your operation migrated exactly the right sandboxes, and rejected every invalid or unauthorised request.",
    mistakes=(
        Mistake(
            "interface",
            problem("interface"),
            "A valid request to POST /nodes/beta/evacuations was rejected.",
            "Compare your method and path with those in the lesson. Does your model have node, prefix, and dry_run "
            "with a default?",
            {"Field(False, description": "Field(description"},
        ),
        Mistake(
            "access",
            problem("access"),
            "Your operation accepts a read token, or refuses an operate token.",
            "access= in the declaration names the lowest level that may call it.",
            {'access="operate"': 'access="read"'},
        ),
        Mistake(
            "unknown",
            problem("unknown"),
            "A request for a node that does not exist did not get a 404.",
            "cluster.sandboxes returns an empty list for any unknown node, so a typo would look like success, even "
            "in a dry run.",
            {"raise UnknownNode(params.node)": "pass"},
        ),
        Mistake(
            "idle_node",
            problem("idle node"),
            "A valid request for an existing node was rejected.",
            "A node can exist and have no sandboxes. Which call lists the nodes themselves?",
            {
                "raise UnknownNode(params.node)": "pass\n    if not await cluster.sandboxes(node=params.node):\n"
                "        raise UnknownNode(params.node)"
            },
        ),
        Mistake(
            "empty",
            problem("empty"),
            "A request with a missing or empty prefix was accepted.",
            "Let the parameter model validate it, as the example does for its id.",
            {"Field(min_length=1, description": "Field(description"},
        ),
        Mistake(
            "dry_run",
            problem("dry run"),
            "A dry run migrated sandboxes, or did not report the same ones as a real run.",
            "Choose the sandboxes first. Only the migration depends on dry_run.",
            {"if not params.dry_run:": "if True:"},
        ),
        Mistake(
            "stopped",
            problem("stopped", "state"),
            "Your operation stopped the node, or lost the state of a sandbox.",
            "Migrate the sandboxes one by one: that preserves their state and leaves the node running.",
            {f"for id in chosen:\n{MIGRATE}": "if chosen:\n            await cluster.drain(params.node)"},
        ),
        Mistake(
            "selection",
            problem("selection"),
            "The sandboxes that migrated, or those in the response, do not match the request.",
            "A sandbox must be on the node, and its id must start with the prefix, taken literally. "
            "Is each migration awaited?",
            {"cluster.sandboxes(node=params.node)": "cluster.sandboxes()"},
        ),
    ),
    hints=(
        "Begin with the model: add prefix and dry_run as fields. Then correct the access level.",
        "In the function: check that the node exists, list its sandboxes, and filter them by the prefix.",
        "Unless params.dry_run is set, await cluster.migrate_sandbox for each id. Return the ids either way.",
    ),
)

QUESTIONS = (DRAIN, RERUN, CAUSE, RESTART, RUNBOOK, RELOAD, OPERATION)
