"""The questions of lesson 4: pure functions of what was recorded."""

from dataclasses import replace

from superlearner.teaching import ChartQuestion, Exercise, Mistake, Prediction, Recall, finders

REMEMBERS = Recall(
    id="remembers",
    question="Lesson 3: a till dies and is started again. What does it remember?",
    choices={"all": "All payments.", "last": "All but the last payment.", "nothing": "Nothing."},
    right="nothing",
    why="A restart gives back the service, not the state.",
)
HELD = Recall(
    id="held",
    question="Lesson 2: a hall must hear when a customer's session ends. Link or monitor?",
    choices={"link": "Link.", "monitor": "Monitor."},
    right="monitor",
    why="A link would pull the hall down with its customer.",
)


def which_list(seen):
    *_, prices, till = seen.calls
    if None in (prices.value, till.value):
        return None
    choice = "new" if till.value == prices.value else "old"
    return (choice, [*finders.killed(seen), prices, till]) if finders.killed(seen) else None


ALONE = Prediction(
    id="alone",
    question="Under one_for_one, prices has died. The new one has read a new list. By which list does the till sell?",
    choices={
        "new": "By the new one: it asks for prices by their name.",
        "old": "By the old one.",
        "none": "By none: it died with its prices.",
    },
    happened=which_list,
    why="It had fetched its list when it started, and nobody has told it to start again.",
    process="till",
)
EVERYBODY = Prediction(
    id="everybody",
    question="Under one_for_all, three visitors have come in. Then prices dies. Which number gets the next visitor?",
    choices={"four": "4: no visitor has left.", "one": "1.", "error": "None: nobody counts any more."},
    happened=lambda seen: finders.answer_after(seen, "process_exited", {4: "four", 1: "one"}, "error"),
    why="All were stopped and started again, and the count of the visitors was lost.",
    process="visitors",
)
FINISHED = Prediction(
    id="finished",
    question="The transient receipt was printed and has ended. Then prices dies, under rest_for_one. And the receipt?",
    choices={"gone": "It stays away: it has finished.", "again": "It is printed once more."},
    happened=lambda seen: finders.answer_after(seen, "process_exited", {"printing": "again"}),
    why="The supervisor starts all that stand after the dead one. It does not ask whether their work was done.",
    process="receipt",
)

SALES = ["prices", "seats", "till"]
#: Who must start anew when one of them dies.
RIGHT = {name: SALES[place:] for place, name in enumerate(SALES)} | {"visitors": ["visitors"]}
ALONE_EACH = {victim: [victim] for victim in RIGHT}
ALL_OF_SALES = RIGHT | dict.fromkeys(SALES, SALES)


def each_dies(trial):
    """Kill each part once; the receipt while it is printed, and the others after that."""
    trial.start(trial.run(trial.given), "receipt")
    trial.kill("receipt/receipt")
    for victim in RIGHT:
        trial.start(trial.run(trial.given), victim)
        trial.call(f"{victim}/receipt", "finish", ends=True)
        trial.kill(f"{victim}/{victim}")
        trial.call(f"{victim}/receipt", "hello", f"receipt after the death of {victim}")


def fell(seen):
    """Return who was started anew at each death."""
    again = finders.restarted(seen)
    return {victim: [event.name for event in again if event.sandbox == victim] for victim in RIGHT}


def when(condition):
    """Find evenings that fulfil a condition on `fell`."""
    return lambda seen: finders.killed(seen) if condition(fell(seen)) else None


def printed_again(seen):
    """Find a receipt that had been printed, and was started anew by a later death; told is that evening alone."""
    for call in seen.calls:
        if call.value == "printing":
            shop = call.subject.partition("/")[0]
            events = [event for event in seen.events if event.sandbox == shop]
            shown = [
                *finders.killed(replace(seen, events=tuple(events))),
                *finders.restarted(seen, "receipt"),
            ]
            told = [replace(event, sandbox=None) for event in shown if event.sandbox in (None, shop)]
            return [*told, replace(call, subject="receipt")]
    return None


def never_printed(seen):
    """Find a receipt that was killed while it was printed, and did not come back."""
    shop = replace(seen, events=tuple(event for event in seen.events if event.sandbox == "receipt"))
    return None if finders.restarted(shop) else finders.killed(shop) or None


SHOP = Exercise(
    id="shop",
    title="Who falls with whom?",
    script=each_dies,
    defines="shop",
    passed=when(lambda anew: anew == RIGHT),
    praise="Each death took down those who relied on the dead one, and nobody else.",
    mistakes=(
        Mistake(
            "receipt-again",
            printed_again,
            "The receipt had been printed to its end. Then another part died, and it was printed once more.",
            "It has finished. Does it belong to those who must restart together?",
            {
                'part("till")]': 'part("till"), part("receipt", restart="transient")]',
                ', part("receipt", restart="transient")], strategy="one': '], strategy="one',
            },
        ),
        Mistake(
            "visitors-anew",
            when(lambda anew: "visitors" in anew["prices"]),
            "Prices died, and the visitors were counted anew.",
            "Why did the visitors have to start again? They need a supervisor with another rule.",
            {'part("till")]': 'part("till"), part("visitors")]', '[sales, part("visitors"), ': "[sales, "},
        ),
        Mistake(
            "never-printed",
            never_printed,
            "The paper jammed while the receipt was printed, and nobody printed it again.",
            "It must come back until it has finished. Which restart type does that?",
            {'restart="transient"': 'restart="temporary"'},
        ),
        Mistake(
            "receipt-takes-others",
            lambda seen: [e for e in finders.restarted(seen) if e.sandbox == "receipt" != e.name] or None,
            "The paper jammed while the receipt was printed, and other parts had to start anew with it.",
            "Nobody relies on the receipt. Who stands after it in its list?",
            {
                '[part("prices"), ': '[part("receipt", restart="transient"), part("prices"), ',
                ', part("receipt", restart="transient")], strategy="one': '], strategy="one',
            },
        ),
        Mistake(
            "nobody-else",
            when(lambda anew: anew == ALONE_EACH),
            "Prices died, and the till went on with yesterday's list.",
            "one_for_one leaves all the others alone. Which strategies do not?",
            {'strategy="rest_for_one"': 'strategy="one_for_one"'},
        ),
        Mistake(
            "all-of-sales",
            when(lambda anew: all(set(anew[victim]) == set(names) for victim, names in ALL_OF_SALES.items())),
            "Only the till had died, and prices and seats had to start anew as well.",
            "The till relies on them, they do not rely on the till. One strategy looks at the order.",
            {'strategy="rest_for_one"': 'strategy="one_for_all"'},
        ),
        Mistake(
            "order",
            when(lambda anew: anew != RIGHT and anew["prices"]),
            "Somebody died and took down a part on which it relies, or spared one that relies on it.",
            "“After” means after in your list. Who has to stand first?",
            {'part("prices"), part("seats"), part("till")': 'part("till"), part("seats"), part("prices")'},
        ),
    ),
    hints=(
        "Three parts rely on each other. Which? They belong into `sales`.",
        "In `sales` the one on whom all rely stands first. One strategy restarts those that stand after the dead one.",
        "Visitors and receipt stand beside `sales`, under a supervisor that leaves the others alone.",
    ),
)

CHART = ChartQuestion(
    id="position",
    question="One child crashes often, and no other relies on it. Where does it do the least harm under rest_for_one?",
    choices={
        "last": "Last in the list.",
        "first": "First in the list.",
        "anywhere": "Its position makes no difference.",
    },
    right="last",
    why="The rest_for_one line falls from 5 to 1. For the first child it acts like one_for_all, and for the last "
    "like one_for_one.",
)

QUESTIONS = (REMEMBERS, HELD, ALONE, EVERYBODY, FINISHED, SHOP, CHART)
