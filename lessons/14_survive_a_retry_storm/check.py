"""The questions of lesson 14. Each rule reads the report of one scenario; a solution passes if it breaks none."""

from collections import defaultdict
from dataclasses import replace
from functools import partial
from itertools import pairwise
from math import inf
from statistics import mean, pstdev

from storm_report import Finding, attempts_of, traces

from superlearner.teaching import ChartQuestion, Exercise, Mismatch, Mistake, Prediction, Recall
from superlearner.teaching.retry_storm import PATIENCE, Scenario, shop
from superlearner.teaching.seeds import combined, seeded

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
#: State that a breaker carries over between outages accumulates. The lengths vary, so no pause fits them all.
RECURRING = scenario_of(seconds=365, outages=tuple((5 + 30 * n, 15 + 30 * n + n * 7 % 5) for n in range(12)))
#: Every reply is a decline, so only a breaker that treats a decline as a success closes again.
DECLINED = scenario_of(seconds=20, outages=((2, 8),), declines=1)
SILENT = scenario_of(seconds=70, outages=((5, 25), (40, 57)), silent=True)

NORMAL_LOAD = scenario_of(seconds=70, stall=(2, 5), errors=0.05)
EAGER = scenario_of(seconds=20, stall=(5, 9), tries=4)
#: The stall is so short that some queued requests only just miss their deadlines.
HICCUP = scenario_of(seconds=6, rate=40, stall=(2, 2.7))
SURGE = scenario_of(seconds=20, rate=40)


def client_scenarios():
    """Yield combinations of a busy or a quiet shop, a fault, errors, declined cards and orders that always fail."""
    faults = ("none", "refused", "silent", "stall")
    for case in combined(
        1, rate=(12, 0.2), fault=faults, errors=(0, 0.05), declines=(0, 0.4), hopeless=(0, 5)
    ):
        fault = case.pop("fault")
        scale = 1 if case["rate"] > 1 else 8
        outages = ((3 * scale, 10 * scale),) if fault in ("refused", "silent") else ()
        stall = (3 * scale, 3 * scale + 4) if fault == "stall" else (0, 0)
        yield scenario_of(seconds=14 * scale, outages=outages, silent=fault == "silent", stall=stall, **case)


def breaker_scenarios():
    """Yield combinations of short or long outages of either kind, errors and declined cards."""
    patterns = (((2, 4), (16, 17.5), (30, 33)), ((2, 13), (25, 34)))
    cases = combined(2, outages=patterns, silent=(False, True), declines=(0, 0.9), errors=(0, 0.05))
    # Cases without errors come first: only they can diagnose a breaker that stays open.
    for number, case in enumerate(sorted(cases, key=lambda case: case["errors"])):
        yield Scenario(seconds=50, seed=seeded(10 + number), **case)


def shedder_scenarios():
    """Yield combinations of a stall, overload, eager clients, errors and declined cards."""
    stalls = ((1, 1.85), (1, 4))
    for case in combined(3, stall=stalls, rate=(12, 25), tries=(1, 4), errors=(0, 0.05), declines=(0, 0.4)):
        yield scenario_of(seconds=case["stall"][1] + 5, **case)


def simpler(steps):
    """Yield a scenario with fewer conditions, fewer outages, or a shorter duration."""
    [scenario] = steps
    absent = {
        "errors": 0,
        "declines": 0,
        "hopeless": 0,
        "stubborn": 0,
        "stall": (0, 0),
        "outages": (),
        "tries": 1,
    }
    present = [name for name, value in absent.items() if getattr(scenario, name) != value]
    if len(present) > 1:
        yield from ((replace(scenario, **{name: absent[name]}),) for name in present)
    outages = scenario.outages
    for count in sorted({1, len(outages) // 2, len(outages) - 1}):
        if 0 < count < len(outages):
            yield (replace(scenario, outages=outages[:count], seconds=outages[count][0]),)
    half = scenario.seconds // 2
    recovered = [end + 8 for _, end in (scenario.stall, *outages) if end]
    if not scenario.stubborn and half >= max([5, *recovered]):
        yield (replace(scenario, seconds=half),)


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


def only(scenario, *conditions):
    """Return whether a scenario has a busy shop and no conditions other than these."""
    others = {"errors", "declines", "hopeless", "stubborn", "outages"} - set(conditions)
    stalls = scenario.stall[1] and "stall" not in conditions
    return scenario.rate >= 12 and not stalls and not any(getattr(scenario, name) for name in others)


# -- Measurements -----------------------------------------------------------------------------------------------------


def between(spans, start, end=inf):
    return [span for span in spans if start <= span.began < end]


def by_order(report):
    attempts = defaultdict(list)
    for attempt in report.attempts:
        attempts[attempt.order].append(attempt)
    return attempts


def late_failures(report):
    """Yield the payments that failed although they began after a fault, each with the end of that fault."""
    faults = report.scenario.outages or [report.scenario.stall]
    next_starts = [start for start, _ in faults[1:]] + [inf]
    for (_, end), until in zip(faults, next_starts, strict=True):
        yield from ((payment, end) for payment in between(report.failed(), end, until))


def recovery(report):
    """Return the longest time from the end of a fault until the start of a payment that still failed."""
    return max((payment.began - end for payment, end in late_failures(report)), default=0)


def not_recovered(report, seconds):
    late = [(payment, end) for payment, end in late_failures(report) if payment.began - end > seconds]
    if not late:
        return None
    first, end = late[0]
    late = [payment for payment, other in late if other == end]
    return Finding(
        f"no failed payments after {end + seconds:g} s (the fault ended at {end:g} s)",
        f"{len(late)} failed, the last at {late[-1].began:.1f} s",
        (first.began, late[-1].began),
    )


def unsupported_result(report):
    """Find a payment that ended with anything but the ledger's decision or `Unavailable`."""
    possible = {"paid": report.charges, "declined": report.declined}
    for payment in report.payments:
        if payment.result in ("failed", "pending") or payment.order in possible.get(payment.result, ()):
            continue
        did = "charged" if payment.order in report.charges else "did not charge"
        expected = f"the bank's own reply for {payment.order}, or Unavailable"
        observed = f"the result was {payment.result}, and the bank {did} this order"
        keys = {one.key for one in by_order(report)[payment.order]} - {None}
        same_key = [one for one in report.attempts if one.key in keys and one.order != payment.order]
        if same_key:
            observed += f". {same_key[0].order} was sent with the same key, {same_key[0].key!r}"
        return attempts_of(payment, expected, observed)
    return None


def payment_of(report, order):
    return next(payment for payment in report.payments if payment.order == order)


def waits(report, retry):
    """Return the waits before the first or second retry."""
    histories = by_order(report).values()
    return [each[retry].began - each[retry - 1].ended for each in histories if len(each) > retry]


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


# -- Stage one --------------------------------------------------------------------------------------------------------


def double_charge(report):
    for order, count in report.charges.items():
        if count > 1:
            return attempts_of(payment_of(report, order), f"one charge for {order}", f"{count} charges")
    return None


def retried_decline(report):
    for order, each in by_order(report).items():
        if any(one.result == "declined" for one in each[:-1]):
            return attempts_of(
                payment_of(report, order), f"no attempt for {order} after 'declined'", f"{len(each)} attempts"
            )
    return None


def too_slow(report):
    if report.scenario == SMOKE:
        return None
    for payment in report.payments:
        if payment.seconds > PATIENCE:
            if payment.seconds < inf:
                took = f"it took {payment.seconds:.1f} s"
            else:
                took = "it was still pending at the end of the run"
            observed = f"{took}. Attempts: {len(by_order(report)[payment.order])}"
            return attempts_of(payment, f"{payment.order} finishes within {PATIENCE:g} s", observed)
    return None


def unmasked(report):
    scenario = report.scenario
    settled = max((end + 20 for _, end in scenario.outages), default=0)
    failed = len(between(report.failed(), settled))
    payments = len(between(report.payments, settled))
    allowed = 0.02 * payments
    if not only(scenario, "errors", "declines", "outages") or payments < 400 or failed <= allowed:
        return None
    expected = f"at most {int(allowed)} of the {payments} payments after {settled:g} s fail"
    return Finding(expected, f"{failed} failed", (settled, scenario.seconds))


def one_retry(report):
    if report.scenario != STUBBORN:
        return None
    failed = report.failed()
    orders = len(report.payments) // STUBBORN.stubborn
    if len(failed) <= 0.1 * orders:
        return None
    expected = f"the {orders} orders that fail twice are paid on their third attempt"
    return attempts_of(failed[-1], expected, f"{len(failed)} payments failed")


def retried_twice(report):
    return payment_of(report, next(order for order, each in by_order(report).items() if len(each) > 2))


def no_backoff(report):
    if report.scenario != STUBBORN or not waits(report, 2):
        return None
    first, second = (1000 * mean(waits(report, retry)) for retry in (1, 2))
    if first >= 18 and second >= 1.3 * first:
        return None
    expected = "on average, at least 20 ms before the first retry, and about twice that before the second"
    return attempts_of(retried_twice(report), expected, f"{first:.0f} ms, and then {second:.0f} ms")


def no_jitter(report):
    if report.scenario != STUBBORN or not waits(report, 2):
        return None
    first = waits(report, 1)
    if pstdev(first) >= 0.04 * mean(first):
        return None
    observed = f"all {len(first)} were between {1000 * min(first):.0f} ms and {1000 * max(first):.0f} ms"
    return attempts_of(retried_twice(report), "the waits before a first retry vary by ±10% or more", observed)


def over_budget(report):
    for start, end in report.scenario.outages:
        payments = between(report.payments, start, end)
        attempts = between(report.attempts, start, end)
        retries = len(attempts) - len({one.order for one in attempts})
        most = 20 + len(payments) // 5
        if retries > most:
            expected = (
                f"at most {most} retries for the {len(payments)} payments from {start:g} s to {end:g} s"
            )
            return Finding(expected, f"{retries} retries", (start, end))
    return None


def no_recovery(report):
    _, stall_ends = report.scenario.stall
    if not stall_ends or not only(report.scenario, "stall", "declines"):
        return None
    return not_recovered(report, 15)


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
            "Rare errors should be retried. Does your budget refill after an outage has emptied it?",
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

# -- Stage two --------------------------------------------------------------------------------------------------------


def while_open(report, spans):
    """Yield, for each long outage, the spans that begin once the breaker has to be open, and that period."""
    for start, end in report.scenario.outages:
        if end - start >= 8:
            yield between(spans, start + 4, end), (start + 4, end)


def altered(report):
    payments = {payment.order: payment for payment in report.payments}
    for one in report.attempts:
        payment = payments[one.order]
        if one.key != payment.key:
            return attempts_of(
                payment, f"the bank receives {one.order} with the key {payment.key!r}", f"the key {one.key!r}"
            )
        if one.result in ("paid", "declined") and payment.result != one.result:
            return attempts_of(
                payment, f"the result of {one.order} is {one.result}", f"it was {payment.result}"
            )
    return None


def too_sensitive(report):
    """Find rejections after the last outage, unless three errors happened to occur in a row there."""
    start = max((end for _, end in report.scenario.outages), default=0)
    if start:  # a probe may hit a random error too
        replies = (one.began for one in between(report.attempts, start) if one.result in ("paid", "declined"))
        start = max(start + 6, next(replies, inf) + 3)
        failures = [one.result == "failed" for one in between(report.attempts, start - 3)]
        three_in_a_row = any(all(failures[n : n + 3]) for n in range(len(failures) - 2))
        if not report.scenario.errors or three_in_a_row:
            return None
    payments = between(report.payments, start)
    sent = by_order(report)
    rejected = [one for one in payments if one.order not in sent]
    if len(payments) < 100 or len(rejected) <= 0.02 * len(payments):
        return None
    expected = (
        f"at most {int(0.02 * len(payments))} of the {len(payments)} calls after {start:.0f} s are rejected"
    )
    at = rejected[0].began
    return Finding(
        expected,
        f"{len(rejected)} were rejected, the first at {at:.2f} s",
        (at, rejected[-1].began),
        calls_until=at,
    )


def stays_closed(report):
    for sent, (start, end) in while_open(report, report.attempts):
        most = int(2 * (end - start))
        if len(sent) > most:
            expected = f"at most {most} calls reach the bank from {start:g} s to {end:g} s"
            return Finding(
                expected, f"{len(sent)} calls reached it", (start, end), calls_until=sent[most].began
            )
    return None


def overlapping_probes(report):
    for probes, _ in while_open(report, report.attempts):
        for one, later in pairwise(probes):
            if later.began < one.ended:
                expected = f"no other call while {one.order} is in flight, from {one.began:.2f} s to {one.ended:.2f} s"
                observed = f"{later.order} was sent at {later.began:.2f} s"
                return Finding(expected, observed, (one.began, later.ended), calls_until=later.began)
    return None


def slow_rejection(report):
    sent = by_order(report)
    for payments, _ in while_open(report, report.payments):
        for one in payments:
            if one.seconds > 0.1 and one.order not in sent:
                return attempts_of(
                    one, f"{one.order} is rejected within 0.1 s", f"it waited for {one.seconds:.2f} s"
                )
    return None


def stays_open(report):
    if not report.scenario.outages or report.scenario.errors:
        return None
    found = not_recovered(report, 6)
    return replace(found, calls_until=found.during[1]) if found else None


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
            "Your breaker opened although the bank was healthy, apart from a few errors.",
            "Count consecutive failures, and reset the count after any reply. One or two failures prove nothing.",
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

# -- Stage three ------------------------------------------------------------------------------------------------------


def expired(report):
    if report.scenario == SMOKE or not report.expired:
        return None
    first = report.expired[0]
    expected = f"the ledger does not start {first.order} after its deadline at {first.began:.3f} s"
    observed = f"it started at {first.ended:.3f} s. Requests started too late: {len(report.expired)}"
    found = attempts_of(payment_of(report, first.order), expected, observed)
    row = (first.ended, "✕", f"the ledger starts {first.order}, which you forwarded")
    return replace(found, afterwards=(row,))


def needless_rejections(report):
    scenario = report.scenario
    reached = sum(at >= 10 for at in report.processed)
    sent = len(between(report.attempts, 10))
    if (scenario.rate, scenario.tries) != (12, 1) or sent < 600 or reached >= 0.99 * sent:
        return None
    expected = f"at least 99% of the {sent} requests after 10 s reach the ledger"
    return Finding(expected, f"{reached} reached it ({reached / sent:.1%})", (10, scenario.seconds))


def slow_recovery(report):
    scenario = report.scenario
    if (scenario.rate, scenario.tries) != (12, 4) or not only(scenario, "stall", "declines"):
        return None
    return not_recovered(report, 3)


def low_goodput(report):
    if report.scenario != SURGE:
        return None
    goodput = mean(report.per_second()["goodput"][2:])
    if goodput >= 18:
        return None
    return Finding("at least 18 payments per second", f"{goodput:.1f} per second", (2, SURGE.seconds))


def late_rejections(report):
    unserved = [one for one in report.attempts if one.result != "paid"]
    late = [one for one in unserved if one.seconds > 0.5]
    if report.scenario != SURGE or len(late) <= 0.1 * len(unserved):
        return None
    expected = (
        f"at most {len(unserved) // 10} of the {len(unserved)} unserved requests wait for more than 0.5 s"
    )
    observed = f"{len(late)} waited longer, {mean(one.seconds for one in late):.2f} s on average"
    return Finding(expected, observed, (late[0].began, late[-1].began))


def slowest_reply(report):
    return round(1000 * max(payment.seconds for payment in report.payments if payment.result == "paid"))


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
            "A deadline can pass while the request is queued. At which point do you compare it with the clock?",
            {"time.monotonic() + self.SERVICE_TIME > request.deadline": "False"},
        ),
        rule(
            "needless",
            needless_rejections,
            "At twelve requests per second, at least 99% reach the ledger, even after errors and a stall.",
            "The bank had capacity to spare, but more than 1% of requests were rejected.",
            "Random arrivals come in bursts, so allow a queue. If you count requests, does the count also go down "
            "after an exception? Deadlines use time.monotonic(), not time.time().",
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
