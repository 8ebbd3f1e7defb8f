"""The names that a class defines, and those that its methods mention."""

import dis
import inspect
from collections.abc import Iterator
from types import CodeType, FunctionType
from typing import Any


def members_of(cls: type) -> dict[str, Any]:
    """Return the attributes of a class, without the defaults of `GenServer`.

    Only methods and dicts keep their values: even `isinstance` would run the code of a lazy proxy.
    """
    own = [base for base in cls.__mro__ if base.__module__ not in ("builtins", "superlearner.otp.genserver")]
    return {
        name: member if type(member) in (FunctionType, staticmethod, classmethod, dict) else None
        for base in reversed(own)
        for name, member in vars(base).items()
    }


def mentioned_names(cls: type) -> set[str]:
    """Return the attributes that a class has, and the names that its methods use."""
    members = members_of(cls)
    return members.keys() | used_names(members)


def used_names(members: dict[str, Any]) -> set[str]:
    """Return the attributes and globals that a class's methods mention, and the functions in its dispatch tables."""
    tables = [member for member in members.values() if type(member) is dict]
    names = {one.__name__ for table in tables for one in [*table.values()] if type(one) is FunctionType}
    return names.union(*(code.co_names for code in _codes(members)))


def assigned_names(cls: type) -> set[str]:
    """Return the attributes that the methods of a class assign."""
    store = dis.opmap["STORE_ATTR"]
    # Decoding every method of a large class, such as a DataFrame, would delay its first checkpoint.
    codes = (code for code in _codes(members_of(cls)) if store in code.co_code[::2])
    return {step.argval for code in codes for step in dis.get_instructions(code) if step.opcode == store}


def default_names(cls: type) -> set[str]:
    """Return the class attributes that are data, and are not named as constants."""
    return {
        name
        for base in cls.__mro__
        for name, value in vars(base).items()
        if not (name.isupper() or name.startswith(("__", "_abc_")))
        and not (callable(value) or hasattr(type(value), "__get__"))
    }


def _codes(members: dict[str, Any]) -> Iterator[CodeType]:
    """Return the code of the methods among `members`, and of the functions nested in them."""
    codes: list[CodeType] = []
    for member in members.values():
        if member is not None and type(member) is not dict:
            functions = (member, inspect.unwrap(member))
            codes += {one.__code__ for one in functions if isinstance(one, FunctionType)}
    return with_nested(codes)


def with_nested(codes: list[CodeType]) -> Iterator[CodeType]:
    """Yield these code objects, and those of the functions and comprehensions in them."""
    for code in codes:
        yield code
        yield from with_nested([*filter(inspect.iscode, code.co_consts)])
