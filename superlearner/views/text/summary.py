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
    {'tone': 'busy', 'text': 'beta is frozen; its hall moves in {left}.', 'until': 4.0}
    """
    if state["ended"]:
        return {"tone": "wrong", "text": "The cluster has ended.", "advice": "superlearner start begins one."}
    if not state["nodes"]:
        return {"tone": "busy", "text": "No node has joined yet."}
    if not has_quorum(reachable, known):
        reached = f"Only {reachable} of {known} nodes can be reached"
        return {
            "tone": "wrong",
            "text": f"{reached}: nothing is started or moved.",
            "advice": "Heal what is broken, or wait until more than half of the nodes are back.",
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
            yield {"tone": "busy", "text": f"{name} woke up too late: it may not answer, and joins anew."}
        elif node["status"] != "down" and "lease" in node:
            carried, word = _on(state, name), "frozen" if node.get("frozen") else "silent"
            verb = "moves" if len(carried) == 1 else "move"
            then = (
                f"; its {names(carried, 'sandbox', 'sandboxes')} {verb} in {{left}}"
                if carried
                else "; it is given up in {left}"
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
        verb = ("run" if run else "start") + ("s" if len(gone) == 1 else "")
        told = f"its {names(gone, 'sandbox', 'sandboxes')} {verb} on {names(homes, 'node', 'nodes')}"
        yield {"tone": "busy", "text": f"{name} is {word}; {told}."}


def _failed(state: State) -> Iterator[Told]:
    for id, sandbox in state["sandboxes"].items():
        if sandbox["status"] == "failed":
            why = str(sandbox.get("why") or "it has ended").rstrip(".")
            advice = f"{why[:1].upper()}{why[1:]}. Mend that, then restart {id}."
            yield {"tone": "wrong", "text": f"{id} has failed and stays down.", "advice": advice}
        elif sandbox["status"] == "lost":
            yield {
                "tone": "wrong",
                "text": f"{id} waits for a node that can take it.",
                "advice": "Add a node.",
            }


def _sandboxes(state: State) -> Iterator[Told]:
    for id, sandbox in state["sandboxes"].items():
        match sandbox["status"]:
            case "migrating":
                text = f"{id} moves to {sandbox.get('target')}; its callers wait."
            case "gone":
                text = f"{sandbox['node']} is lost, and {id} with it."
            case "ended":
                text = f"The OS process of {id} has ended; it starts again."
            case "restarting":
                text = f"{id} starts again on {sandbox['node'] or 'no node'}."
            case "starting":
                text = f"{id} starts on {sandbox['node']}."
            case "suspended":
                text = f"{id} is suspended; its callers wait."
            case "stopped":
                text = f"{id} is stopped."
            case _:
                continue
        yield {"tone": "busy", "text": text}


def _failing(state: State) -> Iterator[Told]:
    for key, why in state.get("lately", {}).get("failing", {}).items():
        if process := state["processes"].get(key):
            text = f"{process['name']} in {key.partition('/')[0]} fails again and again."
            yield {
                "tone": "wrong",
                "text": text,
                "advice": f"{why.rstrip('.')}. The events say what it was doing.",
            }


def _storm(state: State) -> Iterator[Told]:
    if state.get("lately", {}).get("storm"):
        text = "Many processes died within a minute."
        yield {"tone": "wrong", "text": text, "advice": "The events say why, and which of them run again."}


def _processes(state: State) -> Iterator[Told]:
    for key, process in state["processes"].items():
        if process["status"] in {"died", "restarting"}:
            yield {"tone": "busy", "text": f"{process['name']} in {key.partition('/')[0]} died."}


def _suspended(state: State) -> Iterator[Told]:
    for key, process in state["processes"].items():
        if process["status"] == "suspended":
            text = f"{process['name']} in {key.partition('/')[0]} is suspended; its callers wait."
            yield {"tone": "wrong", "text": text, "advice": f"Choose {process['name']} and resume it."}


def _links(state: State) -> Iterator[Told]:
    for name, node in state["nodes"].items():
        if node.get("apart"):
            text = f"{name} exchanges nothing with {node['apart']}; calls between them wait."
            yield {"tone": "wrong", "text": text, "advice": "Heal ends every fault."}


def _stuck(state: State) -> Iterator[Told]:
    for id, sandbox in state["sandboxes"].items():
        if sandbox["status"] == "stuck":
            advice = f"Choose {id} and press Output, which tells what blocks it."
            yield {"tone": "wrong", "text": f"{id} does not answer.", "advice": advice}


def _queues(state: State) -> Iterator[Told]:
    for key, process in state["processes"].items():
        if (waiting := process.get("mailbox", 0)) >= QUEUE:
            text = f"{waiting} messages wait for {process['name']} in {key.partition('/')[0]}."
            advice = "It handles one at a time: let it do less for each, or share the work."
            yield {"tone": "wrong", "text": text, "advice": advice}


def _alerts(state: State) -> Iterator[Told]:
    for alert in state["alerts"]:
        if not alert["known"]:
            yield {"tone": "wrong", "text": str(alert["text"]), "advice": "Acknowledge it if you know of it."}


def _in_force(state: State) -> Iterator[Told]:
    for fault in state["faults"]:
        yield {"tone": "wrong", "text": f"In force: {fault['text']}.", "advice": "Heal ends every fault."}


def _known(state: State) -> Iterator[Told]:
    for alert in state["alerts"]:
        yield {
            "tone": "well",
            "text": "All else is well.",
            "advice": f"{alert['known']} knows: {alert['text']}",
        }


def _lately(state: State) -> Iterator[Told]:
    """Tell what was lost, when all runs again."""
    if not (lately := state.get("lately")):
        return
    fresh, lost = lately["fresh"], "What was not in a checkpoint is lost."
    for id, name in lately["gave_up"].items():
        how = ", with a fresh state" if id in fresh else ""
        advice = f"The events say why what is below {name} ended."
        yield {
            "tone": "wrong",
            "text": f"{name} in {id} gave up after too many restarts; {id} runs again{how}.",
            "advice": f"{advice} {lost}" if how else advice,
        }
    them = names(fresh, "sandbox", "sandboxes")
    if lately["again"]:
        but = f", but {them} with a fresh state" if fresh else ""
        yield {"tone": "busy", "text": f"The scheduler had ended; all runs again{but}.", "advice": lost}
    elif fresh:
        yield {"tone": "busy", "text": f"All runs, but {them} began with a fresh state.", "advice": lost}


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
    _lately,
    _known,
)
