"""The drill of lesson 4: the learner kills the parts of their own tree, and sees which queues notice."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import Any

from superlearner import Checkpoint, NoProcess, ProcessDied
from superlearner.otp import GenServer, Reply, call, self_
from superlearner.teaching.drill import PATIENCE, Button, Drill, Goal, Lane, Run, sold_twice

#: Seconds that a part takes to start. Otherwise, no customer would ever meet a restart.
START = 1.0
CLOSED, STALE = "closed", "stale price"
BURST = "Kill till 4 times"


class Part(GenServer):
    """Counts the requests to ``"take"`` a number."""

    async def init(self) -> int:
        await asyncio.sleep(START)
        return 0

    def handle_call(self, request: str, sender: Any, count: int) -> Reply:
        count += request == "take"
        return Reply(count, count)


class Prices(GenServer):
    """Has another price list after each start."""

    async def init(self) -> str:
        await asyncio.sleep(START)
        return f"the list of {self_()}"

    def handle_call(self, request: str, sender: Any, prices: str) -> Reply:
        return Reply(prices, prices)


class Till(GenServer):
    """Sells seats at the prices that it fetched when it started."""

    async def init(self) -> Any:
        await asyncio.sleep(START)
        return await call("prices", "look")

    async def handle_call(self, request: str, sender: Any, prices: str) -> Reply:
        try:
            is_stale = prices != await call("prices", "look")
            return Reply(STALE if is_stale else f"seat {await call('seats', 'take')}", prices)
        except NoProcess, ProcessDied:  # only its supervisor's strategy should restart it with another part
            return Reply(CLOSED, prices)


PARTS = {"prices": Prices, "seats": Part, "till": Till, "visitors": Part}


def staffed(spec: Any) -> Any:
    """Return the learner's tree with working parts, since those of the exercise do nothing."""
    if hasattr(spec, "children"):
        return replace(spec, children=tuple(map(staffed, spec.children)))
    return replace(spec, start=PARTS[spec.name], args=()) if spec.name in PARTS else spec


def open_shop(run: Run) -> None:
    run.start(staffed(run.code()), checkpoint=Checkpoint(every=None))


def customers_of(part: str, request: str, harm: Callable[[Any, list[Any]], str | None] | None = None) -> Lane:
    async def ask(run: Run, _order: str) -> Any:
        try:
            return await run.box().call(part, request, PATIENCE)
        except NoProcess, ProcessDied:
            return CLOSED

    def problem(reply: Any, earlier: list[Any]) -> str | None:
        if reply in {CLOSED, STALE}:
            return str(reply)
        return harm(reply, earlier) if harm else None

    return Lane(part, ask, problem=problem)


def count_lost(count: int, earlier: list[Any]) -> str | None:
    return "count lost" if count == 1 and count in earlier else None


async def pids(run: Run) -> dict[str, Any]:
    return {one.name: one.pid for one in await run.box().processes() if one.name in PARTS}


async def kill(run: Run, victim: str, times: int = 1) -> str:
    """Kill a part, and note which parts are new once all serve customers again."""
    began = run.now
    before = await pids(run)
    for _ in range(times):
        if not run.happened("supervisor_gave_up", began):
            with suppress(NoProcess):
                await run.box().terminate(victim)
            await asyncio.sleep(0.4)
    for _ in range(2 * len(PARTS)):  # a part that is never restarted must not block the buttons
        if CLOSED not in [one.problem for one in await asyncio.gather(*map(run.next_customer, PARTS))]:
            break
    after = await pids(run)
    restarted = [part for part in PARTS if part in after and after[part] != before.get(part)]
    gave_up = [event.name for event in run.happened("supervisor_gave_up", began)]
    run.note(restarted=restarted, gave_up=gave_up)
    cause = f"The supervisor {gave_up[-1]} gave up." if gave_up else f"You killed {victim}."
    return f"{cause} Restarted: {', '.join(restarted) or 'nothing'}."


def kills(victim: str) -> Button:
    return Button(f"Kill {victim}", lambda run: kill(run, victim))


def restarts_two(run: Run) -> str | None:
    if run.pressed("Kill seats", restarted=["seats", "till"]):
        return "Seats and till restarted, in that order."
    return None


def sells_twice(run: Run) -> str | None:
    for press in run.pressed("Kill prices"):
        seats = [
            one.reply for one in run.between(press.at, press.until, "till") if one.problem == "sold twice"
        ]
        if "seats" in press.facts.get("restarted", ()) and "seat 1" in seats:
            return "Seat 1 was sold again."
    return None


def escalates(run: Run) -> str | None:
    for press in run.pressed(BURST) + run.pressed("Kill till"):
        if press.facts.get("gave_up") and press.facts["restarted"] == ["prices", "seats", "till"]:
            return f"The supervisor {press.facts['gave_up'][-1]} gave up."
    return None


DRILL = Drill(
    "Who else must fall?",
    of="shop",
    about="Your tree gets working parts, and each has its own queue of customers. A real restart takes about a "
    "millisecond. Here each part takes a second to start, so that you can see it.",
    open=open_shop,
    lanes=[
        customers_of("prices", "look"),
        customers_of("seats", "look"),
        customers_of("till", "buy", sold_twice),
        customers_of("visitors", "take", count_lost),
    ],
    controls=[*map(kills, PARTS), Button(BURST, lambda run: kill(run, "till", times=4))],
    chart="lane",
    layers=["supervisors"],
    goals=[
        Goal(
            "Two with one kill",
            "Find the one kill that restarts exactly two parts.",
            "Prices comes earlier in the list, and visitors has another supervisor, so both were spared.",
            restarts_two,
            hint="Which part has exactly one other after it? Press **Kill seats**.",
        ),
        Goal(
            "Sell a seat twice",
            "Make seats forget its sales, with a single kill of another part.",
            "Seats was healthy, but it restarted with prices and lost its state. Even a correct tree has that cost.",
            sells_twice,
            hint="What does seats depend on? Press **Kill prices**.",
        ),
        Goal(
            "Fall upwards",
            "Prices does not depend on the till. Make it restart anyway, by killing only the till.",
            "The one above it restarted that whole branch. The failure went no further, so visitors kept its count.",
            escalates,
            hint=f"Remember the restart limit of lesson 3. Press **{BURST}**.",
        ),
    ],
    solution=[[3, "Kill seats"], [3, "Kill prices"], [4, BURST, 1]],
)
