"""The questions of lesson 14. Each rule reads the report of one scenario; a solution passes if it breaks none."""

from storm_figures import backlogs, overload, probes
from storm_report import traces
from storm_rules import (
    altered,
    double_charge,
    expired,
    late_rejections,
    low_goodput,
    needless_rejections,
    no_backoff,
    no_jitter,
    no_recovery,
    one_retry,
    over_budget,
    overlapping_probes,
    recovery,
    retried_decline,
    slow_recovery,
    slow_rejection,
    slowest_reply,
    stays_closed,
    stays_open,
    too_sensitive,
    too_slow,
    unmasked,
    unsupported_result,
)
from storm_scenarios import (
    BLIPS,
    DECLINED,
    EAGER,
    HICCUP,
    LATE_OUTAGE,
    NOISY,
    NORMAL_LOAD,
    RECURRING,
    REFUSED,
    SILENT,
    SMOKE,
    STALLED,
    STUBBORN,
    SURGE,
    breaker_scenarios,
    client_scenarios,
    shedder_scenarios,
    simpler,
)

from superlearner.teaching import ChartQuestion, Exercise, Figure, Mismatch, Mistake, Prediction, Recall
from superlearner.teaching.content.retry_storm import PATIENCE, shop

JITTER = Recall(
    id="jitter",
    question="Lesson 5: many clients lose their connections at the same moment. What keeps their retries apart?",
    choices={"backoff": "Longer waits.", "jitter": "Random waits.", "limit": "A retry limit."},
    right="jitter",
    why="If all clients wait equally long, they retry in lockstep, however long the wait. Jitter spreads them out.",
)
TIMEOUT = Recall(
    id="timeout",
    question="Lesson 6: a request to buy a seat gets no reply. What does the caller know?",
    choices={"not": "The seat was not sold.", "sold": "The seat was sold.", "either": "Either may be true."},
    right="either",
    why="Either the request or its reply may have been lost. That is why a retry needs a request id.",
)


def final_goodput(seen):
    """Return the choice that the last measured goodput is near: 0, 12 or 20 payments per second."""
    asked = [call for call in seen.calls if call.argument == "goodput" and call.outcome == "ok"]
    if not asked:
        return None
    rate = asked[-1].value
    if rate < 4:
        choice = "zero"
    elif rate < 17:
        choice = "normal"
    else:
        choice = "full"
    return choice, asked[-1:]


STALL = Prediction(
    id="stall",
    question="What is the goodput eight seconds after the stall has ended?",
    choices={
        "normal": "About 12 per second, as before.",
        "full": "About 20 per second, to catch up.",
        "zero": "About 0, as during the stall.",
    },
    happened=final_goodput,
    why="The bank is busy with requests whose callers have already timed out.",
    process="shop",
    repaired=("normal", "full"),
)


def script(role):
    """Return a script that runs a scenario with the learner's class as the client, breaker or shedder."""

    def run(trial, steps):
        trial.start(shop(*steps, **{role: trial.given}))
        trial.call("shop", "run", "report", timeout=steps[0].seconds + PATIENCE + 10)

    return run


def rule(id, broken, requirement, message, hint, example):
    """Return a mistake with its rule: `broken(report)` returns a `Finding` if the rule applies and is broken."""
    mistake = Mistake(id, lambda seen: () if broken(seen.answers["report"]) else None, message, hint, example)
    return mistake, broken, requirement


def stage(role, scenarios, rules, **options):
    def findings(seen):
        """Yield each broken requirement, with its `Finding`."""
        for _, broken, requirement in rules:
            if found := broken(seen.answers["report"]):
                yield requirement, found

    def mismatches(seen):
        return (Mismatch(text, found.expected, found.observed) for text, found in findings(seen))

    def traces_of(seen):
        first = next((found for _, found in findings(seen)), None)
        return traces(seen.answers["report"], first, real=seen.run.real)

    return Exercise(
        script=script(role),
        schedule=(SMOKE,),
        schedules={number: (scenario,) for number, scenario in enumerate(scenarios, 1)},
        simpler=simpler,
        mistakes=tuple(mistake for mistake, *_ in rules),
        passed=lambda seen: None if any(findings(seen)) else (),
        mismatches=mismatches,
        traces=traces_of,
        **options,
    )


def wrong_result(example):
    return rule(
        "wrong-result",
        unsupported_result,
        "A payment returns the bank's reply, or raises Unavailable.",
        "The result of a payment does not match the bank's records.",
        "Every code path must return the bank's reply or raise Unavailable. Does one return None or a made-up value? "
        "Do two orders share a key?",
        example,
    )


BUDGET = stage(
    "client",
    (LATE_OUTAGE, BLIPS, STUBBORN, *client_scenarios(), STALLED),
    (
        wrong_result({"                    raise\n": "                    return None\n"}),
        rule(
            "double-charge",
            double_charge,
            "No order is charged twice.",
            "An order was charged twice.",
            "The card may have been charged even though the attempt failed. How can the bank recognise a retry?",
            {"key=order": "key=random.random()"},
        ),
        rule(
            "retries-decline",
            retried_decline,
            "A decline is final.",
            "Your client retried a payment that the bank had declined.",
            "A decline is a reply, not an error. Retrying it only adds load.",
            {
                "return await self.bank.charge(order, key=order)": (
                    "reply = await self.bank.charge(order, key=order)\n"
                    "                if reply == 'paid' or attempt == 3:\n                    return reply"
                )
            },
        ),
        rule(
            "too-slow",
            too_slow,
            f"Every payment finishes within {PATIENCE:g} s.",
            f"A customer waited for more than {PATIENCE:g} s.",
            "Limit each payment's attempts and its backoff. If no token is left, give up instead of waiting for one.",
            {"FIRST_BACKOFF = 0.2": "FIRST_BACKOFF = 20"},
        ),
        rule(
            "unmasked",
            unmasked,
            "When 5% of requests fail, at least 98% of payments get a reply, even 20 s after an outage.",
            "Only 5% of requests failed, but more than 2% of payments did.",
            "Rare errors should be retried. Does a failed attempt lead to another one, and does your budget refill "
            "after an outage has emptied it?",
            {"self.tokens + self.TOKENS_PER_PAYMENT": "self.tokens"},
        ),
        rule(
            "one-retry",
            one_retry,
            "When one order in 50 fails twice, its third attempt gets through.",
            "Orders that failed twice did not get a third attempt, although failures were rare.",
            "Allow each payment at least three attempts, and make the bucket large enough for them.",
            {"MAX_ATTEMPTS = 4": "MAX_ATTEMPTS = 2"},
        ),
        rule(
            "no-backoff",
            no_backoff,
            "The wait before the first retry averages at least 20 ms, and the next wait is about twice as long.",
            "Your client retries too soon, or its backoff does not grow.",
            "Do you await asyncio.sleep before each retry? Does the wait depend on the number of attempts so far?",
            {" * 2**attempt": ""},
        ),
        rule(
            "no-jitter",
            no_jitter,
            "The waits between attempts vary at random.",
            "Your backoff has too little jitter, so payments that fail together also retry together.",
            "Draw each wait at random, for example with random.uniform.",
            {"random.uniform(0, backoff)": "backoff"},
        ),
        rule(
            "over-budget",
            over_budget,
            "In an outage, there are at most 20 retries plus one for every five payments.",
            "In an outage, your client sent more retries than the budget allows.",
            "All payments must share one budget. Without a cap, tokens pile up while the bank is healthy. Take "
            "a token for every retry, before you wait. Only new payments may add tokens, not the passage of time.",
            {"min(self.tokens + self.TOKENS_PER_PAYMENT, self.MAX_TOKENS)": "self.tokens + 0.1"},
        ),
        rule(
            "no-recovery",
            no_recovery,
            "Payments that begin 15 s or more after a four-second stall all succeed.",
            "Payments were still failing 15 s after the stall.",
            "The bank has spare capacity for only 8 requests per second. Does your client retry more than that, or "
            "keep rejecting payments after the bank has recovered?",
            {
                "        self.tokens = min(": "        if self.tokens < 1 and time.monotonic() - self.slow < 20:\n"
                "            raise Unavailable()\n        began = time.monotonic()\n        self.tokens = min(",
                "self.tokens = self.MAX_TOKENS\n": "self.tokens = self.MAX_TOKENS\n        self.slow = -100\n",
                "                if attempt == ": "                if time.monotonic() - began > 3:\n"
                "                    self.slow = time.monotonic()\n"
                "                    self.tokens = -9\n"
                "                if attempt == ",
            },
        ),
    ),
    id="budget",
    title="Backoff, jitter and a retry budget",
    defines="Retrier",
    likely=(10, 5),
    praise="Your client masks brief errors, charges no one twice, and lets the bank recover from a stall.",
    costs=lambda seen: {
        "Recovery time after the stall (s)": recovery(seen.answers["report"]),
        "Failed payments": len(seen.answers["report"].failed()),
    },
    hints=(
        "Start from EagerClient, and add a wait before each retry. The chart shows that backoff is not enough.",
        "Keep the tokens on self. Add 0.1 at the start of pay, up to 10. Before each retry, take one or give up.",
        "`await asyncio.sleep(random.uniform(0, 0.2 * 2**attempt))` is exponential backoff with full jitter.",
    ),
)


BREAKER = stage(
    "breaker",
    (NOISY, REFUSED, RECURRING, *breaker_scenarios(), DECLINED, SILENT),
    (
        wrong_result({"self.PAUSE\n            raise": "self.PAUSE\n            return None"}),
        rule(
            "altered",
            altered,
            "Orders, keys and replies pass through unchanged.",
            "Your breaker dropped or changed an idempotency key, or a reply.",
            "Pass on both arguments, and return whatever the bank returns. A decline is a reply too.",
            {"self.bank.charge(order, key)": "self.bank.charge(order)"},
        ),
        rule(
            "too-sensitive",
            too_sensitive,
            "When 5% of requests fail and many cards are declined, at least 98% of calls reach the bank.",
            "Your breaker rejected calls although the bank was healthy, apart from a few errors.",
            "Does a closed breaker let every call through? Count consecutive failures, and reset the count after "
            "any reply. One or two failures prove nothing.",
            {"MAX_FAILURES = 5": "MAX_FAILURES = 1"},
        ),
        rule(
            "stays-closed",
            stays_closed,
            "From 4 s into an outage, at most two calls per second reach the bank on average.",
            "During an outage, more than two calls per second reached the bank.",
            "Does the breaker open in time, and does a failed probe start a new pause?",
            {"PAUSE = 2": "PAUSE = 0"},
        ),
        rule(
            "many-probes",
            overlapping_probes,
            "From 4 s into an outage, calls reach the bank one at a time.",
            "During an outage, several calls were in flight at the same time.",
            "While a probe awaits its reply, other calls arrive. Is it marked as in flight before you await it, and "
            "can only the probe itself clear that mark?",
            {"self.probing or ": "", "PAUSE = 2": "PAUSE = 4"},
        ),
        rule(
            "slow-rejection",
            slow_rejection,
            "An open breaker rejects calls within 0.1 s.",
            "Your open breaker kept customers waiting before it rejected them.",
            "An open breaker neither sleeps nor waits for a lock. It checks the clock and raises immediately.",
            {
                'raise Unavailable("the breaker': 'await asyncio.sleep(1)\n            raise Unavailable("the breaker'
            },
        ),
        rule(
            "stays-open",
            stays_open,
            "From 6 s after an outage, every call gets through.",
            "The bank had been back for 6 s, and your breaker was still rejecting calls.",
            "Only a probe can find out that the bank is back. Is one sent after every pause? Is the pause short, "
            "even after a long outage or many of them? A probe that is declined has succeeded.",
            {"        finally:\n            self.probing = False": "        finally:\n            pass"},
        ),
    ),
    id="breaker",
    title="A circuit breaker",
    defines="Breaker",
    likely=(6,),
    praise="Your breaker ignores brief errors, fails fast in an outage, and closes again afterwards.",
    costs=lambda seen: {
        "Recovery time after an outage (s)": recovery(seen.answers["report"]),
        "Calls that waited for a timeout": sum(
            one.result == "timed out" for one in seen.answers["report"].attempts
        ),
    },
    hints=(
        (
            "Keep three things on self: the number of consecutive failures, the time when the pause ends, and whether "
            "a probe is in flight."
        ),
        "Decide first whether this call may pass. Then await the bank in a try block, and record the outcome.",
        "Five failures and a pause of 2 s work well. Set the probe flag before the await, and clear it in `finally`.",
    ),
)


SHEDDING = stage(
    "shedder",
    (NORMAL_LOAD, HICCUP, EAGER, *shedder_scenarios(), SURGE),
    (
        wrong_result({'raise Unavailable("the queue is full")': "return None"}),
        rule(
            "expired",
            expired,
            "The ledger never starts a request whose deadline has passed.",
            "The ledger worked on a request whose caller had already timed out.",
            "A deadline can pass while the request is queued. Do you compare it with time.monotonic() after the "
            "wait, and reject the request if it is too late?",
            {"time.monotonic() + self.SERVICE_TIME > request.deadline": "False"},
        ),
        rule(
            "needless",
            needless_rejections,
            "At twelve requests per second, at least 99% reach the ledger, even after errors and a stall.",
            "The bank had capacity to spare, but more than 1% of requests were rejected.",
            "Which of your conditions rejects them? Random arrivals come in bursts, so allow a queue. If you count "
            "requests, does the count always go down again, even after an exception? Deadlines use "
            "time.monotonic(), not time.time().",
            {"MAX_ADMITTED = 12": "MAX_ADMITTED = 2"},
        ),
        rule(
            "no-recovery",
            slow_recovery,
            "With eager clients, payments that begin 3 s or more after a stall all succeed.",
            "Payments were still failing 3 s after the stall.",
            "A request takes 50 ms. Do you still forward one that has less time left? And is your queue bounded?",
            {"self.admitted >= self.MAX_ADMITTED": "False", " + self.SERVICE_TIME > request": " > request"},
        ),
        rule(
            "low-goodput",
            low_goodput,
            "At 40 customers per second, goodput is at least 18 payments per second.",
            "Under overload, goodput was below 18 payments per second.",
            "Keep the ledger busy, but only with requests that it can finish before their deadlines.",
            {
                'raise Unavailable("the queue is full")': "self.rest = time.monotonic() + 1.2\n"
                "        if time.monotonic() < getattr(self, 'rest', 0):\n            raise Unavailable()"
            },
        ),
        rule(
            "late-rejection",
            late_rejections,
            "Under overload, at least nine in ten unserved requests are rejected within half a second.",
            "Under overload, requests waited for more than half a second, only to fail.",
            "You can tell on arrival that a request has no chance. How many can the ledger serve in one second?",
            {"self.admitted >= self.MAX_ADMITTED": "False"},
        ),
    ),
    id="shedding",
    title="Load shedding",
    defines="Shedder",
    likely=(10,),
    praise="Your bank wastes no work, rejects early under overload, and recovers even with eager clients.",
    costs=lambda seen: {
        "Slowest payment under overload (ms)": slowest_reply(seen.answers["report"]),
        "Failed payments": len(seen.answers["report"].failed()),
    },
    hints=(
        "You can reject a request at two points: when it arrives, and when it reaches the front of the queue.",
        "On arrival, reject it if too many are waiting. At the front, reject it if it has less than 50 ms left.",
        (
            "Count the admitted requests: add one before `async with self.lock:`, and subtract one in `finally`. "
            "Twelve requests are 0.6 s of work."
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
    "and the shedder drops stale requests, so both free up the bank soon after the stall.",
)

QUESTIONS = (JITTER, TIMEOUT, STALL, BUDGET, BREAKER, SHEDDING, CHART)
FIGURES = (
    Figure("figures/14_backlog.svg", backlogs, of="budget"),
    Figure("figures/14_probes.svg", probes, of="breaker"),
    Figure("figures/14_overload.svg", overload, of="shedding"),
)
