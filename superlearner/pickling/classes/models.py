"""Reads what model classes declare: dataclasses, attrs classes and pydantic models. It imports neither library.

The id of a class covers its code, but not the defaults and validators that these libraries keep as data. So two
versions of a model can have one id, and `declarations` tells them apart.
"""

import dataclasses
import typing
from collections.abc import Iterator, Mapping
from typing import Any

from superlearner._util.cpython_compat.stdlib import DATACLASS_FIELDS, DATACLASS_PREFIX

#: The class attributes that `declarations` reads.
DECLARING = (
    DATACLASS_FIELDS, "__attrs_attrs__", "__pydantic_fields__", "__private_attributes__",
    "__pydantic_decorators__", "model_config", "__pydantic_config__",
)  # fmt: skip
_GENERATED_PREFIXES = (DATACLASS_PREFIX, "__attr_", "__attrs_", "__pydantic_")
_GENERATED_NAMES = frozenset({"__class_vars__", "__private_attributes__", "__signature__"})
#: The options of a field that affect its values.
_DATACLASS_OPTIONS = ("name", "default", "default_factory")
_ATTRS_OPTIONS = ("name", "default", "validator", "converter", "on_setattr")
_PYDANTIC_OPTIONS = (
    "default", "default_factory", "metadata", "validate_default", "frozen", "exclude", "discriminator",
    "validation_alias", "serialization_alias",
)  # fmt: skip


def is_attrs(cls: type) -> bool:
    return hasattr(cls, "__attrs_attrs__")


def is_pydantic(cls: type) -> bool:
    """Return whether a class derives from ``BaseModel``; pydantic's dataclasses do not."""
    return hasattr(cls, "__pydantic_fields_set__")


def is_model(cls: type) -> bool:
    return dataclasses.is_dataclass(cls) or is_attrs(cls) or is_pydantic(cls)


def is_generated(name: str, value: Any) -> bool:
    """Return whether a library has derived a variable from a model's declarations, such as a compiled validator."""
    is_marker = type(value).__module__ == "dataclasses"  # ``__init__`` compares its arguments with it
    return is_marker or name.startswith(_GENERATED_PREFIXES) or name in _GENERATED_NAMES


def is_resolved(namespace: Mapping[str, Any]) -> bool:
    """Return False for the attributes of a pydantic model that still has forward references to resolve."""
    return bool(namespace.get("__pydantic_complete__", True))


def declarations(namespace: Mapping[str, Any]) -> list[Any]:
    """Return the defaults, validators and settings among the attributes of a class; nothing if it is not a model."""
    if "__pydantic_fields__" in namespace:
        return _pydantic_declarations(namespace)
    dataclass_fields = namespace.get(DATACLASS_FIELDS, {}).values()
    found = [_options(field, _DATACLASS_OPTIONS) for field in dataclass_fields]
    found += [_options(field, _ATTRS_OPTIONS) for field in namespace.get("__attrs_attrs__", ())]
    return found


def schema_references(value: Any) -> Iterator[str]:
    """Yield the names that a pydantic adapter or validator has for its types; they contain memory addresses."""
    for cls in type(value).__mro__:
        match cls.__module__, cls.__name__:
            case "pydantic.type_adapter", "TypeAdapter":
                yield from _references(vars(value).get("core_schema"))
            case "pydantic_core._pydantic_core", "SchemaValidator" | "SchemaSerializer":
                _, (schema, *_) = value.__reduce__()
                yield from _references(schema)


def _references(schema: Any) -> Iterator[str]:
    if type(schema) in (list, tuple):
        for part in schema:
            yield from _references(part)
    elif type(schema) is dict:
        is_schema = type(schema.get("type")) is str  # otherwise it maps the names of fields to their schemas
        if is_schema and "ref" in schema:
            yield schema["ref"]
        for key, part in schema.items():
            if not (is_schema and key in ("default", "metadata")):  # those hold the user's values
                yield from _references(part)


def _pydantic_declarations(namespace: Mapping[str, Any]) -> list[Any]:
    fields = [
        (name, _annotation(field.annotation), _options(field, _PYDANTIC_OPTIONS))
        for name, field in namespace["__pydantic_fields__"].items()
    ]
    private = [
        (name, attribute.default, attribute.default_factory)
        for name, attribute in namespace.get("__private_attributes__", {}).items()
    ]
    decorators = namespace["__pydantic_decorators__"]
    validators = [
        (name, getattr(validator.info, "fields", ()), validator.info.mode)
        for name, validator in (decorators.field_validators | decorators.model_validators).items()
    ]
    return [fields, private, validators, namespace.get("model_config"), namespace.get("__pydantic_config__")]


def _options(field: Any, names: tuple[str, ...]) -> list[Any]:
    return [getattr(field, name) for name in names]


def _annotation(annotation: Any) -> Any:
    """Return a type as nested lists, whose pickle does not depend on what `typing` has cached."""
    origin = typing.get_origin(annotation)
    if origin is None:
        return annotation
    return [origin, *map(_annotation, typing.get_args(annotation))]
