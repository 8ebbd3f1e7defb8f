"""The buttons that reach each goal of each lesson, as its task describes them.

A route takes a `hand`, which is a simulated run or a browser: it can `press` buttons at a person's speed, `wait`,
`keep_sending`, and read the `rows` of the picture.
"""

#: Seconds between two clicks.
PAUSE = 2


def until(hand, look):
    """Watch the picture until `look` finds something in its rows."""
    for _ in range(240):
        if found := look(hand.rows()):
            return found
        hand.wait(0.5)
    raise AssertionError(f"The picture stays at {hand.rows()}")


def roles(hand, *ignored):
    """Return the leader, and then the followers."""

    def only_leader(rows):
        leaders = [name for name, row in rows.items() if "leads" in row and name not in ignored]
        return len(leaders) == 1 and [*leaders, *(name for name in rows if name not in (*leaders, *ignored))]

    return until(hand, only_leader)


def two_leaders(hand):
    old, *_ = roles(hand)
    hand.press(f"Cut off {old}")
    roles(hand, old)
    hand.press(f"Heal {old}")


def depose(hand):
    _, follower, *_ = roles(hand)
    hand.press(f"Cut off {follower}")
    hand.wait(3)
    hand.press(f"Heal {follower}")


def no_majority(hand):
    leader, first, second, *_ = roles(hand)
    hand.press(f"Kill {first}", f"Kill {second}", f"Kill {leader}", f"Restart {first}")


def overwrite(hand):
    old, *_ = roles(hand)
    hand.press(f"Cut off {old}")
    new, _ = roles(hand, old)
    hand.press(f"Order at {old}", f"Order at {new}", f"Heal {old}")


def commit_late(hand):
    leader, first, second = roles(hand)
    hand.press(f"Kill {first}", f"Kill {second}", f"Order at {leader}")
    hand.wait(2)
    hand.press(f"Restart {first}", f"Restart {second}")


def leave_behind(hand):
    _, follower, _ = roles(hand)
    hand.press(f"Kill {follower}")
    hand.keep_sending(True)
    hand.wait(10)
    hand.keep_sending(False)
    hand.press(f"Restart {follower}")


def refuse(hand):
    old, *_ = roles(hand)
    hand.press(f"Cut off {old}")
    new, _ = roles(hand, old)
    hand.press(f"Kill {new}", f"Restart {new}")
    roles(hand, old)
    hand.press(f"Heal {old}")


def lose_an_order(hand):
    leader, follower, _ = roles(hand)
    hand.press(f"Cut off {follower}", f"Order at {leader}", f"Kill {leader}", f"Heal {follower}")


def sell_twice(hand):
    old, *_ = roles(hand)
    hand.press("Sell as ann", f"Cut off {old}", "Sell as ann")
    until(hand, lambda rows: all("ann #2" in row for row in rows.values()))
    hand.press(f"Heal {old}")


def read_the_past(hand):
    old, *_ = roles(hand)
    hand.press("Read as bob", f"Cut off {old}", "Sell as ann")
    hand.wait(2)
    hand.press("Read as bob")
    hand.wait(2)
    hand.press(f"Heal {old}")


def need_a_snapshot(hand):
    _, follower, _ = roles(hand)
    hand.press(f"Kill {follower}")
    hand.keep_sending(True)
    until(hand, lambda rows: sum("snapshot" in row for row in rows.values()) == 2)
    hand.press(f"Restart {follower}")


def lose_a_server(hand):
    hand.keep_sending(True)
    hand.wait(5)
    hand.press("Kill alpha")


def bring_back_the_wrong_one(hand):
    before = hand.rows()["alpha"]
    hand.wait(PAUSE)
    until(hand, lambda rows: rows["alpha"] != before)
    hand.wait(6)
    hand.press("Kill beta", "Restart alpha", "Restart beta")


def buttons(*labels):
    return lambda hand: hand.press(*labels)


#: By lesson and exercise, in the order of the goals.
ROUTES = {
    ("21", "backtrack"): [overwrite, commit_late, leave_behind, refuse, lose_an_order],
    ("15", "restart"): [two_leaders, depose, no_majority],
    ("19", "board"): [
        buttons("Cut off gamma", "Post at alpha", "Post at gamma", "Heal gamma"),
        buttons(
            "Cut off gamma", "Post at alpha", "Post at beta", "Kill alpha", "Heal gamma", "Restart alpha"
        ),
    ],
    ("20", "set"): [
        buttons("Add Ada at alpha", "Cut off gamma", "Add Ada at gamma", "Remove Ada at alpha", "Heal gamma"),
        buttons("Kill gamma", "Remove Ada at alpha", "Restart gamma"),
    ],
    ("22", "snapshots"): [sell_twice, read_the_past, need_a_snapshot],
    ("23", "restart"): [
        buttons("Cut off beta", "Move jazz", "Buy jazz", "Buy rock", "Heal beta"),
        buttons("Cut off gamma", "Move jazz", "Kill beta", "Heal gamma", "Restart beta"),
    ],
    ("24", "recovery"): [
        buttons("Freeze bank", "Buy a new seat", "Kill shop", "Thaw bank", "Restart shop"),
        buttons("Freeze bank", "Buy a new seat", "Buy the same seat", "Thaw bank"),
    ],
    ("25", "serializable"): [
        buttons("Ann sells jazz", "Cy reads both"),
        buttons("Ann sells jazz", "Bob sells rock"),
        buttons("Ann sells jazz", "Kill store", "Restart store"),
        buttons("Ann sells jazz", "Bob sells rock"),
    ],
    ("design_failover", "budget"): [lose_a_server, bring_back_the_wrong_one],
}
