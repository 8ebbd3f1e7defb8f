"""How the live views of a lesson's kernel show its sandboxes: under short names, and with the lesson's layers."""

import re
from collections import Counter
from collections.abc import Sequence

from superlearner.views.stage.payloads import State

#: The short id of the sandbox whose id is a notebook's prefix itself.
MAIN = "sandbox"
#: The layers of each open lesson, by the prefix of its sandboxes' ids. Live views read this on every change.
LESSON_LAYERS: dict[str, Sequence[str]] = {}


def short_names(text: str, prefix: str) -> str:
    """Remove a notebook's prefix from the ids in `text`.

    >>> short_names("lesson-05-3f2a91 calls lesson-05-3f2a91-bank", "lesson-05-3f2a91")
    'sandbox calls bank'
    """
    return without_cut_id(text, prefix).replace(f"{prefix}-", "").replace(prefix, MAIN)


def without_cut_id(text: str, id: str) -> str:
    """Remove what is left of an id at the end of a value that its sandbox has shortened. `text` may be JSON.

    >>> without_cut_id("{'hall': 'check-06-3f2…", "check-06-3f2a91")
    "{'hall': '…"
    """
    word, dash, _ = id.partition("-")
    if not dash:
        return text
    pattern = rf"{re.escape(word)}-[\w-]*(?=…|\\u2026)"
    return re.sub(pattern, lambda cut: "" if id.startswith(cut[0]) else cut[0], text)


def main_label(prefix: str, states: Sequence[State]) -> str:
    """Return a replay's label for the unnamed sandbox: the name of its only worker, unless that is taken.

    >>> state = {"sandboxes": {"q": {}}, "processes": {"q/Hall": {"name": "Hall"}}}
    >>> main_label("q", [state]), main_label("q", [state | {"sandboxes": {"q": {}, "q-hall": {}}}])
    ('hall', 'main sandbox')
    """
    workers: set[str] = {
        str(row["name"]).lower()
        for state in states
        for key, row in state["processes"].items()
        if key.startswith(f"{prefix}/") and row.get("type") != "supervisor"
    }
    taken = {short_names(id, prefix) for state in states for id in state["sandboxes"]}
    return workers.pop() if len(workers) == 1 and not workers & taken else f"main {MAIN}"


def with_lesson_look(state: State, only: str | None) -> State:
    """Add labels for the lessons' sandboxes; a view of `only` one of them also gets its lesson's layers."""
    labels: dict[str, str] = {}
    for prefix, layers in list(LESSON_LAYERS.items()):
        own = [id for id in state["sandboxes"] if f"{id}-".startswith(f"{prefix}-")]
        labels |= {id: short_names(id, prefix) for id in own}
        if only in own:
            state = state | {"layers": list(layers)}
    if not labels:
        return state
    uses = Counter([*state["sandboxes"], *labels.values()])
    return state | {"labels": {id: label for id, label in labels.items() if uses[label] == 1}}
