"""The drill of lesson 9: the learner steps through a real migration, and kills either node."""

import asyncio
from collections.abc import Awaitable
from typing import Any

from superlearner import SuperlearnerError
from superlearner.otp import child
from superlearner.teaching.drill import PATIENCE, Button, Drill, Goal, Lane, Press, Run, Steps, sold_twice

STEPS = ("Close and checkpoint", "Start on the new node", "Switch the name", "Stop the old hall")
#: The index of each step at which the cluster can wait.
HELD = {"start": 1, "switch": 2, "stop": 3}
#: Seconds for which the cluster waits in all: less than a customer does.
HOLD = PATIENCE - 10
NEWS = (
    "The hall has closed its door and saved its state. The cluster waits for you, and so do the customers.",
    "Two halls exist, with the same state. The name still points to the old one, and neither sells.",
    "The name points to the new hall, which serves the queue. The old one is still there, closed.",
    "The old hall is gone, and the migration is complete.",
)
MIGRATE, NEXT, KILL_OLD, KILL_NEW = "Begin to migrate", "Next step", "Kill the old node", "Kill the new node"


def open_hall(run: Run) -> None:
    run.start(child(run.code, str(run.folder / "paper"), id="Hall", name="Hall"), "hall", node="alpha")


def buy(run: Run, order: str) -> Awaitable[Any]:
    reply: Awaitable[Any] = run.box("hall").call("Hall", "buy", PATIENCE, request_id=order)
    return reply


def next_step(run: Run) -> int:
    """Return the index of the step at which the migration waits; 0 if none does."""
    row = run.row("hall")
    return HELD[row.held.name] if row and row.held else 0


async def migrate(run: Run) -> None:
    try:
        await run.box("hall").migrate()
    except SuperlearnerError as error:
        run.say(error.what())
        await run.heal("hold")


async def notice_expiry(run: Run) -> None:
    began = run.presses[-1]
    await asyncio.sleep(HOLD - 0.5)
    if run.pressed(MIGRATE)[0] is began and next_step(run):
        run.say("A hold always expires, so the migration goes on without you.")


async def wait_beyond(run: Run, step: int) -> None:
    """Wait until the migration is held at a later step, or is over."""
    while run.faults("hold") and next_step(run) <= step:  # noqa: ASYNC110 - the stage has no event to wait for
        await asyncio.sleep(0.05)


async def begin(run: Run) -> str | None:
    run.spawn(notice_expiry(run))
    await run.inject(run.cluster.chaos.hold(run.id("hall"), HOLD))
    run.spawn(migrate(run))
    await wait_beyond(run, 0)
    return NEWS[0] if next_step(run) else None


async def take_step(run: Run) -> str | None:
    step = next_step(run)
    run.note(step=step)
    if step == HELD["stop"]:
        await run.heal("hold")
        while next_step(run):  # noqa: ASYNC110
            await asyncio.sleep(0.05)
        return NEWS[step]
    await run.cluster.chaos.next_step(run.id("hall"))
    await wait_beyond(run, step)
    return NEWS[step] if next_step(run) else None


async def kill(run: Run, node: str) -> str:
    run.note(step=next_step(run), node=node)
    await run.cluster.chaos.kill_node(node)
    await run.heal("hold")
    run.say(f"You killed {node}. The cluster recovers at full speed, and {node} is starting again…")
    await run.wait_for_nodes()
    return f"You killed {node}, and it has rejoined. The hall is on {(await run.box('hall').info()).node}."


async def kill_old(run: Run) -> str:
    return await kill(run, str(run.happened("sandbox_moving")[-1].node))


async def kill_new(run: Run) -> str:
    return await kill(run, run.happened("sandbox_moving")[-1].detail["target"])


def served_queue(run: Run, press: Press) -> list[float]:
    """Return the waits of those who were queueing at a press, if all were served well, and so was a later customer."""
    queue = [one for one in run.customers if one.came < press.at < one.came + one.wait]
    later = [one for one in run.between(press.at) if one.came > press.at]
    is_over = bool(later) and all(one.left is not None for one in queue)
    return [one.wait for one in queue] if is_over and not any(one.problem for one in queue + later) else []


def serves_the_queue(run: Run) -> str | None:
    for press in run.pressed(NEXT, step=HELD["switch"]):
        if (waits := served_queue(run, press)) and run.happened("sandbox_moved", press.at):
            return f"Step 3 served the queue of {len(waits)}, after up to {max(waits):.0f} s."
    return None


def survives(run: Run, label: str) -> Press | None:
    """Return a kill before the switch, after which the queue was served and no seat was sold twice."""
    early = (press for press in run.pressed(label) if press.facts.get("step") in {1, 2})
    return next((press for press in early if served_queue(run, press)), None)


def loses_the_new_node(run: Run) -> str | None:
    press = survives(run, KILL_NEW)
    if press and run.happened("move_rolled_back", press.at, press.until):
        return "The old hall reopened and served the queue."
    return None


def loses_the_old_node(run: Run) -> str | None:
    if survives(run, KILL_OLD):
        return f"The hall opened on {run.row('hall').node}, and sold no seat twice."
    return None


DRILL = Drill(
    "Step through a migration",
    of="travel",
    about="One hall sells a seat every second. When you begin a migration, the cluster waits for you before each step.",
    open=open_hall,
    lanes=[Lane("hall", buy, rate=1, problem=sold_twice, queue=120, at="hall")],
    controls=[
        Button(MIGRATE, begin, when=lambda run: not run.faults("hold") and not next_step(run)),
        Button(NEXT, take_step, when=next_step),
        Button(KILL_OLD, kill_old, when=next_step),
        Button(KILL_NEW, kill_new, when=next_step),
    ],
    strip=Steps(STEPS, next_step),
    layers=["nodes", "checkpoints", "registry", "callers"],
    goals=[
        Goal(
            "Serve the queue",
            "Begin a migration, and let a queue form. Which step ends the customers' wait?",
            "Orders follow the name, so the two halls never sell at the same time. Step 4 only tidies up.",
            serves_the_queue,
            hint="Press **Begin to migrate**, and then **Next step** twice.",
        ),
        Goal(
            "Lose the new node",
            "Kill the new node before the name is switched. Who serves the queue?",
            "It still had the state, so the migration was rolled back. That is why the old hall is stopped last.",
            loses_the_new_node,
            hint="Press **Begin to migrate**, and then **Kill the new node**.",
        ),
        Goal(
            "Lose the old node",
            "Kill the old node before the name is switched. Is a sale lost?",
            "Step 1 had closed the door first, so the checkpoint on the other nodes had every sale.",
            loses_the_old_node,
            hint="Press **Begin to migrate**, and then **Kill the old node**.",
        ),
    ],
    solution=[
        [2, MIGRATE, 3, NEXT, 2, NEXT, 2, NEXT],
        [2, MIGRATE, 2, NEXT, 1, KILL_NEW],
        [2, MIGRATE, 2, KILL_OLD],
    ],
)
