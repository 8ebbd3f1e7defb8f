"""The drill of lesson 10: the learner freezes the hall's node, steps through its failover, and delivers a late note."""

import asyncio
from collections.abc import Callable
from typing import Any

from superlearner import Checkpoint, SuperlearnerError
from superlearner.otp import child
from superlearner.teaching.content.shop import Hall
from superlearner.teaching.drill import PATIENCE, Button, Drill, Goal, Lane, Press, Run, Steps, sold_twice

STEPS = ("The lease expires", "Start a new hall", "Switch the name")
#: The index of each step at which the cluster can wait.
HELD = {"start": 1, "switch": 2}
#: Seconds of a stall that the lease outlasts, and for which a freeze and its hold last at most.
STALL = 1.5
HOLD = PATIENCE - 10
#: Seconds between two notes for the board.
NOTES = 3.0
SEATS = 1000
FREEZE_BRIEFLY, FREEZE, THAW = f"Freeze for {STALL} s", "Freeze", "Thaw"
NEXT, DELIVER = "Next step", "Deliver the late note"
MISLED = "misled"


def open_shop(run: Run) -> None:
    apart = {"part": "board"}  # the board must not freeze with the hall's node
    stored = Checkpoint(durability="reply")
    run.start(Hall, "hall", node="alpha", checkpoint=stored, anti_affinity=apart)
    run.start(child(run.code, id="Board", name="Board"), "board", node="beta", labels=apart)
    run.facts.update(newest={"text": "welcome", "epoch": 0}, shown="welcome", late=None)


# -- The board ----------------------------------------------------------------------------------------------


async def write_note(run: Run) -> dict[str, Any]:
    hall = run.box("hall")
    await hall.call("Hall", "programme", PATIENCE, idempotent=True)  # only a hall that serves can write
    epoch = (await hall.info()).epoch
    clock = round(10_000 + run.now - 100 * epoch, 2)  # each new hall's clock is behind
    return {"text": f"{SEATS - len(run.between())} seats are free", "epoch": epoch, "clock": clock}


async def show(run: Run, note: dict[str, Any]) -> Any:
    """Deliver a note, and return what the board then shows."""
    try:
        return await run.box("board").call("Board", note, PATIENCE)
    except SuperlearnerError:  # the learner's board has crashed
        return "an error"


async def send_notes(run: Run) -> None:
    while True:
        note = await write_note(run)
        if (
            not run.pressed(DELIVER) or run.now > run.pressed(DELIVER)[0].ended + NOTES
        ):  # time to read a late one
            run.facts.update(shown=await show(run, note), newest=note)
        await asyncio.sleep(NOTES)


async def buy(run: Run, order: str) -> Any:
    is_misled = run.facts["shown"] != run.facts["newest"]["text"]
    seat = await run.box("hall").call("Hall", "buy", PATIENCE, request_id=order)
    return MISLED if is_misled else seat


def problem(reply: Any, earlier: list[Any]) -> str | None:
    return MISLED if reply == MISLED else sold_twice(reply, earlier)


def has_stale_note(run: Run) -> bool:
    late, newest = run.facts["late"], run.facts["newest"]
    return bool(late) and late["epoch"] < newest["epoch"] and late["text"] != newest["text"]


async def deliver(run: Run) -> str:
    late = run.facts["late"]
    shown = await show(run, late)
    run.facts.update(shown=shown, late=None)
    newest = run.facts["newest"]
    if shown == newest["text"]:
        run.note(rejected=f"Your board rejected epoch {late['epoch']}, since it had seen {newest['epoch']}.")
    return f"The old hall's note says “{late['text']}”. Your board now shows “{shown}”."


# -- The freeze ---------------------------------------------------------------------------------------------


def held_step(run: Run) -> int:
    """Return the index of the step at which the failover waits; 0 if none does."""
    row = run.row("hall")
    return HELD[row.held.name] if row and row.held else 0


def is_frozen(run: Run) -> bool:
    return bool(run.faults("pause_node"))


def was_lost(run: Run, freeze: Press) -> bool:
    """Return whether the lease of a frozen node has expired."""
    return any(event.node == freeze.facts.get("node") for event in run.happened("node_lost", freeze.at))


def next_step(run: Run) -> int:
    freezes = run.pressed(FREEZE)
    if not (freezes and run.faults() and was_lost(run, freezes[0])):
        return 0
    return held_step(run) or (HELD["start"] if run.faults("hold") else len(STEPS))


async def until(is_done: Callable[[], object]) -> None:
    while not is_done():  # noqa: ASYNC110 - the stage has no event to wait for
        await asyncio.sleep(0.05)


async def pause(run: Run, seconds: float) -> str:
    node = str((await run.box("hall").info()).node)
    run.note(node=node)
    await run.inject(run.cluster.chaos.pause_node(node, seconds, sandboxes=True))
    return node


async def freeze_briefly(run: Run) -> str:
    node = await pause(run, STALL)
    await asyncio.sleep(STALL + 1)
    await run.heal()
    if was_lost(run, run.presses[-1]):
        await run.wait_for_nodes()
        return f"This machine is busy, so {node} was silent for longer, and its lease has expired. Try again."
    return f"{node} was silent for {STALL} s, and then renewed its lease."


async def freeze(run: Run) -> str:
    run.facts["late"] = await write_note(run)
    await run.inject(run.cluster.chaos.hold(run.id("hall"), HOLD))
    node = await pause(run, HOLD)
    run.spawn(announce(run, node))
    return f"{node} is frozen, and the hall's last note is stuck in the network. Watch the lease run out."


async def announce(run: Run, node: str) -> None:
    """Report what happens without a click: the lease expires, and in the end so does the hold."""
    began = run.presses[-1]
    await until(lambda: held_step(run) or not run.faults("hold"))
    if held_step(run):
        run.say(
            f"{node}'s lease has expired, so the scheduler may replace the hall. It waits for your next step."
        )
        await asyncio.sleep(began.at + HOLD - 0.5 - run.now)
        if run.pressed(FREEZE)[0] is began and run.faults():
            run.say("The faults of this drill always expire, so the cluster now recovers without you.")


async def take_step(run: Run) -> str:
    if held_step(run) == HELD["start"]:
        await run.cluster.chaos.next_step(run.id("hall"))
        await until(lambda: held_step(run) == HELD["switch"] or not run.faults("hold"))
        return "A new hall has loaded the checkpoint, with a higher epoch. No calls reach it yet."
    await run.heal("hold")
    await until(lambda: not held_step(run))
    old = " The frozen hall knows nothing of this." if is_frozen(run) else ""
    return f"The name points to the new hall, which serves the queue.{old}"


async def thaw(run: Run) -> str:
    began = run.pressed(FREEZE)[0]
    node = began.facts["node"]
    await run.heal("pause_node")
    await asyncio.sleep(1)  # its next heartbeat decides
    if not was_lost(run, began):
        run.facts["late"] = None
        await run.heal("hold")
        return f"{node} woke up in time, and has renewed its lease."
    await run.wait_for_nodes()
    rest = " Customers wait until you finish the failover." if run.faults("hold") else ""
    return f"{node} woke up too late. It has stopped its hall, and rejoined empty.{rest}"


def is_calm(run: Run) -> bool:
    return not run.faults() and not held_step(run)


# -- The goals ----------------------------------------------------------------------------------------------


def longest_wait(run: Run, freeze: Press, end: float) -> float | None:
    """Return the longest wait of those who came from a freeze until `end`, once each has a seat of their own."""
    queue = [one for one in run.customers if freeze.at < one.came < end]
    is_served = all(one.left is not None and one.problem in {"", MISLED} for one in queue)
    return max(one.wait for one in queue) if queue and is_served and run.now > end else None


def only_stalls(run: Run) -> str | None:
    for press in run.pressed(FREEZE_BRIEFLY):
        wait = longest_wait(run, press, press.ended)
        if wait and not run.happened("node_lost", press.at, press.ended):
            return f"Customers waited up to {wait:.1f} s, and the same hall served them."
    return None


def wakes_too_late(run: Run) -> str | None:
    for press in run.pressed(FREEZE):
        fenced = [one for one in run.happened("node_fenced", press.at) if one.node == press.facts.get("node")]
        if fenced and (wait := longest_wait(run, press, fenced[0].at + 1)):
            return f"No: a new hall served the queue, after up to {wait:.0f} s."
    return None


def rejects_the_late_note(run: Run) -> str | None:
    return next((press.facts["rejected"] for press in run.presses if "rejected" in press.facts), None)


DRILL = Drill(
    "Freeze a node",
    of="board",
    about="A hall sells a seat every second, and every few seconds the drill carries its note to your board. "
    "**Freeze** stops the hall's node until you thaw it, and delays one note. The failover then waits for you before "
    "each step.",
    open=open_shop,
    lanes=[Lane("hall", buy, rate=1, problem=problem, queue=120, at="hall")],
    controls=[
        Button(FREEZE_BRIEFLY, freeze_briefly, when=is_calm),
        Button(FREEZE, freeze, when=is_calm),
        Button(THAW, thaw, when=is_frozen),
        Button(NEXT, take_step, when=held_step),
        Button(DELIVER, deliver, when=has_stale_note),
    ],
    strip=Steps(STEPS, next_step),
    background=send_notes,
    layers=["nodes", "leases", "epochs", "registry", "callers"],
    goals=[
        Goal(
            "Only slow",
            "Freeze the hall's node for less than its lease. What does that cost?",
            "Until a lease expires, the scheduler must assume that the node is alive.",
            only_stalls,
            hint=f"Press **{FREEZE_BRIEFLY}**.",
        ),
        Goal(
            "Wake up too late",
            "Let the lease expire, and thaw the node. Its hall is intact. Does it sell again?",
            "Once its lease has expired, a hall is fenced, even if it was never dead.",
            wakes_too_late,
            hint="Press **Freeze**, then **Next step** twice, and **Thaw**. Also try thawing earlier.",
        ),
        Goal(
            "Deliver the late note",
            "After a failover, the old hall's last note is still on its way. Let it arrive.",
            "Fencing the node did not stop a note that had already left.",
            rejects_the_late_note,
            hint="Finish a failover, and press **Deliver the late note**.",
        ),
    ],
    solution=[[3, FREEZE_BRIEFLY], [2, FREEZE, 5, NEXT, 2, NEXT, 2, THAW], [DELIVER]],
)
