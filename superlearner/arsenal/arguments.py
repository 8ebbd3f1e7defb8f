"""Converts the parameters of a request (text in path and query, JSON in the body) to a valid model. Pure."""

import copy
import functools
import json
from collections.abc import Mapping, Sequence
from typing import Any
from urllib.parse import urlencode

import pydantic_core
from pydantic import BaseModel, ValidationError

from superlearner.arsenal.errors import BadRequest, InvalidParameters
from superlearner.arsenal.keys import KEY
from superlearner.arsenal.operation import Operation
from superlearner.core.durability.entity_keys import key_text, parse_key

Schema = Mapping[str, Any]

#: How many validation errors a response lists.
_MAX_PROBLEMS = 20


def from_texts(
    operation: Operation, path: Mapping[str, str], query: Mapping[str, Sequence[str]]
) -> dict[str, Any]:
    """Return the parameters in a path and a query as JSON values, according to the model.

    Unknown and repeated parameters are refused. The values are checked by `validated`.
    """
    found = {name: value_of(operation.params, name, [text]) for name, text in path.items()}
    for name, texts in query.items():
        if name not in operation.beside_path:
            known = ", ".join(operation.beside_path) or "none"
            raise InvalidParameters(
                operation.name, ((name, f"there is no such parameter (valid parameters: {known})"),)
            )
        found[name] = value_of(operation.params, name, texts)
    return found


def value_of(model: type[BaseModel], name: str, texts: Sequence[str]) -> Any:
    """Return the value of a field, given as text: the text itself if the field accepts strings, else parsed JSON."""
    schema, definitions = _schemas(model)
    field = schema.get(name, {})
    if _takes(field, "array", definitions) and not _takes(field, "string", definitions):
        items = field.get("items", {})
        return [_one(text, items, definitions) for text in texts]
    if len(texts) != 1:
        raise InvalidParameters(model.__name__, ((name, "it is given more than once"),))
    return parse_key(texts[0]) if _is_key(model, name) else _one(texts[0], field, definitions)


def _is_key(model: type[BaseModel], name: str) -> bool:
    return name in model.model_fields and KEY in model.model_fields[name].metadata


def as_words(value: Any) -> Any:
    """Return a value as text for a query or a command, a list as a list of texts; the reverse of `value_of`.

    >>> as_words("shop"), as_words(5), as_words(["a", True])
    ('shop', '5', ['a', 'true'])
    """
    if isinstance(value, list):
        return [as_words(item) for item in value]
    return value if isinstance(value, str) else json.dumps(value)


def to_request(
    operation: Operation, given: Mapping[str, Any], *, confirm: bool
) -> tuple[str, dict[str, Any]]:
    """Return the path with its query, and the fields of the body; the reverse of `from_texts` and `from_body`."""
    beside = {name: value for name, value in given.items() if name in operation.beside_path}
    query = {
        name: key_text(value) if _is_key(operation.params, name) else as_words(value)
        for name, value in beside.items()
        if not operation.takes_body
    }
    query |= {"confirm": "true"} if confirm else {}
    target = operation.route.fill(given) + (f"?{urlencode(query, doseq=True)}" if query else "")
    return target, beside if operation.takes_body else {}


def _one(text: str, schema: Schema, definitions: Schema) -> Any:
    words_only = _takes(schema, "string", definitions) and not _takes(schema, "number", definitions)
    if words_only and not _is_any(schema):
        return text
    try:
        return pydantic_core.from_json(text, allow_inf_nan=False)
    except ValueError:
        return text  # validation will report it


def _is_any(schema: Schema) -> bool:
    return not {"type", "anyOf", "oneOf", "allOf", "$ref", "enum", "const"} & set(schema)


def _takes(schema: Schema, kind: str, definitions: Schema) -> bool:
    """Tell whether a JSON schema accepts values of this type."""
    if "$ref" in schema:
        return _takes(definitions.get(str(schema["$ref"]).rpartition("/")[2], {}), kind, definitions)
    if "enum" in schema or "const" in schema:
        values = schema.get("enum", [schema.get("const")])
        return kind == "string" and any(isinstance(value, str) for value in values)
    for key in ("anyOf", "oneOf", "allOf"):
        if key in schema:
            return any(_takes(inner, kind, definitions) for inner in schema[key])
    return bool(schema.get("type", kind) == kind)


@functools.lru_cache(maxsize=1024)
def _schemas(model: type[BaseModel]) -> tuple[Schema, Schema]:
    schema = model.model_json_schema()
    return schema.get("properties", {}), schema.get("$defs", {})


def refuse_query(operation: Operation, query: Mapping[str, Sequence[str]]) -> None:
    """Refuse a query for an operation that takes its parameters in the body."""
    if operation.takes_body and query:
        problem = "there is no such query parameter; this operation's parameters belong in the JSON body"
        raise InvalidParameters(operation.name, ((min(query), problem),))


def from_body(operation: Operation, body: bytes) -> dict[str, Any]:
    """Return the parameters in a JSON body; an empty body means ``{}``."""
    if not body.strip():
        return {}
    try:
        found = pydantic_core.from_json(body, allow_inf_nan=False)
    except ValueError as error:
        raise BadRequest(f"The body of the request is not JSON ({error}); nothing was done.") from None
    if not isinstance(found, dict):
        raise InvalidParameters(operation.name, (("", "the body must be a JSON object"),))
    for name in found:
        if name in operation.in_path:
            raise InvalidParameters(operation.name, ((name, "it is already given in the path"),))
    if operation.dangerous and "confirm" in found:
        problem = "it belongs in the query, not in the body: add ?confirm=true to the path"
        raise InvalidParameters(operation.name, (("confirm", problem),))
    return found


def validated(operation: Operation, given: Mapping[str, Any], *, strict: bool) -> BaseModel:
    """Return the model. `strict` is for JSON values, which have types: the string ``"5"`` is no number there."""
    try:
        if not strict:
            return operation.params.model_validate(dict(given))
        try:
            return _from_json(operation, given)
        except ValidationError as error:
            whole = _whole_numbers(given, error)
            if whole is given:
                raise
            return _from_json(operation, whole)
    except ValidationError as error:
        raise InvalidParameters(operation.name, _problems(error, operation.params)) from None
    except ValueError as error:  # the text cannot be encoded, for example half a surrogate pair
        raise InvalidParameters(operation.name, (("", str(error)),)) from None


def _from_json(operation: Operation, given: Mapping[str, Any]) -> BaseModel:
    return operation.params.model_validate_json(pydantic_core.to_json(given), strict=True)


def _whole_numbers(given: Mapping[str, Any], error: ValidationError) -> Mapping[str, Any]:
    """Replace floats such as ``3.0`` by integers where the model requires these: JSON does not distinguish them."""
    places = [one["loc"] for one in error.errors(include_url=False) if one["type"] == "int_type"]
    changed = copy.deepcopy(given) if places else given
    found = False
    for place in places:
        holder: Any = None
        last = None
        value = changed
        for step in place:  # pydantic also lists the members of unions here
            if (isinstance(value, dict) and step in value) or (
                isinstance(value, list) and step in range(len(value))
            ):
                holder = value
                last = step
                value = value[step]
        if holder is not None and isinstance(value, float) and value.is_integer():
            holder[last] = int(value)
            found = True
    return changed if found else given


def _problems(error: ValidationError, model: type[BaseModel]) -> tuple[tuple[str, str], ...]:
    """Return the place and the reason of each problem; never the value, which may be a secret."""
    found = error.errors(include_url=False, include_input=False, include_context=False)
    return tuple((".".join(map(str, one["loc"])), _why(one, model)) for one in found[:_MAX_PROBLEMS])


def _why(problem: Mapping[str, Any], model: type[BaseModel]) -> str:
    """Return the problem; if a pattern does not match, with the field's description."""
    known = model.model_fields.get(str(problem["loc"][0])) if len(problem["loc"]) == 1 else None
    if problem["type"] == "string_pattern_mismatch" and known is not None and known.description:
        return f"{problem['msg']}. {known.description.rstrip('.')}"
    return str(problem["msg"])
