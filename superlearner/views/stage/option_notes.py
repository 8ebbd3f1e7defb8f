"""The stage's notes on options that decide what happens to a sandbox, but that no snapshot has."""

from collections.abc import Iterator, Mapping
from typing import Any

from superlearner.core.childspec import ChildSpec, SupervisorSpec
from superlearner.core.spec import Checkpoint, Resources
from superlearner.views.stage.recent import place_of


def option_notes(id: str, app: Any, options: Mapping[str, Any]) -> dict[str, str]:
    """Return the notes for the arguments of ``create_sandbox``, by stage key. Defaults get none.

    >>> from superlearner.otp import GenServer, child, supervisor
    >>> app = supervisor([child(GenServer, id="till"), child(GenServer, id="gong", restart="temporary")])
    >>> option_notes("shop", app, {"resources": Resources(cpu=4), "anti_affinity": {"job": "pay"}})
    {'shop': 'reserves 4 CPUs; avoids job=pay', 'shop/gong': 'temporary'}
    """
    notes = {id: "; ".join(_about_sandbox(options))}
    for path, spec in _descendants(app, ()):
        notes[f"{id}/{place_of(path)}"] = "" if spec.restart == "permanent" else spec.restart
    return {key: note for key, note in notes.items() if note}


def _about_sandbox(options: Mapping[str, Any]) -> Iterator[str]:
    for option in options.items():
        match option:
            case "restart", str(restart) if restart != "permanent":
                yield f"{restart} sandbox"
            case "checkpoint", Checkpoint(durability="reply"):
                yield "saves before each reply"
            case "resources", Resources(cpu=cpu) if cpu > 1:
                yield f"reserves {cpu:g} CPUs"
            case "labels" | "anti_affinity" as name, {**labels} if labels:
                listed = ", ".join(f"{key}={value}" for key, value in labels.items())
                yield listed if name == "labels" else f"avoids {listed}"


def _descendants(
    spec: Any, path: tuple[object, ...]
) -> Iterator[tuple[tuple[object, ...], ChildSpec | SupervisorSpec]]:
    for child in spec.children if isinstance(spec, SupervisorSpec) else ():
        yield (*path, child.id), child
        yield from _descendants(child, (*path, child.id))
