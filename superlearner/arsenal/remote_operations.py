"""Operations registered by other processes. The cluster knows their declarations; they run where they were registered.

Code of a notebook cell exists only in that notebook's process. All other processes use a replacement: an `Operation`
whose models have the schemas of the original ones, and which sends the request to that process. The original models
validate the parameters there.
"""

import asyncio
import json
import logging
import secrets
from collections.abc import Hashable, Iterator
from typing import Annotated, Any, ClassVar, cast

import pydantic_core
from pydantic import BaseModel, ConfigDict, Field, RootModel, create_model
from pydantic.fields import FieldInfo
from pydantic_core import PydanticSerializationError

from superlearner.arsenal.arguments import validated
from superlearner.arsenal.audit import Hidden
from superlearner.arsenal.error_responses import known_error, status_of, to_failure
from superlearner.arsenal.errors import InvalidParameters, RemoteFailure
from superlearner.arsenal.json_output import to_json
from superlearner.arsenal.operation import AwaitedCluster, Operation, Params
from superlearner.arsenal.pipeline import execute_validated
from superlearner.arsenal.registry import Registry
from superlearner.arsenal.routes import Route
from superlearner.core.offers import Offer
from superlearner.errors import ClusterSilent, SuperlearnerError

logger = logging.getLogger(__name__)
#: Timeout in seconds for loading the operations that a cluster knows.
OFFERS_TIMEOUT = 3.0
Schema = dict[str, Any]
#: The fields of an `Operation` that are JSON values.
_PLAIN = ("name", "method", "summary", "description", "access", "idempotent", "dangerous", "timeout", "group")


# -- Declarations as data --------------------------------------------------------------------------------


def to_offer(operation: Operation) -> Offer:
    """Return an operation's declaration for the cluster."""
    params = _inlined(operation.params.model_json_schema())
    fields = operation.params.model_fields
    hidden = [name for name in fields if _is_hidden(fields[name], params["properties"][name])]
    declaration = {
        **{name: getattr(operation, name) for name in _PLAIN},
        "path": operation.route.path,
        "params": params,
        "hidden": hidden,
        "result": None
        if operation.result is None
        else _inlined(operation.result.model_json_schema(mode="serialization")),
        "errors": {error.code: status for error, status in operation.errors.items()},
        "creates": None if operation.creates is None else operation.creates.path,
    }
    return Offer(operation.name, operation.place, json.dumps(declaration).encode(), secrets.token_hex(8))


def _is_hidden(field: FieldInfo, schema: Any) -> bool:
    """Tell whether a field must not be recorded. If a part of it is secret, all is: other processes cannot tell."""
    return any(isinstance(mark, Hidden) for mark in field.metadata) or _holds_secret(schema)


def _holds_secret(schema: Any) -> bool:
    """Tell whether a schema contains a `SecretStr`."""
    if isinstance(schema, list):
        return any(map(_holds_secret, schema))
    return isinstance(schema, dict) and (
        schema.get("format") == "password" or any(map(_holds_secret, schema.values()))
    )


def _inlined(schema: Schema) -> Schema:
    """Return a schema without references; a recursive part accepts any value.

    >>> _inlined({"properties": {"a": {"$ref": "#/$defs/A"}}, "$defs": {"A": {"type": "string"}}})
    {'properties': {'a': {'type': 'string'}}}
    """
    definitions = schema.get("$defs", {})

    def plain(value: Any, inside: tuple[str, ...]) -> Any:
        if isinstance(value, list):
            return [plain(item, inside) for item in value]
        if not isinstance(value, dict):
            return value
        rest = {key: plain(item, inside) for key, item in value.items() if key not in {"$defs", "$ref"}}
        if not isinstance(value.get("$ref"), str):
            return rest if "$ref" not in value else {**rest, "$ref": plain(value["$ref"], inside)}
        name = value["$ref"].rpartition("/")[2]
        return rest if name in inside else plain(definitions[name], (*inside, name)) | rest

    found: Schema = plain(schema, ())
    return found


# -- Operations from declarations ------------------------------------------------------------------------


class _ForeignModel(BaseModel):
    """A model with the schema of another process's model; it does not validate, as that process does."""

    __schema__: ClassVar[Schema]

    @classmethod
    def __get_pydantic_json_schema__(cls, core_schema: Any, handler: Any) -> Schema:
        return cls.__schema__


class _ForeignObject(_ForeignModel):
    """A result with fields, passed on unchanged."""

    model_config = ConfigDict(extra="allow", frozen=True)


class _ForeignValue(RootModel[Any], _ForeignModel):
    """A result without fields, passed on unchanged."""


def remote_operation(offer: Offer) -> Operation:
    """Return an operation that sends requests to the process of an offer."""
    declaration: dict[str, Any] = json.loads(offer.declaration)

    async def execute(cluster: AwaitedCluster, params: BaseModel) -> Any:
        try:
            body = params.model_dump_json(exclude_unset=True).encode()
        except PydanticSerializationError as error:
            raise InvalidParameters(offer.name, (("", str(error)),)) from None
        answer = await cluster.offers.ask(offer, body)
        found: dict[str, Any] = pydantic_core.from_json(answer)
        if "failure" in found:
            raise RemoteFailure(found["failure"], found["status"])
        return found["result"]

    execute.__module__ = "__main__"  # so that the reference shows no description of its module
    return Operation(
        **{name: declaration[name] for name in _PLAIN},
        route=Route.parse(declaration["path"]),
        params=_params(declaration["params"], frozenset(declaration["hidden"])),
        result=None if declaration["result"] is None else _result(declaration["result"]),
        errors={_error(code): status for code, status in declaration["errors"].items()},
        creates=None if declaration["creates"] is None else Route.parse(declaration["creates"]),
        execute=execute,
    )


def _params(schema: Schema, hidden: frozenset[str]) -> type[BaseModel]:
    needed = schema.get("required", [])
    fields: dict[str, Any] = {}
    for name, field in schema.get("properties", {}).items():
        kind = Annotated[Any, Hidden()] if name in hidden else Any
        default = ... if name in needed else field.get("default")
        fields[name] = kind, Field(default, description=field.get("description"))
    return _model(schema, (_ForeignModel, Params), **fields)


def _result(schema: Schema) -> type[BaseModel]:
    return _model(schema, (_ForeignObject if schema.get("type") == "object" else _ForeignValue,))


def _model(schema: Schema, bases: tuple[type[BaseModel], ...], **fields: Any) -> type[BaseModel]:
    model = cast("Any", create_model(schema["title"], __base__=bases, **fields))
    model.__schema__ = schema
    return cast("type[BaseModel]", model)


def _error(code: str) -> type[SuperlearnerError]:
    """Return an error class with this code; the original class may exist only in the other process."""
    return type("ErrorElsewhere", (SuperlearnerError,), {"code": code})


async def answer(operation: Operation, cluster: AwaitedCluster, body: bytes) -> bytes:
    """Run an operation of this process for another process, which has checked the caller's access.

    >>> answer(operation, cluster, b'{"name": "ann"}')            # doctest: +SKIP
    b'{"result":{"text":"Good day, ann!"}}'
    """
    try:
        params = validated(operation, pydantic_core.from_json(body), strict=True)
        result = await execute_validated(operation, cluster, params)
        return b'{"result":' + (b"null" if result is None else to_json(result)) + b"}"
    except Exception as error:
        known = known_error(error, operation.name, operation.errors)
        failure = to_failure(known).model_dump(mode="json")
        return json.dumps({"failure": failure, "status": status_of(known, operation.errors)}).encode()


# -- All operations --------------------------------------------------------------------------------------


class OperationTable:
    """The operations available in one cluster: those of this process, and those of others, loaded by `learn`.

    Parameters
    ----------
    own
        The operations of this process. They hide those of other processes with the same name or route.
    """

    def __init__(self, own: Registry) -> None:
        self.own = own
        self._mark: str | None = None
        self._offered: tuple[Operation, ...] = ()
        self._both: tuple[Hashable, Registry] | None = None

    async def learn(self, cluster: AwaitedCluster) -> None:
        """Load the operations of other processes from a cluster; raise `ClusterSilent` after `OFFERS_TIMEOUT`."""
        try:
            async with asyncio.timeout(OFFERS_TIMEOUT):
                found = await cluster.offers.listed(self._mark)
        except TimeoutError:
            raise ClusterSilent(
                f"The cluster did not list the operations of other processes within {OFFERS_TIMEOUT:g} s."
            ) from None
        if found is not None:
            self._offered = tuple(_readable(found[1]))
            self._mark = found[0]

    def forget(self) -> None:
        """Remove all operations of other processes."""
        self._mark = None
        self._offered = ()

    @property
    def version(self) -> Hashable:
        """A value that changes with every change of the table."""
        return self.own.version, self._mark

    @property
    def all(self) -> Registry:
        """All operations of all processes."""
        if self._both is None or self._both[0] != self.version:
            both = Registry()
            for operation in self.own:
                both.add(operation)
            for operation in self._offered:
                if operation.name not in both and both.in_place_of(operation) is None:
                    both.add(operation)
            self._both = self.version, both
        return self._both[1]


def _readable(offers: list[Offer]) -> Iterator[Operation]:
    for offer in offers:
        try:
            yield remote_operation(offer)
        except ValueError, TypeError, KeyError:
            logger.exception("superlearner: the declaration of %s cannot be read; it is skipped", offer.name)
