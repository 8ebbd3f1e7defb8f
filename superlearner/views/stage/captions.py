"""The phrases that the stage's text version and its still image share.

``frontend/stage/words.js`` builds the same ones for the browser, and ``tests/views/test_stage_words.py`` compares them.
"""

from collections.abc import Iterator

from superlearner.core.link_faults import SCHEDULER
from superlearner.core.scheduling.quorum import has_quorum
from superlearner.views.stage.payloads import (
    FEW,
    LAYERS,
    FaultyLink,
    NodeRow,
    OldInstanceRow,
    SandboxRow,
    State,
    StateExtras,
)
from superlearner.views.stage.words import FATE_WORDS, HELD_WORDS, NODE_WORDS, SANDBOX_WORDS
from superlearner.views.text.faults import STEP_WORDS


def shows(state: StateExtras, layer: str) -> bool:
    """Return whether a layer is shown."""
    return layer in state.get("layers", LAYERS)


def label(state: State, id: str) -> str:
    """Return the name under which a sandbox is shown."""
    return state.get("labels", {}).get(id, id)


def note(state: State, key: str) -> str:
    """Return the note on a node, a sandbox or a process; empty if there is none."""
    return state.get("notes", {}).get(key, "")


def followed(state: State) -> dict[str, SandboxRow]:
    """Return the sandboxes whose registry entries and checkpoints are shown."""
    sandboxes = state["sandboxes"]
    selected = state.get("selected", "").partition("/")[0]
    return {id: row for id, row in sandboxes.items() if len(sandboxes) <= FEW or id == selected}


def duration(seconds: float) -> str:
    """Format an age or a wait.

    >>> duration(0.42), duration(12.7), duration(200), duration(9000)
    ('0.4 s', '12 s', '3 min', '2 h')
    """
    if seconds < 10:
        return f"{max(0.0, seconds):.1f} s"
    if seconds < 120:
        return f"{int(seconds)} s"
    return f"{int(seconds / 60)} min" if seconds < 7200 else f"{int(seconds / 3600)} h"


def status_label(node: NodeRow) -> str:
    """Return a node's status.

    >>> status_label({"status": "suspected", "frozen": True}), status_label({"status": "suspected"})
    ('frozen', 'silent')
    """
    if node.get("killed"):
        return NODE_WORDS["killed"][1]
    if node.get("has_left"):
        return NODE_WORDS["left"][1]
    if node["status"] == "down" and node.get("unheard"):
        return "frozen, declared lost" if node.get("frozen") else "declared lost"
    if node.get("frozen"):
        return NODE_WORDS["frozen"][1]
    if node["status"] == "up" and node.get("outage"):
        return f"was {node['outage']}, rejoined"
    return NODE_WORDS.get(node["status"], ("", node["status"]))[1]


def lease(state: State, node: NodeRow, now: float) -> str:
    """Return the state of a lease that is not being renewed, or that outlasts another without a majority."""
    if not shows(state, "leases"):
        return ""
    if "lease" in node and node["lease"][1] > now:
        return f"lease ends in {duration(node['lease'][1] - now)}"
    if "lease" in node or node.get("expired"):
        return "lease expired"
    is_in_touch = not (node.get("unheard") or node.get("killed") or SCHEDULER in node.get("cut", ()))
    has_majority = has_quorum(*state.get("reach", (1, 1)))
    stands_out = not has_majority and any(other.get("expired") for other in state["nodes"].values())
    return "lease still renewed" if node["status"] == "up" and is_in_touch and stands_out else ""


def sandbox_status(sandbox: SandboxRow) -> str:
    """Return a sandbox's status. The browser shows a migration as an arrow, beside a sandbox that is "paused".

    >>> sandbox_status({"node": "beta", "epoch": 1, "status": "running", "crashing": True})
    'crash loop'
    """
    if sandbox.get("target"):
        return f"migrating to {sandbox['target']}"
    if held := HELD_WORDS.get(sandbox.get("held", "")):
        return held[1]
    status: str = "frozen" if sandbox.get("frozen") else sandbox["status"]
    if status not in SANDBOX_WORDS and sandbox.get("crashing"):
        status = "crashing"
    return SANDBOX_WORDS.get(status, ("", status))[1]


def fate(old: OldInstanceRow) -> str:
    """Return what has become of an old instance, after its symbol."""
    return " ".join(FATE_WORDS[old.get("fate", "lost")]).lstrip()


def sandbox_notes(state: State, id: str) -> list[str]:
    """Return the lines below a sandbox's processes."""
    sandbox = state["sandboxes"][id]
    node = state["nodes"].get(sandbox["node"] or "")
    unheard = node and node.get("unheard")
    restored = sandbox.get("restored", {}).get("text") if shows(state, "checkpoints") else ""
    outbox = sandbox.get("outbox", {}).get("text")
    notes = ["as last reported" if unheard else "", restored, sandbox.get("moved"), outbox, note(state, id)]
    return list(filter(None, notes))


def registry(state: State) -> str:
    """Return where the scheduler believes the sandboxes to be."""
    if not shows(state, "registry"):
        return ""
    return ", ".join(
        f"{label(state, id)} → {one['node'] or 'no node'}" for id, one in followed(state).items()
    )


def reach(state: State) -> str:
    """Return how many nodes the scheduler considers reachable; empty if the scheduler is not shown."""
    reachable, known = state.get("reach", (0, 0))
    if not known or state.get("ended") or not (shows(state, "registry") or shows(state, "leases")):
        return ""
    if state.get("sides"):  # they have the counts, and the scheduler may not have noticed the partition yet
        return "reaches only its own side"
    return f"reaches {reachable} of {known} nodes{'' if has_quorum(reachable, known) else ': no majority'}"


def checkpoint_marks(state: State, node: str, now: float) -> Iterator[str]:
    """Yield a line for each checkpoint that a node holds; if one of several can be selected, only for that one."""
    if not shows(state, "checkpoints"):
        return
    for id, sandbox in followed(state).items():
        if len(state["sandboxes"]) > 1 and state.get("selected", id).partition("/")[0] != id:
            continue
        for saved in sandbox.get("saved", ()):
            if node in saved["nodes"]:
                whose = f"{label(state, id)} " if len(state["sandboxes"]) > 1 else ""
                what = f"saved: {saved['value']}" if saved.get("value") else "checkpoint"
                unheard = state["nodes"][node].get("unheard")
                age = "last reported" if unheard else f"{duration(now - saved['at'])} old"
                yield f"{whose}{what} · {age}"


def shared_stores(state: State) -> Iterator[str]:
    """Yield a line for each restore from storage that all nodes share."""
    for id, sandbox in followed(state).items():
        restored = sandbox.get("restored")
        if restored and restored.get("shared") and shows(state, "checkpoints"):
            what = restored["value"] or "the checkpoint"
            yield f"{restored['source']}, shared by all nodes: had {what} for {label(state, id)}"


def callers(state: State, id: str, now: float) -> str:
    """Return what is known of a sandbox's callers.

    >>> callers({"callers": {"shop": {"waiting": 9, "since": 1.0, "noun": "customer"}}}, "shop", now=3.2)
    '9 customers wait, the first for 2.2 s'
    >>> callers({"callers": {"shop": {"waiting": 0, "rate": 4.0}}}, "shop", now=3.2)
    '4 calls a second, nobody waits'
    """
    known = state.get("callers", {}).get(id) if shows(state, "callers") else None
    if not known:
        return ""
    noun = known.get("noun", "call")
    waiting = known.get("waiting")
    since = known.get("since")
    waited = known.get("waited") if since is None else now - since
    wait = "" if waited is None else f" for {duration(waited)}"
    if waiting == 1:
        return f"1 {noun} waits{wait}"
    if waiting:
        return f"{waiting} {noun}s wait{wait and ', the first'}{wait}"
    measured = known.get("rate") or 0
    rate = round(measured, 1 if measured < 10 else 0)
    if not rate:
        return ""
    return f"{rate:.12g} {noun}{'' if rate == 1 else 's'} a second{', nobody waits' if waiting == 0 else ''}"


def link(faulty: FaultyLink) -> str:
    """Return a faulty link in one line."""
    return f"{faulty['from']} {'→' if faulty['one_way'] else '↔'} {faulty['to']}: {faulty['text']}"


def migrations(state: State) -> Iterator[str]:
    """Yield a line for each migration in progress."""
    for id, one in state["sandboxes"].items():
        if "phase" in one:
            step = "1 of 3: pause and save" if one["phase"] == "quiesce" else "2 of 3: copy the state"
            size = f" ({one['size']})" if one.get("size") else ""
            progress = f"next: {STEP_WORDS[one['held']]}" if "held" in one else f"step {step}{size}"
            yield f"{label(state, id)}, {one['source']} → {one['target']}, {progress}"
