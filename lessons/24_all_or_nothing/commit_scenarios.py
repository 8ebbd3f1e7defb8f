"""Directed runs of lesson 24, which check deadlines, measure costs or reach what the search finds too seldom."""

from functools import partial

from commit_rules import (
    DEADLINE,
    OUTAGE,
    PROMPT,
    SERVICES,
    commit_network,
    recovery_network,
    saga_network,
    service_network,
)

from superlearner.teaching import DirectedRun, Suite
from superlearner.teaching.protocols import REST

FIRST = (1, "A1", "V1")
MEMBERS = ("shop", *SERVICES)
#: The most old messages that arrive again at the end of a directed run.
ECHOES = 12
#: The orders of a burst, and the seconds of a long pause.
BURST = 24
PAUSE = 300
#: Seconds between two looks at the messages in flight; less than a message takes.
TICK = 0.025
#: The options of a run in which messages and timers are on time, even after it has been shrunk.
PUNCTUAL = {"faults": ("partition", "restart")}


def buy(run, *orders, seconds=PROMPT):
    for order in orders:
        run.request("ann", "buy", *order)
        run.sleep(seconds + 0.01)


def calm(run):
    """Sell a seat, and then offer again what two refused orders have held for a moment."""
    run.request("ann", "buy", *FIRST)
    sent = 0
    writes = run.writes
    for _ in range(round(DEADLINE / TICK)):
        before = run.in_flight
        run.sleep(TICK)
        sent += sum("ann" not in (one.source, one.target) and one not in before for one in run.in_flight)
    costs = {"Messages between members, for one sale": sent}
    if run.network.disk:
        costs["Disk writes for one sale"] = run.writes - writes
    buy(run, FIRST, (2, "A2", "V1"), (3, "A1", "V2"), (4, "A2", "V2"), (2, "A2", "V1"))
    return costs


def outage(run, service):
    run.partition([[service]])
    buy(run, FIRST, seconds=OUTAGE)
    run.heal()
    run.sleep(DEADLINE + 0.01)
    buy(run, (2, "A1", "V1"))


def interrupted(run, after, faults):
    """Let faults strike after so many messages of an order whose customer has left; then repeat old messages."""
    run.request("ann", "buy_and_leave", *FIRST)
    for _ in range(after):
        for _ in range(10):  # a design may send only when a timer fires
            waiting = run.select(target=MEMBERS)
            if waiting:
                run.deliver(waiting[0])
                break
            run.sleep(TICK)
    old = min(len(run.memo["record"].messages), ECHOES)
    for fault in faults:
        fault(run)
    run.stabilize()
    ask(run)
    for message in reversed([*run.memo["record"].messages.values()][:old]):
        run.duplicate(message)
    run.sleep(0.1)
    run.stabilize()


def ask(run):
    run.request("bob", "buy_and_leave", *FIRST)
    run.sleep(0.1)


def restart(run, members):
    for name in members:
        run.restart(name)


def cut(run, services, seconds):
    run.partition([[name] for name in services])
    run.sleep(seconds)
    ask(run)


def power_failure(run, unreachable, write=1):
    if down := run.lose_power(write):
        run.partition([unreachable])
        run.restart(down)
        run.sleep(OUTAGE)


def lose(run):
    run.drop_all(target=MEMBERS)


def wait(run, seconds):
    run.stabilize()
    run.sleep(seconds)


def unheard(run):
    """Let the shop hear from the services for a while, but lose all that it tells them."""
    for _ in range(round(1.5 * PROMPT / TICK)):
        run.drop_all(target=SERVICES)
        run.sleep(TICK)


def retry_with_old_replies(run):
    """Ask for the order again, and let the services' old messages arrive before any new one."""
    old = [message for message in run.memo["record"].messages.values() if message.target == "shop"]
    run.request("bob", "buy_and_leave", *FIRST)
    run.deliver(run.newest())
    for message in old[:ECHOES]:
        run.duplicate(message)
        run.deliver(run.newest())
    run.sleep(0.6)


def retry(run):
    run.request("bob", "buy", *FIRST)
    run.stabilize()


def backlog(run, faults):
    """Let many orders reach the services, and cut the links before any of them has finished."""
    for number in range(1, BURST + 1):
        run.request("ann", "buy_and_leave", number, f"A{number}", f"V{number}")
        for _ in range(2):
            for message in run.select(["ann", "shop"]):
                run.deliver(message)
        if run.history[-1].outcome != "ok":  # a design may keep the customer waiting
            run.timeout("ann")
    for _ in range(round(0.3 / TICK)):  # a design may send only when a timer fires
        run.drop_all(source=SERVICES)
        run.sleep(TICK)
    for fault in faults:
        fault(run)
    settle(run)
    repeat(run)
    run.stabilize()
    retry(run)


def repeat(run):
    for message in [*run.memo["record"].messages.values()][:ECHOES]:
        run.duplicate(message)
        run.deliver(run.newest())


def rival(run):
    """Let another order for the same items overtake the messages in flight."""
    late = run.in_flight
    run.request("bob", "buy_and_leave", 2, *FIRST[1:])
    for _ in range(ECHOES):
        early = [message for message in run.in_flight if message not in late]
        if early:
            run.deliver(early[0])
    run.sleep(0.6)


def second_order(run):
    """Let an order for other items reach the services, and lose their replies."""
    run.request("bob", "buy_and_leave", 2, "A2", "V2")
    run.deliver_all(["bob", "shop"])
    run.drop_all(source=SERVICES)


def sold_out(run):
    """Ask twice for a seat that is sold, and twice with a voucher that is spent."""
    buy(run, FIRST, (2, "A1", "V2"), (3, "A1", "V3"), (4, "A2", "V1"), (5, "A3", "V1"))


def settle(run):
    run.stabilize()
    run.sleep(PROMPT)
    ask(run)


def resale(run):
    """Offer again, after a restart, what refused orders have held."""
    buy(run, FIRST, (2, "A2", "V1"), (3, "A1", "V2"))
    restart(run, MEMBERS)
    run.sleep(DEADLINE + 0.01)
    buy(run, (4, "A2", "V2"), (2, "A2", "V1"), FIRST)


def contest(run, first, second):
    """Have the second order refused an item that the first holds briefly; return how many messages came before."""
    buy(run, FIRST)
    earlier = len(run.memo["record"].messages)
    run.request("ann", "buy", *first)
    run.request("bob", "buy", *second)
    settle(run)
    return earlier


def refused_again(run, first, second):
    earlier = contest(run, first, second)
    for message in reversed([*run.memo["record"].messages.values()][earlier : earlier + 2 * ECHOES]):
        run.duplicate(message)
    run.sleep(0.1)
    run.stabilize()


def restart_after_the_release(run, service, first, second):
    """Restart a service that has refused the second order, once the item is free again."""
    earlier = contest(run, first, second)
    run.restart(service)
    repeat_since(run, earlier)


def restart_before_the_release(run, service, first, second):
    """Restart a service while the first order still holds the item: a later write might save the refusal too."""
    buy(run, FIRST)
    run.request("ann", "buy", *first)
    for _ in range(round(PROMPT / TICK)):
        if first in run.memo["record"].holds.get(service, ()):
            break
        run.sleep(TICK)
    lose(run)
    earlier = len(run.memo["record"].messages)
    run.request("bob", "buy", *second)
    run.deliver_all()
    run.restart(service)
    settle(run)
    repeat_since(run, earlier)


def repeat_since(run, earlier):
    """Repeat the messages that followed so many others, one at a time: a repeated decision could hide the harm."""
    for message in [*run.memo["record"].messages.values()][earlier : earlier + 2 * ECHOES]:
        run.duplicate(message)
        run.deliver(run.newest())
        run.stabilize()


def at_each_message(title, *faults, moments=range(1, 10)):
    """Return a run with these faults for each moment. The search needs dozens of long runs to find the same."""
    return [DirectedRun(title, partial(interrupted, after=after, faults=faults)) for after in moments]


def links(services, seconds=OUTAGE):
    return partial(cut, services=services, seconds=seconds)


def restarts(*members):
    return partial(restart, members=members)


#: For each service, two orders that want the same item there. The first one's other item has gone to `FIRST`.
CONTESTS = {"hall": ((2, "A2", "V1"), (3, "A2", "V2")), "bank": ((2, "A1", "V2"), (3, "A2", "V2"))}
LINK_FAULTS = (
    *at_each_message("messages arrive twice", repeat),
    *at_each_message("the hall is cut off", links(["hall"])),
    *at_each_message("the bank is cut off", links(["bank"])),
    *at_each_message("links fail", links(SERVICES), settle, moments=(1, 3, 5, 7)),
    *at_each_message("links fail for a minute", links(SERVICES, 60), moments=(3, 5)),
    *at_each_message("messages are lost", lose, partial(wait, seconds=REST + 5)),
    *at_each_message(
        "old messages arrive after five minutes",
        links(SERVICES),
        partial(wait, seconds=PAUSE),
        moments=(1, 7),
    ),
    DirectedRun("orders pile up", partial(backlog, faults=[links(SERVICES)])),
    *(
        DirectedRun("a refused request arrives again", partial(refused_again, first=first, second=second))
        for first, second in CONTESTS.values()
    ),
)
CRASHES = (
    DirectedRun("all members restart between orders", resale, PUNCTUAL),
    *at_each_message("the shop restarts", restarts("shop")),
    *at_each_message("the shop restarts", restarts("shop"), links(["bank"]), moments=(3, 5, 6, 7)),
    *at_each_message("the shop restarts", settle, restarts("shop"), links(["bank"]), moments=(1,)),
    *at_each_message("the hall and the bank restart", restarts(*SERVICES)),
    *at_each_message("the hall and the bank restart", restarts(*SERVICES), rival, moments=(3, 5, 7)),
    *at_each_message("members restart", links(SERVICES), settle, restarts(*SERVICES), moments=(1, 3)),
    *at_each_message("members restart", restarts(*MEMBERS), settle, restarts(*MEMBERS), moments=(1, 3, 5, 9)),
    *at_each_message("members restart", links(SERVICES), restarts(*MEMBERS)),
    *at_each_message("the power fails", partial(power_failure, unreachable=["hall"])),
    *at_each_message("the power fails", partial(power_failure, unreachable=["bank"])),
    *(
        one
        for write in (1, 2)
        for one in at_each_message("the power fails", partial(power_failure, unreachable=[], write=write))
    ),
    # What the shop says while it recovers meets a customer's retry, in both orders.
    *at_each_message("the shop restarts", restarts("shop"), unheard, retry, repeat, moments=range(1, 7)),
    *at_each_message(
        "the shop restarts",
        restarts("shop"),
        partial(wait, seconds=PROMPT),
        retry_with_old_replies,
        moments=range(1, 7),
    ),
    DirectedRun(
        "orders pile up, and all members restart",
        partial(backlog, faults=[links(SERVICES), restarts(*MEMBERS)]),
    ),
    *at_each_message("the shop restarts with two orders", second_order, restarts("shop"), moments=(1, 3)),
)
FORGOTTEN_REFUSALS = tuple(
    DirectedRun(
        "a refused request arrives again after a restart",
        partial(script, service=service, first=first, second=second),
    )
    for service, (first, second) in CONTESTS.items()
    for script in (restart_after_the_release, restart_before_the_release)
)
RIVALS = (
    DirectedRun("several orders want what is sold", sold_out, PUNCTUAL),
    *at_each_message("a rival order overtakes the first", rival, moments=(3, 5)),
)


def features(run):
    """Tell the causes of one violation apart."""
    record = run.memo["record"]
    found = set()
    if "is unreachable" in run.violation.message:
        found.add("unreachable")
    for frame in run.trace.frames:
        role = "shop" if frame.member == "shop" else "participant"
        power_failed = any(effect.kind == "power_failure" for effect in frame.effects)
        if power_failed or frame.kind in ("kill", "restart"):
            found.add(f"{role} restarts")
        if power_failed and frame.sent:
            found.add(f"{role} sends first")
    for name, order in record.held:
        running = name in record.holds
        if order in record.committed and running and order not in record.holds[name]:
            found.add("released")
    return found


def suite(network, *scenarios):
    common = (
        DirectedRun("nothing fails", calm, PUNCTUAL, measures=True),
        *(
            DirectedRun(f"the {name} is unreachable", partial(outage, service=name), PUNCTUAL)
            for name in SERVICES
        ),
    )
    return Suite(network, (*common, *scenarios, *RIVALS), runs=50, features=features)


COMMIT_SUITE = suite(commit_network, *LINK_FAULTS)
RECOVERY_SUITE = suite(recovery_network, *LINK_FAULTS, *CRASHES, *FORGOTTEN_REFUSALS)
SAGA_SUITE = suite(saga_network, *LINK_FAULTS, *CRASHES)


def writes(run):
    for verb in ("do", "do", "undo", "undo"):
        run.request("shop", verb, *FIRST)
        run.sleep(0.1)
    return {"Disk writes for a do and an undo, each sent twice": run.writes}


def one_by_one(run, *, restarting):
    for _ in range(90):
        run.request("shop")
        run.sleep(0.1)
        if restarting:
            run.restart("hall")


def request(run, verb, number, seat="A1"):
    run.request("shop", verb, number, seat, f"V{number}")
    run.sleep(0.1)


def every_case(run, *, restarting):
    """Refuse one order and undo an unknown one while the seat is taken; repeat their steps once it is free."""
    taken = (("do", 1), ("do", 2), ("undo", 3), ("do", 4), ("do", 1))
    free = (("undo", 1), ("do", 1), ("do", 2), ("do", 3), ("do", 5))
    for verb, number in (*taken, *free):
        request(run, verb, number)
        if restarting:
            run.restart("hall")


def cut_short(run, requests, write):
    """Let the power fail during a write for the last of some requests, and then find out what the hall believes."""
    *earlier, (verb, number) = requests
    for one in earlier:
        request(run, *one)
    run.request("shop", verb, number, "A1", f"V{number}")
    run.deliver(run.newest())
    if run.lose_power(write):
        run.restart("hall")
    run.sleep(0.6)
    for one in (("do", 3), ("undo", 3), ("do", 1), ("do", 4), ("undo", 1), ("undo", 4), ("do", 2)):
        request(run, *one)


def much_later(run):
    """Deliver the first step of many undone orders after a long pause."""
    numbers = range(1, 2 * BURST)
    for number in numbers:
        request(run, "undo", number)
    run.sleep(PAUSE)
    for number in numbers[:2]:
        request(run, "do", number)


def undo_features(run):
    """Name the situation of a wrong reply, and whether an undo or a restart has had a part in it."""
    situation = run.memo.get("situation")
    if situation is None:
        return set()
    found = {situation}
    if any(operation.kind == "undo" for operation in run.history):
        found.add(f"{situation} after an undo")
    if any(step.kind == "restart" for step in run.steps):
        found.add("wrong after a restart")
    return found


UNDO_SUITE = Suite(
    service_network,
    (
        DirectedRun("each request is repeated", writes, measures=True),
        DirectedRun("nothing fails", partial(one_by_one, restarting=False)),
        *[DirectedRun("the hall restarts", partial(one_by_one, restarting=True))] * 3,
        DirectedRun("a request arrives after five minutes", much_later),
        *(
            DirectedRun("the power fails", partial(cut_short, requests=[("do", 1), *more], write=write))
            for more in ([], [("do", 2)], [("undo", 1)], [("undo", 2)])
            for write in (1, 2)
        ),
        DirectedRun("nothing fails", partial(every_case, restarting=False)),
        DirectedRun("the hall restarts", partial(every_case, restarting=True)),
    ),
    runs=50,
    features=undo_features,
)
