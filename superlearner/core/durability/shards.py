"""How a collection divides its entities among shards, and how calls name them.

The hash, the shards' ids and the names with ``@`` are a stored format: checkpoints and pending calls depend on them.
"""

import operator
import re
import zlib
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any, NamedTuple, TypeAlias

from superlearner.core.info import SandboxInfo
from superlearner.core.spec import validate_id
from superlearner.errors import InvalidSpec

Key: TypeAlias = str | int

DEFAULT_SHARDS = 8
MAX_SHARDS = 256
#: Maximum characters, or digits, of a key.
MAX_KEY = 256
#: Maximum characters of a collection's name, so that the ids of its shards are valid.
MAX_NAME = 52
#: The label of a shard's sandbox, whose value is the name of its collection.
COLLECTION = "superlearner-collection"
#: The keyword arguments that name the entity which receives a call, and the entity that has stored it. Each value
#: begins with a collection's name and a key. No parameter can have these names.
TO = "@to"
FROM = "@from"
#: The keyword argument of an operator's call that must not create its entity, as the key may be mistyped.
EXISTING = "@existing"
#: In place of a method's name: the operations of a collection, and the prefix that reads an entity's attribute.
KEYS = "@keys"
EXISTS = "@exists"
DELETE = "@delete"
ATTRIBUTE = "."

_MAX_INTEGER = 10**MAX_KEY
_SHARD_ID = re.compile(r"(.+)-(0|[1-9][0-9]*)-of-([1-9][0-9]*)")
#: The key in an `entity_text`, even if the text was cut off in it.
_KEY_TEXT = re.compile(r"""(?<=[\w-])\[(?:(['"])(?:\\.?|(?!\1).)*+(?:\1\]?|$)|-?\d+(?:\]|$))""")


class ShardId(NamedTuple):
    """One shard of a collection. Its text is the id of its sandbox.

    >>> str(ShardId("carts", 3, 8)), ShardId.parse("carts-3-of-8")
    ('carts-3-of-8', ShardId(collection='carts', number=3, shards=8))
    """

    collection: str
    number: int
    shards: int

    def __str__(self) -> str:
        # With the total in it, a proxy from before a replacement cannot reach the wrong shard.
        return f"{self.collection}-{self.number}-of-{self.shards}"

    @classmethod
    def parse(cls, id: str) -> ShardId | None:
        """Return the shard that would have this id, if any."""
        match = _SHARD_ID.fullmatch(id)
        return match and cls(match[1], int(match[2]), int(match[3]))


def shard_ids(collection: str, shards: int) -> list[ShardId]:
    """Return all shards of a collection."""
    return [ShardId(collection, number, shards) for number in range(shards)]


def shards_by_collection(sandboxes: Iterable[SandboxInfo]) -> dict[str, list[ShardId]]:
    """Return the existing shards of each collection, in order. An ordinary sandbox may have an id like theirs."""
    shards = (ShardId.parse(info.id) for info in sandboxes if info.collection is not None)
    found: dict[str, list[ShardId]] = {}
    for shard in sorted(filter(None, shards)):
        found.setdefault(shard.collection, []).append(shard)
    return found


def missing_shards(found: Sequence[ShardId]) -> list[ShardId]:
    """Return the shards that a collection lacks, given the others.

    >>> missing_shards([ShardId("carts", 1, 2)])
    [ShardId(collection='carts', number=0, shards=2)]
    """
    return sorted(set(shard_ids(found[0].collection, number_of_shards(found, None))) - set(found))


def shard_of(key: Key, shards: int) -> int:
    """Return the number of the shard that has a key.

    >>> shard_of("ann", 8)
    3
    """
    return zlib.crc32(str(key).encode("utf-8", "surrogatepass")) % shards


def as_key(key: Any) -> Key:
    """Return a key as an exact `str` or `int`. Other types have equal values with different texts, as 1.0 and 1 do."""
    exact: Key
    if isinstance(key, str):
        exact = str.__str__(key)
        fits = len(exact) <= MAX_KEY
    elif hasattr(type(key), "__index__") and type(key).__name__ not in ("bool", "bool_"):  # also NumPy's
        exact = int(operator.index(key))
        fits = abs(exact) < _MAX_INTEGER
    else:
        raise InvalidSpec(
            f"A key must be a string or an integer, not {type(key).__name__}; nothing was called. Convert it, for "
            "example with str()."
        )
    if not fits:
        raise InvalidSpec(f"A key may have at most {MAX_KEY} characters or digits; nothing was called.")
    return exact


def validate_name(name: Any) -> str:
    """Return `name` if it is valid for a collection."""
    if name is None:
        raise InvalidSpec("A collection needs a name; nothing was created. Pass name=.")
    if len(validate_id(name, "name")) > MAX_NAME:
        raise InvalidSpec(
            f"The name of a collection may have at most {MAX_NAME} characters; nothing was created."
        )
    return str(name)


def validate_shards(shards: Any) -> None:
    """Raise unless `shards` is None or a valid number of shards."""
    if shards is not None and (type(shards) is not int or not 1 <= shards <= MAX_SHARDS):
        raise InvalidSpec(
            f"shards={shards!r} must be an integer from 1 to {MAX_SHARDS}; nothing was created."
        )


def number_of_shards(found: Collection[ShardId], declared: int | None) -> int:
    """Return how many shards a collection has, given those that exist; raise if it is declared with another number.

    Two numbers are found only if two programs have begun to create it concurrently.
    """
    existing = Counter(shard.shards for shard in found)
    if not existing:
        return declared or DEFAULT_SHARDS
    if declared is not None and declared in existing:
        return declared
    stored = max(existing, key=lambda shards: existing[shards] / shards)
    if declared is not None:
        raise InvalidSpec(
            f"The collection {next(iter(found)).collection!r} has shards={stored}, which cannot change to {declared}; "
            f'nothing was changed. Omit shards= to keep its entities. if_exists="replace" deletes them all.'
        )
    return stored


def entity_text(entity: Sequence[Any]) -> str:
    """Return an entity as a program writes it.

    >>> entity_text(("carts", "ann"))
    "carts['ann']"
    """
    return f"{entity[0]}[{entity[1]!r}]"


class EntityFilter(NamedTuple):
    """Selects entities; None matches any collection or key."""

    collection: str | None
    key: Key | None


class Entities(NamedTuple):
    """The entities that a call is between, as texts; empty for an actor or a client."""

    receiver: str = ""
    sender: str = ""

    def include(self, wanted: EntityFilter) -> bool:
        """Return whether the receiver or the sender is a wanted entity.

        >>> call = Entities(receiver="carts['1']", sender="orders[7]")
        >>> [call.include(EntityFilter(*one)) for one in [("orders", 7), (None, "1"), ("carts", 1), ("carts", None)]]
        [True, True, False, True]
        """
        parts = (text.removesuffix("]").partition("[") for text in self if text)
        return any(
            wanted.collection in (None, collection) and (wanted.key is None or repr(wanted.key) == key)
            for collection, _, key in parts
        )

    def method(self, name: str) -> str:
        """Return what the call runs or reads, after its entity if it has one.

        >>> Entities("carts['ann']").method("add"), Entities().method("add")
        ("carts['ann'].add", 'add')
        """
        return f"{self.receiver}.{plain_name(name)}" if self.receiver else name


def split_entities(kwargs: Mapping[str, Any]) -> tuple[Entities, dict[str, Any]]:
    """Split the keyword arguments of a call into its entities and those of its method."""
    entities = Entities(*(entity_text(kwargs[name]) if name in kwargs else "" for name in (TO, FROM)))
    return entities, {name: value for name, value in kwargs.items() if name not in (TO, FROM, EXISTING)}


def plain_name(name: str) -> str:
    """Return the name of an operation or an attribute without its prefix."""
    return name.lstrip("@.")


def without_keys(text: str) -> str:
    """Hide the keys of the entities in a text, for a reader who may not see arguments.

    >>> without_keys("carts['ann'].add() from orders[17]")
    'carts[…].add() from orders[…]'
    """
    return _KEY_TEXT.sub("[…]", text)
