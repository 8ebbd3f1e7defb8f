"""Captioned runs of the worked solutions. Each asserts its captions, and the answer to the question that follows it."""

from dataclasses import replace
from math import isclose

from commit_pictures import TOLD, draw_with_disks
from commit_rules import SERVICES, commit_network, recovery_network, valid_outcome, valid_status

SHOP = "shop"
HALL, BANK = SERVICES
FIRST = (1, "A1", "V1")
SECOND = (2, "A1", "V2")
THIRD = (3, "A2", "V2")


def unchecked(shop):
    """Return the network of stage one, on which a run continues after a broken promise."""
    return replace(commit_network(shop), always=[valid_status, valid_outcome])


def with_disks(shop):
    return replace(recovery_network(shop), picture=draw_with_disks)


def exchange(run, *services):
    """Deliver the shop's oldest message to each service, and the reply."""
    for service in services:
        run.deliver(run.oldest(SHOP, service))
        run.deliver(run.oldest(service, SHOP))


def ask(run, customer, order, method="buy"):
    """Let a customer place an order, or ask about it."""
    run.request(customer, method, *order)
    run.deliver(run.oldest(customer, SHOP))
    run.deliver(run.oldest(SHOP, customer))


def ask_again(run, customer):
    """Let a waiting customer ask again, and return the outcome."""
    run.timeout(customer)
    run.deliver(run.oldest(customer, SHOP))
    run.deliver(run.oldest(SHOP, customer))
    return next(one.value for one in reversed(run.history) if one.client == customer)


def states(run, order):
    """Return an order's state at the hall and at the bank."""
    return [run.ask(service).get(order) for service in SERVICES]


def outcome(run, order):
    return run.states[SHOP]["outcomes"][order]


def seconds_in(run, status):
    """Play a new order, and return for how long the hall has it in a state."""
    run.request("ann", "buy", *FIRST)
    ticks = 0
    run.sleep(0.005)
    for _ in range(150):
        run.sleep(0.01)
        if run.ask(HALL).get(FIRST) == status:
            ticks += 1
    return ticks / 100


def messages_for_a_sale(network):
    run = network.run()
    run.request("ann", "buy_and_leave", *FIRST)
    run.sleep(2)
    assert states(run, FIRST) == ["committed", "committed"]
    return run.messages_sent - 2  # without Ann's call and its reply


def sale(run):
    """Two-phase commit while nothing fails."""
    run.request("ann", "buy", *FIRST)
    run.deliver(run.oldest("ann", SHOP))
    assert outcome(run, FIRST) == "pending"
    run.say(
        "Ann orders seat A1 with voucher V1. **Phase one** begins: the shop asks both participants to prepare.",
        (SHOP, 1),
    )
    run.deliver(run.oldest(SHOP, "ann"))
    run.deliver(run.oldest(SHOP, HALL))
    assert states(run, FIRST) == ["prepared", None]
    run.say(
        "The seat is free, so the hall **holds** it and votes yes. From now on it cannot back out.", (HALL, 1)
    )
    run.deliver(run.oldest(HALL, SHOP))
    assert outcome(run, FIRST) == "pending"
    run.say("One yes is not enough: the bank might still refuse. The order stays pending.", (SHOP, 1))
    run.deliver(run.oldest(SHOP, BANK))
    run.say("The bank holds the voucher, and votes yes too.", (BANK, 1))
    run.deliver(run.oldest(BANK, SHOP))
    assert (outcome(run, FIRST), states(run, FIRST)) == ("committed", ["prepared", "prepared"])
    run.say(
        "Both have promised, so the shop **decides to commit**. Phase two begins: it tells them.", (SHOP, 1)
    )
    assert ask_again(run, "ann") == "committed"
    run.say(
        "Ann asks again, and learns the outcome. That is safe already, since both items are held for her.",
        (TOLD, 1),
    )
    exchange(run, HALL, BANK)
    assert states(run, FIRST) == ["committed", "committed"]
    assert not run.states[SHOP]["waiting"][FIRST]
    run.say(
        "Both participants commit, and **acknowledge**. The shop has nothing left to repeat.",
        (HALL, 1),
        (BANK, 1),
    )

    assert messages_for_a_sale(run.network) == 8
    assert isclose(seconds_in(run.network.run(), "prepared"), 0.06)


def abort(run):
    """One order gets a no, and another no reply at all."""
    run.request("ann", "buy", *FIRST)
    run.sleep(1)
    ask(run, "bob", SECOND)
    run.deliver(run.oldest(SHOP, BANK))
    run.deliver(run.oldest(SHOP, HALL))
    assert states(run, SECOND) == ["aborted", "prepared"]
    run.say(
        "Bob orders A1 too. The bank holds his voucher and votes yes, but the hall **votes no**.",
        (HALL, 2),
        (BANK, 2),
    )
    run.deliver(run.oldest(HALL, SHOP))
    assert outcome(run, SECOND) == "aborted"
    run.say("One no settles it. The shop **aborts**, without waiting for the other vote.", (SHOP, 2))
    run.deliver(run.oldest(BANK, SHOP))
    assert (outcome(run, SECOND), run.states[SHOP]["waiting"][SECOND]) == ("aborted", {HALL, BANK})
    run.say(
        "The bank's yes arrives after the decision. It changes nothing, and is not an acknowledgement.",
        (SHOP, 2),
    )
    exchange(run, HALL)
    assert ask_again(run, "bob") == "aborted"
    run.deliver(run.oldest(SHOP, BANK))
    assert states(run, SECOND) == ["aborted", "aborted"]
    run.say(
        "The bank hears the decision, and releases the voucher. Bob has no seat, and has paid nothing.",
        (BANK, 2),
    )
    run.deliver(run.oldest(BANK, SHOP))
    run.sleep(1)
    ask(run, "bob", THIRD)
    late = run.oldest(SHOP, BANK)
    exchange(run, HALL)
    assert states(run, THIRD) == ["prepared", None]
    run.say(
        "Bob orders A2 instead. The hall votes yes, but the request to the bank is **delayed**.",
        (HALL, 3),
        (BANK, 3),
    )
    for _ in range(3):
        run.timeout(SHOP)
        run.drop(run.newest())
    run.timeout(SHOP)
    assert outcome(run, THIRD) == "aborted"
    run.say(
        "Three more requests are lost. Nobody has been told to commit, so the shop may **give up** and abort.",
        (SHOP, 3),
    )
    exchange(run, HALL)
    assert ask_again(run, "bob") == "aborted"
    run.deliver(run.newest())
    assert states(run, THIRD) == ["aborted", "aborted"]
    run.say(
        "The hall releases A2. The bank has never heard of order 3, but **records** the abort too.",
        (HALL, 3),
        (BANK, 3),
    )
    run.deliver(run.oldest(BANK, SHOP))
    run.deliver(late)
    assert run.oldest(BANK, SHOP).value[0] == "no"
    assert not run.states[SHOP]["waiting"][THIRD]
    run.say(
        "The delayed request arrives, and the bank votes no. Without its record, it would now hold V2 forever.",
        (BANK, 3),
    )

    question = run.network.run()
    for kind, number in (
        ("prepare", 1),
        ("prepare", 2),
        ("abort", 1),
        ("abort", 3),
        ("prepare", 3),
        ("prepare", 4),
    ):
        question.request(HALL, (kind, (number, "A1", f"V{number}")))
    assert [one.value[0] for one in question.in_flight] == ["yes", "no", "ack", "ack", "no", "yes"]


def sold_twice(run):
    """The participant of stage one restarts after its vote, as a figure."""
    ask(run, "ann", FIRST)
    exchange(run, HALL, BANK)
    run.drop(run.oldest(SHOP, HALL))
    exchange(run, BANK)
    run.restart(HALL)
    ask(run, "bob", SECOND)
    exchange(run, HALL, BANK)
    run.sleep(1)
    assert run.ask(HALL) == run.ask(BANK) == {FIRST: "committed", SECOND: "committed"}
    run.say("The hall has forgotten its promise, and seat A1 is sold twice.", (HALL, 1), (HALL, 2))


def both_vote(run):
    """Let both participants vote yes, and the hall's vote arrive."""
    ask(run, "ann", FIRST, "buy_and_leave")
    exchange(run, HALL)
    run.deliver(run.oldest(SHOP, BANK))
    assert (states(run, FIRST), run.writes) == (["prepared", "prepared"], 3)


def decided(run):
    """The hall restarts after its vote, and the shop after its decision."""
    both_vote(run)
    run.say(
        "The shop saved Ann's order before it asked for votes. Each participant **saved its hold** before it "
        "voted yes.",
        (HALL, 1),
        (BANK, 1),
    )
    run.restart(HALL)
    assert states(run, FIRST) == ["prepared", "prepared"]
    run.say(
        "The hall loses power, and restarts. Its promise is on the disk, so the seat is still held.",
        (HALL, 1),
    )
    run.deliver(run.oldest(BANK, SHOP))
    assert (outcome(run, FIRST), run.writes) == ("committed", 4)
    run.say(
        "The last vote arrives. The shop **saves** its decision to commit, and only then sends it.", (SHOP, 1)
    )
    run.drop_all()
    run.kill(SHOP)
    assert states(run, FIRST) == ["prepared", "prepared"]
    run.say(
        "Both messages are lost, and the shop loses power. The hall and the bank are **in doubt**.",
        (HALL, 1),
        (BANK, 1),
    )
    run.sleep(3600)
    assert states(run, FIRST) == ["prepared", "prepared"]
    run.say(
        "An hour passes. Both still hold their items: the outcome is on a disk that they cannot read.",
        (SHOP, 1),
    )
    run.restart(SHOP)
    assert [one.value[0] for one in run.in_flight] == ["commit", "commit"]
    run.say(
        "The shop restarts, finds a decision that nobody has acknowledged, and **sends it again**.", (SHOP, 1)
    )
    exchange(run, HALL, BANK)
    assert (states(run, FIRST), run.writes) == (["committed", "committed"], 6)
    run.say("Each participant saves the commit, and then acknowledges it.", (HALL, 1), (BANK, 1))


def undecided(run):
    """The shop restarts before its decision."""
    both_vote(run)
    run.say("Again both participants have voted yes. The bank's vote is on its way.", (HALL, 1), (BANK, 1))
    run.kill(SHOP)
    run.deliver(run.oldest(BANK, SHOP))
    run.say(
        "The shop loses power, and misses that vote. To the hall and the bank, this looks **exactly as before**.",
        (HALL, 1),
        (BANK, 1),
    )
    run.restart(SHOP)
    assert outcome(run, FIRST) == "aborted"
    run.say(
        "The shop restarts, and finds the order pending. So it has told nobody to commit, and it **aborts**.",
        (SHOP, 1),
    )
    exchange(run, HALL, BANK)
    assert states(run, FIRST) == ["aborted", "aborted"]
    run.say("Both release their items, although both had voted yes.", (HALL, 1), (BANK, 1))

    question = run.network.run()
    orders = [(number, f"A{number}", f"V{number}") for number in (1, 2, 3)]
    replies = ([HALL, BANK, HALL, BANK], [HALL, BANK, BANK], [])
    for order, services in zip(orders, replies, strict=True):
        ask(question, "ann", order, "buy_and_leave")
        exchange(question, *services)
    before = len(question.in_flight)
    question.restart(SHOP)
    messages = [(one.target, one.value[0], one.value[1][0]) for one in question.in_flight[before:]]
    assert messages == [(HALL, "commit", 2), (BANK, "abort", 3), (HALL, "abort", 3)]


def _call(run, verb, order):
    """Send the hall a request, and return its reply."""
    run.request(SHOP, verb, *order)
    run.deliver(run.newest())
    run.deliver(run.newest())
    return run.history[-1].value


def undo(run):
    """An undo overtakes its do, and arrives again when another order has the seat."""
    run.request(SHOP, "do", *FIRST)
    [late] = run.in_flight
    run.say("The shop asks for seat A1 for order 1. The request is **delayed**, and the shop will time out.")
    run.timeout(SHOP)
    run.request(SHOP, "undo", *FIRST)
    compensation = run.newest()
    run.deliver(compensation)
    assert (run.oldest(HALL, SHOP).value, run.states[HALL]["closed"]) == ("undone", {FIRST})
    run.say(
        "The step may have happened, so the shop undoes it. The hall has nothing to free, but **closes** the order.",
        (HALL, 1),
    )
    run.deliver(run.oldest(HALL, SHOP))
    run.deliver(late)
    assert run.oldest(HALL, SHOP).value == "refused"
    run.say(
        "The delayed request arrives. The seat is free, but the order is closed, so the hall **refuses**.",
        (HALL, 1),
    )
    run.deliver(run.oldest(HALL, SHOP))
    assert _call(run, "do", SECOND) == "done"
    run.say("Order 2 asks for the same seat, and gets it.", (HALL, 2))
    assert _call(run, "do", SECOND) == "done"
    run.say(
        "The request is repeated. The seat is taken, but by this very order, so the reply is **done** again.",
        (HALL, 2),
    )
    run.duplicate(compensation)
    run.deliver(run.newest())
    assert run.states[HALL]["seats"] == {"A1": SECOND}
    run.say(
        "A copy of the undo of order 1 arrives. A1 is not that order's seat, so **order 2 keeps it**.",
        (HALL, 2),
    )

    question = run.network.run()
    requests = (("do", 1), ("do", 2), ("undo", 1), ("do", 2), ("do", 3), ("undo", 1))
    replies = [_call(question, verb, (number, "A1", f"V{number}")) for verb, number in requests]
    assert replies == ["done", "refused", "undone", "refused", "done", "undone"]
    assert question.states[HALL]["seats"] == {"A1": (3, "A1", "V3")}


def saga(run):
    """An order is compensated across a restart, and the next one commits."""

    def logged(order):
        return run.states[SHOP]["log"][order]

    run.request("ann", "buy", *FIRST)
    run.deliver(run.oldest("ann", SHOP))
    assert logged(FIRST) == "pending"
    run.say("The shop **logs** Ann's order as pending, and then asks the hall for the seat.", (SHOP, 1))
    run.deliver(run.oldest(SHOP, "ann"))
    exchange(run, HALL)
    assert states(run, FIRST) == ["committed", None]
    run.say(
        "The step is **done**. This is not a hold: for the hall, A1 is sold. The shop goes on to the bank.",
        (HALL, 1),
    )
    run.deliver(run.oldest(SHOP, BANK))
    run.drop(run.oldest(BANK, SHOP))
    assert states(run, FIRST) == ["committed", "committed"]
    run.say("The bank takes the voucher, but its reply is lost.", (BANK, 1))
    for _ in range(3):
        run.timeout(SHOP)
        run.drop(run.oldest(SHOP, BANK))
    run.timeout(SHOP)
    assert logged(FIRST) == "undoing"
    run.say(
        "Three more attempts are lost. The shop gives up: it logs **undoing**, and sends both services an undo.",
        (SHOP, 1),
    )
    exchange(run, HALL)
    run.drop(run.oldest(SHOP, BANK))
    assert ask_again(run, "ann") == "aborted"
    assert states(run, FIRST) == ["aborted", "committed"]
    run.say(
        "The hall frees the seat, but the bank's undo is lost. Ann is told that the order failed, and for "
        "now she **has paid for nothing**.",
        (BANK, 1),
        (TOLD, 1),
    )
    run.restart(SHOP)
    assert [one.value[0] for one in run.in_flight] == ["undo", "undo"]
    run.say(
        "The shop loses power, and restarts. Its log says undoing, so it sends **both undos again**.",
        (SHOP, 1),
    )
    exchange(run, HALL, BANK)
    assert (logged(FIRST), states(run, FIRST)) == ("aborted", ["aborted", "aborted"])
    run.say(
        "The hall has nothing more to do, and the bank refunds the voucher. Both reply, so the order is aborted.",
        (BANK, 1),
        (SHOP, 1),
    )
    again = (2, *FIRST[1:])
    ask(run, "ann", again)
    exchange(run, HALL, BANK)
    assert ask_again(run, "ann") == logged(again) == "committed"
    run.say(
        "Ann orders again. Both steps are done, so the shop logs **committed**. The services need not hear of that.",
        (SHOP, 2),
    )

    assert messages_for_a_sale(run.network) == 4
    question = run.network.run()
    question.partition([[BANK]])
    assert isclose(seconds_in(question, "committed"), 1.26)
