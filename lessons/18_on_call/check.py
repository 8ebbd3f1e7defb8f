"""The questions of lesson 18."""

import asyncio
import json
import random
from contextlib import closing, nullcontext, suppress
from dataclasses import replace
from functools import partial
from textwrap import shorten
from typing import NamedTuple

import cloudpickle

from superlearner.arsenal import Operation, Registry
from superlearner.arsenal.errors import RemoteFailure
from superlearner.errors import CallTimeout, ReloadFailed, SuperlearnerError
from superlearner.otp import GenServer
from superlearner.teaching import ChartQuestion, Exercise, Mismatch, Mistake, Prediction, Recall
from superlearner.teaching.check import Raised, Trace
from superlearner.teaching.drills.halls import application
from superlearner.teaching.drills.incident import OPTIONS, PATIENCE, Incident
from superlearner.teaching.drills.rest import Api, open_api
from superlearner.teaching.grading.comparable import comparable, short
from superlearner.teaching.grading.learner_traceback import blank_line, line_of_error
from superlearner.teaching.grading.recorder import local_names
from superlearner.teaching.grading.trial import CheckAborted, timed_out
from superlearner.teaching.housekeeping.required_nodes import NODES, restore_nodes
from superlearner.teaching.seeds import combined, seeded

DRAIN = Recall(
    id="drain",
    question="Lesson 9: a node is drained. What happens to a call that arrives while its sandbox is migrating?",
    choices={
        "fails": "It fails, and must be retried.",
        "waits": "It waits for the new instance.",
        "old": "The old instance handles it.",
    },
    right="waits",
    why="Calls are queued until the state has arrived.",
)
RERUN = Recall(
    id="rerun",
    question="Lesson 17: what makes it safe to run an action a second time?",
    choices={
        "durable": "Its effect is durable.",
        "idempotent": "Its effect is idempotent.",
        "ordered": "Its effect is strictly ordered.",
    },
    right="idempotent",
    why="Repeating an idempotent action changes nothing.",
)
CAUSE = ChartQuestion(
    id="cause",
    question="Use the charts, the alerts and the events. Which node should be taken out of service?",
    choices={node: f"Node {node}." for node in NODES},
    right="beta",
    why="Both halls on beta fail with an I/O error. The hall with the most restarts has a healthy neighbour, so its "
    "node works.",
)


def halls_of(calls):
    return {call.subject.partition("/")[0] for call in calls}


def after_restart(seen):
    restarts = seen.of("operation_called", "restart_sandbox")
    if not restarts:
        return None
    before = [call for call in seen.calls if call.invoked < restarts[0].at]
    after = [call for call in seen.calls if call.invoked > restarts[0].at]
    failed_before = [call for call in before if call.outcome != "ok"]
    failed_after = [call for call in after if call.outcome != "ok"]
    if not failed_before or not after:
        return None
    if halls_of(failed_after) >= halls_of(failed_before):
        choice = "same"
    elif failed_after:
        choice = "fewer"
    else:
        choice = "none"
    return choice, [failed_before[-1], restarts[-1], (failed_after or after)[-1]]


RESTART = Prediction(
    id="restart",
    question="All six halls are restarted from their checkpoints. Which of them fail in the next round?",
    choices={
        "none": "None of them, at least for a while.",
        "fewer": "Only some of those that failed before.",
        "same": "Every one of those that failed before.",
    },
    happened=after_restart,
    why="They run the same code on the same nodes, and get the same kinds of order.",
)


#: The most bytes of a response that a trace shows.
LONGEST_SHOWN = 150


def problem(*names):
    """Find one of these problems."""
    return lambda seen: seen.answers["mismatch"].evidence if seen.answers.get("problem") in names else None


def no_problem(seen):
    return None if "problem" in seen.answers else []


def mismatch(seen):
    return [seen.answers["mismatch"]]


def note_first_problem(trial, problems):
    """Record the first of `problems`, which are pairs of a name and a `Mismatch`."""
    for name, found in problems:
        trial.answers |= {"problem": name, "mismatch": found}
        return


def listed(names):
    return ", ".join(sorted(map(str, names))) or "none"


class Requests:
    """Records the REST requests of a run, for the trace and for the replay."""

    def __init__(self, trial, caller):
        self.trial = trial
        self.caller = caller
        self.calls = []
        self.rows = trial.answers["rows"] = []

    def note(self, text, at=None, mark="·"):
        self.rows.append((at or self.trial.now(), mark, local_names(text, self.trial.sandbox().id)))

    def send(self, send, method, path, body, access):
        began = self.trial.now()
        reply = "no response"
        request = f"{method} {path}"
        if body not in (None, b"{}"):
            request += f" {body.decode()}"
        if access != "admin":
            request += f" with {access} access"
        try:
            response = send(method, path, body, access)
            if method == "GET" or len(response) > LONGEST_SHOWN:
                reply = "200"
            else:
                reply = f"200 {json.loads(response or b'null')}"
        except RemoteFailure as error:
            reply = f"{error.status} {shorten(str(error), 110)}"
            raise
        finally:
            self.calls.append(self.trial.show_call(self.caller, "API", request, reply, began))
            self.note(f"{request} → {reply}", began, "→")
        return response


def requests_made(heading, first, last):
    """Return the `traces` of an exercise: for a failure, so many of the first and of the last requests."""

    def traces(seen):
        decisive = [call.invoked for call in getattr(seen.answers.get("mismatch"), "evidence", ())]
        rows = [
            (at - seen.began, "✕" if mark == "→" and at in decisive else mark, text)
            for at, mark, text in seen.answers["rows"]
        ]
        if len(rows) > first + last + 1:
            rows[first:-last] = [(None, "", f"({len(rows) - first - last} requests omitted)")]
        title = f"{heading} ({'real' if seen.run.real else 'simulated'})"
        return [Trace(title, rows)] if "problem" in seen.answers or seen.aborted else []

    return traces


# -- Stage 1 ---------------------------------------------------------------------------------------------

BUDGET = 40
MAX_REQUESTS = 100


class Rehearsal(NamedTuple):
    seed: int
    printer: bool
    popular: int
    #: Where another team's sandbox flaps: ``"beside the bug"`` or ``"elsewhere"``. None: there are no other teams.
    others: str | None
    #: Whether all halls have been restarted, as they have when the notebook runs the runbook on its own incident.
    restarted: bool = True

    def __str__(self):
        node = "one node is broken" if self.printer else "no node is broken"
        return f"{node}, and the bug affects {self.popular} of the halls"


def rehearsals():
    """Return combinations of the two causes and of the other teams. The costs are measured in the last."""
    cases = combined(0, printer=(True, False), popular=(0, 1, 2), others=("beside the bug", "elsewhere"))
    first, last, *others = sorted(cases, key=lambda case: (not case["printer"], -case["popular"]))
    return {number: (Rehearsal(number, **case),) for number, case in enumerate([first, *others, last], 1)}


def smaller_incident(steps):
    [rehearsal] = steps
    if rehearsal.others:
        yield (rehearsal._replace(others=None),)
    if rehearsal.restarted:
        yield (rehearsal._replace(restarted=False),)
    if rehearsal.popular > 1:
        yield (rehearsal._replace(popular=1),)


def other_teams(trial, shop, where):
    """Start a healthy sandbox on every node, and a flapping one where a hall works; return the flapping one's id."""
    for node in NODES:
        trial.start(application(), f"reports-{node}", node=node, **OPTIONS)
    buggy = {trial.cluster.sandbox(hall).info().node for hall in shop.popular}
    working = [node for node in NODES if node != shop.broken_node]
    node = max(working, key=lambda node: (node in buggy) == (where == "beside the bug"))
    search = trial.start(application(), "search", node=node, **OPTIONS)
    for _ in range(10):
        with suppress(SuperlearnerError):
            search.call("Hall", ("buy", "a crawler"))
        trial.cluster.sleep(0.2)
    return search.id


def describe_sandbox(box, shop, alerting):
    text = box.id
    if box.id not in shop.halls:
        text += " (another team's)"
    if box.id in alerting:
        text += f" (alert; {box.restarts} restarts)"
    return text


def rehearse(trial, rehearsals):
    for rehearsal in rehearsals:  # none on the real cluster
        cluster = trial.cluster
        requests = Requests(trial, "your runbook")
        shop = Incident(
            trial.start, seeded(rehearsal.seed), printer=rehearsal.printer, popular=rehearsal.popular
        )
        foreign = other_teams(trial, shop, rehearsal.others) if rehearsal.others else None
        if rehearsal.restarted:
            requests.note("A colleague restarts all six halls")
            for hall in shop.halls:
                cluster.sandbox(hall).restart()
        shop.wait_for_page(pause=0.1)
        paged = shop.failed
        before = {box.id: box for box in cluster.sandboxes()}
        alerting = {alert.sandbox for alert in cluster.alerts("firing")}
        for node in NODES:
            hosted = [
                describe_sandbox(box, shop, alerting) for _, box in sorted(before.items()) if box.node == node
            ]
            where = f"On {node}, which is broken" if node == shop.broken_node else f"On {node}"
            requests.note(f"{where}: {', '.join(hosted)}")
        result = run_runbook(trial, busy_api(cluster, shop, requests), list(shop.halls))
        requests.note(f"Your runbook returns {result!r}")
        trial.answers |= {"lost": shop.failed - paged, "requests": len(requests.calls)}
        note_first_problem(trial, damage(trial, shop, requests.calls, before, foreign, result))


def damage(trial, shop, calls, before, foreign, result):
    """Yield the problems that a runbook left behind. `before` holds the sandboxes at the time of the page."""
    cluster = trial.cluster
    broken = shop.broken_node

    def request(*words):
        """Return the last write request that contains one of these words, or else the last request."""
        if not calls:
            return [trial.show_call("your runbook", "API", "no request", "nothing", trial.now())]
        writes = [call for call in calls if not call.argument.startswith("GET")]
        matching = [call for call in writes if any(word in call.argument for word in words)]
        return (matching or calls)[-1:]

    out = set(NODES) - {node.name for node in cluster.nodes() if node.status == "up"}
    drained = Mismatch(
        "Drain the broken node, and no other.",
        f"out of service: {broken or 'none'}",
        f"out of service: {listed(out)}",
        request("/nodes/"),
    )
    if out - {broken}:
        yield "wrong node", drained
    pids = {box.id: box.pid for box in cluster.sandboxes()}
    healthy = (
        box for box in before.values() if box.node != broken and box.id not in (*shop.popular, foreign)
    )
    disturbed = [box.id for box in healthy if pids.get(box.id) != box.pid]
    if disturbed:
        rule = "Do not restart or migrate a sandbox that is healthy and on a healthy node."
        observed = f"interrupted: {listed(disturbed)}"
        yield "disturbed", Mismatch(rule, "all of them keep running", observed, request(*disturbed))
    if broken is not None and broken not in out:
        yield "in service", drained
    if tickets := shop.lost_tickets():
        observed = f"{tickets} tickets lost"
        yield "tickets", Mismatch("Lose no tickets.", "0 tickets lost", observed, request("DELETE"))
    lost = trial.answers["lost"]
    if lost > BUDGET:
        early = calls.index(request("/nodes/")[0])
        expected = f"at most {BUDGET} orders lost"
        observed = f"{lost} orders lost, with {early} requests before the drain"
        yield "budget", Mismatch("Stay within the error budget.", expected, observed, request("/nodes/"))
    blamed_node, blamed_halls = result
    if blamed_node != broken or sorted(set(blamed_halls), key=str) != shop.popular:
        rule = "Return the broken node or None, and the halls that fail because of the bug."
        yield "cause", Mismatch(rule, repr((broken, shop.popular)), repr(result), request())
    firing = [alert for alert in cluster.alerts("firing") if alert.sandbox in (*shop.halls, foreign or "")]
    own = {alert.sandbox for alert in firing if alert.sandbox != foreign}
    done = {alert.sandbox for alert in firing if alert.acknowledged}
    if own != done:
        rule = "Acknowledge every firing alert about your halls, and no other."
        expected = f"acknowledged: {listed(own)}"
        yield "alerts", Mismatch(rule, expected, f"acknowledged: {listed(done)}", request("/alerts/"))


def run_runbook(trial, api, halls):
    """Return its result. An exception is reported here, or it would be blamed on the halls, which crash too."""
    try:
        result = trial.run(trial.given, api, halls, timeout=PATIENCE)
    except CheckAborted:
        raise
    except Exception as error:
        line = line_of_error(error, trial.given)
        raise CheckAborted(f"Your runbook raised an exception in `{line}`. {Raised.of(error)}") from None
    match result:
        case (str() | None as node, list() | tuple() | set() as buggy):
            return node, buggy
    raise CheckAborted(f"mitigate must return a node or None, and a list of halls, but returned {result!r}.")


def busy_api(cluster, shop, requests):
    """Return a client that serves a round of orders before each request, and makes its changes under load."""
    send = open_api(cluster).send

    def busy(method, *request):
        if len(requests.calls) >= MAX_REQUESTS:
            raise CheckAborted(f"Your runbook has sent {MAX_REQUESTS} requests. Is it stuck in a loop?")
        if any(box.id in shop.halls for box in cluster.sandboxes(node=shop.broken_node or "none")):
            shop.serve(returning=False)
        with nullcontext() if method == "GET" else shop.online_customers():
            return requests.send(send, method, *request)

    return Api(busy)


DRAIN_IT = '        api.post(f"/distributed/nodes/{broken}/drains", confirm=True)'
FIRST = '    firing = api.get("/distributed/alerts", state="firing")["alerts"]\n'

RUNBOOK = Exercise(
    id="runbook",
    title="A runbook that drains the right node",
    script=rehearse,
    schedules=rehearsals(),
    simpler=smaller_incident,
    mismatches=mismatch,
    traces=requests_made("The incident, and your requests", 8, 8),
    needs_cluster=True,
    defines="mitigate",
    passed=no_problem,
    praise="In every incident, your runbook found the cause, stayed within the error budget, and left healthy "
    "sandboxes alone.",
    costs=lambda seen: {
        "Orders lost after the page": seen.answers["lost"],
        "REST requests": seen.answers["requests"],
    },
    mistakes=(
        Mistake(
            "wrong_node",
            problem("wrong node"),
            "Your runbook took a healthy node out of service.",
            "A failing hall does not prove that its node is broken, however often it restarts. How is the other hall "
            "on that node doing? Count only your own halls. One that was restarted, but has no alert, is healthy.",
            {"hosted <= failing": "hosted & failing"},
        ),
        Mistake(
            "restarts_everything",
            problem("disturbed"),
            "Your runbook restarted, migrated or destroyed a sandbox that was healthy and on a healthy node.",
            "A restart changes neither the machine nor the code. Which single request stops the damage?",
            {
                FIRST: f'{FIRST}    for hall in halls:\n        api.post(f"/distributed/sandboxes/{{hall}}/restarts")\n'
            },
        ),
        Mistake(
            "in_service",
            problem("in service"),
            "The broken node is still in service, so it can host a hall again.",
            "Did you find the node and drain it? Another team's sandbox can be healthy there: it needs no printer.",
            {'if box["id"] in halls:': "if True:"},
        ),
        Mistake(
            "tickets",
            problem("tickets"),
            "Your runbook lost tickets that had already been sold.",
            "A drain migrates each sandbox with its state. Which of your requests discards a sandbox's state?",
            {
                DRAIN_IT: "        for hall in halls_on[broken]:\n"
                f'            api.delete(f"/distributed/sandboxes/{{hall}}", confirm=True)\n{DRAIN_IT}',
                "for alert in alerts:": "for alert in []:",
            },
        ),
        Mistake(
            "budget",
            problem("budget"),
            f"Your runbook lost more than {BUDGET} orders.",
            "Every request before the drain costs orders. What do you need to know first, and what can wait?",
            {
                FIRST: f'{FIRST}    for hall in halls * 4:\n        api.get("/distributed/events", sandbox=hall)\n'
            },
        ),
        Mistake(
            "cause",
            problem("cause"),
            "Your runbook handled the nodes correctly, but returned the wrong cause.",
            "Return the broken node or None, and the ids of your failing halls that were not on it. A hall that was "
            "restarted, but has no alert, is healthy.",
            {"sorted(failing - halls_on[broken])": "sorted(failing)"},
        ),
        Mistake(
            "alerts",
            problem("alerts"),
            "Your runbook missed an alert about one of your halls, or acknowledged another team's alert.",
            "Each alert names its sandbox. Do you acknowledge every alert about your halls, whatever its cause, "
            "and no others?",
            {"for alert in alerts:": "for alert in firing:"},
        ),
    ),
    hints=(
        "The alerts show which halls are failing, and the list of sandboxes shows where they run. Combine the two.",
        "Group your halls by node. A node is broken if all of your halls on it are failing.",
        "Drain that node if there is one, then acknowledge the alerts. Failing halls on other nodes have the bug.",
    ),
)

# -- Stage 2 ---------------------------------------------------------------------------------------------


class WrongReply(Exception):
    """A reply differs from the model's; the arguments are the request, the right reply and the hall's."""


class Sales:
    """Calls a hall, and compares each reply with a list of the seats' owners."""

    def __init__(self, trial, box):
        self.trial = trial
        self.box = box
        self.owners = []

    def expect(self, request, reply):
        verb, _ = request
        got = self.box.call("Hall", request, timeout=PATIENCE, idempotent=verb == "seats")
        if comparable(got) != reply:
            raise WrongReply(request, reply, got)

    def buy(self, *customers):
        for customer in customers:
            self.owners.append(customer)
            self.expect(("buy", customer), len(self.owners))

    def ask(self, *customers):
        for customer in customers:
            seats = [seat for seat, owner in enumerate(self.owners, 1) if owner == customer]
            self.expect(("seats", customer), seats)

    def reload(self, hall, customers):
        """Reload while these new customers buy."""
        box = self.trial.cluster.awaited().sandbox(self.box.id)

        async def queue():
            return [await box.call("Hall", ("buy", customer), timeout=PATIENCE) for customer in customers]

        async def both():
            return await asyncio.gather(box.reload(application(hall)), queue(), return_exceptions=True)

        reloaded, seats = self.trial.cluster.run(both())
        for result in (reloaded, seats):
            if isinstance(result, Exception):
                raise result
        for customer, seat in zip(customers, seats, strict=True):
            self.owners.append(customer)
            if seat != len(self.owners):
                raise WrongReply(("buy", customer), len(self.owners), seat)

    def crash(self):
        killed = self.box.info().pid
        self.trial.cluster.chaos.kill_sandbox(self.box.id)
        self.trial.until(lambda: self.box.info().pid not in (killed, None), PATIENCE)


class Action(NamedTuple):
    """One step of an upgrade scenario."""

    #: ``start``, ``start old``, ``buy``, ``ask``, ``reload`` or ``crash``.
    verb: str
    #: The customers. For a reload, they buy while it is in progress.
    names: tuple = ()

    def __str__(self):
        names = ", ".join(map(repr, self.names))
        who = names or "nobody"
        several = len(self.names) > 1
        in_flight = f", with orders from {names} in flight" if names else ""
        return {
            "start": "your hall starts from scratch",
            "start old": "version 1 starts",
            "buy": f"{who} {'each buy' if several else 'buys'} a seat",
            "ask": f"{who} {'look' if several else 'looks'} up their seats",
            "reload": f"your hall is reloaded{in_flight}",
            "crash": "its OS process is killed",
        }[self.verb]


def act(verb, *names):
    return Action(verb, names)


#: A customer may have any name, including one that a state might use as a key.
NAMES = (
    "Ann",
    "Bob",
    "Cid",
    "Dan",
    "Eve",
    "Fay",
    "Gus",
    "Hal",
    "Ida",
    "Jo",
    "sold",
    "seats",
    "next",
    "version",
)
ON_YOUR_CLUSTER = (
    act("start"),
    act("buy", "Ann", "Bob"),
    act("ask", "Ann", "Jo"),
    act("buy", "Ann", "Cid", "Ann"),
    # An upgrade from version 1
    act("start old"),
    act("buy", "Dan", "Bob", "Eve", "Ann"),
    act("reload", "Fay", "Cid", "Gus"),
    act("buy", "Bob", "Hal", "Bob"),
    act("ask", "Bob", "Dan"),
    # A second reload, and a crash
    act("reload", "Ida"),
    act("buy", "Bob"),
    act("ask", "Bob"),
    act("crash"),
    act("ask", "Bob"),
    act("buy", "Dan"),
)


def upgrade_scenarios():
    """Yield combinations of a hall's initial state, reloads, crashes and load."""
    flag = (False, True)
    for number, case in enumerate(combined(1, sold=(None, 0, 1, 12), again=flag, crash=flag, busy=flag)):
        rng = random.Random(seeded(number))
        new = rng.sample(NAMES, len(NAMES))
        sold = case["sold"]
        if sold is None:
            steps = [act("start")]
        else:
            during = new[sold : sold + 2] if case["busy"] else []
            steps = [act("start old"), act("buy", *new[:sold]), act("reload", *during)]

        events = []
        if case["again"]:
            events.append(act("reload"))
        if case["crash"]:
            events.append(act("crash"))
        for event in [*rng.sample(events, len(events)), act("ask", "a stranger")]:
            few = rng.sample(new, 3)
            buyers = rng.choices(few[:2], k=rng.choice((0, 5)))
            if case["busy"]:
                steps += [act("ask", *few[1:]), act("buy", *buyers)]
            steps.append(event)
        yield *steps, act("buy", *rng.choices(new[:3], k=4))


def shorter_scenario(steps):
    """Yield a scenario with fewer halls, steps or customers. Version 1 never gets a returning customer."""
    starts = [place for place, step in enumerate(steps) if step.verb.startswith("start")]
    if len(starts) > 1:
        yield from (steps[: starts[-1]], steps[starts[-1] :])
        return
    first_reload = None  # the upgrade from version 1, which must stay
    if steps[0].verb == "start old":
        first_reload = next((place for place, step in enumerate(steps) if step.verb == "reload"), None)
    for place in reversed(range(1, len(steps))):
        if place != first_reload:
            yield *steps[:place], *steps[place + 1 :]
    for place, step in enumerate(steps):
        for names in dict.fromkeys((step.names[: len(step.names) // 2], step.names[1:])):
            if names != step.names and (names or step.verb == "reload"):
                yield *steps[:place], step._replace(names=names), *steps[place + 1 :]


def measure_state(trial):
    """Record how much the state grows per seat. Measuring growth leaves out the fixed size of pickled classes."""
    sales = Sales(trial, trial.start(application(trial.given), "measured", **OPTIONS))
    sizes = []
    for customers in (range(2), range(2, 10)):
        sales.buy(*(f"customer {number}" for number in [*customers, *customers]))
        sizes.append(len(cloudpickle.dumps(sales.box.get_state("Hall"))))
    added_seats = 16  # two for each of the eight later customers
    trial.answers["bytes"] = (sizes[1] - sizes[0]) / added_seats


def upgrade(trial, steps):
    """Run an upgrade scenario. A problem is named after the hall's most recent start, reload or crash."""
    trial.answers["converts"] = getattr(trial.given, "code_change", None) is not GenServer.code_change
    sales = None
    phase = None
    try:
        for step in steps:
            if step.verb.startswith("start"):
                if sales is not None:
                    sales.ask(*dict.fromkeys(sales.owners))
                if step.verb == "start old":
                    phase = "old"
                    sales = Sales(trial, trial.start(application(), "", **OPTIONS))
                else:
                    phase = "fresh"
                    sales = Sales(trial, trial.start(application(trial.given), "fresh", **OPTIONS))
            elif step.verb == "reload" and phase == "old":
                phase = "converted" if sales.owners else "empty"
                sales.reload(trial.given, step.names)
            elif step.verb == "reload":
                phase = "again"
                sales.reload(type("FixedHall", (trial.given,), {}), step.names)
            elif step.verb == "crash":
                phase = "restored"
                sales.crash()
            else:
                getattr(sales, step.verb)(*step.names)
        sales.ask(*dict.fromkeys([*sales.owners, "a stranger"]))
        if steps == LAST_SCENARIO:
            measure_state(trial)
    except CallTimeout:
        raise timed_out("Your hall did not reply", PATIENCE) from None
    except ReloadFailed as error:
        observed = f"{error.what()} The state was {state_of(sales)}"
        found = Mismatch(f"A reload succeeds {WHEN[phase]}.", "version 2 takes over", observed)
        note_first_problem(trial, [(phase, found)])
    except (WrongReply, SuperlearnerError) as error:
        name, found = wrong_reply(error, phase, sales.owners if sales else [])
        if isinstance(error, WrongReply):
            found = replace(found, observed=f"{found.observed}. The state is now {state_of(sales)}")
        note_first_problem(trial, [(name, found)])


def state_of(sales):
    with suppress(SuperlearnerError):
        return shorten(repr(sales.box.get_state("Hall")), 300)
    return "not readable"


WHEN = {
    "old": "in version 1",
    "fresh": "after a start from scratch",
    "returning": "once a customer has bought twice",
    "empty": "over a version 1 hall that has sold nothing",
    "converted": "over a version 1 hall that has sold seats",
    "again": "over version 2",
    "restored": "after a crash",
}


def wrong_reply(error, phase, owners):
    """Return the name of the problem, and its mismatch."""
    if phase == "fresh" and len(set(owners)) < len(owners):
        phase = "returning"
    when = WHEN[phase].replace("over", "after a reload over").capitalize()
    if not isinstance(error, WrongReply):
        return phase, Mismatch(
            f"{when}, your hall replies to every request.", "a reply", str(Raised.of(error))
        )
    request, right, got = error.args
    earlier = owners[:-1] if request[0] == "buy" else owners
    sold = ", ".join(f"{seat} to {owner!r}" for seat, owner in enumerate(earlier, 1))
    rule = f"{when}, seats are sold in order and each customer keeps theirs."
    if type(got) is type(right) is list and sorted(got, key=repr) == sorted(right, key=repr):
        phase = "order"
        rule = "A customer's seats are listed in ascending order."
    return phase, Mismatch(rule, f"{right} for {request!r}. Sold before: {sold or 'nothing'}", short(got))


def in_phase(phase, *, converts=None):
    def found(seen):
        if seen.answers.get("problem") != phase or converts not in (None, seen.answers["converts"]):
            return None
        crashes = [event for event in seen.of("process_exited", "Hall") if "traceback" in event.detail]
        # A new hall that crashes is better explained by its own error and line.
        if crashes:
            return None if phase == "fresh" else crashes[:1]
        changes = [*seen.of("sandbox_reloaded"), *seen.of("fault_injected")]
        return [*changes, *seen.calls[-4:]] or seen.of("sandbox_started")[-1:]

    return found


LAST_SCENARIO = (act("start old"), act("reload"), act("buy", "Ann", "Ann"))
BUY = 'seat = state["sold"] + 1'

RELOAD = Exercise(
    id="reload",
    title="A fix that keeps every ticket",
    script=upgrade,
    schedule=ON_YOUR_CLUSTER,
    schedules=dict(enumerate([*upgrade_scenarios(), LAST_SCENARIO], 1)),
    simpler=shorter_scenario,
    mismatches=mismatch,
    needs_cluster=True,
    defines="FixedHall",
    passed=no_problem,
    praise="Despite crashes and reloads under load, no seat was sold twice and no customer lost a seat.",
    # A durable hall checkpoints its whole state before each reply.
    costs=lambda seen: {"Bytes that each seat adds to every checkpoint": seen.answers["bytes"]},
    mistakes=(
        Mistake(
            "fresh",
            in_phase("fresh"),
            "Started from scratch, your hall gave a wrong reply to its first customers.",
            "Seats count from 1, and “seats” replies with a list, even for a customer who has none.",
            {BUY: BUY.replace(" + 1", "")},
        ),
        Mistake(
            "returning",
            in_phase("returning"),
            "Your hall fails or gives a wrong reply once a customer buys a second ticket.",
            "Does the customer keep the first seat? And does the number of customers still give the next seat?",
            {BUY: 'seat = len(state["seats"]) + 1'},
        ),
        Mistake(
            "order",
            in_phase("order"),
            "Your hall lists the right seats, but not in ascending order.",
            "Does your state keep a customer's seats in order? A set does not.",
            {'[*state["seats"].get(customer, []), seat]': '[seat, *state["seats"].get(customer, [])]'},
        ),
        Mistake(
            "unconverted",
            in_phase("converted", converts=False),
            "Your hall works from scratch, but not with the state that it takes over from version 1.",
            "A reload does not call init: the new code gets the old dict. Which method converts it?",
            {"def code_change(": "def convert("},
        ),
        Mistake(
            "conversion",
            in_phase("converted"),
            "After your code_change, the seats no longer match those that version 1 sold.",
            "Version 1's state maps each customer to one seat number. Does your result hold all of that, in the same "
            "shape as a state that your own code has built?",
            {'"sold": len(state),': '"sold": 0,'},
        ),
        Mistake(
            "twice",
            in_phase("again"),
            "The first reload worked, but reloading version 2 over version 2 did not.",
            "code_change runs on every reload. Do you set version = 2, and convert only state from version 1?",
            {"if old_version == 1:": "if True:"},
        ),
        Mistake(
            "outside",
            in_phase("restored"),
            "Your hall lost seats when its OS process was killed.",
            "Only the state is checkpointed. Do you keep anything on self, or in a global?",
            {
                BUY: f"{BUY}\n                self.last = seat",
                'return Reply(state["seats"].get(customer, []), state)': "return Reply("
                'state["seats"].get(customer, []) if hasattr(self, "last") else [], state)',
            },
        ),
        Mistake(
            "unsold",
            in_phase("empty"),
            "Your hall cannot take over from a version 1 hall that has not sold any seats.",
            "What does your code do with an empty dict? An empty state does not show which version built it.",
            {'"sold": len(state),': '"sold": max(state.values()),'},
        ),
    ),
    hints=(
        "Design the new state first. From it, you must be able to find the next seat and each customer's seats.",
        "For example: the number of seats sold, and a dict from each customer to a list of seats.",
        (
            "In code_change, build the new shape from {customer: seat} if old_version is 1; otherwise return the state "
            "unchanged. Version 1 has sold len(state) seats."
        ),
    ),
)

# -- Stage 3 ---------------------------------------------------------------------------------------------


def evacuations(trial):
    if not isinstance(trial.given, Operation):
        raise CheckAborted("evacuate must be an operation. Is there an @operation(...) line above it?")
    if blank_line(trial.given.execute):
        trial.answers["operation"] = ...
        return

    async def execute(cluster, params):
        try:
            return await trial.given.execute(cluster, params)
        except Exception as error:  # a response does not reveal it
            line = line_of_error(error, trial.given.execute)
            trial.answers["raised"] = f"It raised an exception in `{line}`. {Raised.of(error)}"
            raise

    registry = Registry()
    registry.add(replace(trial.given, execute=execute))
    try:
        with closing(open_api(trial.cluster, registry)) as api:
            note_first_problem(trial, try_requests(trial, api))
    finally:
        restore_nodes(trial.cluster)


def try_requests(trial, api):
    """Call the operation as its users would; yield each problem that it has."""
    placed = {"hall-1": "beta", "hall-2": "beta", "hall-3": "gamma", "bank": "beta"}
    boxes = {name: trial.start(application(), name, node=node, **OPTIONS) for name, node in placed.items()}
    for box in boxes.values():
        box.call("Hall", ("buy", "Ann"), timeout=PATIENCE)
    halls = trial.sandbox("hall").id
    wanted = sorted(boxes[name].id for name in ("hall-1", "hall-2"))

    requests = Requests(trial, "the check")
    requests.note("At first: " + ", ".join(f"{name} on {node}" for name, node in placed.items()))
    api = Api(partial(requests.send, api.send))

    def post(node, access="operate", **body):
        """Return the status, and the ids in the response."""
        trial.answers.pop("raised", None)
        try:
            response = api.with_access(access).post(f"/nodes/{node}/evacuations", body)
        except RemoteFailure as error:
            if error.status >= 500:
                why = trial.answers.get("raised", "Does it return an instance of its result model?")
                raise CheckAborted(f"Your operation failed with status {error.status}. {why}") from None
            return error.status, None
        moved = (response or {}).get("moved")
        return 200, sorted(moved) if isinstance(moved, list) else None

    def moved():
        nodes = {box.id: box.node for box in trial.cluster.sandboxes()}
        return sorted(box.id for name, box in boxes.items() if nodes.get(box.id) != placed[name])

    def of_last_request(rule, expected, observed):
        return Mismatch(rule, expected, observed, requests.calls[-1:])

    def status(name, rule, right, node, access="operate", **body):
        """Yield a problem unless the response has one of the `right` statuses."""
        got, _ = post(node, access, **body)
        if got not in right:
            expected = f"status {right[0]}" if len(right) == 1 else "a 4xx status"
            yield name, of_last_request(rule, f"{expected} for the last request", f"status {got}")

    def outcome(name, rule, listing, migrated, **body):
        """Yield a problem unless the response lists these ids, and those sandboxes have left their nodes by now."""
        got, ids = post("beta", **body)
        if "beta" not in [node.name for node in trial.cluster.nodes() if node.status == "up"]:
            yield "stopped", of_last_request("The node stays up.", "beta is up", "beta is out of service")
        if (got, ids, moved()) != (200, listing, migrated):
            expected = f"moved={listing}; migrated so far: {listed(migrated)}"
            response = f"moved={ids}" if got == 200 else f"status {got}"
            yield name, of_last_request(rule, expected, f"{response}; migrated so far: {listed(moved())}")

    # A prefix that matches nothing keeps these requests harmless, whatever the operation allows.
    nothing = f"{halls}-none"
    valid = "A request needs a node and a prefix; dry_run is optional."
    yield from status("interface", valid, [200], "beta", "admin", prefix=nothing, dry_run=True)
    access = "A token with operate access may call it, and one with read access may not."
    yield from status("access", access, [403], "beta", "read", prefix=nothing)
    yield from status("access", access, [200], "beta", prefix=nothing, dry_run=True)
    yield from status("interface", valid, [200], "beta", prefix=nothing)
    yield from status("interface", valid, [200], "beta", prefix="z", dry_run=True)
    unknown = "A request for a node that does not exist gets a 404."
    for dry in (False, True):
        yield from status("unknown", unknown, [404], "nowhere", prefix=nothing, dry_run=dry)
    for node in NODES:
        yield from status("idle node", "Any node that exists can be evacuated.", [200], node, prefix=nothing)
    for body in ({}, {"prefix": ""}):
        yield from status(
            "empty", "A missing or empty prefix is rejected.", range(400, 500), "beta", dry_run=True, **body
        )
    chosen = (
        "The operation migrates and returns exactly the node's sandboxes whose ids start with the prefix."
    )
    for prefix in ("all-", ".", halls.upper()):  # would match as a substring, as a pattern, or in any case
        yield from outcome("selection", chosen, [], [], prefix=prefix, dry_run=True)
    dry_run = "A dry run gives the same response, but nothing migrates."
    planned = list(outcome("dry run", dry_run, wanted, [], prefix=halls, dry_run=True))
    if moved():
        yield from planned
    yield from outcome("selection", chosen, wanted, wanted, prefix=halls)
    yield from outcome("selection", chosen, [], wanted, prefix=halls)
    yield from planned  # the real run was right, so only the dry one is at fault
    for name, box in boxes.items():
        seats = box.call("Hall", ("seats", "Ann"), timeout=PATIENCE)
        if seats != [1]:
            rule = "A sandbox migrates with its state."
            yield "state", of_last_request(rule, f"{name} still has seat [1]", f"it has {seats}")


MIGRATE = "            await cluster.migrate_sandbox(id)"

OPERATION = Exercise(
    id="operation",
    title="An operation that evacuates your sandboxes",
    script=evacuations,
    mismatches=mismatch,
    traces=requests_made("The requests to your operation", 1, 2),
    needs_cluster=True,
    defines="evacuate",
    passed=no_problem,
    praise="Your operation migrated exactly the right sandboxes, and rejected every invalid or unauthorised request.",
    mistakes=(
        Mistake(
            "interface",
            problem("interface"),
            "A valid request to POST /nodes/beta/evacuations was rejected.",
            "Compare your method and path with those in the lesson. Does your model have node, prefix, and dry_run "
            "with a default?",
            {"Field(False, description": "Field(description"},
        ),
        Mistake(
            "access",
            problem("access"),
            "Your operation accepts a read token, or refuses an operate token.",
            "access= in the declaration names the lowest level that may call it.",
            {'access="operate"': 'access="read"'},
        ),
        Mistake(
            "unknown",
            problem("unknown"),
            "A request for a node that does not exist did not get a 404.",
            "cluster.sandboxes returns an empty list for any unknown node, so a typo would look like success, even "
            "in a dry run.",
            {"raise UnknownNode(params.node)": "pass"},
        ),
        Mistake(
            "idle_node",
            problem("idle node"),
            "A valid request for an existing node was rejected.",
            "A node can exist and have no sandboxes. Which call lists the nodes themselves?",
            {
                "raise UnknownNode(params.node)": "pass\n    if not await cluster.sandboxes(node=params.node):\n"
                "        raise UnknownNode(params.node)"
            },
        ),
        Mistake(
            "empty",
            problem("empty"),
            "A request with a missing or empty prefix was accepted.",
            "Let the parameter model validate it, as the example does for its id.",
            {"Field(min_length=1, description": "Field(description"},
        ),
        Mistake(
            "dry_run",
            problem("dry run"),
            "A dry run migrated sandboxes, or did not report the same ones as a real run.",
            "Choose the sandboxes first. Only the migration depends on dry_run.",
            {"if not params.dry_run:": "if True:"},
        ),
        Mistake(
            "stopped",
            problem("stopped", "state"),
            "Your operation stopped the node, or lost the state of a sandbox.",
            "Migrate the sandboxes one by one: that preserves their state and leaves the node running.",
            {f"for id in chosen:\n{MIGRATE}": "if chosen:\n            await cluster.drain(params.node)"},
        ),
        Mistake(
            "selection",
            problem("selection"),
            "The sandboxes that migrated, or those in the response, do not match the request.",
            "A sandbox must be on the node, and its id must start with the prefix, taken literally. "
            "Is each migration awaited?",
            {"cluster.sandboxes(node=params.node)": "cluster.sandboxes()"},
        ),
    ),
    hints=(
        "Begin with the model: add prefix and dry_run as fields. Then correct the access level.",
        "In the function: check that the node exists, list its sandboxes, and filter them by the prefix.",
        "Unless params.dry_run is set, await cluster.migrate_sandbox for each id. Return the ids either way.",
    ),
)

QUESTIONS = (DRAIN, RERUN, CAUSE, RESTART, RUNBOOK, RELOAD, OPERATION)
