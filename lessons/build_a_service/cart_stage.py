"""Stage 2: holds that expire."""

from service_partners import Seats
from service_trial import (
    FEW_SHARDS,
    NO_FAILED_CALL,
    REOPENS,
    Rule,
    Shop,
    Story,
    blocks,
    broke,
    evidence,
    misnamed,
    refuses_to_reopen,
    stage,
)

from superlearner.teaching import Explore, Mistake, Observation, finders

REPLY = Rule("reply", "A hold reserves the seat at the hall, and returns the hall's reply.")
PROMPT = Rule("prompt", "A hold replies without waiting for its own expiry.")
LASTS = Rule("lasts", "A seat stays reserved until its time is up.")
EXPIRES = Rule("expires", "When its time is up, the seat is free.")
SEPARATE = Rule("separate", "Each seat has its own deadline.")
RENEWS = Rule("renews", "Holding a seat again starts its time afresh.")
RENEWED_EXPIRES = Rule("renewed-expires", "When its new time is up, a seat that was held again is free.")
SURVIVES = Rule("survives", "A hold expires on time although its node was lost.")
ARRIVES = Rule("arrives", "The seat is released even if the cart and the hall crash at that moment.")


class Carts:
    """The learner's carts, and a hall for them."""

    def __init__(self, shop: Shop) -> None:
        self.shop = shop
        self.hall = shop.cluster.actor(Seats, name=shop.id("hall"))
        self.carts = shop.open("carts")
        self.began = shop.trial.answers["began"] = shop.trial.now()

    def hold(self, rule: Rule, customer: str, seat: str, seconds: int, *, gets: bool = True) -> None:
        asked = self.shop.trial.now()
        self.shop.trial.answers["seat"] = seat
        self.shop.cite(r"\.hold\(|^reserve\(" if rule is REPLY else rf"\.hold\(|^release\({seat!r}")
        reply = self.shop.call(self.carts[customer], "hold", self.hall, seat, seconds)
        when = f"after {asked - self.began:.1f} s"
        self.shop.expect(rule, f"the reply to {customer}'s hold of {seat} {when}", reply, gets)

    def at(self, seconds: float) -> None:
        self.shop.sleep_until(self.began + seconds)


def expiring(shop: Shop) -> None:
    carts = Carts(shop)
    carts.hold(REPLY, "Ann", "A7", 3)
    if (waited := shop.trial.now() - carts.began) > 2:
        shop.fail(PROMPT, "an immediate reply", f"a reply after {waited:.1f} s")
    carts.hold(REPLY, "Bob", "A7", 1, gets=False)
    shop.expect(REPLY, "the hall's reply to Ann", shop.call(carts.hall, "reserve", "A7", "Ann"), True)
    carts.at(2.5)
    carts.hold(LASTS, "Bob", "A7", 1, gets=False)
    carts.at(3.5)
    carts.hold(EXPIRES, "Cy", "A7", 1)
    carts.at(5)
    carts.hold(EXPIRES, "Ann", "A7", 1)
    carts.at(6.5)
    carts.hold(EXPIRES, "Bob", "A7", 1)
    shop.expect_no_failed_call()
    shop.expect_few_shards("carts")


def two_seats(shop: Shop) -> None:
    carts = Carts(shop)
    carts.hold(REPLY, "Ann", "A7", 1)
    carts.hold(REPLY, "Ann", "A8", 3)
    carts.at(2)
    carts.hold(SEPARATE, "Bob", "A7", 9)
    carts.hold(SEPARATE, "Bob", "A8", 9, gets=False)
    carts.at(3.5)
    carts.hold(SEPARATE, "Bob", "A8", 9)


def renewing(shop: Shop) -> None:
    carts = Carts(shop)
    carts.hold(REPLY, "Ann", "A7", 2)
    carts.at(1)
    carts.hold(REPLY, "Ann", "A7", 3)
    carts.at(3.5)
    carts.hold(RENEWS, "Bob", "A7", 1, gets=False)
    carts.at(4.5)
    carts.hold(RENEWED_EXPIRES, "Bob", "A7", 1)


def reopening(shop: Shop) -> None:
    carts = Carts(shop)
    carts.hold(REPLY, "Ann", "A7", 2)
    carts.carts = shop.open("carts")
    carts.at(3)
    carts.hold(REOPENS, "Bob", "A7", 1)


def losing_the_node(shop: Shop) -> None:
    carts = Carts(shop)
    carts.hold(REPLY, "Ann", "A7", 8)
    carts.at(2)
    shop.cluster.chaos.kill_node(shop.cluster.whereis(shop.home_of("carts", "Ann")).node)
    carts.at(7.5)
    carts.hold(SURVIVES, "Bob", "A7", 1, gets=False)
    carts.at(8.5)
    carts.hold(SURVIVES, "Bob", "A7", 1)


def losing_the_release(shop: Shop) -> None:
    carts = Carts(shop)
    carts.hold(REPLY, "Ann", "A7", 1)
    shop.lose_calls(shop.home_of("carts", "Ann"), shop.id("hall"), seconds=3)
    shop.cluster.sleep(4)
    carts.hold(ARRIVES, "Bob", "A7", 1)


def any_fault(shop: Shop) -> None:
    carts = Carts(shop)
    with shop.trial.explored():
        carts.hold(REPLY, "Ann", "A7", 1)
        shop.cluster.sleep(1.2)
    shop.cluster.sleep(2)
    carts.hold(ARRIVES, "Bob", "A7", 1)


def releases(seen: Observation) -> str:
    """Say when the carts have released the seat in question, by the clock of the expected reply."""
    rule = seen.answers["broken"]
    if seen.run is None or rule not in (LASTS, EXPIRES, SEPARATE, RENEWS, RENEWED_EXPIRES, SURVIVES, ARRIVES):
        return ""
    seat = seen.answers["seat"]
    sent = [
        f"{call.argument} after {call.invoked - seen.answers['began']:.1f} s"
        for call in finders.recorded_calls(seen)
        if call.argument.startswith(f"release({seat!r}")
    ]
    text = f"The carts called {', and '.join(sent)}." if sent else f"No cart has called release for {seat}."
    return f"{text} Ann's new deadline was at 4.0 s." if rule in (RENEWS, RENEWED_EXPIRES) else text


TIMER = "self.timers[seat] = sl.call_later(seconds, self.expire, hall, seat)"
RELEASE = "        await hall.release(seat, self.customer)\n"
FORGET = "        del self.timers[seat]\n"
CANCEL = "self.timers[seat].cancel()"

CARTS = stage(
    id="carts",
    title="A hold that expires",
    defines="open_carts",
    stories=(
        Story("Ann holds a seat for 3 s; others want it before and after that", expiring),
        Story("Ann holds A7 for 1 s, and A8 for 3 s; Bob wants both", two_seats),
        Story("Ann holds a seat for 2 s; after 1 s, she holds it again for 3 s; Bob wants it", renewing),
        Story("Ann holds a seat for 2 s; open_carts runs again; Bob wants the seat", reopening),
        Story("Ann holds a seat for 8 s; her cart's node is killed; Bob wants the seat", losing_the_node),
        Story(
            "Ann's hold expires while the hall is frozen; her cart and the hall are killed",
            losing_the_release,
        ),
    ),
    explore=Explore(
        (Story("Ann holds a seat for 1 s; later, Bob wants it", any_fault),),
        runs=10,
        faults=("kill_sandbox", "kill_node", "migrate"),
        during="Ann's hold",
    ),
    remark=releases,
    praise="Every hold lasted its time and then expired, even through the loss of its node.",
    mistakes=(
        Mistake(
            "no-await",
            lambda seen: evidence(seen) if "future of an actor's call" in str(seen.crash) else None,
            "`hold` is missing an `await`, so it has a future instead of the hall's reply.",
            "A call through a proxy returns a future. In an `async` method, write `await hall.reserve(...)` to get "
            "the reply.",
            {"not await hall.reserve": "not hall.reserve"},
        ),
        Mistake(
            "blocks",
            blocks,
            "A method waits for the hall with `.result()`.",
            "That would block every cart of the shard, and the simulator cannot run it. Make each method that calls "
            "the hall `async`, also the timer's, and `await` the call.",
            {
                "async def hold": "def hold",
                "await hall.reserve(seat, self.customer)": "hall.reserve(seat, self.customer).result()",
            },
        ),
        Mistake(
            "name",
            misnamed,
            "The collection does not have the name that `open_carts` was given.",
            "The caller chooses the name. Do you pass the parameter on, as `name=name`?",
            {"Cart, name=name": 'Cart, name="carts"'},
        ),
        Mistake(
            "shards",
            broke(FEW_SHARDS),
            "The collection has more shards than this shop needs.",
            "Each shard is an OS process, and the default is 8. Pass `shards=2`.",
            {"shards=2, ": ""},
        ),
        Mistake(
            "failed-call",
            broke(NO_FAILED_CALL),
            "A timer ran, and its method raised.",
            "Nobody waits for a timer, so the check has fetched its error for you. Does the method find everything "
            "that it uses, either in its arguments or in `self`?",
            {RELEASE: "        await self.hall.release(seat, self.customer)\n"},
        ),
        Mistake(
            "reply",
            broke(REPLY),
            "`hold` did not return what the hall replied.",
            "Await `hall.reserve(seat, customer)` with the key that `__init__` received, and return `True` or `False` "
            "accordingly.",
            {f"{TIMER}\n        return True": TIMER},
        ),
        Mistake(
            "sleeps",
            broke(PROMPT),
            "`hold` replied only when the hold was over.",
            "While a method sleeps, its caller waits. Set a timer with `sl.call_later`, and return.",
            {TIMER: "import asyncio; await asyncio.sleep(seconds); await hall.release(seat, self.customer)"},
        ),
        Mistake(
            "early",
            broke(LASTS),
            "The seat was released before its time was up.",
            "The first argument of `sl.call_later` is the delay. Then comes the method itself, without parentheses, "
            "and then its arguments.",
            {"call_later(seconds, self.expire": "call_later(1, self.expire"},
        ),
        Mistake(
            "never",
            broke(EXPIRES),
            "The seat was still reserved after its time was up.",
            "Only the hall can free a seat. Does every successful `hold` set a timer, and does the timer's method "
            "call `hall.release(seat, customer)`?",
            {RELEASE: ""},
        ),
        Mistake(
            "one-timer",
            broke(SEPARATE),
            "A customer's two seats did not expire independently.",
            "A second seat must not replace the first one's timer. Keep a timer for each seat, and pass the seat to "
            "the timer's method.",
            {"if seat in self.timers:": "for other in self.timers:", CANCEL: "self.timers[other].cancel()"},
        ),
        Mistake(
            "old-timer",
            broke(RENEWS),
            "A hold that was renewed ended before its new deadline.",
            "The first timer still fires unless you cancel it. Keep the handle that `sl.call_later` returns, call its "
            "`cancel()`, and set a new timer.",
            {CANCEL: "pass"},
        ),
        Mistake(
            "no-new-timer",
            broke(RENEWED_EXPIRES),
            "A hold that was renewed was still there after its new deadline.",
            "After you cancel the first timer, set a new one for `seconds` from now.",
            {CANCEL: "self.timers.pop(seat).cancel()\n            return True"},
        ),
        refuses_to_reopen(
            "open_carts",
            "`cluster.actors` takes the same `if_exists` as `cluster.actor` in stage 1.",
            {', shards=2, if_exists="reload"': ", shards=2"},
        ),
        Mistake(
            "reopen",
            broke(REOPENS),
            "A second `open_carts` did not return the carts with their timers.",
            '`if_exists="replace"` deletes the state, including the timers. Which value kept it in stage 1?',
            {'shards=2, if_exists="reload"': 'shards=2, if_exists="replace"'},
        ),
        Mistake(
            "unsaved-timer",
            broke(SURVIVES),
            "After the loss of its node, the hold did not expire on time.",
            "A task, a thread and a timer of asyncio all die with their process. Only `sl.call_later` is saved.",
            {
                CANCEL: "pass",
                FORGET: "",
                TIMER: "import asyncio\n"
                "        self.timers[seat] = turn = self.timers.get(seat, 0) + 1\n"
                "        asyncio.get_running_loop().call_later(\n"
                "            seconds, lambda: self.timers[seat] == turn and hall.release(seat, self.customer)\n"
                "        )",
            },
        ),
        Mistake(
            "unawaited",
            broke(ARRIVES),
            "The timer ran, but the release never reached the hall.",
            "If the timer's method returns before the hall has replied, the timer counts as done, and a crash can "
            "lose the call. Make that method `async`, and await the release.",
            {"async def expire": "def expire", "await hall.release": "hall.release"},
        ),
    ),
    hints=(
        "`Discount` in section 2 has the shape that you need: one method sets a timer, and another runs later.",
        "The timer's method needs the hall and the seat: `sl.call_later(seconds, self.expire, hall, seat)`.",
        "Keep each timer in a dict under its seat, so that a second hold of that seat can `cancel()` it.",
    ),
)
