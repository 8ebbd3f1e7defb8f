"""The drill of lesson 8: the halls of a node share its ticket printer, and the learner moves them about.

Local nodes share the machine's cores, so a real load would slow all of them alike. The printers stand in for what a
node can be short of. They exist only in this file.
"""

import asyncio
from collections import defaultdict
from functools import partial
from typing import Any, NamedTuple

from superlearner import Checkpoint, Resources
from superlearner.teaching.content.shop import Hall
from superlearner.teaching.drill import PATIENCE, Button, Choice, Drill, Goal, Lane, Run

NODES = ("alpha", "beta", "gamma")
HALLS = [f"hall-{number}" for number in range(1, 7)]
STAR = HALLS[0]
#: Seconds for one ticket. A printer keeps up with two customers a second, but not with three.
PRINTING = 0.4
#: Seconds in a printer's queue that count as short, that count as long, and that make a customer go home.
SHORT, LONG, TOO_LONG = 0.7, 1.2, 2.0
#: Seconds for which a goal looks back.
RECENT = 3.0
REBALANCE, MOVE = "Rebalance", "Move a neighbour of hall-1"
CROWD, NORMAL, DOUBLE = "Crowd at hall-1", "normal", "double"
WENT_HOME = "went home"


class Ticket(NamedTuple):
    seat: str
    node: str
    #: Seconds in the printer's queue.
    queued: float


def open_halls(run: Run) -> None:
    for hall, node in zip(HALLS, NODES[:2] * 3, strict=True):  # as after gamma's failure
        # A large reservation, so that other sandboxes on the cluster hardly affect where the halls are moved.
        run.start(Hall, hall, node=node, resources=Resources(cpu=1), checkpoint=Checkpoint(every=None))
    # When each printer will be free. The evening has already begun.
    run.facts["free at"] = defaultdict(float, dict.fromkeys(NODES[:2], TOO_LONG))


def node_of(run: Run, hall: str) -> str:
    row = run.row(hall)
    return str(row and row.node)


def halls_on(run: Run, node: str) -> list[str]:
    return [hall for hall in HALLS if node_of(run, hall) == node]


def rate_of(hall: str, run: Run) -> float:
    return 2 if hall == STAR and run.choices[CROWD] == DOUBLE else 1


def load_of(run: Run, node: str) -> float:
    """Return the work that arrives at a node's printer, as a share of what it can do."""
    return PRINTING * sum(rate_of(hall, run) for hall in halls_on(run, node))


def loads(run: Run) -> str:
    shares = ", ".join(f"{node} {100 * load_of(run, node):.0f} %" for node in NODES)
    return f"Load on each node's simulated printer: {shares}"


async def buy(hall: str, run: Run, order: str) -> Ticket | str:
    free_at = run.facts["free at"]
    if free_at[node_of(run, hall)] - run.now > TOO_LONG:
        return WENT_HOME
    seat = await run.box(hall).call("Hall", "buy", PATIENCE, request_id=order)
    node = node_of(run, hall)
    queued = max(0, free_at[node] - run.now)
    free_at[node] = run.now + queued + PRINTING
    await asyncio.sleep(queued + PRINTING)
    return Ticket(seat, node, round(queued, 2))


def went_home(reply: Any, _earlier: list[Any]) -> str | None:
    return WENT_HOME if reply == WENT_HOME else None


def queue_at(run: Run, node: str) -> float:
    """Return the longest time that a recent customer has spent in the queue of a node's printer."""
    tickets = (one.reply for one in run.between(run.now - RECENT) if not one.problem)
    return float(max((ticket.queued for ticket in tickets if ticket.node == node), default=0))


def is_jammed(run: Run, node: str) -> bool:
    return load_of(run, node) > 1 and queue_at(run, node) >= LONG


def is_flowing(run: Run, node: str) -> bool:
    has_sold = any(not one.problem and one.reply.node == node for one in run.between(run.now - RECENT))
    return has_sold and load_of(run, node) < 1 and queue_at(run, node) <= SHORT


async def rebalance(run: Run) -> str:
    # The plan covers the whole cluster, and other sandboxes are not the drill's to move.
    names = {run.id(hall): hall for hall in HALLS}
    moves = [move for move in await run.cluster.rebalance() if move.sandbox in names]
    node = node_of(run, STAR)
    is_even = all(len(halls_on(run, one)) == 2 for one in NODES)
    if not moves and is_even and is_jammed(run, node):
        run.note(ignored=f"{node}'s queue was {queue_at(run, node):.1f} s long, and no hall moved.")
    for move in moves:
        await run.box(names[move.sandbox]).migrate(move.target)
    moved = " and ".join(f"{names[move.sandbox]} to {move.target}" for move in moves)
    return f"The scheduler has moved {moved}." if moves else "The scheduler sees no reason to move a hall."


def neighbours(run: Run) -> list[str]:
    return [hall for hall in halls_on(run, node_of(run, STAR)) if hall != STAR]


async def move_neighbour(run: Run) -> str:
    hall = neighbours(run)[-1]
    target = min((node for node in NODES if node != node_of(run, STAR)), key=partial(load_of, run))
    await run.box(hall).migrate(target)
    return f"You have moved {hall} to {target}."


def uses_the_empty_node(run: Run) -> str | None:
    if all(is_flowing(run, node) for node in NODES):
        return f"The queues fell from {TOO_LONG:g} s to {max(queue_at(run, node) for node in NODES):.1f} s."
    return None


def fools_the_scheduler(run: Run) -> str | None:
    return next((press.facts["ignored"] for press in run.presses if "ignored" in press.facts), None)


def moves_the_queue(run: Run) -> str | None:
    if run.choices[CROWD] == DOUBLE and not neighbours(run) and is_flowing(run, node_of(run, STAR)):
        for node in NODES:
            if is_jammed(run, node):
                return f"Now {node} has the queue."
    return None


DRILL = Drill(
    "Six halls, three printers",
    about="Gamma has just rejoined, empty. Each node has one ticket printer, which its halls share, and a ticket takes "
    f"{PRINTING} s. The halls and their moves are real. The drill simulates the printers, because local nodes share "
    "one machine's CPU.",
    open=open_halls,
    lanes=[Lane(hall, partial(buy, hall), partial(rate_of, hall), went_home, at=hall) for hall in HALLS],
    controls=[
        Button(REBALANCE, rebalance),
        Choice(CROWD, (NORMAL, DOUBLE)),
        Button(MOVE, move_neighbour, when=neighbours),
    ],
    strip=loads,
    layers=["nodes"],
    goals=[
        Goal(
            "Use the empty node",
            "Two printers have a queue, and one is idle. With a normal crowd, end both queues.",
            "The capacity was there all along, but a running sandbox moves only if you ask.",
            uses_the_empty_node,
            hint="Press **Rebalance**, and wait ten seconds.",
        ),
        Goal(
            "Fool the scheduler",
            "Then double the crowd at hall-1, and let a queue form. Does **Rebalance** help?",
            "The scheduler does not see a printer's queue, so two halls on each node look even.",
            fools_the_scheduler,
            hint="Choose **double**, wait ten seconds, and press **Rebalance**.",
        ),
        Goal(
            "Do it by hand",
            "Keep the double crowd, and give hall-1 a node of its own. Is everyone served quickly?",
            "Three printers could serve this crowd, but a hall cannot be split. You need a fourth node.",
            moves_the_queue,
            hint="Press **Move a neighbour of hall-1**, and wait ten seconds.",
        ),
    ],
    solution=[[5, REBALANCE], [(CROWD, DOUBLE), 12, REBALANCE], [2, MOVE]],
)
