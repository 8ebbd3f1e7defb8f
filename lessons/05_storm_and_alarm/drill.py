"""The drill of lesson 5: the learner closes the bank, and watches their adapter back off."""

import asyncio
from collections.abc import Awaitable
from dataclasses import dataclass
from itertools import pairwise
from math import inf
from typing import Any

from superlearner import Checkpoint
from superlearner.otp import GenServer, Reply, child, supervisor
from superlearner.teaching.content.shop import Hall
from superlearner.teaching.drill import PATIENCE, Button, Drill, Goal, Lane, Run, sold_twice

CLOSE, OPEN, OPEN_LATE = "Close the bank", "Open the bank", "Open after next attempt"
KILL = "Kill the adapter"
ATTEMPTS = "attempts"
CARD, CASH, NEEDLESS, REFUSED = "paid by card", "cash only", "cash while open", "refused"
#: Seconds of an outage that counts as long, and for which attempts are counted before and after a kill.
LONG = 10
WINDOW = 3
#: Seconds between two reports of the bank, and the most attempts in one. A storm must not flood the chart.
REPORT = 0.4
MOST = 10


class Bank(GenServer):
    """Reports its connection attempts. While it is ``"opening"``, it refuses one more."""

    def init(self) -> dict[str, Any]:
        return {"door": "open", "attempts": []}

    def handle_call(self, request: str, sender: Any, bank: dict[str, Any]) -> Reply:
        now = asyncio.get_running_loop().time()
        match request:
            case "connect":
                answer = "open" if bank["door"] == "open" else "closed"
                door = "open" if bank["door"] == "opening" else bank["door"]
                return Reply(answer, {"door": door, "attempts": [*bank["attempts"], (now, answer)][-MOST:]})
            case "open" | "opening" | "closed":
                return Reply(request, bank | {"door": request})
        report = bank["door"], [(now - at, answer) for at, answer in bank["attempts"]]
        return Reply(report, bank | {"attempts": []})


@dataclass
class Outage:
    closed: float
    opened: float = inf


def open_shop(run: Run) -> None:
    bank = run.start(child(Bank, id="Bank", name="Bank"), "bank", checkpoint=Checkpoint(every=None))
    cards = child(run.code, f"{bank.id}/Bank", id="cards", name="cards")
    app = supervisor([child(Hall, id="hall", name="hall"), cards])
    run.start(app, node=bank.info().node, checkpoint=Checkpoint(every=None))
    run.facts["outages"] = []


def outage(run: Run) -> Outage | None:
    """Return the current outage; None while the bank is open."""
    return next((one for one in run.facts["outages"] if one.opened == inf), None)


async def watch_bank(run: Run) -> None:
    while True:
        current = outage(run)  # before the call, since an older report says nothing about a newer outage
        door, report = await run.box("bank").call("Bank", "report", PATIENCE)
        for ago, answer in report:
            if ago < run.now:
                run.record(ATTEMPTS, answer, "" if answer == "open" else REFUSED, ago=ago)
        if current and door == "open":
            current.opened = run.now
            run.say("The bank is open again. The adapter will find out at its next attempt.")
        if run.presses and not outage(run) and any(answer == "open" for _, answer in report):
            run.say("The adapter has connected to the bank.")
        await asyncio.sleep(REPORT)


def buy(run: Run, _order: str) -> Awaitable[Any]:
    reply: Awaitable[Any] = run.box().call("hall", "buy", PATIENCE)
    return reply


async def pay(run: Run, _order: str) -> Any:
    was_open = not outage(run)
    reply = await run.box().call("cards", "pay", PATIENCE)
    is_closing = bool(run.presses) and run.presses[-1].label == CLOSE and run.presses[-1].ended == inf
    return NEEDLESS if reply == CASH and was_open and not is_closing else reply


async def close_bank(run: Run) -> str:
    await run.box("bank").call("Bank", "closed")
    run.facts["outages"].append(Outage(run.now))
    await run.box().terminate("cards")
    await run.next_customer("cards")
    return "The bank is closed. The adapter lost its connection, and was restarted. Watch its attempts."


async def open_bank(run: Run) -> str:
    await run.box("bank").call("Bank", "open")
    return "The bank is opening…"


async def open_bank_late(run: Run) -> str:
    await run.box("bank").call("Bank", "opening")
    return "The bank will refuse one more attempt, and open right after it…"


def attempts(run: Run, start: float, end: float = inf) -> list[float]:
    return [one.came for one in run.between(start, end, ATTEMPTS) if one.problem]


async def kill_adapter(run: Run) -> str:
    began = run.now
    await run.box().terminate("cards")
    run.say("The supervisor has restarted the adapter. Watch its attempts…")
    await asyncio.sleep(WINDOW + REPORT)
    if not outage(run):
        return "The supervisor has restarted the adapter, and the bank is open."
    before, after = len(attempts(run, began - WINDOW, began)), len(attempts(run, began, began + WINDOW))
    run.note(before=before, after=after)
    return f"Attempts in the {WINDOW} s before the kill: {before}. In the {WINDOW} s after it: {after}."


def waits(times: list[float]) -> list[float]:
    return [later - earlier for earlier, later in pairwise(times)]


def retry_waits(run: Run, one: Outage) -> list[float]:
    """Return the waits before the adapter's retries in an outage. Its first attempt after a kill is no retry."""
    kills = [press.at for press in run.pressed(KILL) if one.closed < press.at < one.opened]
    lives = pairwise(sorted([one.closed, *kills, one.opened]))
    return [wait for life in lives for wait in waits(attempts(run, *life))]


def gauge(run: Run) -> str:
    if not (current := outage(run)):
        return "The bank is open."
    latest = ", ".join(f"{wait:.1f} s" for wait in waits(attempts(run, current.closed))[-8:])
    return f"The bank has been closed for {run.now - current.closed:.0f} s. Waits between attempts: {latest or 'none'}."


def rides_it_out(run: Run) -> str | None:
    for one in run.facts["outages"]:
        end = min(one.opened, run.now)
        sales, tries = run.between(one.closed, end, "hall"), attempts(run, one.closed, end)
        has_sold = sales and not any(sale.problem for sale in sales)
        if end - one.closed >= LONG and has_sold and max(retry_waits(run, one), default=0) > 1:
            return f"The hall sold {len(sales)} seats, and the bank got only {len(tries)} attempts."
    return None


def forgets_the_backoff(run: Run) -> str | None:
    for press in run.pressed(KILL):
        before, after = press.facts.get("before", 0), press.facts.get("after", 0)
        if after >= max(before + 2, 2 * before):  # a steady storm varies a little, too
            return f"Attempts in {WINDOW} s rose from {before} to {after}."
    return None


def comes_back_late(run: Run) -> str | None:
    for one in run.facts["outages"]:
        later = [customer for customer in run.between(lane="cards") if customer.came > one.opened]
        back = next((customer for customer in later if customer.reply != NEEDLESS), None)
        is_late = back and back.reply == CARD and back is not later[0] and back.came - one.opened >= 2
        if back and is_late and retry_waits(run, one):
            return f"Cards came back {back.came - one.opened:.0f} s after the bank."
    return None


DRILL = Drill(
    "Close the bank",
    of="cards",
    about="Customers buy seats at the hall, and try to pay by card. The third row of the chart shows each attempt to "
    "connect to the bank. Closing the bank also kills the adapter, as a broken connection would.",
    open=open_shop,
    lanes=[
        Lane("hall", buy, problem=sold_twice),
        Lane("cards", pay, problem=lambda reply, _earlier: None if reply == CARD else str(reply)),
        Lane(ATTEMPTS, at="bank"),
    ],
    controls=[
        Button(CLOSE, close_bank, when=lambda run: not outage(run)),
        Button(OPEN, open_bank, when=outage),
        Button(OPEN_LATE, open_bank_late, when=outage),
        Button(KILL, kill_adapter),
    ],
    chart="lane",
    strip=gauge,
    background=watch_bank,
    layers=["supervisors"],
    goals=[
        Goal(
            "Ride out an outage",
            f"Keep the bank closed for {LONG} s. What do the hall's customers and the bank notice?",
            "The adapter stayed up and backed off, so its supervisor had no reason to give up.",
            rides_it_out,
            hint=f"Press **{CLOSE}**, and wait.",
        ),
        Goal(
            "Start a small storm",
            "Once the attempts have become rare, make the adapter retry quickly again.",
            "The wait is part of its state, so a restart forgets it. That is why a crash loop defeats a backoff.",
            forgets_the_backoff,
            hint=f"Keep the bank closed for {LONG} s, and then press **{KILL}**.",
        ),
        Goal(
            "Keep an open bank waiting",
            "Make customers pay cash for at least 2 s although the bank is open.",
            "The adapter was still waiting for its timer. That is the price of backoff, and a cap limits it.",
            comes_back_late,
            hint=f"Let the waits grow for {LONG} s, and then press **{OPEN_LATE}**.",
        ),
    ],
    solution=[[2, CLOSE, 10], [1, KILL], [7, OPEN_LATE]],
)
