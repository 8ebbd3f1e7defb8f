"""Stage 4: the repair of a running till."""

from contextlib import suppress

from service_partners import Account, FridayTill, Seats
from service_trial import PATIENCE, TIME_LIMIT, Rule, Shop, Story, broke, stage

from superlearner import SuperlearnerError
from superlearner.teaching import Explore, Mistake

KEEPS = Rule("keeps", "The till keeps its takings.")
RETRIED = Rule("retried", "After the repair, the till has no failed call.")
RELOADED = Rule("reloaded", "The till runs your code before its failed calls are retried.")
FIXED = Rule("fixed", "After the repair, a refund no longer raises.")
AT_LEAST_ONCE = Rule("lost", "Every customer whose seat was gone gets their money back.")
AT_MOST_ONCE = Rule("twice", "Nobody is refunded twice.")
TOTALS = Rule("totals", "`refunded` has the total of each customer's refunds.")
SELLS = Rule("sells", "The repaired till sells each seat once.")
#: A traceback that names this file comes from Friday's code.
FRIDAYS_FILE = "service_partners.py"


class Friday:
    """A shop in which Ann has bought A7, and the refunds of some others have failed."""

    def __init__(self, shop: Shop, *late: tuple[str, int]) -> None:
        self.shop = shop
        hall = shop.cluster.actor(Seats, name=shop.id("hall"))
        self.wallets = shop.cluster.actors(Account, name=shop.id("wallets"), shards=1)
        self.till = shop.cluster.actor(FridayTill, hall, self.wallets, name=shop.id("till"))
        for customer, price in (("Ann", 30), *late):
            self.pay(customer, "A7", price)
        shop.trial.forget_output()  # Friday's tracebacks would look like the learner's
        shop.cite(r"^take\(")

    def pay(self, customer: str, seat: str, price: int) -> None:
        self.shop.call(self.wallets[customer], "pay", self.till, seat, price)
        self.shop.cluster.wait_for_deliveries(PATIENCE)

    def repair(self) -> None:
        shop = self.shop
        shop.trial.run(shop.trial.given, shop.cluster, shop.id("till"), timeout=TIME_LIMIT, returns=False)
        shop.cluster.wait_for_deliveries(PATIENCE)
        shop.trial.forget_output(containing=FRIDAYS_FILE)

    def expect_refunds(self, refunded: dict[str, int]) -> None:
        shop = self.shop
        if (takings := self.till.takings) < 30:
            shop.fail(KEEPS, "takings that include Ann's 30", repr(takings))
        for call in shop.cluster.failed_calls():
            failed = f"{call.method}{call.args} has raised {call.error}"
            if call.attempts == 1:
                shop.fail_for(call, RETRIED, f"{failed}, and was never retried")
            rule = RELOADED if FRIDAYS_FILE in call.traceback else FIXED
            shop.fail_for(call, rule, f"the retry of {failed}")
        for customer in refunded:
            shop.cite(rf"^(take|refund)\({customer!r}|{customer!r}\]\.top_up\(")
            balance = self.wallets[customer].balance
            expected = 70 if customer == "Ann" else 100
            rule = AT_LEAST_ONCE if balance < expected else AT_MOST_ONCE
            shop.expect(rule, f"{customer}'s balance", balance, expected)
        shop.cite(r"^take\(")
        shop.expect(TOTALS, "refunded", dict(self.till.refunded), refunded)


def repairing(shop: Shop) -> None:
    friday = Friday(shop, ("Bob", 30), ("Cy", 20), ("Bob", 30))
    for _ in range(2):
        friday.repair()
        friday.expect_refunds({"Bob": 60, "Cy": 20})


def selling_on(shop: Shop) -> None:
    friday = Friday(shop, ("Bob", 30))
    friday.repair()
    shop.cluster.chaos.kill_sandbox(shop.id("till"))
    friday.pay("Cy", "A8", 40)
    friday.pay("Ann", "A7", 30)
    shop.expect_no_failed_call(FIXED)
    shop.expect(SELLS, "the takings", friday.till.takings, 70)
    friday.expect_refunds({"Bob": 30, "Ann": 30})


def any_fault(shop: Shop) -> None:
    friday = Friday(shop, ("Bob", 30))
    with shop.trial.explored(), suppress(SuperlearnerError):  # the operator then runs it again
        friday.repair()
    friday.repair()
    friday.expect_refunds({"Bob": 30})


RELOAD = "cluster.sandbox(name).reload(Till)"
RETRY = "cluster.failed_calls(name).retry()"
FIX = "self.refunded[customer] = self.refunded.get(customer, 0) + price"
EACH = "for call in cluster.failed_calls(name):\n        "

REPAIR = stage(
    id="repair",
    title="Fix it while it runs",
    defines="repair",
    stories=(
        Story("Ann buys A7; Bob pays for it twice, and Cy once; repair runs, and runs again", repairing),
        Story("Bob's refund fails; repair runs; the till is killed; Cy buys A8; Ann pays twice", selling_on),
    ),
    explore=Explore(
        (Story("Ann buys A7; Bob pays for it too; repair runs, and runs again", any_fault),),
        runs=8,
        faults=("kill_sandbox",),
        during="the repair",
    ),
    praise="The till kept its takings and runs your fix, and every customer got each refund exactly once.",
    mistakes=(
        Mistake(
            "replaced",
            broke(KEEPS),
            "The till has lost its takings.",
            "A new actor starts from `__init__`, without the old one's state or failed calls. Reload the running one.",
            {
                RELOAD: "old = cluster.actor(name)\n"
                '    cluster.actor(Till, old.hall, old.wallets, name=name, if_exists="replace")'
            },
        ),
        Mistake(
            "not-retried",
            broke(RETRIED),
            "The failed calls are still waiting.",
            "A reload changes the code, but runs no failed call. Only `retry()` runs one and takes it off the list.",
            {f"    {RETRY}\n": ""},
        ),
        Mistake(
            "old-code",
            broke(RELOADED),
            "The retry raised again, because the till was still running Friday's code.",
            "A retry runs whichever code the till has at that moment. Reload it with your class first.",
            {f"    {RETRY}\n": "", RELOAD: f"{RETRY}\n    cluster.wait_for_deliveries()\n    {RELOAD}"},
        ),
        Mistake(
            "fails-again",
            broke(FIXED),
            "The till runs your code, but a refund raised again.",
            "Look at your fix. A reload does not run `__init__`, so `self.refunded` is still the plain, empty dict of "
            "Friday's till.",
            {
                FIX: "self.refunded[customer] += price",
                "self.refunded = {}": "import collections; self.refunded = collections.Counter()",
            },
        ),
        Mistake(
            "discarded",
            broke(AT_LEAST_ONCE),
            "The failed calls are gone, but a customer has not got their money back.",
            "A failed call was undone, together with the refund that it had stored. It has to run again, and `refund` "
            "must still store its call to the wallet.",
            {RETRY: f"{EACH}call.discard()"},
        ),
        Mistake(
            "twice",
            broke(AT_MOST_ONCE),
            "A customer was refunded twice.",
            "A retry runs the whole of `take` again, including its refund. Does `repair` also pay the customer itself?",
            {
                RETRY: f"{EACH}cluster.actor(name).refund(call.args[0], call.args[2]).result()\n        call.retry()"
            },
        ),
        Mistake(
            "totals",
            broke(TOTALS),
            "The customers have their money, but the till's record of it is wrong.",
            "A customer can have several refunds. Add the price to their total so far, which is 0 the first time.",
            {FIX: "self.refunded[customer] = price"},
        ),
    ),
    hints=(
        "There are two jobs: one line of `refund` to fix, and two lines of `repair` to write.",
        "`+=` reads the old value first. `self.refunded.get(customer, 0)` has one even for a new customer.",
        "`repair` consists of the two lines in the table above, with `Till` as the new class.",
    ),
)
