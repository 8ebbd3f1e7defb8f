"""The two worked designs at work."""

from number_rules import network

from superlearner.teaching import Walkthrough


def ask(run, customer, kiosk):
    """Return the number that a customer gets without waiting, or None."""
    run.request(customer, "ticket", kiosk)
    run.deliver_all()
    return run.history[-1].value


def one_counter(run):
    run.request("ann", "ticket", "beta")
    run.deliver_all(target="beta")
    run.say("Ann asks beta. Only **alpha** counts, so beta passes the request on.")
    run.deliver_all(target="alpha")
    assert run.writes == 1
    run.say("Alpha saves its counter, and only then replies.")
    run.deliver_all()
    assert run.history[-1].value == 1
    run.say("Ann gets number 1. It took one write, and two messages between kiosks.", ("beta", 1))
    run.restart("alpha")
    assert ask(run, "bob", "gamma") == 2
    run.say("Alpha has lost power and restarted. It continues with 2, **without a gap**.", ("gamma", 2))
    run.partition([["alpha"]])
    assert ask(run, "cy", "beta") is None
    run.say("Now alpha is cut off. Beta is running, but Cy **must wait** until the network heals.")


def own_numbers(run):
    assert (ask(run, "ann", "beta"), run.writes) == (1, 1)
    run.say(
        "Beta owns 1, 4, 7 and so on. One write **reserves** 50 of them, and Ann gets the first.", ("beta", 1)
    )
    assert (ask(run, "bob", "beta"), run.writes) == (4, 1)
    run.say("Bob's number is reserved already, so it needs no write.", ("beta", 4))
    run.partition([["alpha", "cy"]])
    assert ask(run, "cy", "alpha") == 0
    run.say(
        "Alpha is cut off, and **still serves** Cy. The latest ticket has the lowest number.", ("alpha", 0)
    )
    run.restart("beta")
    run.say("Beta loses power. Its disk says that 50 numbers were reserved, but not how many were issued.")
    assert ask(run, "ann", "beta") == 151
    run.say("So it starts a new block, at 151. It has **skipped** 48 of its numbers.", ("beta", 151))


DESIGNS = (
    Walkthrough("a", "Design A at work", network=network, script=one_counter, of="correct", folded=True),
    Walkthrough("b", "Design B at work", network=network, script=own_numbers, of="budget", folded=True),
)
