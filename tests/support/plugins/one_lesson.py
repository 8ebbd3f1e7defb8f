"""``pytest --lesson 21`` runs the tests about one lesson, from every suite that needs no root.

Those are the tests that name the lesson in a parameter, in their own code, or in their module's other code: by its
folder, or, in ``tests/teaching``, by its number in quotes.
"""

import ast
import re
from functools import cache
from pathlib import Path

import pytest

LESSONS = Path(__file__).parents[3] / "lessons"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--lesson", help="run all tests about this lesson, given by its number or name")


def pytest_configure(config: pytest.Config) -> None:
    if config.option.lesson:
        from superlearner.errors import SuperlearnerError
        from superlearner.teaching.definition.lesson import find_lesson

        try:
            config.option.lesson = find_lesson(config.option.lesson, LESSONS).name
        except SuperlearnerError as error:
            raise pytest.UsageError(str(error)) from None
        config.option.markexpr = "not network"


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if lesson := config.option.lesson:
        others = {item for item in items if lesson not in lessons_of(item)}
        config.hook.pytest_deselected(items=list(others))
        items[:] = [item for item in items if item not in others]


def lessons_of(item: pytest.Item) -> set[str]:
    """Return the lessons that a test is about. If its parameters name any, those decide."""
    if not isinstance(item, pytest.Function):
        return set()
    by_number = item.path.parent.parent.name == "teaching"
    values = item.callspec.params.values() if hasattr(item, "callspec") else ()
    case = " ".join(
        [item.name.partition("[")[2], *(repr(value) for value in values if isinstance(value, str))]
    )
    tests, rest = code_of(item.path)
    own = tests.get(item.originalname, "")
    return named_in(case, by_number) or named_in(own, by_number) | named_in(rest, by_number)


@cache
def code_of(path: Path) -> tuple[dict[str, str], str]:
    """Return the code of each test of a module, and the rest of its code."""
    tests = {}
    rest = []
    for node in ast.parse(path.read_bytes()).body:
        if getattr(node, "name", "").startswith("test_"):
            tests[node.name] = ast.unparse(node)
        else:
            rest.append(ast.unparse(node))
    return tests, "\n".join(rest)


@cache
def named_in(text: str, by_number: bool) -> set[str]:
    numbers = re.findall(r"'(\d\d)'", text) if by_number else ()
    return {name for name in lesson_names() if name in text or name[:2] in numbers}


@cache
def lesson_names() -> list[str]:
    return [path.parent.name for path in LESSONS.glob("*/lesson.md")]
