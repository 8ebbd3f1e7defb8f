"""The questions of lesson 14. Each rule reads the report of one scenario; a solution passes if it breaks none."""

from collections import defaultdict
from functools import partial
from itertools import pairwise
from statistics import mean, pstdev

from superlearner.teaching import ChartQuestion, Exercise, Mistake, Prediction, Recall
from superlearner.teaching.check import Trace
from superlearner.teaching.retry_storm import PATIENCE, Scenario, shop
from superlearner.teaching.seeds import seeded

JITTER = Recall(
    id="jitter",
    question="Lesson 5: many clients lose their connections at the same moment. What keeps their retries apart?",
    choices={"backoff": "Longer waits.", "jitter": "Random waits.", "limit": "A retry limit."},
    right="jitter",
    why="With equal waits, however long, the clients retry in step. Jitter spreads them out.",
)
TIMEOUT = Recall(
    id="timeout",
    question="Lesson 6: a request to buy a seat gets no reply. What does the caller know?",
    choices={"not": "The seat was not sold.", "sold": "The seat was sold.", "either": "Either may be true."},
    right="either",
    why="The request or only its reply may have been lost. That is why a retry needs a request id.",
)


def final_goodput(seen):
    asked = [call for call in seen.calls if call.argument == "goodput" and call.outcome == "ok"]
    if not asked:
        return None
    rate = asked[-1].value
    return "zero" if rate < 4 else "normal" if rate < 17 else "full", asked[-1:]


STALL = Prediction(
    id="stall",
    question="What is the goodput eight seconds after the stall has ended?",
    choices={
        "normal": "About 12 a second, as before.",
        "full": "About 20 a second, to catch up.",
        "zero": "About 0, as during the stall.",
    },
    happened=final_goodput,
    why="The bank is busy with requests whose callers have already timed out.",
    process="shop",
    repaired=("normal", "full"),
)

# -- The scenarios ----------------------------------------------------------------------------------------------------

scenario_of = partial(Scenario, seed=seeded(1))

#: For the learner's cluster. Only the rules that do not depend on timing apply to it.
SMOKE = scenario_of(seconds=1, errors=0.2, declines=0.2)

BLIPS = scenario_of(seconds=95, outages=((1, 30),), errors=0.05, declines=0.1)
STUBBORN = scenario_of(seconds=400, stubborn=50)
LATE_OUTAGE = scenario_of(seconds=100, outages=((90, 100),))
STALLED = scenario_of(seconds=35, stall=(5, 9))

NOISY = scenario_of(seconds=60, errors=0.05, declines=0.4)
REFUSED = scenario_of(seconds=100, outages=((3, 15), (30, 85)), seed=seeded(2))
#: Whatever a breaker carries over from one outage to the next adds up. The lengths vary, so no pause fits them all.
RECURRING = scenario_of(seconds=365, outages=tuple((5 + 30 * n, 15 + 30 * n + n * 7 % 5) for n in range(12)))
SILENT = scenario_of(seconds=70, outages=((5, 25), (40, 57)), silent=True)

CALM = scenario_of(seconds=70, stall=(2, 5), errors=0.05)
EAGER = scenario_of(seconds=20, stall=(5, 9), tries=4)
#: The stall is so short that some queued requests miss their deadlines only just.
HICCUP = scenario_of(seconds=6, rate=40, stall=(2, 2.7))
SURGE = scenario_of(seconds=20, rate=40)


def script(role):
    """Return a script that runs a scenario with the learner's class as the client, breaker or shedder."""

    def run(trial, steps):
        trial.start(shop(*steps, **{role: trial.given}))
        trial.call("shop", "run", "report", timeout=steps[0].seconds + PATIENCE + 10)

    return run


def rule(id, broken, scenarios, message, hint, example):
    """Return a mistake that is found if `broken(report)` holds in one of `scenarios`; without any, in all."""

    def found(seen):
        report = seen.answers["report"]
        return (
            seen.calls[-1:]
            if report.scenario in (scenarios or [report.scenario]) and broken(report)
            else None
        )

    return Mistake(id, found, message, hint, example)


def over_time(seen):
    report = seen.answers["report"]
    where = "real" if seen.run.real else "simulated"
    return [Trace(f"The last run, on a {where} cluster ({report})", report.timeline())]


def stage(role, scenarios, rules, **options):
    def passed(seen):
        return None if any(one.found(seen) is not None for one in rules) else seen.calls[-1:]

    schedules = {number: (scenario,) for number, scenario in enumerate(scenarios, 1)}
    return Exercise(
        script=script(role),
        schedule=(SMOKE,),
        schedules=schedules,
        mistakes=rules,
        passed=passed,
        traces=over_time,
        **options,
    )


# -- Measurements -----------------------------------------------------------------------------------------------------


def between(spans, start, end=float("inf")):
    return [span for span in spans if start <= span.began < end]


def by_order(report):
    attempts = defaultdict(list)
    for attempt in report.attempts:
        attempts[attempt.order].append(attempt)
    return attempts


def recovery(report):
    """Return the longest time from the end of a fault until the start of a payment that still failed."""
    faults = report.scenario.outages or [report.scenario.stall]
    following = [start for start, _ in faults[1:]] + [float("inf")]
    return max(
        (
            payment.began - end
            for (_, end), until in zip(faults, following, strict=True)
            for payment in between(report.failed(), end, until)
        ),
        default=0,
    )


def untruthful(report):
    """Return whether a payment ended with anything but the ledger's decision or `Unavailable`."""
    possible = {"paid": report.charges, "declined": report.declined}
    return any(
        payment.order not in possible.get(payment.result, ())
        for payment in report.payments
        if payment.result not in ("failed", "pending")
    )


def waits(report, retry):
    """Return the waits before the first or second retry."""
    histories = by_order(report).values()
    return [each[retry].began - each[retry - 1].ended for each in histories if len(each) > retry]


def wrong_result(example):
    return rule(
        "wrong-result",
        untruthful,
        (),
        "A payment ended with a result that the bank's records do not support.",
        "Every path must return the real reply or raise Unavailable. Does one return nothing, or something made up? "
        "Do two orders share a key?",
        example,
    )


# -- Stage one --------------------------------------------------------------------------------------------------------


def retried_decline(report):
    return any(one.result == "declined" for each in by_order(report).values() for one in each[:-1])


def unmasked(report):
    settled = report.scenario.outages[-1][1] + 20
    return len(between(report.failed(), settled)) > 0.02 * len(between(report.payments, settled))


def over_budget(report):
    payments, attempts = (
        between(spans, *report.scenario.outages[0]) for spans in (report.payments, report.attempts)
    )
    return len(attempts) - len({one.order for one in attempts}) > 20 + len(payments) / 5


BUDGET = stage(
    "client",
    (LATE_OUTAGE, BLIPS, STUBBORN, STALLED),
    (
        wrong_result({"                    raise\n": "                    return None\n"}),
        rule(
            "double-charge",
            lambda report: max(report.charges.values(), default=0) > 1,
            (),
            "An order was charged twice.",
            "An attempt that fails may still have been charged. How does the bank recognise the retry?",
            {"key=order": "key=random.random()"},
        ),
        rule(
            "retries-decline",
            retried_decline,
            (),
            "Your client retried a payment that the bank had declined.",
            "A decline is an answer, not an error. Asking again only adds load.",
            {
                "return await self.bank.charge(order, key=order)": (
                    "reply = await self.bank.charge(order, key=order)\n"
                    "                if reply == 'paid' or attempt == 3:\n                    return reply"
                )
            },
        ),
        rule(
            "too-slow",
            lambda report: any(payment.seconds > PATIENCE for payment in report.payments),
            (BLIPS, STUBBORN, LATE_OUTAGE, STALLED),
            f"A customer waited for more than {PATIENCE:g} s.",
            "Limit the attempts and the waits of one payment. With no token left, give up instead of waiting for one.",
            {"0.2 * 2**attempt": "20 * 2**attempt"},
        ),
        rule(
            "unmasked",
            unmasked,
            (BLIPS,),
            "Only 5% of requests failed, but more than 2% of payments did.",
            "Rare errors should be retried. Does your budget refill after an outage has emptied it?",
            {"self.tokens + 0.1": "self.tokens"},
        ),
        rule(
            "one-retry",
            lambda report: len(report.failed()) > 0.1 * len(report.payments) / report.scenario.stubborn,
            (STUBBORN,),
            "Orders that failed twice did not get a third attempt, although failures were rare.",
            "Allow each payment at least three attempts, and make the bucket large enough for them.",
            {"attempt == 3": "attempt == 1"},
        ),
        rule(
            "no-backoff",
            lambda report: (
                mean(waits(report, 1)) < 0.018 or mean(waits(report, 2)) < 1.3 * mean(waits(report, 1))
            ),
            (STUBBORN,),
            "Your client retries too soon, or its waits do not grow.",
            "Await asyncio.sleep before each retry, and double the range of the wait each time.",
            {"0.2 * 2**attempt": "0.2"},
        ),
        rule(
            "no-jitter",
            lambda report: pstdev(waits(report, 1)) < 0.04 * mean(waits(report, 1)),
            (STUBBORN,),
            "All payments wait equally long, so those that fail together also retry together.",
            "Draw each wait at random, for example with random.uniform.",
            {"random.uniform(0, 0.2 * 2**attempt)": "0.2 * 2**attempt"},
        ),
        rule(
            "over-budget",
            over_budget,
            (LATE_OUTAGE,),
            "In an outage, your client sent more retries than the budget allows.",
            "All payments must share one budget, and it needs a cap, or healthy minutes save up for a storm. Take "
            "a token for every retry, before you wait.",
            {"min(self.tokens + 0.1, 10)": "self.tokens + 0.1"},
        ),
        rule(
            "no-recovery",
            lambda report: recovery(report) > 15,
            (STALLED,),
            "Payments were still failing 15 s after the stall.",
            "The bank has room for 8 more requests a second. What else does your client send, or hold back?",
            {
                "        self.tokens = min(": "        if self.tokens < 1 and time.monotonic() - self.slow < 20:\n"
                "            raise Unavailable()\n        began = time.monotonic()\n        self.tokens = min(",
                "self.tokens = 10\n": "self.tokens, self.slow = 10, -100\n",
                "                if attempt == 3": "                if time.monotonic() - began > 3:\n"
                "                    self.slow, self.tokens = time.monotonic(), -9\n                if attempt == 3",
            },
        ),
    ),
    id="budget",
    title="Backoff, jitter and a retry budget",
    defines="Retrier",
    praise="Your client masks brief errors, charges no one twice, and lets the bank recover from a stall.",
    costs=lambda seen: {
        "Recovery time after the stall (s)": recovery(seen.answers["report"]),
        "Failed payments": len(seen.answers["report"].failed()),
    },
    hints=(
        "Start from EagerClient, and add a wait before each retry. The chart shows that it is not enough.",
        "Keep the tokens on self. Add 0.1 at the start of pay, up to 10. Before a retry, take one, or give up.",
        "`await asyncio.sleep(random.uniform(0, 0.2 * 2**attempt))` is exponential backoff with full jitter.",
    ),
)

# -- Stage two --------------------------------------------------------------------------------------------------------


def while_open(report, spans):
    """Yield, for each outage, the spans that begin once the breaker has to be open, and the length of that period."""
    for start, end in report.scenario.outages:
        yield between(spans, start + 4, end), end - start - 4


def overlapping_probes(report):
    periods = while_open(report, report.attempts)
    return any(later.began < one.ended for probes, _ in periods for one, later in pairwise(probes))


def slow_rejection(report):
    sent = by_order(report)
    periods = while_open(report, report.payments)
    return any(one.seconds > 0.1 and one.order not in sent for payments, _ in periods for one in payments)


def altered(report):
    results = {payment.order: payment.result for payment in report.payments}
    return any(
        one.key != f"key of {one.order}"
        or (one.result in ("paid", "declined") and results[one.order] != one.result)
        for one in report.attempts
    )


BREAKER = stage(
    "breaker",
    (NOISY, REFUSED, RECURRING, SILENT),
    (
        wrong_result({"+ 2\n            raise": "+ 2\n            return None"}),
        rule(
            "altered",
            altered,
            (),
            "Your breaker dropped or changed an idempotency key, or a reply.",
            "Pass on both arguments, and return whatever the bank returns. A decline is a reply too.",
            {"self.bank.charge(order, key)": "self.bank.charge(order)"},
        ),
        rule(
            "too-sensitive",
            lambda report: len(by_order(report)) < 0.98 * len(report.payments),
            (NOISY,),
            "Your breaker opened although the bank was healthy, apart from a few errors.",
            "Count failures in a row, and start again after any reply. One or two failures prove nothing.",
            {"self.failures < 5": "self.failures < 1"},
        ),
        rule(
            "stays-closed",
            lambda report: any(
                len(sent) > 2 * seconds for sent, seconds in while_open(report, report.attempts)
            ),
            (REFUSED, RECURRING, SILENT),
            "During an outage, more than two calls a second reached the bank.",
            "Does the breaker open in time, and does a failed probe start a new pause?",
            {"time.monotonic() + 2": "time.monotonic()"},
        ),
        rule(
            "many-probes",
            overlapping_probes,
            (REFUSED, SILENT),
            "During an outage, several calls were in flight at the same time.",
            "While a probe awaits its reply, other calls arrive. Is it marked as in flight before you await it, and "
            "can only the probe itself clear that mark?",
            {"self.probing or ": "", "time.monotonic() + 2": "time.monotonic() + 4"},
        ),
        rule(
            "slow-rejection",
            slow_rejection,
            (REFUSED, SILENT),
            "Your open breaker kept customers waiting before it rejected them.",
            "An open breaker neither sleeps nor waits for a lock. It compares the time, and raises.",
            {
                'raise Unavailable("the breaker': 'await asyncio.sleep(1)\n            raise Unavailable("the breaker'
            },
        ),
        rule(
            "stays-open",
            lambda report: recovery(report) > 6,
            (REFUSED, RECURRING, SILENT),
            "The bank had been back for 6 s, and your breaker was still rejecting calls.",
            "Only a probe can find out that the bank is back. Is one sent after every pause? Is the pause short, "
            "even after a long outage or many of them?",
            {"        finally:\n            self.probing = False": "        finally:\n            pass"},
        ),
    ),
    id="breaker",
    title="A circuit breaker",
    defines="Breaker",
    praise="Your breaker ignores brief errors, fails fast in an outage, and closes again afterwards.",
    costs=lambda seen: {
        "Recovery time after an outage (s)": recovery(seen.answers["report"]),
        "Calls that waited for a timeout": sum(
            one.result == "timed out" for one in seen.answers["report"].attempts
        ),
    },
    hints=(
        (
            "You need three things on self: the failures in a row, the time at which the pause ends, and whether "
            "a probe is in flight."
        ),
        "Decide first whether this call may pass. Then await the bank in a try block, and record the outcome.",
        "Five failures and a pause of 2 s work well. Set the probe flag before the await, and clear it in `finally`.",
    ),
)

# -- Stage three ------------------------------------------------------------------------------------------------------


def needless_rejections(report):
    return sum(at >= 10 for at in report.processed) < 0.99 * len(between(report.attempts, 10))


def late_rejections(report):
    unserved = [one for one in report.attempts if one.result != "paid"]
    return sum(one.seconds > 0.5 for one in unserved) > 0.1 * len(unserved)


def slowest_reply(report):
    return round(1000 * max(payment.seconds for payment in report.payments if payment.result == "paid"))


SHEDDING = stage(
    "shedder",
    (CALM, HICCUP, EAGER, SURGE),
    (
        wrong_result({'raise Unavailable("the queue is full")': "return None"}),
        rule(
            "expired",
            lambda report: report.expired,
            (CALM, HICCUP, EAGER, SURGE),
            "The ledger worked on a request whose caller had already timed out.",
            "A deadline can pass while the request waits. Check it when the request's turn comes.",
            {"time.monotonic() + 0.05 > request.deadline": "False"},
        ),
        rule(
            "needless",
            needless_rejections,
            (CALM,),
            "The bank had capacity to spare, but more than 1% of requests were rejected.",
            "Random arrivals come in bursts, so allow a queue. If you count requests, does the count also go down "
            "after an exception? Deadlines are in time.monotonic(), not time.time().",
            {"self.admitted >= 12": "self.admitted >= 2"},
        ),
        rule(
            "no-recovery",
            lambda report: recovery(report) > 3,
            (EAGER,),
            "Payments were still failing 3 s after the stall.",
            "A request needs 50 ms, so it is already too late shortly before its deadline. And is your queue bounded?",
            {"self.admitted >= 12": "False", " + 0.05 > request": " > request"},
        ),
        rule(
            "low-goodput",
            lambda report: mean(report.per_second()["goodput"][2:]) < 18,
            (SURGE,),
            "Under overload, goodput was below 18 payments a second.",
            "Keep the ledger busy, but only with requests that it can finish before their deadlines.",
            {
                'raise Unavailable("the queue is full")': "self.rest = time.monotonic() + 1.2\n"
                "        if time.monotonic() < getattr(self, 'rest', 0):\n            raise Unavailable()"
            },
        ),
        rule(
            "late-rejection",
            late_rejections,
            (SURGE,),
            "Under overload, requests waited for more than half a second, only to fail.",
            "You can tell on arrival that a request has no chance. How many can the ledger serve in one second?",
            {"self.admitted >= 12": "False"},
        ),
    ),
    id="shedding",
    title="Load shedding",
    defines="Shedder",
    praise="Your bank wastes no work, rejects early under overload, and recovers even with eager clients.",
    costs=lambda seen: {
        "Slowest payment under overload (ms)": slowest_reply(seen.answers["report"]),
        "Failed payments": len(seen.answers["report"].failed()),
    },
    hints=(
        "There are two moments at which to reject a request: when it arrives, and when its turn comes.",
        "On arrival, reject it if too many are waiting. At its turn, reject it if less than 50 ms remain.",
        (
            "Count the admitted requests: add one before `async with self.lock:`, and subtract one in `finally`. "
            "A dozen are 0.6 s of work."
        ),
    ),
)

CHART = ChartQuestion(
    id="most",
    question="With the worked solutions and a stall of 4 s, which single defence loses the most payments?",
    choices={
        "budget": "The retry budget.",
        "breaker": "The circuit breaker.",
        "shedding": "The shedder.",
    },
    right="budget",
    why="A budget still sends every first attempt, so a backlog builds up and has to drain. The breaker stops sending, "
    "and the shedder drops what is stale, so both leave the bank free soon after the stall.",
)

QUESTIONS = (JITTER, TIMEOUT, STALL, BUDGET, BREAKER, SHEDDING, CHART)
