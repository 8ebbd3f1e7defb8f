"""What the reader has predicted of processes, for the marks beside these on the stage."""

from __future__ import annotations

#: The word for each mark.
WORDS = {"predicted": "predicted", "true": "as you said", "false": "not as you said"}
#: The marks by sandbox and by the name of a process. Live pictures look here whenever they are drawn.
MARKS: dict[str, dict[str, str]] = {}


def told(marks: dict[str, dict[str, str]]) -> str:
    """Return marks in words.

    >>> told({"shop": {"till": "false"}})
    'Your prediction of till in shop: not as you said.'
    """
    return "\n".join(
        f"Your prediction of {name} in {sandbox}: {WORDS[mark]}."
        for sandbox, processes in marks.items()
        for name, mark in processes.items()
    )
