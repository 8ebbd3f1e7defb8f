"""The part of ``lessons grade`` that marks a class. It is imported only then."""

import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from functools import partial
from pathlib import Path

import click

from superlearner._util.immutable import immutable
from superlearner.cli.output import echo, print_json, warn_unless_csv
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.export.parsing import SAVE_AS_UTF8, decode, has_unknown_bytes
from superlearner.teaching.marking import moodle_steps, own_table, roster_table
from superlearner.teaching.marking.marks import Mark, Scheme
from superlearner.teaching.marking.own_table import OwnTable
from superlearner.teaching.marking.pages import Pages
from superlearner.teaching.marking.results import Results
from superlearner.teaching.marking.roster import Roster
from superlearner.teaching.marking.roster_table import RosterTable
from superlearner.teaching.marking.sheets import InvalidTable
from superlearner.teaching.marking.table_file import TableFile, exclusive, read_record, read_table
from superlearner.teaching.submissions.attempts import Submission
from superlearner.teaching.submissions.best_copy import BestCopies
from superlearner.teaching.submissions.class_run import ClassRun, default_jobs
from superlearner.teaching.submissions.collection import Collector
from superlearner.teaching.submissions.files import Handout
from superlearner.teaching.submissions.grader import Grader
from superlearner.teaching.submissions.starter import challenges, exercises

_announce = partial(echo, err=True)
#: The most students that an error names.
_NAMED = 5


@immutable
class Outputs:
    """The options that say where the marks go."""

    gradebook: Path | None
    roster: Path | None
    column: str
    id_column: str | None
    pages: Path | None
    as_json: bool

    @property
    def table(self) -> Path | None:
        """The file that takes the marks."""
        return self.gradebook or self.roster


def mark_class(
    grader: Grader, paths: Sequence[Path], points: Mapping[str, float], outputs: Outputs, jobs: int | None
) -> bool:
    """Show the table of marks, and return whether every student has one. `points` is empty if none were given."""
    if outputs.pages is not None and outputs.pages.is_file():
        raise click.UsageError(
            f"For a class, --html names a folder, but {outputs.pages} is a file. Nothing was graded."
        )
    with exclusive(outputs.table, _announce) if outputs.table else nullcontext():
        return _mark(grader, paths, points, outputs, jobs)


def _mark(
    grader: Grader, paths: Sequence[Path], points: Mapping[str, float], outputs: Outputs, jobs: int | None
) -> bool:
    scheme = Scheme(grader.lesson.name, points or dict.fromkeys(grader.exercises, 1))
    roster = _read_roster(outputs.roster, outputs) if outputs.roster else None
    with _refusing(
        outputs.table, "fix that, choose a new --gradebook, or give a platform's export as --roster"
    ):
        recorded = _recorded_scheme(grader.lesson, scheme, roster, outputs.table)
        if not points and recorded != scheme:
            scheme = recorded
            grader.include(scheme.points)
            _announce(f"Using the points of the earlier marks: {_as_options(scheme)}")
        gradebook = _open_gradebook(scheme, roster, outputs)
    with tempfile.TemporaryDirectory(prefix="class-", ignore_cleanup_errors=True) as spool:
        collector = Collector(
            Path(spool),
            Handout.of(grader.lesson),
            ignored=[
                *filter(None, (outputs.roster, outputs.pages)),
                *(gradebook.own_files if gradebook else ()),
            ],
            knows=lambda student: gradebook is not None and gradebook.table.knows(student),
            has_roster=roster is not None,
        )
        submissions = collector.whole_class(paths)
        for warning in collector.warnings:
            _announce(warning)
        if not submissions:
            raise click.ClickException("No Python file or notebook was found, so nothing was graded.")
        pages = Pages(outputs.pages, grader.lesson, has_roster=roster is not None) if outputs.pages else None
        with _refusing(outputs.roster, "check --column"):
            results = Results(scheme, collector, submissions, gradebook=gradebook, pages=pages)
        _warn_of_legacy_tables(outputs)
        if gradebook is not None:
            _refuse_other_points(gradebook, submissions, scheme, recorded)
        copies = BestCopies(
            submissions, scheme.points, lambda one, grades: _announce(results.add(one, grades))
        )
        jobs = min(jobs or default_jobs(grader), len(copies.to_grade))
        _announce(f"Submissions to grade: {len(submissions)}, {jobs} at a time.")
        run = ClassRun(grader, copies.add, _announce)
        try:
            run.grade(copies.to_grade, jobs)
        except KeyboardInterrupt:
            _announce(
                f"Interrupted after {len(results.marks)} of {len(submissions)}. Their results are kept: "
                "run the same command again to continue."
            )
            raise
        finally:
            if outputs.as_json:
                print_json(results.document())
            else:
                echo(results.table(), utf8=True)
            _announce(results.summary())
            archive = _finish_pages(pages, gradebook) if pages else None
    if gradebook is not None and gradebook.problem:
        _announce(
            f"{gradebook.path.name} {gradebook.problem}, so it is not up to date. The results are kept: "
            "close or fix the file, and run the same command again. Nothing is graded twice."
        )
        return False
    run.forget()
    _explain_moodle(scheme, roster, gradebook, archive)
    return results.is_complete


@contextmanager
def _refusing(path: Path | None, advice: str) -> Iterator[None]:
    try:
        yield
    except InvalidTable as error:
        raise click.UsageError(f"{path} {error}. Nothing was graded; {error.advice or advice}.") from None


def _warn_of_legacy_tables(outputs: Outputs) -> None:
    for path in dict.fromkeys(filter(None, (outputs.roster, outputs.gradebook))):
        if has_unknown_bytes(decode(read_table(path))):
            _announce(
                f"{path} is not in UTF-8, so its accented and non-Latin letters are shown as ?, and match nothing. "
                f"A spreadsheet will garble those that are added. To fix that, {SAVE_AS_UTF8}."
            )


def _read_roster(path: Path, outputs: Outputs) -> Roster:
    with _refusing(path, "check --roster, --column and --id-column"):
        roster = Roster(read_table(path), outputs.column, outputs.id_column)
    if roster.worksheet and roster.worksheet.scale:
        raise click.UsageError(
            f"{path} has {roster.worksheet.scale!r} in place of a maximum grade. Moodle ignores numbers in an "
            "assignment that uses a scale or has no grade. Nothing was graded; set its grade type to Point and "
            "export again, or mark without --roster and --column, and enter the scale's words yourself."
        )
    if roster.is_new_column:
        _announce(f"{outputs.column!r} is a new column: {path} has none of that name.")
    return roster


def _recorded_scheme(lesson: Lesson, scheme: Scheme, roster: Roster | None, table: Path | None) -> Scheme:
    """Return `scheme` with the points and challenges of the lesson's earlier marks in `table`, if it has any."""
    if table is None:
        return scheme
    if roster is None:
        recorded = own_table.recorded_points(scheme, read_table(table), challenges(lesson))
    else:
        recorded = roster_table.recorded_points(scheme, roster, read_record(table))
    points = {**scheme.points, **recorded}
    return Scheme(scheme.lesson, {id: points.get(id, 1) for id in exercises(lesson, recorded or points)})


def _as_options(scheme: Scheme) -> str:
    return " ".join(f"--points {id}={points:g}" for id, points in scheme.points.items())


def _open_gradebook(scheme: Scheme, roster: Roster | None, outputs: Outputs) -> TableFile | None:
    path = outputs.table
    if path is None:
        return None
    warn_unless_csv(path)
    if roster is None or outputs.roster is None:
        return TableFile(path, OwnTable(scheme, read_table(path)), _announce)
    for caution in _compare_maximum(scheme, roster):
        _announce(caution)
    table = RosterTable(scheme, roster, in_place=path.resolve() == outputs.roster.resolve())
    return TableFile(path, table, _announce)


def _compare_maximum(scheme: Scheme, roster: Roster) -> Iterator[str]:
    """Yield a caution if the points do not add up to the assignment's maximum."""
    maximum = roster.maximum()
    if maximum is None or maximum == scheme.most:
        return
    advice = "Set them with --points."
    if scheme.most < maximum:
        advice = (
            f"If another lesson gives the remaining {maximum - scheme.most:g}, change nothing; "
            "otherwise set them with --points."
        )
    yield (
        f"The assignment allows {maximum:g} points, and this lesson's exercises add up to {scheme.most:g}. "
        f"Marks are not scaled. {advice}"
    )


def _refuse_other_points(
    gradebook: TableFile, submissions: Sequence[Submission], scheme: Scheme, recorded: Scheme
) -> None:
    students = gradebook.with_other_points([Mark(scheme, one, ()) for one in submissions if one.file])
    if not students:
        return
    names = ", ".join(students[:_NAMED]) + (
        f" and {len(students) - _NAMED} more" if students[_NAMED:] else ""
    )
    alternative = f", or keep the earlier points: {_as_options(recorded)}" if recorded != scheme else "."
    raise click.UsageError(
        f"{gradebook.path.name} has marks with other points, for {names}. Nothing was graded or changed. "
        f"Mark their work in the same run{alternative}"
    )


def _finish_pages(pages: Pages, gradebook: TableFile | None) -> Path | None:
    """Return the archive of pages for Moodle, if there is one."""
    if gradebook is not None:
        pages.withdraw_totals(gradebook.overruled, gradebook.declined)
    return pages.pack_for_moodle()


def _explain_moodle(
    scheme: Scheme, roster: Roster | None, gradebook: TableFile | None, archive: Path | None
) -> None:
    steps: list[str] = []
    if roster and roster.worksheet and gradebook:
        for caution in (*moodle_steps.cautions(roster.worksheet), *_compare_maximum(scheme, roster)):
            _announce(f"\n{caution}")
        if gradebook.refused:
            steps.append(
                "Settle the marks that are waiting for your decision, above, and run this command again."
            )
        steps += moodle_steps.upload_steps(roster.worksheet, gradebook.path, gradebook.to_upload)
    if archive:
        steps.append(moodle_steps.feedback_step(archive))
    if steps:
        _announce("\nTo return the results to Moodle:")
    for number, step in enumerate(steps, 1):
        _announce(f"  {number}. {step}")
