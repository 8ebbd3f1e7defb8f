"""Hashes a graph of objects, whatever the order of its sets.

Sorting a set by the hashes of its items would hash an object once for each path to it, and never end in a cycle. So
this uses colour refinement, as the Weisfeiler-Leman test does: each object is hashed once without its parts, and then
repeatedly with the hashes of its parts, until a round tells no more objects apart.
"""

import hashlib
import io
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from superlearner._util.interrupts import raise_if_interrupt
from superlearner.pickling.classes.fingerprints import HASH_BYTES, SCALARS, Hasher


class _Node(NamedTuple):
    #: The hash of an object without its `parts`.
    outline: bytes
    #: This also keeps the temporary objects of ``__reduce__`` alive, so that their ids stay unique.
    parts: list[Any]
    is_ordered: bool = True

    def refined(self, hashes: dict[int, bytes]) -> bytes:
        of_parts = [hashes[id(part)] for part in self.parts]
        return _hash([self.outline, *(of_parts if self.is_ordered else sorted(of_parts))])


def graph_hash(root: Any, refer: Callable[[Any], Any]) -> bytes:
    """Return a hash of all that pickle would save with `root`; `refer` is as for `fingerprint`."""
    nodes: dict[int, _Node] = {}
    pending = [root]
    while pending:
        obj = pending.pop()
        if id(obj) not in nodes:
            nodes[id(obj)] = _node(obj, refer)
            pending += nodes[id(obj)].parts

    hashes = {key: node.outline for key, node in nodes.items()}
    while True:
        before = set(hashes.values())
        hashes = {key: node.refined(hashes) for key, node in nodes.items()}
        distinct = set(hashes.values())
        if len(distinct) == len(before):
            return _hash([hashes[id(root)], *sorted(distinct)])


def _node(obj: Any, refer: Callable[[Any], Any]) -> _Node:
    if type(obj) in (set, frozenset):
        return _Node(_hash([b"set"]), list(obj), is_ordered=False)
    file = io.BytesIO()
    hasher = _ShallowHasher(file, refer)
    try:
        hasher.dump(obj)
    except Exception as error:  # it cannot be sent either
        raise_if_interrupt(error)
        return _Node(_hash([type(obj).__name__.encode()]), [])
    return _Node(_hash([file.getvalue()]), hasher.parts)


def _hash(pieces: Iterable[bytes]) -> bytes:
    return hashlib.blake2b(b"".join(pieces), digest_size=HASH_BYTES).digest()


class _ShallowHasher(Hasher):
    """Pickles one object with the scalars and tuples in it, and lists its other parts."""

    def __init__(self, file: io.BytesIO, refer: Callable[[Any], Any]) -> None:
        super().__init__(file, protocol=5)
        self.fast = True  # hides which equal strings are the same object
        self.refer = refer
        self.legacy = False
        self.parts: list[Any] = []
        self._has_begun = False

    def persistent_id(self, obj: Any) -> int | None:
        if self._has_begun and type(obj) not in SCALARS and type(obj) is not tuple:
            self.parts.append(obj)
            return 0
        self._has_begun = True
        return None
