"""Compare a recorded surface with a later one: what worked then and would not now. Pure.

Additions break nobody. A changed default does: a call that leaves the parameter out would mean something else.
"""

import ast
import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

#: Marks an option, parameter or field that has to be given.
REQUIRED = " (required)"

WORD = re.compile(r"[\w-]+")

Surface = Mapping[str, Any]


def lost(old: Surface, new: Surface) -> list[str]:
    """Return one sentence for each item that the `new` surface has removed or narrowed."""
    return [*lost_names(old, new), *lost_requests(old, new), *lost_words(old, new)]


def unannounced(sentences: list[str], changelog: str) -> list[str]:
    """Return the sentences of `lost` whose subject is not in the changelog's code spans.

    The subject is the option or parameter that a sentence names, or else the last part of the name that is gone.
    """
    announced = set(WORD.findall(" ".join(re.findall("`([^`]+)`", changelog))))
    return [sentence for sentence in sentences if subject_of(sentence) not in announced]


def subject_of(sentence: str) -> str:
    found = re.search(r"(?:take|takes|answer|needs|default for|is no) (\S+)|(\S+) is gone", sentence)
    return WORD.findall(found[1] or found[2])[-1]


def lost_names(old: Surface, new: Surface) -> Iterator[str]:
    gone = old["names"].keys() - new["names"].keys()
    for name, signature in old["names"].items():
        if name.rpartition(".")[0] in gone:
            continue  # a member of a class that is gone
        if name in gone:
            yield f"{name} is gone"
        elif signature and new["names"][name]:
            yield from (f"{name} {what}" for what in narrowed(signature, new["names"][name]))
    for name, bases in old["bases"].items():
        yield from (
            f"{name} is no {base} any more" for base in bases if base not in new["bases"].get(name, bases)
        )


def lost_requests(old: Surface, new: Surface) -> Iterator[str]:
    """Compare the commands, the REST routes and their responses."""
    for name, known in (old["commands"] | old["routes"]).items():
        now = (new["commands"] | new["routes"]).get(name)
        if now is None:
            yield f"{name} is gone"
            continue
        taken = {given.removesuffix(REQUIRED) for given in now}
        for given in known:
            if given.removesuffix(REQUIRED) not in taken:
                yield f"{name} does not take {given.removesuffix(REQUIRED)} any more"
        for given in now:
            if given.endswith(REQUIRED) and given not in known:
                yield f"{name} now needs {given.removesuffix(REQUIRED)}"
    for name, fields in old["answers"].items():
        for field in fields:
            if field not in new["answers"].get(name, fields):
                yield f"{name} does not answer {field} any more"


def lost_words(old: Surface, new: Surface) -> Iterator[str]:
    yield from (f"the setting {key} is gone" for key in old["settings"] if key not in new["settings"])
    yield from (f"the event {kind} is gone" for kind in old["events"] if kind not in new["events"])


class Parameters(NamedTuple):
    """The parameters that a function accepts."""

    #: Those that may be given by position, in order.
    ordered: list[str]
    #: Each with its default as text; None: it has to be given.
    defaults: dict[str, str | None]
    #: Whether it takes any other name, too.
    others: bool

    @classmethod
    def parse(cls, signature: str) -> Parameters:
        """Read a signature.

        >>> Parameters.parse("(target, timeout=5.0, *, retry=False)")
        Parameters(ordered=['target', 'timeout'], defaults={'target': None, 'timeout': '5.0', 'retry': 'False'},
                   others=False)
        """
        function = ast.parse(f"lambda {signature[1:-1]}: ...", mode="eval").body
        assert isinstance(function, ast.Lambda)
        given = function.args
        ordered = [each.arg for each in (*given.posonlyargs, *given.args)]
        values = [*[None] * (len(ordered) - len(given.defaults)), *given.defaults, *given.kw_defaults]
        names = [*ordered, *(each.arg for each in given.kwonlyargs)]
        defaults = {name: value and ast.unparse(value) for name, value in zip(names, values, strict=True)}
        return cls(ordered, defaults, given.kwarg is not None)


def narrowed(old: str, new: str) -> Iterator[str]:
    """Yield the ways in which the `new` signature accepts less than the `old` one, or changes a meaning.

    >>> list(narrowed("(target, timeout=5.0)", "(target, request, *, timeout=None)"))
    ['takes timeout= only by name', 'has another default for timeout=: None, not 5.0', 'now needs request=']
    """
    was, now = Parameters.parse(old), Parameters.parse(new)
    for name, default in was.defaults.items():
        if name not in now.defaults:
            if not now.others:
                yield f"does not take {name}= any more"
            continue
        if name in was.ordered and name not in now.ordered:
            yield f"takes {name}= only by name"
        elif name in was.ordered and was.ordered.index(name) != now.ordered.index(name):
            yield f"takes {name}= in another place"
        if default is not None and now.defaults[name] is not None and now.defaults[name] != default:
            yield f"has another default for {name}=: {now.defaults[name]}, not {default}"
    for name, default in now.defaults.items():
        if default is None and was.defaults.get(name, "") is not None:
            yield f"now needs {name}="
