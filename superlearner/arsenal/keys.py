"""The key of an entity as a parameter."""

from typing import Annotated, Any

from pydantic import BeforeValidator

from superlearner.arsenal.audit import Hidden
from superlearner.core.durability.shards import Key, as_key

KEY_SPELLING = 'In a command or a URL, 7 is an integer, and "7" with its quotes is a string.'


def _checked(key: Any) -> Key | None:
    return None if key is None else as_key(key)


#: Marks a parameter whose text is read with `parse_key`.
KEY = BeforeValidator(_checked)
#: Keys stay out of the event log, which `read` access includes.
EntityKey = Annotated[int | str, KEY, Hidden()]
OptionalKey = Annotated[int | str | None, KEY, Hidden()]
