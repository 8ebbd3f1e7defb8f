"""Converts the entities of a shard for a reload, and names the one at which that fails."""

from collections.abc import Callable
from typing import Any

from superlearner.core.durability.shards import Key, entity_text
from superlearner.pickling.conversion.conversion import Conversion, ConversionError
from superlearner.pickling.conversion.doubtful_edits import DoubtfulEdits
from superlearner.pickling.objects.durable_dict import peek_items
from superlearner.sandbox.actors.shard import Shard


def converted_shard(state: Shard, cls: type, conversion: Conversion, collection: str) -> Any:
    """Return a shard whose entities have the class `cls`."""

    def convert(value: Any) -> Any:
        return conversion.convert(value, {id(state.entity_class): cls})

    conversion.apply_code()
    try:
        return convert(state)
    except DoubtfulEdits:
        raise  # it is about a class
    except Exception as error:
        found = _first_unfit(list(peek_items(state.entities)), convert)
        if found is None:
            raise
        key, why = found
        text = f"{entity_text((collection, key))} could not be converted: {why}"
        raise ConversionError(
            text, remedy=error.remedy if isinstance(error, ConversionError) else ""
        ) from error


def _first_unfit(items: list[tuple[Key, Any]], convert: Callable[[Any], Any]) -> tuple[Key, str] | None:
    """Bisect, as a conversion handles all its objects at once, and its error does not say whose they are."""

    def failure(some: list[tuple[Key, Any]]) -> str | None:
        try:
            convert(some)
        except Exception as error:
            return str(error)
        return None

    while len(items) > 1:
        half = len(items) // 2
        items = items[half:] if failure(items[:half]) is None else items[:half]
    why = failure(items)
    return None if why is None else (items[0][0], why)
