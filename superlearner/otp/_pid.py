"""Pids and references: values that can be kept in a state, sent, compared and pickled."""

import re
from collections.abc import Generator
from typing import Any, Self

from superlearner.errors import InvalidSpec

_PID = re.compile(r"<([^.<>]*)\.([^.<>]*)\.(\d+)>")


class Awaitable:
    """The base of the values that plain verbs return: awaiting one returns the value itself."""

    __slots__ = ()

    def __await__(self) -> Generator[Any, None, Self]:
        return self
        yield


class Pid(Awaitable, str):
    """The address of a process. Formatted as ``<node.sandbox.serial>``, and never reused.

    >>> pid = Pid.of("alpha", "shop", 3)
    >>> print(pid, pid.node, pid.sandbox, pid.serial)
    <alpha.shop.3> alpha shop 3
    >>> pid == "<alpha.shop.3>", pid
    (True, <alpha.shop.3>)
    """

    __slots__ = ()

    def __new__(cls, text: str) -> Self:
        if not _PID.fullmatch(text):
            raise InvalidSpec(f"{text!r} is not a valid pid: the format is <node.sandbox.serial>.")
        return super().__new__(cls, text)

    @classmethod
    def of(cls, node: str, sandbox: str, serial: int) -> Pid:
        return str.__new__(cls, f"<{node}.{sandbox}.{serial}>")

    @property
    def node(self) -> str:
        return self[1:-1].split(".")[0]

    @property
    def sandbox(self) -> str:
        return self[1:-1].split(".")[1]

    @property
    def serial(self) -> int:
        return int(self[1:-1].split(".")[2])

    def __repr__(self) -> str:
        return str.__str__(self)


class Ref(Awaitable, str):
    """Identifies a monitor; its `Down` contains it."""

    __slots__ = ()

    def __repr__(self) -> str:
        return str.__str__(self)


class Timer(Awaitable, str):
    """Identifies a `send_after`, for `cancel_timer`."""

    __slots__ = ()

    def __repr__(self) -> str:
        return str.__str__(self)


class SecondsLeft(Awaitable, float):
    """The seconds that a cancelled timer had left."""

    __slots__ = ()


class Done(Awaitable):
    """The result of a verb that returns no value."""

    __slots__ = ()

    def __repr__(self) -> str:
        return "ok"


DONE = Done()
