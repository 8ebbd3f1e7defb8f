"""Finds a missing ``await`` in the learner's code."""

import ast
import asyncio
import inspect
import re
import warnings
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from typing import Any

from superlearner import otp
from superlearner.otp.lowlevel import Finding
from superlearner.teaching.grading.solution_source import Definition

NOT_AWAITED = "A call in your code never ran, because it is missing an await."
_NOT_RESULTS = "as_completed yields awaitables, not results, and this loop is missing an await for each one."
#: Functions that never run a coroutine that they are given.
_TAKE_VALUES = (
    *(otp.Reply, otp.NoReply, otp.Stop, otp.call, otp.cast, otp.send, otp.reply),
    *(isinstance, len, max, min, print, sorted, str, sum),
)
_NEVER_AWAITED = re.compile(r"coroutine '(?:.*\.)?(\w+)' was never awaited")
#: What Python prints about a forgotten ``await``, with the line that it shows.
_WARNING = re.compile(
    r"^.*RuntimeWarning: coroutine .* was never awaited\n?(?:\S+ s  (?:\S+: )?  .*\n?)?"
    r"|^.*RuntimeWarning: Enable tracemalloc .*\n?",
    re.MULTILINE,
)


def without_warnings(output: str) -> str:
    r"""Remove Python's warnings about a missing ``await``, which the verdict explains better.

    >>> warning = "+1.0 s  shop.py:7: RuntimeWarning: coroutine 'call' was never awaited\n+1.0 s    call(hall)\n"
    >>> without_warnings(f"{warning}+2.0 s  sold")
    '+2.0 s  sold'
    """
    return _WARNING.sub("", output)


@contextmanager
def await_warnings() -> Iterator[list[str]]:
    """Collect Python's warnings about a missing ``await`` in this process, instead of showing them."""
    collected: list[str] = []
    show_other = warnings.showwarning

    def show(message: Any, *details: Any, **options: Any) -> None:
        if not _NEVER_AWAITED.match(str(message)):
            show_other(message, *details, **options)
        elif str(message) not in collected:
            collected.append(str(message))

    with warnings.catch_warnings():
        warnings.filterwarnings("always", _NEVER_AWAITED.pattern, RuntimeWarning)
        warnings.showwarning = show
        yield collected


def missing_awaits(source: Collection[Definition], warned: str = "") -> Iterator[Finding]:
    """Yield the calls that make a coroutine which is neither awaited nor handed to something that may await it.

    The source cannot tell whether a method of another object is ``async``. Python's warnings in `warned` can.

    >>> from superlearner.otp import call
    >>> from superlearner.teaching.grading.solution_source import definitions
    >>> async def forgetful(): return call("hall", "buy")
    >>> async def careful(): return await call("hall", "buy")
    >>> async def patient(): asked = [call("hall", "buy")]; asked.append(call("bar", "buy")); await gather(*asked)
    >>> [found.line for one in (forgetful, careful, patient) for found in missing_awaits(definitions(one))]
    ['async def forgetful(): return call("hall", "buy")']
    """
    names = _NEVER_AWAITED.findall(warned)
    for definition in source:
        for call in definition.calls():
            function = definition.resolve(call.func)
            if function is None:
                is_coroutine = getattr(call.func, "attr", getattr(call.func, "id", "")) in names
            else:
                is_coroutine = function is otp.call or inspect.iscoroutinefunction(function)
            if is_coroutine and not _may_be_awaited(call, definition):
                advice = "" if definition.is_async_at(call) else " Only an async def can await."
                yield definition.finding(NOT_AWAITED + advice, call)
            elif function is asyncio.as_completed and (use := _unawaited_item(call, definition)):
                yield definition.finding(_NOT_RESULTS, use)


def _unawaited_item(call: ast.Call, definition: Definition) -> ast.expr | None:
    """Return where a plain ``for`` over `call` first uses its item, if its coroutine never waits from there on."""
    loop = definition.parents[call]
    if not (isinstance(loop, ast.For) and isinstance(loop.target, ast.Name) and definition.is_async_at(loop)):
        return None
    for node in ast.walk(definition.scope_of(loop)):
        if isinstance(node, ast.Await | ast.Yield) and node.lineno >= loop.lineno:
            return None
    return next((use for use in definition.uses_of(loop.target.id) if use.lineno >= loop.lineno), None)


def _may_be_awaited(value: ast.AST, definition: Definition, *, is_held: bool = False) -> bool:
    """Follow a coroutine, or with `is_held` a container that holds one, to where it is used."""
    parent = definition.parents[value]
    match parent:
        case ast.Return():  # a plain function may leave the await to its caller
            is_callback = definition.node.name == "init" or definition.node.name.startswith("handle_")
            return not is_callback if is_held else not definition.is_async_at(value)
        case ast.Call(func=called):
            function = definition.resolve(called)
            return not any(function is one for one in _TAKE_VALUES)
        case ast.Assign(targets=[ast.Name(id=name)]) | ast.NamedExpr(target=ast.Name(id=name)):
            uses: list[ast.AST] = [*definition.uses_of(name)]
            if isinstance(parent, ast.NamedExpr) and _may_be_awaited(parent, definition, is_held=is_held):
                return True
            # A use that is itself assigned is not followed further, since that could go in a circle.
            if isinstance(value, ast.Name) or is_held:
                return True
            if _is_tested_next(name, parent, definition):
                return False
            return any(_may_be_awaited(use, definition) for use in uses)
        case ast.Dict() | ast.List() | ast.Tuple() | ast.Set():
            return _may_be_awaited(parent, definition, is_held=True)
        case ast.Assign(targets=[ast.Tuple()]) | ast.For() | ast.comprehension() | ast.Subscript():
            return is_held
        case ast.Attribute() | ast.BinOp() | ast.AugAssign():
            return is_held
        case ast.Expr() | ast.Compare() | ast.UnaryOp() | ast.FormattedValue() | ast.If() | ast.While():
            return False
    return not isinstance(parent, ast.Match)


def _is_tested_next(name: str, assignment: ast.AST, definition: Definition) -> bool:
    """Return whether the next statement begins by testing the variable, which makes sense only for a result."""
    block = getattr(definition.parents[assignment], "body", None)
    if not isinstance(block, list) or assignment not in block[:-1]:
        return False
    following = block[block.index(assignment) + 1]
    match getattr(following, "test", getattr(following, "value", None)):
        case ast.Compare(left=ast.Name(id=tested)) | ast.BoolOp(values=[ast.Name(id=tested), *_]):
            return tested == name
    return False
