"""The questions of lesson 17."""

import random
import re
from contextlib import suppress
from numbers import Integral

from task_runs import ACTOR, Job, Kill, Run

from superlearner.errors import NoSandbox
from superlearner.teaching import Exercise, Mismatch, Mistake, Prediction, Recall
from superlearner.teaching.check import Trace
from superlearner.teaching.drills.nightly_job import Batch, Ledger, make_batches
from superlearner.teaching.grading.trial import CheckAborted
from superlearner.teaching.seeds import combined, seeded
from superlearner.testing import explore
from superlearner.views.replay.counterexample import view_of
from superlearner.views.replay.recording import Recording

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
    why="Dask reran the tasks whose results had been lost.",
    repaired=("exact",),
)

# -- Stage 1 ---------------------------------------------------------------------------------------------

ON_DASK = "the job runs on Dask, and a worker is killed"
#: The maximum number of rows in a trace.
ROWS = 24


def in_any_order():
    """Return many batches that run twice. Their numbers reach two digits, so that carelessly joined keys collide."""
    sale = ("jazz", 25)
    mall = [Batch("mall", number, (sale,) * (11 if number == 1 else 1)) for number in range(1, 13)]
    batches = [*make_batches(seeded()), *mall, Batch("mall1", 2, (sale,))]
    return tuple(map(Run, batches * 2))


def night(number, *, again=False, dies=False, overlap=None, abrupt=False, kill=None):
    """Return the steps of a night with some of the conditions that the lesson lists."""
    rng = random.Random(seeded(number))
    steps = []
    batches = make_batches(seeded(number))[: 4 if kill else 6]
    for place, batch in enumerate(batches):
        if dies:  # after each number of calls in turn, or at random
            points = rng.choices(range(1, 4), k=rng.randint(1, 2)) if place % 2 else range(1 + place // 2, 9)
            steps += [Run(batch, after) for after in points]
        meanwhile = []
        if overlap == "finishes":
            meanwhile = [(place % 4, Run(batch, abrupt=abrupt))]
        elif overlap == "dies":
            meanwhile = [(after, Run(batch, 1 + place % 3)) for after in range(place % 2, 8)]
        if kill and place == 2:
            meanwhile.append((1, Kill(kill)))
        steps.append(Run(batch, None, tuple(meanwhile), abrupt))
        if kill and place == 1:
            steps.append(Kill(kill))
    repeated = rng.sample(batches, 3) if again else []
    steps += [Run(batch, abrupt=abrupt) for batch in repeated]
    if dies:  # a task that has finished once need not finish again
        steps += [Run(batch, after) for after, batch in enumerate(repeated, 1)]
    return tuple(steps)


def nights():
    """Yield each condition alone, which is easier to understand, and then combinations of them."""
    yield in_any_order()
    alone = ({"dies": True}, {"overlap": "finishes"}, {"overlap": "dies"}, {"abrupt": True})
    flag = (False, True)
    overlaps = (None, "finishes", "dies")
    kills = ("process", "node")
    mixed = combined(0, again=flag, dies=flag, overlap=overlaps, abrupt=flag, kill=kills)
    # The costs are measured in the last one.
    for number, case in enumerate([*alone, {"kill": "process", "again": True}, *mixed, {}], 1):
        yield night(number, **case)


def run_job(trial, steps):
    def remove_actor():
        with suppress(NoSandbox):
            trial.cluster.destroy_sandbox(trial.sandbox(ACTOR).id)

    remove_actor()
    try:
        job = Job(trial)
        if steps != (ON_DASK,):
            job.play(steps)
        elif trial.cluster.real:
            job.on_dask(make_batches(seeded()))
    finally:
        remove_actor()


def conditions(steps):
    """Return what happens in a schedule, apart from each task running once."""
    if steps == (ON_DASK,):
        return {"again"}
    runs = [step for step in steps if isinstance(step, Run)]
    between = [other for run in runs for _, other in run.meanwhile]
    found = {
        "kill": any(isinstance(step, Kill) for step in (*steps, *between)),
        "abrupt": any(run.abrupt for run in runs),
        "overlap": any(isinstance(step, Run) for step in between),
        "dies": any(run.dies is not None for run in runs),
        "again": len({run.batch for run in runs}) < len(runs),
    }
    return {name for name, present in found.items() if present}


def simpler(steps):
    """Yield a schedule without one of its conditions, with fewer batches or steps, or with fewer sales."""
    if steps == (ON_DASK,):
        yield in_any_order()
        return
    runs = [step for step in steps if isinstance(step, Run)]
    batches = list(dict.fromkeys(run.batch for run in runs))

    def changed(change):
        return tuple(change(step) if isinstance(step, Run) else step for step in steps)

    def only(kind):
        """Return the schedule in which only steps of this kind interrupt a run."""

        def change(run):
            kept = [(after, step) for after, step in run.meanwhile if isinstance(step, kind)]
            return run._replace(meanwhile=tuple(kept))

        return changed(change)

    def shortened(run, count):
        meanwhile = [
            (after, shortened(one, count) if isinstance(one, Run) else one) for after, one in run.meanwhile
        ]
        return run._replace(
            batch=run.batch._replace(sales=run.batch.sales[:count]), meanwhile=tuple(meanwhile)
        )

    candidates = [
        tuple(map(Run, batches)),
        tuple(step for step in only(Run) if isinstance(step, Run)),
        only(Kill),
        changed(lambda run: run._replace(abrupt=False)),
        tuple(step for step in steps if isinstance(step, Kill) or step.dies is None),
    ]
    for size in sorted({max(1, len(batches) // parts) for parts in (2, 4, 8, len(batches))}, reverse=True):
        for first in reversed(range(0, len(batches), size)):
            dropped = batches[first : first + size]
            candidates.append(
                tuple(step for step in steps if isinstance(step, Kill) or step.batch not in dropped)
            )
    if len(batches) == 1 and not any(run.meanwhile for run in runs):
        candidates.append(changed(lambda run: run._replace(batch=run.batch._replace(number=1))))
    if len(batches) <= 3:
        candidates += [changed(lambda run, count=count: shortened(run, count)) for count in (1, 2)]
        for place, step in enumerate(steps):
            before = steps[:place]
            after = steps[place + 1 :]
            candidates += [(*before, step), (*before, *after)]
            candidates += [
                (*before, step._replace(meanwhile=(one,)), *after) for one in getattr(step, "meanwhile", ())
            ]
    yield from (one for one in candidates if one != steps and any(isinstance(step, Run) for step in one))


def wrong(condition=None, *, too_high=False):
    """Find wrong totals in a schedule with this condition."""

    def found(seen):
        excess = sum(seen.answers["totals"].values()) - sum(seen.answers["expected"].values())
        present = condition is None or condition in conditions(seen.steps)
        return [seen.answers["call"]] if present and (excess > 0 or not too_high) else None

    return found


def wrong_totals(seen):
    shows = sorted({*seen.answers["expected"], *seen.answers["totals"]}, key=str)

    def listed(totals):
        return ", ".join(f"{show}: {totals.get(show, 0)}" for show in shows)

    rule = "Once every task has finished, the totals count each sale exactly once."
    yield Mismatch(rule, listed(seen.answers["expected"]), listed(seen.answers["totals"]))


def calls_made(seen):
    rows = [(at - seen.began, mark, text) for at, mark, text in seen.answers["rows"]]
    if not rows or not ("totals" in seen.answers or seen.crash):
        return []
    return [Trace(f"What your tasks did ({'real' if seen.run.real else 'simulated'})", last_rows(rows))]


def last_rows(rows):
    """Return as many rows as a trace shows, after one that says how many were omitted."""
    if len(rows) <= ROWS:
        return rows
    return [(None, "", f"({len(rows) - ROWS} earlier steps omitted)"), *rows[-ROWS:]]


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
            {"name=name, durable=True), book_once": "name=name), book_once"},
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
            "durable=True does not deduplicate across runs of a task. What stays the same, so that the actor can "
            "recognise the second run? Does that also work for a batch that arrives before those with lower numbers?",
            {GUARD: ""},
        ),
        Mistake(
            "collision",
            wrong(),
            "The totals are wrong although no worker or actor failed.",
            "Can two different batches, or two different sales, look like duplicates to your actor? Batch numbers are "
            "per kiosk and arrive in any order, and sales can be equal. Without a separator, 1 and 10 make the same "
            "string as 11 and 0.",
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

# -- Stage 2 ---------------------------------------------------------------------------------------------


class Overwrites:
    """A correct ledger that differs from `Ledger` wherever the contract is silent, as on a key's second amount."""

    def __init__(self):
        self.entries = {}

    def add(self, key, amount):
        if not (isinstance(key, str) and isinstance(amount, Integral)):
            raise TypeError(f"the contract needs a string and an integer, not add({key!r}, {amount!r})")
        self.entries[key] = amount

    def total(self):
        return sum(self.entries.values())


class RunningSum:
    """The correct ledger that each broken one changes in one place."""

    def __init__(self):
        self.keys = set()
        self.sum = 0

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
        new = key not in self.keys
        self.keys = {key}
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


#: The line of the contract that each broken ledger breaks.
BREAKS = {CountsRepeats: 2, ComparesAmounts: 3, RemembersOneKey: 2, RestartsEmpty: 4, ForgetsKeys: 2}


def explored(trial, version, runs, then=lambda _cluster: None):
    disguised = type("Ledger", (version,), {"__module__": "__main__"})  # its name would reveal its bug

    def scenario(cluster):
        trial.given(cluster, cluster.actor(disguised, name="ledger", durable=True))
        then(cluster)

    return explore(scenario, runs=runs, seed=seeded(), faults=["kill_sandbox"], progress=False)


def show_run(trial, found, heading, headline):
    """Keep a run of the learner's test for the verdict."""
    view = view_of(found) | {"violation": headline}
    steps = [(step["at"] - view["steps"][0]["at"], "·", step["text"]) for step in view["steps"]]
    trial.answers["trace"] = Trace(heading, last_rows(steps), visual=view)
    trial.output = found.output.rstrip()


def show_pass(trial, version, headline, *, crash=False):
    """Keep a run that the learner's test has passed, with a crash if there is such a run."""

    def stop(cluster):
        assert crash and not cluster.events(kind="fault_injected")  # noqa: PT018 - only a failure is recorded

    if (found := explored(trial, version, 100, stop).counterexample) is not None:
        show_run(trial, found, "One of the runs in which your test passed (simulated)", headline)


def second_amount(found):
    """Report a key that a run added with two amounts, if any: a long replay may hide that call."""
    amounts = {}
    for report in found.record(Recording)[0].messages:
        if report.phase != "sent":
            continue
        if match := re.fullmatch(r"add\((?:key=)?(.+), (?:amount=)?(-?\d+)\)", report.text):
            key, amount = match.groups()
            first = amounts.setdefault(key, amount)
            if amount != first:
                return (
                    f"\nYour test adds {key} with {first} and then with {amount}, "
                    "which the contract does not cover."
                )
    return ""


def describe_failure(found):
    """Return the part of a counterexample's text that is about the learner's test."""
    # That text has the faults, the failing line with its values, and then how to reproduce it.
    lines = re.split(r"\n\s*(?:Output:|Reproduce|In the sandbox)", str(found))[0].splitlines()
    foreign = ("File ", "trial.given(", "raise TypeError(f")
    own = [line.strip() for line in lines if not any(part in line for part in foreign)]
    failure = "\n".join(line for line in own if line)
    if "\nassert " in failure:
        failure = "assert " + failure.rpartition("\nassert ")[2]
    return failure + second_amount(found)


def with_correct_ledgers(trial):
    for version in CORRECT:
        report = explored(trial, version, runs=20)
        if report.outcome in ("nondeterministic", "unsupported"):
            raise CheckAborted(report.note)
        if (found := report.counterexample) is not None:
            show_run(trial, found, "The run that failed with a correct ledger (simulated)", found.summary)
            failure = describe_failure(found)
            if not isinstance(found.error, AssertionError):
                raise CheckAborted(f"With a correct ledger, your test raised an exception. {failure}")
            rule = "Your test passes for any ledger that keeps the contract."
            trial.answers |= {
                "problem": "false alarm",
                "mismatch": Mismatch(rule, "no failed assertion", failure),
            }
            return
        if not report.ok:
            show_pass(trial, version, "No fault could be injected.")
            rule = "Your test has an explored() block."
            trial.answers |= {
                "problem": "no faults",
                "mismatch": Mismatch(rule, "a block in which faults can strike", report.note),
            }
            return


def with_broken_ledgers(trial):
    reports = []
    for number, version in enumerate(BROKEN, 1):
        reports.append(explored(trial, version, runs=100))
        if reports[-1].counterexample is None:
            crash = version in (RestartsEmpty, ForgetsKeys)
            which = f"ledger {number}, which breaks line {BREAKS[version]} of the contract"
            if crash:
                which += " after a crash"
            show_pass(trial, version, f"Your test did not catch {which}.", crash=crash)
            observed = f"your test passed all {reports[-1].runs} runs with it"
            mismatch = Mismatch(
                "Your test fails for all five broken ledgers.", f"a failure for {which}", observed
            )
            trial.answers |= {"problem": version.__name__, "mismatch": mismatch}
            return
    trial.answers["runs"] = sum(report.runs for report in reports)
    trial.answers["steps"] = max(report.coverage.boundaries for report in reports)


def try_test(trial, steps):
    for step in steps:  # none on the real cluster
        if step == WITH_CORRECT:
            with_correct_ledgers(trial)
        else:
            with_broken_ledgers(trial)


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
