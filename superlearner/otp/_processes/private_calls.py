"""Calls whose request must stay out of the event log, even if it crashes the server: those of the dashboard's Send."""

import traceback
from typing import Any

from superlearner.otp._pid import Pid
from superlearner.otp.messages import Exit, without_otp_frames


class PrivateCaller(Pid):
    """The caller of a private call. To the application, it equals the pid of any other client."""

    __slots__ = ()

    def __reduce__(self) -> tuple[Any, ...]:
        return Pid, (str(self),)


class PrivateExit(Exit):
    """A crash whose text and traceback omit the exception's message, which often quotes the request.

    It is pickled as a plain `Exit`, so the caller still gets the message.

    >>> print(PrivateExit(KeyError("moonlight")))
    KeyError
    """

    def __init__(self, error: BaseException) -> None:
        frames = "".join(traceback.format_tb(without_otp_frames(error)))
        super().__init__(error, f"Traceback (most recent call last):\n{frames}{type(error).__name__}\n")

    def __str__(self) -> str:
        return type(self.reason).__name__

    def __repr__(self) -> str:
        return f"Exit({self})"
