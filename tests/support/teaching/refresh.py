"""Refresh what is generated from a lesson of the course, and list what remains to be done by hand.

That is its figures, its notebook, the generated sections of its notes, its expected output, and the record of its
experiments. Review the diff: the expected output defines what is correct.
"""

import argparse
import os
import sys
from collections.abc import Iterator
from pathlib import Path

from nbclient.exceptions import CellExecutionError

from superlearner.errors import SuperlearnerError
from superlearner.teaching.authoring import build
from superlearner.teaching.authoring.figures import update_figures
from superlearner.teaching.definition.lesson import Lesson, find_lesson
from tests.support.project import lesson_notes
from tests.support.teaching import record_experiments, solved_lessons
from tests.support.teaching.judge_solution import LESSONS, SOLUTIONS, corpus, exercises
from tests.support.teaching.lesson_kit import to_try
from tests.support.teaching.mutants import equivalent, mutants_of
from tests.support.teaching.stated_rules import RULES


def refresh(lesson: Lesson, *, experiments: bool) -> list[str]:
    """Write the generated files, unless the lesson has problems; return what remains to be done."""
    figures, _ = update_figures([lesson])  # `check` reports the failures
    for path in (*figures, *build.build([lesson])):
        _wrote(path)
    if problems := build.check(lesson.folder):
        return [*problems, "Then run this command again, because the lesson has not been run."]
    _update(lesson_notes.page_of(lesson), lesson_notes.updated(lesson))
    if lesson.questions():
        _say(f"Running {lesson.name} with its solutions.")
        try:
            _update(solved_lessons.output_file(lesson.name), solved_lessons.record(lesson.name))
        except CellExecutionError as error:
            return [f"Fix this cell, and run this command again. {error}"]
    # Each record has new times and ids, so an unchanged experiment keeps its old one.
    if record_experiments.is_outdated(lesson) or (experiments and record_experiments.read(lesson)):
        _say("Recording its experiments.")
        _update(record_experiments.file_of(lesson), record_experiments.record(lesson))
    return list(by_hand(lesson))


def by_hand(lesson: Lesson) -> Iterator[str]:
    """Yield what the tests require of this lesson, and only its author can write."""
    if lesson.questions():
        outcomes = dict(solved_lessons.expected_verdicts(lesson.name))
        for id in to_try(lesson):
            if outcomes.get(id) != "passed":
                yield f"Make the solved lesson pass {id!r}. Its verdict is: {outcomes.get(id, 'none')}."
    if lesson.part and not lesson_notes.page_of(lesson).exists():
        yield f"Write {_shown(lesson_notes.page_of(lesson))}, and run this command again."
    folder, files = SOLUTIONS / lesson.name, corpus(lesson.name)
    for id in exercises(lesson):
        if not any(path.parent.name == id and path.name.startswith("wrong_") for path in files):
            yield f"Add a wrong solution: {_shown(folder / id / 'wrong_NAME.py')}."
    for id in sorted({path.parent.name for path in files} - exercises(lesson).keys()):
        yield f"Rename or delete {_shown(folder / id)}, whose exercise no longer exists."
    mutants = mutants_of(lesson)
    for id, listed in equivalent(lesson).items():
        for name in sorted(listed.keys() - mutants.get(id, {}).keys()):
            yield f"Delete {name!r} from {_shown(folder / 'equivalent_mutants.toml')}: it no longer exists."


def reminders(lesson: Lesson) -> Iterator[str]:
    """Yield what depends on the kind of change."""
    if (notes := lesson_notes.page_of(lesson)).exists():
        yield f"If its length has changed, update the timing in {_shown(notes)}."
    if record_experiments.file_of(lesson).exists():
        yield "If an experiment has changed, run this command with --experiments."
    if (rules := RULES / f"{lesson.name}.toml").exists():
        yield f"If it states a new rule, add that to {_shown(rules)}."
    if exercises(lesson):
        command = f"python -m tests.support.teaching.mutants {lesson.name}"
        yield f"If a solution or a check has changed, `{command}` lists the mutants that pass."
    yield f"Review `git diff`, and run `pytest --lesson {lesson.name}`."


def _update(path: Path, text: str | None) -> None:
    if text is not None and not (path.exists() and path.read_text("utf-8") == text):
        path.write_text(text, "utf-8")
        _wrote(path)


def _wrote(path: Path) -> None:
    _say(f"Wrote {_shown(path)}")


def _shown(path: Path) -> str:
    return Path(os.path.relpath(path, LESSONS.parent)).as_posix()


def _say(line: str) -> None:
    print(line, flush=True)  # noqa: T201


def main(arguments: list[str] | None = None) -> int:
    """Return 1 if something must still be done by hand."""
    parser = argparse.ArgumentParser(prog="python -m tests.support.teaching.refresh", description=__doc__)
    parser.add_argument("lessons", nargs="+", metavar="LESSON", help="a number or a folder's name")
    parser.add_argument(
        "--experiments", action="store_true", help="renew the record of the experiments, if it has one"
    )
    options = parser.parse_args(arguments)
    try:
        lessons = [find_lesson(name, LESSONS) for name in options.lessons]
    except SuperlearnerError as error:
        parser.error(str(error))
    code = 0
    for lesson in lessons:
        if to_do := refresh(lesson, experiments=options.experiments):
            _say("\n- ".join([f"\nStill to do for {lesson.name}:", *to_do]))
            code = 1
        _say("\n- ".join(["\nBefore you commit:", *reminders(lesson)]))
    return code


if __name__ == "__main__":
    sys.exit(main())
