"""The drill of lesson 12: the learner breaks each part of their shop, and an audit checks its books afterwards."""

import asyncio
from contextlib import suppress
from itertools import count
from typing import Any, NamedTuple

from superlearner import SuperlearnerError
from superlearner.teaching.drill import Button, Choice, Drill, Goal, Lane, Run, sold_twice

#: The process in each sandbox.
PARTS = {"kiosk": "kiosk", "payments": "Payments", "hall": "Hall"}
PART = "Part"
RETRY, SAME, NEW = "Retry with", "the same number", "a new number"
#: Seconds for which a customer waits before each retry, and before giving up.
TIMEOUTS = (3, 20, 20, 20, 20)
#: Seconds of a freeze: longer than a customer waits at first.
FROZEN = 5
CRASH, KILL_NODE, FREEZE = "Crash it", "Kill its node", f"Freeze for {FROZEN} s"
ORDERS, AUDIT = "order", "audit"


class Books(NamedTuple):
    customers: int = 0
    charges: int = 0
    seats: int = 0

    def __str__(self) -> str:
        return f"{self.customers} customers, {self.charges} charges, {self.seats} seats"


def open_shop(run: Run) -> None:
    run.code(run.start)
    run.facts.update(audited=Books(), is_auditing=False, payments=0, hall=0)


async def place(run: Run, order: str) -> Any:
    """Order a seat, and retry after an error or a long wait."""
    number = order
    for attempt, timeout in enumerate(TIMEOUTS[:-1], start=2):
        with suppress(SuperlearnerError):
            return await run.box("kiosk").call("kiosk", number, timeout)
        await asyncio.sleep(0.5)
        if run.choices[RETRY] == NEW:
            number = f"{order}, attempt {attempt}"
    return await run.box("kiosk").call("kiosk", number, TIMEOUTS[-1])


def wrong_ticket(reply: Any, earlier: list[Any]) -> str | None:
    return sold_twice(reply, earlier) if str(reply).startswith("seat ") else "no ticket"


# -- The books ----------------------------------------------------------------------------------------------


async def total_of(run: Run, part: str) -> int:
    """Return how many charges or seats a service has recorded; wait if it is recovering."""
    for attempt in count():
        try:
            run.facts[part] = total = int(await run.box(part).get_state(PARTS[part]))
            break
        except SuperlearnerError:
            if attempt == len(TIMEOUTS):
                raise
            await asyncio.sleep(0.5)
    return total


async def follow(run: Run, part: str) -> None:
    while True:
        with suppress(SuperlearnerError):
            await total_of(run, part)
        await asyncio.sleep(0.5)


async def follow_books(run: Run) -> None:
    await asyncio.gather(follow(run, "payments"), follow(run, "hall"))


def books(run: Run) -> str:
    return f"Charges: {run.facts['payments']}. Seats sold: {run.facts['hall']}. Last audit: {run.facts['audited']}."


async def audit(run: Run) -> str:
    """Close the door until all orders are finished, and check what has been recorded since the last audit."""
    run.facts["is_auditing"] = True
    try:
        while run.waiting():  # noqa: ASYNC110 - customers have no event to wait for
            await asyncio.sleep(0.1)
        now = Books(
            len(run.between(lane=ORDERS)), await total_of(run, "payments"), await total_of(run, "hall")
        )
    finally:
        run.facts["is_auditing"] = False
    before = run.facts["audited"]
    new = Books(*(total - earlier for total, earlier in zip(now, before, strict=True)))
    run.facts["audited"] = now
    errors = {
        "extra charge": new.charges - new.customers,
        "missing charge": new.customers - new.charges,
        "extra seat": new.seats - new.customers,
        "missing seat": new.customers - new.seats,
    }
    found = {problem: number for problem, number in errors.items() if number > 0}
    harmed = any(one.problem for one in run.between(run.presses[-1].at, lane=ORDERS))
    run.note(found=found, is_clean=not found and not harmed)
    for problem, number in found.items():
        for _ in range(number):
            run.record(AUDIT, problem=problem)
    listed = " and ".join(f"{number} {problem}{'s' * (number > 1)}" for problem, number in found.items())
    return f"The audit finds {listed or 'one charge and one seat for each new customer'}."


# -- The faults ---------------------------------------------------------------------------------------------


async def crash(run: Run) -> str:
    part = run.choices[PART]
    await run.box(part).kill(PARTS[part])
    run.say(f"You crashed the process {PARTS[part]}. An audit follows…")
    await asyncio.sleep(2)
    return f"You crashed the process {PARTS[part]}. {await audit(run)}"


async def kill_node(run: Run) -> str:
    node = (await run.box(run.choices[PART]).info()).node
    await run.cluster.chaos.kill_node(node)
    run.say(f"You killed {node}. An audit follows once it has rejoined…")
    await asyncio.sleep(2)
    await run.wait_for_nodes()
    return f"You killed {node}. {await audit(run)}"


async def freeze(run: Run) -> str:
    part = run.choices[PART]
    await run.inject(run.cluster.chaos.pause_sandbox(run.id(part)))
    run.say(f"The sandbox {part} is frozen. Compare the charges with the seats…")
    try:
        await asyncio.sleep(FROZEN)
        if part == "hall":  # a frozen hall cannot be asked, so count the tickets instead
            before = run.facts["audited"]
            served = len(run.between(lane=ORDERS)) - before.customers
            run.note(unseated=await total_of(run, "payments") - before.charges - served)
    finally:
        await run.heal()
    return f"The sandbox {part} has thawed. {await audit(run)}"


# -- The goals ----------------------------------------------------------------------------------------------


def survives_each_part(run: Run) -> str | None:
    presses = run.pressed(CRASH, is_clean=True) + run.pressed(KILL_NODE, is_clean=True)
    if {press.choices[PART] for press in presses} == PARTS.keys():
        return f"All {len(presses)} audits were clean."
    return None


def catches_half_an_order(run: Run) -> str | None:
    for press in run.pressed(FREEZE, is_clean=True):
        if press.facts.get("unseated", 0) > 0:
            return "An order was paid but had no seat, until the hall thawed."
    return None


def charges_twice(run: Run) -> str | None:
    for press in run.presses:
        if press.choices[RETRY] == NEW and (extra := press.facts.get("found", {}).get("extra charge")):
            return f"The audit found {extra} extra charge{'s' * (extra > 1)}."
    return None


DRILL = Drill(
    "Sale night",
    of="shop",
    about=f"A customer orders every second, and retries after an error or {TIMEOUTS[0]} s without a reply. After each "
    "fault, the drill closes the door until all orders are finished, and audits the charges and the seats.",
    open=open_shop,
    lanes=[
        Lane(ORDERS, place, lambda run: 0 if run.facts["is_auditing"] else 1, wrong_ticket, at="kiosk"),
        Lane(AUDIT, at="kiosk"),
    ],
    controls=[
        Choice(PART, list(PARTS)),
        Button(CRASH, crash),
        Button(KILL_NODE, kill_node),
        Button(FREEZE, freeze),
        Choice(RETRY, (SAME, NEW)),
    ],
    strip=books,
    background=follow_books,
    layers=["nodes", "callers"],
    goals=[
        Goal(
            "Break every part",
            "Crash each of the three parts, or kill its node. Do the books still agree?",
            "That proves little, since a click rarely hits the middle of an order. The check tries every step.",
            survives_each_part,
            hint="Choose each **Part** in turn, and press **Crash it** or **Kill its node**.",
        ),
        Goal(
            "Catch half an order",
            "Which part must freeze to leave a customer charged, but without a seat?",
            "The services change one after the other, so audit only finished orders.",
            catches_half_an_order,
            hint=f"Retry with the same number, choose **hall**, and press **{FREEZE}**.",
        ),
        Goal(
            "Fool a correct shop",
            "Without changing your code, get a customer charged twice.",
            "To the shop, a new number is a new order. The promise holds only if a retry keeps its number.",
            charges_twice,
            hint="Retry with **a new number**, and freeze any part.",
        ),
    ],
    solution=[
        [2, KILL_NODE, (PART, "payments"), CRASH, (PART, "hall"), CRASH],
        [1, FREEZE],
        [(RETRY, NEW), 2, FREEZE],
    ],
)
