"""The questions of lesson 8: pure functions of what was recorded."""

from superlearner import Resources
from superlearner.teaching import ChartQuestion, Exercise, Mistake, Prediction, Recall, finders
from superlearner.teaching.schedules import Fault
from superlearner.teaching.shop import Hall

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
    """Tell what has moved while a node was gone, with its halls on other nodes, and came back."""
    choice, joined = "had" if seen.of("sandbox_moved") else "nothing", seen.of("node_joined")
    elsewhere = seen.of("sandbox_restarted")
    return (choice, [*elsewhere, *joined]) if elsewhere and joined else None


def places(seen):
    """Tell whether the payments and their standby were started on one node."""
    started = [event for event in seen.of("sandbox_started") if event.sandbox in ("payments", "standby")]
    nodes = [event.node for event in started[-2:]]
    return None if len(nodes) < 2 else ("same" if nodes[0] == nodes[1] else "two", started[-2:])


def without_a_place(seen):
    """Find a service that waits because each node has a neighbour that it must avoid."""
    lost = [event for event in seen.of("sandbox_lost") if "quorum" not in str(event.reason)]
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
PAID = "each service is paid once"


def two_nodes_die(trial, steps):
    nodes = [node.name for node in trial.cluster.nodes()]

    def fill(*full):
        for number, node in enumerate(full):
            trial.start(Hall, f"large-hall-{number}", node=node, resources=Resources(cpu=4))

    def start(app, name, **rules):
        trial.answers[f"the rules of {name}"] = rules
        return trial.start(app, name, **rules)

    fill(*nodes[1:])
    trial.run(trial.given, start, timeout=20, returns=False)
    both = [trial.sandbox(name).info().node for name in SERVICES[:2]]
    fill(*[node for node in nodes if node not in both][:1] * 2)  # now the standby's node is free
    for number, step in enumerate(steps):
        if isinstance(step, Fault):
            node = trial.sandbox(step.sandbox).info().node
            step.strike(trial)
            trial.wait("node_joined", node)
            continue
        for service in SERVICES:
            trial.call(f"{service}/Payments", "pay", f"{service} in step {number}", timeout=30)


def lost(condition=lambda _rules: True):
    """Find a node that took both services of a job with it, if the rules for the cards fulfil a condition."""

    def found(seen):
        losses = {job: finders.lost_together(seen, job, f"{job}-standby") for job in JOBS}
        job, loss = next(((job, loss) for job, loss in losses.items() if loss), (None, None))
        if loss is None or not condition(seen.answers["the rules of cards"]):
            return None
        both = [event for event in finders.placed(seen, job, f"{job}-standby") if event.at < loss.at]
        return [*both, *(event for event in seen.of("fault_injected") if event.at < loss.at), loss]

    return found


def survived(seen):
    paid = [label for label, value in seen.answers.items() if str(value).startswith("receipt ")]
    return (
        seen.of("node_lost")
        if len(paid) == len(SERVICES) * seen.steps.count(PAID) and not lost()(seen)
        else None
    )


ANY_NODE = Exercise(
    id="services",
    title="Any node may die",
    script=two_nodes_die,
    schedule=(Fault("kill_node", "cards"), PAID, Fault("kill_node", "cards-standby"), PAID),
    needs_cluster=True,
    defines="open_services",
    passed=survived,
    praise="Two nodes died in turn, and each time every job had a service that kept running.",
    mistakes=(
        Mistake(
            "no-room",
            lambda seen: [] if "keep the two apart" in str(seen.crash) else None,
            "There are three nodes, but your rule needs four: all four services avoid each other.",
            "Does a card service have to avoid a voucher service? Which services do the same job?",
            {'{"job": job}': '{"job": "pay"}'},
        ),
        Mistake(
            "pinned",
            lost(lambda rules: "node" in rules),
            "A service and its standby died with the same node, although you had started them on different nodes.",
            "That is safe at first. But where do they go when their node is lost? A rule would still apply then.",
            {
                'job, labels={"job": job}, anti_affinity={"job": job}': 'job, node="alpha"',
                'standby", labels={"job": job}, anti_affinity={"job": job}': 'standby", node="beta"',
            },
        ),
        Mistake(
            "misspelt",
            lost(lambda rules: "anti_affinity" in rules),
            "A service and its standby died with the same node, although you had a rule.",
            "Does any sandbox carry the label that is avoided? Compare the two letter by letter.",
            {'anti_affinity={"job"': 'anti_affinity={"jobs"'},
        ),
        Mistake(
            "no-rule",
            lost(),
            "A service and its standby died with the same node. No rule kept them apart.",
            "The cluster cannot know that one is meant to survive the other. How do you tell it?",
            {', anti_affinity={"job": job}': ""},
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
