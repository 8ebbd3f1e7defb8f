"""Errors of values that cannot be sent."""

import re
from typing import Any

from superlearner.errors.base import (
    SuperlearnerError,
    in_words,
    with_fields,
)
from superlearner.errors.phrases import LAZY_IMPORT, NOT_UNPICKLED, UNNAMED_SENTINEL

#: Values of `NotSerializable.what_is` that come back from a sandbox, and that are sent to one.
_REPLIES = ("the reply", "the answer", "the result")
_REQUESTS = ("the request", "the message", "the arguments", "the application")
#: What to do about each cause other than a lock, file or connection, by a pattern of the reason. The first one counts.
_ADVICE = {
    "cannot pickle 'coroutine'": "An async function returns a coroutine, not its result. Is an await missing?",
    r"cannot pickle '(generator|async_generator|itertools\.\w+)'": (
        "An iterator cannot be pickled: use a list of its items instead, or exclude it in __getstate__."
    ),
    UNNAMED_SENTINEL: "Assign it at the top level of its module, or in the body of a class there.",
    LAZY_IMPORT: "Install that module here too, or import it inside the function that needs it.",
    f"{NOT_UNPICKLED}: (ModuleNotFoundError|ImportError|AttributeError: (module|Can't get))": (
        "Install the same packages, in the same versions, on clients and nodes."
    ),
    NOT_UNPICKLED: "It can be pickled but not unpickled: use plain data instead, or give its class a __reduce__.",
    "excessively deep recursion": (
        "It is nested too deeply for pickle: keep the parts of a long chain in a list or a dict."
    ),
}


def advice_for_cause(reason: Any) -> str | None:
    """Return what to do about a value that pickle has failed on for this reason; None if the cause is not listed."""
    return next((advice for cause, advice in _ADVICE.items() if re.search(cause, str(reason))), None)


@with_fields
class NotSerializable(SuperlearnerError, TypeError):
    """A message, a reply or an application could not be pickled."""

    code = "not_serializable"
    advice = "Send plain values: numbers, strings, tuples, lists, dicts, dataclasses."

    #: Which value, such as ``"the request"``.
    what_is: Any = "the value"
    #: The error of the serializer.
    reason: Any = None

    def __post_init__(self) -> None:
        super().__post_init__()
        # The handler has returned before its reply is pickled.
        self.definite = self.what_is not in _REPLIES
        if advice := advice_for_cause(self.reason):
            unchanged = "The state in the sandbox is unchanged. " if self.what_is == "the state" else ""
            self.advice = unchanged + advice
        elif self.what_is == "the application":
            self.advice = (
                "Create locks, sockets and open files in the sandbox: in a GenServer's init(), or in the __init__ "
                "of an actor's class."
            )
        elif self.what_is == "the state":
            self.advice = (
                "The state in the sandbox is unchanged; keep locks, sockets and open files out of it."
            )

    def what(self) -> str:
        return f"Could not serialise {self.what_is}: {in_words(self.reason)}{self._happened()}."

    def _happened(self) -> str:
        if self.what_is in _REPLIES:
            return "; the request was handled, and the new state is kept"
        return "; nothing was done" if self.what_is in _REQUESTS else ""


class MessageTooLarge(NotSerializable):
    """A message, a reply or an application is too large; see the setting ``superlearner.message-limit``.

    Parameters
    ----------
    what_is
        Which value, such as ``"the request"``.
    size, limit
        Its size and the limit, in bytes.
    """

    code = "message_too_large"
    advice = "Write large data to a file and send its path, or send it in chunks."

    def __init__(self, what_is: Any = "the value", size: int = 0, limit: int = 0) -> None:
        super().__init__(what_is)
        self.args = (what_is, size, limit)
        self.size = size
        self.limit = limit
        self.advice = type(self).advice

    def what(self) -> str:
        setting = (
            ""
            if self.what_is in ("the application", "the stored call", "the step", "the step's result")
            else " (the setting superlearner.message-limit)"
        )
        return (
            f"{str(self.what_is).capitalize()} of {self.size / 2**20:,.1f} MiB exceeds the limit of "
            f"{self.limit / 2**20:,.1f} MiB{setting}{self._happened()}."
        )


@with_fields
class ClassMismatch(SuperlearnerError):
    """A call has another version of a class than the sandbox; or its reply has one that cannot be converted."""

    code = "class_mismatch"
    template = "Sandbox {sandbox!r} has another version of the class {class_name}; the call was not executed."
    advice = (
        "If the sandbox has the newer version, update the calling program. Otherwise, reload the sandbox."
    )

    #: The sandbox that was called.
    sandbox: Any = None
    #: The name of the class.
    class_name: Any = None
