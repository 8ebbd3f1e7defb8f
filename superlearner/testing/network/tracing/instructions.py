"""What the code view needs to know about bytecode, which differs between versions of Python."""

import dis
import inspect
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import lru_cache
from types import CodeType, FrameType

_RESUMABLE = inspect.CO_COROUTINE | inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR
_YIELD = dis.opmap["YIELD_VALUE"]
_RESUME = dis.opmap["RESUME"]
_INSTRUCTION_BYTES = 2
#: An inlined comprehension begins with one of these for each of its variables, at the position of its whole source.
_SAVE_VARIABLE = "LOAD_FAST_AND_CLEAR"


@dataclass
class Comprehension:
    """A comprehension that runs in the frame of its function (PEP 709)."""

    line: int
    source: dis.Positions
    variables: set[str] = field(default_factory=set)

    def contains(self, position: dis.Positions) -> bool:
        """Return whether a position is within its source. The compiler's own instructions have none, and count."""
        if position.lineno is None:
            return True
        start, end = _span(self.source)
        first, last = _span(position)
        return start <= first and last <= end


def _span(position: dis.Positions) -> tuple[tuple[int, int], tuple[int, int]]:
    start = position.lineno or 0, position.col_offset or 0
    end = position.end_lineno or 0, position.end_col_offset or 0
    return start, end


@lru_cache(maxsize=512)
def inlined_comprehensions(code: CodeType) -> Mapping[int, Comprehension]:
    """Return the outermost comprehension around each instruction, by offset. Its first instruction is left out."""
    found = {}
    begun: list[Comprehension] = []
    current = None
    for instruction in dis.get_instructions(code):
        position = instruction.positions or dis.Positions()
        if current is not None and current.contains(position):
            found[instruction.offset] = current
        elif current is not None and instruction.opname.startswith("STORE_FAST"):
            # The compiler assigns the result before it restores the variables.
            found[instruction.offset] = replace(current, line=position.lineno or current.line)
        elif instruction.opname == _SAVE_VARIABLE:
            current = Comprehension(position.lineno or code.co_firstlineno, position)
            begun.append(current)
        else:
            # Its clean-up after an exception comes at the end of the function.
            current = next((one for one in begun if position.lineno and one.contains(position)), None)
            if current is not None:
                found[instruction.offset] = current
        if current is not None and instruction.opname == _SAVE_VARIABLE:
            current.variables.add(instruction.argval)
    return found


def own_lines(code: CodeType) -> set[int]:
    """Return the lines with instructions of a function, other than those of its comprehensions."""
    inlined = inlined_comprehensions(code)
    return {
        inlined[offset].line if offset in inlined else line for offset, _, line in code.co_lines() if line
    }


def is_resumed(frame: FrameType) -> bool:
    """Return whether a frame that is being entered continues after an ``await`` or a ``yield``."""
    code = frame.f_code
    if not code.co_flags & _RESUMABLE:
        return False
    opcodes = code.co_code[::_INSTRUCTION_BYTES]
    first_resume = _INSTRUCTION_BYTES * opcodes.index(_RESUME)
    return frame.f_lasti > first_resume


def is_at_return(frame: FrameType) -> bool:
    """Return whether a frame is being left with a result, and not by an exception."""
    return dis.opname[frame.f_code.co_code[frame.f_lasti]] == "RETURN_VALUE"


def is_at_yield(frame: FrameType) -> bool:
    """Return whether a frame is being left at an ``await`` or a ``yield``. It may point after that."""
    return frame.f_code.co_code[frame.f_lasti] in (_YIELD, _RESUME)
