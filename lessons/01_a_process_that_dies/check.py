"""The questions of lesson 1: pure functions of what was recorded."""

from breaks import came_back
from first_release import SHOP

from superlearner.otp import child, supervisor
from superlearner.teaching import ChartQuestion, Exercise, Mistake, Prediction, Recall, Step, finders

LARGEST = Recall(
    id="largest",
    question="From the first notebook: you killed a process, its program and its node. Which takes most with it?",
    choices={"process": "The process.", "program": "The program.", "node": "The node."},
    right="node",
    why="Programs run on a node, and processes live in a program.",
)
REPAIR = Recall(
    id="repair",
    question="From the first notebook: what did you have to do, so that the next customer got a ticket?",
    choices={"start": "Start the hall again.", "run": "Run the cell again.", "nothing": "Nothing."},
    right="nothing",
    why="Each time somebody had noticed, and started the hall again. Today you see who.",
)

RIGHT = "Reply(state + 1, state + 1)"


def counted(*wanted):
    """Find a counter that has lived on, and has answered this to two increments and the question for its value."""

    def found(seen):
        right = finders.answers(seen, "first increment", "second increment", "value") == wanted
        return [*seen.calls, *finders.lives(seen, "counter")] if right and not ended(seen) else None

    return found


def ended(seen):
    return [event for event in seen.of("process_exited", "counter") if event.reason != "killed"][:1] or None


COUNTER = Exercise(
    id="counter",
    title="A counter that counts",
    script=(
        Step("call", "counter", "increment", label="first increment"),
        Step("call", "counter", "increment", label="second increment"),
        Step("call", "counter", "value", label="value"),
        Step("state", "counter", label="state"),
        Step("kill", "counter"),
        Step("call", "counter", "value", label="value after a kill"),
    ),
    app=lambda given: supervisor([child(given, 0, id="counter", name="counter")]),
    defines="Counter",
    passed=lambda seen: counted(1, 2, 2)(seen) if seen.answers["value after a kill"] == 0 else None,
    praise="It counts, it answers with the new number, and after a kill its supervisor started a fresh one.",
    mistakes=(
        Mistake(
            "forgets",
            counted(1, 1, 0),
            "Each increment answers 1, and the value stays 0: the answer is right, but the counter forgets it at once.",
            "Reply takes two things: what the caller gets, and what the counter keeps. Which one is still the old?",
            {RIGHT: "Reply(state + 1, state)"},
        ),
        Mistake(
            "old-answer",
            counted(0, 1, 2),
            "It counts, but the first increment answers 0: the caller gets the number from before.",
            "The second thing in your Reply is right. Look at the first: what should the caller get?",
            {RIGHT: "Reply(state, state + 1)"},
        ),
        Mistake(
            "hidden-state",
            lambda seen: () if seen.answers["second increment"] == 2 and seen.answers["state"] == 0 else None,
            "The increments answer 1 and 2, but the state of the process is still 0: the count is kept somewhere else.",
            "What is kept in self cannot be copied or restored. Return the new number as the second thing in Reply.",
            {f"return {RIGHT}": 'self.n = getattr(self, "n", 0) + 1; return Reply(self.n, state)'},
        ),
        Mistake(
            "one-part",
            lambda seen: [e for e in ended(seen) if "Reply.__init__() missing" in str(e.reason)] or None,
            'The process died on "increment": its Reply has only one part.',
            "Reply needs two things: what the caller gets, and what the counter keeps.",
            {RIGHT: "Reply(state + 1)"},
        ),
        Mistake(
            "ends-itself",
            lambda seen: ended(seen) if seen.answers["first increment"] == 1 else None,
            "The process ended while it was counting, and a fresh one took its place: that one begins with 0.",
            "The counter has to live on after its answer. What does it return?",
            {
                f"return {RIGHT}": 'from superlearner.otp import Stop; return Stop("normal", reply=state + 1, state=0)'
            },
        ),
    ),
    hints=(
        'For "value" the counter answers with the state and keeps the state. And for "increment"?',
        "Both are the same number: one more than the state that came in.",
        "The old state comes in as `state`; the new one is `state + 1`. It belongs into both places of Reply.",
    ),
)


PROCESS = Prediction(
    id="process",
    question="The counter has counted. It is killed. What does it say next?",
    choices={
        "fresh": "It says 0: a new one was started, from the beginning.",
        "kept": "It says the number that it had: it was started again with it.",
        "gone": "It says nothing: a killed process stays away.",
    },
    happened=came_back("process", lambda held, _saved, _moved: [(0, "fresh"), (held, "kept")]),
    why="Its supervisor saw it die and called init again.",
    process="counter",
)

PROGRAM = Prediction(
    id="program",
    question="A checkpoint, then it has counted on. The sandbox's operating system process is killed. What comes next?",
    choices={
        "fresh": "It says 0: everything starts from the beginning.",
        "checkpoint": "It says the number of the checkpoint.",
        "kept": "It says the last number.",
        "gone": "It says nothing: supervisor and counter are both dead.",
    },
    happened=came_back(
        "program", lambda held, saved, _moved: [(0, "fresh"), (saved, "checkpoint"), (held, "kept")]
    ),
    why="The supervisor died as well; the node noticed, and started the sandbox from its newest checkpoint.",
    process="counter",
)

NODE = Prediction(
    id="node",
    question="A checkpoint. The node is killed, with everything on it. What does the counter say next?",
    choices={
        "fresh": "It says 0, on another node: the checkpoint died with its node.",
        "elsewhere": "It says the number of the checkpoint, on another node.",
        "waits": "It says the number of the checkpoint, but only once the same node is back.",
        "gone": "It says nothing: the sandbox was on that node.",
    },
    happened=came_back(
        "node", lambda _held, saved, moved: [(0, "fresh"), (saved, "elsewhere" if moved else "waits")]
    ),
    why="The control plane saw the node go, and another node started the sandbox from its own copy of the checkpoint.",
    process="counter",
)

CHART = ChartQuestion(
    id="radius",
    question="Each of the six halls has its own sandbox, on three nodes. Which failure still takes down more than one?",
    choices={
        "node": "A killed node.",
        "program": "A killed program.",
        "none": "None: each hall is isolated now.",
    },
    right="node",
    why="At six sandboxes the node's line stays at 2, because two sandboxes share each node. Only more nodes "
    "lower it.",
)

QUESTIONS = (LARGEST, REPAIR, COUNTER, PROCESS, PROGRAM, NODE, CHART)
EARLIER = (SHOP,)
