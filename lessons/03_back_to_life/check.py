"""The questions of lesson 3: pure functions of what was recorded."""

from superlearner.teaching import ChartQuestion, Exercise, Mistake, Prediction, Raised, Recall, finders

LINKED = Recall(
    id="linked",
    question="Lesson 2: two processes are linked. One ends as planned, with the reason normal. And the other?",
    choices={"dies": "It ends, too.", "lives": "It goes on.", "asks": "It is asked whether it wants to end."},
    right="lives",
    why="Only an end that was not planned travels along a link.",
)
TOLD = Recall(
    id="told",
    question="Lesson 1: a whole node was lost. Who noticed, and started its sandbox elsewhere?",
    choices={"supervisor": "The supervisor.", "node": "The node.", "plane": "The control plane."},
    right="plane",
    why="Supervisor and node had died as well. Each level is watched by one that does not die with it.",
)
POISON = Prediction(
    id="poison",
    question="The till has died of a bad note in its book, and was started again. What is the total now?",
    choices={
        "dies": "It dies once more: the bad note is still there.",
        "kept": "40: the supervisor has thrown away the bad note.",
        "empty": "0: all notes are gone, good and bad.",
    },
    happened=lambda seen: finders.answer_after(seen, "process_exited", {40: "kept", 0: "empty"}, "dies"),
    why="A new process begins with init. The old state died with the old one.",
    process="till",
)
FINISHED = Prediction(
    id="finished",
    question="The permanent printer has ended as planned, four times in a row. What does Eve hear from the hall?",
    choices={
        "sells": "“seat 1”: receipts are not the hall's business.",
        "waits": "“seat 1”, but only after some seconds.",
        "closed": "Nothing: the hall was closed, and the shop with it.",
    },
    happened=lambda seen: finders.answer_after(seen, "process_exited", {"seat 1": "sells"}, "closed"),
    why="Its supervisor had restarted the printer three times, and gave up at the fourth end.",
    process="hall",
)
DONE = Prediction(
    id="done",
    question="The transient import has ended with the reason “done”. Somebody asks what it is doing.",
    choices={
        "gone": "No answer: it has finished, and stays away.",
        "again": "“reading prices”: it was started again, from the beginning.",
    },
    happened=lambda seen: finders.answer_after(seen, "process_exited", {"reading prices": "again"}, "gone"),
    why="To a supervisor only normal and shutdown mean “as planned”. Any other word means failure.",
    process="prices",
)

JOBS = ("till", "receipt", "gong")


def two_evenings(trial):
    trial.start(trial.run(trial.given), "killed")
    trial.start(trial.run(trial.given), "finished")
    for job in JOBS:
        trial.kill(f"killed/{job}")
        trial.call(f"finished/{job}", "finish", ends=True)
        for evening in ("killed", "finished"):
            trial.call(f"{evening}/{job}", "hello", f"the {job}, after it was {evening}")


def back(job, *, killed=None, finished=None):
    """Find whether a job was there again after its ends; None: that does not matter."""

    def found(seen):
        for evening, wanted in (("killed", killed), ("finished", finished)):
            answer = seen.answers[f"the {job}, after it was {evening}"]
            if wanted is not None and wanted is isinstance(answer, Raised):
                return None
        return [event for event in finders.lives(seen, job) if event.reason != "shutdown"]

    return found


def all_right(seen):
    till = back("till", killed=True, finished=True)(seen)
    receipt = back("receipt", killed=True, finished=False)(seen)
    gong = back("gong", killed=False, finished=False)(seen)
    return None if None in (till, receipt, gong) else [*till, *receipt, *gong]


EXERCISE = Exercise(
    id="jobs",
    title="Who comes back?",
    script=two_evenings,
    defines="evening",
    passed=all_right,
    praise="The till was always there, the receipt was printed to its end once, and the gong kept quiet.",
    mistakes=(
        Mistake(
            "reason",
            lambda seen: (
                [e for e in finders.died(seen) if e.reason != "killed" and "traceback" not in e.detail]
                or None
            ),
            "Your jobs have finished, but their supervisor took it for a failure.",
            "Which word does a supervisor understand as “planned”? Look at the import in section 3.",
            {'Stop("normal"': 'Stop("finished"'},
        ),
        Mistake(
            "till-temporary",
            back("till", killed=False),
            "The till was killed, and stayed away. Nobody can pay.",
            "Which types bring a child back after a failure?",
            {'name="till", restart="permanent"': 'name="till", restart="temporary"'},
        ),
        Mistake(
            "till-transient",
            back("till", killed=True, finished=False),
            "Somebody closed the till by mistake, politely. It stayed closed.",
            "“Always” means: whatever the reason was.",
            {'name="till", restart="permanent"': 'name="till", restart="transient"'},
        ),
        Mistake(
            "receipt-permanent",
            back("receipt", finished=True),
            "The receipt was printed to its end, and then the printing began anew.",
            "How many receipts does the customer want? Which type looks at the reason of an end?",
            {'restart="transient"': 'restart="permanent"'},
        ),
        Mistake(
            "receipt-temporary",
            back("receipt", killed=False),
            "The paper jammed once, and the customer never got a receipt.",
            "After a failure this job shall begin anew, after its end it shall not.",
            {'restart="transient"': 'restart="temporary"'},
        ),
        Mistake(
            "gong-again",
            back("gong", killed=True),
            "The gong had failed, and rang in the middle of the first song.",
            "One type never brings a child back.",
            {'restart="temporary"': 'restart="transient"'},
        ),
    ),
    hints=(
        "Take the jobs one by one, and read the table in section 3 with each.",
        'A planned end has the reason "normal".',
        "The till comes back always, the receipt after a failure only, the gong never.",
    ),
)

CHART = ChartQuestion(
    id="rate",
    question="Three restarts in five seconds are allowed. When does the printer serve all ten customers?",
    choices={
        "slow": "When they arrive 2 s apart or more.",
        "never": "Never: the fourth restart always closes the shop.",
        "fast": "When they arrive quickly, all within five seconds.",
    },
    right="slow",
    why="The curve jumps from 4 to 10 between 1.5 s and 2 s. The limit is a rate, so this bug passes a quiet test "
    "and appears on a busy evening.",
)

QUESTIONS = (LINKED, TOLD, POISON, FINISHED, DONE, EXERCISE, CHART)
