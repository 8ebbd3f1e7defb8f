"""The drill of lesson 2: fans keep asking for three seats, while the learner kills their owners or the hall."""

import asyncio
from typing import Any

from superlearner import Checkpoint
from superlearner.otp import GenServer, Reply, call, child, link, spawn, supervisor, whereis
from superlearner.teaching.drill import PATIENCE, Button, Drill, Goal, Lane, Run

#: Each session's seat, and the lane of the fans who want it.
SEATS = {"ann": "A1", "bob": "A2", "cid": "A3"}
LANES = {"ann": "Ann's hold", "bob": "Bob's hold", "cid": "Cid's ticket"}
PAYER = "cid"
YOURS, TAKEN, LEAKED, TWICE = "yours", "taken", "leaked", "given twice"
ANN, CID, HALL = "Kill Ann", "Kill Cid", "Kill the hall"
LINK, AGAIN = "Link to the hall", "Start over"
NO_CHECKPOINTS = Checkpoint(every=None)


class Session(GenServer):
    """Holds a seat from its start, and links itself to the hall on request."""

    async def init(self, name: str) -> str:
        await call("hall", ("hold", SEATS[name]))
        if name == PAYER:
            await call("hall", ("pay", SEATS[name]))
        return SEATS[name]

    def handle_call(self, request: Any, sender: Any, seat: str) -> Reply:
        link(whereis("hall"))
        return Reply("linked", seat)


class Fans(GenServer):
    """Asks for an owner's seat from a process that then exits, so that a hall which monitors frees it again."""

    async def handle_call(self, owner: str, sender: Any, state: None) -> Reply:
        answer: asyncio.Future[Any] = asyncio.get_running_loop().create_future()

        async def visit() -> None:
            try:
                answer.set_result(await call("hall", ("hold", SEATS[owner])))
            except Exception as error:
                answer.set_result(error)

        was_owned = owner == PAYER or whereis(owner)
        spawn(visit)
        reply = await answer
        if reply == TAKEN and not was_owned:
            return Reply(LEAKED, state)
        is_owned = owner == PAYER or whereis(owner)
        return Reply(TWICE if reply == YOURS and is_owned else reply, state)


def shop(run: Run) -> Any:
    sessions = [child(Session, name, id=name, name=name, restart="temporary") for name in SEATS]
    hall = child(run.code, id="hall", name="hall")
    return supervisor([hall, *sessions, child(Fans, id="fans", name="fans")], max_restarts=100)


def open_shop(run: Run) -> None:
    run.start(shop(run), checkpoint=NO_CHECKPOINTS)
    run.facts.update(sessions=set(SEATS), linked=False, rate=1.5)
    run.say("Each dot is a fan who asks for the seat of Ann, Bob or Cid. So far, all three are taken.")


def fans_of(owner: str) -> Lane:
    async def ask(run: Run, _order: str) -> Any:
        reply = await run.box().call("fans", owner, PATIENCE)
        if isinstance(reply, Exception):
            raise reply
        return reply

    return Lane(
        LANES[owner],
        ask,
        rate=lambda run: run.facts["rate"],
        problem=lambda reply, _earlier: None if reply == YOURS else str(reply),
    )


def names(sessions: set[str]) -> str:
    *others, last = sorted(name.title() for name in sessions)
    return f"{', '.join(others)} and {last}" if others else last


async def kill(run: Run, victim: str) -> str:
    """Kill a process, and note who exited with it and what the next fans were told."""
    box = run.box()
    hall = (await box.process("hall")).pid
    await box.terminate(victim)
    await asyncio.sleep(0.3)  # for the exit to spread
    fans = await asyncio.gather(*(run.next_customer(lane) for lane in LANES.values()))
    running = {one.id: one.pid for one in await box.which_children("root") if one.pid}
    others = run.facts["sessions"] - running.keys() - {victim}
    has_hall_died = running.get("hall") != hall
    run.facts["sessions"] &= running.keys()
    run.note(
        linked=run.facts["linked"],
        others=others,
        has_hall_died=has_hall_died,
        told={owner: fan.reply for owner, fan in zip(LANES, fans, strict=True)},
    )
    if victim == "hall":
        fate = f"It took {names(others)} with it." if others else "No session exited."
        return f"The hall was restarted, with no holds and no sales. {fate}"
    if has_hall_died:
        return f"The exit spread from {victim.title()} to the hall" + (
            f", and from there to {names(others)}." if others else "."
        )
    return f"Only {victim.title()}'s session exited. Watch the fans who ask for that seat."


async def link_sessions(run: Run) -> str:
    for name in sorted(run.facts["sessions"]):
        await run.box().call(name, "link")
    run.facts["linked"] = True
    return f"The hall is now linked to {names(run.facts['sessions'])}."


async def start_over(run: Run) -> str:
    run.facts["rate"] = 0
    try:
        await asyncio.sleep(0.5)  # for the last fans to leave
        await run.replace(shop(run), checkpoint=NO_CHECKPOINTS)
    finally:
        run.facts["rate"] = 1.5
    run.facts.update(sessions=set(SEATS), linked=False)
    return "Ann and Bob each hold a seat again, and Cid has paid for his. No session is linked to the hall."


def who_is_here(run: Run) -> str:
    sessions = run.facts["sessions"]
    links = "linked" if run.facts["linked"] else "not linked"
    here = f"In the shop: {names(sessions)}, {links} to the hall." if sessions else "No session is left."
    return here if len(sessions) == len(SEATS) else f"{here} “{AGAIN}” brings everyone back."


def frees_one_seat(run: Run) -> str | None:
    anns = [press.facts["told"]["ann"] for press in run.pressed(ANN, has_hall_died=False)]
    cids = [press.facts["told"]["cid"] for press in run.pressed(CID, has_hall_died=False)]
    return "Ann's seat was freed, and Cid's stayed sold." if YOURS in anns and TAKEN in cids else None


def fools_bob(run: Run) -> str | None:
    for press in run.pressed(HALL, linked=False):
        if press.facts["told"]["bob"] == TWICE:
            return "Bob is still here, and a fan got his seat."
    return None


def throws_out_bob(run: Run) -> str | None:
    for press in run.pressed(ANN, linked=True) + run.pressed(CID, linked=True):
        if "bob" in press.facts["others"]:
            return f"One kill ended {len(press.facts['others']) + 2} processes."
    return None


def is_here(name: str) -> Any:
    return lambda run: name in run.facts["sessions"]


DRILL = Drill(
    "Who is told?",
    of="hall",
    about="Ann and Bob each hold a seat, and Cid has paid for his. Fans keep asking for these three seats. A fan who "
    "gets one leaves without paying, so it should be free for the next.",
    open=open_shop,
    lanes=[fans_of(owner) for owner in SEATS],
    controls=[
        Button(ANN, lambda run: kill(run, "ann"), when=is_here("ann")),
        Button(CID, lambda run: kill(run, "cid"), when=is_here("cid")),
        Button(HALL, lambda run: kill(run, "hall")),
        Button(LINK, link_sessions, when=lambda run: run.facts["sessions"] and not run.facts["linked"]),
        Button(AGAIN, start_over),
    ],
    chart="lane",
    strip=who_is_here,
    layers=["supervisors"],
    goals=[
        Goal(
            "Free just one seat",
            "Kill the sessions of Ann, who holds a seat, and Cid, who has paid. What do the fans get?",
            "The hall got a `Down` for each, and its own code decided what that means.",
            frees_one_seat,
            hint=f"Press **{AGAIN}**, **{ANN}** and **{CID}**.",
        ),
        Goal(
            "Fool Bob",
            "Let a fan get Bob's seat, while Bob is still in the shop and believes that he holds it.",
            "A monitor works in one direction. The hall watched Bob, but nothing told Bob that the hall had died.",
            fools_bob,
            hint=f"Who else could die? Press **{AGAIN}**, and then **{HALL}**.",
        ),
        Goal(
            "Throw Bob out",
            "End Bob's session by killing another customer's.",
            "A link works both ways. Bob can no longer outlive the hall, but any customer can take them both down.",
            throws_out_bob,
            hint=f"Press **{AGAIN}**, **{LINK}**, and **{ANN}**.",
        ),
    ],
    solution=[[3, ANN, 2, CID, 1], [1, HALL, 2], [AGAIN, 2, LINK, 2, ANN, 1]],
)
