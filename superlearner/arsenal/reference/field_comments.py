"""Descriptions of dataclass fields, taken from their comments: ``core/`` does not depend on pydantic."""

import dataclasses
import inspect
import re


def field_comments(kind: type) -> dict[str, str]:
    """Return the ``#:`` comments above the fields of a dataclass or a ``TypedDict``, and of its bases.

    "None" becomes "null". Empty if the source of `kind` is not installed.

    >>> from superlearner.core.info import CheckpointInfo
    >>> field_comments(CheckpointInfo)["nodes"]
    'The nodes that hold a replica...'
    """
    found: dict[str, str] = {}
    for base in _with_bases(kind):
        try:
            source = inspect.getsource(base)
        except OSError, TypeError:
            continue
        for comment, name in re.findall(r"((?:^ +#: .*\n)+) +(\w+):", source, re.MULTILINE):
            text = " ".join(line.strip().removeprefix("#: ") for line in comment.splitlines())
            found[name] = re.sub(r"\bNone\b", "null", text)
    return found


def _with_bases(kind: type) -> list[type]:
    """Return the classes that declare the fields of `kind`, bases first."""
    if dataclasses.is_dataclass(kind):
        return list(filter(dataclasses.is_dataclass, reversed(kind.__mro__)))
    # The bases of a TypedDict are not in its MRO.
    bases = [base for base in getattr(kind, "__orig_bases__", ()) if hasattr(base, "__total__")]
    return [*(inherited for base in bases for inherited in _with_bases(base)), kind]
