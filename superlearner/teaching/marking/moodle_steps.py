"""The instructions that end a run for Moodle. Pure.

Moodle silently skips a row whose grade record is newer than the row's date. Uploading feedback renews the record, and
a date that is not in English counts as older than any record.
"""

from collections.abc import Iterator, Mapping
from pathlib import Path

from superlearner.teaching.marking.moodle import Participant, Worksheet
from superlearner.teaching.marking.moodle_languages import ENGLISH

#: The most students that a step names.
_NAMED = 5
_OPTION = '"Allow updating records that have been modified more recently in Moodle than in the spreadsheet"'


def cautions(worksheet: Worksheet) -> Iterator[str]:
    """Yield what to check before an upload."""
    if worksheet.language is None:
        yield (
            "The worksheet's language is unknown, so it was not checked for late work, drafts, new attempts, "
            "locked grades or a marking workflow. To have those checked, export it in English."
        )
    elif not worksheet.takes_grades:
        yield f"Moodle reads grades only from the column {worksheet.language.grade!r}, which this run has not filled."
    elif not worksheet.has_status:
        yield "The worksheet has no status column, so it was not checked for late work, drafts or new attempts."
    if not worksheet.has_exported_form:
        yield (
            "The export was saved in a different format. "
            "Moodle expects UTF-8, commas, and the headings in the first line."
        )
    if worksheet.maximum is None:
        yield "The marks were not checked against the assignment's maximum or scale."


def upload_steps(worksheet: Worksheet, table: Path, changed: Mapping[str, Participant]) -> Iterator[str]:
    """Yield how to upload a `table` that has new marks for the `changed` rows, by student."""
    if not changed:
        yield f"{table.name} has no new mark to upload. If you type one in, run this command again for the steps."
        return
    yield f'Marks first: upload {table} with "Upload grading worksheet", with Moodle in the language of the export.'
    if worksheet.language is not ENGLISH and any(one.has_record for one in changed.values()):
        yield f"Tick {_OPTION}. Moodle reads only English dates, and would silently skip marks in this file."
    else:
        yield (
            f"Tick {_OPTION} only if anybody has opened a submission or uploaded marks or feedback since the export, "
            "or if the preview lacks marks. Moodle silently skips those rows otherwise."
        )
    yield (
        "That option also overwrites grades and comments that were edited in Moodle since the export. "
        "If there are any, export and mark again instead."
    )
    students = "; ".join(changed) if len(changed) <= _NAMED else f"{len(changed)} students"
    yield f"Check the preview, and confirm. Moodle should then show a new mark for {students}."
    if worksheet.has_workflow:
        yield 'Set the marking workflow state to "Released". Until then, students see neither marks nor feedback.'


def feedback_step(archive: Path) -> str:
    """Return how to upload the feedback pages."""
    return (
        f'Only once the marks are in Moodle, upload {archive} with "Upload multiple feedback files in a zip".'
    )
