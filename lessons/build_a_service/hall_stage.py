"""Stage 1: the hall."""

from typing import Any

from service_trial import REOPENS, Rule, Shop, Story, broke, misnamed, refuses_to_reopen, stage

from superlearner import SuperlearnerError
from superlearner.teaching import Explore, Mistake

FREE = Rule("free", "A free seat can be reserved or bought.")
TAKEN = Rule("taken", "A seat that is someone else's can be neither reserved nor bought.")
REPEAT = Rule("repeat", "Repeating a call gives the same reply.")
RELEASED = Rule("released", "A released seat is free.")
OWN_ONLY = Rule("own-only", "Only the customer who has reserved a seat can release it.")
HARMLESS = Rule("harmless", "Releasing a free seat does nothing.")
SOLD = Rule("sold", "A sold seat is never released.")
DURABLE = Rule("durable", "A crash neither fails a call nor loses a confirmed sale.")


def ask(shop: Shop, hall: Any, rule: Rule, method: str, seat: str, customer: str, *, gets: bool) -> None:
    shop.cite(repr(seat))
    reply = shop.call(hall, method, seat, customer)
    shop.expect(rule, f"the reply to {method}({seat!r}, {customer!r})", reply, gets)


def reserving(shop: Shop) -> None:
    hall = shop.open("hall")
    ask(shop, hall, FREE, "reserve", "A7", "Ann", gets=True)
    ask(shop, hall, TAKEN, "reserve", "A7", "Bob", gets=False)
    ask(shop, hall, TAKEN, "sell", "A7", "Bob", gets=False)
    ask(shop, hall, REPEAT, "reserve", "A7", "Ann", gets=True)
    ask(shop, hall, FREE, "reserve", "A8", "Ann", gets=True)
    shop.call(hall, "release", "A7", "Bob")
    ask(shop, hall, OWN_ONLY, "reserve", "A7", "Cy", gets=False)
    shop.call(hall, "release", "A7", "Ann")
    try:
        shop.call(hall, "release", "A7", "Ann")
    except KeyError as error:
        shop.fail(HARMLESS, "no error from a second release('A7', 'Ann')", repr(error))
    ask(shop, hall, RELEASED, "reserve", "A7", "Bob", gets=True)
    ask(shop, hall, TAKEN, "reserve", "A8", "Bob", gets=False)


def selling(shop: Shop) -> None:
    hall = shop.open("hall")
    ask(shop, hall, FREE, "reserve", "A7", "Ann", gets=True)
    for seat in ("A7", "A8"):
        ask(shop, hall, FREE, "sell", seat, "Ann", gets=True)
        ask(shop, hall, TAKEN, "sell", seat, "Bob", gets=False)
        ask(shop, hall, REPEAT, "sell", seat, "Ann", gets=True)
        ask(shop, hall, REPEAT, "reserve", seat, "Ann", gets=True)
        shop.call(hall, "release", seat, "Ann")
        ask(shop, hall, SOLD, "reserve", seat, "Bob", gets=False)


def reopening(shop: Shop) -> None:
    ask(shop, shop.open("hall"), FREE, "sell", "A7", "Ann", gets=True)
    ask(shop, shop.open("hall"), REOPENS, "sell", "A7", "Bob", gets=False)


def crashing(shop: Shop) -> None:
    hall = shop.open("hall")
    try:
        with shop.trial.explored():
            ask(shop, hall, DURABLE, "sell", "A7", "Ann", gets=True)
        shop.cluster.chaos.kill_sandbox(shop.id("hall"))
        ask(shop, hall, DURABLE, "sell", "A7", "Bob", gets=False)
    except SuperlearnerError as error:
        shop.fail(DURABLE, "a reply", type(error).__name__)


CRASH = Story("Ann buys a seat; the hall's OS process is killed; Bob wants the same seat", crashing)
RESERVE = "        return self.owners[seat] == customer"
GUARD = "self.owners.get(seat) == customer and seat not in self.sold"

HALL = stage(
    id="hall",
    title="The hall",
    defines="open_hall",
    stories=(
        Story("Ann reserves two seats, and releases one; others try to get them", reserving),
        Story("Ann buys a reserved seat and a free one, and releases them; Bob wants them", selling),
        Story("Ann buys a seat; open_hall runs again; Bob wants the same seat", reopening),
        CRASH,
    ),
    explore=Explore((CRASH,), runs=10, during="Ann's purchase"),
    praise="No seat went to two customers, and the hall kept its sales through crashes and a second start.",
    mistakes=(
        Mistake(
            "name",
            misnamed,
            "The hall does not have the name that `open_hall` was given.",
            "The caller chooses the name. Do you pass the parameter on, as `name=name`?",
            {"Hall, name=name": 'Hall, name="hall"'},
        ),
        Mistake(
            "refuses",
            broke(FREE),
            "A customer did not get `True` for a seat that they may have.",
            "Does each path through the method return `True` or `False`? `sell` must accept a free seat, and also "
            "one that this customer has reserved.",
            {"        self.sold.add(seat)\n        return True": "        self.sold.add(seat)"},
        ),
        Mistake(
            "taken",
            broke(TAKEN),
            "A customer did not get `False` for someone else's seat.",
            "Do both `reserve` and `sell` look at who has the seat before they change anything? And do both record "
            "who has it now?",
            {"if seat not in self.owners:": "if True:"},
        ),
        Mistake(
            "repeat",
            broke(REPEAT),
            "The hall refused a customer their own seat.",
            "A caller that has crashed asks again, and must hear the same reply. It is not enough to know that a seat "
            "is taken: whose is it?",
            {RESERVE: "            return True\n        return False"},
        ),
        Mistake(
            "own-only",
            broke(OWN_ONLY),
            "One customer released another's seat.",
            "A late `release` can arrive when the seat has a new holder. Does yours compare the customer?",
            {GUARD: "seat in self.owners and seat not in self.sold"},
        ),
        Mistake(
            "harmless",
            broke(HARMLESS),
            "Releasing a seat for the second time raised an error.",
            "By then the seat has no entry. A dict's `get` returns None for a missing key.",
            {"self.owners.get(seat)": "self.owners[seat]"},
        ),
        Mistake(
            "released",
            broke(RELEASED),
            "A seat was still taken after its customer had released it.",
            "What does `reserve` look at to decide that a seat is free? `release` has to restore exactly that.",
            {"del self.owners[seat]": "self.owners[seat] = None"},
        ),
        Mistake(
            "sold",
            broke(SOLD),
            "A seat that was sold went on sale again.",
            "A hold will still expire after its seat is paid for. Can `release` tell a sold seat from a reserved one?",
            {GUARD: "self.owners.get(seat) == customer"},
        ),
        refuses_to_reopen(
            "open_hall",
            "Without `if_exists`, a name that is taken is an error. Which value keeps the hall and its state?",
            {'Hall, name=name, if_exists="reload"': "Hall, name=name"},
        ),
        Mistake(
            "reopen",
            broke(REOPENS),
            "A second `open_hall` did not return the hall with its sales.",
            '`if_exists="replace"` deletes the state. Which value keeps it?',
            {'if_exists="reload"': 'if_exists="replace"'},
        ),
        Mistake(
            "durable",
            broke(DURABLE),
            "The hall did not survive a crash with all its sales.",
            "An actor is durable unless an option says otherwise. Do you pass `durable` or `checkpoint`? And is all "
            "of your state in attributes of `self`?",
            {"Hall, name=name": "Hall, name=name, durable=False"},
        ),
    ),
    hints=(
        "The class is ordinary Python. Try it without a cluster: `hall = Hall()`, then `hall.reserve('A7', 'Ann')`.",
        "You need to know two things about a seat: whose it is, and whether it is sold. A dict and a set will do.",
        '`open_hall` is one line: `return cluster.actor(Hall, name=name, if_exists="reload")`.',
    ),
)
