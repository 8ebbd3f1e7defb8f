"""The stage's headline: the state of a cluster in one sentence, and what to do."""

from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import NotRequired

from superlearner.core.health.findings import STALL_WINDOW, Finding
from superlearner.core.scheduling.quorum import can_decide, has_quorum
from superlearner.errors.sandboxes import DECLARE_AGAIN, is_from_other_python
from superlearner.views.stage.payloads import Headline, State
from superlearner.views.stage.recent import RecentSummary
from superlearner.views.text.error_text import stopped
from superlearner.views.text.faults import STEP_WORDS

MAX_PROBLEMS = 50


class Facts(State):
    """A stage, with what only its headline needs."""

    recent: NotRequired[RecentSummary]
    findings: NotRequired[Sequence[Finding]]
    #: Whether it runs on a Dask cluster that the user has started.
    external: NotRequired[bool]
    #: Whether a link is slow or unreachable, and no injected fault explains that.
    has_bad_link: NotRequired[bool]
    #: The sandboxes whose calls are failing.
    erring: NotRequired[list[str]]
    #: The actors with a timer that has been running for `STALL_WINDOW`.
    in_long_timer: NotRequired[list[str]]


def summarise(state: Facts, reachable: int, known: int) -> Headline:
    """Return the most important fact about a stage, given how many of the known nodes are reachable.

    >>> hall = {"node": "beta", "status": "running"}
    >>> frozen = {"nodes": {"beta": {"status": "up", "frozen": True, "lease": [1.0, 4.0]}}, "sandboxes": {"hall": hall}}
    >>> summarise({**frozen, "processes": {}, "left": {}, "alerts": [], "ended": False}, reachable=1, known=1)
    {'tone': 'busy', 'text': 'beta is frozen; hall will fail over in {left}.', 'until': 4.0}
    """
    if state["ended"]:
        return _wrong(*stopped(external=state.get("external", False)))
    if not state["nodes"]:
        return {"tone": "busy", "text": "No node has joined yet."}
    if not has_quorum(reachable, known):
        remedy = "Restart the missing Dask workers" if state.get("external") else "Check the missing nodes"
        if state.get("faults"):
            remedy = "Heal the faults"
        return _wrong(
            f"Only {reachable} of {known} nodes are reachable: no sandbox can start or migrate.",
            f"{remedy}, or wait until more than half of the nodes are back.",
        )
    found = (line for rule in _RULES for line in rule(state))
    again = " again" if state.get("recent", {}).get("trouble") else ""
    return next(found, None) or {"tone": "well", "text": f"All is well{again}."}


def names(ids: Sequence[str], plural: str = "sandboxes") -> str:
    """Name up to two things, else count them.

    >>> names(["shop"]), names(["a", "b", "c"])
    ('shop', '3 sandboxes')
    """
    return " and ".join(ids) if len(ids) < 3 else f"{len(ids)} {plural}"


def problems(state: Facts) -> list[Headline]:
    """Return what is wrong with single sandboxes and processes, the most important first, and recent losses."""
    rules = (_missing_shards, _failed, _failing, _suspended, _stuck, _findings, _crash_losses, _outages)
    return list(islice((line for rule in rules for line in rule(state)), MAX_PROBLEMS))


def _wrong(text: str, advice: str, about: str | None = None) -> Headline:
    headline: Headline = {"tone": "wrong", "text": text, "advice": advice}
    return headline | {"about": about} if about else headline


def _on(state: Facts, node: str) -> list[str]:
    return [id for id, sandbox in state["sandboxes"].items() if sandbox["node"] == node]


def _silent_nodes(state: Facts) -> Iterator[Headline]:
    for name, node in state["nodes"].items():
        if node["status"] == "fenced":
            text = f"{name} is fenced: its lease expired, so it must rejoin before it can serve calls."
            yield {"tone": "busy", "text": text}
        elif node["status"] != "down" and "lease" in node:
            hosted = _on(state, name)
            word = "frozen" if node.get("frozen") else "silent"
            then = f"{names(hosted)} will fail over" if hosted else "it will be declared lost"
            yield {
                "tone": "busy",
                "text": f"{name} is {word}; {then} in {{left}}.",
                "until": node["lease"][1],
            }


def _held_steps(state: Facts) -> Iterator[Headline]:
    for id, sandbox in state["sandboxes"].items():
        if step := sandbox.get("held"):
            now = "is running again" if step == "stop" else "is held, and its callers are waiting"
            yield {"tone": "busy", "text": f"{id} {now}. Next step: {STEP_WORDS[step]}."}


def _lost_nodes(state: Facts) -> Iterator[Headline]:
    for name, node in state["nodes"].items():
        if node["status"] != "down":
            continue
        how = "is frozen" if node.get("frozen") else "is lost"
        if node.get("has_left"):
            how = "has left"
        gone = [
            id for id, place in state["left"].items() if place["node"] == name and id in state["sandboxes"]
        ]
        if not gone:
            yield {"tone": "busy", "text": f"{name} {how}.", "about": f"@{name}"}
            continue
        homes = sorted({str(state["sandboxes"][id]["node"] or "no node") for id in gone})
        run = all(state["sandboxes"][id]["status"] == "running" for id in gone)
        verb = ("is " if len(gone) == 1 else "are ") + ("now running" if run else "starting")
        outcome = f"{names(gone)} {verb} on {names(homes, 'nodes')}"
        yield {"tone": "busy", "text": f"{name} {how}; {outcome}.", "about": f"@{name}"}


def _outages(state: Facts) -> Iterator[Headline]:
    """Report recent outages: a killed node is often back, and its alert resolved, before anyone has looked."""
    for name, why in state.get("recent", {}).get("lost_nodes", {}).items():
        if name in state["nodes"] and state["nodes"][name]["status"] == "up":
            yield {"tone": "well", "text": f"{name} was lost ({why}), and has rejoined.", "about": f"@{name}"}
        elif name not in state["nodes"] and all(
            alert.get("about") != f"@{name}" for alert in state["alerts"]
        ):
            yield {"tone": "well", "text": f"{name} was lost ({why}), and is no longer a member."}


def _crash_losses(state: Facts) -> Iterator[Headline]:
    """Report the losses that raise no alert, because the checkpoint policy allows them."""
    if not (recent := state.get("recent")):
        return
    if recent["fresh"]:
        yield {
            "tone": "well",
            "text": f"{names(recent['fresh'])} restarted from scratch, without a checkpoint.",
        }
    if recent["rewound"]:
        text = f"{names(recent['rewound'])} restarted from a checkpoint: any changes made after it are lost."
        yield {"tone": "well", "text": text}


def _failed(state: Facts) -> Iterator[Headline]:
    for id, sandbox in state["sandboxes"].items():
        if sandbox["status"] == "failed" and is_from_other_python(sandbox.get("why")):
            yield _wrong(f"{id} was stored by another Python, and waits for its program.", DECLARE_AGAIN, id)
        elif sandbox["status"] == "failed":
            why = str(sandbox.get("why") or "it exited").rstrip(".")
            advice = f"{why[:1].upper()}{why[1:]}. Fix the cause, then restart {id}."
            yield _wrong(f"{id} failed and will not be restarted.", advice, id)
        elif sandbox["status"] == "lost":
            advice = "Start another Dask worker." if state.get("external") else "Add a node."
            if not can_decide(*state.get("reach", (0, 0))):  # one more node may not be a majority
                advice = "Bring the missing nodes back, or remove those that will not return."
            yield _wrong(f"{id} is waiting for a node that can host it.", advice, id)


def _sandboxes(state: Facts) -> Iterator[Headline]:
    for id, sandbox in state["sandboxes"].items():
        match sandbox["status"]:
            case "migrating":
                text = f"{id} is migrating to {sandbox.get('target')}; its callers are waiting."
            case "gone":
                text = f"{sandbox['node']} is lost, and {id} with it."
            case "ended":
                text = f"The OS process of {id} exited and is restarting."
            case "restarting":
                text = f"{id} is restarting on {sandbox['node'] or 'no node'}."
            case "starting":
                text = f"{id} is starting on {sandbox['node']}."
            case "suspended":
                text = f"{id} is suspended; its callers are waiting."
            case _:
                continue
        yield {"tone": "busy", "text": text}


def _failing(state: Facts) -> Iterator[Headline]:
    for key, why in state.get("recent", {}).get("failing", {}).items():
        if process := state["processes"].get(key):
            text = f"{process['name']} in {key.partition('/')[0]} keeps crashing."
            yield _wrong(text, f"{why.rstrip('.')}. The event log shows what it was doing.", key)


def _storm(state: Facts) -> Iterator[Headline]:
    if state.get("recent", {}).get("storm"):
        text = "Many processes died within a minute."
        yield _wrong(text, "The event log shows why, and which ones restarted.")


def _processes(state: Facts) -> Iterator[Headline]:
    for key, process in state["processes"].items():
        if process["status"] in {"died", "restarting"}:
            yield {"tone": "busy", "text": f"{process['name']} in {key.partition('/')[0]} died."}


def _suspended(state: Facts) -> Iterator[Headline]:
    for key, process in state["processes"].items():
        if process["status"] == "suspended":
            text = f"{process['name']} in {key.partition('/')[0]} is suspended; its callers are waiting."
            yield _wrong(text, f"Select {process['name']} and resume it.", key)


def _links(state: Facts) -> Iterator[Headline]:
    for name, node in state["nodes"].items():
        if node.get("apart"):
            text = f"{name} is cut off from {node['apart']}; calls between them are blocked."
            yield _wrong(text, "Press Heal to revert all faults.")


def _stuck(state: Facts) -> Iterator[Headline]:
    for id, sandbox in state["sandboxes"].items():
        if sandbox["status"] == "stuck":
            advice = f"Select {id} to see what is blocking it."
            yield _wrong(f"{id} is not responding.", advice, id)


def _findings(state: Facts) -> Iterator[Headline]:
    for finding in state.get("findings", ()):
        if finding.sandbox in state["sandboxes"]:
            yield _wrong(finding.summary, finding.advice, finding.sandbox)


def _missing_shards(state: Facts) -> Iterator[Headline]:
    for finding in state.get("findings", ()):
        if finding.rule == "missing_shard":
            yield _wrong(finding.summary, finding.advice)


def _stopped_sandboxes(state: Facts) -> Iterator[Headline]:
    for id, sandbox in state["sandboxes"].items():
        if sandbox["status"] == "stopped":
            yield {"tone": "busy", "text": f"{id} is stopped."}


def _alerts(state: Facts) -> Iterator[Headline]:
    for alert in state["alerts"]:
        if not alert["known"] and not alert.get("past") and "tab" not in alert:
            yield _wrong(alert["text"], "Acknowledge the alert if you are aware of it.", alert.get("about"))


def _kept_calls(state: Facts) -> Iterator[Headline]:
    """Report failed calls, which can wait for days, and so must not hide a loss or an outage."""
    for alert in state["alerts"]:
        if not alert["known"] and "tab" in alert:
            yield _wrong(alert["text"], f"They are listed in its {alert['tab']} tab.", alert.get("about"))


def _losses(state: Facts) -> Iterator[Headline]:
    """Report lost state, or the recovery from a failure that has happened since."""
    for alert in state["alerts"]:
        if not alert["known"] and alert.get("past"):
            what, _, why = str(alert["text"]).partition(": ")
            if news := state.get("recent", {}).get("news"):
                yield {"tone": "busy", "text": news, "advice": f"In an earlier, separate failure: {what}."}
            else:
                yield _wrong(f"{what}.", f"{why[:1].upper()}{why[1:]}")


def _active_faults(state: Facts) -> Iterator[Headline]:
    for fault in state["faults"]:
        yield _wrong(f"Active fault: {fault['text']}.", "Press Heal to revert all faults.")


def _failing_calls(state: Facts) -> Iterator[Headline]:
    """Report errors without alarm: they are too few or too recent for a finding, and may be the caller's fault."""
    if ids := state.get("erring"):
        yield {"tone": "busy", "text": f"Some calls to {names(ids)} are failing.", "about": ids[0]}


def _bad_links(state: Facts) -> Iterator[Headline]:
    """Report a bad link only when nothing else is wrong: its arrow is always shown, and says more."""
    if state.get("has_bad_link"):
        yield {"tone": "busy", "text": "Some traffic is slow or gets no reply."}


def _long_timers(state: Facts) -> Iterator[Headline]:
    """Report a long timer without alarm: it may be at work, but it has no caller who would notice that it hangs."""
    for id in state.get("in_long_timer", ()):
        text = f"A timer of {id} has been running for over {STALL_WINDOW:g} s."
        yield {"tone": "busy", "text": text, "advice": "If it hangs, press Restart to skip it.", "about": id}


def _acknowledged(state: Facts) -> Iterator[Headline]:
    for alert in state["alerts"]:
        advice = f"Acknowledged by {alert['known']}: {alert['text']}"
        yield {"tone": "well", "text": "All else is well.", "advice": advice}


def _recoveries(state: Facts) -> Iterator[Headline]:
    """Report what was lost, once everything is running again."""
    if not (recent := state.get("recent")):
        return
    fresh = recent["fresh"]
    lost = "State that was not checkpointed is lost."
    for id, (name, is_root) in recent["gave_up"].items():
        how = " from scratch" if is_root and id in fresh else ""
        then = f"; {id} restarted{how}" if is_root else ""  # otherwise its own supervisor has dealt with it
        advice = f"The event log shows why the children of {name} exited."
        text = f"{name} in {id} gave up after too many restarts{then}."
        yield _wrong(text, f"{advice} {lost}" if how else advice)
    them = names(fresh)
    if recent["again"]:
        but = f", but {them} restarted from scratch" if fresh else ""
        text = f"The scheduler restarted; everything is running again{but}."
        yield {"tone": "busy", "text": text, "advice": lost}
    elif fresh:
        text = f"Everything is running, but {them} restarted from scratch."
        yield {"tone": "busy", "text": text, "advice": lost}


#: In order of importance.
_RULES: tuple[Callable[[Facts], Iterator[Headline]], ...] = (
    _silent_nodes,
    _held_steps,
    _lost_nodes,
    _missing_shards,
    _failed,
    _sandboxes,
    _failing,
    _storm,
    _processes,
    _suspended,
    _links,
    _stuck,
    _alerts,
    _active_faults,
    _findings,
    _losses,
    _kept_calls,
    _stopped_sandboxes,
    _recoveries,
    _failing_calls,
    _bad_links,
    _long_timers,
    _acknowledged,
)
