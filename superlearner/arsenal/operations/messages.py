"""Messages and states: send messages to processes, call actors, read and replace states, as JSON."""

from typing import Annotated, Any, Literal

from superlearner.arsenal.access import caller_access, sees_attributes
from superlearner.arsenal.audit import Hidden
from superlearner.arsenal.json_values import AS_JSON, SPELLING, from_json_value
from superlearner.arsenal.operation import DURATION, AwaitedCluster, Field, Params, Result, operation
from superlearner.arsenal.results.process_rows import PROCESS, PROCESS_ERRORS, OneProcess
from superlearner.arsenal.results.rows import SANDBOX, OneSandbox
from superlearner.errors import (
    CallTimeout,
    InvalidSpec,
    MessageTooLarge,
    MethodRaised,
    NotDurable,
    NotSerializable,
    ReplyEvicted,
    RequestExpired,
    RequestIdTaken,
    SuperlearnerError,
    Unsupported,
    did_you_mean,
)
from superlearner.sandbox.host.reports.json_values import JsonValue, to_json_value

#: Errors that any transfer of a user value may raise.
VALUE_ERRORS = (*PROCESS_ERRORS, NotSerializable, MessageTooLarge)
#: The further errors of a method's call.
CALL_ERRORS = (MethodRaised, NotDurable, RequestIdTaken, RequestExpired, ReplyEvicted)

# -- Messages ---------------------------------------------------------------------------------------


class Message(OneProcess):
    """A message to a process."""

    message: Annotated[Any, Hidden()] = Field(description=SPELLING)
    form: Literal["call", "cast", "send"] = Field(
        "call",
        description="call: for handle_call, returns the reply; cast: for handle_cast; send: for handle_info.",
    )
    timeout: Annotated[float, DURATION] = Field(
        5.0, ge=0.01, le=60, description="Timeout of a call in seconds."
    )
    request_id: str | None = Field(
        None,
        min_length=1,
        max_length=200,
        description="For a call: a unique id that you choose. The request then takes effect once, however often it is "
        "sent, and is retried if its node is lost.",
    )
    plain: bool = Field(
        False, description='Whether to send the message unconverted, so that {"tuple": [...]} is an object.'
    )


class Sent(Result):
    """The result of a message."""

    form: str
    reply: Any = Field(description=f"The reply to a call. {AS_JSON} Null for other forms.")
    in_words: list[str] = Field(
        description="Paths in the reply that were converted to strings, such as $.log[0]; $ is the whole reply."
    )


@operation("POST", f"{PROCESS}/messages", access="operate", timeout=90.0, errors=VALUE_ERRORS)
async def send_message(cluster: AwaitedCluster, params: Message) -> Sent:
    """Send a message to a process: a call, which returns its reply, a cast, or a plain message.

    For a cast or a plain message, the process must exist (else `no_process`), but only a call confirms that the message
    was handled.
    """
    sandbox = cluster.sandbox(params.id)
    message = params.message if params.plain else from_json_value(params.message)
    if params.form == "call":
        reply = await sandbox.call(params.process, message, params.timeout, request_id=params.request_id)
        converted = to_json_value(reply)
        return Sent(form=params.form, reply=converted.value, in_words=converted.in_words)
    await sandbox.process(params.process)
    if params.form == "cast":
        await sandbox.cast(params.process, message)
    else:
        await sandbox.send(params.process, message)
    return Sent(form=params.form, reply=None, in_words=[])


class Call(Params):
    """A call of a method."""

    method: str = Field(description="The name of a public method.", min_length=1, max_length=200)
    args: Annotated[list[Any], Hidden()] = Field(
        default_factory=list, description=f"Its positional arguments. {SPELLING}"
    )
    kwargs: Annotated[dict[str, Any], Hidden()] = Field(
        default_factory=dict, description="Its keyword arguments, with values like those of `args`."
    )
    timeout: Annotated[float, DURATION] = Field(5.0, ge=0.01, le=60, description="Timeout in seconds.")
    request_id: str | None = Field(
        None,
        min_length=1,
        max_length=200,
        description="A unique id that you choose. The call then takes effect once, however often it is sent, and is "
        "retried if its node is lost.",
    )


class MethodCall(Call, OneSandbox):
    """A call of an actor's method."""


class Returned(Result):
    """The result of a method."""

    reply: Any = Field(description=AS_JSON)
    in_words: list[str] = Field(
        description="Paths in the reply that have no JSON form, such as $.log[0]; $ is the whole reply."
    )


@operation(
    "POST",
    f"{SANDBOX}/calls",
    access="operate",
    timeout=90.0,
    errors={
        **dict.fromkeys([*VALUE_ERRORS, *CALL_ERRORS]),
        InvalidSpec: 409,  # the sandbox may not be an actor
    },
)
async def call_actor(cluster: AwaitedCluster, params: MethodCall) -> Returned:
    """Call a public method of an actor, and return its result.

    If the method raises an exception, the error is `method_raised`, and the actor keeps running. `in_words` lists the
    parts of the reply that have no JSON form, and so appear as text.
    """
    return await make_call(cluster.sandbox(params.id), params)


async def make_call(receiver: Any, params: Call, **options: Any) -> Returned:
    """Call a method through the handle of a sandbox or an entity."""
    try:
        reply = await receiver.call_method(
            params.method,
            from_json_value(params.args),
            {name: from_json_value(value) for name, value in params.kwargs.items()},
            timeout=params.timeout,
            request_id=params.request_id,
            **options,
        )
    except MethodRaised as error:
        if isinstance(error.__cause__, AttributeError) and repr(params.method) in str(error.__cause__):
            error.advice = await _advice_if_missing(receiver, params.method) or error.advice
        raise
    converted = to_json_value(reply, attributes=True)
    return Returned(reply=converted.value, in_words=converted.in_words)


async def _advice_if_missing(receiver: Any, method: str) -> str:
    """Say what to do if the receiver has no such method; one that exists may raise the same `AttributeError`."""
    try:
        names = [known.name for known in (await receiver.inspect()).methods]
    except SuperlearnerError:
        return ""
    if method in names:
        return ""
    return f"There is no such method, so none ran. {did_you_mean(method, names) or 'Check its name.'}"


# -- States -----------------------------------------------------------------------------------------


class State(Result):
    """The state of a process, between two messages."""

    value: Any = Field(description=AS_JSON)
    in_words: list[str] = Field(
        description="Paths that have no JSON form, such as $.log[0]; if empty, the value can be sent back."
    )


@operation("GET", f"{PROCESS}/state", access="read", timeout=30.0, errors=[*VALUE_ERRORS, Unsupported])
async def get_process_state(cluster: AwaitedCluster, params: OneProcess) -> State:
    """Return a process's state, even while it is suspended.

    With `operate` access, an object such as an actor appears as the attributes that its `__getstate__` keeps; with
    `read` access, as the name of its class. If an actor is stuck or too large, or a `__getstate__` fails, `operate`
    gets a summary of each attribute. The state of a shard is all its entities by key; `get_entity` returns one.
    """
    sandbox = cluster.sandbox(params.id)
    attributes = sees_attributes(caller_access.get())
    try:
        return _state(await sandbox._json_state(params.process, attributes=attributes))  # noqa: SLF001
    except CallTimeout, MessageTooLarge, NotSerializable:
        if not attributes:
            raise
        inspection = await sandbox.inspect(params.process)
        if inspection.kind != "actor":
            raise
        return State(value={row.key: row.text for row in inspection.state}, in_words=["$"])


def _state(converted: JsonValue) -> State:
    return State(value=converted.value, in_words=converted.in_words)


class NewState(OneProcess):
    """A new state for a process."""

    value: Annotated[Any, Hidden()] = Field(description=SPELLING)
    plain: bool = Field(
        False, description='Whether to use the value unconverted, so that {"tuple": [...]} is an object.'
    )


@operation("PUT", f"{PROCESS}/state", access="operate", timeout=30.0, errors=[*VALUE_ERRORS, Unsupported])
async def replace_process_state(cluster: AwaitedCluster, params: NewState) -> State:
    """Replace the state of a process between two messages, and return the new one; the old state is lost."""
    value = params.value if params.plain else from_json_value(params.value)
    return _state(to_json_value(await cluster.sandbox(params.id).replace_state(params.process, value)))
