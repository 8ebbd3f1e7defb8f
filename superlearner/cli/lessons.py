"""``lessons``: list, write, check and share lessons, grade exercises, and summarise a class's progress."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import click

from superlearner._util.paths import local_path
from superlearner.cli.command_group import CommandGroup
from superlearner.cli.grading import autograder, grade, refuse_ambiguous
from superlearner.cli.output import echo, json_option, print_json, warn_unless_csv, write_file
from superlearner.cli.signals import stops_cleanly
from superlearner.errors import SuperlearnerError
from superlearner.views.text import numbers as fmt

if TYPE_CHECKING:
    from superlearner.teaching.definition.lesson import Lesson


class LessonsBroken(SuperlearnerError):
    """A lesson or its notebook is invalid or outdated."""

    code = "lessons_broken"


_solutions_option = click.option(
    "--with-solutions/--without-solutions",
    "solutions",
    default=None,
    help="Whether students get the worked solutions, marked answers and the mistakes' examples.",
)


def _folder_of(argument: str | None) -> Path:
    """Return the folder that a command's argument names: a lesson's, or one of lessons; by default the nearest."""
    from superlearner.teaching.definition.lesson import find_lesson, lessons_folder

    if argument is None:
        return lessons_folder()
    return Path(argument).resolve() if Path(argument).is_dir() else find_lesson(argument).folder


def _lesson(argument: str) -> Lesson:
    """Return the lesson with this number, name or folder."""
    from superlearner.teaching.definition.lesson import Lesson, find_lesson, find_lessons

    if Path(argument, "lesson.md").is_file():
        return Lesson(Path(argument).resolve())
    found = find_lesson(argument)
    # Not among all lessons: a teacher may also have added the handout under its earlier name.
    refuse_ambiguous(argument, find_lessons(found.folder.parent))
    return found


@click.group(cls=CommandGroup)
def lessons() -> None:
    """List, write, check, share and grade lessons."""


@lessons.command("list")
@json_option
def list_lessons(*, as_json: bool) -> None:
    """List the course's lessons, added ones and your own."""
    from superlearner.teaching.definition.lesson import all_lessons, describe

    rows = [describe(lesson) for lesson in all_lessons()]
    if as_json:
        print_json(rows)
        return
    header = ("name", "title", "exercises", "predictions")
    echo(fmt.table(header, [tuple(str(row[column]) for column in header) for row in rows]))


@lessons.command("copy")
@click.argument("folder", metavar="[DIR]", required=False, type=click.Path(file_okay=False, path_type=Path))
def copy_lessons(folder: Path | None) -> None:
    """Copy or update your notebooks as `lab` does, without starting anything.

    The copies go into DIR, by default ~/superlearner. Missing or empty notebooks are restored and untouched ones
    are updated. A notebook that you have edited or run is kept, and its new version is saved next to it.

    On JupyterHub, run this as the student each time that their server starts.
    """
    from superlearner.teaching.learner.notebook_copies import copy_notebooks, home_folder

    root = local_path(folder or home_folder(), "DIR").resolve()
    echo(copy_notebooks(root).summary(root))


@lessons.command("new")
@click.argument("topic")
@click.option(
    "--protocol", is_flag=True, help="Write a protocol lesson, with a walkthrough, an exercise and a puzzle."
)
@json_option
def new_lesson(topic: str, *, protocol: bool, as_json: bool) -> None:
    """Create a small working lesson to edit: superlearner lessons new "A queue that is full"."""
    from superlearner.teaching.authoring.new_lesson import create_lesson

    path = create_lesson(topic, protocol=protocol)
    files = [path / "lesson.md", *sorted(path.glob("*.py"))]
    report([str(file) for file in files], as_json=as_json, key="written")


@lessons.command("preview")
@click.argument("lesson")
@click.option("--open/--no-open", "show", default=True, help="Open the page in your browser.")
@json_option
def preview_lesson(lesson: str, *, show: bool, as_json: bool) -> None:
    """Show the learner's notebook beside the lesson's text, as a web page."""
    from superlearner.teaching.authoring.preview import write_preview

    page = write_preview(_lesson(lesson))
    report([str(page)], as_json=as_json, key="written")
    if show:
        click.launch(page.as_uri())


@lessons.command("build")
@click.argument("folder", metavar="[LESSON|DIR]", required=False)
@click.option(
    "--check", "only_check", is_flag=True, help="Write nothing; fail if a notebook is not up to date."
)
@json_option
def build_lessons(folder: str | None, *, only_check: bool, as_json: bool) -> None:
    """Build the learners' notebooks, without solutions, into the notebooks folder next to the lessons.

    LESSON is a lesson's number or name; DIR is its folder, or a folder of lessons.
    """
    from superlearner.teaching.authoring import build
    from superlearner.teaching.authoring.figures import update_figures

    path = _folder_of(folder)
    found = build.lessons_in(path)
    if not found:
        raise LessonsBroken(f"{path} contains no lesson: a lesson is a folder with a lesson.md file.")
    changed, failures = update_figures(found, write=not only_check)
    changed += build.stale(found) if only_check else build.build(found)
    report([str(path) for path in changed], as_json=as_json, key="stale" if only_check else "written")
    broken = build.unbuildable(found)
    if broken:
        raise LessonsBroken(f"Not built: {' '.join(broken)}")
    if failures:
        raise LessonsBroken(f"Figures not drawn: {' '.join(failures)}")
    if only_check and changed:
        names = ", ".join(path.name for path in changed)
        raise LessonsBroken(
            f"Not up to date: {names}. Run `superlearner lessons build` and commit the result."
        )


@lessons.command("check")
@click.argument("folder", metavar="[LESSON|DIR]", required=False)
@click.option(
    "--run",
    is_flag=True,
    help="Also run each cell, experiment, starter, solution, likely mistake and puzzle on a simulated cluster.",
)
@json_option
def check_lessons(folder: str | None, *, run: bool, as_json: bool) -> None:
    """Check the lessons for problems: code, ids, tags, hints and outdated notebooks.

    LESSON is a lesson's number or name; DIR is its folder, or a folder of lessons.
    """
    from superlearner.teaching.authoring import build
    from superlearner.teaching.authoring.dry_run import simulated_complaints

    path = _folder_of(folder)
    problems = build.check(path)
    warnings: list[str] = []
    if run and not problems:
        problems = simulated_complaints(build.lessons_in(path), warnings.append)
    if as_json:
        print_json({"problems": problems, "warnings": warnings} if run else {"problems": problems})
    else:
        report(problems, as_json=False, key="problems")
        for warning in warnings:
            echo(warning, err=True)
    if problems:
        raise LessonsBroken(f"{fmt.count(len(problems), 'problem')} found in the lessons.")
    if run and not as_json:
        doubt = f", with {fmt.count(len(warnings), 'warning')}" if warnings else ""
        echo(f"Every cell, prediction, exercise and puzzle ran as expected{doubt}.", err=True)


@lessons.command("pack")
@click.argument("lesson")
@click.option(
    "--output",
    type=click.Path(dir_okay=False, path_type=Path),
    help="The file to write.  [default: LESSON.zip]",
)
@_solutions_option
@json_option
def pack_lesson(lesson: str, output: Path | None, *, solutions: bool | None, as_json: bool) -> None:
    """Pack a lesson and its files into a zip file for students. LESSON is its number, name or folder.

    Either --with-solutions or --without-solutions is required.
    """
    from superlearner.teaching.authoring.figures import figure_problems
    from superlearner.teaching.authoring.lint import problems
    from superlearner.teaching.authoring.package import pack

    found = _lesson(lesson)
    if solutions is None:
        raise click.UsageError(
            f"Choose whether students get the solutions of {found.name}; nothing was written. Pass "
            "--without-solutions for an assignment, or --with-solutions for self-study."
        )
    if wrong := problems(found) or figure_problems([found]):
        raise LessonsBroken(f"{found.name} was not packed: {' '.join(wrong)}")
    path = local_path(output or f"{found.name}.zip", "--output")
    packed = pack(found, path, solutions=solutions)
    echo("\n  ".join(["Students get these files:", *packed.files]), err=True)
    for warning in packed.warnings:
        echo(warning, err=True)
    report([str(path)], as_json=as_json, key="written")


@lessons.command("add")
@click.argument("file", type=click.Path(exists=True, path_type=Path))
@click.option(
    "--into",
    type=click.Path(file_okay=False, path_type=Path),
    help="Your folder of notebooks.  [default: the one that `superlearner lab` opens]",
)
@json_option
def add_lesson(file: Path, into: Path | None, *, as_json: bool) -> None:
    """Add or update a teacher's lesson or syllabus. Your own work is never overwritten.

    FILE is a lesson's zip file or folder, or a syllabus whose name ends in .yaml.

    A lesson contains code that will run as you: add lessons only from people you trust.
    """
    from superlearner.teaching.authoring.package import add
    from superlearner.teaching.authoring.syllabus_check import is_syllabus
    from superlearner.teaching.learner.notebook_copies import copy_notebooks, home_folder

    if is_syllabus(file):
        _add_syllabus(file, as_json=as_json)
        return
    folder = local_path(into or home_folder(), "--into")
    lesson = add(file)
    copies = copy_notebooks(folder, only=lesson)
    notebook = folder / f"{lesson.name}.ipynb"
    if as_json:
        print_json({"lesson": lesson.name, "notebook": notebook, "copies": copies})
        return
    command = f"superlearner lab {into}" if into else "superlearner lab"
    echo("\n".join([f"Added {lesson.name}. Run `{command}` and open {notebook}.", *copies.notices()]))


def _add_syllabus(file: Path, *, as_json: bool) -> None:
    from superlearner.teaching.authoring.syllabus_check import add_syllabus
    from superlearner.teaching.definition.lesson import all_lessons
    from superlearner.teaching.definition.syllabus_file import installed_path

    added = add_syllabus(file, all_lessons())
    weeks = added.syllabus.weeks
    if as_json:
        rows = [
            {
                "title": week.title,
                "date": week.date and week.date.isoformat(),
                "lessons": [one.name for one in week.lessons],
                "note": week.note,
            }
            for week in weeks
        ]
        print_json({"syllabus": installed_path(), "weeks": rows, "warnings": added.warnings})
        return
    for warning in added.warnings:
        echo(warning, err=True)
    echo(f"Added a syllabus of {fmt.count(len(weeks), 'week')}. To remove it, delete {installed_path()}.")


@lessons.command("site")
@click.argument("folder", type=click.Path(path_type=Path))
@click.option(
    "--pyodide",
    "runtime",
    type=click.Path(exists=True, path_type=Path),
    help="Pyodide's npm package, as an archive or a folder. By default it is downloaded with npm.",
)
@click.option(
    "--manual",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="A folder with the manual as HTML, to publish with the lessons.",
)
@click.option(
    "--record/--no-record",
    default=True,
    help="Run each lesson, to show its experiments and charts on its readable page. This takes minutes.",
)
@click.option(
    "--syllabus",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="A YAML file that arranges the lessons by week.",
)
@_solutions_option
@json_option
def build_site(
    folder: Path,
    runtime: Path | None,
    manual: Path | None,
    *,
    record: bool,
    syllabus: Path | None,
    solutions: bool | None,
    as_json: bool,
) -> None:
    """Write a static web site with the course and your own lessons: pages to read, and notebooks that run there.

    By default, the course keeps its solutions, which are public. Lessons that you have written or edited lose theirs.
    """
    from superlearner.teaching.authoring.syllabus_check import check_syllabus
    from superlearner.teaching.definition.lesson import all_lessons
    from superlearner.teaching.site import build as site

    local_path(folder, "FOLDER")
    progress = partial(echo, err=True)
    checked = check_syllabus(syllabus, all_lessons()) if syllabus else None
    for warning in checked.warnings if checked else ():
        progress(warning)
    with stops_cleanly():
        warnings = site.build_site(
            folder,
            all_lessons(),
            runtime,
            manual,
            record=record,
            solutions=solutions,
            syllabus=checked,
            progress=progress,
        )
    if warnings:
        echo(warnings, err=True)
    report([str(folder / "index.html")], as_json=as_json, key="written")


_OUTPUT = click.Path(dir_okay=False, writable=True, path_type=Path)


def _replaceable(context: click.Context, option: click.Parameter, path: Path | None) -> Path | None:
    """Allow replacing only an earlier report: ``--save *.csv`` would otherwise destroy a submission."""
    from superlearner.teaching.ui.classroom import is_report

    if path is not None and path.is_file() and path.stat().st_size:
        with path.open("rb") as file:
            if not is_report(file.read(200)):
                raise click.BadParameter(
                    f"{path} exists and is not an earlier report. Nothing was written; choose a new file name."
                )
    return path


@lessons.command("class")
@click.argument("files", nargs=-1, required=True, type=click.Path(exists=True, path_type=Path))
@click.option("--names", is_flag=True, help="List the files of the learners who have not done a step.")
@click.option("--by-folder", is_flag=True, help="Treat all files in one folder as one learner's.")
@click.option(
    "--save", type=_OUTPUT, callback=_replaceable, help="Write a web page with a chart to this file."
)
@click.option(
    "--gradebook", type=_OUTPUT, callback=_replaceable, help="Write one CSV row per learner to this file."
)
@json_option
def show_class(
    files: tuple[Path, ...],
    *,
    names: bool,
    by_folder: bool,
    save: Path | None,
    gradebook: Path | None,
    as_json: bool,
) -> None:
    """Summarise a class's progress from exported files, or folders and zip archives of them.

    An export carries a random learner id. Files with the same id and name are merged, keeping the best outcome and
    the earliest first attempt. Different names stay apart, since students may have shared a computer. Each Binder
    session gets a new id unless the learner uses "Import progress", and files from version 0.1 have none. To merge
    such files, put each learner's into one folder, and use --by-folder.

    Names come from the file name or, if that is just "progress", from the folder. In the gradebook, a name that a
    spreadsheet would misread is prefixed with an apostrophe. No file but an earlier report is overwritten.

    Files may have been re-saved from a spreadsheet. An unreadable one is skipped and reported. A file may be up to
    8 MiB. An archive may unpack to 64 MiB in about 10,000 files, and may contain one more level of archives.
    """
    from superlearner.teaching.ui.classroom import Classroom

    classroom = Classroom(files, names=names, by_folder=by_folder)
    if save is not None:
        write_file(save, classroom.to_html())
    if gradebook is not None:
        warn_unless_csv(gradebook)
        write_file(gradebook, f"\ufeff{classroom.gradebook()}")  # Excel needs the mark to recognise UTF-8
    notes = {"left_out": classroom.left_out, "warnings": classroom.warnings}
    if as_json:
        print_json({"learners": len(classroom.learners), "steps": list(classroom.steps()), **notes})
    elif written := [str(path) for path in (save, gradebook) if path]:
        echo("\n".join((*classroom.left_out, *classroom.warnings, *written)))
    else:
        echo(repr(classroom))


@lessons.command("starter")
@click.argument("lesson")
def print_starter(lesson: str) -> None:
    """Print a lesson's exercises as a Python file: superlearner lessons starter 13 > supervisor.py."""
    from superlearner.teaching.submissions.starter import starter_file

    echo(starter_file(_lesson(lesson)), nl=False, utf8=True)


lessons.add_command(grade)
lessons.add_command(autograder)


def report(lines: list[str], *, as_json: bool, key: str) -> None:
    """Print `lines`, or with `as_json` a document that has them under `key`."""
    if as_json:
        print_json({key: lines})
        return
    for line in lines:
        echo(line)
