"""The declaration of operations, from which all interfaces are made.

>>> class Greet(Params):
...     name: str = Field(description="Whom to greet.")
>>> class Greeting(Result):
...     text: str
>>> @operation("GET", "/greetings/{name}", access="read", timeout=1.0)
... async def greet(cluster: AwaitedCluster, params: Greet) -> Greeting:
...     '''Say good day.'''
...     return Greeting(text=f"Good day, {params.name}!")
>>> greet.name, greet.summary, greet.idempotent
('greet', 'Say good day.', True)
"""

import inspect
import re
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Literal, NoReturn, get_args, get_type_hints

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, PydanticUserError, ValidationInfo

from superlearner._util.durations import Duration, as_seconds, is_wait
from superlearner._util.signatures import signature_of
from superlearner.arsenal.access import LEVELS, Access
from superlearner.arsenal.error_responses import STATUSES, status_of
from superlearner.arsenal.errors import InvalidOperation
from superlearner.arsenal.routes import InvalidPath, Route
from superlearner.errors import SuperlearnerError

Method = Literal["GET", "POST", "PUT", "PATCH", "DELETE"]
METHODS: tuple[str, ...] = get_args(Method)
#: The cluster passed to operations: a `Manager` with ``asynchronous=True``; untyped, as managers import this package.
AwaitedCluster = Any
Execute = Callable[[Any, Any], Awaitable[Any]]
_Refusal = Callable[[str], NoReturn]
#: Methods that are idempotent by the HTTP standard.
_IDEMPOTENT_METHODS = frozenset({"GET", "PUT", "DELETE"})
#: Names used by the interfaces themselves; no parameter may have them.
RESERVED = frozenset({"confirm", "self", "help", "list", "json", "url", "token_file"})
_NAME = re.compile(r"[a-z][a-z0-9_]*")
#: Maximum timeout in seconds.
MAX_TIMEOUT = 600.0


def _read_duration(value: Any, info: ValidationInfo) -> Any:
    return as_seconds(value) if info.mode == "python" else value


#: Marks a parameter in seconds, which takes any duration from Python. In JSON it is a number, as its schema says.
DURATION = BeforeValidator(_read_duration)


class Params(BaseModel):
    """The parameters of an operation; unknown ones are refused."""

    model_config = ConfigDict(extra="forbid", frozen=True)


class Result(BaseModel):
    """The result of an operation. Its fields may be frozen dataclasses, such as those in `core.info`."""

    # Responses contain every field, so the schema also requires those with a default.
    model_config = ConfigDict(extra="forbid", frozen=True, json_schema_serialization_defaults_required=True)


@dataclass(frozen=True, slots=True, eq=False)
class Operation:
    """One declared operation; created by `operation`, which documents the fields."""

    name: str
    method: Method
    route: Route
    summary: str
    #: The rest of the docstring.
    description: str
    params: type[BaseModel]
    #: A model; None if there is no result.
    result: type[BaseModel] | None
    access: Access
    idempotent: bool
    dangerous: bool
    timeout: float
    errors: Mapping[type[SuperlearnerError], int]
    #: The path of the created object; its parameters are fields of the result.
    creates: Route | None
    #: The name of the module that declares it, used as a heading in the reference.
    group: str
    execute: Execute = field(repr=False)

    def __repr__(self) -> str:
        return f"<Operation {self.name}: {self.method} {self.route.path}>"

    @property
    def place(self) -> str:
        """The method and the route without parameter names; unique among all operations."""
        return f"{self.method} /{'/'.join(self.route.shape)}"

    @property
    def reads(self) -> bool:
        """Whether it changes nothing."""
        return self.access == "read" or self.method == "GET"

    @property
    def status(self) -> int:
        """The HTTP status in case of success."""
        if self.creates is not None:
            return 201
        return 204 if self.result is None else 200

    @property
    def in_path(self) -> tuple[str, ...]:
        """The names of the parameters in the path."""
        return self.route.parameters

    @property
    def beside_path(self) -> tuple[str, ...]:
        """The names of all other parameters."""
        return tuple(name for name in self.params.model_fields if name not in self.in_path)

    @property
    def takes_body(self) -> bool:
        """Whether the other parameters are sent as a JSON body; otherwise in the query."""
        return self.method in {"POST", "PUT", "PATCH"}


def operation(
    method: Method,
    path: str,
    *,
    access: Access,
    timeout: Duration,
    idempotent: bool | None = None,
    dangerous: bool = False,
    errors: Mapping[type[SuperlearnerError], int | None] | Iterable[type[SuperlearnerError]] = (),
    creates: str | None = None,
    name: str | None = None,
) -> Callable[[Execute], Operation]:
    """Declare an operation: ``@operation(...)`` on ``async def name(cluster, params: Model) -> Model``.

    The function gets an asynchronous cluster, and its parameters as a validated model. Its annotations determine the
    models. The first line of its docstring is the summary, the rest the description.

    Parameters
    ----------
    method
        The HTTP method. For GET, the access must be ``"read"``.
    path
        The path below ``/api/v1``, with ``{parameters}`` that are fields of the model. The model's other fields are
        sent in the query for GET and DELETE, otherwise in the JSON body.
    access
        ``"read"`` (changes nothing), ``"operate"`` (changes sandboxes and processes) or ``"admin"`` (everything).
    timeout
        Maximum duration in seconds.
    idempotent
        Whether repeating it has no further effect; by default, as HTTP defines it for the method.
    dangerous
        Whether it cannot be undone, so that callers must confirm it.
    errors
        The superlearner errors that it may raise, with their HTTP statuses; None: the default status.
    creates
        The path of the created object, with fields of the result as parameters; the response is 201 with Location.
    name
        The operation's name; by default, the function's name.

    Raises
    ------
    InvalidOperation
        The declaration is invalid; the message says why.
    """

    def declare(execute: Execute) -> Operation:
        called = name or str(getattr(execute, "__name__", ""))
        refuse: _Refusal = partial(_refuse, called)
        if not _NAME.fullmatch(called):
            refuse(f"{called!r} is not a valid name: use lowercase letters, digits and _")
        if method not in METHODS:
            refuse(f"method={method!r} must be one of {', '.join(METHODS)}")
        if access not in LEVELS:
            refuse(f"access={access!r} must be one of {', '.join(LEVELS)}")
        seconds = as_seconds(timeout)
        if not is_wait(seconds) or not 0 < seconds <= MAX_TIMEOUT:
            refuse(f"timeout={timeout!r} must be above 0 and at most {MAX_TIMEOUT:g} seconds")
        again = method in _IDEMPOTENT_METHODS if idempotent is None else idempotent
        if method in _IDEMPOTENT_METHODS and not again:
            refuse(f"clients may retry {method}, so it must be idempotent: use POST")
        if method == "GET" and (access != "read" or dangerous):
            refuse("GET changes nothing, so its access is read and it is not dangerous: use POST or DELETE")
        if access == "read" and dangerous:
            refuse("a read-only operation cannot be dangerous: declare the access that it needs")
        params, result = _models(execute, refuse)
        summary, _, description = (inspect.getdoc(execute) or "").partition("\n")
        if not summary.strip():
            refuse("it has no docstring; the first line of the docstring is the operation's summary")
        route = _route(path, "path", params, refuse)
        made = None
        if creates is not None:
            if result is None:
                refuse("creates= needs a result whose fields fill the path")
            made = _route(creates, "creates", result, refuse)
        return Operation(
            name=called,
            method=method,
            route=route,
            summary=summary.strip(),
            description=description.strip(),
            params=params,
            result=result,
            access=access,
            idempotent=again,
            dangerous=dangerous,
            timeout=float(seconds),
            errors=_errors(errors, refuse),
            creates=made,
            group=_group(execute),
            execute=execute,
        )

    return declare


def _refuse(name: str, why: str) -> NoReturn:
    raise InvalidOperation(f"The operation {name!r} was refused: {why}.")


def _group(execute: Any) -> str:
    """Return the name of the module that declares an operation; "other" for a notebook or a script."""
    name = str(getattr(execute, "__module__", "")).rpartition(".")[2].strip("_")
    return name if name not in {"", "main"} else "other"


def _models(execute: Any, refuse: _Refusal) -> tuple[type[BaseModel], type[BaseModel] | None]:
    """Return the models of the parameters and the result, according to the function's annotations."""
    if not inspect.iscoroutinefunction(execute):
        refuse("it is not a coroutine function: write `async def`")
    arguments = list(signature_of(execute).parameters)
    if len(arguments) != 2:
        refuse(f"it takes ({', '.join(arguments)}): write (cluster, params: YourParams)")
    try:
        hints = get_type_hints(execute, include_extras=True)
    except NameError as error:
        refuse(f"its annotations use names that are not defined at module level ({error})")
    params = hints.get(arguments[1])
    result = hints.get("return", ...)
    if not (isinstance(params, type) and issubclass(params, BaseModel)):
        refuse(f"its parameter {arguments[1]!r} has no model: annotate it with a subclass of Params")
    if params.model_config.get("extra") != "forbid":
        refuse(
            f"{params.__name__} would accept any field: derive it from Params, which rejects unknown fields"
        )
    for name, given in params.model_fields.items():
        if given.alias or given.validation_alias or given.serialization_alias:
            refuse(f"the parameter {name!r} has an alias: give it the name that requests use instead")
    if taken := RESERVED & set(params.model_fields):
        refuse(f"the parameter name {min(taken)!r} is reserved: choose another name")
    if result in {None, type(None)}:
        return params, None
    if not (isinstance(result, type) and issubclass(result, BaseModel)):
        refuse("it has no valid return annotation: use a subclass of Result, or None")
    for model in (params, result):
        try:
            model.model_json_schema(mode="validation" if model is params else "serialization")
        except (PydanticUserError, ValueError) as error:
            refuse(f"{model.__name__} cannot be written as JSON ({str(error).splitlines()[0]})")
    return params, result


def _route(path: str, option: str, model: type[BaseModel], refuse: _Refusal) -> Route:
    """Parse a path; its parameters must be required fields of `model`."""
    try:
        route = Route.parse(path)
    except InvalidPath as error:
        refuse(f"{option}={path!r} is not a valid path: {error}")
    for parameter in route.parameters:
        if parameter not in model.model_fields:
            refuse(f"{{{parameter}}} in {path!r} is not a field of {model.__name__}")
        if option == "path" and not model.model_fields[parameter].is_required():
            refuse(f"{{{parameter}}} is in the path, so it cannot have a default")
    return route


def _errors(
    errors: Mapping[type[SuperlearnerError], int | None] | Iterable[type[SuperlearnerError]],
    refuse: _Refusal,
) -> dict[type[SuperlearnerError], int]:
    own: dict[type[SuperlearnerError], int | None]
    own = dict(errors) if isinstance(errors, Mapping) else dict.fromkeys(errors)
    found = {}
    for error, status in own.items():
        if not (isinstance(error, type) and issubclass(error, SuperlearnerError)):
            refuse(f"{error!r} in errors= is not a superlearner error")
        found[error] = status_of(error) if status is None else status
        if found[error] not in STATUSES:
            refuse(
                f"{error.__name__} has the status {found[error]}: use one of {', '.join(map(str, STATUSES))}"
            )
    return found


__all__ = ["Access", "AwaitedCluster", "Field", "Method", "Operation", "Params", "Result", "operation"]
