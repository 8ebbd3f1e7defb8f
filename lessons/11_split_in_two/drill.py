"""The drill of lesson 11: the learner cuts the cable to their kiosk's hall, and lets a queue form."""

from collections.abc import Awaitable
from functools import partial
from math import inf
from typing import Any

from superlearner import Checkpoint
from superlearner.otp import child
from superlearner.teaching.content.shop import PROGRAMME, Hall
from superlearner.teaching.drill import PATIENCE, Button, Customer, Drill, Goal, Lane, Press, Run, sold_twice

READERS, BUYERS, GROUPS = "reader", "buyer", "buyer in a group"
CUT_ONE, CUT_TWO, HEAL, SEND = "Cut off the hall's node", "Cut off two nodes", "Heal", "Send four buyers"
GROUP = 4
#: Seconds within which the exercise promises a reply to a customer with nobody ahead.
PROMISE = 5
NO_TICKET = "no ticket"


def open_shop(run: Run) -> None:
    apart = {"part": "kiosk"}  # a hall beside the kiosk could not be cut off from it
    run.start(Hall, "hall", node="beta", checkpoint=Checkpoint(durability="reply"), anti_affinity=apart)
    kiosk = child(run.code, f"{run.id('hall')}/Hall", id="kiosk", name="kiosk")
    run.start(kiosk, "kiosk", node="alpha", labels=apart)


def ask(request: str, run: Run, _order: str) -> Awaitable[Any]:
    reply: Awaitable[Any] = run.box("kiosk").call("kiosk", request, PATIENCE)
    return reply


def wrong_programme(reply: Any, _earlier: list[Any]) -> str | None:
    return None if reply == PROGRAMME else "no programme"


def wrong_ticket(reply: Any, earlier: list[Any]) -> str | None:
    return sold_twice(reply, earlier) if str(reply).startswith("seat ") else NO_TICKET


def group_rate(run: Run) -> float:
    arrived = sum(one.lane == GROUPS for one in run.customers)
    return 10 if arrived < GROUP * len(run.pressed(SEND)) else 0


def queue(run: Run) -> str:
    readers = len(run.waiting(READERS))
    return f"At the kiosk now: {len(run.waiting()) - readers} to buy, {readers} for the programme"


def can_cut(run: Run) -> bool:
    rows = (run.row("hall"), run.row("kiosk"))
    return not run.faults() and all(row and row.status == "running" for row in rows)


async def cut(run: Run, far: list[str]) -> None:
    near = [node.name for node in await run.cluster.nodes() if node.name not in far]
    await run.inject(run.cluster.chaos.partition([["scheduler", *near], far]))


async def cut_one(run: Run) -> str:
    node = (await run.box("hall").info()).node
    await cut(run, [node])
    return f"The cable to {node} is cut. The scheduler and your kiosk are on the other side."


async def cut_two(run: Run) -> str:
    near = (await run.box("kiosk").info()).node
    far = [node.name for node in await run.cluster.nodes() if node.name != near]
    await cut(run, far)
    return (
        f"The cable to {' and '.join(far)} is cut. The scheduler and your kiosk are alone on {near}'s side."
    )


async def heal(run: Run) -> str:
    await run.heal()
    await run.wait_for_nodes()
    return "The cable is repaired, and all nodes are back."


async def send_group(run: Run) -> str:
    return "Four buyers arrive together. Watch those behind them, who only want the programme."


def healed_at(run: Run, cut: Press) -> float:
    return min((press.at for press in run.pressed(HEAL) if press.at > cut.at), default=inf)


def buyers(customers: list[Customer]) -> list[Customer]:
    return [one for one in customers if one.lane != READERS]


def sells_through_a_cut(run: Run) -> str | None:
    for press in run.pressed(CUT_ONE):
        end = healed_at(run, press)
        for event in run.happened("sandbox_restarted", press.at, end):
            if event.sandbox == "hall" and any(not one.problem for one in buyers(run.between(event.at, end))):
                return f"The hall reopened on {event.node} after {event.at - press.at:.1f} s, and sells."
    return None


def closes_a_healthy_hall(run: Run) -> str | None:
    for press in run.pressed(CUT_TWO):
        end = healed_at(run, press)
        lost = run.happened("node_lost", press.at, end)
        left = run.between(lost[1].at, end) if len(lost) >= 2 else []
        readers = [one for one in left if one.lane == READERS]
        refused = [one for one in buyers(left) if one.problem == NO_TICKET and one.came > lost[1].at]
        if refused and len(readers) >= 3 and not any(one.problem for one in readers):
            return f"Nobody got a ticket, but {len(readers)} got the programme."
    return None


def delays_the_programme(run: Run) -> str | None:
    # Only buyers without a ticket have waited for the hall. Any other queue is that of a busy machine.
    refused = [one for one in buyers(run.between()) if one.problem == NO_TICKET]
    for reader in run.between(lane=READERS):
        ahead = [one for one in refused if one.came < reader.came < one.came + one.wait]
        if len(ahead) >= 2 and not reader.problem:
            if reader.wait > PROMISE:
                return f"Behind {len(ahead)} buyers, a reader waited {reader.wait:.1f} s."
            if all(one.came + one.wait > reader.came + reader.wait + 0.5 for one in ahead):
                return "Your kiosk avoids that: a reader overtook the buyers."
    return None


DRILL = Drill(
    "Cut the cable",
    of="kiosk",
    about="Your kiosk and the scheduler are on alpha's side, and the hall is on another node. Every second a reader "
    "asks the kiosk for the programme, and every four seconds a buyer wants a ticket.",
    open=open_shop,
    lanes=[
        Lane(READERS, partial(ask, "programme"), rate=1, problem=wrong_programme, at="kiosk"),
        Lane(BUYERS, partial(ask, "buy"), rate=0.25, problem=wrong_ticket, queue=8, at="kiosk"),
        Lane(GROUPS, partial(ask, "buy"), rate=group_rate, problem=wrong_ticket, queue=12, at="kiosk"),
    ],
    controls=[
        Button(CUT_ONE, cut_one, when=can_cut),
        Button(CUT_TWO, cut_two, when=can_cut),
        Button(HEAL, heal, when=lambda run: run.faults()),
        Button(SEND, send_group),
    ],
    strip=queue,
    layers=["nodes", "leases", "callers"],
    goals=[
        Goal(
            "Sell through a cut",
            "Cut the hall off, and sell a ticket before you heal the cut.",
            "The scheduler reached two of three nodes, so it waited out the lease and failed over.",
            sells_through_a_cut,
            hint="Press **Cut off the hall's node**, and wait ten seconds.",
        ),
        Goal(
            "Close a healthy hall",
            "Find a cut after which no hall reopens. What can your kiosk still do?",
            "One node of three is no quorum, so nothing fails over. A cached reply needs no hall.",
            closes_a_healthy_hall,
            hint="**Heal** the cut, press **Cut off two nodes**, and wait ten seconds.",
        ),
        Goal(
            "Delay the programme",
            "The programme needs no hall. Can you still make a reader wait over five seconds?",
            "A server handles one call at a time, so waiting in `handle_call` delays everyone.",
            delays_the_programme,
            hint="While two nodes are cut off, press **Send four buyers**, twice if necessary.",
        ),
    ],
    solution=[[3, CUT_ONE], [HEAL, 3, CUT_TWO], [SEND, 14]],
)
