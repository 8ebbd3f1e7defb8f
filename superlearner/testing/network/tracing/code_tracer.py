"""Records which of the user's functions run during a step, with their lines and values."""

import inspect
import linecache
import sys
from collections.abc import Callable, Collection, Iterable
from functools import lru_cache
from pathlib import PurePath
from textwrap import dedent, shorten
from tokenize import TokenError
from types import CodeType, FrameType
from typing import Any

from superlearner._util.clocks import unix_time
from superlearner._util.cpython_compat.event_loops import running_loop
from superlearner._util.garbage import gc_paused
from superlearner._util.user_code import is_solution_file, is_user_code
from superlearner.core.checking.protocol_trace import TracedCall, TracedSource
from superlearner.otp.messages import safe_repr
from superlearner.testing.network.simulation.variables import listed_text, shown_text
from superlearner.testing.network.tracing.field_names import FieldNames, parameters_of
from superlearner.testing.network.tracing.instructions import (
    inlined_comprehensions,
    is_at_return,
    is_at_yield,
    is_resumed,
    own_lines,
)
from superlearner.testing.virtual.runaway_handlers import NeverEnds

#: The most calls that a step records, in all and of one function.
_MAX_CALLS = 40
_MAX_REPEATS = 5
#: The most calls that are recorded of a whole run.
_MAX_RUN_CALLS = 5000
#: After this many lines of a step, values are no longer recorded, and after `_MAX_LINES` nothing is.
_MAX_LINES_WITH_VALUES = 400
_MAX_LINES = 20_000
#: The same limit for the lines within comprehensions, which are not recorded.
_MAX_SKIPPED_LINES = 200_000
#: The most characters of a value.
_MAX_TEXT = 160
#: A module or a class sets this to stay out of the code view.
_HIDE = "__codeviewhide__"

_Trace = Callable[[FrameType, str, Any], Any]


class StepTracer:
    """Traces one step. The source of each recorded function is added to `sources`."""

    def __init__(
        self,
        sources: dict[str, TracedSource],
        running: Callable[[], str | None],
        states: Iterable[object],
        *,
        is_endless: bool = False,
    ) -> None:
        self.calls: list[TracedCall] = []
        #: How many further calls were not recorded.
        self.omitted = 0
        #: The classes of the objects whose methods have run.
        self.classes: set[type] = set()
        #: How many more lines may be traced.
        self._budget = _MAX_LINES
        self._skipped_lines = 0
        #: Whether the step is known never to end, so that it need not run into its time limit again.
        self._is_endless = is_endless
        self._sources = sources
        #: Returns the member whose code is running, if any.
        self._running = running
        #: The members' states, which the debugger shows elsewhere. They are held so that their ids are not reused.
        self._states = {id(state): state for state in states if _has_identity(state)}
        #: Learns the names of the delivered message's fields.
        self.names: FieldNames | None = None
        self._stack: list[_Activation] = []

    def run[Result](self, function: Callable[..., Result], *arguments: Any) -> Result:
        """Trace a call. A debugger or a coverage tool is suspended, and continues afterwards.

        This is not a context manager, since the other tool would see its frames begin, but not end. The garbage
        collector is paused, since the finalizer of any object would appear to be a call by the running member.
        """
        outer = sys.gettrace()
        with gc_paused():
            sys.settrace(self._on_call)
            try:
                return function(*arguments)
            finally:
                sys.settrace(outer)
                self._states.clear()

    def _on_call(self, frame: FrameType, _event: str, _argument: Any) -> _Trace | None:
        code = frame.f_code
        if not _is_traced(code):
            return None
        member = self._running()
        if member is None:
            return None

        resumed = is_resumed(frame)
        if self.names is not None and not resumed:
            self.names.called(frame)
        cls = type(frame.f_locals.get("self"))
        self.classes.add(cls)
        activation = _Activation(frame, is_shown=_is_shown(code, frame.f_globals, cls))
        if activation.is_shown:
            self._record(activation, member, resumed=resumed)
        self._stack.append(activation)
        return self._on_event

    def _record(self, activation: _Activation, member: str, *, resumed: bool) -> None:
        code = activation.frame.f_code
        key = _add_source(self._sources, code)
        repeats = sum(call.source == key for call in self.calls)
        if len(self.calls) >= _MAX_CALLS or repeats >= _MAX_REPEATS:
            self.omitted += 1
            return

        activation.values = self._values(activation.frame)
        names = activation.values if resumed else parameters_of(code)
        arguments = {name: activation.values[name] for name in names if name in activation.values}
        depth = sum(outer.call is not None for outer in self._stack)
        activation.call = TracedCall(member, code.co_name, key, depth, arguments, resumed=resumed)
        self.calls.append(activation.call)
        if resumed:  # the rest of the line that has waited
            activation.enter_line()

    def _on_event(self, frame: FrameType, event: str, argument: Any) -> _Trace | None:
        if not self._stack or self._stack[-1].frame is not frame:  # resumed after the tracing had ended
            return None
        activation = self._stack[-1]
        if event == "exception":
            activation.note_exception(argument[1])
            return self._on_event
        comprehension = activation.comprehensions.get(frame.f_lasti)
        if event == "line" and comprehension is not None and comprehension.line == activation.line:
            self._skipped_lines += 1
            if self._skipped_lines < _MAX_SKIPPED_LINES:
                return self._on_event
            self._budget = 0

        self._budget -= 1
        if self._budget <= 0:
            if self._is_endless:
                raise NeverEnds(frame.f_code.co_qualname)
            sys.settrace(None)  # the rest runs at full speed, so that it keeps its time limit
            return None
        if self._has_values and self.names is not None and event == "line":
            self.names.reached(frame)
        if activation.call is not None:
            activation.note_values(self._values(frame) if self._has_values else None)
            if event == "line":
                activation.enter_line()
        elif event == "line":
            activation.line = activation.current_line()

        if event == "return":
            self._stack.pop()
            self._finish(activation, argument)
        return self._on_event

    def _finish(self, activation: _Activation, value: Any) -> None:
        """Record how a function was left, also on the line that has called it."""
        call = activation.call
        frame = activation.frame
        if not activation.is_shown:
            return
        # An exception that is thrown into a waiting function leaves it at the same instruction, without a value.
        if is_at_yield(frame) and (value is not None or activation.raised_at != frame.f_lasti):
            if call is not None:
                call.waiting = True
            return

        caller = self._stack[-1] if self._stack else None
        notes = caller.notes() if caller is not None and self._has_values else None
        if call is None and notes is None:
            return
        result = "" if value is None or id(value) in self._states else self._text(value)
        if call is not None:
            call.result = result
        if notes is not None:
            name = f"{frame.f_code.co_name}()"
            notes.pop(name, None)
            if result:
                notes[name] = result

    @property
    def _has_values(self) -> bool:
        return _MAX_LINES - self._budget <= _MAX_LINES_WITH_VALUES

    def _text(self, value: Any) -> str:
        return shown_text(value, _MAX_TEXT)

    def _values(self, frame: FrameType) -> dict[str, str]:
        comprehension = inlined_comprehensions(frame.f_code).get(frame.f_lasti)
        hidden = ("self", "__class__", *(comprehension.variables if comprehension else ()))
        return {
            name: self._text(value)
            for name, value in frame.f_locals.items()
            if name not in hidden and id(value) not in self._states
        }


class RunTracer(StepTracer):
    """Traces the functions of some files through a whole run. The limits of a step apply to each outermost call."""

    def __init__(self, files: Collection[str]) -> None:
        self.sources: dict[str, TracedSource] = {}
        super().__init__(self.sources, running=lambda: "", states=())
        self._files = files
        #: Each call with its Unix time; that of a call outside an event loop is unknown, and 0.
        self.timed_calls: list[tuple[float, TracedCall]] = []

    @property
    def has_stopped(self) -> bool:
        """Whether the tracing ended early, because the run was too long or has reached the recursion limit."""
        return self._budget <= 0 or bool(self._stack)

    def _on_call(self, frame: FrameType, _event: str, _argument: Any) -> _Trace | None:
        if frame.f_code.co_filename not in self._files:
            if self._stack and frame.f_code.co_qualname == "Thread.start":
                self.omitted += 1  # other threads are not traced
            return None
        if not self._stack:
            self.calls = []
            self._budget = _MAX_LINES if len(self.timed_calls) < _MAX_RUN_CALLS else 0
        return super()._on_call(frame, _event, _argument)

    def _record(self, activation: _Activation, member: str, *, resumed: bool) -> None:
        super()._record(activation, member, resumed=resumed)
        if activation.call is not None:
            self.timed_calls.append((unix_time() if running_loop() else 0.0, activation.call))

    def _finish(self, activation: _Activation, value: Any) -> None:
        super()._finish(activation, value)
        call = activation.call
        if call is not None and call.name != "__init__" and value is None and is_at_return(activation.frame):
            call.result = "None"

    def _text(self, value: Any) -> str:
        return listed_text(value)

    def _values(self, frame: FrameType) -> dict[str, str]:
        """Add the attributes that the function names, since no picture shows them."""
        attributes = getattr(frame.f_locals.get("self"), "__dict__", {})
        named = (name for name in frame.f_code.co_names if name in attributes)
        return super()._values(frame) | {f"self.{name}": self._text(attributes[name]) for name in named}


class _Activation:
    """A function that is running."""

    def __init__(self, frame: FrameType, *, is_shown: bool) -> None:
        self.frame = frame
        self.is_shown = is_shown
        #: None if the function is not shown, or this call is one too many.
        self.call: TracedCall | None = None
        #: The line that is running, and the local values before it.
        self.line: int | None = None
        self.values: dict[str, str] = {}
        #: The offset of the last instruction that has raised an exception.
        self.raised_at: int | None = None
        self.comprehensions = inlined_comprehensions(frame.f_code)

    def current_line(self) -> int:
        """Return the frame's line; within a comprehension, the line on which that begins."""
        comprehension = self.comprehensions.get(self.frame.f_lasti)
        return comprehension.line if comprehension else self.frame.f_lineno

    def enter_line(self) -> None:
        """Mark the current line as executed, and forget the results of its earlier calls."""
        assert self.call is not None
        self.line = self.current_line()
        earlier = self.call.lines.get(self.line, {})
        self.call.lines[self.line] = {name: text for name, text in earlier.items() if not name.endswith("()")}

    def note_exception(self, error: BaseException) -> None:
        """Record an exception on the running line. Those that end an ``await`` or a loop are not the user's."""
        self.raised_at = self.frame.f_lasti
        if self.call is not None and not isinstance(error, StopIteration | StopAsyncIteration):
            summary = f"{type(error).__name__}: {safe_repr(error, str)}".removesuffix(": ")
            self.call.raised[self.current_line()] = shorten(summary, _MAX_TEXT, placeholder="…")

    def notes(self) -> dict[str, str] | None:
        """Return what is written beside the running line; None if it is not recorded."""
        return None if self.call is None or self.line is None else self.call.lines[self.line]

    def note_values(self, values: dict[str, str] | None) -> None:
        """Write what the running line has changed beside it. Without `values`, remove what may be outdated."""
        assert self.call is not None
        if self.line is None:
            return
        if values is None:
            self.call.lines[self.line].clear()
            return
        notes = self.call.lines[self.line]
        # In a loop, a line may assign what the variable holds already.
        notes |= {
            name: text for name, text in values.items() if name in notes or self.values.get(name) != text
        }
        self.values = values


def add_methods(sources: dict[str, TracedSource], classes: Iterable[type]) -> None:
    """Add the source of each method of some classes that the user may see, also if it has never run."""
    bases = {base for cls in classes for base in cls.__mro__}
    for base in sorted(bases, key=lambda base: base.__qualname__):
        for method in filter(inspect.isfunction, vars(base).values()):
            if _is_traced(method.__code__) and _is_shown(method.__code__, method.__globals__, base):
                _add_source(sources, method.__code__)


def _add_source(sources: dict[str, TracedSource], code: CodeType) -> str:
    """Add a function's source, and return its key. Two functions may have the same name."""
    source = _source_of(code, code.co_filename)
    key = source.name
    while sources.setdefault(key, source) != source:
        key += "'"
    return key


def _has_identity(state: Any) -> bool:
    """Return whether a state can be told from other values. A number, say, may be the same object as any other."""
    return not isinstance(state, int | float | str | bytes | tuple | frozenset | type(None))


def _is_traced(code: CodeType) -> bool:
    """Return whether this is a named function of the user's."""
    return is_user_code(code) and not code.co_name.startswith("<")


def _is_shown(code: CodeType, namespace: dict[str, Any], cls: type) -> bool:
    """Return whether the user may see a function, which may be a method that `cls` has or inherits.

    It must not be a worked solution, and neither its module nor the class that defines it may have opted out.
    """
    if namespace.get("__tracebackhide__") or namespace.get(_HIDE) or is_solution_file(code.co_filename):
        return False
    hidden = (vars(base).get(code.co_name) for base in cls.__mro__ if vars(base).get(_HIDE))
    return not any(getattr(method, "__code__", None) is code for method in hidden)


@lru_cache(maxsize=512)
def _source_of(code: CodeType, file: str) -> TracedSource:
    """Return a function's source. Code objects from different files may be equal, so the file is part of the key."""
    lines = linecache.getlines(file)[code.co_firstlineno - 1 :]
    try:
        block = inspect.getblock(lines)
    except SyntaxError, TokenError:  # the file has changed since
        block = []
    stem = PurePath(file).stem
    is_cell = file.startswith("<") or stem.isdigit()
    return TracedSource(
        name=code.co_qualname.rpartition("<locals>.")[2],
        file="" if is_cell else PurePath(file).name,
        first_line=code.co_firstlineno,
        lines=tuple(dedent("".join(block)).rstrip().splitlines()),
        executable=tuple(sorted(own_lines(code) - {code.co_firstlineno})),
    )
