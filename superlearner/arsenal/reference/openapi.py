"""Creates the OpenAPI 3.1 document of a registry. Pure."""

from collections.abc import Iterable, Mapping
from importlib.metadata import PackageNotFoundError, version
from typing import Any

from pydantic.json_schema import GenerateJsonSchema, JsonSchemaValue, models_json_schema
from pydantic_core.core_schema import DataclassSchema

from superlearner.arsenal.error_responses import FailureBody
from superlearner.arsenal.operation import Operation
from superlearner.arsenal.reference.field_comments import field_comments

#: The prefix of all paths.
API_ROOT = "/api/v1"
JSON = "application/json"
_REF = "#/components/schemas/{model}"
WHEN = {
    304: "Not modified: the ETag matches If-None-Match.",
    400: "The request cannot be parsed.",
    401: "The caller is not authenticated.",
    403: "The caller lacks the required access, or the request comes from another site.",
    404: "The target does not exist.",
    405: "The route does not support this method.",
    409: "The target is in the wrong state, or the request was not confirmed.",
    413: "The body is too large.",
    415: "The body is not JSON.",
    422: "The parameters are invalid, or cannot be applied.",
    429: "Too many requests; Retry-After contains the seconds to wait.",
    500: "Unexpected error; the server's log contains it under the id.",
    503: "The cluster, or a part of it, is not available; Retry-After contains the seconds to wait.",
    504: "The timeout was exceeded; Retry-After contains the seconds to wait.",
}
#: Statuses that any operation may return.
ALWAYS = (400, 401, 403, 405, 413, 415, 422, 429, 500, 503, 504)


class _SchemaGenerator(GenerateJsonSchema):
    """Describes fields of dataclasses by their comments, like those of models by their `Field`."""

    def dataclass_schema(self, schema: DataclassSchema) -> JsonSchemaValue:
        made = super().dataclass_schema(schema)
        comments = field_comments(schema["cls"])
        for name, field in made.get("properties", {}).items():
            field.pop("default", None)  # responses contain every field
            if name in comments:
                field["description"] = comments[name]
        if self.mode == "serialization" and made.get("properties"):
            made["required"] = list(made["properties"])  # pydantic before 2.14 does so only for models
        return made


def document(operations: Iterable[Operation], *, server: str = "/") -> dict[str, Any]:
    """Return the document for the operations at `server`, a URL without ``/api/v1`` that may be relative."""
    listed = list(operations)
    pairs = [(operation.params, "validation") for operation in listed]
    pairs += [(operation.result, "serialization") for operation in listed if operation.result is not None]
    pairs.append((FailureBody, "serialization"))
    refs, definitions = models_json_schema(
        [*dict.fromkeys(pairs)],  # type: ignore[list-item]
        ref_template=_REF,
        schema_generator=_SchemaGenerator,
    )
    schemas: dict[str, Any] = definitions.get("$defs", {})
    paths: dict[str, dict[str, Any]] = {}
    bodies: dict[str, Any] = {}
    for operation in listed:
        own = _resolved(refs[operation.params, "validation"], schemas)
        result = None if operation.result is None else refs[operation.result, "serialization"]
        entry = _entry(operation, own, result, refs[FailureBody, "serialization"], bodies)
        if links := _links(operation, listed):
            entry["responses"][str(operation.status)]["links"] = links
        paths.setdefault(API_ROOT + operation.route.path, {})[operation.method.lower()] = entry
    params = {ref["$ref"].rpartition("/")[2] for (model, mode), ref in refs.items() if mode == "validation"}
    used = _used({"paths": paths, "bodies": bodies}, schemas)
    kept = {name: schema for name, schema in schemas.items() if name in used or name not in params}
    return {
        "openapi": "3.1.0",
        "info": {
            "title": "superlearner",
            "version": _version(),
            "summary": "Supervised, checkpointed, migratable sandboxes on a Dask cluster.",
            "license": {"name": "MIT", "identifier": "MIT"},
        },
        "servers": [{"url": server}],
        "security": [{"token": []}],
        "tags": [{"name": group} for group in dict.fromkeys(operation.group for operation in listed)],
        "paths": paths,
        "components": {
            "schemas": dict(sorted((kept | bodies).items())),
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
        },
    }


def _entry(
    operation: Operation,
    own: Mapping[str, Any],
    result: Mapping[str, Any] | None,
    failure: Mapping[str, Any],
    bodies: dict[str, Any],
) -> dict[str, Any]:
    properties: dict[str, Any] = own.get("properties", {})
    required = own.get("required", [])
    parameters = [_parameter(name, "path", properties[name], required=True) for name in operation.in_path]
    entry: dict[str, Any] = {
        "operationId": operation.name,
        "summary": operation.summary,
        "tags": [operation.group],
        "parameters": parameters,
        "x-access": operation.access,
        "x-idempotent": operation.idempotent,
        "x-dangerous": operation.dangerous,
        "x-timeout": operation.timeout,
    }
    if operation.description:
        entry["description"] = operation.description
    beside = {name: properties[name] for name in operation.beside_path}
    if operation.takes_body:
        if beside:
            needed = [name for name in beside if name in required]
            name = f"{operation.name}_body"
            bodies[name] = {"type": "object", "properties": beside, "additionalProperties": False}
            if needed:
                bodies[name]["required"] = needed
            entry["requestBody"] = {
                "required": bool(needed),
                "content": {JSON: {"schema": {"$ref": _REF.format(model=name)}}},
            }
    else:
        parameters += [
            _parameter(name, "query", schema, required=name in required) for name, schema in beside.items()
        ]
    if operation.dangerous:
        described = "Must be true, as the operation cannot be undone."
        schema = {"type": "boolean", "default": False}
        parameters.append(
            {"name": "confirm", "in": "query", "required": False, "description": described, "schema": schema}
        )
    entry["responses"] = _responses(operation, result, failure)
    return entry


def _parameter(name: str, place: str, schema: Mapping[str, Any], *, required: bool) -> dict[str, Any]:
    plain = {key: value for key, value in schema.items() if key != "description"}
    made: dict[str, Any] = {"name": name, "in": place, "required": required, "schema": plain}
    if "description" in schema:
        made["description"] = schema["description"]
    return made


def _responses(
    operation: Operation, result: Mapping[str, Any] | None, failure: Mapping[str, Any]
) -> dict[str, Any]:
    good: dict[str, Any] = {"description": operation.summary}
    if result is not None:
        good["content"] = {JSON: {"schema": dict(result)}}
    if operation.creates is not None:
        location = {"description": "The path of the created object.", "schema": {"type": "string"}}
        good["headers"] = {"Location": location}
    responses = {str(operation.status): good}
    if operation.method == "GET":
        good.setdefault("headers", {})["ETag"] = {
            "description": "To be sent as If-None-Match.",
            "schema": {"type": "string"},
        }
        responses["304"] = {"description": WHEN[304]}
    always = set(ALWAYS)
    if operation.in_path:
        always.add(404)
    if operation.dangerous:
        always.add(409)
    for status in sorted({*always, *operation.errors.values()}):
        names = [error.code for error, own in operation.errors.items() if own == status]
        codes = f" ({', '.join(names)})" if names else ""
        responses[str(status)] = {
            "description": f"{WHEN[status]}{codes}",
            "content": {JSON: {"schema": dict(failure)}},
        }
    responses["default"] = {
        "description": "Any other failure.",
        "content": {JSON: {"schema": dict(failure)}},
    }
    return responses


def _links(operation: Operation, listed: Iterable[Operation]) -> dict[str, Any]:
    """Return the links from a created object to the operations at or below its path."""
    if operation.creates is None:
        return {}
    place = operation.creates
    found = {f"path.{name}": f"$response.body#/{name}" for name in place.parameters}
    return {
        other.name: {"operationId": other.name, "parameters": found}
        for other in listed
        if other.route.parts[: len(place.parts)] == place.parts
    }


def _resolved(schema: Mapping[str, Any], schemas: Mapping[str, Any]) -> Mapping[str, Any]:
    while "$ref" in schema:
        schema = schemas[str(schema["$ref"]).rpartition("/")[2]]
    return schema


def _used(tree: Any, schemas: Mapping[str, Any]) -> set[str]:
    """Return the names of the schemas that are used, directly or by other schemas."""
    found: set[str] = set()
    waiting = [tree]
    while waiting:
        value = waiting.pop()
        if isinstance(value, dict):
            name = str(value.get("$ref", "")).rpartition("/")[2]
            if name in schemas and name not in found:
                found.add(name)
                waiting.append(schemas[name])
            waiting += value.values()
        elif isinstance(value, list):
            waiting += value
    return found


def _version() -> str:
    try:
        return version("superlearner")
    except PackageNotFoundError:
        return "0"
