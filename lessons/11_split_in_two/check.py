"""The questions of lesson 11: pure functions of what was recorded."""

import re

from superlearner import Checkpoint, NoQuorum
from superlearner.otp import child
from superlearner.teaching import ChartQuestion, Exercise, Mistake, Prediction, Recall
from superlearner.teaching.check import Raised
from superlearner.teaching.shop import PROGRAMME, Hall

WOKEN = Recall(
    id="woken",
    question="Lesson 10: a node freezes for longer than its lease, and wakes up. May its hall sell?",
    choices={"yes": "Yes, it was first.", "asks": "Yes, until the new hall objects.", "no": "No."},
    right="no",
    why="Its right to sell ended with the lease, and the hall with it.",
)
LATE = Recall(
    id="late",
    question="Lesson 7: a message of a hall's third edition arrives after the fourth has opened. What happens to it?",
    choices={"refused": "It is refused.", "done": "It is carried out.", "kept": "It waits."},
    right="refused",
    why="Whoever acts for an older epoch is refused. The number only grows.",
)


def on_the_larger_side(seen):
    """Find a hall that was opened beyond the cut, and has sold there."""
    fenced = seen.of("node_fenced")
    opened = [event for event in seen.of("sandbox_restarted") if event.node != "alpha"]
    sold = seen.calls[-1:] if seen.calls and seen.calls[-1].outcome == "ok" else []
    return ("two", [*seen.of("node_lost"), *fenced, *opened, *sold]) if fenced and opened and sold else None


def without_majority(choice, nodes):
    """Find a hall that could not sell because half of the nodes, or more, were missing; one beside it did."""

    def found(seen):
        closed = [event for event in seen.of("sandbox_lost") if f"of {nodes} nodes" in str(event.reason)]
        *near, far = seen.calls[-2:]
        seen_so = closed and far.reason == NoQuorum.code and all(call.outcome == "ok" for call in near)
        return (choice, [*seen.of("node_lost")[:2], *closed, *near, far]) if seen_so else None

    return found


CABLE = Prediction(
    id="cable",
    question="The cable between alpha, with the hall, and the other two nodes is cut. Who sells?",
    choices={"alpha": "Alpha: it has the hall.", "both": "Both, and merge later.", "two": "Beta and gamma."},
    happened=on_the_larger_side,
    why="Two of three may decide. Alpha got no new lease, and closed.",
    process="Hall",
)
ALONE = Prediction(
    id="alone",
    question="Alpha reaches neither beta nor gamma. It has a hall, and copies of beta's hall. What is sold there?",
    choices={"all": "Seats of both halls.", "own": "Only seats of its own hall.", "nothing": "Nothing."},
    happened=without_majority("own", 3),
    why="One of three may not open a hall. The one that it had could be nowhere else.",
)
FOUR = Prediction(
    id="four",
    question="Four nodes, two on each side of the cut. The far hall was on delta. Where is it opened again?",
    choices={"here": "Beside the control plane.", "nowhere": "Nowhere for now.", "both": "On both sides."},
    happened=without_majority("nowhere", 4),
    why="Neither side has more than half.",
)


def a_cut(trial):
    trial.until(lambda: all(node.status == "up" for node in trial.cluster.nodes()), timeout=30)
    near, *far = [node.name for node in trial.cluster.nodes()]
    hall = trial.start(Hall, "hall", node=far[0], checkpoint=Checkpoint(durability="reply"))
    trial.start(child(trial.given, f"{hall.id}/Hall", id="kiosk", name="kiosk"), node=near)
    trial.call("kiosk", "buy", "first ticket")
    with trial.cluster.chaos.partition([["scheduler", near], far]):
        for node in far:
            trial.wait("node_lost", node)
        for request, label in (("programme", "page"), ("buy", "ticket"), ("programme", "page again")):
            if isinstance(trial.call("kiosk", request, label, timeout=35), Raised):
                return
    trial.call("hall/Hall", "buy", "at the hall", timeout=30)
    trial.call("kiosk", "buy", "last ticket", timeout=30)


def evening(condition):
    """Find evenings whose answers, and the seconds that a ticket took during the cut, fulfil a condition."""

    def found(seen):
        asked = [call for call in seen.calls if call.subject.endswith("kiosk")]
        waited = next((c.completed - c.invoked for c in asked[2:3] if c.completed), 0.0)
        return [*seen.of("fault_injected"), *seen.calls[1:]] if condition(seen.answers, waited) else None

    return found


def invented(said):
    """Return whether the kiosk has promised a seat that the hall had not sold yet."""
    seat = re.match(r"seat (\d+)", str(said["ticket"]))
    return seat is not None and int(seat[1]) >= int(said["at the hall"].split()[1])


def served(said, waited):
    """Return whether everybody got an answer in time, and no two the same seat."""
    pages = said["page"], said["page again"]
    return pages == (PROGRAMME,) * 2 and said["ticket"] and len(set(said.values())) == 5 and waited <= 5


KIOSK = Exercise(
    id="kiosk",
    title="A kiosk in the dark",
    script=a_cut,
    needs_cluster=True,
    defines="Kiosk",
    passed=evening(served),
    praise="The programme could be read all the time, nobody waited in vain, and no seat was sold twice.",
    mistakes=(
        Mistake(
            "dark",
            evening(lambda said, _: said["first ticket"] == "seat 1" and said["page"] != PROGRAMME),
            "The cable was cut, and nobody could read the programme.",
            "Does the programme change tonight? Your kiosk has had it since it opened.",
            {'Reply(kiosk["programme"]': 'Reply(await call(kiosk["hall"], "programme", timeout=3)'},
        ),
        Mistake(
            "error",
            evening(lambda said, _: isinstance(said["ticket"], Raised)),
            "The customer who wanted a ticket got an error, and your kiosk died of it.",
            "To start anew it has to ask the hall, so the programme is gone, too. Which error can you expect here?",
            {"sl.NoQuorum": "KeyError"},
        ),
        Mistake(
            "sold-twice",
            evening(lambda said, _: invented(said)),
            "Without the hall your kiosk has promised a seat. The hall sells the same one to somebody else.",
            "Who knows which seats are free? If they cannot be asked, what can you honestly say?",
            {'"We cannot sell tickets now, and you have not paid. Please come back later."': '"seat 2"'},
        ),
        Mistake(
            "waits",
            evening(lambda _, waited: waited > 5),
            "The customer stood at your kiosk for more than five seconds, and then heard that there is no ticket.",
            "How long does `call` try to reach the hall? You can tell it.",
            {"timeout=3": "timeout=8"},
        ),
    ),
    hints=(
        "What is the same all evening needs no hall.",
        "`except sl.NoQuorum:` lets you say something else.",
    ),
)

CHART = ChartQuestion(
    id="size",
    question="Five nodes keep selling with two cut off. How many nodes do you need to keep selling with three cut off?",
    choices={"seven": "Seven.", "six": "Six.", "five": "Five are enough."},
    right="seven",
    why="The curve rises only at odd sizes. The remaining nodes must outnumber the lost ones, so surviving f lost "
    "nodes takes 2f + 1.",
)

QUESTIONS = (WOKEN, LATE, CABLE, ALONE, FOUR, KIOSK, CHART)
