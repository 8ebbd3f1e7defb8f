"""Read the public surface of the installed package: what programs, scripts and clients may rely on.

It is made of plain values, so that it can be recorded as JSON. `narrowing.lost` compares two of them.
"""

import ast
import dataclasses
import importlib
import inspect
import json
import re
from collections.abc import Iterator
from pathlib import Path
from types import EllipsisType
from typing import Any

import click
from click.testing import CliRunner

import superlearner
from superlearner import otp, setting
from superlearner.cli import main
from tests.support.released.narrowing import REQUIRED
from tests.support.released.releases import LATEST

#: Their ``__all__`` is public.
MODULES = (
    "superlearner",
    "superlearner.arsenal",
    "superlearner.otp",
    "superlearner.teaching",
    "superlearner.testing",
    "superlearner.views",
)
#: Documented import paths outside these modules.
PATHS = ("superlearner.cluster.preload", "superlearner.cli.demo_app:Counter")
#: The names that these import from superlearner are public too, because learners keep their copies.
NOTEBOOKS = ("notebooks/*.ipynb", f"tests/released/{LATEST.name}/notebooks/*.ipynb")
#: Methods without an underscore that only the package itself calls: hooks of the dashboard and of the simulator.
INTERNAL = {
    *("arrange", "begin", "catch_up", "draw", "look", "peek", "retire"),
    *("ended", "host_down", "host_up", "later", "node_at"),
}
#: The packages that emit events; those above them only read events.
EMITTERS = ("core", "pickling", "otp", "sandbox", "cluster")


def read_surface() -> dict[str, Any]:
    """Return the surface, by kind."""
    names, document = public_names(), openapi()
    return {
        "names": {name: text for path, thing in names.items() for name, text in members(path, thing)}
        | dict(options()),
        "bases": {path: bases(thing, names) for path, thing in names.items() if inspect.isclass(thing)},
        "commands": dict(commands(main, "superlearner")),
        "routes": {route: accepted(entry, document) for route, entry in routes(document)},
        "answers": {route: sorted(answered(entry, document)) for route, entry in routes(document)},
        "settings": sorted(settings(setting.everything(), "superlearner")),
        "events": sorted(emitted()),
    }


# -- Python names ---------------------------------------------------------------------------------------------


def public_names() -> dict[str, Any]:
    """Return everything public that can be imported, by its path."""
    found = {}
    for module in MODULES:
        loaded = importlib.import_module(module)
        found |= {f"{module}.{name}": getattr(loaded, name) for name in loaded.__all__}
    for path in (*PATHS, *sorted(imported_by_notebooks())):
        module, _, name = path.partition(":")
        loaded = __import__(module, fromlist=[name])  # the name may be a submodule
        found[path] = getattr(loaded, name) if name else loaded
    return found


def imported_by_notebooks() -> Iterator[str]:
    """Yield ``module:name`` for each name that a notebook imports from a module outside `MODULES`."""
    for path in (path for pattern in NOTEBOOKS for path in Path(__file__).parents[3].glob(pattern)):
        for cell in json.loads(path.read_bytes())["cells"]:
            for statement in re.findall(
                r"^from superlearner\S* import (?:\([^)]*\)|.*)", "".join(cell["source"]), re.MULTILINE
            ):
                (found,) = ast.parse(statement).body
                if found.module not in MODULES:
                    yield from (f"{found.module}:{name.name}" for name in found.names)


def members(path: str, thing: Any) -> Iterator[tuple[str, str | None]]:
    """Yield a name and the members of a class, each with its signature if it can be called.

    What a class has from another library is not listed: `bases` names the class that it comes from.
    """
    yield path, signature(thing) if ours(thing) else None
    if not inspect.isclass(thing):
        return
    found: dict[str, Any] = {}
    for parent in reversed(thing.__mro__):
        if ours(parent):
            found |= dict.fromkeys(getattr(parent, "__dataclass_fields__", ())) | dict(vars(parent))
    for name, value in sorted(found.items()):
        if not name.startswith("_") and name not in INTERNAL:
            function = getattr(value, "__func__", value)  # of a class method or a static one
            yield f"{path}.{name}", signature(function) if callable(function) else None


def options() -> Iterator[tuple[str, str]]:
    """Yield what `child` and `supervisor` take as ``**options``: the fields of what they return."""
    for name, spec in (("child", otp.child(otp.GenServer)), ("supervisor", otp.supervisor())):
        yield f"superlearner.otp.{name}(**options)", f"(*, {str(signature(type(spec)))[1:]}"


def bases(thing: type, public: dict[str, Any]) -> list[str]:
    """Return the classes that a class can be used as: the public ones, and those of other libraries."""
    return [
        base.__name__
        for base in thing.__mro__[1:-1]
        if base in public.values() or not (ours(base) or base.__module__ == "typing")
    ]


def ours(thing: Any) -> bool:
    return str(getattr(thing, "__module__", None)).startswith("superlearner")


def signature(function: Any) -> str | None:
    """Return the parameters of a function as they would be written, without types.

    >>> signature(lambda name, timeout=5.0, *, _private=None: None)
    '(name, timeout=5.0)'
    """
    try:
        found = inspect.signature(function)
    except ValueError:  # a class that takes whatever its base in C takes
        return None
    public = [
        parameter.replace(
            annotation=parameter.empty,
            default=parameter.empty if parameter.default is parameter.empty else Default(parameter.default),
        )
        for parameter in found.parameters.values()
        if not parameter.name.startswith("_")
    ]
    return str(found.replace(parameters=public, return_annotation=found.empty))


@dataclasses.dataclass(frozen=True)
class Default:
    """A default value. It is written in the same way in every run: an object by its type."""

    value: Any

    def __repr__(self) -> str:
        plain = isinstance(self.value, str | int | float | tuple | EllipsisType | None)
        return repr(self.value) if plain else type(self.value).__name__


# -- Commands and settings ------------------------------------------------------------------------------------


def commands(command: click.Command, path: str) -> Iterator[tuple[str, list[str]]]:
    """Yield each command with its options and arguments."""
    yield (
        path,
        sorted(
            name + REQUIRED * given.required
            for given in command.params
            for name in (*given.opts, *given.secondary_opts)
        ),
    )
    if isinstance(command, click.Group):
        with click.Context(command) as context:
            for name in command.list_commands(context):
                below = command.get_command(context, name)
                assert below is not None
                yield from commands(below, f"{path} {name}")


def settings(tree: Any, path: str) -> Iterator[str]:
    """Yield the keys of all settings; an empty mapping is a setting of its own."""
    if not isinstance(tree, dict) or not tree:
        yield path
        return
    for name, value in tree.items():
        yield from settings(value, f"{path}.{name}")


# -- REST -----------------------------------------------------------------------------------------------------


def openapi() -> dict[str, Any]:
    """Return what `superlearner openapi` prints."""
    done = CliRunner().invoke(main, ["openapi"], catch_exceptions=False)
    document: dict[str, Any] = json.loads(done.stdout)
    return document


def routes(document: dict[str, Any]) -> Iterator[tuple[str, dict[str, Any]]]:
    for path, entries in document["paths"].items():
        for method, entry in entries.items():
            yield f"{method.upper()} {path}", entry


def accepted(entry: dict[str, Any], document: dict[str, Any]) -> list[str]:
    """Return what a request may hold: its parameters, and the fields of its body."""
    given = {each["name"]: each["required"] for each in entry["parameters"]}
    for media in entry.get("requestBody", {}).get("content", {}).values():
        body = resolved(media["schema"], document)
        given |= {name: name in body.get("required", ()) for name in body["properties"]}
    return sorted(name + REQUIRED * required for name, required in given.items())


def answered(entry: dict[str, Any], document: dict[str, Any]) -> set[str]:
    """Return the fields of a successful response."""
    return {
        field
        for status, answer in entry["responses"].items()
        if status.startswith("2")
        for media in answer.get("content", {}).values()
        for field in fields(media["schema"], document)
    }


def fields(schema: Any, document: dict[str, Any], path: str = "", depth: int = 4) -> Iterator[str]:
    """Yield the fields of a schema, and to some depth the fields of these; a list counts as what it holds."""
    if not isinstance(schema, dict) or not depth:
        return
    schema = resolved(schema, document)
    for kind in ("anyOf", "allOf", "oneOf"):
        for variant in schema.get(kind, ()):
            yield from fields(variant, document, path, depth)
    yield from fields(schema.get("items"), document, path, depth)
    for name, value in schema.get("properties", {}).items():
        yield f"{path}{name}"
        yield from fields(value, document, f"{path}{name}.", depth - 1)


def resolved(schema: dict[str, Any], document: dict[str, Any]) -> dict[str, Any]:
    while "$ref" in schema:
        schema = document["components"]["schemas"][schema["$ref"].rpartition("/")[2]]
    return schema


# -- Events ---------------------------------------------------------------------------------------------------


def emitted() -> set[str]:
    """Return the strings that may be kinds of events that the package emits.

    Kinds are literals where events are created, so they can be read from the source. The result includes other
    strings too; a recorded surface has only the kinds.
    """
    package = Path(superlearner.__file__).parent
    sources = (path for name in EMITTERS for path in (package / name).rglob("*.py"))
    return {text for path in sources for text in texts(ast.parse(path.read_text(encoding="utf-8")))}


def texts(tree: ast.AST) -> Iterator[str]:
    """Yield the strings of a module, except those that it only compares with.

    >>> [*texts(ast.parse("emit('moved') if kind == 'moving' or kind in {'lost', 'left'} else None"))]
    ['moved']
    """
    compared: set[int] = set()
    for node in ast.walk(tree):  # parents first
        compared.update(map(id, compared_in(node)))
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in compared:
            yield node.value


def compared_in(node: ast.AST) -> list[Any]:
    match node:
        case ast.MatchValue(value=word):
            return [word]
        case ast.Compare(left=left, comparators=others):
            return [left, *others]
        case ast.Set(elts=members) | ast.Tuple(elts=members) | ast.List(elts=members):
            return members
        case ast.Dict(keys=keys):
            return keys
        case _:
            return []
