"""The questions of "Build a service". Each stage has a module of its own."""

from collections.abc import Callable, Mapping
from typing import Any

from cart_stage import CARTS
from hall_stage import HALL
from repair_stage import REPAIR
from wallet_stage import WALLETS

from superlearner.teaching import Observation, Prediction, Recall
from superlearner.testing import Operation

KEY = Recall(
    id="key",
    question="Lesson 6: a reply is lost, and the caller retries. What keeps the hall from selling a second seat?",
    choices={
        "durable": "The hall stores each sale before it replies.",
        "key": "Both attempts have the same request id, which the hall has stored with the sale.",
        "supervisor": "The hall's supervisor drops the second attempt.",
    },
    right="key",
    why="A durable reply keeps the first sale. Only an idempotency key shows that the second request is the same one.",
)
EXCEPTION = Recall(
    id="exception",
    question="Lesson 3: the handler of a supervised GenServer raises an exception. What happens by default?",
    choices={
        "continues": "The caller gets the exception, and the process keeps its state.",
        "restarts": "The process exits, and its supervisor starts a new one from init.",
        "repeats": "The supervisor gives the same message to the handler again.",
    },
    right="restarts",
    why="The process and its state are gone. Keep that in mind: an actor is different.",
)


def last_reply(choices: Mapping[str, str]) -> Callable[[Observation], tuple[str, list[Any]] | None]:
    """Return a judge that finds the choice by the text of the last reply that the cell got from an actor."""

    def happened(seen: Observation) -> tuple[str, list[Any]] | None:
        reports = seen.run.recording.messages if seen.run else []
        asked = {
            one.id: one for one in reports if one.phase == "sent" and not (one.source or one.source_name)
        }
        reply = [one for one in reports if one.phase == "returned" and one.id in asked][-1]
        request = asked[reply.id]
        call = Operation("client", "call", request.text, request.at, reply.at, value=reply.text)
        return choices[reply.text], [*seen.of("fault_injected"), call]

    return happened


RAISES = Prediction(
    id="raises",
    question="Ann has seat 1. The next call adds 1 to sold, and then raises. Which seat does Bob get?",
    choices={
        "one": "Seat 1: the actor has restarted from __init__.",
        "two": "Seat 2: the call that raised was undone.",
        "three": "Seat 3: the change stays.",
    },
    happened=last_reply({"'Bob has seat 1'": "one", "'Bob has seat 2'": "two", "'Bob has seat 3'": "three"}),
    why="The exception went to the caller, and the actor kept running with what the method had changed.",
    repaired=("two",),
)
TIMER = Prediction(
    id="timer",
    question="Ann's discount lasts 3 s, and its node is killed before that. What is its status afterwards?",
    choices={
        "valid": "Valid forever: the state was saved, but the timer died with the node.",
        "expired": "Expired: the timer was saved too.",
        "new": "Never offered: her object starts again from __init__.",
    },
    happened=last_reply({"'valid'": "valid", "'expired'": "expired", "'never offered'": "new"}),
    why="The timer was in the checkpoint, so the restarted shard ran it.",
)
DIRECT = Prediction(
    id="direct",
    question="Ann's wallet is killed after the till has taken her 30. What does the till have in the end?",
    choices={
        "once": "30: each call to a durable actor takes effect once.",
        "twice": "60: the till takes the payment again.",
        "none": "0: the crash undoes the whole payment.",
    },
    happened=last_reply({"30": "once", "60": "twice", "0": "none"}),
    why="The wallet ran pay again from its checkpoint, and called the till a second time.",
    repaired=("once",),
)
REFUND = Prediction(
    id="refund",
    question="Bob has paid 30 of his 100. The till stores his refund, and then raises. What does Bob have?",
    choices={
        "sent": "100: what the method did before it raised stays, as in section 1.",
        "undone": "70: the refund is never sent.",
        "repeated": "More than 100: the payment is retried, and each attempt sends a refund.",
    },
    happened=last_reply({"100": "sent", "70": "undone"}),
    why="A stored call that raises is undone, with the calls that it has stored, and is not retried automatically.",
    repaired=("sent",),
)

QUESTIONS = (KEY, EXCEPTION, RAISES, HALL, TIMER, CARTS, DIRECT, WALLETS, REFUND, REPAIR)
