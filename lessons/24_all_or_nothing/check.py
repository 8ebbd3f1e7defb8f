"""The questions of lesson 24. The network's properties decide each verdict; the mistakes here only choose the hint."""

from dataclasses import replace

import commit_walkthroughs as scripts
from commit_goals import GOALS
from commit_rules import (
    commit_network,
    finale,
    recovery_network,
    reports_agree,
    saga_network,
    service_network,
)
from commit_scenarios import COMMIT_SUITE, RECOVERY_SUITE, SAGA_SUITE, UNDO_SUITE

from superlearner.teaching import (
    ChartQuestion,
    Mistake,
    Prediction,
    Recall,
    Walkthrough,
    broke,
    exercise,
)

SILENCE = Recall(
    id="silence",
    question="Lesson 15: a peer has been silent for a minute. What do you know?",
    choices={
        "crashed": "It has crashed.",
        "cut": "It is running, but cut off.",
        "unknown": "Only that it is silent.",
    },
    right="unknown",
    why="A crash, a broken link and a slow peer all look the same from outside.",
)
SAVE = Recall(
    id="save",
    question="Lesson 15: when must a voter save its vote?",
    choices={
        "before": "Before it sends the vote.",
        "after": "Right after it has sent the vote.",
        "stop": "When it shuts down.",
    },
    right="before",
    why="The power may fail at any moment, and a message that was sent cannot be taken back.",
)


def what_ann_has(seen):
    states = seen.runs[-1].states
    has = states["hall"]["taken"], states["bank"]["taken"]
    choice = {(True, True): "both", (False, False): "neither", (False, True): "paid"}.get(has)
    return (choice, ()) if choice else None


REPLY = Prediction(
    id="reply",
    question="The bank's reply is lost. What does Ann have in the end?",
    choices={
        "both": "She has paid, and has the seat.",
        "neither": "She has not paid, and has no seat.",
        "paid": "She has paid, and has no seat.",
    },
    happened=what_ann_has,
    why="The bank took the voucher. The app saw only a timeout, and gave the seat back.",
)

SPLIT = ("committed_orders_hold", "one_decision")
STUCK = ("orders_finish", "customers_are_answered")


def bad_reply(example):
    return Mistake(
        "reply",
        broke("valid_status", "valid_outcome"),
        "A reply did not have the required form.",
        "The shop replies with one of three strings. A participant's status is a dict whose keys are whole orders.",
        example,
    )


def flood(example):
    return Mistake(
        "flood",
        broke("flood"),
        "A member flooded the network.",
        "Leave time for a round trip before you send a message again, and stop once it has been acknowledged.",
        example,
    )


def restless(example):
    return Mistake(
        "restless",
        broke("comes_to_rest"),
        "The members never stopped sending.",
        "Which reply would end this repetition? It must be sent for every copy of the message, and its arrival must "
        "stop the sender.",
        example,
    )


def unanswered(example):
    return Mistake(
        "unanswered",
        broke("customers_are_answered"),
        "A customer never got an outcome.",
        "Follow this order at the shop: what is it waiting for? Every order must be decided, with or without a reply "
        "from the others, and a customer who asks again must be told.",
        example,
    )


ABORT_AFTER_FOUR = 'if state["outcomes"][order] == "pending" and attempts >= self.PREPARE_ATTEMPTS:'
IS_NEW = "if order not in state['outcomes']:"
RECORD_STATUS = "        state['orders'][order] = status"
ALL_VOTED = 'if not state["waiting"][order]:'
ON_ACK = "def on_ack(self, state, order, peer):\n"
RECORD_ABORT = 'self.record(state, order, "aborted")  # even'
TELL = "return Reply(state['outcomes'][order], state)"

COMMIT = exercise(
    COMMIT_SUITE,
    id="commit",
    title="Two-phase commit",
    defines="Shop",
    praise="Every order got both its items or neither, and finished once the faults had ended.",
    mistakes=(
        Mistake(
            "no-lock",
            broke("one_order_per_item"),
            "Two orders held the same item.",
            "A yes vote is a promise that the order can commit. In the step in which the second order got the item, "
            "why did the first order's hold not prevent that?",
            {"if status != 'aborted']": "if status == 'committed']"},
        ),
        Mistake(
            "changed-mind",
            broke("one_decision"),
            "An order was both committed and aborted.",
            "The shop decides once, and tells customers only what it has decided. Find the step of the second "
            "outcome: does that method check that the order is still pending?",
            {
                IS_NEW: f'if state["waiting"].get(order):\n            return Reply("aborted", state)\n        {IS_NEW}'
            },
        ),
        Mistake(
            "gives-up",
            broke("committed_orders_hold", during="released"),
            "A participant released an item, although the order was committed.",
            "After a yes vote, the shop may already have committed. Find the step that released the item. Only the "
            "shop's abort may do that, and the shop must never both abort and commit an order.",
            {
                RECORD_STATUS: f"""{RECORD_STATUS}
        send_after(self_(), order, 4)

    def handle_info(self, order, state):
        if state["orders"][order] == "prepared":
            self.record(state, order, "aborted")
        return state"""
            },
        ),
        Mistake(
            "one-vote",
            broke("committed_orders_hold"),
            "An order was committed, although a participant had never held its item.",
            "The shop needs a yes from each of the two participants, for this very order. Who has voted? And has each "
            "recorded the order as prepared before its yes?",
            {ALL_VOTED: 'if len(state["waiting"][order]) < 2:'},
        ),
        Mistake(
            "needless-abort",
            broke("sells_what_is_free"),
            "An order was aborted although both its items were free.",
            "Find the step in which it was aborted. A participant may vote no only if a prepared or committed order "
            "holds the item, and the shop must wait long enough for the votes.",
            {" if status != 'aborted']": "]"},
        ),
        Mistake(
            "no-timeout",
            broke("in_time", during="unreachable"),
            "While a participant was unreachable, an order did not finish in time.",
            "Until it has decided, the shop is free to abort. Tell the customer and the other participant without "
            "waiting for the silent one.",
            {ABORT_AFTER_FOUR: "if False:"},
        ),
        Mistake(
            "slow",
            broke("in_time"),
            "An order did not finish in time, although nothing failed while it ran.",
            "Follow its messages: a request to prepare, a vote and a decision, for each participant. Which one is "
            "missing? The shop must decide as soon as the votes allow it, and tell both, also of an abort.",
            {ALL_VOTED: "if False:", ABORT_AFTER_FOUR: "if False:"},
        ),
        Mistake(
            "unfinished",
            broke("orders_finish"),
            "An order never finished.",
            "Find the last message about this order that each member received. Who is still waiting, and for what? "
            "A decision must be repeated until it is acknowledged, and an aborted order must stay aborted.",
            {RECORD_ABORT: f'if order in state["orders"]:\n            {RECORD_ABORT}'},
        ),
        unanswered(
            {
                TELL: f'if len(state["outcomes"]) > 4:\n            return Reply("pending", state)\n        {TELL}'
            }
        ),
        restless({ON_ACK: f"{ON_ACK}        return\n"}),
        bad_reply({"Reply(state['orders'], state)": 'Reply(list(state["orders"]), state)'}),
        flood({"(order, attempts), self.RESEND_INTERVAL)": "(order, attempts), 0 if attempts > 1 else 0.3)"}),
    ),
    hints=(
        (
            "In `on_prepare`, record only an order that is new: as prepared if `is_free`, or else as aborted. Then "
            "vote from its recorded state, which is safe to repeat."
        ),
        (
            "In `on_yes`, do nothing unless the order is pending. Remove the voter from the waiting set, and commit "
            "when that is empty. `record` then fills the set again, for phase two."
        ),
        (
            "One chain of timers serves both phases. `on_timer` first aborts a pending order whose attempts are used "
            "up. Then, if the waiting set is not empty, it sends and sets the timer for `attempts + 1`."
        ),
    ),
)

SAVE_ORDERS = 'self.disk.save(state["orders"])'
VOTE_YES = 'cast("shop", ("yes", order, state["me"]))'
SAVE_OUTCOMES = "self.disk.save(state)"

RECOVERY = exercise(
    RECOVERY_SUITE,
    id="recovery",
    title="Recovery",
    defines="DurableShop",
    likely=("all members restart between orders", "a refused request arrives again after a restart"),
    praise="Every promise and every decision survived the restarts, and every order finished.",
    finale=finale(recovery_network, always=reports_agree, goals=GOALS),
    mistakes=(
        Mistake(
            "sent-before-saved",
            broke(*SPLIT, *STUCK, during="shop sends first"),
            "The shop lost power while saving, but had already sent a message in that step.",
            "A message may leave only after the write that it depends on. Which comes first in your code?",
            {
                SAVE_OUTCOMES: f'if outcome != "pending":\n            self.send(state, order)\n        {SAVE_OUTCOMES}'
            },
        ),
        Mistake(
            "voted-before-saved",
            broke(*SPLIT, *STUCK, "one_order_per_item", during="participant sends first"),
            "A participant lost power while saving, but had already replied.",
            "A vote or an acknowledgement may leave only after it is on the disk. Which comes first in your code?",
            {SAVE_ORDERS: f'if status == "prepared":\n            {VOTE_YES}\n        {SAVE_ORDERS}'},
        ),
        Mistake(
            "vote-forgotten",
            broke(*SPLIT, "one_order_per_item", during="participant restarts"),
            "After a participant had restarted, an order's outcome was inconsistent, or two orders held one item.",
            "The shop may commit at any time after a yes vote. Does every change go through your `record`, and is a "
            "prepared order still prepared, with its item held, after `init`?",
            {SAVE_ORDERS: 'self.disk.save({o: s for o, s in state["orders"].items() if s != "prepared"})'},
        ),
        Mistake(
            "decision-forgotten",
            broke(*SPLIT, during="shop restarts"),
            "After the shop had restarted, a committed order lacked an item, or was also called aborted.",
            "Is each outcome recorded on the disk before anyone hears of it? That includes every abort, also of an "
            "order that the shop does not know, and orders that have finished: a customer may ask again.",
            {SAVE_OUTCOMES: f'if outcome == "pending":\n            {SAVE_OUTCOMES}'},
        ),
        Mistake(
            "not-resumed",
            broke(*STUCK, during="shop restarts"),
            "An order never finished after the shop had restarted.",
            "Timers do not survive a restart, and the customer may have left. Either the shop saves an order before "
            "phase one and resumes it in `init`, or prepared participants keep asking for the outcome.",
            {'for order in state["outcomes"]:': "for order in ():"},
        ),
        Mistake(
            "outcome-forgotten",
            broke(*STUCK, "in_time", during="participant restarts"),
            "After a participant had restarted, an order did not finish in time.",
            "The shop stops repeating a decision once it is acknowledged. Is it on the participant's disk by then, "
            "even for an order that was never prepared? If participants ask, do they resume that in `init`?",
            {SAVE_ORDERS: f'if status == "prepared":\n            {SAVE_ORDERS}'},
        ),
        *(replace(mistake, id=f"commit-{mistake.id}") for mistake in COMMIT.mistakes),
    ),
    hints=(
        "A participant saves its orders whenever one changes, before it replies.",
        "The shop saves an order twice: before it asks for votes, and before it announces the decision.",
        (
            "In `init`, call `self.on_timer(state, order, self.PREPARE_ATTEMPTS)` for every order. That "
            "aborts it if it "
            "is pending, and announces an outcome that may not have been acknowledged."
        ),
    ),
)

BLOCKING = ChartQuestion(
    id="blocking",
    question="Whose outage can keep the seat locked for any length of time?",
    choices={"bank": "Only the bank's.", "shop": "Only the shop's.", "both": "Either one's."},
    right="shop",
    why="The shop can decide without the bank: it aborts if a vote is missing. But the hall cannot decide without the "
    "shop, which may have saved either outcome. This is why two-phase commit is called a blocking protocol.",
)

UNDO = exercise(
    UNDO_SUITE,
    id="undo",
    title="Do and undo",
    defines="Hall",
    praise="Every reply was right, in whichever order and however often the requests arrived.",
    mistakes=(
        Mistake(
            "forgotten",
            broke(during="wrong after a restart"),
            "After a restart, the hall gave a wrong reply.",
            "Save before you reply. An undo and a refusal change what the hall must reply later, even if no seat "
            "changes.",
            {'state["disk"].load() != (seats, closed)': '(state["disk"].load() or [{}])[0] != seats'},
        ),
        Mistake(
            "overtaken",
            broke(during="closed"),
            "An order got its seat after it had been undone or refused.",
            "Nobody would ever release that seat. An undo may overtake its do, and a refused do may arrive again when "
            "the seat is free. What must the hall remember in both cases?",
            {"del seats[seat]\n": "del seats[seat]\n    "},
        ),
        Mistake(
            "not-idempotent",
            broke(during="taken after an undo"),
            "A seat was sold twice.",
            "Compensation must be idempotent. If an undo is repeated, or its order never had the seat, whose seat "
            "does it release?",
            {"if seats.get(seat) == order:": "if seat in seats:"},
        ),
        Mistake(
            "sold-twice",
            broke(during="taken"),
            "A seat was sold twice.",
            "Does a do that succeeds note which order has the seat, and does the next do look at that?",
            {"seats[seat] = order": "pass"},
        ),
        Mistake(
            "repeated",
            broke(during="repeated"),
            "An order was refused the seat that it already had.",
            "The first reply may have been lost. Is the seat taken by another order, or by this one? Only its own undo "
            "may take it away.",
            {"seats.get(seat) in (None, order):": "seat not in seats:"},
        ),
        Mistake(
            "not-released",
            broke(during="free after an undo"),
            "A free seat was refused.",
            "An undo closes one order. The seat itself goes on sale again.",
            {"del seats[seat]": "pass"},
        ),
        Mistake(
            "refused",
            broke(during="free"),
            "A free seat was refused.",
            "A do succeeds unless its order is closed, or another order has the seat. Which of those did you find?",
            {"in (None, order):": "== order:"},
        ),
        Mistake(
            "reply",
            broke("replies_as_specified"),
            "A request did not get the required reply.",
            'Reply to every request immediately: `"done"` or `"refused"` to a do, and `"undone"` to every undo.',
            {'reply = "undone"': 'reply = "done"'},
        ),
    ),
    hints=(
        "Remember which order has each seat, and not only that it is taken.",
        "A do succeeds if `order not in closed and seats.get(seat) in (None, order)`. Otherwise it closes the order.",
        "An undo closes its order, and frees the seat only if this order has it. Save both before you reply.",
    ),
)

UNDO_BOTH = 'await asyncio.gather(self.undo("hall", order), self.undo("bank", order))'
SAVE_LOG = "state['disk'].save(state['log'])"

SAGA = exercise(
    SAGA_SUITE,
    id="saga",
    title="A saga",
    defines="Saga",
    praise="Every order ended with both its items or neither, and no customer was told otherwise.",
    finale=finale(saga_network),
    mistakes=(
        Mistake(
            "changed-mind",
            broke(*SPLIT, during="shop restarts"),
            "After the shop had restarted, a committed order lacked an item, or was also called aborted.",
            "Save the outcome before the customer hears it, and before the first undo is sent. After a restart, "
            "continue in the direction that was saved.",
            {SAVE_LOG: f'if step != "committed":\n            {SAVE_LOG}'},
        ),
        Mistake(
            "half-done",
            broke(*SPLIT),
            "An order was called committed, but did not keep both its items, or was also called aborted.",
            'Commit only after both services have replied `"done"`, and decide only once. What did each service '
            "reply to this order, and what did the shop do after it had committed?",
            {'and await self.do("bank", order)': 'and (await self.do("bank", order) or True)'},
        ),
        Mistake(
            "needless-abort",
            broke("sells_what_is_free"),
            "An order was aborted although both its items were free.",
            "Find the step in which the shop gave up. Does it wait for a round trip, which takes 0.06 s, and does it "
            'take the reply `"done"` as a success?',
            {'("do", order), timeout=0.3': '("do", order), timeout=0.01'},
        ),
        Mistake(
            "blocked",
            broke("in_time", during="unreachable"),
            "While a service was unreachable, an order did not finish in time.",
            "Give up on a step after a while. Then the reply to the customer and the other service's undo must not "
            "wait for the silent service.",
            {UNDO_BOTH: 'await self.undo("bank", order)\n            await self.undo("hall", order)'},
        ),
        Mistake(
            "slow",
            broke("in_time"),
            "An order did not finish in time, although nothing failed while it ran.",
            "Follow its calls: where do they stop? After two steps that are done, the shop must log the commit. After "
            "a refusal, it must undo what is done.",
            {UNDO_BOTH: "pass"},
        ),
        Mistake(
            "not-resumed",
            broke(*STUCK, during="shop restarts"),
            "After the shop had restarted, an order stayed unfinished, or kept an item although it was aborted.",
            "Tasks do not survive a restart, and the customer may have left. Save an order before its first step and "
            "before its first undo, and resume in `init` every order whose steps or compensations are not all "
            "acknowledged.",
            {'if step in ("pending", "undoing"):': 'if step == "pending":'},
        ),
        Mistake(
            "not-compensated",
            broke("orders_finish"),
            "An order was left half done, or kept an item although it was aborted.",
            "Did the service that still has the item receive an undo? Every step that may have happened needs one, "
            "repeated until it is acknowledged, however long that takes.",
            {UNDO_BOTH: 'await self.undo("hall", order)'},
        ),
        unanswered({"else step, state": 'else step if len(state["log"]) < 5 else "pending", state'}),
        restless({'return await call(service, ("undo"': 'await call(service, ("undo"'}),
        Mistake(
            "reply",
            broke("valid_outcome"),
            "A reply did not have the required form.",
            'The shop replies `"pending"`, `"committed"` or `"aborted"`, whatever other states it has.',
            {"'aborted' if step == 'undoing' else step": "step"},
        ),
        flood({'("undo", order), timeout=0.3': '("undo", order), timeout=0'}),
    ),
    hints=(
        "`do` is a `for` loop, and `undo` a `while True` loop. Each returns the moment that a call gets a reply.",
        (
            "The task tries each step a few times. If one is refused or stays silent, it saves that the order is "
            "being undone, and sends an undo to both services."
        ),
        (
            "Run the two undos with `asyncio.gather`, each in a loop until it is acknowledged. In `init`, start the "
            "task again for every unfinished order."
        ),
    ),
)

QUESTIONS = (SILENCE, SAVE, REPLY, COMMIT, RECOVERY, BLOCKING, UNDO, SAGA)

WALKTHROUGHS = (
    Walkthrough("sale", "A sale in two phases", network=commit_network, script=scripts.sale, of="commit"),
    Walkthrough(
        "abort",
        "A no, and a silence",
        network=commit_network,
        script=scripts.abort,
        of="commit",
        figures={"figures/24_split_vote.svg": 1},
    ),
    Walkthrough(
        "sold-twice",
        "A restart without a disk",
        network=scripts.unchecked,
        script=scripts.sold_twice,
        of="commit",
        figures={"figures/24_sold_twice.svg": 1},
    ),
    Walkthrough(
        "decided",
        "The shop fails after its decision",
        network=scripts.with_disks,
        script=scripts.decided,
        of="recovery",
    ),
    Walkthrough(
        "undecided",
        "The shop fails before its decision",
        network=scripts.with_disks,
        script=scripts.undecided,
        of="recovery",
    ),
    Walkthrough("undo", "An undo overtakes its do", network=service_network, script=scripts.undo, of="undo"),
    Walkthrough(
        "saga",
        "A saga compensates",
        network=saga_network,
        script=scripts.saga,
        of="saga",
        figures={"figures/24_no_reply.svg": 3},
    ),
)
