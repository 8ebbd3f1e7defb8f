"""A sandbox's options as text, under the names by which a program passes them."""

from collections.abc import Mapping
from typing import Any

from superlearner.views.text import numbers as fmt

_BYTES = frozenset({"memory", "disk"})
_SECONDS = frozenset(
    {"every", "cpu_time", "wall_clock", "max_seconds", "start_timeout", "shutdown", "unresponsive_after"}
)


def option_groups(options: Mapping[str, Any]) -> dict[str, list[tuple[str, str]]]:
    """Return the options that have a value, by heading.

    >>> option_groups({"checkpoint": {"durability": "reply", "messages": None}, "labels": {"team": "payments"}})
    {'Checkpoint': [('durability', 'reply')], 'Resources': [], 'Sandbox': [('labels', 'team=payments')]}
    """
    others = dict(options)
    groups = {
        "Checkpoint": others.pop("checkpoint", {}),
        "Resources": others.pop("resources", {}),
        "Sandbox": others,
    }
    return {
        heading: [(name, text) for name, value in group.items() if (text := _text(name, value))]
        for heading, group in groups.items()
    }


def _text(name: str, value: Any) -> str:
    match value:
        case None:
            return ""
        case Mapping():
            return ", ".join(f"{key}={item}" for key, item in value.items())
        case list() | tuple():
            return ", ".join(value)
    if name in _BYTES:
        return fmt.size(value)
    return f"{value:g} s" if name in _SECONDS else str(value)
