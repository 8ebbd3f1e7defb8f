"""At a glance: how a cluster is in one sentence, and what to do."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any

from superlearner.core.scheduling.quorum import has_quorum

State = Mapping[str, Any]
Told = dict[str, Any]
#: From so many waiting messages on a process is too slow for its callers.
QUEUE = 20


def glance(state: State, reachable: int, known: int) -> Told:
    """Return the most important thing about a moment, when so many of the known nodes are heard of.

    ``text`` may have ``{left}`` in it: the seconds from then until ``until``, a Unix time. ``tone`` is ``well``,
    ``busy`` for what mends itself, or ``wrong`` for what needs somebody; then ``advice`` says what to do.

    >>> hall = {"node": "beta", "status": "running"}
    >>> frozen = {"nodes": {"beta": {"status": "up", "frozen": True, "lease": [1.0, 4.0]}}, "sandboxes": {"hall": hall}}
    >>> glance({**frozen, "processes": {}, "left": {}, "alerts": [], "ended": False}, reachable=1, known=1)
    {'tone': 'busy', 'text': 'beta is frozen; hall will fail over in {left}.', 'until': 4.0}
    """
    if state["ended"]:
        return {
            "tone": "wrong",
            "text": "The cluster has stopped.",
            "advice": "Run superlearner start to start one.",
        }
    if not state["nodes"]:
        return {"tone": "busy", "text": "No node has joined yet."}
    if not has_quorum(reachable, known):
        reached = f"Only {reachable} of {known} nodes are reachable"
        return {
            "tone": "wrong",
            "text": f"{reached}: no sandbox can start or migrate.",
            "advice": "Heal the faults, or wait until more than half of the nodes are back.",
        }
    found = (line for look in _LOOKS for line in look(state))
    again = " again" if state.get("lately", {}).get("trouble") else ""
    return next(found, {"tone": "well", "text": f"All is well{again}."})


def names(ids: list[str], one: str, many: str) -> str:
    """Name up to two things, else count them.

    >>> names(["shop"], "sandbox", "sandboxes"), names(["a", "b", "c"], "sandbox", "sandboxes")
    ('shop', '3 sandboxes')
    """
    return " and ".join(ids) if len(ids) < 3 else f"{len(ids)} {one if len(ids) == 1 else many}"


def _on(state: State, node: str) -> list[str]:
    return [id for id, sandbox in state["sandboxes"].items() if sandbox["node"] == node]


def _silent_nodes(state: State) -> Iterator[Told]:
    for name, node in state["nodes"].items():
        if node["status"] == "fenced":
            yield {
                "tone": "busy",
                "text": f"{name} is fenced: its lease expired, so it must rejoin before it can serve calls.",
            }
        elif node["status"] != "down" and "lease" in node:
            carried, word = _on(state, name), "frozen" if node.get("frozen") else "silent"
            then = (
                f"; {names(carried, 'sandbox', 'sandboxes')} will fail over in {{left}}"
                if carried
                else "; it will be declared lost in {left}"
            )
            yield {"tone": "busy", "text": f"{name} is {word}{then}.", "until": node["lease"][1]}


def _lost_nodes(state: State) -> Iterator[Told]:
    for name, node in state["nodes"].items():
        if node["status"] != "down":
            continue
        word = "frozen" if node.get("frozen") else "lost"
        gone = [
            id for id, place in state["left"].items() if place["node"] == name and id in state["sandboxes"]
        ]
        if not gone:
            how = "has left" if node.get("why") == "it has left" else f"is {word}"
            yield {"tone": "busy", "text": f"{name} {how}."}
            continue
        homes = sorted({str(state["sandboxes"][id]["node"] or "no node") for id in gone})
        run = all(state["sandboxes"][id]["status"] == "running" for id in gone)
        verb = ("is " if len(gone) == 1 else "are ") + ("now running" if run else "starting")
        told = f"{names(gone, 'sandbox', 'sandboxes')} {verb} on {names(homes, 'node', 'nodes')}"
        yield {"tone": "busy", "text": f"{name} is {word}; {told}."}


def _failed(state: State) -> Iterator[Told]:
    for id, sandbox in state["sandboxes"].items():
        if sandbox["status"] == "failed":
            why = str(sandbox.get("why") or "it exited").rstrip(".")
            advice = f"{why[:1].upper()}{why[1:]}. Fix the cause, then restart {id}."
            yield {"tone": "wrong", "text": f"{id} failed and will not be restarted.", "advice": advice}
        elif sandbox["status"] == "lost":
            yield {
                "tone": "wrong",
                "text": f"{id} is waiting for a node that can host it.",
                "advice": "Add a node.",
            }


def _sandboxes(state: State) -> Iterator[Told]:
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
            case "stopped":
                text = f"{id} is stopped."
            case _:
                continue
        yield {"tone": "busy", "text": text}


def _failing(state: State) -> Iterator[Told]:
    for key, why in state.get("lately", {}).get("failing", {}).items():
        if process := state["processes"].get(key):
            text = f"{process['name']} in {key.partition('/')[0]} keeps crashing."
            yield {
                "tone": "wrong",
                "text": text,
                "advice": f"{why.rstrip('.')}. The event log shows what it was doing.",
            }


def _storm(state: State) -> Iterator[Told]:
    if state.get("lately", {}).get("storm"):
        text = "Many processes died within a minute."
        yield {"tone": "wrong", "text": text, "advice": "The event log shows why, and which ones restarted."}


def _processes(state: State) -> Iterator[Told]:
    for key, process in state["processes"].items():
        if process["status"] in {"died", "restarting"}:
            yield {"tone": "busy", "text": f"{process['name']} in {key.partition('/')[0]} died."}


def _suspended(state: State) -> Iterator[Told]:
    for key, process in state["processes"].items():
        if process["status"] == "suspended":
            text = f"{process['name']} in {key.partition('/')[0]} is suspended; its callers are waiting."
            yield {"tone": "wrong", "text": text, "advice": f"Select {process['name']} and resume it."}


def _links(state: State) -> Iterator[Told]:
    for name, node in state["nodes"].items():
        if node.get("apart"):
            text = f"{name} is cut off from {node['apart']}; calls between them are blocked."
            yield {"tone": "wrong", "text": text, "advice": "Press Heal to revert all faults."}


def _stuck(state: State) -> Iterator[Told]:
    for id, sandbox in state["sandboxes"].items():
        if sandbox["status"] == "stuck":
            advice = f"Select {id} and press Output to see what is blocking it."
            yield {"tone": "wrong", "text": f"{id} is not responding.", "advice": advice}


def _queues(state: State) -> Iterator[Told]:
    for key, process in state["processes"].items():
        if (waiting := process.get("mailbox", 0)) >= QUEUE:
            text = f"{waiting} messages are queued for {process['name']} in {key.partition('/')[0]}."
            advice = "It handles one message at a time: do less per message, or spread the work over more processes."
            yield {"tone": "wrong", "text": text, "advice": advice}


def _alerts(state: State) -> Iterator[Told]:
    for alert in state["alerts"]:
        if not alert["known"] and not alert.get("past"):
            yield {
                "tone": "wrong",
                "text": str(alert["text"]),
                "advice": "Acknowledge the alert if you are aware of it.",
            }


def _losses(state: State) -> Iterator[Told]:
    """Report lost state, or the recovery from a failure that has happened since."""
    for alert in state["alerts"]:
        if not alert["known"] and alert.get("past"):
            what, _, why = str(alert["text"]).partition(": ")
            if news := state.get("lately", {}).get("news"):
                yield {"tone": "busy", "text": news, "advice": f"Earlier alert: {what}."}
            else:
                yield {"tone": "wrong", "text": f"{what}.", "advice": f"{why[:1].upper()}{why[1:]}"}


def _in_force(state: State) -> Iterator[Told]:
    for fault in state["faults"]:
        yield {
            "tone": "wrong",
            "text": f"Active fault: {fault['text']}.",
            "advice": "Press Heal to revert all faults.",
        }


def _known(state: State) -> Iterator[Told]:
    for alert in state["alerts"]:
        yield {
            "tone": "well",
            "text": "All else is well.",
            "advice": f"Acknowledged by {alert['known']}: {alert['text']}",
        }


def _lately(state: State) -> Iterator[Told]:
    """Tell what was lost, when all runs again."""
    if not (lately := state.get("lately")):
        return
    fresh, lost = lately["fresh"], "State that was not checkpointed is lost."
    for id, name in lately["gave_up"].items():
        how = " from scratch" if id in fresh else ""
        advice = f"The event log shows why the children of {name} exited."
        yield {
            "tone": "wrong",
            "text": f"{name} in {id} gave up after too many restarts; {id} restarted{how}.",
            "advice": f"{advice} {lost}" if how else advice,
        }
    them = names(fresh, "sandbox", "sandboxes")
    if lately["again"]:
        but = f", but {them} restarted from scratch" if fresh else ""
        yield {
            "tone": "busy",
            "text": f"The scheduler restarted; everything is running again{but}.",
            "advice": lost,
        }
    elif fresh:
        yield {
            "tone": "busy",
            "text": f"Everything is running, but {them} restarted from scratch.",
            "advice": lost,
        }


#: What is looked for, the most important first.
_LOOKS: tuple[Callable[[State], Iterator[Told]], ...] = (
    _silent_nodes,
    _lost_nodes,
    _failed,
    _sandboxes,
    _failing,
    _storm,
    _processes,
    _suspended,
    _links,
    _stuck,
    _queues,
    _alerts,
    _in_force,
    _losses,
    _lately,
    _known,
)
