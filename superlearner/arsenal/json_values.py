"""How requests spell user values in JSON; `superlearner.sandbox.host.reports.json_values` does the reverse."""

from typing import Any

from superlearner.sandbox.host.reports.json_values import TUPLE

#: The description of parameters that contain user values.
SPELLING = (
    'Any JSON. An object of the form {"tuple": [...]} represents a tuple, at any depth: '
    '{"tuple": ["add", 5]} is ("add", 5).'
)
#: The description of results that contain user values.
AS_JSON = 'As JSON; a tuple becomes {"tuple": [...]}, and values without a JSON form become strings.'


def from_json_value(value: Any) -> Any:
    """Return the value that a JSON value stands for.

    >>> from_json_value({"tuple": ["add", {"tuple": []}, {"by": [1, 2]}]})
    ('add', (), {'by': [1, 2]})
    """
    if isinstance(value, list):
        return [from_json_value(item) for item in value]
    if isinstance(value, dict):
        if set(value) == {TUPLE} and isinstance(value[TUPLE], list):
            return tuple(from_json_value(item) for item in value[TUPLE])
        return {key: from_json_value(item) for key, item in value.items()}
    return value
