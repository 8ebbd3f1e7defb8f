"""Names the fields of a message as the code that receives it does.

A name counts only if the code binds it to that position: equal values alone prove nothing. So the message is followed
through the receiver's syntax tree, along the lines that run: unpacking assignments, ``match`` patterns, and calls.
"""

import ast
import dataclasses
import inspect
import linecache
from collections.abc import Hashable, Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import islice
from types import CodeType, FrameType
from typing import Any

from superlearner.testing.network.simulation.variables import text_of

#: What a variable holds: the field at one position of the message, or a sequence of its fields.
Origin = int | tuple[int, ...]
#: The names of a message's fields, by position.
Names = Mapping[int, str]
#: The most fields of a message in a trace.
_MAX_FIELDS = 30


def fields_of_message(value: Any, names: Names) -> dict[Any, Any]:
    """Return the fields of a message by name, or else by position. A tuple's leading string is its tag, not a field.

    >>> fields_of_message(("vote", 3, "beta"), {1: "term"})
    {'term': 3, 2: 'beta'}
    """
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name, None) for field in dataclasses.fields(value)}
    if isinstance(value, tuple) and hasattr(value, "_fields"):
        return dict(zip(value._fields, value, strict=True))
    if isinstance(value, dict):
        return dict(value)
    if not is_positional(value):
        return {}

    fields: dict[Any, Any] = {}
    for position, part in enumerate(value):
        if position > 0 or not isinstance(part, str):
            name = names.get(position, position)
            fields[position if name in fields else name] = part
    return fields


def field_texts(value: Any, names: Names) -> tuple[tuple[str, str], ...]:
    """Return the fields of a message as a trace holds them.

    >>> field_texts(("vote", 3, "beta"), {1: "term"})
    (('term', '3'), ('2', "'beta'"))
    """
    fields = islice(fields_of_message(value, names).items(), _MAX_FIELDS)
    return tuple((str(name), text_of(part)) for name, part in fields)


def is_positional(value: Any) -> bool:
    """Return whether a message has fields without names of their own."""
    return type(value) in (tuple, list)


def shape_of(value: Any) -> Hashable | None:
    """Return what messages with the same fields have in common: their tag and length. None without a tag."""
    if is_positional(value) and value and isinstance(value[0], str):
        return value[0], len(value)
    return None


def parameters_of(code: CodeType) -> tuple[str, ...]:
    """Return the names of all parameters of a function."""
    variadic = sum(1 for flag in (inspect.CO_VARARGS, inspect.CO_VARKEYWORDS) if code.co_flags & flag)
    return code.co_varnames[: code.co_argcount + code.co_kwonlyargcount + variadic]


class FieldNames:
    """Follows one delivered message through the functions that run."""

    def __init__(self, message: Sequence[Any]) -> None:
        self._message = message
        self._fields = list(message)
        #: The names so far. A parameter's name replaces that of the variable that was passed for it.
        self.names: dict[int, str] = {}
        #: For each frame: what its variables hold, and the bindings that its last line may have made.
        self._origins: dict[FrameType, dict[str, Origin]] = {}
        self._expected: dict[FrameType, dict[str, Origin]] = {}
        #: The most fields that the parameters of one handler have named.
        self._most_named = 0

    def called(self, frame: FrameType) -> None:
        """Note which parameters of a function have received fields."""
        caller = frame.f_back
        if caller is None or caller not in self._origins:
            return
        bindings = [
            dict(self._bind_arguments(call, frame, caller))
            for call in _statements(caller).calls.get(caller.f_lineno, ())
            if _is_running(call, caller)
        ]
        bindings = [one for one in bindings if one and self._hold(one, frame)]
        if len(bindings) != 1:
            return
        self._origins[frame] = bindings[0]
        named = {origin: name for name, origin in bindings[0].items() if isinstance(origin, int)}
        # The handler of this kind of message takes all the remaining fields; a helper takes only some.
        is_handler = len(self._fields) - 1 in named and len(named) > self._most_named
        if is_handler:
            self._most_named = len(named)
        for position, name in named.items():
            self._name(position, name, replace=is_handler)

    def reached(self, frame: FrameType) -> None:
        """Note the bindings that the previous line has made, and those that the next one may make."""
        origins = self._origins.setdefault(frame, {})
        statements = _statements(frame)
        line = frame.f_lineno
        made = self._expected.pop(frame, {})
        if line in statements.cases:  # the pattern has matched, since its body begins
            subject, pattern = statements.cases[line]
            made |= self._bind(pattern, self._origin(subject, frame))
        if self._hold(made, frame):
            origins |= made
            for name, origin in made.items():
                if isinstance(origin, int):
                    self._name(origin, name, replace=False)

        if (assignment := statements.assignments.get(line)) is not None:
            assigned = self._origin(assignment.value, frame)
            self._expected[frame] = dict(self._bind(assignment.targets[0], assigned))

    def _name(self, position: int, name: str, *, replace: bool) -> None:
        if name.strip("_") and (replace or position not in self.names):
            self.names[position] = name

    def _origin(self, expression: ast.expr, frame: FrameType) -> Origin | None:
        """Return which part of the message an expression is; None if that is unknown."""
        match expression:
            case ast.Name(name):
                if frame.f_locals.get(name) is self._message:
                    return tuple(range(len(self._fields)))
                origin = self._origins[frame].get(name)
                return origin if origin is not None and self._hold({name: origin}, frame) else None
            case ast.Subscript(value, index):
                whole = self._origin(value, frame)
                try:
                    return whole[_constant_index(index)] if isinstance(whole, tuple) else None
                except ValueError, TypeError, IndexError:
                    return None
        return None

    def _hold(self, bindings: Mapping[str, Origin], frame: FrameType) -> bool:
        """Return whether the variables really hold these fields."""
        values = frame.f_locals
        for name, origin in bindings.items():
            if name not in values:
                return False
            held = [values[name]] if isinstance(origin, int) else values[name]
            positions = [origin] if isinstance(origin, int) else origin
            if not is_positional(held) or len(held) != len(positions):
                return False
            if any(one is not self._fields[at] for one, at in zip(held, positions, strict=True)):
                return False
        return True

    def _bind(self, target: ast.AST, origin: Origin | None) -> Iterator[tuple[str, Origin]]:
        """Yield the variables that an assignment's target or a pattern binds."""
        if origin is None:
            return
        match target:
            case ast.Name(name) | ast.MatchAs(_, str(name)) | ast.MatchStar(str(name)):
                yield name, origin
            case ast.Starred(inner):
                yield from self._bind(inner, origin)
            case ast.Tuple(parts) | ast.List(parts) | ast.MatchSequence(parts) if isinstance(origin, tuple):
                for part, share in _shares(parts, origin):
                    yield from self._bind(part, share)

    def _bind_arguments(
        self, call: ast.Call, frame: FrameType, caller: FrameType
    ) -> Iterator[tuple[str, Origin]]:
        """Yield the parameters to which a call passes fields."""
        passed: list[Origin | None] = []
        for argument in call.args:
            if not isinstance(argument, ast.Starred):
                passed.append(self._origin(argument, caller))
            elif isinstance(spread := self._origin(argument.value, caller), tuple):
                passed += spread
            else:
                return

        code = frame.f_code
        parameters = code.co_varnames[: code.co_argcount]
        if parameters[:1] in (("self",), ("cls",)):
            parameters = parameters[1:]
        for name, origin in zip(parameters, passed, strict=False):
            if origin is not None:
                yield name, origin
        surplus = passed[len(parameters) :]
        positions = tuple(one for one in surplus if isinstance(one, int))
        if code.co_flags & inspect.CO_VARARGS and surplus and len(positions) == len(surplus):
            yield code.co_varnames[code.co_argcount + code.co_kwonlyargcount], positions
        for keyword in call.keywords:
            if keyword.arg and (origin := self._origin(keyword.value, caller)) is not None:
                yield keyword.arg, origin


def _is_running(call: ast.Call, caller: FrameType) -> bool:
    """Return whether this is the call that a frame is executing; its line may have several."""
    position = _positions(caller.f_code)[caller.f_lasti // 2]  # an instruction has two bytes
    return position in ((call.end_lineno, call.end_col_offset), (call.end_lineno, None))


@lru_cache(maxsize=256)
def _positions(code: CodeType) -> list[tuple[int | None, int | None]]:
    """Return the line and column at which the source of each instruction ends."""
    return [(end_line, end_column) for _, end_line, _, end_column in code.co_positions()]


def _constant_index(index: ast.expr) -> Any:
    """Return a literal index or slice; raise `ValueError` for anything else."""
    if isinstance(index, ast.Slice):
        bounds = (index.lower, index.upper, index.step)
        return slice(*(bound and ast.literal_eval(bound) for bound in bounds))
    return ast.literal_eval(index)


def _shares(parts: Sequence[ast.AST], positions: tuple[int, ...]) -> Iterator[tuple[ast.AST, Origin]]:
    """Divide fields among the parts of a target, one of which may be starred."""
    stars = [index for index, part in enumerate(parts) if isinstance(part, ast.Starred | ast.MatchStar)]
    if not stars:
        if len(parts) == len(positions):
            yield from zip(parts, positions, strict=True)
    elif len(positions) >= len(parts) - 1:
        [star] = stars
        end = len(positions) - len(parts[star + 1 :])
        yield from zip(parts, [*positions[:star], positions[star:end], *positions[end:]], strict=True)


class _Statements:
    """The statements of a file that can bind fields, by line."""

    def __init__(self, source: str) -> None:
        self.assignments: dict[int, ast.Assign] = {}
        #: By the first line of a ``case``'s body: the subject and the pattern.
        self.cases: dict[int, tuple[ast.expr, ast.pattern]] = {}
        self.calls: dict[int, list[ast.Call]] = {}
        try:
            tree = ast.parse(source)
        except SyntaxError, ValueError:
            return
        for node in ast.walk(tree):
            match node:
                case ast.Assign():
                    self.assignments[node.lineno] = node
                case ast.Match(subject, cases):
                    for case in cases:
                        self.cases[case.body[0].lineno] = subject, case.pattern
                case ast.Call():
                    for line in range(node.lineno, (node.end_lineno or node.lineno) + 1):
                        self.calls.setdefault(line, []).append(node)


def _statements(frame: FrameType) -> _Statements:
    return _statements_around(frame.f_code, frame.f_code.co_filename)


@lru_cache(maxsize=512)
def _statements_around(_code: CodeType, file: str) -> _Statements:
    """Return the statements of a function's file. A file's name may be reused, so the function is part of the key."""
    return _parsed("".join(linecache.getlines(file)))


_parsed = lru_cache(maxsize=32)(_Statements)
