"""Compares the methods of a GenServer's class with the callbacks that the runtime calls."""

import inspect
import re
from collections.abc import Iterator
from difflib import get_close_matches
from types import FunctionType, NoneType
from typing import Any
from weakref import WeakKeyDictionary

from superlearner._util.user_code import is_user_code
from superlearner.otp._processes.misuse import Finding
from superlearner.otp.messages import safe_repr
from superlearner.pickling.classes.mentions import members_of, used_names

#: The arguments of each callback but ``init``, which gets those of its child spec.
_ARGUMENTS = {
    "handle_call": ("request", "sender", "state"),
    "handle_cast": ("message", "state"),
    "handle_info": ("message", "state"),
    "handle_continue": ("value", "state"),
    "terminate": ("reason", "state"),
    "code_change": ("old_version", "state"),
    "format_status": ("state",),
    "restore": ("saved", "state"),
}
#: If one of these is misspelt, its default applies without any error.
_SILENT_DEFAULTS = ("init", "terminate", "code_change", "trap_exit")
#: A simulation starts the same class thousands of times.
_found: WeakKeyDictionary[type, tuple[Finding, ...]] = WeakKeyDictionary()


def class_findings(cls: type) -> tuple[Finding, ...]:
    """Return what is wrong with the definitions of a GenServer's callbacks."""
    try:
        if cls not in _found:
            _found[cls] = tuple(_findings(cls))
        return _found[cls]
    except Exception:  # advice must never stop a class that works, such as an unhashable one
        return ()


def missing_handler(cls: type, handler: str, consequence: str) -> Finding:
    """Say that a class lacks a handler, and which of its methods may have been meant for it."""
    text = f"{cls.__name__} has no {handler}, {consequence}."
    members = members_of(cls)
    advice = f"If it should handle that, define {handler}(self, {', '.join(_ARGUMENTS[handler])})."
    if handler == "handle_continue":
        advice += " It receives continue_, which is the third argument of Reply and the second of NoReply."
    elif "handle_cast" in members or handler == "handle_cast":
        advice += " A call goes to handle_call, a cast to handle_cast, and any other message to handle_info."
    return _near_miss(members, handler, text) or Finding(f"{text} {advice}")


def _findings(cls: type) -> Iterator[Finding]:
    members = members_of(cls)
    used = used_names(members)
    for name, member in members.items():
        if not isinstance(member, FunctionType) or not is_user_code(member.__code__):
            continue
        if name in used and name in _ARGUMENTS and not name.startswith("handle_"):
            continue  # a helper that happens to be called `restore`, for example
        if name == "__init__" and "init" not in members:
            yield Finding.at(
                f"{cls.__name__} defines __init__, but no init. A GenServer receives its arguments in init, without "
                "underscores, which returns the initial state.",
                member.__code__,
            )
        elif problem := _parameter_problem(name, member):
            yield Finding.at(f"{cls.__name__}.{name} {problem}", member.__code__)
    if "getattr" in used:
        return  # it may call any of its methods, such as `on_role_change`, so none is known to be misspelt
    for name in _SILENT_DEFAULTS:
        if name not in members and (found := _near_miss(members, name, f"{cls.__name__} has no {name}.")):
            yield found


def _parameter_problem(name: str, method: FunctionType) -> str:
    """Say why a method's parameters do not fit the arguments of the callback `name`; empty if they do."""
    code = method.__code__
    if code.co_flags & inspect.CO_VARARGS:
        return ""
    parameters = code.co_varnames[: code.co_argcount]
    required = len(parameters) - len(method.__defaults__ or ())
    has_self = parameters[:1] == ("self",)
    if name == "init" and not has_self and (not required or "self" in code.co_names):
        return _missing_self(method)
    if name not in _ARGUMENTS:
        return ""

    expected = ("self", *_ARGUMENTS[name])
    advice = f"Write {name}({', '.join(expected)})."
    if not required <= len(expected) <= len(parameters):
        problem = "has the wrong number of parameters" if has_self else "is missing self, its first parameter"
        return f"{problem}. {advice}"
    misplaced = [
        one for one, due in zip(parameters, expected, strict=False) if one != due and one in expected
    ]
    return f"has its parameters in the wrong order. {advice}" if len(misplaced) > 1 else ""


def _missing_self(method: FunctionType) -> str:
    names = method.__code__.co_varnames[: method.__code__.co_argcount]
    if method.__defaults__:  # a signature without them would be wrong, and they may be secret
        advice = f"Add it before {names[0]}."
    else:
        advice = f"Write {method.__name__}({', '.join(('self', *names))})."
    return f"is missing self, its first parameter. {advice}"


def explain_refusal(cls: object, error: BaseException, *, is_server: bool = True) -> Finding | None:
    """If Python has refused the arguments for a method of `cls`, add the cause to its `TypeError`, and return it."""
    if not isinstance(cls, type):  # an actor's factory
        return None
    if type(error) is not TypeError or len(error.args) != 1 or not isinstance(error.args[0], str):
        return None
    finding = _why_refused(cls, str(error), is_server=is_server)
    if finding is not None and finding.text not in str(error):
        error.args = (f"{error}. {finding.text}",)
    return finding


def explain_missing_attribute(cls: object, error: BaseException) -> None:
    """If an instance of `cls` lacks an attribute because ``__init__`` is misspelt, add that to the error."""
    if type(error) is not AttributeError or type(error.obj) is not cls:
        return
    members = members_of(type(error.obj))
    if "__init__" in members:
        return
    for name, method in members.items():
        is_near = name.lower().strip("_") in ("init", "innit", "inti", "ini")
        if is_near and isinstance(method, FunctionType) and error.name in method.__code__.co_names:
            _append(
                error, f"Its {name} is not a constructor. Write __init__, with two underscores on each side."
            )


def explain_state(error: BaseException, initial: type, current: type) -> None:
    """If an error names the type of a server's state, and a handler has changed that type, add this to the error.

    The handler that has replaced the state is not in the traceback. Only types are named, as values may be secret.
    """
    if type(error) not in (TypeError, AttributeError) or initial is NoneType:
        return
    if initial.__name__ == current.__name__:  # a reload or a message can bring another copy of a class
        return
    if {initial, current} != {int, float} and re.search(
        rf"\b{re.escape(current.__name__)}(ing)?\b", safe_repr(error, str)
    ):
        now = "None" if current is NoneType else f"a value of type {current.__name__}"
        _append(
            error,
            f"The state began with the type {initial.__name__}, but an earlier handler returned {now} as the new "
            "state. In Reply(value, state), that is the second argument.",
        )


def _append(error: BaseException, text: str) -> None:
    if len(error.args) == 1 and isinstance(error.args[0], str) and text not in str(error):
        error.args = (f"{str(error).removesuffix('.')}. {text}",)


def _why_refused(cls: type, message: str, *, is_server: bool) -> Finding | None:
    # The method never ran, so only the message says which one it was.
    called, _, complaint = message.partition("() ")
    for name, method in members_of(cls).items():
        if not isinstance(method, FunctionType) or called not in (method.__qualname__, name):
            continue
        code = method.__code__
        for finding in class_findings(cls) if is_server else ():
            if finding.function == name:
                return finding
        if called != method.__qualname__:
            continue
        has_one_too_many = complaint.startswith("takes") and f" but {code.co_argcount + 1} w" in complaint
        if has_one_too_many and "self" not in code.co_varnames[: code.co_argcount]:
            return Finding.at(f"{cls.__name__}.{name} {_missing_self(method)}", code)
        if is_server and name in ("init", "__init__"):
            rule = "and __init__ gets none" if name == "__init__" else "so the two must match"
            return Finding.at(
                f"The arguments in child({cls.__name__}, ...) are passed to init, {rule}.", code
            )
    return None


def _near_miss(members: dict[str, Any], wanted: str, text: str) -> Finding | None:
    """Add to `text` the attribute whose name is nearly `wanted`, if there is one that the class itself never uses."""
    codes = {name: member.__code__ for name, member in members.items() if isinstance(member, FunctionType)}
    used = {"init", "__init__", *_ARGUMENTS, *used_names(members)}
    candidates = members if wanted == "trap_exit" else codes
    unused = {_stem(name): name for name in candidates if name not in used}
    near = get_close_matches(_stem(wanted), unused, n=1, cutoff=0.75)
    # The misspelling may also be in the part that the stem leaves out.
    near = near or [stem for stem in unused if get_close_matches(wanted, [unused[stem]], cutoff=0.9)]
    if not near:
        return None
    name = unused[near[0]]
    return Finding.at(f"{text} Should {name} be called {wanted}?", codes.get(name))


def _stem(name: str) -> str:
    """Return the part of a name that tells callbacks apart.

    >>> _stem("handleInfo"), _stem("on_info"), _stem("initialize")
    ('info', 'info', 'init')
    """
    stem = name.lower().removeprefix("on_").replace("_", "").removeprefix("handle")
    return stem.removesuffix("ialize").removesuffix("ialise")
