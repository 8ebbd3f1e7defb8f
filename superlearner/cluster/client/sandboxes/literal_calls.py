"""Calls whose arguments a person has typed, as in the dashboard. The text is parsed as literals, and never run."""

import ast
from collections.abc import Callable
from functools import partial
from typing import Any

from superlearner._util.immutable import immutable
from superlearner._util.value_parts import shortened
from superlearner.errors import CallTimeout, InvalidSpec, MethodRaised, SuperlearnerError
from superlearner.otp.messages import safe_repr

#: Maximum characters of the arguments, and of the text for a reply.
MAX_INPUT = 10_000
MAX_REPLY = 2000
#: Seconds to wait for a reply. The person watches the call run, and has no field for a timeout.
REPLY_TIMEOUT = 600.0
_IF_LATE = "The call may still take effect: check the state before you send it again."
_ADVICE = 'Write Python literals, such as "pear", 2, None or {"size": [1, 2]}; a string needs quotes.'


@immutable
class Sent:
    """The result of a call."""

    ok: bool
    #: The reply or the error.
    text: str
    seconds: float
    #: The same call as a line of Python.
    python: str
    #: ``ok``, or the code of the error.
    outcome: str


def send(
    sandbox: Any,
    text: str,
    *,
    process: str | None = None,
    method: str | None = None,
    entity: Any = None,
    create: bool = False,
) -> Sent:
    """Call an actor's `method` with the arguments in `text`, or else a `process` with the message in `text`.

    `sandbox` is a blocking `Sandbox`; for a shard, `entity` is the `EntityHandle` to call, which must exist
    unless the call may `create` it. Raises `InvalidSpec` if the text is not valid; other errors are in the result.
    """
    args, kwargs = parse_arguments(text)
    written = ast.unparse(_as_call(text)).removeprefix("f")  # with its parentheses
    call: Callable[[], Any]
    if entity is not None:
        call = partial(entity.call_method, method, args, kwargs, create=create, timeout=REPLY_TIMEOUT)
        python = f"cluster.actors({entity.shard.collection!r})[{entity.key!r}].{method}{written}.result()"
    elif method:
        call = partial(sandbox.call_method, method, args, kwargs, timeout=REPLY_TIMEOUT)
        python = f"cluster.actor({sandbox.id!r}).{method}{written}.result()"
    elif len(args) == 1 and not kwargs:
        call = partial(sandbox._call_privately, process, args[0], REPLY_TIMEOUT)  # noqa: SLF001
        python = f"cluster.sandbox({sandbox.id!r}).call({process!r}, {written.removeprefix('(')}"
    else:
        raise InvalidSpec('A message is one value, such as "buy" or ("add", 5); nothing was sent.')

    clock = sandbox.cluster.time
    began = clock()
    try:
        reply = call()
    except SuperlearnerError as error:
        seconds = clock() - began
        advice = _IF_LATE if isinstance(error, CallTimeout) else error.next_step()
        shown = error.reason if isinstance(error, MethodRaised) else f"{error.what()} {advice}"
        return Sent(
            ok=False, text=shortened(shown, MAX_REPLY), seconds=seconds, python=python, outcome=error.code
        )
    seconds = clock() - began
    return Sent(
        ok=True, text=shortened(safe_repr(reply), MAX_REPLY), seconds=seconds, python=python, outcome="ok"
    )


def parse_arguments(text: str) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """Return the positional and keyword arguments that would be written between a call's parentheses.

    >>> parse_arguments('"pear", n=2')
    (('pear',), {'n': 2})
    """
    call = _as_call(text)
    kwargs = {}
    for keyword in call.keywords:
        if keyword.arg is None or keyword.arg in kwargs:
            raise InvalidSpec("Each keyword argument needs a name of its own, as in n=2; nothing was sent.")
        kwargs[keyword.arg] = _literal(keyword.value)
    return tuple(map(_literal, call.args)), kwargs


def _as_call(text: str) -> ast.Call:
    if len(text) > MAX_INPUT:
        raise InvalidSpec(
            f"The input exceeds {MAX_INPUT:,} characters; nothing was sent. Send it from Python."
        )
    try:
        call = ast.parse(f"f({text}\n)", mode="eval").body
        ast.unparse(call)  # refuses an integer that is too long to print
    except SyntaxError, ValueError, RecursionError, MemoryError:
        call = None
    # The text may close the parenthesis itself, as in ``1)(2``.
    if not (isinstance(call, ast.Call) and isinstance(call.func, ast.Name)):
        raise InvalidSpec(f"The input is not valid Python; nothing was sent. {_ADVICE}")
    return call


def _literal(node: ast.expr) -> Any:
    try:
        return ast.literal_eval(node)
    except ValueError, TypeError, OverflowError, RecursionError:
        raise InvalidSpec(f"The input is not a literal; nothing was sent. {_ADVICE}") from None
