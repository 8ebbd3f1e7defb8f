"""The drill of lesson 1: the learner chooses when to take a checkpoint, and what to kill."""

from collections.abc import Awaitable
from itertools import pairwise
from operator import attrgetter
from typing import Any

from superlearner import Checkpoint
from superlearner.otp import child, supervisor
from superlearner.teaching.drill import PATIENCE, Button, Drill, Goal, Lane, Press, Run

SAVE, PROCESS, SANDBOX, NODE = "Take a checkpoint", "Kill the process", "Kill the sandbox", "Kill the node"
VISITORS = "visitors"


def open_counter(run: Run) -> None:
    app = supervisor([child(run.code, 0, id="counter", name="counter")], max_restarts=100)
    run.start(app, checkpoint=Checkpoint(every=None))


def come_in(run: Run, _order: str) -> Awaitable[Any]:
    reply: Awaitable[Any] = run.box().call("counter", "increment", PATIENCE)
    return reply


def repeated(number: Any, earlier: list[Any]) -> str | None:
    return "number given twice" if number in earlier else None


async def save(run: Run) -> str:
    count = await run.box().call("counter", "value")
    await run.box().checkpoint()
    run.note(count=count)
    return "The count is saved, with replicas on other nodes. The counter keeps counting."


async def see_effect(run: Run) -> str:
    """Note where the count broke off and where it resumed, once the next visitor has a number."""
    await run.next_customer(VISITORS)
    left = sorted(run.between(), key=attrgetter("left"))
    counted = [one for one in left if isinstance(one.reply, int)]
    steps = [(a.reply, b.reply - 1) for a, b in pairwise(counted) if b.came + b.wait >= run.presses[-1].at]
    if not steps:
        return "No visitor has got a number since."
    before, after = next((step for step in steps if step[0] != step[1]), steps[0])
    run.note(before=before, after=after)
    return f"The count was {before}, and went on from {after}."


async def kill_process(run: Run) -> str:
    await run.box().terminate("counter")
    return f"The supervisor started a new counter. {await see_effect(run)}"


async def kill_sandbox(run: Run) -> str:
    await run.cluster.chaos.kill_sandbox(run.id("shop"))
    return f"The node restarted the sandbox. {await see_effect(run)}"


async def kill_node(run: Run) -> str:
    old = (await run.box().info()).node
    await run.cluster.chaos.kill_node(old)
    effect = await see_effect(run)
    new = (await run.box().info()).node
    run.note(old=old, new=new)
    news = f"The scheduler restarted the sandbox on {new}. {effect}"
    run.say(f"{news} Waiting for {old} to rejoin…")
    await run.wait_for_nodes()
    return news


def checkpoint_before(run: Run, kill: Press) -> Press | None:
    """Return the latest checkpoint before a kill, if it held a count."""
    latest = next((press for press in run.pressed(SAVE) if press.at < kill.at), None)
    return latest if latest and latest.facts.get("count") else None


def restored(run: Run, kill: Press) -> Press | None:
    """Return the checkpoint whose count came back after a kill."""
    saved = checkpoint_before(run, kill)
    return saved if saved and kill.facts.get("after", 0) >= saved.facts["count"] else None


def loses_everything(run: Run) -> str | None:
    for kill in run.pressed(PROCESS, after=0):
        if kill.facts["before"] and checkpoint_before(run, kill):
            return f"The count fell from {kill.facts['before']} to 0."
    return None


def undoes_the_loss(run: Run) -> str | None:
    for kill in run.pressed(SANDBOX) + run.pressed(NODE):
        saved = restored(run, kill)
        if saved and any(saved.at < loss.at < kill.at for loss in run.pressed(PROCESS, after=0)):
            return f"The old counter's {kill.facts['after']} came back."
    return None


def survives_the_node(run: Run) -> str | None:
    for kill in run.pressed(NODE):
        if restored(run, kill) and kill.facts.get("new") != kill.facts.get("old"):
            return f"It went on from {kill.facts['after']}, on {kill.facts['new']}."
    return None


DRILL = Drill(
    "Kill your counter",
    of="counter",
    about="Two visitors come in every second, and the counter gives each a number. Its sandbox takes a checkpoint "
    "when you ask, and once after each restart of the sandbox.",
    open=open_counter,
    lanes=[Lane(VISITORS, come_in, problem=repeated)],
    controls=[
        Button(SAVE, save),
        Button(PROCESS, kill_process),
        Button(SANDBOX, kill_sandbox),
        Button(NODE, kill_node),
    ],
    chart="reply",
    layers=["nodes", "supervisors", "checkpoints", "values"],
    goals=[
        Goal(
            "Survive a dead node",
            "Kill the node, so that the counter goes on elsewhere and does not start from 0.",
            "Another node had a replica of your checkpoint. Only the visitors since that checkpoint were forgotten.",
            survives_the_node,
            hint=f"Press **{SAVE}**, and then **{NODE}**.",
        ),
        Goal(
            "Lose everything",
            "Take a checkpoint. Which kill sends the count back to 0 anyway?",
            "The smallest failure loses the most, because a supervisor runs `init` and never reads a checkpoint.",
            loses_everything,
            hint=f"Press **{SAVE}**, and then **{PROCESS}**.",
        ),
        Goal(
            "Undo the loss",
            "Once you have lost everything, get the saved count back. You need only one more kill.",
            "It was still in the checkpoint, which a restarted sandbox reads. A newer one would have replaced it.",
            undoes_the_loss,
            hint=f"Press **{SAVE}**, **{PROCESS}**, and then **{SANDBOX}**.",
        ),
    ],
    solution=[[5, SAVE, 3, NODE], [3, SAVE, 1, PROCESS], [3, SANDBOX, 2]],
)
