"""The questions of lesson 3: pure functions of what was recorded."""

from restart_challenge import CHALLENGE

from superlearner.core.supervision.restart import is_normal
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

LINKED = Recall(
    id="linked",
    question="Lesson 2: two processes are linked. One exits with the reason normal. What happens to the other?",
    choices={"dies": "It exits too.", "lives": "It keeps running.", "asks": "It is asked whether to exit."},
    right="lives",
    why="A normal exit does not propagate along a link.",
)
TOLD = Recall(
    id="told",
    question="Lesson 1: a whole node was lost. What detected that and started its sandbox elsewhere?",
    choices={"supervisor": "The supervisor.", "node": "The node.", "plane": "The scheduler."},
    right="plane",
    why="The supervisor died with the node. Whatever restarts something must survive its crash.",
)
POISON = Prediction(
    id="poison",
    question="The till crashed on a bad entry and was restarted. What is the total now?",
    choices={
        "dies": "It crashes again: the bad entry is still there.",
        "kept": "40: the supervisor has discarded the bad entry.",
        "empty": "0: all entries are gone, good and bad.",
    },
    happened=lambda seen: finders.answer_after(seen, "process_exited", {40: "kept", 0: "empty"}, "dies"),
    why="A new process starts from init. The old state was lost with the old process.",
    process="till",
)
FINISHED = Prediction(
    id="finished",
    question="The permanent printer has exited normally four times in a row. What does Eve get from the hall?",
    choices={
        "sells": "“seat 1”: receipts are not the hall's business.",
        "waits": "“seat 1”, but only after a few seconds.",
        "closed": "No ticket: the whole shop has stopped.",
    },
    happened=lambda seen: finders.answer_after(seen, "process_exited", {"seat 1": "sells"}, "closed"),
    why="Its supervisor restarted the printer three times, and gave up at the fourth exit.",
    process="hall",
)
DONE = Prediction(
    id="done",
    question="The transient import exits with the reason “done”. What does it reply when asked what it is doing?",
    choices={
        "gone": "Nothing: it has finished and stays down.",
        "again": "“reading prices”: it was restarted.",
    },
    happened=lambda seen: finders.answer_after(seen, "process_exited", {"reading prices": "again"}, "gone"),
    why='Only "normal", "shutdown" and ("shutdown", detail) are normal exits. Any other reason is a failure.',
    process="prices",
)

JOBS = ("till", "receipt", "gong")
#: The invariant: after each kind of exit, exactly these jobs are restarted, and no other job is disturbed.
RESTARTED = {"killed": ["till", "receipt"], "finished": ["till"]}


def two_evenings(trial):
    trial.start(trial.run(trial.given), "killed", case=True)
    trial.start(trial.run(trial.given), "finished", case=True)
    for job in JOBS:
        trial.kill(f"killed/{job}")
        trial.call(f"finished/{job}", "finish", f"the {job}, asked to finish", ends=True)
        for evening in RESTARTED:
            down = isinstance(trial.call(f"{evening}/{job}", "hello", probe=True), Raised)
            trial.answers[f"the {job}, after it was {evening}"] = "down" if down else "running"


def on(evening, events):
    return [event for event in events if event.sandbox == evening]


def exited(seen, evening):
    return [event.name for event in on(evening, seen.of("process_exited")) if event.name in JOBS]


def restarted(seen, evening):
    return [event.name for event in on(evening, finders.restarted(seen, *JOBS))]


def wrongly(job, evening):
    """Find a job that exited, and was restarted although it should stay down, or the reverse."""

    def found(seen):
        wrong = (job in restarted(seen, evening)) != (job in RESTARTED[evening])
        if wrong and job in exited(seen, evening):
            return on(evening, finders.exits_and_restarts(seen, job))
        return None

    return found


def abnormal_finish(seen):
    """Find a receipt that was restarted after it finished with a reason that counts as a failure."""
    lives = wrongly("receipt", "finished")(seen)
    return lives if lives and not is_normal(lives[0].reason) and "traceback" not in lives[0].detail else None


def disturbed(seen):
    """Find a job that its supervisor stopped in order to restart another."""
    for event in seen.of("restart_scheduled"):
        if set(event.detail.get("stops", ())) - {event.name}:
            return [*on(event.sandbox, seen.of("process_exited", event.name))[:1], event]
    return None


def all_right(seen):
    finished = all(call.outcome == "ok" for call in seen.calls if call.argument == "finish")
    holds = (
        finished
        and not disturbed(seen)
        and all(
            seen.answers[f"the {job}, after it was {evening}"] == ("running" if job in wanted else "down")
            and restarted(seen, evening) == wanted
            for evening, wanted in RESTARTED.items()
            for job in JOBS
        )
    )
    return [event for job in JOBS for event in finders.exits_and_restarts(seen, job)] if holds else None


RULES = {
    "till": "The till always comes back.",
    "receipt": "The receipt comes back after a failure, but not once it has finished.",
    "gong": "The gong never comes back.",
}


def mismatches(seen):
    if events := disturbed(seen):
        job = events[-1].name
        stopped = ", ".join(events[-1].detail["stops"])
        yield Mismatch(
            "The jobs are independent.", f"only the {job} is affected", f"also stopped: {stopped}", events
        )
    for event in seen.of("supervisor_gave_up"):
        yield Mismatch(
            "The shop stays open.",
            "a restart",
            f"the supervisor gave up when {event.detail.get('child')} exited",
            [event],
        )
    for job in JOBS:
        for evening in sorted(RESTARTED, reverse=job != "receipt"):
            if lives := wrongly(job, evening)(seen):
                restarts = job in RESTARTED[evening]
                wanted = "it is restarted" if restarts else "it stays down"
                observed = "it stays down" if restarts else "it is restarted"
                exit = f"after the {job} exits with {lives[0].reason!r}"
                yield Mismatch(RULES[job], f"{exit}, {wanted}", observed, lives)
    for job in JOBS:
        asked = [call for call in seen.calls if call.subject == f"finished/{job}"]
        if asked[0].outcome != "ok":
            yield finders.wrong_reply(
                "A job replies when it is asked to finish.", asked[0], f"a reply from the {job}"
            )
        if job not in exited(seen, "finished"):
            yield Mismatch("A job exits when it has finished.", f"the {job} exits", "it keeps running", asked)


EXERCISE = Exercise(
    id="jobs",
    title="Who comes back?",
    script=two_evenings,
    defines="evening",
    passed=all_right,
    mismatches=mismatches,
    praise="The till always came back, the receipt came back only after a failure, and the gong stayed silent.",
    mistakes=(
        Mistake(
            "disturbed",
            disturbed,
            "One job exited, and the supervisor stopped other jobs too.",
            "The jobs are independent. Keep the supervisor's default strategy, and change only the restart types.",
            {"        ]\n": '        ], strategy="one_for_all"\n'},
        ),
        Mistake(
            "gave-up",
            lambda seen: seen.of("supervisor_gave_up")[:1] or None,
            "A supervisor gave up, although each job exited only once.",
            "Every restart counts towards the restart intensity. The default allows enough for this evening.",
            {"        ]\n": "        ], max_restarts=1\n"},
        ),
        Mistake(
            "reason",
            abnormal_finish,
            "The receipt finished, but its supervisor treated the exit as a failure.",
            "Which exit reasons does a supervisor treat as normal? Look at the price import in section 3.",
            {'Stop("normal"': 'Stop("finished"'},
        ),
        Mistake(
            "till-temporary",
            wrongly("till", "killed"),
            "The till was killed and stayed down, so no one can pay.",
            "Which restart types bring a child back after a failure?",
            {'name="till", restart="permanent"': 'name="till", restart="temporary"'},
        ),
        Mistake(
            "till-transient",
            wrongly("till", "finished"),
            "The till was closed by mistake, with a normal exit, and stayed closed.",
            "“Always” means whatever the exit reason was.",
            {'name="till", restart="permanent"': 'name="till", restart="transient"'},
        ),
        Mistake(
            "receipt-permanent",
            wrongly("receipt", "finished"),
            "The receipt finished printing, and then started printing again.",
            "How many receipts does the customer want? Which restart type looks at the exit reason?",
            {'restart="transient"': 'restart="permanent"'},
        ),
        Mistake(
            "receipt-temporary",
            wrongly("receipt", "killed"),
            "The paper jammed once, and the customer never got a receipt.",
            "This job should restart after a failure, but not after it finishes.",
            {'restart="transient"': 'restart="temporary"'},
        ),
        Mistake(
            "gong-again",
            wrongly("gong", "killed"),
            "The gong failed, was restarted, and rang in the middle of the first song.",
            "One restart type never brings a child back.",
            {'restart="temporary"': 'restart="transient"'},
        ),
    ),
    hints=(
        "Take the jobs one at a time, and find each one's row in the table in section 3.",
        'A planned exit has the reason "normal".',
        "The till always restarts, the receipt only after a failure, and the gong never.",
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

QUESTIONS = (LINKED, TOLD, POISON, FINISHED, DONE, EXERCISE, CHALLENGE, CHART)
