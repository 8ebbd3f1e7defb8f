"""Tells which version of Python has compiled the code in a pickle."""

import pickletools
import re
import sys
from contextlib import suppress

VERSION = sys.version_info[:2]
THIS_PYTHON = "{}.{}".format(*VERSION)
#: The start of a message or an application with code, from release 0.2.0 on. The version of Python follows it.
WITH_CODE = re.compile(
    rb"\x80\x05\x95.{8}\x8c.superlearner[\w.]+\.by_value\x94\x8c\x08_rebuild\x94\x93\x94\(?K(.)K(.)",
    re.DOTALL,
)
#: The name that precedes the first code object: in cloudpickle's form, or in that of `marshal`.
_CODE = re.compile(rb"\x8c\x08CodeType\x94|\x8c\x07marshal\x94\x8c\x05loads\x94")
#: Where each form has the bytecode. `marshal` begins with a tag, five numbers, and the tag and length of the bytes.
_OFFSETS = {"CodeType": 0, "marshal": 26}
#: Bytecode up to its first instruction RESUME, in each Python that ran releases which did not always record it.
_BEGINNINGS = {
    "3.11 or 3.12": rb"(?:[\x01\x4b\x87\x90\x95].)*\x97\0",
    "3.13": rb"(?:[^\x80-\xff].)*\x95\0",
    "3.14": rb"(?:[^\x80-\xff].)*\x80\0[^\0]",
    "3.15": rb"(?:[^\x80-\xff].)*\x80\0\0",
}


def python_of(data: bytes) -> str | None:
    """Return the version of Python whose code a pickle contains; None if it has no code.

    >>> import cloudpickle
    >>> python_of(cloudpickle.dumps(lambda: 0)) == THIS_PYTHON, python_of(cloudpickle.dumps("CodeType"))
    (True, None)
    >>> nested = cloudpickle.dumps(cloudpickle.dumps(lambda: 0))
    >>> python_of(nested), python_within(nested) == THIS_PYTHON
    (None, True)
    """
    if recorded := WITH_CODE.match(data):
        return f"{ord(recorded[1])}.{ord(recorded[2])}"
    return _first_python(data) if _CODE.search(data) else None


def python_within(data: bytes) -> str | None:
    """Return the version of the first code anywhere in some data, even in a pickle within a pickle."""
    return next(filter(None, (_first_python(data[name.start() :]) for name in _CODE.finditer(data))), None)


def is_foreign(data: bytes) -> bool:
    """Return whether a pickle has the code of another Python."""
    return python_of(data) not in (None, THIS_PYTHON)


def _first_python(instructions: bytes) -> str | None:
    """Identify the first bytes that follow one of the names in `_OFFSETS`."""
    offset = None
    with suppress(ValueError):  # a name was a part of some other data
        for _, value, _ in pickletools.genops(instructions):
            if type(value) is str and value in _OFFSETS:
                offset = _OFFSETS[value]
            elif type(value) is bytes and offset is not None:
                bytecode = value[offset:]
                return next(
                    (one for one, start in _BEGINNINGS.items() if re.match(start, bytecode, re.DOTALL)), None
                )
    return None
