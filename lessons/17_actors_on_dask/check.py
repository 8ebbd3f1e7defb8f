"""The questions of lesson 17."""

from job_rules import ON_DASK, calls_made, nights, run_job, simpler, wrong, wrong_totals
from ledger_rules import (
    BROKEN,
    WITH_BROKEN,
    WITH_CORRECT,
    ComparesAmounts,
    CountsRepeats,
    ForgetsKeys,
    RemembersOneKey,
    RestartsEmpty,
    try_test,
)

from superlearner.teaching import Exercise, Mistake, Prediction, Recall

TIMEOUT = Recall(
    id="timeout",
    question="Lesson 6: an order times out. What does the caller know about the sale?",
    choices={
        "no": "That it was not made.",
        "unknown": "Nothing for certain.",
        "yes": "That it was made.",
    },
    right="unknown",
    why="Either the request or its reply may have been lost, and the caller cannot tell which.",
)
FROZEN = Recall(
    id="frozen",
    question="As with a lost reply: a node has gone silent, and is replaced. What may its processes do later?",
    choices={
        "resume": "Resume, unaware that they were replaced.",
        "nothing": "Nothing, because the node must be dead.",
        "restart": "Restart, but only with an empty state.",
    },
    right="resume",
    why="From outside, a slow node looks like a dead one.",
)


def audited(choices):
    def happened(seen):
        audits = [call for call in seen.calls if call.argument == "audit" and call.value in choices]
        return (choices[audits[-1].value], [*seen.of("node_lost"), audits[-1]]) if audits else None

    return happened


LOST = Prediction(
    id="lost",
    question="The worker with Dask's actor is killed and replaced. What does the audit find?",
    choices={
        "exact": "The exact total: Dask repeats all the calls.",
        "low": "A total of zero: Dask creates a new actor.",
        "lost": "No total at all: calling the actor raises.",
    },
    happened=audited({"exact": "exact", "too low": "low", "lost": "lost"}),
    why="The state existed only in the memory of that worker.",
)
DURABLE = Prediction(
    id="durable",
    question="The actor is durable, and a worker is killed after all tasks have finished. What is the total?",
    choices={
        "exact": "Exact: each call takes effect once.",
        "high": "Too high: some sales count twice.",
        "low": "Too low: the last sales are lost.",
    },
    happened=audited({"exact": "exact", "too high": "high", "too low": "low"}),
    why="Dask reran the tasks whose results had been lost.",
    repaired=("exact",),
)


ADD = "    takings.add(key, batch.sales).result()"
GUARD = "        if key in self.counted:\n            return\n"
KEY = "key = (batch.kiosk, batch.number)"

JOB = Exercise(
    id="job",
    title="Count every sale once",
    script=run_job,
    schedule=(ON_DASK,),
    schedules=dict(enumerate(nights(), 1)),
    simpler=simpler,
    mismatches=wrong_totals,
    traces=calls_made,
    needs_cluster=True,
    defines="prepare",
    likely=(4, 5, 6),
    passed=lambda seen: None if "totals" in seen.answers else [],
    praise="The totals stayed exact despite reruns, worker failures, overlapping runs and actor crashes.",
    costs=lambda seen: {
        "Calls to the actor per task": seen.answers["calls"],
        "Bytes of arguments per task": seen.answers["bytes"],
    },
    mistakes=(
        Mistake(
            "volatile",
            wrong("kill"),
            "The totals are wrong after the actor was killed and restored.",
            "The actor resumes from its last checkpoint. Does it include every acknowledged call, and everything that "
            "you use to detect duplicates?",
            {"name=name), book_once": "name=name, durable=False), book_once"},
        ),
        Mistake(
            "unconfirmed",
            wrong("abrupt"),
            "Sales are missing: a task finished before the actor had received them.",
            "Dask does not run a finished task again while its result exists. What must the task wait for before it "
            "returns?",
            {ADD: ADD.removesuffix(".result()")},
        ),
        Mistake(
            "race",
            wrong("overlap"),
            "The totals are wrong after two runs of the same task overlapped.",
            "Between two calls of your task, the other run can do all of its work, or start it and die. Can the actor "
            "check whether sales are new and count them in a single call?",
            {GUARD: "", ADD: f"    if key not in takings.counted:\n    {ADD}"},
        ),
        Mistake(
            "interrupted",
            wrong("dies"),
            "The totals are wrong after tasks died between two of their calls and ran again.",
            "If one call adds the sales and another marks them as counted, a worker can die between them. "
            "Can one call do both?",
            {
                ADD: "    if takings.claim(key).result():\n        takings.add((key, 0), batch.sales).result()",
                "    def add(self, key, sales):": "    def claim(self, key):\n"
                "        new = key not in self.counted\n        self.counted.add(key)\n        return new\n\n"
                "    def add(self, key, sales):",
            },
        ),
        Mistake(
            "twice",
            wrong("again", too_high=True),
            "Sales were counted twice when a task ran again.",
            "A durable actor does not deduplicate across runs of a task. Is your key the same in the second run, and "
            "did the actor store it in the first? Does that also work for a batch that arrives before those with "
            "lower numbers?",
            {GUARD: ""},
        ),
        Mistake(
            "collision",
            wrong(),
            "The totals are wrong although no worker or actor failed.",
            "Does a new batch reach the code that counts, and is each of its sales added to the total? A call "
            "returns a future, so does your task take its `.result()` before it uses the reply? If so, can "
            "two different batches or sales look like duplicates? Batch numbers are per kiosk and arrive in any "
            "order, and sales can be equal. Without a separator, 1 and 10 make the same string as 11 and 0.",
            {KEY: "key = batch.number"},
        ),
    ),
    hints=(
        (
            "The actor needs an idempotency key: a value that is the same in every run of a task, and differs between "
            "batches."
        ),
        "A kiosk and a number together identify a batch. Keep the keys that you have seen in the actor's state.",
        (
            "Send the key and the sales in one call, and wait for its result. The method ignores a known key; "
            "otherwise it stores the key and adds the sales."
        ),
    ),
)


def problem(name):
    return lambda seen: [] if seen.answers.get("problem") == name else None


def missed(id, version, hint, example):
    number = BROKEN.index(version) + 1
    message = (
        f"Your test did not catch broken ledger {number} of {len(BROKEN)}. The check stops at the first miss."
    )
    return Mistake(id, problem(version.__name__), message, hint, example)


REPEAT = 'add("a", 10)  # an old key'
FIRST_VERIFY = "verify()  # before"

TEST = Exercise(
    id="test",
    title="A test that catches five broken ledgers",
    script=try_test,
    schedules={0: (WITH_CORRECT,), 1: (WITH_BROKEN,)},
    needs_cluster=True,
    defines="scenario",
    mismatches=lambda seen: [seen.answers["mismatch"]],
    traces=lambda seen: [seen.answers["trace"]],
    passed=lambda seen: None if "problem" in seen.answers else [],
    praise="Your test passes for both correct ledgers, and catches all five broken ones.",
    costs=lambda seen: {
        "Runs to catch all five": seen.answers["runs"],
        "Steps in the explored block": seen.answers["steps"],
    },
    mistakes=(
        Mistake(
            "unexplored",
            problem("no faults"),
            "No fault was injected into your test.",
            "Faults strike only while the test is inside `with cluster.chaos.explored():`.",
            {'with cluster.chaos.explored():\n        add("a"': 'if True:\n        add("a"'},
        ),
        Mistake(
            "strict",
            problem("false alarm"),
            "An assertion in your test fails for a correct ledger.",
            "Work out by hand what the contract promises at each assertion; it says nothing about repeating a key with "
            "another amount. Every call returns a future: do you compare its .result()?",
            {"added[key] = amount": "added[key] = added.get(key, 0) + amount"},
        ),
        missed(
            "repeats",
            CountsRepeats,
            "This ledger counts every add, even if it has seen the key before. Does your test repeat a key, and assert "
            "on the total afterwards?",
            {"assert ledger.total().result() == sum(added.values())": "ledger.total().result()"},
        ),
        missed(
            "amounts",
            ComparesAmounts,
            "This ledger treats an add as a repeat if it has seen the amount before. Which two adds would show that?",
            {'add("b", 10)': 'add("b", 20)'},
        ),
        missed(
            "recent",
            RemembersOneKey,
            "This ledger remembers only its most recent key. What must happen between an add and its repeat?",
            {REPEAT: 'add("b", 10)  # an old key'},
        ),
        missed(
            "empty",
            RestartsEmpty,
            "This ledger is empty after a crash. Repeating every key restores its total, so when must you check the "
            "total?",
            {FIRST_VERIFY: 'add("b", 10)  # before'},
        ),
        missed(
            "keys",
            ForgetsKeys,
            "This ledger keeps its total after a crash, but loses its keys. Can a fault strike between an add and its "
            "repeat in your test?",
            {
                'with cluster.chaos.explored():\n        add("a", 10)\n        add("b", 10)': 'add("a", 10)\n'
                '    add("b", 10)\n    add("a", 10)\n    with cluster.chaos.explored():\n        verify()',
                REPEAT: "# an old key",
            },
        ),
    ),
    hints=(
        "Take the contract one line at a time. For each, which calls would expose a ledger that breaks only that line?",
        "Keep a dict of what you have added. A correct ledger's total is always the sum of its values.",
        (
            "Add two keys with equal amounts inside the block. After it, assert the total, repeat the first key, and "
            "assert the total again."
        ),
    ),
)

QUESTIONS = (TIMEOUT, FROZEN, LOST, DURABLE, JOB, TEST)
