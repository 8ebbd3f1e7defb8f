"""A class attribute or global that a sandbox has changed is never overwritten by a sender's."""

import pytest

from superlearner.sandbox.payloads import changed_classes
from superlearner.testing import VirtualCluster
from tests.support.otp.class_kit import Side

SHOP = """
RATE, SEEN = 1, []
def fee(): return RATE
class Shop:
    count = 0
    def look(self): return self.count, fee(), SEEN
    def sell(self): Shop.count += 1
    def raise_rate(self):
        global RATE
        RATE += 1
    def see(self): SEEN.append("sandbox")
class Till:
    def look(self): return RATE
"""


@pytest.fixture
def program():
    return Side(SHOP)


@pytest.fixture
def sandbox(program):
    sandbox = Side()
    program.send("Shop(), Till()", sandbox)
    sandbox.run("shop, till = got")
    return sandbox


@pytest.mark.parametrize("is_saved", [False, True])
@pytest.mark.parametrize(
    ("own", "sent", "title", "seen"),
    [
        ("shop.sell()", "Shop.count = 7", "Shop.count", (1, 1, [])),
        ("shop.raise_rate()", "RATE = 7", "the variable RATE", (0, 2, [])),
        ("shop.see()", "SEEN.append('program')", "the variable SEEN", (0, 1, ["sandbox"])),
    ],
)
def test_the_sandbox_keeps_its_change_and_reports_the_senders(
    program, sandbox, own, sent, title, seen, is_saved
):
    sandbox.run(own)
    if is_saved:  # which gives the change a version
        sandbox.send("shop", Side())
    program.run(sent)
    assert program.send("Shop()", sandbox) == [title]
    assert sandbox("shop.look()") == seen


def test_the_senders_other_changes_still_arrive(program, sandbox):
    sandbox.run("shop.sell()")
    program.run("Shop.count = 7\ndef fee(): return 10 * RATE\nRATE = 2")
    assert program.send("Shop()", sandbox) == ["Shop.count"]
    assert sandbox("shop.look()") == (1, 20, [])


def test_a_program_that_starts_with_another_value_does_not_overwrite_it(sandbox):
    sandbox.run("shop.sell()")
    assert Side(SHOP + "Shop.count = 7").send("Shop()", sandbox) == ["Shop.count"]
    assert sandbox("shop.count") == 1


def test_an_attribute_that_the_sandbox_has_deleted_stays_deleted(program, sandbox):
    sandbox.run("del type(shop).count")
    program.run("Shop.count = 7")
    assert program.send("Shop()", sandbox) == ["Shop.count"]
    assert not sandbox("hasattr(shop, 'count')")


def test_a_change_that_was_sent_first_and_arrives_last_is_reported(program, sandbox):
    program.run("Shop.count = 7")
    program.send("Shop()", Side())
    sandbox.run("shop.sell()")
    sandbox.send("shop", Side())
    assert program.send("Shop()", sandbox) == ["Shop.count"]


def test_a_change_that_the_sandbox_has_built_on_is_not_reported(program, sandbox):
    program.run("Shop.count = 7")
    program.send("Shop()", sandbox)
    sandbox.run("shop.sell()")
    sandbox.send("shop", Side())
    assert program.send("Shop()", sandbox) == []
    sandbox.send("shop", program)
    sandbox.run("shop.sell()")
    assert program.send("Shop()", sandbox) == []
    assert sandbox("shop.count") == 9


def test_equal_changes_are_not_reported(program, sandbox):
    sandbox.run("shop.sell()")
    program.run("Shop.count = 1")
    assert program.send("Shop()", sandbox) == []


@pytest.mark.parametrize("knows_class", [False, True])
def test_another_sandbox_follows_the_changes_until_it_makes_its_own(program, sandbox, knows_class):
    other = Side()
    if knows_class:
        program.send("Shop()", other, "kept")
    for count in (1, 2):
        sandbox.run("shop.sell()")
        assert sandbox.send("shop", other) == []
        assert other("got.count") == count
    other.run("type(got).count = 50")
    sandbox.run("shop.sell()")
    assert sandbox.send("shop", other) == ["Shop.count"]
    assert other.send("got", sandbox) == ["Shop.count"]
    assert (sandbox("shop.count"), other("got.count")) == (3, 50)


def test_a_global_of_a_class_with_new_code_follows_the_sender_until_the_sandbox_changes_it(program, sandbox):
    program.run("def fee(): return 10 * RATE")
    program.send("Shop()", sandbox)  # now it has its own globals
    for rate, sent in ((2, "Till()"), (3, "Shop()"), (4, "Till()")):
        program.run(f"RATE = {rate}")
        assert program.send(sent, sandbox) == []
        sandbox.send("shop", Side())
        assert sandbox("shop.look()[1]") == 10 * rate
    sandbox.run("shop.raise_rate()")
    program.run("RATE = 9")
    program.send("Till()", sandbox)
    sandbox.send("shop", Side())
    assert sandbox("shop.look()[1]") == 50


OFFICE = """
import superlearner as sl

class Ticket:
    issued = 0
    def __init__(self):
        Ticket.issued += 1
        self.number = Ticket.issued

class Office:
    def __init__(self, key=None): pass
    def sell(self): return Ticket().number
    def is_valid(self, ticket): return ticket.number <= Ticket.issued

class Agent:
    def present(self, office): sl.call_later(0, office.is_valid, Ticket())
"""


@pytest.fixture
def simulated(monkeypatch):
    monkeypatch.setattr(changed_classes, "_warned", set())
    with VirtualCluster() as cluster:
        yield cluster


@pytest.mark.parametrize("kind", ["actor", "entity", "restored actor"])
def test_ticket_numbers_never_repeat(simulated, cell, kind):
    script = cell(OFFICE)
    if kind == "entity":
        office = simulated.actors(script.Office, name="offices", shards=1)["north"]
    else:
        office = simulated.actor(script.Office, name="office")
    sold = [office.sell().result() for _ in range(5)]
    if kind == "restored actor":
        simulated.chaos.kill_sandbox("office")
    with pytest.warns(UserWarning, match="and its caller have both changed Ticket.issued") as warned:
        assert [office.is_valid(script.Ticket()).result() for _ in range(2)] == [True, True]
    assert len(warned) == 1
    assert [*sold, office.sell().result()] == [1, 2, 3, 4, 5, 6]


def test_a_stored_call_leaves_the_counter_and_is_logged_once(simulated, cell, caplog):
    script = cell(OFFICE)
    office = simulated.actor(script.Office, name="office")
    agent = simulated.actor(script.Agent, name="agent")
    for _ in range(5):
        office.sell().result()
    for _ in range(2):
        agent.present(office).result()
    simulated.wait_for_deliveries()
    assert office.sell().result() == 6
    assert not simulated.failed_calls()
    assert caplog.text.count("have both changed Ticket.issued") == 1


DESK = """
from superlearner.otp import GenServer, NoReply, Reply

class Desk(GenServer):
    def init(self): return 0
    def handle_call(self, request, sender, state): return Reply(Ticket().number, state)
    def handle_cast(self, request, state): return NoReply(state)
"""


def test_a_server_keeps_its_counter_after_a_call_and_a_cast(simulated, cell, caplog):
    script = cell(OFFICE + DESK)
    desk = simulated.create_sandbox("desk", script.Desk)
    assert [desk.call("Desk", None) for _ in range(3)] == [1, 2, 3]
    with pytest.warns(UserWarning, match="sandbox 'desk' and its caller have both changed Ticket.issued"):
        assert desk.call("Desk", script.Ticket()) == 4
    desk.cast("Desk", script.Ticket())
    assert desk.call("Desk", None) == 5
    assert "have both changed Ticket.issued" in caplog.text


PRICES = """
import superlearner as sl

class Order:
    tax = 1

class Agent:
    def present(self, till, order): sl.call_later(0, till.fail, order)

class Till:
    def fail(self, order): raise ValueError
    def tax(self, order): return Order.tax
"""


def test_an_undone_call_does_not_make_the_senders_change_the_actors_own(simulated, cell):
    script = cell(PRICES)
    till = simulated.actor(script.Till, name="till")
    script.Order.tax = 2
    simulated.actor(script.Agent, name="agent").present(till, script.Order()).result()
    simulated.wait_for_deliveries()
    assert len(simulated.failed_calls()) == 1
    assert till.tax(script.Order()).result() == 2
    script.Order.tax = 3
    assert till.tax(script.Order()).result() == 3
