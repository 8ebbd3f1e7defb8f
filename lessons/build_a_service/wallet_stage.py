"""Stage 3: a payment that arrives exactly once."""

from contextlib import suppress
from typing import Any

from service_partners import ListingTill
from service_trial import (
    FEW_SHARDS,
    NO_FAILED_CALL,
    PATIENCE,
    REOPENS,
    Rule,
    Shop,
    Story,
    blocks,
    broke,
    misnamed,
    refuses_to_reopen,
    stage,
)

from superlearner.teaching import Explore, Mistake

BALANCE = Rule("balance", "A balance is what its customer has added, less what they have paid.")
REACHES = Rule("reaches", "The till gets each payment, with its customer, seat and price.")
REFUSES = Rule("refuses", "A payment raises ValueError if, and only if, the balance is too low.")
UNCHANGED = Rule("unchanged", "A refused payment moves no money.")
AT_MOST_ONCE = Rule("twice", "Despite a crash, a payment reaches the till only once.")
AT_LEAST_ONCE = Rule("lost", "Despite a crash, a payment that has left the wallet reaches the till.")
PAYMENT = ("Ann", "A7", 30)


class Wallets:
    """The learner's wallets, and a till for them. Ann has 100."""

    def __init__(self, shop: Shop) -> None:
        self.shop = shop
        self.till = shop.cluster.actor(ListingTill, name=shop.id("till"))
        self.wallets = shop.open("wallets")
        self.call("Ann", "top_up", 100)

    def call(self, customer: str, method: str, *args: Any) -> None:
        self.shop.cite(rf"{customer!r}|^take\(")
        self.shop.call(self.wallets[customer], method, *args)

    def expect_balance(self, rule: Rule, customer: str, expected: int) -> None:
        self.shop.cite(repr(customer))
        self.shop.expect(rule, f"{customer}'s balance", self.wallets[customer].balance, expected)

    def payments(self) -> Any:
        self.shop.cite(r"\.pay\(|^take\(")
        self.shop.cluster.sleep(1.5)  # a solution may send the payment from a timer
        self.shop.cluster.wait_for_deliveries(PATIENCE)
        return self.till.payments

    def expect_one_payment(self) -> None:
        self.expect_balance(BALANCE, "Ann", 70)
        payments = self.payments()
        rule = AT_MOST_ONCE if payments else AT_LEAST_ONCE
        self.shop.expect(rule, "the till's payments", payments, [PAYMENT])


def paying(shop: Shop) -> None:
    wallets = Wallets(shop)
    wallets.expect_balance(BALANCE, "Ann", 100)
    wallets.call("Bob", "top_up", 25)
    wallets.call("Bob", "top_up", 15)
    wallets.call("Ann", "pay", wallets.till, "A7", 30)
    wallets.expect_balance(BALANCE, "Ann", 70)
    wallets.expect_balance(BALANCE, "Bob", 40)
    shop.expect(REACHES, "the till's payments", wallets.payments(), [PAYMENT])
    try:
        wallets.call("Bob", "pay", wallets.till, "A8", 40)
    except ValueError as error:
        shop.fail(REFUSES, "that Bob can pay 40 with his 40", repr(error))
    shop.expect(REACHES, "the till's payments", wallets.payments(), [PAYMENT, ("Bob", "A8", 40)])
    shop.expect_few_shards("wallets")


def overdrawing(shop: Shop) -> None:
    wallets = Wallets(shop)
    with suppress(ValueError):
        wallets.call("Ann", "pay", wallets.till, "A7", 101)
        shop.fail(REFUSES, "ValueError, since Ann has only 100", "no error")
    wallets.expect_balance(UNCHANGED, "Ann", 100)
    shop.expect(UNCHANGED, "the till's payments", wallets.payments(), [])


def reopening(shop: Shop) -> None:
    wallets = Wallets(shop)
    wallets.wallets = shop.open("wallets")
    wallets.expect_balance(REOPENS, "Ann", 100)


def losing_the_call(shop: Shop) -> None:
    wallets = Wallets(shop)
    payment = shop.lose_calls(
        shop.home_of("wallets", "Ann"),
        shop.id("till"),
        seconds=2,
        meanwhile=lambda: wallets.wallets["Ann"].pay(wallets.till, "A7", 30),
    )
    payment.result(PATIENCE)
    wallets.expect_one_payment()


def repeating_the_call(shop: Shop) -> None:
    wallets = Wallets(shop)
    with shop.cluster.chaos.pause_sandbox(shop.id("till")):
        payment = wallets.wallets["Ann"].pay(wallets.till, "A7", 30)
        shop.cluster.sleep(2)
        shop.cluster.chaos.kill_sandbox(shop.home_of("wallets", "Ann"))
    payment.result(PATIENCE)
    wallets.expect_one_payment()


def paying_alike(shop: Shop) -> None:
    wallets = Wallets(shop)
    began = shop.trial.now()
    for _ in range(3):
        wallets.call("Ann", "pay", wallets.till, "A7", 30)
    shop.trial.until(lambda: len(wallets.till.payments) >= 3, timeout=2)
    shop.trial.answers["seconds"] = shop.trial.now() - began
    shop.expect(REACHES, "the till's payments", wallets.payments(), [PAYMENT] * 3)


def any_fault(shop: Shop) -> None:
    wallets = Wallets(shop)
    with shop.trial.explored():
        wallets.call("Ann", "pay", wallets.till, "A7", 30)
        shop.cluster.wait_for_deliveries(PATIENCE)
    wallets.expect_one_payment()


STORED = "sl.call_later(0, till.take, self.customer, seat, price)"
DIRECT = "till.take(self.customer, seat, price)"
DEBIT = "        self.balance -= price\n"
CHECK = "        if price > self.balance:\n"

WALLETS = stage(
    id="wallets",
    title="Pay exactly once",
    defines="open_wallets",
    stories=(
        Story("Ann adds 100, and pays 30; Bob adds 25 and 15, and pays 40", paying),
        Story("Ann adds 100, and tries to pay 101", overdrawing),
        Story("Ann adds 100; open_wallets runs again", reopening),
        Story("Ann pays 30 while the till is frozen; her wallet and the till are killed", losing_the_call),
        Story(
            "Ann pays 30 while the till is frozen; her wallet is killed; the till resumes", repeating_the_call
        ),
        Story("Ann adds 100, and pays 30 three times", paying_alike),
    ),
    costs=lambda seen: {
        "Simulated ms until the till has three payments": round(seen.answers["seconds"] * 1000)
    },
    explore=Explore((Story("Ann adds 100, and pays 30", any_fault),), runs=12, during="Ann's payment"),
    praise="Each payment left its wallet once and reached the till once, wherever the crash struck.",
    mistakes=(
        Mistake(
            "blocks",
            blocks,
            "`pay` waits for the till with `.result()`.",
            "That is a direct call, which a crash can repeat, and the simulator cannot run it in a plain method. "
            "Section 4 shows a call that needs no waiting.",
            {STORED: f"{DIRECT}.result()"},
        ),
        Mistake(
            "name",
            misnamed,
            "The collection does not have the name that `open_wallets` was given.",
            "The caller chooses the name. Do you pass the parameter on, as `name=name`?",
            {"Wallet, name=name": 'Wallet, name="wallets"'},
        ),
        Mistake(
            "shards",
            broke(FEW_SHARDS),
            "The collection has more shards than this shop needs.",
            "Each shard is an OS process, and the default is 8. Pass `shards=2`.",
            {"Wallet, name=name, shards=2": "Wallet, name=name"},
        ),
        Mistake(
            "failed-call",
            broke(NO_FAILED_CALL),
            "A call that `pay` left for later has raised.",
            "Nobody waits for such a call, so the check has fetched its error for you. `sl.call_later` can take the "
            "till's own method, followed by the customer, the seat and the price.",
            {
                STORED: "sl.call_later(0, self.send, seat, price)\n\n"
                f"    def send(self, seat, price):\n        self.{DIRECT}"
            },
        ),
        Mistake(
            "balance",
            broke(BALANCE),
            "A wallet has the wrong balance.",
            "A wallet begins with 0. Does `top_up` add to what is there, and does `pay` subtract the price?",
            {"self.balance += amount": "self.balance = amount"},
        ),
        Mistake(
            "arguments",
            broke(REACHES),
            "Even without a fault, the till did not get the right payments.",
            "The till's method is `take(customer, seat, price)`. Its arguments follow the method in `sl.call_later`, "
            "in that order.",
            {"till.take, self.customer, seat": "till.take, seat, self.customer"},
        ),
        Mistake(
            "refuses",
            broke(REFUSES),
            "`pay` did not refuse exactly the payments that the customer cannot afford.",
            "Raise `ValueError` if the price is more than the balance. A customer may spend all that they have.",
            {"price > self.balance": "price >= self.balance"},
        ),
        Mistake(
            "changes-first",
            broke(UNCHANGED),
            "`pay` raised, but money had already moved.",
            "An exception does not undo a direct call, as seat 2 showed in section 1. Check the balance before you "
            "change it or store a call.",
            {DEBIT: "", CHECK: f"{DEBIT}        if self.balance < 0:\n"},
        ),
        refuses_to_reopen(
            "open_wallets",
            "`cluster.actors` takes the same `if_exists` as `cluster.actor` in stage 1.",
            {'Wallet, name=name, shards=2, if_exists="reload"': "Wallet, name=name, shards=2"},
        ),
        Mistake(
            "reopen",
            broke(REOPENS),
            "A second `open_wallets` did not return the wallets with their money.",
            '`if_exists="replace"` deletes the state. Which value kept it in stage 1?',
            {
                'Wallet, name=name, shards=2, if_exists="reload"': 'Wallet, name=name, shards=2, if_exists="replace"'
            },
        ),
        Mistake(
            "lost",
            broke(AT_LEAST_ONCE),
            "The wallet stored its debit, but the payment never reached the till.",
            "An ordinary call is not part of the wallet's checkpoint, so nothing sends it again after a crash. Which "
            "kind of call is?",
            {STORED: DIRECT},
        ),
        Mistake(
            "twice",
            broke(AT_MOST_ONCE),
            "The customer paid once, but the till took the payment twice.",
            "After the crash, your method ran again and made a new call, like `HastyWallet`. Do not call `till.take` "
            "yourself: hand it to `sl.call_later`.",
            {"    def pay": "    async def pay", STORED: f"await {DIRECT}"},
        ),
    ),
    hints=(
        "The debit and the call to the till must be in the same checkpoint. Section 4 shows how.",
        "Compare with `lend` in section 4: it changes its own state, and then stores a call to the other actor.",
        "A stored call is `sl.call_later(0, proxy.method, argument, ...)`. Here the proxy is `till`.",
    ),
)
