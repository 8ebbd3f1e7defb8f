"""The questions of lesson 8: pure functions of what was recorded."""

from superlearner import Resources
from superlearner.teaching import ChartQuestion, Exercise, Mistake, Prediction, Recall, finders
from superlearner.teaching.schedules import Fault
from superlearner.teaching.shop import Hall

OLD_PID = Recall(
    id="old_pid",
    question="Lesson 7: the hall was started anew, and a kiosk casts an order to its old pid. What happens?",
    choices={
        "arrives": "The order arrives.",
        "error": "The kiosk gets an error.",
        "nothing": "Nothing at all.",
    },
    right="nothing",
    why="Nobody is there, and a cast expects no answer. The kiosk should have kept the name.",
)
GROUP = Recall(
    id="group",
    question="Lesson 4: under rest_for_one a child dies. A transient child after it had finished its work. And now?",
    choices={"away": "It stays away.", "again": "It works once more."},
    right="again",
    why="A group restart starts all that stand after the dead one, except temporary children.",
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
    question="Gamma has joined again, and is empty. Its halls run on the other nodes now. What moves to gamma?",
    choices={"had": "The halls that it had.", "anew": "All halls are dealt anew.", "nothing": "Nothing."},
    happened=moved,
    why="A place is chosen at the start. An empty node gets what is started from now on.",
)
COPIES = Prediction(
    id="copies",
    question="Beta and gamma are full. The payments start, and then their standby. Where do they go?",
    choices={"two": "To two nodes: a copy goes where the other is not.", "same": "To the same node."},
    happened=places,
    why="Each went to the freest node. Nobody had said that they must not share one.",
)
RULE = Prediction(
    id="rule",
    question="Three services avoid each other on three nodes. One node dies. What becomes of its service?",
    choices={"beside": "It starts beside another.", "down": "It waits for a node.", "no": "It stays away."},
    happened=without_a_place,
    why="Both other nodes had a neighbour that it must avoid. An alert said that it had no place.",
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
    praise="Two nodes died, one after the other, and each time one service of each job went on.",
    mistakes=(
        Mistake(
            "no-room",
            lambda seen: [] if "keep the two apart" in str(seen.crash) else None,
            "There are three nodes, and your rule asks for four: all four services avoid each other.",
            "Does a card service have to avoid a voucher service? Who does the same job?",
            {'{"job": job}': '{"job": "pay"}'},
        ),
        Mistake(
            "pinned",
            lost(lambda rules: "node" in rules),
            "Both services of one job died with one node. You had given each a node of its own.",
            "Safe at first. But where may they go when that node is gone? A rule would still hold then.",
            {
                'job, labels={"job": job}, anti_affinity={"job": job}': 'job, node="alpha"',
                'standby", labels={"job": job}, anti_affinity={"job": job}': 'standby", node="beta"',
            },
        ),
        Mistake(
            "misspelt",
            lost(lambda rules: "anti_affinity" in rules),
            "Both services of one job died with one node, although you had a rule.",
            "Does any sandbox carry the label that is avoided? Compare the two letter by letter.",
            {'anti_affinity={"job"': 'anti_affinity={"jobs"'},
        ),
        Mistake(
            "no-rule",
            lost(),
            "Both services of one job died with one node. No rule had kept them apart.",
            "The cluster cannot know that one is there for the death of the other. How do you tell it?",
            {', anti_affinity={"job": job}': ""},
        ),
    ),
    hints=("Section 3 has a rule for one job. Here there are two.", "The label can be made from `job`."),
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
