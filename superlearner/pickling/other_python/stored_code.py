"""A code object of any Python as plain data. `marshal` must not read it, as foreign bytecode can crash Python."""

import inspect
import io
import re
import struct
from collections.abc import Iterator
from types import CodeType
from typing import Any, NamedTuple, Self

#: The kind of a free variable, among those of a code object's variables.
_FREE = 0x80
#: Python 3.11 has these in the qualified name of a lambda, and later ones do not.
_COMPREHENSION = re.compile(r"<(list|set|dict)comp>\.")
_CONSTANTS = {"N": None, "F": False, "T": True, ".": ...}


class Code(NamedTuple):
    """What every Python compiles alike, and the bytecode, which is only compared."""

    qualname: str
    parameters: tuple[str, ...]
    free: tuple[str, ...]
    names: tuple[str, ...]
    #: Nested code objects are a `Code` too.
    constants: tuple[Any, ...]
    bytecode: bytes
    file: str
    line: int
    line_table: bytes

    @classmethod
    def of(cls, code: CodeType) -> Self:
        """Describe code of this Python."""
        return cls(
            without_comprehensions(code.co_qualname),
            code.co_varnames[: _parameter_count(code.co_argcount, code.co_kwonlyargcount, code.co_flags)],
            code.co_freevars,
            code.co_names,
            tuple(cls.of(one) if type(one) is CodeType else one for one in code.co_consts),
            code.co_code,
            code.co_filename,
            code.co_firstlineno,
            code.co_linetable,
        )

    def nested(self) -> Iterator[Code]:
        """Yield the code of the functions in it, at any depth."""
        for one in self.constants:
            if type(one) is Code:
                yield one
                yield from one.nested()

    @property
    def position(self) -> tuple[int, int]:
        """The line and column at which its body begins. The table has had one format since Python 3.11."""
        blank = compile("", "", "exec").replace(co_firstlineno=self.line, co_linetable=self.line_table)
        return min(
            ((line, column) for line, _, column, end in blank.co_positions() if line and column and end),
            default=(self.line, 0),
        )

    @property
    def vocabulary(self) -> frozenset[str]:
        """Its names and strings, which most edits change. Only some Pythons remove the indentation of docstrings."""
        codes = [self, *self.nested()]
        strings = (" ".join(one.split()) for code in codes for one in code.constants if type(one) is str)
        return frozenset(filter(None, strings)).union(*(code.names for code in codes))

    @property
    def body(self) -> tuple[Any, ...]:
        """What two copies of it have in common, wherever their sources were."""
        return self.bytecode, self.names, [one.body if type(one) is Code else one for one in self.constants]


def without_comprehensions(qualname: str) -> str:
    """Return a qualified name as it is in every Python."""
    return _COMPREHENSION.sub("", qualname)


def _parameter_count(positional: int, keywords: int, flags: int) -> int:
    return positional + keywords + (flags & (inspect.CO_VARARGS | inspect.CO_VARKEYWORDS)).bit_count()


def from_arguments(*arguments: Any) -> Code:
    """Read cloudpickle's arguments for `CodeType`, which releases up to 0.2.0 have stored."""
    positional, _, keywords, _, _, flags, bytecode, constants, names, variables = arguments[:10]
    file, _, qualname, line, line_table, _, free, _ = arguments[10:]
    parameters = variables[: _parameter_count(positional, keywords, flags)]
    qualname = without_comprehensions(qualname)
    return Code(qualname, parameters, free, names, constants, bytecode, file, line, line_table)


def from_marshal(data: bytes) -> Code:
    """Read the result of `marshal.dumps`.

    >>> import marshal
    >>> code = compile("lambda n, *rest: (n[1:], 2**70, -1.5j, n in {b'a', 'é'}, ...)", "shop.py", "eval")
    >>> from_marshal(marshal.dumps(code)) == Code.of(code)
    True
    """
    code: Code = _Reader(data).value()
    return code


class _Reader:
    def __init__(self, data: bytes) -> None:
        self._read = io.BytesIO(data).read
        self._references: list[Any] = []

    def value(self) -> Any:
        (tag,) = self._read(1)
        if not tag & 0x80:
            return self._content(chr(tag))
        index = len(self._references)
        self._references.append(None)
        self._references[index] = self._content(chr(tag & 0x7F))
        return self._references[index]

    def _number(self) -> int:
        return int.from_bytes(self._read(4), "little", signed=True)

    def _values(self, count: int) -> tuple[Any, ...]:
        return tuple(self.value() for _ in range(count))

    def _content(self, tag: str) -> Any:
        match tag:
            case "N" | "F" | "T" | ".":
                return _CONSTANTS[tag]
            case "i":
                return self._number()
            case "l":
                return self._long_integer()
            case "g":
                return struct.unpack("<d", self._read(8))[0]
            case "y":
                return complex(*struct.unpack("<dd", self._read(16)))
            case "s":
                return self._read(self._number())
            case "u" | "t" | "a" | "A":
                return self._read(self._number()).decode(errors="surrogatepass")
            case "z" | "Z":
                return self._read(ord(self._read(1))).decode()
            case "(":
                return self._values(self._number())
            case ")":
                return self._values(ord(self._read(1)))
            case ">":
                return frozenset(self._values(self._number()))
            case ":":
                return slice(*self._values(3))
            case "r":
                return self._references[self._number()]
            case "c":
                return self._code()
        raise ValueError(f"the stored code has a constant of the unknown type {tag!r}")

    def _long_integer(self) -> int:
        size = self._number()
        digits = struct.unpack(f"<{abs(size)}H", self._read(2 * abs(size)))
        magnitude: int = sum(digit << 15 * place for place, digit in enumerate(digits))
        return -magnitude if size < 0 else magnitude

    def _code(self) -> Code:
        positional, _, keywords, _, flags = (self._number() for _ in range(5))
        bytecode, constants, names, variables, kinds, file, _, qualname = self._values(8)
        line = self._number()
        line_table, _ = self._values(2)
        parameters = variables[: _parameter_count(positional, keywords, flags)]
        free = tuple(name for name, kind in zip(variables, kinds, strict=True) if kind & _FREE)
        qualname = without_comprehensions(qualname)
        return Code(qualname, parameters, free, names, constants, bytecode, file, line, line_table)
