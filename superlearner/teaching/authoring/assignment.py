"""Copies a lesson without its solutions, as an assignment."""

import ast
import json
import re
import shutil
import tokenize
import zipfile
from pathlib import Path

from superlearner.teaching.authoring.lint import place_in_checks
from superlearner.teaching.authoring.mistake_examples import mistakes_with_examples, without_examples
from superlearner.teaching.authoring.source_edits import is_future_import
from superlearner.teaching.authoring.used_files import unused_files
from superlearner.teaching.authoring.withheld_predictions import WITHHELD, predictions_of, without_answers
from superlearner.teaching.authoring.withheld_walkthroughs import without_walkthroughs
from superlearner.teaching.authoring.written_solutions import written_solutions
from superlearner.teaching.definition.lesson import InvalidLesson, Lesson
from superlearner.teaching.definition.lesson_files import RECORDINGS, files_in, notebook_files
from superlearner.teaching.definition.lesson_text import Cell
from superlearner.teaching.definition.notebook import PROOF
from superlearner.teaching.definition.walkthroughs import walkthroughs_of
from superlearner.teaching.loader.source import statements

_CELLS = "<cells>"
_IMAGES = (".gif", ".jpeg", ".jpg", ".png", ".svg", ".webp")
#: A prediction with a choice, in code, a comment or the text.
_ANSWERED = re.compile(r"""\bq\.predict\((\s*[^\s,()=]+\s*,|[^()]*\bchoice\s*=)\s*["']\w[^"'\n]*["']""")


def without_solutions(lesson: Lesson, parent: Path) -> Lesson:
    """Copy a lesson into the folder `parent`, without marked solutions, proofs, examples and predictions' answers.

    An earlier version's assignment loses the answers that it still has.
    The walkthroughs that play a worked solution are recorded. Those that only a marked solution shows are removed,
    and so are the files that only the removed parts name or import.

    Raises
    ------
    InvalidLesson
        If a marker is not understood, a prediction is answered outside markers, a walkthrough fails, a
        walkthrough, an example or a prediction's ``why`` cannot be removed, or the lesson does not use a file.
    """
    for cell in lesson.cells():
        lesson.cut(cell, solution=False)  # here, an error has the author's line number
    copy = _copy(lesson, parent)
    _refuse_unused_files(lesson)
    (copy.folder / "lesson.md").write_text(_text(copy), "utf-8")
    _refuse_answers(lesson, copy)
    withheld = _walkthroughs_in(lesson) - _walkthroughs_in(copy)
    recorded = {"walkthroughs": _recordings(lesson, withheld)}
    (copy.folder / RECORDINGS).write_text(json.dumps(recorded), "utf-8")
    _reduce_modules(lesson, copy, withheld)
    for name in unused_files(copy.folder):
        (copy.folder / name).unlink()
    return copy


def without_written_solutions(lesson: Lesson, parent: Path) -> Lesson:
    """Return a lesson with an assignment's text that still has its worked solutions; if needed, a copy in `parent`."""
    return _copy(lesson, parent) if written_solutions(lesson) else lesson


def _copy(lesson: Lesson, parent: Path) -> Lesson:
    """Copy a lesson without its written solutions, and without the images that only those show."""
    hidden = written_solutions(lesson)
    whole = lesson.text()
    text = "".join(f"{line}\n" for number, line in enumerate(whole.splitlines(), 1) if number not in hidden)
    copy = Lesson(parent / lesson.name)
    for name, path in (notebook_files(lesson) | files_in(lesson.folder)).items():
        is_withheld = path.suffix.lower() in _IMAGES and name in whole and name not in text
        if is_withheld or _is_our_archive(path):
            continue
        (copy.folder / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(path, copy.folder / name)
    (copy.folder / "lesson.md").write_text(text, "utf-8")
    return copy


def _refuse_unused_files(lesson: Lesson) -> None:
    if unused := [name for name in unused_files(lesson.folder) if not _is_our_archive(lesson.folder / name)]:
        raise InvalidLesson(
            f"{lesson.name} neither names nor imports {', '.join(unused)}, which students would get; nothing was "
            "written. Move each such file out of the lesson's folder. If students need it, name it in a comment in "
            "check.py; a folder's name with a slash, as in data/, stands for all its files."
        )


def _is_our_archive(path: Path) -> bool:
    """Return whether a file is a lesson package or an autograder, either of which may contain the solutions."""
    try:
        with zipfile.ZipFile(path) as archive:
            return archive.comment.startswith(b"superlearner ")
    except zipfile.BadZipFile:
        return False


def _text(lesson: Lesson) -> str:
    lines = lesson.text().splitlines()
    for cell in reversed(lesson.cells()):
        if cell.kind == "code" and cell.source:
            start = cell.line - 1
            lines[start : start + cell.source.count("\n") + 1] = _source(lesson, cell).split("\n")
    return "\n".join(lines) + "\n"


def _source(lesson: Lesson, cell: Cell) -> str:
    return "" if PROOF in cell.tags else lesson.cut(cell, solution=False)


def _refuse_answers(lesson: Lesson, copy: Lesson) -> None:
    if answered := _ANSWERED.search(copy.text()):
        line = lesson.text().count("\n", 0, max(lesson.text().rfind(answered[0]), 0)) + 1
        raise InvalidLesson(
            f"{lesson.name}/lesson.md:{line}: {' '.join(answered[0].split())}) would give students the answer, so "
            "nothing was written. Put it between ### BEGIN SOLUTION and ### END SOLUTION, and the call without a "
            "choice into the starter."
        )


def _recordings(lesson: Lesson, withheld: set[str]) -> dict[str, dict[str, str]]:
    from superlearner.teaching.questions.walkthroughs import show_walkthrough  # loads the debugger

    if not lesson.has_solutions:
        return dict(json.loads((lesson.folder / RECORDINGS).read_bytes())["walkthroughs"])
    with lesson.importing():
        shown = {
            id: show_walkthrough(lesson, id)
            for id, one in walkthroughs_of(lesson).items()
            if one.of and id not in withheld
        }
    return {id: {"text": one.text, "html": one.html} for id, one in shown.items()}


def _walkthroughs_in(lesson: Lesson) -> set[str]:
    return set(re.findall(r"""q\.walkthrough\(\s*["']([^"']+)""", lesson.text()))


def _cells_as_module(lesson: Lesson) -> str:
    """Return the code cells as one module. It is a single ``if``, so that no import in it is removed as unused."""
    cells = {number: cell.source for number, cell in enumerate(lesson.cells(), 1) if cell.kind == "code"}
    body = [one.node for one in statements(cells) if one.node and not is_future_import(one.node)]
    return ast.unparse(ast.If(ast.Constant(1), [*body, ast.Pass()], []))


def _reduce_modules(lesson: Lesson, copy: Lesson, withheld: set[str]) -> None:
    """Remove the mistakes' examples, the predictions' answers and the `withheld` walkthroughs from `copy`."""
    modules = {_CELLS: _cells_as_module(copy)}  # they may use a definition that the modules no longer do
    for name, path in files_in(copy.folder).items():
        if path.suffix == ".py":
            with tokenize.open(path) as file:
                modules[name] = file.read()
    examples = [mistake.example for mistake in mistakes_with_examples(lesson)]
    try:
        reduced = without_examples(modules, examples)
    except SyntaxError as error:
        raise InvalidLesson(
            f"{lesson.name}/{error.filename}:{error.lineno}: this file is not valid Python, so it cannot be "
            "searched for examples. Fix it, or move it out of the lesson's folder."
        ) from None
    reduced = without_walkthroughs(reduced, withheld)
    reduced = without_answers(reduced, predictions_of(lesson))
    for name, source in reduced.items():
        if name != _CELLS and source != modules[name]:
            (copy.folder / name).write_text(source, "utf-8")
    for mistake in mistakes_with_examples(copy):
        raise InvalidLesson(
            f"{place_in_checks(lesson, mistake.id)}: the example of {mistake.id} is computed, so it cannot be "
            "removed. Write it out as a string or a dict."
        )
    for prediction in predictions_of(copy):
        for option in WITHHELD:
            if getattr(prediction, option):
                raise InvalidLesson(
                    f"{place_in_checks(lesson, prediction.id)}: the {option} of the prediction {prediction.id} is "
                    f"computed, so it cannot be withheld, and nothing was written. "
                    f"Write it out as Prediction(..., {option}=...)."
                )
    for id in sorted(withheld & walkthroughs_of(copy).keys()):
        raise walkthroughs_of(lesson)[id].invalid(
            lesson,
            f"is computed, so it cannot be withheld. Write Walkthrough({id!r}, ...) out in WALKTHROUGHS",
        )
