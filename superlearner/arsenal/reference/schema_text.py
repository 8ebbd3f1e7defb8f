"""Describes JSON schemas in words: types, limits and fields. Pure."""

import json
from collections.abc import Iterator, Mapping
from typing import Any

from superlearner._util.immutable import immutable

Schema = Mapping[str, Any]


@immutable
class Row:
    """One field."""

    name: str
    type: str
    required: bool
    #: The default as JSON; None if there is none.
    default: str | None
    description: str
    #: The schemas of the objects that it contains, by name.
    within: tuple[tuple[str, Schema], ...]


def rows(schema: Schema, schemas: Mapping[str, Schema]) -> Iterator[Row]:
    """Yield the fields of an object.

    >>> Greet = {"properties": {"times": {"type": "integer", "minimum": 1, "default": 1}}}
    >>> [(row.name, row.type, row.default) for row in rows(Greet, {})]
    [('times', 'integer, at least 1', '1')]
    """
    needed = schema.get("required", ())
    for name, field in schema.get("properties", {}).items():
        default = json.dumps(field["default"]) if "default" in field else None
        within = tuple(dict.fromkeys(object_names(field, schemas)))
        found = tuple((key, schemas[key]) for key in within)
        yield Row(
            name, describe(field, schemas), name in needed, default, field.get("description", ""), found
        )


def describe(schema: Schema, schemas: Mapping[str, Schema]) -> str:
    """Describe the values that a schema allows.

    >>> describe({"anyOf": [{"type": "string", "maxLength": 63}, {"type": "null"}]}, {})
    'string, at most 63 characters; or null'
    >>> describe({"type": "array", "items": {"enum": ["up", "down"]}}, {})
    'list of "up", "down"'
    >>> describe({"type": "array", "items": {"type": "integer"}, "maxItems": 9}, {})
    'list (at most 9 items) of integer'
    """
    if "$ref" in schema:
        name = _name(schema)
        target = schemas.get(name, {})
        return title(name, target) if "properties" in target else describe(target, schemas)
    if "const" in schema:
        return json.dumps(schema["const"])
    if "enum" in schema:
        return ", ".join(json.dumps(value) for value in schema["enum"])
    for key in ("anyOf", "oneOf"):
        if key in schema:
            kinds = list(dict.fromkeys(describe(one, schemas) for one in schema[key]))
            glue = "; or " if any("," in kind for kind in kinds) else " or "
            return glue.join(kinds)
    match schema.get("type"):
        case None:
            return "any JSON"
        case "array":
            items = schema.get("prefixItems") or [schema.get("items", {})]
            inner = ", ".join(describe(item, schemas) for item in items)
            bounds = _with_limits("", schema, "minItems", "maxItems", "items").removeprefix(", ")
            return f"list of {inner}" if not bounds else f"list ({bounds}) of {inner}"
        case "object":
            values = schema.get("additionalProperties")
            return f"object of {describe(values, schemas)}" if isinstance(values, Mapping) else "object"
        case "string":
            return _with_limits("string", schema, "minLength", "maxLength", "characters")
        case "integer" | "number" as kind:
            return _with_limits(kind, schema, "minimum", "maximum", "")
        case kind:
            return "true or false" if kind == "boolean" else str(kind)


def metavar(schema: Schema, schemas: Mapping[str, Schema]) -> str:
    """Return the placeholder for a value in a command's help.

    >>> metavar({"anyOf": [{"enum": ["up", "down"]}, {"type": "null"}]}, {}), metavar({"type": "integer"}, {})
    ('[up|down]', 'INTEGER')
    """
    if "$ref" in schema:
        return metavar(schemas.get(_name(schema), {}), schemas)
    if "enum" in schema and all(isinstance(value, str) for value in schema["enum"]):
        return f"[{'|'.join(schema['enum'])}]"
    kinds = [one for key in ("anyOf", "oneOf") for one in schema.get(key, ()) if one.get("type") != "null"]
    if kinds:
        words = {metavar(one, schemas) for one in kinds}
        return words.pop() if len(words) == 1 else "JSON"
    return {"string": "TEXT", "integer": "INTEGER", "number": "NUMBER", "boolean": "[true|false]"}.get(
        schema.get("type", ""), "JSON"
    )


def _with_limits(word: str, schema: Schema, low: str, high: str, unit: str) -> str:
    """Return a word with the limits of a schema; trivial limits are omitted."""
    least = schema.get(low)
    most = schema.get(high)
    unit = f" {unit}" if unit else ""
    limits = []
    if least is not None and most is not None and (unit == "" or least > 1):
        limits.append(f"{least:,} to {most:,}{unit}")
    elif most is not None:
        limits.append(f"at most {most:,}{unit}")
    elif least is not None and (unit == "" or least > 1):
        limits.append(f"at least {least:,}{unit}")
    limits += [f"above {schema[key]:,}" for key in ("exclusiveMinimum",) if key in schema]
    limits += [f"below {schema[key]:,}" for key in ("exclusiveMaximum",) if key in schema]
    return ", ".join([word, *limits])


def object_names(schema: Schema, schemas: Mapping[str, Schema]) -> Iterator[str]:
    """Yield the names of the objects with fields that a value is or contains."""
    if "$ref" in schema:
        name = _name(schema)
        if "properties" in schemas.get(name, {}):
            yield name
        else:
            yield from object_names(schemas.get(name, {}), schemas)
    for key in ("anyOf", "oneOf", "allOf", "prefixItems"):
        for one in schema.get(key, ()):
            yield from object_names(one, schemas)
    for key in ("items", "additionalProperties"):
        if isinstance(schema.get(key), Mapping):
            yield from object_names(schema[key], schemas)


def title(name: str, schema: Schema) -> str:
    """Return an object's title: the name of its class, without the suffix that makes it unique in the document."""
    return str(schema.get("title", name))


def _name(schema: Schema) -> str:
    return str(schema["$ref"]).rpartition("/")[2]
