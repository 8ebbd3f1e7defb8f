"""The predictions of the museum: pure functions of what was recorded."""

from superlearner.teaching import Prediction, finders


def asked_for(seen, request):
    """Return the calls with this request, oldest first; none if one of them failed in transit."""
    calls = [call for call in seen.calls if call.argument == request]
    return [] if any(map(finders.failed_in_transit, calls)) else calls


def answers_to(seen, request):
    """Return the calls with this request, oldest first."""
    return [call for call in seen.calls if call.argument == request and call.outcome == "ok"]


def served(seen, request, kind):
    """Return whether the last caller with this request got the page; events of this kind join the evidence."""
    asked = asked_for(seen, request)
    if not asked:
        return None
    choice = "page" if asked[-1].outcome == "ok" else "none"
    return choice, [*seen.of(kind), asked[-1]]


MESSAGE = Prediction(
    id="message",
    question="This job crashes the application, which is restarted. What does a visitor get who opens a page?",
    choices={
        "page": "The page, immediately.",
        "soon": "The page, after a pause.",
        "none": "An error, and no page.",
    },
    happened=lambda seen: served(seen, "start", "supervisor_gave_up"),
    why="The job was never acknowledged, so it was redelivered after each restart, and caused another crash.",
    repaired=("page",),
)


def messages_kept(seen):
    asked = asked_for(seen, "What is kept?")
    if not asked or not seen.of("fault_injected"):
        return None
    full = [event for event in seen.of("process_exited") if str(event.reason).startswith("MemoryError")]
    return "crash" if full else "kept", [*seen.of("fault_injected"), *full[:1], *asked]


KEPT = Prediction(
    id="kept",
    question="Presence does not respond, and the messages keep coming. What happens to the sessions?",
    choices={
        "kept": "They deliver them all later.",
        "lost": "They drop the messages.",
        "crash": "They crash, and lose them all.",
    },
    happened=messages_kept,
    why="The buffer had no limit, but the memory did.",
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
    question="The computer restarts again and again. What happens to the landing?",
    choices={
        "top": "It restarts from the top.",
        "over": "It has to be aborted.",
        "on": "It continues as planned.",
    },
    happened=way_down,
    why="The altitude was part of the state that survived each restart.",
)

START = Prediction(
    id="start",
    question="The application restarts while the store is down. What does a visitor get who opens a page?",
    choices={
        "page": "The page, as usual.",
        "slow": "The page, but slowly.",
        "none": "An error, and no page.",
    },
    happened=lambda seen: served(seen, "my project", "sandbox_destroyed"),
    why="An application that needs the store at startup cannot start without it.",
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
    question="Fifty tasks start together. The database serves ten requests a second. When are they all running?",
    choices={
        "soon": "After about five seconds.",
        "half": "After a few rounds of restarts.",
        "never": "Never: they keep restarting.",
    },
    happened=after_the_cure,
    why="Every task that timed out restarted, and sent another request.",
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
        "never": "Not at all.",
        "once": "Exactly once.",
        "three": "Three times.",
    },
    happened=charges,
    why="The card was charged first, and then the payment could not be recorded.",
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
    question="The slow worker resumes, and then the old plans are deleted. Which address does a client get?",
    choices={
        "new": "The address in plan 9.",
        "old": "The address in plan 2.",
        "none": "No address in any plan.",
    },
    happened=address_after_the_late_worker,
    why="The slow worker activated plan 2, and then plan 2 was deleted.",
    repaired=("new",),
)


def settings_saved(seen):
    dark = seen.of("node_lost")
    asked = asked_for(seen, "a setting")
    if not dark or len(asked) < 2:
        return None
    saved = [call.outcome for call in asked].count("ok")
    return {0: "none", 1: "one"}.get(saved, "both"), [*dark, *asked]


PLACES = Prediction(
    id="places",
    question="Two of three dashboards are left. On how many of them can a customer change a setting?",
    choices={"both": "On both of them.", "one": "On just one of them.", "none": "On neither of them."},
    happened=settings_saved,
    why="Both need the log, which ran only in the data centre that failed.",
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
    question="After the upgrade, the website sends the same ten queries. How many reach the database?",
    choices={
        "none": "None of the ten.",
        "one": "One of the ten.",
        "ten": "All ten of them.",
    },
    happened=questions_to_the_database,
    why="The controller had replaced the first server with a spare, and the spare was empty.",
    repaired=("none", "one"),
)


def second_check(seen):
    checks = asked_for(seen, "Are you well?")
    if len(checks) < 2 or checks[0].outcome == "ok":
        return None
    return "well" if checks[-1].outcome == "ok" else "ill", checks[-2:]


COLD = Prediction(
    id="cold",
    question="The standby was idle, and has all the data on its disk. What does its next health check show?",
    choices={"well": "It responds in time.", "ill": "It times out as well."},
    happened=second_check,
    why="Its cache was cold, so it had to read every page from disk.",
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
    question="The partition heals, and Bob's comment goes to the west. Which coast has all the data now?",
    choices={
        "same": "Both of the coasts.",
        "one": "Only one of the coasts.",
        "both": "Neither of the coasts.",
    },
    happened=what_each_coast_has,
    why="Each coast has stored a write that the other has never seen.",
    repaired=("same",),
)


def databases_left(seen):
    counted = answers_to(seen, "How many?")
    lost = seen.of("node_lost")
    if not counted or not lost:
        return None
    whole = [call.value for call in counted].count(1)
    if whole == 6:
        choice = "all"
    elif len(counted) == 6:
        choice = "empty"
    else:
        choice = "four"
    return choice, [*lost, *seen.of("sandbox_restarted"), *counted[-1:]]


REBOOT = Prediction(
    id="reboot",
    question="A moment later, how many of the six databases still have their film?",
    choices={
        "four": "Four, and two are down.",
        "empty": "Four, and two are empty.",
        "all": "All six, on fewer nodes.",
    },
    happened=databases_left,
    why="Each had a replica of its checkpoint on another node, and failed over.",
)

QUESTIONS = (
    MESSAGE, KEPT, ALARM, START, HERD, CHARGED, PLANS, PLACES, SPARE, COLD, COASTS, REBOOT,
)  # fmt: skip
