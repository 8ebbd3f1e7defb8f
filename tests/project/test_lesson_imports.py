"""Our lessons should need only the API that teachers get. The internal names that they still import are listed."""

import ast
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path

import pytest

from superlearner.teaching.definition.exercise_script import plain
from superlearner.teaching.definition.lesson import Lesson, find_lessons
from tests.support.project.api_reference import CLASSES, MODULES

ROOT = Path(__file__).parents[2]
#: Each line has a lesson and a name. Lines are only ever removed.
LISTED = Path(__file__).with_name("internal_lesson_imports.txt")

#: The course's own applications, and the modules that the manual offers to authors.
ALLOWED = (
    "superlearner.examples.",
    "superlearner.teaching.content.",
    "superlearner.teaching.finders.",
    "superlearner.teaching.grading.seeds.combined.",
    "superlearner.teaching.seeds.",
    "superlearner.teaching.ui.quiz.Quiz.",
)


def imported_names(lesson: Lesson) -> Iterator[str]:
    """Yield the full name of everything that a lesson's modules and solved cells import."""
    modules = [path.read_text("utf-8") for path in lesson.folder.rglob("*.py")]
    cells = [plain(cell.source) for cell in lesson.cells() if cell.kind == "code"]
    for source in (*modules, *cells):
        for node in ast.walk(ast.parse(source)):
            if isinstance(node, ast.Import):
                yield from (alias.name for alias in node.names)
            elif isinstance(node, ast.ImportFrom):
                yield from (f"{node.module}.{alias.name}" for alias in node.names)


def is_internal(name: str) -> bool:
    if not name.startswith("superlearner.") or name in MODULES + CLASSES or f"{name}.".startswith(ALLOWED):
        return False
    module, _, attribute = name.rpartition(".")
    return module not in MODULES or attribute not in getattr(import_module(module), "__all__", [attribute])


def internal_imports() -> set[str]:
    lessons = find_lessons(ROOT / "lessons")
    return {f"{one.name} {name}" for one in lessons for name in imported_names(one) if is_internal(name)}


@pytest.mark.slow
def test_internal_imports_of_lessons_only_decrease():
    found = internal_imports()
    listed = set(LISTED.read_text("utf-8").splitlines())
    assert sorted(found - listed) == [], "use a name from the API reference instead"
    assert sorted(listed - found) == [], f"remove these lines from {LISTED.name}"
