"""Applications: converts whatever can be run to the spec of a root supervisor."""

import importlib
import os
import pickle
import sys
import traceback
from collections.abc import Mapping
from dataclasses import field, fields, replace
from typing import Any

from superlearner._util.immutable import immutable
from superlearner._util.user_code import is_runtime_file, is_user_file
from superlearner.core.childspec import BareChild, ChildSpec, SupervisorSpec
from superlearner.errors import InvalidSpec
from superlearner.otp.genserver import GenServer
from superlearner.otp.supervisor import Supervisor, child, is_behaviour, is_subclass, supervisor
from superlearner.otp.task import Task

#: Exceptions that application code may raise; a cancellation comes from its caller.
APPLICATION_ERRORS = (Exception, SystemExit, KeyboardInterrupt, GeneratorExit)


@immutable
class ByPath:
    """The import path of a GenServer or Supervisor class, with its start arguments.

    It is imported only where it runs.

    >>> as_application(ByPath("superlearner.otp:GenServer", (1,))).children[0].args
    (1,)
    """

    path: str
    args: tuple[Any, ...] = ()

    def __post_init__(self) -> None:
        check_path(self.path)

    def imported(self) -> SupervisorSpec:
        """Import it; only a class takes arguments."""
        found = _import_path(self.path)
        if isinstance(found, str):  # it would be taken for another path, and quoted
            raise InvalidSpec(_explain_invalid(found))
        if not self.args:
            return as_application(found)
        if not is_behaviour(found):
            raise InvalidSpec(
                f"{self.path!r} takes no arguments; nothing was started. Use a GenServer or Supervisor class."
            )
        return _bare_application(found, *self.args)


@immutable
class ChildByPath:
    """The import path of a child, with its start arguments and options, for `start_child`.

    It is imported only where it runs: a GenServer or Supervisor class, or a spec.

    >>> ChildByPath("superlearner.otp:GenServer", (1,), {"id": "one"}).imported().id
    'one'
    """

    path: str
    args: tuple[Any, ...] = ()
    options: Mapping[str, Any] = field(default_factory=dict)

    def __post_init__(self) -> None:
        check_path(self.path)

    def imported(self) -> ChildSpec | SupervisorSpec:
        """Import it and return its spec."""
        found = _import_path(self.path)
        if not is_behaviour(found) and not isinstance(found, ChildSpec | SupervisorSpec):
            raise InvalidSpec(
                f"{self.path!r} cannot be a child; nothing was started. Use a GenServer or Supervisor class, or a "
                "spec."
            )
        described: ChildSpec | SupervisorSpec = child(found, *self.args, **self.options)
        return described


@immutable
class Packed:
    """A pickled application, for processes that only pass it on and must not run its code."""

    data: bytes


def as_application(obj: Any) -> SupervisorSpec:
    """Return the supervisor spec that runs `obj`.

    A supervisor spec is returned unchanged. A GenServer or Supervisor class, or a ``child(...)``, becomes the child of
    a one_for_one supervisor. ``"package.module:name"`` is imported. Raises `InvalidSpec` for anything else.

    >>> as_application(child(GenServer, id="counter", name="counter")).children[0].id
    'counter'
    """
    if isinstance(obj, Packed):
        try:
            obj = pickle.loads(obj.data)
        except APPLICATION_ERRORS as error:
            raise _not_imported("That version of the application", error) from error
    if isinstance(obj, ByPath):
        return obj.imported()
    if isinstance(obj, str):
        obj = _import_path(obj)
    if isinstance(obj, SupervisorSpec):
        return obj
    if is_behaviour(obj):
        return _bare_application(obj)
    if isinstance(obj, ChildSpec):
        return supervisor([obj], id="root")
    raise InvalidSpec(_explain_invalid(obj))


def _bare_application(cls: type, *args: Any) -> SupervisorSpec:
    # Register it under the class name, so that it can be called.
    spec = child(cls, *args, name=cls.__name__)
    only = BareChild(**{each.name: getattr(spec, each.name) for each in fields(spec)})
    return supervisor([only], id="root")


def bare_child(app: SupervisorSpec) -> BareChild | None:
    """Return the only child of `app` if it was made from a bare class.

    >>> bare_child(as_application(GenServer)).id, bare_child(supervisor([GenServer]))
    ('GenServer', None)
    """
    match app.children:
        case (BareChild() as only,):
            return only
    return None


def in_durable_sandbox(app: SupervisorSpec) -> SupervisorSpec:
    """Return `app` as a durable sandbox runs it: a bare GenServer class recovers its state after a crash.

    >>> [in_durable_sandbox(as_application(app)).children[0].recover for app in (GenServer, child(GenServer))]
    [True, False]
    """
    only = bare_child(app)
    if only is None or not is_subclass(only.start, GenServer):
        return app
    return replace(app, children=(replace(only, recover=True),))


def _explain_invalid(obj: Any) -> str:
    # Never its value: an import path may name a secret, such as "os:environ", and the event log records this text.
    shown = "None" if obj is None else f"A value of type {type(obj).__name__}"
    write = "supervisor([...]), a GenServer or Supervisor class, or child(function)"
    if isinstance(obj, GenServer | Supervisor):
        name = type(obj).__name__
        shown = f"An instance of {name}"
        write = f"the class itself, {name}, or child({name}, ...) for arguments"
    elif obj is Task:
        shown = "Task alone"
        write = "child(Task, function)"
    elif isinstance(obj, type):
        shown = f"The class {obj.__name__}"
        write = (
            f"class {obj.__name__}(GenServer), or run an ordinary class with cluster.actor({obj.__name__})"
        )
    elif callable(obj):
        name = getattr(obj, "__name__", "function").replace("<lambda>", "function")
        shown = f"The function {name}"
        write = f"child({name}) to run it as a process, or {name}() if it returns the application"
    elif isinstance(obj, list | tuple):
        shown = f"A {type(obj).__name__}"
        write = "supervisor([...])"
    return f"{shown} is not an application; nothing was started. Write {write}."


def to_send(app: Any) -> Any:
    """Return an application to be sent; an import path is not resolved here, as the module may only exist there.

    >>> to_send("shop:app"), to_send(GenServer).id
    ('shop:app', 'root')
    """
    if isinstance(app, ByPath):
        return app
    return check_path(app) if isinstance(app, str) else as_application(app)


def check_path(path: str) -> str:
    """Return `path` if it has the form ``"package.module:name"``, without importing it; else raise `InvalidSpec`."""
    module_name, colon, name = path.partition(":")
    if not colon or not all(part.isidentifier() for part in (*module_name.split("."), *name.split("."))):
        raise InvalidSpec(
            f'{path!r} is not an import path; nothing was started. Write "package.module:name".'
        )
    return path


def _import_path(path: str) -> Any:
    module_name, _, name = check_path(path).partition(":")
    try:
        found: Any = importlib.import_module(module_name)
        for part in name.split("."):
            found = getattr(found, part)
    except APPLICATION_ERRORS as error:
        raise _not_imported(f"The application {path!r}", error) from error
    return found


def _not_imported(what: str, error: BaseException) -> InvalidSpec:
    reason = error.msg if isinstance(error, SyntaxError) else str(error)
    if not isinstance(error, ImportError | AttributeError):
        reason = f"{type(error).__name__}: {reason}".removesuffix(": ")
    place = _failed_line(error)
    refused = InvalidSpec(f"{what} cannot be imported: {reason}{place}; nothing was changed.")
    refused.advice = (
        "Fix that line, then try again."
        if place
        else "Correct the name, or install the module where the application runs."
    )
    return refused


def _failed_line(error: BaseException) -> str:
    """Return the file, relative to its ``sys.path`` entry, and the line at which an import failed."""
    if isinstance(error, SyntaxError) and error.filename is not None:
        file = error.filename
        line = error.lineno
    else:
        frames = traceback.extract_tb(error.__traceback__)
        own = [f for f in frames if not f.filename.startswith("<") and not is_runtime_file(f.filename)]
        own = [f for f in own if is_user_file(f.filename)] or own
        if not own:
            return ""
        file = own[-1].filename
        line = own[-1].lineno
    folders = [folder for folder in map(os.path.abspath, sys.path) if file.startswith(folder + os.sep)]
    if folders:
        file = os.path.relpath(file, max(folders, key=len))
    return f" ({file}, line {line})"
