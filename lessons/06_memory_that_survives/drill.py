"""The drill of lesson 6: the learner chooses how customers retry, loses their replies, and audits the seats."""

import asyncio
from typing import Any

from superlearner import NoConnection, ProcessDied
from superlearner.teaching.drill import (
    PATIENCE,
    Button,
    Choice,
    Customer,
    Drill,
    Goal,
    Lane,
    Press,
    Run,
    sold_twice,
)

RETRY = "Customers"
NEVER, BLINDLY, WITH_KEY = "never retry", "retry without a key", "retry with a key"
LOSE, PROCESS, SANDBOX, NODE = "Lose a reply", "Kill the process", "Kill the sandbox", "Kill the node"
FAULTS = (LOSE, PROCESS, SANDBOX, NODE)
HALL = "hall"


def open_hall(run: Run) -> None:
    run.code(lambda app, _name="", **options: run.start(app, HALL, **options))
    run.facts.update(retried=[], unclaimed=set())


async def buy(run: Run, order: str) -> Any:
    customer = run.customers[-1]
    policy = customer.choices[RETRY]
    while True:
        try:
            key = order if policy == WITH_KEY else None
            return await run.box(HALL).call("Hall", "buy", PATIENCE, request_id=key)
        except (NoConnection, ProcessDied) as error:
            if policy == NEVER or run.now > customer.came + PATIENCE:
                raise
            if not error.definite:
                run.facts["retried"].append(customer)
        await asyncio.sleep(1)


def tickets(customers: list[Customer]) -> list[int]:
    """Return the seat numbers on these customers' tickets."""
    return [int(one.reply.removeprefix("seat ")) for one in customers if isinstance(one.reply, str)]


def books(run: Run) -> str:
    seats = tickets(run.customers)
    lost = sorted(run.facts["unclaimed"])
    text = f"Tickets: {len(seats)}. Seats sold: {max(seats, default=0)}."
    return f"{text} Seats that are on no ticket: {', '.join(map(str, lost[-10:]))}." if lost else text


async def audit(run: Run) -> str:
    """Wait until the queue is gone, and then note what the latest fault has done to the customers and the seats."""
    press = run.presses[-1]
    await run.next_customer(HALL)
    last = await run.next_customer(HALL)
    met = [one for one in run.between(press.at) if one.came <= last.came]
    # The hall sells in order, so a gap is a seat on no ticket. Replies after this one may still be on their way.
    gaps = set(range(1, max(tickets([last]), default=0))) - set(tickets(run.customers))
    lost = gaps - run.facts["unclaimed"]
    run.facts["unclaimed"] |= gaps
    errors = sum(isinstance(one.reply, Exception) for one in met)
    twice = sum(one.problem == "sold twice" for one in met)
    policies = {one.choices[RETRY] for one in met}
    policy = policies.pop() if len(policies) == 1 else None
    run.note(policy=policy, lost=lost, errors=errors, twice=twice, wait=max(one.wait for one in met))
    if twice:
        return "The hall has forgotten sales that it had confirmed, and sells those seats again."
    if lost and errors:
        return f"A customer saw an error and went home, but the hall had sold them seat {min(lost)}."
    if lost:
        for one in [one for one in met if one in run.facts["retried"]][: len(lost)]:
            one.problem = "paid twice"
        return f"Nobody saw an error, but the hall took a retry for a new order. Seat {min(lost)} is on no ticket."
    if errors:
        return "A customer saw an error and went home. This time, the hall had not sold them a seat."
    if not run.row(HALL).durable:
        return (
            "No customer was harmed this time, but only by luck: this hall replies before a sale is stored."
        )
    if policy == WITH_KEY:
        left = [fault for fault in FAULTS if not survived(run, fault)]
        return "This time, every order got exactly one seat." + (
            f" Still to try: {', '.join(left)}." if left else ""
        )
    return "No customer was harmed this time. A kill between two orders is the easy case."


def has_lost_reply(run: Run, customer: Customer) -> bool:
    """A call with a key retries by itself, so it shows the loss only by its wait."""
    return customer.left is not None or customer in run.facts["retried"] or run.now > customer.came + 2


async def lose_reply(run: Run) -> str:
    node = (await run.box(HALL).info()).node
    await run.inject(run.cluster.chaos.drop(node, "client", 1.0, one_way=True))
    run.say("The hall's next reply will not get through…")
    number = len(run.customers)
    while len(run.customers) == number or not has_lost_reply(run, run.customers[number]):  # noqa: ASYNC110
        await asyncio.sleep(0.05)
    await run.heal()
    return await audit(run)


async def kill_process(run: Run) -> str:
    await run.box(HALL).kill("Hall")
    return await audit(run)


async def kill_sandbox(run: Run) -> str:
    await run.cluster.chaos.kill_sandbox(run.id(HALL))
    return await audit(run)


async def kill_node(run: Run) -> str:
    node = (await run.box(HALL).info()).node
    await run.cluster.chaos.kill_node(node)
    run.say(f"You killed {node}. The hall fails over, and {node} is starting again…")
    news = await audit(run)
    await run.wait_for_nodes()
    return news


def losses(run: Run, policy: str) -> list[Press]:
    """Return the faults that left a seat on no ticket, while all customers had this policy."""
    return [press for press in run.presses if press.facts.get("policy") == policy and press.facts["lost"]]


def survived(run: Run, fault: str) -> list[Press]:
    return run.pressed(fault, policy=WITH_KEY, lost=set(), errors=0, twice=0)


def sells_to_nobody(run: Run) -> str | None:
    return next(
        (f"Seat {min(one.facts['lost'])} is sold, but on no ticket." for one in losses(run, NEVER)), None
    )


def charges_twice(run: Run) -> str | None:
    return next((f"Seat {min(one.facts['lost'])} was one too many." for one in losses(run, BLINDLY)), None)


def sells_exactly_once(run: Run) -> str | None:
    presses = [survived(run, fault) for fault in FAULTS]
    if all(presses) and run.row(HALL).durable:
        return f"Four faults cost only a wait of up to {max(own[0].facts['wait'] for own in presses):.1f} s."
    return None


DRILL = Drill(
    "One order, one seat",
    of="crash",
    about="A customer buys a seat every second, and you choose what customers do when they get no reply. The line "
    "below the buttons compares their tickets with the seats that the hall has sold.",
    open=open_hall,
    lanes=[Lane(HALL, buy, rate=1, problem=sold_twice, at=HALL)],
    controls=[
        Choice(RETRY, [NEVER, BLINDLY, WITH_KEY]),
        Button(LOSE, lose_reply),
        Button(PROCESS, kill_process),
        Button(SANDBOX, kill_sandbox),
        Button(NODE, kill_node),
    ],
    strip=books,
    layers=["nodes", "checkpoints", "callers"],
    goals=[
        Goal(
            "Sell a seat to nobody",
            "Make the hall sell a seat to a customer who sees only an error.",
            "The sale was stored, and only its reply was lost. An error does not mean that nothing happened.",
            sells_to_nobody,
            hint=f"Let customers **{NEVER}**, and press **{LOSE}**.",
        ),
        Goal(
            "Charge twice",
            "Make a customer pay for two seats, without seeing any error.",
            "The retry hid the error, but the hall took it for a new order. Durable replies cannot prevent that.",
            charges_twice,
            hint=f"Let customers **{BLINDLY}**, and press **{LOSE}**.",
        ),
        Goal(
            "Exactly once",
            "Choose how to retry so that none of the four faults does harm. Then try all four.",
            "Each sale is stored with its key before the reply, so a retry gets the same ticket.",
            sells_exactly_once,
            hint=f"Let customers **{WITH_KEY}**, and press each of the four buttons.",
        ),
    ],
    solution=[
        [3, LOSE],
        [(RETRY, BLINDLY), 2, LOSE],
        [(RETRY, WITH_KEY), 2, LOSE, PROCESS, SANDBOX, NODE],
    ],
)
