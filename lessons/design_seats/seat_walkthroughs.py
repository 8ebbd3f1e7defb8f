"""The two worked designs at work."""

from dataclasses import replace

from seat_rules import KIOSKS, network
from seat_scenarios import order

from superlearner.teaching import Walkthrough
from superlearner.testing import Cell, Row


def ask(run, customer, kiosk):
    """Return the seat that a customer gets at the first attempt, or None. Messages between kiosks wait."""
    order(run, customer, kiosk)
    run.deliver_all([customer, kiosk], [customer, kiosk])
    return run.history[-1].value


def one_seller(run):
    ask(run, "ann", "beta")
    run.say("Ann orders at beta. Only **alpha** assigns seats, so beta passes the order on.")
    run.deliver_all(target="alpha")
    assert run.drop_all("alpha", "beta")
    run.say("Alpha saves the order with seat 0, but its reply is **lost**.")
    run.stabilize()
    assert run.history[-1].value == 0
    run.say("Ann asks again. Alpha knows the order's id, and replies with the **same seat**.", ("beta", 0))
    run.partition([["gamma", "bob"]])
    assert ask(run, "bob", "gamma") is None
    run.say("Gamma is cut off. Five seats are empty, but Bob **must wait**.")


def owners(run):
    """Draw who owns each seat, as far as each kiosk knows."""
    for name, kiosk in run.states.items():
        cells = {}
        for seat, (version, owner) in enumerate(kiosk["owners"]):
            text = "sold" if seat in kiosk["sales"].values() else owner
            cells[seat] = Cell(text, tag=f"v{version}", tone=KIOSKS.index(name) + 1 if owner == name else 0)
        yield Row(name, cells, heading="seat")


def with_owners(kiosk):
    return replace(network(kiosk), picture=owners)


def moving_seats(run):
    run.say("Each kiosk **owns** two seats. Its row shows each seat's owner and version, as far as it knows.")
    run.partition([["gamma", "ann"]])
    assert [ask(run, "ann", "gamma"), ask(run, "ann", "gamma")] == [2, 5]
    run.say("Gamma is cut off, and **still sells** its own seats.", ("gamma", 2), ("gamma", 5))
    run.heal()
    assert ask(run, "bob", "gamma") is None
    run.drop_all("gamma", "beta")
    run.deliver_all("gamma", "alpha")
    assert run.states["alpha"]["owners"][0] == (1, "gamma")
    run.say(
        "The network heals, and gamma asks for seats for Bob. Alpha **gives up** seat 0, and saves that first.",
        ("alpha", 0),
    )
    assert run.drop_all("alpha", "gamma")
    run.say(
        "The message is lost. For now **nobody** can sell seat 0, and alpha must not take it back.",
        ("alpha", 0),
        ("gamma", 0),
    )
    run.stabilize()
    assert run.history[-1].value == 0
    run.say(
        "Gamma asks again, and gets more. Each answer has the whole table, so seat 0 arrives too, and goes to Bob.",
        ("gamma", 0),
    )


DESIGNS = (
    Walkthrough("a", "Design A at work", network=network, script=one_seller, of="correct", folded=True),
    Walkthrough("b", "Design B at work", network=with_owners, script=moving_seats, of="budget", folded=True),
)
