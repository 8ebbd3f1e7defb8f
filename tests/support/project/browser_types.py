"""The JSON Schemas of what Python and the browser exchange, in ``superlearner/frontend/generated``.

``python -m tests.support.project.browser_types`` writes them, and then the JavaScript's types and constants.

A schema has the public classes and type aliases that its module defines. It also has the module's public constants,
as the ``const`` of its properties. The constant ``CSS`` maps selectors to their declarations.
"""

import ast
import json
import subprocess
from collections.abc import Iterator
from importlib import import_module
from inspect import getsource
from pathlib import Path
from types import ModuleType

from pydantic import TypeAdapter
from pydantic.json_schema import GenerateJsonSchema

from superlearner.arsenal.reference.field_comments import field_comments

ROOT = Path(__file__).parents[3]
GENERATED = ROOT / "superlearner/frontend/generated"
COMMAND = "python -m tests.support.project.browser_types"

#: By the name of a schema, the module that declares it.
MODULES = {
    "course": "superlearner.teaching.site.payloads",
    "dashboard": "superlearner.views.web.payloads",
    "debugger": "superlearner.views.debugger.payloads",
    "debugger_colours": "superlearner.views.debugger.colours",
    "details": "superlearner.views.controls.payloads",
    "film": "superlearner.views.debugger.film_payloads",
    "playback": "superlearner.views.stage.playback_payloads",
    "replay": "superlearner.views.replay.payloads",
    "stage": "superlearner.views.stage.payloads",
    "stage_words": "superlearner.views.stage.words",
    "stream": "superlearner.views.live.payloads",
    "toolbar": "superlearner.views.controls.toolbar_payloads",
}


def schema(name: str) -> str:
    """Return the text of a schema's file."""
    module = import_module(MODULES[name])
    defined = {key: getattr(module, key) for key in _public_names(module)}
    constants = {key: value for key, value in defined.items() if key.isupper()}
    types = {key: value for key, value in defined.items() if key not in constants}

    inputs = [(key, "serialization", TypeAdapter(kind).core_schema) for key, kind in types.items()]
    roots, definitions = _Generator(name).generate_definitions(inputs)
    for (key, _), root in roots.items():
        if root != {"$ref": f"#/$defs/{key}"}:
            assert key not in definitions, f"{module.__name__} uses two types named {key}"
            definitions[key] = root
    assert not any("__" in key for key in definitions), f"two types have the same name: {list(definitions)}"

    document = {
        "$comment": f"Generated from {module.__name__} by `{COMMAND}`. Do not edit.",
        "$defs": definitions,
        "properties": {key: {"const": value} for key, value in constants.items()},
    }
    return json.dumps(document, indent=2, ensure_ascii=False) + "\n"


def _public_names(module: ModuleType) -> Iterator[str]:
    """Yield the names that a module defines itself, except those of functions."""
    for statement in ast.parse(getsource(module)).body:
        match statement:
            case ast.ClassDef(name) | ast.Assign([ast.Name(name)]) | ast.AnnAssign(ast.Name(name)):
                if not name.startswith("_"):
                    yield name


class _Generator(GenerateJsonSchema):
    """Adds the ``#:`` comments of fields, and refers to the types of other schemas instead of copying them."""

    def __init__(self, name):
        super().__init__()
        self.others = {module: other for other, module in MODULES.items() if other != name}

    def typed_dict_schema(self, schema):
        kind = schema["cls"]
        if other := self.others.get(kind.__module__):
            return {"tsType": f'import("./{other}.js").{kind.__name__}'}
        assert kind.__doc__, f"{kind.__name__} needs a docstring"
        return _commented(super().typed_dict_schema(schema), kind)

    def dataclass_schema(self, schema):
        made = _commented(super().dataclass_schema(schema), schema["cls"])
        return made | {"required": list(made["properties"])}  # `asdict` also writes the defaults

    def default_schema(self, schema):
        return self.generate_inner(schema["schema"])

    def any_schema(self, schema):
        return {"tsType": "unknown"}

    def field_title_should_be_set(self, schema):
        return False  # a title would become a type of its own


def _commented(made: dict, kind: type) -> dict:
    for field, comment in field_comments(kind).items():
        made["properties"][field]["description"] = comment
    return made


def main() -> None:
    for path in GENERATED.glob("*.schema.json"):
        if path.name.removesuffix(".schema.json") not in MODULES:
            path.unlink()
    for name in MODULES:
        (GENERATED / f"{name}.schema.json").write_text(schema(name), encoding="utf-8")
    raise SystemExit(subprocess.call([ROOT / ".ci/javascript", "--write"]))


if __name__ == "__main__":
    main()
