"""The questions of lesson 8: pure functions of what was recorded."""

from superlearner import Resources
from superlearner.teaching import (
    ChartQuestion,
    Exercise,
    Mismatch,
    Mistake,
    Prediction,
    Raised,
    Recall,
    finders,
)
from superlearner.teaching.content.shop import Hall
from superlearner.teaching.grading.schedules import Fault

OLD_PID = Recall(
    id="old_pid",
    question="Lesson 7: the hall has restarted, and a kiosk casts an order to its old pid. What happens?",
    choices={
        "arrives": "The new hall gets it.",
        "error": "The kiosk gets an error.",
        "nothing": "It is dropped silently.",
    },
    right="nothing",
    why="That process is gone, and a cast expects no reply. The kiosk should have stored the name.",
)
GROUP = Recall(
    id="group",
    question="Lesson 4: a child crashes under rest_for_one. What happens to a later transient child that had "
    "finished?",
    choices={"away": "It stays stopped.", "again": "It runs once more."},
    right="again",
    why="The strategy restarts every child after the crashed one, except temporary children.",
)


def moved(seen):
    """Return whether any hall has migrated, once a lost node's halls have failed over and it has rejoined."""
    choice = "had" if seen.of("sandbox_moved") else "nothing"
    joined = seen.of("node_joined")
    elsewhere = seen.of("sandbox_restarted")
    return (choice, [*elsewhere, *joined]) if elsewhere and joined else None


def places(seen):
    """Return whether the payments and their standby were started on one node."""
    started = [event for event in seen.of("sandbox_started") if event.sandbox in ("payments", "standby")]
    if len(started) < 2:
        return None
    first, second = started[-2:]
    choice = "same" if first.node == second.node else "two"
    return choice, [first, second]


def without_a_place(seen):
    """Find a service that waits because each node has a neighbour that it must avoid."""
    lost = [event for event in seen.of("sandbox_lost") if event.reason_code != "no_quorum"]
    return ("down", lost) if lost else None


EMPTY = Prediction(
    id="empty",
    question="Gamma has rejoined, empty, and its halls now run on the other nodes. What moves to gamma?",
    choices={
        "had": "The halls that it had.",
        "anew": "A third of all halls.",
        "nothing": "None of the halls move.",
    },
    happened=moved,
    why="Placement is decided when a sandbox starts. An empty node only receives new sandboxes.",
)
COPIES = Prediction(
    id="copies",
    question="Beta and gamma are full. The payment service starts, and then its standby. Where do they go?",
    choices={"two": "To two different nodes.", "same": "Both to the same node."},
    happened=places,
    why="Each went to the freest node, because no rule kept them apart.",
)
RULE = Prediction(
    id="rule",
    question="Three services avoid each other on three nodes. One node dies. What happens to its service?",
    choices={
        "beside": "It joins one of the others.",
        "down": "It waits for a suitable node.",
        "no": "It stays down permanently.",
    },
    happened=without_a_place,
    why="Both remaining nodes ran a service that it must avoid. An alert reported that it could not be "
    "placed.",
)

JOBS = ("cards", "vouchers")
SERVICES = [name for job in JOBS for name in (job, f"{job}-standby")]
PARTNER = {job: f"{job}-standby" for job in JOBS} | {f"{job}-standby": job for job in JOBS}
PAID = "each service is paid once"


def outages(*services):
    """Return steps in which the node of each of these services dies in turn."""
    return tuple(step for name in services for step in (Fault("kill_node", name), PAID))


def nodes_die(trial, steps):
    """Kill nodes. Before each decision, load the cluster so that it is tempted to put a pair on one node."""
    nodes = [node.name for node in trial.cluster.nodes()]
    halls = []

    def node_of(name):
        return trial.sandbox(name).info().node

    def tempt(free):
        while halls:
            trial.cluster.destroy_sandbox(halls.pop().id)
        trial.share_lane("large halls", "large-hall-*")
        for node in nodes:
            if node != free:
                name = f"large-hall-{node}"
                halls.append(
                    trial.start(Hall, name, node=node, resources=Resources(cpu=16), restart="temporary")
                )

    def start(app, name, **rules):
        trial.answers[f"the rules of {name}"] = rules
        return trial.start(app, name, **rules)

    def kill(name):
        node = node_of(name)
        tempt(node_of(PARTNER[name]))
        Fault("kill_node", name).strike(trial)
        trial.wait("node_joined", node)

    def shares_a_node():
        return next((name for name in JOBS if node_of(name) == node_of(PARTNER[name])), None)

    tempt(nodes[len(steps) // 2 % len(nodes)])  # a different node for each length of schedule
    trial.run(trial.given, start, timeout=20, returns=False)
    for number, step in enumerate([PAID, *steps]):
        if isinstance(step, Fault):
            kill(step.sandbox)
            continue
        for service in SERVICES:
            paid = trial.call(f"{service}/Payments", "pay", f"{service} in step {number}", timeout=30)
            if isinstance(paid, Raised):
                return
        if name := shares_a_node():
            kill(name)  # any node may die, so this one does
            return


def lost(condition=lambda _rules, _standby: True):
    """Find a node that took both services of a job with it, if the rules of the two fulfil a condition."""

    def found(seen):
        losses = {job: finders.lost_together(seen, job, PARTNER[job]) for job in JOBS}
        job, loss = next(((job, loss) for job, loss in losses.items() if loss), (None, None))
        if loss is None:
            return None
        rules = finders.answers(seen, f"the rules of {job}", f"the rules of {PARTNER[job]}")
        if not condition(*rules):
            return None
        both = [event for event in finders.placed(seen, job, PARTNER[job]) if event.at < loss.at]
        return [*both, *(event for event in seen.of("fault_injected") if event.at < loss.at), loss]

    return found


def no_room(seen):
    """Find a fourth service that no node would take, after the first three were kept apart."""
    if seen.crash is None or seen.crash.type != "NoPlacement":
        return None
    started = finders.placed(seen, *SERVICES)
    rules = [seen.answers.get(f"the rules of {name}", {}) for name in SERVICES]
    is_spread = len(started) == len({event.node for event in started}) == 3
    return [] if is_spread and any(one.get("anti_affinity") for one in rules) else None


def stayed_down(seen):
    """Find a service that did not recover from the loss of its node."""
    failed = [call for call in seen.calls if call.outcome != "ok"]
    return [*seen.of("node_lost"), *failed] if failed and seen.of("node_lost") else None


def survived(seen):
    """The invariants: no node takes both services of a job with it, and all four recover from each failure."""
    paid = [label for label, value in seen.answers.items() if str(value).startswith("receipt ")]
    complete = len(paid) == len(SERVICES) * (1 + seen.steps.count(PAID))
    return seen.of("node_lost") if complete and not lost()(seen) else None


def mismatches(seen):
    for job in JOBS:
        if loss := finders.lost_together(seen, job, PARTNER[job]):
            rules = "; ".join(
                f"{name} has {seen.answers[f'the rules of {name}'] or 'no options'}"
                for name in (job, PARTNER[job])
            )
            yield Mismatch(
                "No node takes both a service and its standby with it.",
                f"{job} and {PARTNER[job]} on different nodes",
                f"both were on {loss.node} when it died. {rules}",
            )
    for call in seen.calls:
        if not str(call.value).startswith("receipt "):
            yield finders.wrong_reply(
                "Every service recovers from the loss of its node.", call, f"a receipt from {call.subject}"
            )


ANY_NODE = Exercise(
    id="services",
    title="Any node may die",
    script=nodes_die,
    schedule=outages("cards", "vouchers-standby"),
    schedules={
        1: outages("vouchers", "vouchers-standby", "vouchers"),
        2: outages("cards-standby", "cards", "vouchers-standby", "cards-standby"),
    },
    needs_cluster=True,
    defines="open_services",
    passed=survived,
    mismatches=mismatches,
    praise="Nodes died in turn, and each time every job had a service that kept running.",
    mistakes=(
        Mistake(
            "no-room",
            no_room,
            "There are three nodes, but your rule needs four: all four services avoid each other.",
            "Does a card service have to avoid a voucher service? Which services do the same job?",
            {'{"job": job}': '{"job": "pay"}'},
        ),
        Mistake(
            "pinned",
            lost(
                lambda rules, standby: (
                    all("node" in one and not one.get("anti_affinity") for one in (rules, standby))
                    and rules["node"] != standby["node"]
                )
            ),
            "A service and its standby died with the same node, although you had started them on different nodes.",
            "That is safe at first. But where do they go when their node is lost? A rule would still apply then.",
            {
                'job, labels={"job": job}, anti_affinity={"job": job}': 'job, node="alpha"',
                'standby", labels={"job": job}, anti_affinity={"job": job}': 'standby", node="beta"',
            },
        ),
        Mistake(
            "misspelt",
            lost(lambda rules, standby: rules.get("anti_affinity") or standby.get("anti_affinity")),
            "A service and its standby died with the same node, although you had a rule.",
            "`anti_affinity` avoids the sandboxes that carry its labels. Does each service have `labels=`, and are "
            "they identical to those that its partner avoids?",
            {'anti_affinity={"job"': 'anti_affinity={"jobs"'},
        ),
        Mistake(
            "no-rule",
            lost(),
            "A service and its standby died with the same node. No rule kept them apart.",
            "The scheduler cannot know that one is meant to survive the other. How do you tell it?",
            {', anti_affinity={"job": job}': ""},
        ),
        Mistake(
            "stayed-down",
            stayed_down,
            "A service did not recover after its node died, so the next failure could stop its job.",
            "Do your options allow it to restart, and on some node?",
            {'anti_affinity={"job": job}': 'anti_affinity={"job": job}, restart="temporary"'},
        ),
    ),
    hints=("Section 3 has a rule for one job. Here there are two.", "You can build the label from `job`."),
)

CHART = ChartQuestion(
    id="weights",
    question="Gamma has neither the most free memory nor the most free CPU. With 0.4 of each reserved, when is it "
    "chosen?",
    choices={
        "balanced": "When memory and CPU have similar weights.",
        "never": "Never: another node always scores higher.",
        "always": "Always: it is the only node that is short of nothing.",
    },
    right="balanced",
    why="Its line is on top from 0.4 to 0.6. The same load has three different winners, so the weights are a "
    "policy: they say which resource matters to you.",
)

QUESTIONS = (OLD_PID, GROUP, EMPTY, COPIES, RULE, ANY_NODE, CHART)
