"""The keys of entities in the dashboard's fields and links. A pasted key often has spaces around it."""

import ast

from superlearner.core.durability.entity_keys import key_text, parse_key
from superlearner.core.durability.shards import Key
from superlearner.views.controls.payloads import EntityLink


def typed_key(text: str) -> Key:
    """Return the key that a user has typed; spaces around it count only inside quotes.

    >>> [typed_key(text) for text in ("ann ", " 7", ' "ann " ')]
    ['ann', 7, 'ann ']
    """
    return parse_key(text.strip())


def as_typed(key: Key) -> str:
    """Return the text from which `typed_key` makes a key.

    >>> [as_typed(key) for key in ("ann", "ann ", "7")]
    ['ann', '"ann "', '"7"']
    """
    text = key_text(key)
    return text if text == text.strip() else f'"{text}"'


def link_to(name: str) -> EntityLink | None:
    """Return the link to the entity with a name; None for an actor, or if the key is hidden.

    >>> link_to("carts['7']")["key"], link_to("carts[…]"), link_to("shop")
    ('"7"', None, None)
    """
    collection, _, written = name.removesuffix("]").partition("[")
    try:
        key = ast.literal_eval(written)
    except SyntaxError, ValueError:
        return None
    return {"name": name, "collection": collection, "key": as_typed(key)}
