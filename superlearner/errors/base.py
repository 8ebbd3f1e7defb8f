"""The base class of all errors, and helpers for their messages."""

import dataclasses
import string
from collections.abc import Iterable
from difflib import get_close_matches
from typing import Any, dataclass_transform

from superlearner._util.node_names import GREEK
from superlearner._util.user_code import is_runtime_file


def did_you_mean(word: Any, known: Iterable[str]) -> str:
    """Return ``"Did you mean ...?"`` with the closest of the `known` words, or ``""`` if none is close.

    >>> did_you_mean("contuer", ["counter", "other"])
    "Did you mean 'counter'?"

    Names in the same series (numbered names, or the Greek letters that name nodes) are not treated as typos.

    >>> did_you_mean("shop-2", ["shop-1"]), did_you_mean("zeta", ["beta"]), did_you_mean("left", ["client"])
    ('', '', '')
    >>> did_you_mean("lesson-08-services-vouchers", ["lesson-08-services-cards-standby"])
    ''
    """
    found = closest(word, known)
    return "" if found is None else f"Did you mean {found!r}?"


def closest(word: Any, known: Iterable[str]) -> str | None:
    """Return the word that `did_you_mean` suggests."""
    series, _, number = str(word).rpartition("-")
    if series and any(map(str.isdigit, number)):
        known = [other for other in known if other.rpartition("-")[0] != series]
    if word in GREEK:
        known = [other for other in known if other not in GREEK]
    found = get_close_matches(
        str(word), [other for other in known if not _is_sibling(str(word), other)], n=1, cutoff=0.65
    )
    return found[0] if found else None


def _is_sibling(word: str, other: str) -> bool:
    """Return whether two names are alike only in their common prefix, as ``my-shop-cards`` and ``my-shop-hall``."""
    start = max(
        (end for end, char in enumerate(word, 1) if char == "-" and other[:end] == word[:end]), default=0
    )
    return start > 0 and not get_close_matches(word[start:], [other[start:]])


def in_words(reason: Any) -> str:
    """Format an exit reason for use inside a sentence, without a trailing period.

    >>> in_words(("shutdown", ("failed_to_start_child", "counter", "no money")))
    "its child 'counter' did not start: no money"
    """
    match reason:
        case (str("shutdown"), (str("failed_to_start_child"), child, why)):
            return f"its child {child!r} did not start: {in_words(why)}"
        case SuperlearnerError(_quoted_in_full=True):
            return str(reason.what()).removesuffix(".")
    inner = getattr(reason, "reason", reason) if isinstance(reason, Exception) else reason  # of an Exit
    text = inner.what() if isinstance(inner, SuperlearnerError) else str(reason)
    return text.removesuffix(".")


class _MessageFormatter(string.Formatter):
    """Formats templates of messages, with two more conversions.

    ``{target!q}`` is the quoted text of a value, ``{reason!w}`` an exit reason in words.
    """

    def convert_field(self, value: Any, conversion: str | None) -> Any:
        match conversion:
            case "q":
                return repr(str(value))
            case "w":
                return in_words(value)
        return super().convert_field(value, conversion)


_FORMATTER = _MessageFormatter()


class SuperlearnerError(Exception):
    """The base class of all superlearner errors.

    Most subclasses only declare their fields (see `with_fields`) and the `template` of their message.
    """

    #: A stable, machine-readable name.
    code: str = "error"
    #: True if the request certainly had no effect; False if it may have taken effect.
    definite: bool = True
    #: What happened, as one sentence with the fields in braces. Without it, the first argument is the message.
    template: str = ""
    #: What to do about it; printed after the message.
    advice: str = ""
    #: The advice for CLI, web and HTTP users; empty if `advice` mentions no Python API.
    plain_advice: str = ""
    # As an exit reason, an error with a `reason` of its own is shortened to that, unless this is set.
    _quoted_in_full = False

    def __post_init__(self) -> None:
        """Make the fields the arguments of the exception, which its repr shows and pickle passes on."""
        self.args = tuple(getattr(self, field.name) for field in dataclasses.fields(self))  # type: ignore[arg-type]

    def what(self) -> str:
        """Return what happened as one sentence, without the advice."""
        if self.template:
            return _FORMATTER.vformat(self.template, (), vars(self))
        return str(self.args[0]) if self.args else type(self).__name__

    def __str__(self) -> str:
        return f"{self.what()} {self.advice}".rstrip()

    def next_step(self) -> str:
        """Return the advice for CLI, web and HTTP users, without references to the Python API.

        >>> NoSandbox("shop").next_step()
        'Check the list of sandboxes.'
        """
        shown = str(self).removeprefix(self.what()).strip()
        if shown not in {"", self.advice}:
            return shown  # a hint, in place of the advice
        # Advice that was given later, or by a subclass, replaces both.
        declared = next(given for given in (vars(self), *map(vars, type(self).__mro__)) if "advice" in given)
        return str(declared.get("plain_advice") or declared["advice"])

    def _render_traceback_(self) -> list[str]:
        """Return what a notebook shows: the message below the caller's own lines, without those of libraries."""
        import traceback  # only where something is shown

        first = shown = traceback.TracebackException.from_exception(self)
        while shown is not None:
            for frame in [frame for frame in shown.stack if is_runtime_file(frame.filename)]:
                shown.stack.remove(frame)
            if shown.__cause__ is None:
                shown.__context__ = None
            shown = shown.__cause__  # type: ignore[assignment]
        return "".join(first.format()).splitlines()


def note_passage(error: BaseException | None, code: str) -> None:
    """Record that an error has passed through the user's `code`, whose earlier changes it knows nothing of.

    >>> error = Unsupported("Nothing was done.")
    >>> note_passage(ExceptionGroup("in a task group", [error]), "pay()")
    >>> error.definite, error.__notes__
    (False, ['This error passed through pay(), which may have taken effect before that.'])
    """
    if isinstance(error, BaseExceptionGroup):
        for member in error.exceptions:
            note_passage(member, code)
    elif isinstance(error, SuperlearnerError) and error.definite:
        # A frozen subclass refuses `setattr`.
        note = f"This error passed through {code}, which may have taken effect before that."
        vars(error).update(definite=False, __notes__=[*getattr(error, "__notes__", ()), note])


@dataclass_transform(eq_default=False)
def with_fields[Error: SuperlearnerError](error: type[Error]) -> type[Error]:
    """Class decorator that lets an error declare its parameters as dataclass fields.

    Unlike a plain dataclass, the result compares, hashes and prints like an exception.

    >>> @with_fields
    ... class SoldOut(SuperlearnerError):
    ...     template = "No seat is left in row {row}."
    ...     row: int = 0
    >>> SoldOut(7)
    SoldOut(7)
    >>> print(SoldOut(row=7))
    No seat is left in row 7.
    """
    return dataclasses.dataclass(eq=False, repr=False, match_args=False)(error)


class InvalidSpec(SuperlearnerError, ValueError):
    """A spec failed validation; nothing was started."""

    code = "invalid_spec"


class InvalidTransition(SuperlearnerError):
    """A state machine received an event that is illegal in its current state. This is a bug in superlearner."""

    code = "invalid_transition"
    advice = "This is a bug in superlearner: please report it and include the event history above."


class Unsupported(SuperlearnerError):
    """The cluster does not support the request."""

    code = "unsupported"
