"""Descriptions of dataclass fields, taken from their comments: ``core/`` does not depend on pydantic."""

from __future__ import annotations

import dataclasses
import inspect
import re


def field_comments(kind: type) -> dict[str, str]:
    """Return the ``#:`` comments above the fields of a dataclass and its bases, with "null" for "None".

    Empty if the source of `kind` is not installed.

    >>> from superlearner.core.info import CheckpointInfo
    >>> field_comments(CheckpointInfo)["nodes"]
    'The nodes that hold a replica...'
    """
    found: dict[str, str] = {}
    for base in filter(dataclasses.is_dataclass, reversed(kind.__mro__)):
        try:
            source = inspect.getsource(base)
        except (OSError, TypeError):
            continue
        for comment, name in re.findall(r"((?:^ +#: .*\n)+) +(\w+):", source, re.MULTILINE):
            text = " ".join(line.strip().removeprefix("#: ") for line in comment.splitlines())
            found[name] = re.sub(r"\bNone\b", "null", text)
    return found
