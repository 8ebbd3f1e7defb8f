"""Stage two of lesson 18: upgrades a hall to the learner's version, and compares each reply with a model."""

import asyncio
import random
from contextlib import suppress
from dataclasses import replace
from textwrap import shorten
from typing import NamedTuple

import cloudpickle
from incident_report import note_first_problem

from superlearner.errors import CallTimeout, ReloadFailed, SuperlearnerError, UnsavedChange
from superlearner.otp import GenServer
from superlearner.teaching import Mismatch, Raised
from superlearner.teaching.content.halls import application
from superlearner.teaching.content.incident import OPTIONS, PATIENCE
from superlearner.teaching.grading.comparable import comparable, short
from superlearner.teaching.grading.seeds import combined, seeded
from superlearner.teaching.grading.trial import timed_out


class WrongReply(Exception):
    """A reply differs from the model's; the arguments are the request, the right reply and the hall's."""


class Sales:
    """Calls a hall, and compares each reply with a list of the seats' owners."""

    def __init__(self, trial, box):
        self.trial = trial
        self.box = box
        self.owners = []

    def expect(self, request, reply):
        verb, _ = request
        got = self.box.call("Hall", request, timeout=PATIENCE, idempotent=verb == "seats")
        if comparable(got) != reply:
            raise WrongReply(request, reply, got)

    def buy(self, *customers):
        for customer in customers:
            self.owners.append(customer)
            self.expect(("buy", customer), len(self.owners))

    def ask(self, *customers):
        for customer in customers:
            seats = [seat for seat, owner in enumerate(self.owners, 1) if owner == customer]
            self.expect(("seats", customer), seats)

    def reload(self, hall, customers):
        """Reload while these new customers buy."""
        box = self.trial.cluster.awaited().sandbox(self.box.id)

        async def queue():
            return [await box.call("Hall", ("buy", customer), timeout=PATIENCE) for customer in customers]

        async def both():
            return await asyncio.gather(box.reload(application(hall)), queue(), return_exceptions=True)

        reloaded, seats = self.trial.cluster.run(both())
        for result in (reloaded, seats):
            if isinstance(result, Exception):
                raise result
        for customer, seat in zip(customers, seats, strict=True):
            self.owners.append(customer)
            if seat != len(self.owners):
                raise WrongReply(("buy", customer), len(self.owners), seat)

    def crash(self):
        killed = self.box.info().pid
        self.trial.cluster.chaos.kill_sandbox(self.box.id)
        self.trial.until(lambda: self.box.info().pid not in (killed, None), PATIENCE)


class Action(NamedTuple):
    """One step of an upgrade scenario."""

    #: ``start``, ``start old``, ``buy``, ``ask``, ``reload`` or ``crash``.
    verb: str
    #: The customers. For a reload, they buy while it is in progress.
    names: tuple = ()

    def __str__(self):
        names = ", ".join(map(repr, self.names))
        who = names or "nobody"
        several = len(self.names) > 1
        in_flight = f", with orders from {names} in flight" if names else ""
        return {
            "start": "your hall starts from scratch",
            "start old": "version 1 starts",
            "buy": f"{who} {'each buy' if several else 'buys'} a seat",
            "ask": f"{who} {'look' if several else 'looks'} up their seats",
            "reload": f"your hall is reloaded{in_flight}",
            "crash": "its OS process is killed",
        }[self.verb]


def act(verb, *names):
    return Action(verb, names)


#: A customer may have any name, including one that a state might use as a key.
NAMES = (
    "Ann",
    "Bob",
    "Cid",
    "Dan",
    "Eve",
    "Fay",
    "Gus",
    "Hal",
    "Ida",
    "Jo",
    "sold",
    "seats",
    "next",
    "version",
)
ON_YOUR_CLUSTER = (
    act("start"),
    act("buy", "Ann", "Bob"),
    act("ask", "Ann", "Jo"),
    act("buy", "Ann", "Cid", "Ann"),
    # An upgrade from version 1
    act("start old"),
    act("buy", "Dan", "Bob", "Eve", "Ann"),
    act("reload", "Fay", "Cid", "Gus"),
    act("buy", "Bob", "Hal", "Bob"),
    act("ask", "Bob", "Dan"),
    # A second reload, and a crash
    act("reload", "Ida"),
    act("buy", "Bob"),
    act("ask", "Bob"),
    act("crash"),
    act("ask", "Bob"),
    act("buy", "Dan"),
)


def upgrade_scenarios():
    """Yield combinations of a hall's initial state, reloads, crashes and load."""
    flag = (False, True)
    for number, case in enumerate(combined(1, sold=(None, 0, 1, 12), again=flag, crash=flag, busy=flag)):
        rng = random.Random(seeded(number))
        new = rng.sample(NAMES, len(NAMES))
        sold = case["sold"]
        if sold is None:
            steps = [act("start")]
        else:
            during = new[sold : sold + 2] if case["busy"] else []
            steps = [act("start old"), act("buy", *new[:sold]), act("reload", *during)]

        events = []
        if case["again"]:
            events.append(act("reload"))
        if case["crash"]:
            events.append(act("crash"))
        for event in [*rng.sample(events, len(events)), act("ask", "a stranger")]:
            few = rng.sample(new, 3)
            buyers = rng.choices(few[:2], k=rng.choice((0, 5)))
            if case["busy"]:
                steps += [act("ask", *few[1:]), act("buy", *buyers)]
            steps.append(event)
        yield *steps, act("buy", *rng.choices(new[:3], k=4))


def shorter_scenario(steps):
    """Yield a scenario with fewer halls, steps or customers. Version 1 never gets a returning customer."""
    starts = [place for place, step in enumerate(steps) if step.verb.startswith("start")]
    if len(starts) > 1:
        yield from (steps[: starts[-1]], steps[starts[-1] :])
        return
    first_reload = None  # the upgrade from version 1, which must stay
    if steps[0].verb == "start old":
        first_reload = next((place for place, step in enumerate(steps) if step.verb == "reload"), None)
    for place in reversed(range(1, len(steps))):
        if place != first_reload:
            yield *steps[:place], *steps[place + 1 :]
    for place, step in enumerate(steps):
        for names in dict.fromkeys((step.names[: len(step.names) // 2], step.names[1:])):
            if names != step.names and (names or step.verb == "reload"):
                yield *steps[:place], step._replace(names=names), *steps[place + 1 :]


def measure_state(trial):
    """Record how much the state grows per seat. Measuring growth leaves out the fixed size of pickled classes."""
    sales = Sales(trial, trial.start(application(trial.given), "measured", **OPTIONS))
    sizes = []
    for customers in (range(2), range(2, 10)):
        sales.buy(*(f"customer {number}" for number in [*customers, *customers]))
        sizes.append(len(cloudpickle.dumps(sales.box.get_state("Hall"))))
    added_seats = 16  # two for each of the eight later customers
    trial.answers["bytes"] = (sizes[1] - sizes[0]) / added_seats


def upgrade(trial, steps):
    """Run an upgrade scenario. A problem is named after the hall's most recent start, reload or crash."""
    trial.answers["converts"] = getattr(trial.given, "code_change", None) is not GenServer.code_change
    sales = None
    phase = None
    try:
        for step in steps:
            if step.verb.startswith("start"):
                if sales is not None:
                    sales.ask(*dict.fromkeys(sales.owners))
                if step.verb == "start old":
                    phase = "old"
                    sales = Sales(trial, trial.start(application(), "", **OPTIONS))
                else:
                    phase = "fresh"
                    sales = Sales(trial, trial.start(application(trial.given), "fresh", **OPTIONS))
            elif step.verb == "reload" and phase == "old":
                phase = "converted" if sales.owners else "empty"
                sales.reload(trial.given, step.names)
            elif step.verb == "reload":
                phase = "again"
                sales.reload(type("FixedHall", (trial.given,), {}), step.names)
            elif step.verb == "crash":
                phase = "restored"
                sales.crash()
            else:
                getattr(sales, step.verb)(*step.names)
        sales.ask(*dict.fromkeys([*sales.owners, "a stranger"]))
        if steps == LAST_SCENARIO:
            measure_state(trial)
    except CallTimeout:
        raise timed_out("Your hall did not reply", PATIENCE) from None
    except ReloadFailed as error:
        observed = f"{error.what()} The state was {state_of(sales)}"
        found = Mismatch(f"A reload succeeds {WHEN[phase]}.", "version 2 takes over", observed)
        note_first_problem(trial, [(phase, found)])
    except (WrongReply, SuperlearnerError) as error:
        name, found = wrong_reply(error, phase, sales.owners if sales else [])
        if isinstance(error, WrongReply):
            found = replace(found, observed=f"{found.observed}. The state is now {state_of(sales)}")
        note_first_problem(trial, [(name, found)])


def state_of(sales):
    with suppress(SuperlearnerError):
        return shorten(repr(sales.box.get_state("Hall")), 300)
    return "not readable"


WHEN = {
    "old": "in version 1",
    "fresh": "after a start from scratch",
    "returning": "once a customer has bought twice",
    "empty": "over a version 1 hall that has sold nothing",
    "converted": "over a version 1 hall that has sold seats",
    "again": "over version 2",
    "restored": "after a crash",
}


def wrong_reply(error, phase, owners):
    """Return the name of the problem, and its mismatch."""
    if phase == "fresh" and len(set(owners)) < len(owners):
        phase = "returning"
    when = WHEN[phase].replace("over", "after a reload over").capitalize()
    if not isinstance(error, WrongReply):
        return "unsaved" if UnsavedChange.__name__ in str(error) else phase, Mismatch(
            f"{when}, your hall replies to every request.", "a reply", str(Raised.of(error))
        )
    request, right, got = error.args
    earlier = owners[:-1] if request[0] == "buy" else owners
    sold = ", ".join(f"{seat} to {owner!r}" for seat, owner in enumerate(earlier, 1))
    rule = f"{when}, seats are sold in order and each customer keeps theirs."
    if type(got) is type(right) is list and sorted(got, key=repr) == sorted(right, key=repr):
        phase = "order"
        rule = "A customer's seats are listed in ascending order."
    return phase, Mismatch(rule, f"{right} for {request!r}. Sold before: {sold or 'nothing'}", short(got))


def in_phase(phase, *, converts=None):
    def found(seen):
        if seen.answers.get("problem") != phase or converts not in (None, seen.answers["converts"]):
            return None
        crashes = [event for event in seen.of("process_exited", "Hall") if "traceback" in event.detail]
        # A new hall that crashes is better explained by its own error and line.
        if crashes:
            return None if phase == "fresh" else crashes[:1]
        changes = [*seen.of("sandbox_reloaded"), *seen.of("fault_injected")]
        return [*changes, *seen.calls[-4:]] or seen.of("sandbox_started")[-1:]

    return found


LAST_SCENARIO = (act("start old"), act("reload"), act("buy", "Ann", "Ann"))
