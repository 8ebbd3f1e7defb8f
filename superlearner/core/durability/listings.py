"""Combines what nodes and the state directory or bucket report about a sandbox's checkpoints."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from operator import attrgetter

from superlearner.core.durability.retention import Version
from superlearner.core.info import CheckpointInfo

_version = attrgetter("epoch", "seq")


def merge_listings(
    held: Mapping[str, Sequence[CheckpointInfo]], stored: Sequence[CheckpointInfo], keep: int
) -> list[CheckpointInfo]:
    """Return each checkpoint once, newest first, with the nodes that hold it.

    Only the first `keep` of `stored` count, and those set aside: a directory's other files are about to be reused.
    """
    stored = [one for index, one in enumerate(stored) if index < keep or one.set_aside]
    # A node that no longer receives replicas does not know what has been restored since.
    latest = max([stored, *held.values()], key=lambda listing: max(map(_version, listing), default=(0, 0)))
    aside = {_version(one) for one in latest if one.set_aside}

    found: dict[Version, CheckpointInfo] = {}
    for node, listing in held.items():
        for key, one in {_version(one): one for one in listing}.items():
            known = found.get(key, one)
            found[key] = replace(known, nodes=(*known.nodes, node))
    for one in stored:
        found.setdefault(_version(one), one)
    return [replace(found[key], set_aside=key in aside) for key in sorted(found, reverse=True)]
