"""The drill of lesson 3: the learner ends jobs in both ways, and finds out how long "never" lasts."""

import asyncio
from typing import Any

from superlearner import Checkpoint, NoProcess
from superlearner.teaching.drill import PATIENCE, Button, Drill, Goal, Lane, Run

JOBS = ("till", "receipt", "gong")
DOWN = "job is down"
BURST = "Finish till 4 times"
#: The default restart intensity.
MAX_RESTARTS, MAX_SECONDS = 3, 5


def open_shop(run: Run) -> None:
    run.start(run.code(), checkpoint=Checkpoint(every=None))
    run.facts["down"] = set()


def customers_of(job: str) -> Lane:
    async def greet(run: Run, _order: str) -> Any:
        try:
            return await run.box().call(job, "hello", PATIENCE)
        except NoProcess:
            return DOWN

    return Lane(job, greet, problem=lambda reply, _earlier: DOWN if reply == DOWN else None)


async def see_effect(run: Run, job: str) -> str:
    """Note which jobs are down for the next customers, and say what the supervisor did about this job."""
    await asyncio.sleep(0.3)  # for the supervisor to react
    customers = await asyncio.gather(*map(run.next_customer, JOBS))
    down = {one.lane for one in customers if one.problem}
    has_given_up = bool(run.happened("supervisor_gave_up", run.presses[-1].at))
    run.note(down=down, woken=run.facts["down"] - down, has_given_up=has_given_up)
    run.facts["down"] = down
    if has_given_up:
        return (
            "That was one restart too many. The supervisor gave up, and the node restarted the whole sandbox."
        )
    return f"The {job} has exited, and " + (
        "stays down." if job in down else "its supervisor has restarted it."
    )


def ends(job: str, how: str) -> Button:
    async def end(run: Run) -> str:
        await (run.box().terminate(job) if how == "Kill" else run.box().call(job, "finish"))
        return await see_effect(run, job)

    return Button(f"{how} {job}", end, when=lambda run: job not in run.facts["down"])


async def finish_often(run: Run) -> str:
    for _ in range(MAX_RESTARTS + 1):
        if not run.happened("supervisor_gave_up", run.presses[-1].at):
            await run.box().call("till", "finish")
            await asyncio.sleep(0.2)
    return await see_effect(run, "till")


def till_restarts(run: Run, start: float) -> list[float]:
    """Return when the current supervisor has restarted the till."""
    since = max([start, *(event.at for event in run.happened("supervisor_gave_up"))])
    return [event.at for event in run.happened("restart_scheduled", since) if event.name == "till"]


def gauge(run: Run) -> str:
    recent = till_restarts(run, run.now - MAX_SECONDS)
    return f"Restarts of the till by the current supervisor in the last {MAX_SECONDS} s: {len(recent)}"


def stops_two_jobs(run: Run) -> str | None:
    has_finished = any("receipt" in press.facts.get("down", ()) for press in run.pressed("Finish receipt"))
    if has_finished and run.facts["down"] == {"receipt", "gong"}:
        return "Only the till is still running."
    return None


def stays_under_the_limit(run: Run) -> str | None:
    times = till_restarts(run, 0)[-MAX_RESTARTS - 1 :]
    if len(times) > MAX_RESTARTS and times[-1] - times[0] > MAX_SECONDS:
        return f"The till was restarted {len(times)} times in {times[-1] - times[0]:.1f} s."
    return None


def wakes_the_gong(run: Run) -> str | None:
    for press in run.presses:
        if press.facts.get("has_given_up") and "gong" in press.facts["woken"]:
            return f"The {' and the '.join(sorted(press.facts['woken']))} came back."
    return None


DRILL = Drill(
    "Who comes back?",
    of="jobs",
    about="Customers keep calling the till, the receipt and the gong. **Kill** makes a job fail, and **Finish** asks "
    "it to exit by itself. If the supervisor gives up, the node restarts the sandbox.",
    open=open_shop,
    lanes=[customers_of(job) for job in JOBS],
    controls=[
        *(ends(job, how) for job in JOBS for how in ("Kill", "Finish")),
        Button(BURST, finish_often, when=lambda run: "till" not in run.facts["down"]),
    ],
    chart="lane",
    strip=gauge,
    layers=["supervisors"],
    goals=[
        Goal(
            "Stop two jobs",
            "Make two jobs stay down. Which two, and does it matter how they exit?",
            "Their restart types decide: the receipt stays down only after a normal exit, and the gong after any exit.",
            stops_two_jobs,
            hint="Press **Finish receipt** and **Kill gong**.",
        ),
        Goal(
            "Get a fourth restart",
            "The limit is three restarts. Get the same supervisor to restart the till four times.",
            "The limit is a rate: a restart is forgotten after 5 s. A job that fails slowly is restarted forever.",
            stays_under_the_limit,
            hint="Press **Kill till** four times, and pause for a few seconds in between.",
        ),
        Goal(
            "Ring the gong again",
            "Your supervisor never restarts the gong. Stop it, and then bring it back anyway.",
            "The supervisor gave up, and a new one started every job. “Never” lasts only as long as the supervisor.",
            wakes_the_gong,
            hint=f"Press **Kill gong**, and then **{BURST}**.",
        ),
    ],
    solution=[
        [2, "Finish receipt", 1, "Kill gong"],
        [1, "Kill till", 2, "Kill till", 2, "Kill till", 2, "Kill till"],
        [2, BURST, 2],
    ],
)
