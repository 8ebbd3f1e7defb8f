"""The questions of lesson 23. The rules decide each verdict; the mistakes here only choose the hint."""

from dataclasses import replace
from functools import partial

import shard_walkthroughs as scripts
from ring_rules import Broken, check_ring
from ring_walkthrough import join_and_leave, ring_network
from shard_goals import GOALS
from shard_rules import BUTTONS, audit, handover_network, owner_of_jazz, restart_network, sale_network
from shard_scenarios import HANDOVER_SUITE, RESTART_SUITE

from superlearner.teaching import (
    ChartQuestion,
    Exercise,
    Finale,
    Mistake,
    Prediction,
    Recall,
    Trace,
    Walkthrough,
    broke,
    exercise,
)
from superlearner.views.panels import Plot, Series

RETRY = Recall(
    id="retry",
    question="Lesson 6: a customer retries a purchase that timed out. What prevents a second sale?",
    choices={
        "timeout": "A longer timeout.",
        "id": "The server remembers the request's id.",
        "backoff": "Backoff between the attempts.",
    },
    right="id",
    why="The first attempt may have succeeded. Only the server can tell, and only if it recognises the request.",
)
EPOCH = Recall(
    id="epoch",
    question="Lesson 10: how is a message from a hall's previous owner recognised?",
    choices={"clock": "By its timestamp.", "epoch": "By its lower epoch.", "late": "By its late arrival."},
    right="epoch",
    why="Each new owner has a higher number, so the receiver needs no clock to tell which is out of date.",
)


def second_ticket(seen):
    printed = tuple(seen.runs[-1].states["beta"]["printed"])
    choice = {(1, 1): "one", (1, 2): "two", (1,): "none"}.get(printed)
    return (choice, ()) if choice else None


AGAIN = Prediction(
    id="again",
    question="Beta has sold ticket 1, and the copy arrives again. What does the next customer get?",
    choices={"two": "Ticket 2.", "one": "Ticket 1 again.", "none": "Nothing: beta has stopped serving."},
    happened=second_ticket,
    why="Beta cannot tell an old copy from a new one, so it sets its counter back to 0.",
)


def try_ring(trial):
    try:
        namespace = getattr(trial.given, "__globals__", {})
        trial.answers["costs"] = check_ring(partial(trial.run, trial.given), namespace)
    except Broken as broken:
        trial.answers.update(failed=(broken.rule, ()), broken=broken)


def ring_chart(seen):
    if (broken := seen.answers.get("broken")) is None:
        return []
    bars = Series("", list(broken.counts), list(broken.counts.values()), "bars")
    rows = [(None, "·", f"{server}: {count:,}") for server, count in broken.counts.items()]
    return [Trace(broken.counted, rows, visual=lambda: [Plot(broken.counted, [bars], y_label="keys")])]


OWNERS = "return {key: owner(key) for key in keys}"

RING = Exercise(
    id="ring",
    title="Consistent hashing",
    defines="place",
    script=try_ring,
    passed=lambda seen: () if "costs" in seen.answers else None,
    praise="Every process agrees on the owners, the load is balanced, and only the necessary keys move.",
    costs=lambda seen: seen.answers["costs"],
    traces=ring_chart,
    mismatches=lambda seen: [seen.answers["broken"].mismatch] if "broken" in seen.answers else [],
    mistakes=(
        Mistake(
            "incomplete",
            broke("complete"),
            "A key had no owner among the servers.",
            "Return the server's name for every key. Who owns a key whose position is after the last point?",
            {OWNERS: f"{OWNERS[:-1]} if position(key) < ring[-1][0]}}"},
        ),
        Mistake(
            "unstable",
            broke("repeatable"),
            "Two processes disagreed about an owner.",
            "`hash` and `random` give different results in each process. Use `position`.",
            {"(position(key),)": "(hash(key) % 2**64,)"},
        ),
        Mistake(
            "modulo",
            broke("minimal"),
            "Keys moved between servers that had neither joined nor left.",
            "Does an owner depend on the number of servers, or on their places in the list? A server's points must "
            "follow from its name alone, and the ring must be sorted by position.",
            {OWNERS: "return {key: sorted(servers)[position(key) % len(servers)] for key in keys}"},
        ),
        Mistake(
            "order",
            broke("independent"),
            "An owner depended on more than its key and the set of servers.",
            "Two clients may list the servers in different orders, and look up different keys. Use names, not indexes.",
            {"{server} #{n}": "{servers.index(server)} #{n}"},
        ),
        Mistake(
            "ties",
            broke("ties"),
            "Owners changed when servers with similar names were listed in another order.",
            "Point 10 of node1 and point 0 of node11 must not hash the same string. What separates name and number?",
            {
                'sorted((position(f"{server} #{n}"), server) for server in servers for n in range(points))': (
                    'sorted({position(f"{server}{n}"): server for server in servers for n in range(points)}.items())'
                )
            },
        ),
        Mistake(
            "unbalanced",
            broke("balanced"),
            "One server got far more or far fewer keys than its share.",
            "A few random points leave very uneven gaps. Does each server have many, all at different positions?",
            {"range(points)": "range(1)"},
        ),
    ),
    hints=(
        "Build the ring as a sorted list of `(position, server)` pairs.",
        'Give a server its points by hashing different strings, such as `f"{server} #{n}"`.',
        "`bisect(ring, (position(key),))` is the index of the next point. Take it modulo the length of the ring.",
    ),
)

POINTS = ChartQuestion(
    id="points",
    question="What do more points per server reduce?",
    choices={
        "moved": "The share of keys that move, on average.",
        "balance": "The load on the busiest server.",
        "donors": "The number of servers that hand keys over.",
    },
    right="balance",
    why="Many small gaps average out. A tenth server takes about a tenth of the keys with any number of points, but "
    "with many it takes a little from everybody, so more servers are involved in each change.",
)

TICKETS = ("tickets_in_order", "keeps_sales")
BAD_STATUS = Mistake(
    "status",
    broke("valid_status"),
    "A status did not have the required form.",
    "Reply with a dict from the shows that you serve to numbers, or with an empty dict.",
    {"{show: shard['sold'] for": "{show: shard for"},
)
FLOOD = Mistake(
    "flood",
    broke("flood"),
    "A server flooded the network.",
    "Leave time for a round trip before you send a shard again, and stop once it has been acknowledged.",
    {"cast(peer, message)": "for _ in range(3000):\n            cast(peer, message)"},
)
IS_NEWER = 'if version > state["versions"][show]:'

HANDOVER = exercise(
    HANDOVER_SUITE,
    id="handover",
    title="Hand over",
    defines="Server",
    likely=("a show must move on before its move has ended",),
    praise="Each show had one owner at a time, each purchase sold one ticket, and every move finished.",
    mistakes=(
        Mistake(
            "old-copy",
            broke("one_owner", *TICKETS, during="repeated message"),
            "After a repeated message, a show had two servers or its sales were wrong.",
            "A copy of a shard may arrive again, even after you have passed the shard on. Which number tells you that "
            "it is out of date, and do you still have that number then?",
            {IS_NEWER: 'if show not in state["shards"]:'},
        ),
        Mistake(
            "still-serving",
            broke("one_owner"),
            "Two servers served the same show.",
            "From the moment a shard is sent, its receiver may be selling. Find the step in which the second server "
            "began to serve. Had the first one stopped for good, and had the second received the shard?",
            {'state["shards"].pop(show)': 'state["shards"][show]'},
        ),
        Mistake(
            "left-behind",
            broke("sells_once", during="moved"),
            "After a show had moved, its server counted more tickets than customers had asked for.",
            "Which servers did this purchase reach? Each must recognise it. Do the sessions travel with the counter, "
            "and does only a serial above the session's sell a ticket?",
            {
                'state["shards"][show] = shard': 'state["shards"][show] = {"sold": shard["sold"], "sessions": {}}'
            },
        ),
        Mistake(
            "repeated",
            broke("sells_once"),
            "A server counted more tickets than customers had asked for.",
            "A customer's session is its latest serial and that ticket. A request with that serial, or a lower one, is "
            "not new.",
            {"serial > last_serial": "True"},
        ),
        Mistake(
            "lost-sale",
            broke(*TICKETS),
            "A customer got the wrong ticket, or a sale was forgotten.",
            "A retry must get its original ticket. Does the new owner continue from the latest counter, and does "
            '"buy" sell only the shows that "status" reports?',
            {"return ticket": 'return shard["sold"] - 1'},
        ),
        Mistake(
            "closed",
            broke("others_stay"),
            "A show was closed although it did not have to move.",
            "Alpha begins with both shows. A new configuration affects only those whose owner is another server.",
            {'and owner != state["me"] ': ""},
        ),
        Mistake(
            "never-sent",
            broke("shards_arrive", during="nothing sent"),
            "No shard was ever sent.",
            "When a newer configuration gives one of your shows to another server, does `hand_over` run, and does "
            "it offer that move?",
            {"self.offer(state, (show, number))": "pass"},
        ),
        Mistake(
            "deleted-early",
            broke("shards_arrive", during="nobody serves"),
            "In the end, nobody served a show.",
            "Find the last message that carried this shard. If it was lost, why was it not sent again? A move must be "
            "offered until its own acknowledgement arrives, however long that takes. If it arrived, why was it not "
            "accepted? Each move needs a higher version than the one before.",
            {'owner, shard = state["outbox"][move]': 'owner, shard = state["outbox"].pop(move)'},
        ),
        Mistake(
            "stale",
            broke("shards_arrive"),
            "A show stayed with a server that the newest configuration does not name.",
            "Which configuration does that server follow? It must keep the one with the highest number, and look for "
            "shows to hand over whenever a configuration or a shard arrives, even if the owners look unchanged.",
            {'if number > state["number"]:': "if True:"},
        ),
        Mistake(
            "unanswered",
            broke("clients_are_answered"),
            "A client never got its result.",
            "Reply to every configuration, even an old one, and give a retry its ticket again.",
            {"return ticket": 'return ticket if serial > 1 else "not here"'},
        ),
        Mistake(
            "unconfirmed",
            broke("acknowledges"),
            "A configuration got the wrong reply.",
            'Reply "ok" to every configuration, even to one that you ignore.',
            {"return Reply('ok', state)": "return Reply(number, state)"},
        ),
        Mistake(
            "restless",
            broke("comes_to_rest"),
            "The servers never stopped sending.",
            "A move ends when its acknowledgement arrives. Does the receiver acknowledge every copy, and does the "
            "sender then remove that move from its outbox, and stop offering it?",
            {'state["outbox"].pop(move, None)': "pass"},
        ),
        BAD_STATUS,
        FLOOD,
    ),
    hints=(
        (
            "In `sell`, `shard['sessions'].get(customer, (0, None))` gives the last serial and its ticket. Sell only "
            "for a higher serial, and return the session's ticket either way."
        ),
        (
            "A show must leave if you serve it, its owner is another server, and `state['number']` is above its "
            "version. Its move is `(show, state['number'])`. Call `hand_over` whenever a configuration or a "
            "shard arrives."
        ),
        (
            "In `on_shard`, store the shard and its version only if that version is above the one that you remember. "
            "Acknowledge it either way. In `on_ack`, the move may have left the outbox already."
        ),
    ),
)

SAVE = "self.disk.save(state)"
SAVE_THEN_REPLY = "self.save(state)\n        return reply"
SAVE_THEN_SEND = "self.save(state)  # first, since the peer will rely on this message"

RESTART = exercise(
    RESTART_SUITE,
    id="restart",
    title="Restarts",
    defines="DurableServer",
    likely=(
        "the power fails",
        "the power fails while two shows move",
        "servers restart between two configurations",
        "servers that have had a show restart between two configurations",
    ),
    praise="No restart lost a shard, a sale or a configuration, and none gave a show two owners.",
    finale=Finale(sale_network, audit, victim=owner_of_jazz, buttons=BUTTONS, goals=GOALS),
    mistakes=(
        Mistake(
            "half-configured",
            broke("shards_arrive", during="cut short"),
            "The power failed between two writes of one step, and a show did not reach its owner.",
            "The first write saved the new configuration, so the server ignores its repetition. Who hands over the "
            "shows that had not left yet? Look for them in `init`.",
            {"self.hand_over(state)  # the power": "pass  # the power"},
        ),
        Mistake(
            "sent-before-saved",
            broke(during="sends first"),
            "A server lost power while saving, but had already sent a message in that step.",
            "A shard may leave only once the disk says that you no longer serve it, and an acknowledgement only once "
            "the shard is on the disk. Does every message go through your `send`, and does that save first?",
            {SAVE_THEN_SEND: "cast(peer, message)", "super().send(state, peer, message)": "self.save(state)"},
        ),
        Mistake(
            "old-copy",
            broke("one_owner", *TICKETS, during="repeated after a restart"),
            "After a restart and a repeated message, a show had two servers or its sales were wrong.",
            "Whatever tells you that a shard is out of date must be on the disk too, even for a show that has left.",
            {SAVE: 'self.disk.save(state | {"versions": {"jazz": 0, "rock": 0}})'},
        ),
        Mistake(
            "resurrected",
            broke("one_owner", during="restarted"),
            "After a restart, two servers served the same show.",
            "Does the disk say that the show has left? Alpha begins with both shows only if nothing was ever saved.",
            {"disk.load() or super().init(me, peers)": "super().init(me, peers)"},
        ),
        Mistake(
            "sale-forgotten",
            broke("sells_once", *TICKETS, during="restarted"),
            "After a restart, a show's sales were wrong.",
            "Save the counter, and the customer's serial and ticket, in one write before you reply.",
            {SAVE_THEN_REPLY: f'if request[0] != "buy":\n            {SAVE_THEN_REPLY}'},
        ),
        Mistake(
            "shard-lost",
            broke("others_stay", during="restarted"),
            "After a restart, a show that had never moved was not served.",
            "Does `init` restore all the shards that the server had, also if nothing was saved yet?",
            {SAVE: 'self.disk.save(state | {"shards": {}})'},
        ),
        Mistake(
            "move-forgotten",
            broke("shards_arrive", during="lost in a restart"),
            "After a restart, nobody served a show.",
            "The sender must keep the shard on its disk until it is acknowledged, and resume sending in `init`: "
            "timers do not survive. The receiver must save it before it acknowledges.",
            {'for move in state["outbox"]:': "for move in ():"},
        ),
        Mistake(
            "configuration-forgotten",
            broke("shards_arrive", during="restarted"),
            "After a restart, a server did not follow the newest configuration.",
            'Nobody repeats a configuration after your "ok". Save it, even if it moves none of your shards yet.',
            {SAVE: 'self.disk.save(state | {"number": 0, "owners": {}})'},
        ),
        *(replace(mistake, id=f"handover-{mistake.id}") for mistake in HANDOVER.mistakes),
    ),
    hints=(
        "Nearly all of the state matters after a restart, so the simplest design saves all of it in one write.",
        "Save before anything leaves: a reply, a shard or an acknowledgement. Skip the write if nothing has changed.",
        "In `init`, use the saved state if there is one, offer each move in the outbox, and call `hand_over`.",
    ),
)

QUESTIONS = (RETRY, EPOCH, AGAIN, RING, POINTS, HANDOVER, RESTART)

HANDING_OVER = partial(scripts.explained, handover_network)

WALKTHROUGHS = (
    Walkthrough(
        "ring", "A server joins, and another leaves", network=ring_network, script=join_and_leave, of="ring"
    ),
    Walkthrough(
        "move",
        "A show moves during a purchase",
        network=HANDING_OVER,
        script=scripts.move,
        of="handover",
        figures={"figures/23_outbox.svg": 4},
    ),
    Walkthrough(
        "moved-on",
        "A show has moved twice",
        network=HANDING_OVER,
        script=scripts.moved_on,
        of="handover",
        figures={"figures/23_moved_on.svg": 1},
    ),
    Walkthrough(
        "old-copy", "An old copy arrives", network=HANDING_OVER, script=scripts.old_copy, of="handover"
    ),
    Walkthrough(
        "overtaken",
        "One configuration overtakes another",
        network=HANDING_OVER,
        script=scripts.overtaken,
        of="handover",
    ),
    Walkthrough(
        "amnesia",
        "A restart without a disk",
        network=lambda server: scripts.unchecked(HANDING_OVER(server)),
        script=scripts.amnesia,
        of="handover",
        figures={"figures/23_amnesia.svg": 1},
    ),
    Walkthrough(
        "blackout",
        "Both servers lose power",
        network=partial(scripts.explained, restart_network),
        script=scripts.blackout,
        of="restart",
    ),
)
