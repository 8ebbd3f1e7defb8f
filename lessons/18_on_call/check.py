"""The questions of lesson 18."""

import asyncio
import random
from contextlib import closing, nullcontext, suppress
from dataclasses import replace
from typing import NamedTuple

import cloudpickle

from superlearner.arsenal import Operation, Registry
from superlearner.arsenal.errors import RemoteFailure
from superlearner.errors import CallTimeout, ReloadFailed, SuperlearnerError
from superlearner.otp import GenServer
from superlearner.teaching import ChartQuestion, Exercise, Mistake, Prediction, Recall
from superlearner.teaching.check import Raised
from superlearner.teaching.drills.halls import application
from superlearner.teaching.drills.incident import OPTIONS, PATIENCE, Incident
from superlearner.teaching.drills.rest import Api, open_api
from superlearner.teaching.grading.learner_traceback import blank_line, line_of_error
from superlearner.teaching.grading.trial import BrokenOff, silent
from superlearner.teaching.housekeeping.required_nodes import NODES, restore_nodes
from superlearner.teaching.seeds import seeded

DRAIN = Recall(
    id="drain",
    question="Lesson 9: a node is drained. What happens to a call that arrives while its sandbox is migrating?",
    choices={
        "fails": "It fails, and must be retried.",
        "waits": "It waits for the new instance.",
        "old": "The old instance answers it.",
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
    why="Both of its halls fail, with an I/O error. The hall with the most restarts has a healthy neighbour, so its "
    "node works.",
)


def after_restart(seen):
    restarts = seen.of("operation_called", "restart_sandbox")
    if not restarts:
        return None
    before = [call for call in seen.calls if call.invoked < restarts[0].at]
    after = [call for call in seen.calls if call.invoked > restarts[0].at]
    failed = [[call for call in calls if call.outcome != "ok"] for calls in (before, after)]
    was, now = ({call.subject.partition("/")[0] for call in calls} for calls in failed)
    if not was or not after:
        return None
    choice = "same" if now >= was else "fewer" if now else "none"
    return choice, [failed[0][-1], restarts[-1], (failed[1] or after)[-1]]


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


def problem(*names):
    """Find one of these problems; its evidence is the requests, without those that only read or acknowledge."""

    def found(seen):
        requests = seen.of("operation_called")
        changes = [
            event for event in requests if not event.name.startswith(("list_", "get_", "acknowledge_"))
        ]
        return (changes or requests)[-3:] if seen.answers.get("problem") in names else None

    return found


def no_problem(seen):
    return None if "problem" in seen.answers else []


def note_first_problem(trial, problems):
    """Record the first problem that applies, given pairs of a name and whether it does."""
    if name := next((name for name, applies in problems if applies), None):
        trial.answers["problem"] = name


# -- Stage 1 ---------------------------------------------------------------------------------------------

BUDGET = 40
MOST_REQUESTS = 100


class Rehearsal(NamedTuple):
    seed: int
    printer: bool
    popular: int

    def __str__(self):
        node = "one node is broken" if self.printer else "no node is broken"
        return f"{node}, and the bug affects {self.popular} of the halls"


def other_teams(trial, shop):
    """Start a healthy sandbox on every node, and a flapping one where a hall works; return the flapping one's id."""
    for node in NODES:
        trial.start(application(), f"reports-{node}", node=node, **OPTIONS)
    beside = trial.cluster.sandbox(shop.popular[0]).info().node if shop.popular else None
    node = beside or next(node for node in NODES if node != shop.broken_node)
    search = trial.start(application(), "search", node=node, **OPTIONS)
    for _ in range(10):
        with suppress(SuperlearnerError):
            search.call("Hall", ("buy", "a crawler"))
        trial.cluster.sleep(0.2)
    return search.id


def rehearse(trial, rehearsals):
    for rehearsal in rehearsals:  # none on the real cluster
        cluster, requests = trial.cluster, []
        shop = Incident(
            trial.start, seeded(rehearsal.seed), printer=rehearsal.printer, popular=rehearsal.popular
        )
        foreign = other_teams(trial, shop)
        shop.wait_for_page(pause=0.1)
        paged = shop.failed
        healthy = {
            box.id: box.pid
            for box in cluster.sandboxes()
            if box.node != shop.broken_node and box.id not in (*shop.popular, foreign)
        }
        node, buggy = run_runbook(trial, busy_api(cluster, shop, requests), list(shop.halls))
        lost = shop.failed - paged
        out = set(NODES) - {node.name for node in cluster.nodes() if node.status == "up"}
        pids = {box.id: box.pid for box in cluster.sandboxes()}
        acknowledged = {alert.sandbox: alert.acknowledged is not None for alert in cluster.alerts("firing")}
        trial.answers |= {"lost": lost, "requests": len(requests)}
        problems = {
            "wrong node": out - {shop.broken_node},
            "disturbed": any(pids.get(id) != pid for id, pid in healthy.items()),
            "in service": shop.broken_node is not None and shop.broken_node not in out,
            "tickets": shop.lost_tickets(),
            "budget": lost > BUDGET,
            "cause": (node, set(buggy)) != (shop.broken_node, set(shop.popular)),
            "alerts": acknowledged.get(foreign)
            or not all(acknowledged.get(hall, True) for hall in shop.halls),
        }
        note_first_problem(trial, problems.items())


def run_runbook(trial, api, halls):
    """Return its answer. An exception is reported here, or it would be blamed on the halls, which crash too."""
    try:
        answer = trial.run(trial.given, api, halls, timeout=PATIENCE)
    except BrokenOff:
        raise
    except Exception as error:
        line = line_of_error(error, trial.given)
        raise BrokenOff(f"Your runbook raised an exception in `{line}`. {Raised.of(error)}") from None
    match answer:
        case (str() | None as node, list() | tuple() | set() as buggy):
            return node, buggy
    raise BrokenOff(f"mitigate must return a node or None, and a list of halls, but returned {answer!r}.")


def busy_api(cluster, shop, requests):
    """Return a client whose every request lets a round of orders pass, and whose changes happen under load."""
    send = open_api(cluster).send

    def busy(method, *request):
        requests.append(method)
        if len(requests) > MOST_REQUESTS:
            raise BrokenOff(f"Your runbook has sent {MOST_REQUESTS} requests. Does a loop in it never end?")
        if any(box.id in shop.halls for box in cluster.sandboxes(node=shop.broken_node or "none")):
            shop.serve(returning=False)
        with nullcontext() if method == "GET" else shop.online_customers():
            return send(method, *request)

    return Api(busy)


DRAIN_IT = '        api.post(f"/distributed/nodes/{broken}/drains", confirm=True)'
FIRST = '    firing = api.get("/distributed/alerts", state="firing")["alerts"]\n'

RUNBOOK = Exercise(
    id="runbook",
    title="A runbook that drains the right node",
    script=rehearse,
    schedules={
        1: (Rehearsal(1, printer=True, popular=2),),
        2: (Rehearsal(2, printer=False, popular=2),),
        4: (Rehearsal(4, printer=True, popular=0),),
        5: (Rehearsal(5, printer=True, popular=1),),
    },
    needs_cluster=True,
    defines="mitigate",
    passed=no_problem,
    praise="In four incidents, your runbook named the cause and kept the error budget, and disturbed nothing healthy.",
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
            "on that node doing? Count only your own halls.",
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
            "Did you find the node, and drain it? Another team's sandbox may be fine there: it needs no printer.",
            {'if box["id"] in halls:': "if True:"},
        ),
        Mistake(
            "tickets",
            problem("tickets"),
            "Tickets that had been sold are gone.",
            "A drain migrates each sandbox with its state. Which of your requests discards a state?",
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
            "Your runbook did the right thing to the nodes, but returned the wrong cause.",
            "Return the broken node or None, and the ids of your failing halls that were not on it.",
            {"sorted(failing - halls_on[broken])": "sorted(failing)"},
        ),
        Mistake(
            "alerts",
            problem("alerts"),
            "An alert about one of your halls is not acknowledged, or another team's alert is.",
            "Acknowledge exactly the firing alerts whose sandbox is in halls.",
            {"for alert in alerts:": "for alert in firing:"},
        ),
    ),
    hints=(
        "The alerts say which halls fail, and the list of sandboxes says where they run. Combine the two.",
        "Group your halls by node. A node is broken if all of your halls on it are failing.",
        "Drain that node if there is one, then acknowledge. The failing halls on other nodes are those with the bug.",
    ),
)

# -- Stage 2 ---------------------------------------------------------------------------------------------


class Mismatch(Exception):
    """A reply differs from the model's."""


class Unordered(Mismatch):
    """A reply has the right seats, in the wrong order."""


class Sales:
    """Calls a hall, and compares each reply with a list of the seats' owners."""

    def __init__(self, trial, box):
        self.trial, self.box, self.owners = trial, box, []

    def expect(self, request, reply):
        got = self.box.call("Hall", request, timeout=PATIENCE, idempotent=request[0] == "seats")
        if got != reply:
            same = type(got) is type(reply) is list and sorted(got, key=repr) == sorted(reply, key=repr)
            raise Unordered if same else Mismatch

    def buy(self, *customers):
        for customer in customers:
            self.owners.append(customer)
            self.expect(("buy", customer), len(self.owners))

    def verify(self):
        for customer in dict.fromkeys([*self.owners, "a stranger"]):
            self.expect(
                ("seats", customer), [seat for seat, owner in enumerate(self.owners, 1) if owner == customer]
            )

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
        first = len(self.owners) + 1
        self.owners += customers
        if seats != list(range(first, len(self.owners) + 1)):
            raise Mismatch


def measure_state(trial):
    """Record how much the state grows per seat. Measuring growth leaves out the fixed size of pickled classes."""
    sales, sizes = Sales(trial, trial.start(application(trial.given), "measured", **OPTIONS)), []
    for customers in (range(2), range(2, 10)):
        sales.buy(*(f"customer {number}" for number in [*customers, *customers]))
        sizes.append(len(cloudpickle.dumps(sales.box.get_state("Hall"))))
    trial.answers["bytes"] = (sizes[1] - sizes[0]) / 16


def upgrade(trial):
    names = random.Random(18).sample(
        ["Ann", "Bob", "Cid", "Dan", "Eve", "Fay", "Gus", "Hal", "Ida", "Jo"], 10
    )
    trial.answers["converts"] = getattr(trial.given, "code_change", None) is not GenServer.code_change
    phase = "fresh"
    try:
        fresh = Sales(trial, trial.start(application(trial.given), "fresh", **OPTIONS))
        fresh.buy(*names[:2])
        fresh.verify()
        phase = "returning"
        fresh.buy(names[0], names[2], names[0])
        fresh.verify()
        phase = "converted"
        sales = Sales(trial, trial.start(application(), **OPTIONS))
        sales.buy(*names[:4])
        sales.reload(trial.given, names[4:7])
        sales.buy(names[1], names[7], names[1])
        sales.verify()
        phase = "again"
        sales.reload(type("FixedHall", (trial.given,), {}), names[8:])
        sales.buy(names[1])
        sales.verify()
        phase = "restored"
        killed = sales.box.info().pid
        trial.cluster.chaos.kill_sandbox(sales.box.id)
        trial.until(lambda: sales.box.info().pid not in (killed, None), PATIENCE)
        sales.verify()
        sales.buy(names[0])
        phase = "empty"
        unsold = Sales(trial, trial.start(application(), "unsold", **OPTIONS))
        unsold.reload(trial.given, [])
        unsold.buy(names[0], names[0])
        unsold.verify()
        phase = "returning"
        measure_state(trial)
    except CallTimeout:
        raise silent("Your hall did not reply", PATIENCE) from None
    except ReloadFailed as error:
        if phase == "converted":
            raise BrokenOff(error.what()) from None
        trial.answers["problem"] = phase
    except Unordered:
        trial.answers["problem"] = "order"
    except (Mismatch, SuperlearnerError):
        trial.answers["problem"] = phase


def in_phase(phase, *, converts=None):
    def found(seen):
        if seen.answers.get("problem") != phase or converts not in (None, seen.answers["converts"]):
            return None
        crashes = [event for event in seen.of("process_exited", "Hall") if "traceback" in event.detail]
        # A new hall that crashes is better explained by its own error and line.
        return None if crashes and phase == "fresh" else crashes[:1] or seen.calls[-1:]

    return found


BUY = 'seat = state["sold"] + 1'

RELOAD = Exercise(
    id="reload",
    title="A fix that keeps every ticket",
    script=upgrade,
    needs_cluster=True,
    defines="FixedHall",
    passed=no_problem,
    praise="Two reloads under load and a crash: every seat was sold once, and every customer kept theirs.",
    # A durable hall checkpoints its whole state before each reply.
    costs=lambda seen: {"Bytes that each seat adds to every checkpoint": seen.answers["bytes"]},
    benchmark=measure_state,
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
            "Your hall goes wrong once a customer buys a second ticket.",
            "Does the customer keep the first seat? And is the next seat still the number of customers plus one?",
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
            "code_change runs on every reload. Is your version 2, and do you convert only a state of version 1?",
            {"if old_version == 1:": "if True:"},
        ),
        Mistake(
            "outside",
            in_phase("restored"),
            "Your hall forgot seats when its OS process was killed.",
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
            "Your hall cannot take over from a version 1 that has not sold a seat yet.",
            "What does your code do with an empty dict? An empty state does not show which version built it.",
            {'"sold": len(state),': '"sold": max(state.values()),'},
        ),
    ),
    hints=(
        "Choose the new state first. It must give the next seat, and all the seats of one customer.",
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
        raise BrokenOff("evacuate must be an operation. Is there an @operation(...) line above it?")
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
    """Call the operation as its users would; yield each possible problem, and whether it has it."""
    placed = {"hall-1": "beta", "hall-2": "beta", "hall-3": "gamma", "bank": "beta"}
    boxes = {name: trial.start(application(), name, node=node, **OPTIONS) for name, node in placed.items()}
    for box in boxes.values():
        box.call("Hall", ("buy", "Ann"), timeout=PATIENCE)
    halls, wanted = trial.sandbox("hall").id, sorted(boxes[name].id for name in ("hall-1", "hall-2"))

    def post(node, access="operate", **body):
        """Return the status, and the ids in the response."""
        trial.answers.pop("raised", None)
        try:
            response = api.with_access(access).post(f"/nodes/{node}/evacuations", body)
        except RemoteFailure as error:
            if error.status >= 500:
                why = trial.answers.get("raised", "Does it return an instance of its result model?")
                raise BrokenOff(f"Your operation failed with status {error.status}. {why}") from None
            return error.status, None
        moved = (response or {}).get("moved")
        return 200, sorted(moved) if isinstance(moved, list) else None

    def moved():
        nodes = {box.id: box.node for box in trial.cluster.sandboxes()}
        return sorted(box.id for name, box in boxes.items() if nodes.get(box.id) != placed[name])

    # A prefix that matches nothing keeps these requests harmless, whatever the operation allows.
    nothing = f"{halls}-none"
    yield "interface", post("beta", "admin", prefix=nothing, dry_run=True)[0] != 200
    yield "access", post("beta", "read", prefix=nothing)[0] != 403 or post("beta", prefix=nothing)[0] == 403
    yield "interface", post("beta", prefix=nothing)[0] != 200
    yield "interface", post("beta", prefix="z", dry_run=True)[0] != 200
    yield "unknown", any(post("nowhere", prefix=nothing, dry_run=dry)[0] != 404 for dry in (False, True))
    yield "idle node", any(post(node, prefix=nothing)[0] != 200 for node in NODES)
    yield "empty", any(post("beta", dry_run=True, **body)[0] == 200 for body in ({}, {"prefix": ""}))
    yield "selection", moved() or post("beta", prefix=halls[1:], dry_run=True) != (200, [])
    planned = post("beta", prefix=halls, dry_run=True)
    yield "dry run", moved()
    done = post("beta", prefix=halls)
    yield "stopped", "beta" not in [node.name for node in trial.cluster.nodes() if node.status == "up"]
    yield "selection", done != (200, wanted) or moved() != wanted or post("beta", prefix=halls) != (200, [])
    yield "dry run", planned != done
    yield "state", any(box.call("Hall", ("seats", "Ann"), timeout=PATIENCE) != [1] for box in boxes.values())


MIGRATE = "            await cluster.migrate_sandbox(id)"

OPERATION = Exercise(
    id="operation",
    title="An operation that evacuates your sandboxes",
    script=evacuations,
    needs_cluster=True,
    defines="evacuate",
    passed=no_problem,
    praise="Your operation migrated exactly the right sandboxes, and refused every request that it should.",
    mistakes=(
        Mistake(
            "interface",
            problem("interface"),
            "A valid request to POST /nodes/beta/evacuations was rejected.",
            "Compare the method and the path with the text. Does your model have node, prefix, and dry_run with a "
            "default?",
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
            "cluster.sandboxes returns an empty list for any unknown node, so a typo would look like success, in a "
            "dry run too.",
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
            "Let the model reject it, as the example does for its id.",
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
            "Migrate the sandboxes one by one: that keeps their state, and the node.",
            {f"for id in chosen:\n{MIGRATE}": "if chosen:\n            await cluster.drain(params.node)"},
        ),
        Mistake(
            "selection",
            problem("selection"),
            "The sandboxes that migrated, or those in the response, are not exactly the ones that were asked for.",
            "A sandbox must be on the node, and its id must start with the prefix. Is each migration awaited?",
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
