"""Every operation works over REST, as a command and in Python, and returns what it declares.

Each module of operations needs an ``examples_<group>.py`` next to this file, with an `Example` for each operation.
"""

import importlib
from pathlib import Path

import jsonschema
import pytest

from superlearner.arsenal import Operation, Registry
from superlearner.arsenal.reference.openapi import document
from superlearner.arsenal.registry import load
from tests.support.arsenal import arsenal_kit
from tests.support.arsenal.arsenal_kit import Example, by_command, by_python, by_rest, fetch

REGISTRY = load(Registry())
DOCUMENT = document(REGISTRY)
OPERATIONS = list(REGISTRY)
EXAMPLES: dict[str, Example] = {}
for _path in sorted(Path(arsenal_kit.__file__).parent.glob("examples_*.py")):
    EXAMPLES |= importlib.import_module(f"tests.support.arsenal.{_path.stem}").EXAMPLES

each_operation = pytest.mark.parametrize("operation", OPERATIONS, ids=lambda operation: operation.name)


def test_every_operation_has_an_example_and_every_example_an_operation():
    assert sorted(EXAMPLES) == sorted(operation.name for operation in OPERATIONS)


def entry(operation: Operation):
    return DOCUMENT["paths"][f"/api/v1{operation.route.path}"][operation.method.lower()]


def fits(operation: Operation, status: int, body) -> None:
    """Fail if a result does not match its schema in the OpenAPI document."""
    told = entry(operation)["responses"][str(status)]
    if body is None:
        assert "content" not in told
        return
    schema = {**told["content"]["application/json"]["schema"], "components": DOCUMENT["components"]}
    jsonschema.Draft202012Validator(schema).validate(body)


def rest(world, server, operation: Operation, given):
    url, token = server.url, server.tokens[operation.access]
    # An unconfirmed request has no effect: everything from the setup still exists afterwards.
    if operation.dangerous:
        asked = by_rest(url, token, operation, given, confirm=False)
        assert (asked.status, asked.code) == (409, "not_confirmed")
    answer = by_rest(url, token, operation, given)
    assert answer.status == operation.status, answer.body
    if operation.creates is not None:
        assert answer.headers["Location"].startswith("/api/v1/")
    return answer.json if answer.body else None


def command(world, server, operation: Operation, given):
    return by_command(operation, given)


def python(world, server, operation: Operation, given):
    return by_python(world, operation, given)


@pytest.mark.slow
@each_operation
def test_every_interface_matches_openapi(operation, world, server):
    example, given = EXAMPLES[operation.name], None
    for face in (rest, command, python):
        if given is None or not operation.reads:
            world.tidy()
            given = example.given(world)
        body = face(world, server, operation, given)
        fits(operation, operation.status, body)
        example.check(world, body, given)


@pytest.mark.slow_after(5)
@each_operation
def test_unknown_parameter_is_rejected(operation, server):
    given = {**dict.fromkeys(operation.in_path, "nobody"), "no_such_parameter": 1}
    url = f"{server.url}/api/v1{operation.route.fill(given)}"
    token = server.tokens["admin"]
    if operation.takes_body:
        answer = fetch(url, token=token, method=operation.method, body={"no_such_parameter": 1})
    else:
        answer = fetch(f"{url}?no_such_parameter=1", token=token, method=operation.method)
    assert (answer.status, answer.code) == (422, "invalid_parameters")
    assert answer.json["error"]["details"]["problems"]
