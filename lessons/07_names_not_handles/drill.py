"""The drill of lesson 7: the three kiosks sell side by side, while the learner restarts and moves their hall."""

import asyncio
from collections.abc import Awaitable
from functools import partial
from typing import Any

from superlearner import Checkpoint
from superlearner.otp import GenServer, Reply, call, cast, child, supervisor, whereis
from superlearner.teaching.drill import PATIENCE, Button, Customer, Drill, Goal, Lane, Press, Run, sold_twice

STATION, HOTEL, YOURS = "station", "hotel", "yours"
KILL, MIGRATE, KILL_NODE = "Kill the hall", "Migrate the hall", "Kill its node"
KILL_STATION, KILL_HOTEL = "Kill the station's kiosk", "Kill the hotel's kiosk"
VANISHED = "vanished"
#: Seconds that a cast has to reach the hall.
DELIVERY = 1.0


class Hall(GenServer):
    """Also lists the orders that were cast to it, since only the hall can tell whether one has arrived."""

    def init(self) -> dict[str, Any]:
        return {"sold": 0, "casts": []}

    def handle_call(self, request: Any, sender: Any, hall: dict[str, Any]) -> Reply:
        if isinstance(request, tuple):
            _, order = request
            return Reply(order in hall["casts"], hall)
        return Reply(f"seat {hall['sold'] + 1}", hall | {"sold": hall["sold"] + 1})

    def handle_cast(self, order: Any, hall: dict[str, Any]) -> dict[str, Any]:
        return {"sold": hall["sold"] + 1, "casts": [*hall["casts"], order]}


class StationKiosk(GenServer):
    async def init(self, hall: str) -> Any:
        return await whereis(hall)

    async def handle_call(self, order: Any, sender: Any, pid: Any) -> Reply:
        return Reply(await call(pid, "buy"), pid)


class HotelKiosk(GenServer):
    async def init(self, hall: str) -> Any:
        return await whereis(hall)

    def handle_call(self, order: Any, sender: Any, pid: Any) -> Reply:
        cast(pid, order)
        return Reply("Thank you for your order!", pid)


def open_shop(run: Run) -> None:
    apart = {"part": "kiosks"}  # the kiosks must not die with the hall's node
    hall = child(Hall, id="Hall", name="Hall")
    run.start(hall, "hall", node="alpha", checkpoint=Checkpoint(durability="reply"), anti_affinity=apart)
    kinds = {STATION: StationKiosk, HOTEL: HotelKiosk, YOURS: run.code}
    kiosks = [child(kind, f"{run.id('hall')}/Hall", id=name, name=name) for name, kind in kinds.items()]
    # However often one kiosk crashes, the others stay open.
    run.start(supervisor(kiosks, max_restarts=100, max_seconds=1), "kiosks", node="beta", labels=apart)


def order_at(kiosk: str, run: Run, order: str) -> Awaitable[Any]:
    reply: Awaitable[Any] = run.box("kiosks").call(kiosk, order, PATIENCE)
    return reply


async def order_at_hotel(run: Run, order: str) -> Any:
    thanks = await order_at(HOTEL, run, order)
    for pause in (0, 0.2, DELIVERY):
        await asyncio.sleep(pause)
        if await run.box("hall").call("Hall", ("has", order), PATIENCE, idempotent=True):
            return thanks
    return VANISHED


def wrong_ticket(reply: Any, earlier: list[Any]) -> str | None:
    return sold_twice(reply, earlier) if str(reply).startswith("seat ") else "no ticket"


async def wait_for_hall(run: Run) -> str:
    """Wait until the hall replies again, and return its node."""
    await run.box("hall").call("Hall", ("has", ""), PATIENCE, idempotent=True)
    return str((await run.box("hall").info()).node)


async def kill_hall(run: Run) -> str:
    await run.cluster.chaos.kill_sandbox(run.id("hall"))
    return (
        f"You killed the hall's sandbox. It has restarted on {await wait_for_hall(run)}, with all its sales."
    )


async def migrate_hall(run: Run) -> str:
    move = await run.box("hall").migrate()
    return f"The hall has moved from {move.source} to {move.target}, as planned. It did not crash."


async def kill_node(run: Run) -> str:
    node = (await run.box("hall").info()).node
    await run.cluster.chaos.kill_node(node)
    run.say(f"You killed {node}, and it is starting again…")
    await run.wait_for_nodes()
    return f"You killed {node}, and it has rejoined. The hall has failed over to {await wait_for_hall(run)}."


async def kill_kiosk(kiosk: str, run: Run) -> str:
    await run.box("kiosks").kill(kiosk)
    return f"You killed the {kiosk}'s kiosk. Its supervisor has started a new one, which ran init."


def after(run: Run, press: Press, lane: str) -> list[Customer]:
    """Return the customers of a lane who have left since a press, and came before the next one."""
    return [one for one in run.between(press.at, lane=lane) if one.came < press.until]


def lost(run: Run, press: Press, lane: str) -> int:
    return sum(bool(one.problem) for one in after(run, press, lane))


def sells_again(run: Run, press: Press, lane: str) -> bool:
    later = [one for one in after(run, press, lane) if one.came > press.ended]
    return len(later) >= 2 and not any(one.problem for one in later[-2:])


def only_the_name_held(run: Run, press: Press) -> bool:
    """Return whether both kiosks with a pid lost orders after a press, and the learner's lost none."""
    have_lost = lost(run, press, STATION) >= 1 and lost(run, press, HOTEL) >= 3
    sell = sells_again(run, press, STATION) and sells_again(run, press, YOURS)
    return have_lost and sell and not lost(run, press, YOURS)


def three_outcomes(run: Run) -> str | None:
    for press in run.pressed(KILL) + run.pressed(KILL_NODE):
        if only_the_name_held(run, press):
            return (
                f"Lost so far: station {lost(run, press, STATION)}, hotel {lost(run, press, HOTEL)}, yours 0."
            )
    return None


def cures_the_hotel(run: Run) -> str | None:
    for press in run.pressed(KILL_HOTEL):
        earlier = [one for one in run.between(lane=HOTEL) if one.came < press.at and one.problem == VANISHED]
        was_ill = any(one.came > press.at - 5 for one in earlier)
        if was_ill and sells_again(run, press, HOTEL):
            return f"The hotel sells again, after {len(earlier)} lost orders."
    return None


def moves_the_hall(run: Run) -> str | None:
    for press in run.pressed(MIGRATE):
        if run.happened("sandbox_moved", press.at, press.until) and only_the_name_held(run, press):
            return "Only your kiosk lost no order."
    return None


DRILL = Drill(
    "Three kiosks, one hall",
    of="kiosk",
    about="Three kiosks sell for one hall. The station's calls a stored pid, the hotel's casts to one, and the third "
    "is yours. After each order at the hotel, the drill asks the hall whether it has arrived.",
    open=open_shop,
    lanes=[
        Lane(STATION, partial(order_at, STATION), rate=1, at="kiosks"),
        Lane(HOTEL, order_at_hotel, rate=1, problem=lambda reply, _: VANISHED * (reply == VANISHED), at=""),
        Lane(YOURS, partial(order_at, YOURS), rate=1, problem=wrong_ticket, at="kiosks"),
    ],
    controls=[
        Button(KILL, kill_hall),
        Button(KILL_NODE, kill_node),
        Button(MIGRATE, migrate_hall),
        Button(KILL_STATION, partial(kill_kiosk, STATION)),
        Button(KILL_HOTEL, partial(kill_kiosk, HOTEL)),
    ],
    chart="lane",
    layers=["epochs"],
    goals=[
        Goal(
            "One kill, three outcomes",
            "Kill the hall once, and watch for a while. How many orders does each kiosk lose?",
            "A call to a stale pid fails, a cast vanishes, and a name finds the new hall.",
            three_outcomes,
            hint="Press **Kill the hall**, and wait five seconds.",
        ),
        Goal(
            "Cure a kiosk",
            "After that, one kiosk looks healthy but sells nothing. Make it sell again.",
            "Its restart looked up the new pid. The station's kiosk got that for free, by crashing.",
            cures_the_hotel,
            hint="Press **Kill the hotel's kiosk**.",
        ),
        Goal(
            "Lose orders without a fault",
            "Kill nothing. Can a stored pid still go stale?",
            "A migration keeps the state and the name, but the hall is a new process, with a new pid.",
            moves_the_hall,
            hint="Press **Migrate the hall**, and wait five seconds.",
        ),
    ],
    solution=[[3, KILL], [2, KILL_HOTEL], [MIGRATE]],
)
