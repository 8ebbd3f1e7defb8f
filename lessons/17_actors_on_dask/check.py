"""The questions of lesson 17."""

# The public attributes of a `Connection` are those of the actor, so this module uses its private ones.
# ruff: noqa: SLF001

from contextlib import suppress
from functools import partial
from itertools import count

import cloudpickle

from superlearner.core.checking.operations import Operation
from superlearner.errors import NoConnection, NoSandbox, ProcessDied
from superlearner.teaching import Exercise, Mistake, Prediction, Recall
from superlearner.teaching.drills.nightly_job import (
    PATIENCE,
    Batch,
    Ledger,
    kill_worker,
    make_batches,
    true_totals,
    worker_holding,
)
from superlearner.teaching.grading.trial import BrokenOff
from superlearner.teaching.seeds import seeded
from superlearner.testing import explore

TIMEOUT = Recall(
    id="timeout",
    question="Lesson 6: an order times out. What does the caller know about the sale?",
    choices={
        "no": "That it was not made.",
        "unknown": "Nothing for certain.",
        "yes": "That it was made.",
    },
    right="unknown",
    why="The request or its reply may have been lost, and the caller cannot tell which.",
)
FROZEN = Recall(
    id="frozen",
    question="Lesson 10: a node has stopped sending heartbeats. What may its processes do later?",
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
    why="Dask ran the tasks whose results were lost a second time.",
    repaired=("exact",),
)

# -- Stage 1 ---------------------------------------------------------------------------------------------

ON_DASK = "the job runs on Dask, and a worker is killed"
RERUN = "every task runs again"
INTERRUPTED = "workers die between the calls of their tasks"
OVERLAP = "two runs of each task overlap"
UNSENT = "each worker dies just after delivering its result"
FAILOVER = "the actor is killed twice, and some tasks run again"


class WorkerDied(BaseException):
    """Ends a run of a task; the task cannot handle it."""


def die(after, sent):
    if sent == after:
        raise WorkerDied


class Connection:
    """The actor, as one run of a task sees it. Calls are sent in order, when the task waits for one."""

    def __init__(self, actor, before_call):
        self._actor, self._before_call = actor, before_call
        self._unsent, self._replies = [], []
        self._bytes = 0

    def __getattr__(self, name):
        if not callable(getattr(self._actor, name)):
            self._flush()
            self._before_call(len(self._replies))
            self._replies.append(None)
            return getattr(self._actor, name)
        return partial(self._call, getattr(self._actor, name))

    def _call(self, method, /, *args, **kwargs):
        self._bytes += len(cloudpickle.dumps((args, kwargs)))
        self._unsent.append(partial(method, *args, **kwargs))
        return Pending(self, len(self._replies) + len(self._unsent))

    def _flush(self, until=None):
        while self._unsent and (until is None or len(self._replies) < until):
            self._before_call(len(self._replies))
            self._replies.append(self._unsent.pop(0)())
            self._replies[-1].result()


class Pending:
    """The future of the call with this number."""

    def __init__(self, connection, number):
        self._connection, self._number = connection, number

    def result(self, timeout=None):
        self._connection._flush(self._number)
        return self._connection._replies[self._number - 1].result()

    def done(self):
        self.result()
        return True


class Job:
    """The learner's actor and task, and the ways in which a task may run."""

    def __init__(self, trial, seed):
        self.trial, self.cluster, self.name = trial, trial.cluster, trial.sandbox().id
        self.batches, self.calls, self.bytes = make_batches(seeded(seed)), 0, 0
        prepared = trial.run(trial.given, self.cluster, self.name, timeout=PATIENCE)
        if not isinstance(prepared, tuple | list) or len(prepared) != 2 or not callable(prepared[1]):
            raise BrokenOff("prepare must return two things: the actor, and the function for the task.")
        if self.name not in [info.id for info in self.cluster.sandboxes()]:
            raise BrokenOff(
                "prepare must create the actor with cluster.actor, under the name that it is given."
            )
        self.actor, self.task = prepared

    def run(self, batch, before_call=lambda _sent: None, *, flush=True):
        """Run the task once; return whether it finished."""

        def counted(sent):
            before_call(sent)
            self.calls += 1

        connection = Connection(self.actor, counted)
        task = cloudpickle.loads(cloudpickle.dumps(self.task))  # as on a new worker, with its own globals
        with suppress(WorkerDied):
            self.trial.run(task, batch, connection, timeout=PATIENCE, returns=False)
            if flush:
                connection._flush()
            self.bytes += connection._bytes
            return True
        return False

    def totals(self):
        totals = self.actor.totals().result(PATIENCE)
        if not isinstance(totals, dict):
            raise BrokenOff(f"totals() must return a dict from show to takings, but returned {totals!r}.")
        return totals

    def verify(self, situation):
        totals, expected = self.totals(), true_totals(self.batches)
        if totals != expected and "situation" not in self.trial.answers:
            counted, sold = sum(totals.values()), sum(expected.values())
            reply = f"{counted} in all, of {sold} sold" if counted != sold else totals
            call = Operation("the check", "call", "totals", value=reply, subject="the actor")
            self.trial.answers |= {"situation": situation, "excess": counted - sold, "call": call}

    def on_dask(self):
        """Report double counting. Other mistakes show here only by chance, so the simulated runs judge them."""
        if not self.cluster.real:
            return
        expected = true_totals(self.batches)
        with self.cluster.get_client() as client:
            futures = [client.submit(self.task, batch, self.actor, pure=False) for batch in self.batches]
            self.trial.run(client.gather, futures, timeout=PATIENCE)
            if self.totals() != expected:
                return
            try:
                kill_worker(self.cluster, worker_holding(self.cluster, futures[0]))
                self.trial.run(client.gather, futures, timeout=PATIENCE)
                totals = self.totals()
            except (NoConnection, ProcessDied):  # the actor is not durable, and was on that worker
                return
        if sum(totals.values()) > sum(expected.values()):
            self.verify(RERUN)

    def rerun(self):
        # Numbers and positions reach two digits, so keys that join them without a separator collide.
        sale = ("jazz", 25)
        self.batches += [
            Batch("mall", number, (sale,) * (11 if number == 1 else 1)) for number in range(1, 12)
        ]
        for situation in ("once", RERUN):
            for batch in self.batches:
                self.run(batch)
            self.verify(situation)

    def interrupted(self):
        for number, batch in enumerate(self.batches):
            for after in count(1 + number % 3):
                if self.run(batch, partial(die, after)) or after > 50:
                    break
        self.verify(INTERRUPTED)

    def overlap(self):
        def other_run(batch, after, sent):
            if sent == after:
                self.run(batch)

        def dying_runs(batch, after, sent):
            if sent < 10:  # a task that starts over whenever it is disturbed must still finish
                self.run(batch, partial(die, after))

        for number, batch in enumerate(self.batches[:8]):
            self.run(batch, partial(other_run, batch, number % 4))
        for number, batch in enumerate(self.batches[8:]):
            self.run(batch, partial(dying_runs, batch, 1 + number % 2))
        self.verify(OVERLAP)

    def unsent(self):
        for batch in self.batches:
            self.run(batch, flush=False)
        self.verify(UNSENT)

    def failover(self):
        chaos, sandbox = self.cluster.chaos, self.cluster.sandbox(self.name)
        for number, batch in enumerate(self.batches):
            self.run(batch)
            if number == 4:
                chaos.kill_sandbox(self.name)
            elif number == 8:
                chaos.kill_node(sandbox.info().node)
            if number in (4, 8):
                self.cluster.sleep(10)
        self.trial.answers |= {
            "calls": self.calls / len(self.batches),
            "bytes": self.bytes // len(self.batches),
        }
        for batch in self.batches[::3]:
            self.run(batch)
        self.verify(FAILOVER)


SITUATIONS = {
    ON_DASK: Job.on_dask,
    RERUN: Job.rerun,
    INTERRUPTED: Job.interrupted,
    OVERLAP: Job.overlap,
    UNSENT: Job.unsent,
    FAILOVER: Job.failover,
}


def run_job(trial, situations):
    def remove_actor():
        with suppress(NoSandbox):
            trial.cluster.destroy_sandbox(trial.sandbox().id)

    for situation in situations:
        remove_actor()
        try:
            SITUATIONS[situation](Job(trial, seed=list(SITUATIONS).index(situation)))
        finally:
            remove_actor()


def wrong(*situations, sign=None):
    def found(seen):
        hit = seen.answers.get("situation") in situations
        return [seen.answers["call"]] if hit and (sign is None or sign * seen.answers["excess"] > 0) else None

    return found


ADD = "    takings.add(key, batch.sales).result()"
GUARD = "        if key in self.counted:\n            return\n"
KEY = "key = (batch.kiosk, batch.number)"

JOB = Exercise(
    id="job",
    title="Count every sale once",
    script=run_job,
    schedule=(ON_DASK,),
    schedules={seed: (situation,) for seed, situation in enumerate(SITUATIONS) if situation != ON_DASK},
    needs_cluster=True,
    defines="prepare",
    passed=lambda seen: None if "situation" in seen.answers else [],
    praise="The totals were exact through reruns, dying workers, overlapping runs and two crashes of the actor.",
    costs=lambda seen: {
        "Calls to the actor per task": seen.answers["calls"],
        "Bytes of arguments per task": seen.answers["bytes"],
    },
    mistakes=(
        Mistake(
            "twice",
            wrong(RERUN, sign=1),
            "Tasks that ran again were counted again.",
            "durable=True does not connect two runs of a task. What is the same in both runs, and lets the actor "
            "recognise the second one?",
            {GUARD: ""},
        ),
        Mistake(
            "collision",
            wrong("once", RERUN),
            "The totals are wrong although no worker or actor has failed.",
            "Can two different batches, or two different sales, look like a repeat to your actor? Numbers are per "
            "kiosk and arrive in any order, and sales can be equal. Joined into a string, 1 and 10 equal 11 and 0.",
            {KEY: "key = batch.number"},
        ),
        Mistake(
            "interrupted",
            wrong(INTERRUPTED),
            "The totals are wrong after tasks died between two of their calls and ran again.",
            "If one call adds sales and another records that, a worker can die between them. Can one call do both?",
            {
                ADD: "    if takings.claim(key).result():\n        takings.add((key, 0), batch.sales).result()",
                "    def add(self, key, sales):": "    def claim(self, key):\n"
                "        new = key not in self.counted\n        self.counted.add(key)\n        return new\n\n"
                "    def add(self, key, sales):",
            },
        ),
        Mistake(
            "race",
            wrong(OVERLAP),
            "The totals are wrong after two runs of the same task overlapped.",
            "Between two calls of your task, the other run can do all of its work, or begin it and die. Can the actor "
            "decide whether sales are new, and count them, in one call?",
            {GUARD: "", ADD: f"    if key not in takings.counted:\n    {ADD}"},
        ),
        Mistake(
            "unconfirmed",
            wrong(UNSENT),
            "Sales are missing: a task finished before the actor had received them.",
            "Dask does not run a finished task again while its result exists. What must the task wait for before it "
            "returns?",
            {ADD: ADD.removesuffix(".result()")},
        ),
        Mistake(
            "volatile",
            wrong(FAILOVER),
            "The totals are wrong after the actor was killed and restored.",
            "The actor resumes from its last checkpoint. Does that hold every acknowledged call, and everything that "
            "you use to recognise a repeat?",
            {"name=name, durable=True), book_once": "name=name), book_once"},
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

# -- Stage 2 ---------------------------------------------------------------------------------------------


class Overwrites:
    """Correct, but unlike `Ledger` in what the contract leaves open: its attributes, and a key's second amount."""

    def __init__(self):
        self.entries = {}

    def add(self, key, amount):
        self.entries[key] = amount

    def total(self):
        return sum(self.entries.values())


class RunningSum:
    """The correct ledger that each broken one changes in one place."""

    def __init__(self):
        self.keys, self.sum = set(), 0

    def add(self, key, amount):
        if self._is_new(key, amount):
            self.sum += amount

    def total(self):
        return self.sum

    def _is_new(self, key, _amount):
        new = key not in self.keys
        self.keys.add(key)
        return new


class CountsRepeats(RunningSum):
    def _is_new(self, _key, _amount):
        return True


class ComparesAmounts(RunningSum):
    def _is_new(self, _key, amount):
        return super()._is_new(amount, amount)


class RemembersOneKey(RunningSum):
    def _is_new(self, key, _amount):
        new, self.keys = key not in self.keys, {key}
        return new


class RestartsEmpty(RunningSum):
    def __getstate__(self):
        return {"keys": set(), "sum": 0}


class ForgetsKeys(RunningSum):
    def __getstate__(self):
        return {"keys": set(), "sum": self.sum}


CORRECT = (Ledger, Overwrites)
BROKEN = (CountsRepeats, ComparesAmounts, RemembersOneKey, RestartsEmpty, ForgetsKeys)


WITH_CORRECT = "your test is explored with two correct ledgers"
WITH_BROKEN = "your test is explored with the broken ledgers"


def explored(trial, version, runs):
    def scenario(cluster):
        trial.given(cluster, cluster.actor(version, name="ledger", durable=True))

    return explore(scenario, runs=runs, faults=["kill_sandbox"], progress=False)


def with_correct_ledgers(trial):
    for version in CORRECT:
        report = explored(trial, version, runs=20)
        if report.outcome in ("nondeterministic", "unsupported"):
            raise BrokenOff(report.note)
        if report.counterexample and not isinstance(report.counterexample.error, AssertionError):
            raise BrokenOff(f"With a correct ledger, your test raised {report.counterexample.summary}")
        if not report.ok:
            trial.answers["problem"] = "false alarm" if report.counterexample else "no faults"
            return


def with_broken_ledgers(trial):
    reports = []
    for version in BROKEN:
        reports.append(explored(trial, version, runs=100))
        if reports[-1].counterexample is None:
            trial.answers["problem"] = version.__name__
            return
    trial.answers["runs"] = sum(report.runs for report in reports)
    trial.answers["steps"] = max(report.coverage.boundaries for report in reports)


def try_test(trial, steps):
    for step in steps:  # none on the real cluster
        {WITH_CORRECT: with_correct_ledgers, WITH_BROKEN: with_broken_ledgers}[step](trial)


def problem(name):
    return lambda seen: [] if seen.answers.get("problem") == name else None


def missed(id, version, hint, example):
    number = BROKEN.index(version) + 1
    message = f"Your test passes broken ledger {number} of {len(BROKEN)}. The check stops at the first that it misses."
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
    passed=lambda seen: None if "problem" in seen.answers else [],
    praise="Your test passes two correct ledgers, and fails all five broken ones.",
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
            "An assertion of your test fails for a correct ledger.",
            "Work out by hand what the contract promises at each assertion; it says nothing about repeating a key with "
            "another amount. Every call returns a future: do you compare its .result()? To see a failure, explore your "
            "scenario with Ledger, as first_test does.",
            {"added[key] = amount": "added[key] = added.get(key, 0) + amount"},
        ),
        missed(
            "repeats",
            CountsRepeats,
            "This ledger counts every add, even with a key that it knows. Does your test repeat a key, and assert "
            "on the total afterwards?",
            {"assert ledger.total().result() == sum(added.values())": "ledger.total().result()"},
        ),
        missed(
            "amounts",
            ComparesAmounts,
            "This ledger takes an add for a repeat if it has seen the amount before. Which two adds would show that?",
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
            "This ledger is empty after a crash. Repeating every key fills it again, so when must you look at the "
            "total?",
            {FIRST_VERIFY: 'add("b", 10)  # before'},
        ),
        missed(
            "keys",
            ForgetsKeys,
            "This ledger keeps its total in a crash, but forgets its keys. Can a fault strike between an add and its "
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
