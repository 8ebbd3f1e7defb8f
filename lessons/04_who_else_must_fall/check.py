"""The questions of lesson 4: pure functions of what was recorded."""

from dataclasses import replace

from price_challenge import CHALLENGE

from superlearner.teaching import ChartQuestion, Exercise, Mismatch, Mistake, Prediction, Recall, finders

REMEMBERS = Recall(
    id="remembers",
    question="Lesson 3: a till crashes and is restarted. What does it remember?",
    choices={"all": "All payments.", "last": "All but the last payment.", "nothing": "Nothing."},
    right="nothing",
    why="A restart restores the service, not the state.",
)
HELD = Recall(
    id="held",
    question="Lesson 2: a hall must be notified when a customer's session exits. Link or monitor?",
    choices={"link": "Link.", "monitor": "Monitor."},
    right="monitor",
    why="A link would take the hall down with its customer.",
)


def which_list(seen):
    *_, prices, till = seen.calls
    if None in (prices.value, till.value):
        return None
    choice = "new" if till.value == prices.value else "old"
    return (choice, [*finders.killed(seen), prices, till]) if finders.killed(seen) else None


ALONE = Prediction(
    id="alone",
    question="Under one_for_one, prices dies, and its replacement reads a new list. Which list does the till use?",
    choices={
        "new": "The new one: it calls prices by name.",
        "old": "The old one: it still has its own copy.",
        "none": "Neither: it died together with prices.",
    },
    happened=which_list,
    why="It fetched the list when it started, and nothing has restarted it.",
    process="till",
)
EVERYBODY = Prediction(
    id="everybody",
    question="Under one_for_all, prices dies after three visitors came in. Which number does the next visitor get?",
    choices={
        "four": "4: no visitor has left.",
        "one": "1: the count starts over.",
        "error": "None: counting has stopped.",
    },
    happened=lambda seen: finders.answer_after(seen, "process_exited", {4: "four", 1: "one"}, "error"),
    why="Every child was stopped and restarted, so the visitor count was lost.",
    process="visitors",
)
FINISHED = Prediction(
    id="finished",
    question="The transient receipt has finished. What happens to it when prices dies, under rest_for_one?",
    choices={"gone": "It stays down.", "again": "It is printed again."},
    happened=lambda seen: finders.answer_after(seen, "process_exited", {"printing": "again"}),
    why="The supervisor restarts the children after the failed one, even those that had finished.",
    process="receipt",
)

SALES = ["prices", "seats", "till"]
#: The parts that must restart when each one dies.
RIGHT = {name: SALES[place:] for place, name in enumerate(SALES)} | {"visitors": ["visitors"]}
ALONE_EACH = {victim: [victim] for victim in RIGHT}


def each_dies(trial):
    """Kill each part once; the receipt while it is printed, and the others after that."""
    trial.start(trial.run(trial.given), "receipt", case=True)
    trial.kill("receipt/receipt")
    for victim in RIGHT:
        trial.start(trial.run(trial.given), victim, case=True)
        trial.call(f"{victim}/receipt", "finish", ends=True)
        trial.kill(f"{victim}/{victim}")
        trial.call(f"{victim}/receipt", "hello", f"receipt after the death of {victim}", probe=True)


def fell(seen):
    """Return which parts started again after each kill, in order, whatever the shape of the tree."""
    return {victim: started_after_kill(seen, victim) for victim in RIGHT}


def started_after_kill(seen, shop):
    # The children of a restarted supervisor are recorded as started, not as restarted.
    kill, *_ = [event for event in finders.died(seen, shop, reason="killed") if event.sandbox == shop]
    return [
        event.name
        for event in seen.after(kill).events
        if event.kind == "process_started" and event.sandbox == shop and event.name in (*RIGHT, "receipt")
    ]


def when(condition, victim):
    """Find a run whose restarts meet a condition. The evidence is the kill of `victim`."""
    return lambda seen: kill_in(seen, victim) if condition(fell(seen)) else None


def kill_in(seen, shop):
    events = tuple(event for event in seen.events if event.sandbox == shop)
    return finders.killed(replace(seen, events=events))


def wrong_restarts(seen):
    """Find the first kill that restarts the wrong parts, or the right ones in the wrong order."""
    return next(
        (kill_in(seen, victim) for victim, parts in fell(seen).items() if parts != RIGHT[victim]), None
    )


def printed_again(seen):
    """Find a finished receipt that was restarted along with another part."""
    return next((kill_in(seen, victim) for victim, parts in fell(seen).items() if "receipt" in parts), None)


def never_finishes(seen):
    """Find a receipt that was restarted because it finished."""
    events = [event for event in finders.exits_and_restarts(seen, "receipt") if event.sandbox == "visitors"]
    return events[:3] if any(event.kind == "restart_scheduled" for event in events) else None


def never_printed(seen):
    """Find a receipt that was killed while printing, and did not come back."""
    return None if "receipt" in started_after_kill(seen, "receipt") else kill_in(seen, "receipt")


def takes_others(seen):
    """Find parts that were restarted along with the receipt."""
    return kill_in(seen, "receipt") if set(started_after_kill(seen, "receipt")) - {"receipt"} else None


def follows_dependencies(seen):
    """The invariant: a kill restarts its victim and what depends on it, and a finished receipt stays down."""
    broken = wrong_restarts(seen) or never_finishes(seen) or never_printed(seen) or takes_others(seen)
    return None if broken else finders.killed(seen)


def mismatches(seen):
    if events := never_finishes(seen):
        yield Mismatch(
            "A finished receipt stays down.", "no restart after its normal exit", "a restart", events
        )
    restarts = fell(seen)
    right = RIGHT | {"receipt": ["receipt"]}
    restarts["receipt"] = started_after_kill(seen, "receipt")
    wrong = [victim for victim in right if restarts[victim] != right[victim]]
    yield Mismatch(
        "A failure restarts the failed part and then the parts that depend on it, and nothing else.",
        "; ".join(f"a kill of {victim} restarts {', '.join(right[victim])}" for victim in wrong),
        "; ".join(
            f"a kill of {victim} restarts {', '.join(restarts[victim]) or 'nothing'}" for victim in wrong
        ),
        kill_in(seen, wrong[0]),
    )


SHOP = Exercise(
    id="shop",
    title="Who falls with whom?",
    script=each_dies,
    defines="shop",
    passed=follows_dependencies,
    mismatches=mismatches,
    praise="Each failure restarted the failed part and the parts that depend on it, and nothing else.",
    mistakes=(
        Mistake(
            "receipt-permanent",
            never_finishes,
            "The receipt finished printing, and its supervisor restarted it.",
            "Which restart type leaves a child down after a normal exit?",
            {'restart="transient"': 'restart="permanent"'},
        ),
        Mistake(
            "receipt-again",
            printed_again,
            "The receipt had finished printing. Then another part died, and the receipt was printed again.",
            "The receipt depends on nothing. Which supervisor is it under, and does that one's strategy restart "
            "other children too?",
            {
                'part("till")]': 'part("till"), part("receipt", restart="transient")]',
                ', part("receipt", restart="transient")], strategy="one': '], strategy="one',
            },
        ),
        Mistake(
            "visitors-anew",
            when(lambda restarts: "visitors" in restarts["prices"], "prices"),
            "When prices died, the visitor count was reset.",
            "Why did visitors have to restart? It needs a supervisor with a different strategy.",
            {'part("till")]': 'part("till"), part("visitors")]', '[sales, part("visitors"), ': "[sales, "},
        ),
        Mistake(
            "never-printed",
            never_printed,
            "The paper jammed while the receipt was printing, and it was never restarted.",
            "It must be restarted until it has finished. Which restart type does that?",
            {'restart="transient"': 'restart="temporary"'},
        ),
        Mistake(
            "receipt-takes-others",
            takes_others,
            "The paper jammed while the receipt was printing, and other parts were restarted with it.",
            "Nothing depends on the receipt. Which other children does its supervisor's strategy restart with it?",
            {
                '[part("prices"), ': '[part("receipt", restart="transient"), part("prices"), ',
                ', part("receipt", restart="transient")], strategy="one': '], strategy="one',
            },
        ),
        Mistake(
            "nobody-else",
            when(lambda restarts: restarts == ALONE_EACH, "prices"),
            "When prices died, the till kept using yesterday's list.",
            "Each part was restarted alone. Do prices, seats and the till share a supervisor, and does its strategy "
            "restart other children too?",
            {'strategy="rest_for_one"': 'strategy="one_for_one"'},
        ),
        Mistake(
            "all-of-sales",
            when(
                lambda restarts: set(restarts["till"]) == set(SALES) and "till" in restarts["prices"], "till"
            ),
            "Only the till died, but prices and seats were restarted too.",
            "The till depends on them, but they do not depend on the till. One strategy uses the order of the list.",
            {'strategy="rest_for_one"': 'strategy="one_for_all"'},
        ),
        Mistake(
            "order",
            wrong_restarts,
            "The restarts after this failure do not follow the dependencies.",
            "Compare the expected restarts with the observed ones. They follow from which parts share a supervisor, "
            "from its strategy and their restart types, and from the order of its list: rest_for_one restarts the "
            "later children.",
            {'part("prices"), part("seats"), part("till")': 'part("till"), part("seats"), part("prices")'},
        ),
    ),
    hints=(
        "Three parts form a chain of dependencies. They belong in `sales`.",
        "In `sales`, each part follows what it depends on. One strategy restarts the children after the failed one.",
        "Put visitors and receipt next to `sales`, under a supervisor that restarts only the failed child.",
    ),
)

CHART = ChartQuestion(
    id="position",
    question="Think of your kills in the drill. Under rest_for_one, where does a child's crash do the least harm?",
    choices={
        "last": "Last in the list.",
        "first": "First in the list.",
        "anywhere": "Its position makes no difference.",
    },
    right="last",
    why="Killing prices restarts three parts, seats two, and the till only itself. For the first child, rest_for_one "
    "acts like one_for_all, and for the last like one_for_one.",
)

QUESTIONS = (REMEMBERS, HELD, ALONE, EVERYBODY, FINISHED, SHOP, CHALLENGE, CHART)
