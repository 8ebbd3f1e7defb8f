"""The predictions of the museum: pure functions of what was recorded."""

from superlearner.teaching import Prediction, finders


def asked_for(seen, request):
    """Return the calls with this request, oldest first; none if one of them failed on its way."""
    calls = [call for call in seen.calls if call.argument == request]
    return [] if any(map(finders.unheard, calls)) else calls


def answers_to(seen, request):
    """Return the calls with this request, oldest first."""
    return [call for call in seen.calls if call.argument == request and call.outcome == "ok"]


def served(seen, request, kind):
    """Tell whether the last caller with this request got the page; the events of this kind are part of the evidence."""
    asked = asked_for(seen, request)
    return ("page" if asked[-1].outcome == "ok" else "none", [*seen.of(kind), asked[-1]]) if asked else None


MESSAGE = Prediction(
    id="message",
    question="The program crashes at this job, and is started again. What does somebody get who opens a page?",
    choices={
        "page": "The page: only the job fails.",
        "soon": "The page, after a short pause.",
        "none": "No page.",
    },
    happened=lambda seen: served(seen, "start", "supervisor_gave_up"),
    why="Nobody had confirmed the job, so each new program got it again, and crashed.",
    repaired=("page",),
)


def messages_kept(seen):
    asked = asked_for(seen, "What is kept?")
    if not asked or not seen.of("fault_injected"):
        return None
    full = [event for event in seen.of("process_exited") if "memory limit" in str(event.reason)]
    return "crash" if full else "kept", [*seen.of("fault_injected"), *full[:1], *asked]


KEPT = Prediction(
    id="kept",
    question="Nobody can say who is online, and the messages keep coming. What becomes of the sessions?",
    choices={
        "kept": "They keep all messages, and pass them on later.",
        "lost": "They drop the messages, and go on.",
        "crash": "They crash.",
    },
    happened=messages_kept,
    why="All that was kept had to fit into the memory, and that has an end.",
    repaired=("kept",),
    needs_real="the memory limit of an OS process",
)


def way_down(seen):
    heights = answers_to(seen, "steer")
    alarms = [event for event in seen.of("process_exited", "computer") if "1202" in str(event.reason)]
    if not heights or not alarms:
        return None
    steps = [call.value for call in heights]
    if steps[-1] > 0:
        return "over", [*alarms, *seen.of("supervisor_gave_up"), heights[-1]]
    return "on" if steps == sorted(steps, reverse=True) else "top", [*alarms, heights[-1]]


ALARM = Prediction(
    id="alarm",
    question="The computer starts its work anew, again and again. What becomes of the landing?",
    choices={
        "top": "It begins anew as well, from the top.",
        "over": "It has to be broken off.",
        "on": "It goes on.",
    },
    happened=way_down,
    why="The height was not among what the computer threw away.",
)

START = Prediction(
    id="start",
    question="The programs start again, and the store is not there. What does somebody get who opens a page?",
    choices={
        "page": "The page, if that does not need the store.",
        "slow": "The page, but slowly.",
        "none": "No page.",
    },
    happened=lambda seen: served(seen, "my project", "sandbox_destroyed"),
    why="A program that needs the store for its start does not start without it.",
    repaired=("page",),
)


def after_the_cure(seen):
    """Judge by the last task: whether it works, and how often it had crashed before."""
    asked = asked_for(seen, "a request")
    tries = [call for call in asked if call.subject == asked[-1].subject]
    if not tries or len({call.subject for call in asked}) < 2:
        return None
    crashed = seen.of("process_exited", tries[-1].subject)[: len(tries)]
    if tries[-1].outcome != "ok":
        return ("never", [*crashed, tries[-1]]) if len(tries) > 3 else None
    return "soon" if len(tries) == 1 else "half", [*crashed, tries[-1]]


HERD = Prediction(
    id="herd",
    question="Fifty tasks start in the same moment. The database answers ten questions a second. When do all work?",
    choices={
        "soon": "After some seconds.",
        "half": "Some of them work after two seconds, and the others a little later.",
        "never": "Never.",
    },
    happened=after_the_cure,
    why="Each task that had waited in vain started again, and asked once more.",
    repaired=("soon",),
)


def charges(seen):
    counted = answers_to(seen, "How often was Ann's card charged?")
    if not counted:
        return None
    return {0: "never", 1: "once"}.get(counted[-1].value, "three"), counted[-1:]


CHARGED = Prediction(
    id="charged",
    question="Ann makes three phone calls. How often is her credit card charged?",
    choices={
        "never": "Not at all: a payment that cannot be noted is not made.",
        "once": "Once.",
        "three": "Three times.",
    },
    happened=charges,
    why="First the card was charged, and then the payment could not be noted.",
    repaired=("never", "once"),
)


def address_after_the_late_worker(seen):
    asked = answers_to(seen, "address")
    if len(asked) < 2 or not seen.of("fault_injected"):
        return None
    choice = {None: "none", "10.0.0.2": "old", "10.0.0.9": "new"}.get(asked[-1].value)
    return (choice, [*seen.of("fault_injected"), *asked]) if choice else None


PLANS = Prediction(
    id="plans",
    question="The slow worker wakes up and goes on. Then the old plans are deleted. Which address does a program get?",
    choices={
        "new": "That of plan 9: it is the newest.",
        "old": "That of plan 2: the slow worker came last.",
        "none": "None.",
    },
    happened=address_after_the_late_worker,
    why="The slow worker put plan 2 into force, and then plan 2 was deleted.",
    repaired=("new",),
)


def settings_saved(seen):
    dark, asked = seen.of("node_lost"), asked_for(seen, "a setting")
    if not dark or len(asked) < 2:
        return None
    saved = [call.outcome for call in asked].count("ok")
    return {0: "none", 1: "one"}.get(saved, "both"), [*dark, *asked]


PLACES = Prediction(
    id="places",
    question="Two of three dashboards are left. On how many of them can a customer change a setting?",
    choices={"both": "On both.", "one": "On one of them.", "none": "On neither."},
    happened=settings_saved,
    why="Each of them needs the log, and that was in the dark place only.",
    repaired=("both",),
)


def questions_to_the_database(seen):
    counted = answers_to(seen, "How often was the database asked?")
    if len(counted) < 2 or not seen.of("process_exited", "agent"):
        return None
    more = counted[-1].value - counted[0].value
    choice = {0: "none", 1: "one"}.get(more, "ten")
    return choice, [*seen.of("process_exited", "agent"), *seen.of("process_started", "agent")[-1:], *counted]


SPARE = Prediction(
    id="spare",
    question="After the upgrade the website asks the same ten questions. How many of them go to the database?",
    choices={
        "none": "None: the cache has never stopped.",
        "one": "One: that which was asked during the upgrade.",
        "ten": "All ten.",
    },
    happened=questions_to_the_database,
    why="The controller had put a spare machine in the first one's place, and the spare was empty.",
    repaired=("none", "one"),
)


def second_check(seen):
    checks = asked_for(seen, "Are you well?")
    if len(checks) < 2 or checks[0].outcome == "ok":
        return None
    return "well" if checks[-1].outcome == "ok" else "ill", checks[-2:]


COLD = Prediction(
    id="cold",
    question="The stand-in was idle, and has all data on its disk. What does the next check say of it?",
    choices={"well": "It is well.", "ill": "It does not answer in time, either."},
    happened=second_check,
    why="It had nothing in its memory yet, and had to read each page from its disk.",
    repaired=("well",),
)


def what_each_coast_has(seen):
    lists = {call.subject: call for call in answers_to(seen, "changes")}
    if not {"east/database", "west/database"} <= lists.keys() or not seen.of("fault_injected"):
        return None
    east, west = (set(lists[f"{coast}/database"].value) for coast in ("east", "west"))
    choice = {(False, False): "same", (True, True): "both"}.get((bool(east - west), bool(west - east)), "one")
    return choice, [*seen.of("fault_injected"), *seen.of("fault_reverted"), *lists.values()]


COASTS = Prediction(
    id="coasts",
    question="The network works again, and Bob's comment goes to the west. Which coast has everything now?",
    choices={
        "same": "Both: the missing changes are copied as soon as the network works.",
        "one": "One of them, so the other can copy from it.",
        "both": "Neither.",
    },
    happened=what_each_coast_has,
    why="Each coast has stored a change that the other does not know.",
    repaired=("same",),
)


def databases_left(seen):
    counted, lost = answers_to(seen, "How many?"), seen.of("node_lost")
    if not counted or not lost:
        return None
    whole = [call.value for call in counted].count(1)
    choice = "all" if whole == 6 else "empty" if len(counted) == 6 else "four"
    return choice, [*lost, *seen.of("sandbox_restarted"), *counted[-1:]]


REBOOT = Prediction(
    id="reboot",
    question="How many of the six databases have their film a moment later?",
    choices={
        "four": "Four: those on the other nodes.",
        "empty": "Four. The others are there as well, but empty.",
        "all": "All six.",
    },
    happened=databases_left,
    why="Each had a copy on another node, and the cluster started it there.",
)

QUESTIONS = (
    MESSAGE, KEPT, ALARM, START, HERD, CHARGED, PLANS, PLACES, SPARE, COLD, COASTS, REBOOT,
)  # fmt: skip
