"""Chooses which of a student's files to grade, and puts them into a folder with the others.

The latest attempt is graded: Blackboard and Brightspace date them, and Canvas numbers its uploads. Another lesson's
notebook is never an attempt. Among differently named files, neither is an untouched starter or an imported module.
If the order is unknown, several distinct copies are graded, and `best_copy` chooses. The dates of files are no order:
a student who has passed may start afresh. A module can be imported even if Canvas has appended ``-1`` to its name.
"""

import shutil
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Literal

from superlearner._util.immutable import immutable
from superlearner._util.os_compat.files import valid_name
from superlearner.teaching.submissions.files import File, Outline, stem
from superlearner.teaching.submissions.platforms import Student, without_upload_number

#: What has become of a file. A module that the graded file imports counts as graded.
Fate = Literal["graded", "superseded", "ignored"]
#: The most files that a note lists.
_NAMED_FILES = 3
#: The most copies of one student that are graded.
COPY_LIMIT = 5


@immutable
class Submission:
    """What one student has handed in."""

    student: Student
    #: The folder with copies of their files.
    folder: Path
    #: The copy to grade, and the name of its original; None if there is nothing to grade.
    file: Path | None
    origin: str
    #: What was not graded, and why.
    notes: tuple[str, ...]
    outline: Outline
    #: The file's path as the student knows it.
    name: str = ""
    #: The student's other copies, any of which may be the latest. They share the `folder`.
    others: tuple[Submission, ...] = ()
    #: The absolute path of the home folder that the student is named after, if there is one.
    home: Path | None = None

    @property
    def copies(self) -> tuple[Submission, ...]:
        """All that is to be graded, the most promising copy first."""
        return self, *self.others

    @property
    def refusal(self) -> str:
        """Why the file earns no points, whatever its code does; empty if it is an attempt."""
        lesson = self.outline.other_lesson
        return f"Nothing was handed in for this lesson: {self.name} belongs to {lesson}." if lesson else ""


def assemble(
    student: Student, files: Sequence[File], folder: Path, home: Path | None = None
) -> tuple[Submission, dict[Path, Fate]]:
    """Fill `folder`. Return the submission, and the fate of each file that is not ignored, by its copy."""
    if not all(file.attempt for file in files):
        files = [_undated(file) for file in files]
    notes = [f"{file.name} {file.problem}." for file in files if file.problem]
    placed = {}
    for file in sorted(files, key=lambda file: (file.attempt, file.modified), reverse=True):
        try:
            if not file.problem:
                placed[file] = _place(file, folder)
        except OSError as error:
            notes.append(f"{file.name} cannot be unpacked ({error.strerror}).")
    code = [file for file in placed if file.is_code]
    own = [file for file in code if not file.outline.other_lesson]
    solutions = [file for file in own if file.outline.is_solution]
    has_unreadable_code = len(code) < sum(file.is_code for file in files)
    if not code or (has_unreadable_code and not solutions):
        origin = files[0].origin if files else ""
        reasons = tuple(notes or [_no_code(files)])
        return Submission(student, folder, None, origin, reasons, Outline(), home=home), {}
    for_other_lessons = [file for file in code if file.outline.other_lesson]
    candidates = _candidates(_latest(solutions or for_other_lessons or own), code)
    chosen = candidates[:COPY_LIMIT]
    if surplus := [file.name for file in candidates[COPY_LIMIT:]]:
        notes.append(f"Only {COPY_LIMIT} copies were graded, and not {_listed(surplus)}.")
    rivals = [file for file in code if file.outline.is_solution and file not in chosen]
    current = _latest(code)
    fates: dict[Path, Fate] = {
        file.copy: "superseded" for file in own if file in rivals or file not in current
    }
    student = chosen[0].owner or student
    copies = []
    for file in chosen:
        if not file.outline.other_lesson:
            fates |= dict.fromkeys((one.copy for one in _with_modules(file, own)), "graded")
        remarks = (*notes, *_explain(file, rivals, files))
        copies.append(
            Submission(
                student, folder, placed[file], file.origin, remarks, file.outline, file.name, home=home
            )
        )
    return replace(copies[0], others=tuple(copies[1:])), fates


def _undated(file: File) -> File:
    """Forget a date from Brightspace, since another of the student's is unreadable and may be later."""
    if file.owner and file.owner.platform == "brightspace":
        return replace(file, owner=replace(file.owner, attempt=0))
    return file


def _own_parts(file: File) -> tuple[str, ...]:
    """Return a file's path as it was on the student's computer."""
    if file.owner and file.owner.platform == "canvas":
        return without_upload_number(file.parts[0]), *file.parts[1:]
    return file.parts


def _place(file: File, folder: Path) -> Path:
    """Copy a file into `folder`, and also under the name that Canvas has changed. The first file keeps a name."""

    def path(parts: Sequence[str]) -> Path:
        # Without its colon, no part can name a Windows drive.
        return folder.joinpath(*(valid_name(part.replace(":", "_")) for part in parts))

    target = path(file.parts)
    while target.exists():
        target = target.with_stem(f"{target.stem}-{file.copy.stem}")
    target.parent.mkdir(parents=True, exist_ok=True)
    if file.outline.defines:  # it belongs to one student, and is most of a download's size
        file.copy.replace(target)
    else:
        shutil.copyfile(file.copy, target)
    original = path(_own_parts(file))
    if len(file.parts) == 1 and not original.exists():
        shutil.copyfile(target, original)
    return target


def _latest(files: Sequence[File]) -> list[File]:
    """Drop the files that a later upload has replaced. Blackboard dates whole attempts, and Canvas numbers files."""
    slots = {file: () if _is_blackboard(file) else _own_parts(file) for file in files}
    latest = {slots[file]: file.attempt for file in sorted(files, key=lambda file: file.attempt)}
    return [file for file in files if file.attempt == latest[slots[file]]]


def _is_blackboard(file: File) -> bool:
    return file.owner is not None and file.owner.platform == "blackboard"


def _candidates(files: Sequence[File], code: Sequence[File]) -> list[File]:
    """Return the distinct worked copies of the latest upload, the most promising first; without any, one file.

    `code` is all of the student's code, which they may import.
    """
    modules = {name for file in files if file.outline.defines for name in file.outline.imports}

    def is_attempt(file: File) -> bool:
        is_module = file.copy.suffix == ".py" and stem(_own_parts(file)[-1]) in modules
        return file.outline.is_worked and not is_module

    def rank(file: File) -> tuple[object, ...]:
        outline = file.outline
        # Saved passes can be forged, so they only decide which copies get graded.
        promise = len(outline.passed), outline.is_copy, len(outline.defines), -outline.blanks
        return is_attempt(file), file.attempt, *promise, file.modified

    first, *rest = sorted(files, key=rank, reverse=True)
    distinct: dict[tuple[int, ...], File] = {}
    for file in (first, *(one for one in rest if is_attempt(one) and one.attempt == first.attempt)):
        distinct.setdefault(tuple(one.outline.fingerprint for one in _with_modules(file, code)), file)
    return list(distinct.values())


def _explain(chosen: File, rivals: Sequence[File], files: Sequence[File]) -> Iterator[str]:
    if chosen.outline.other_lesson:
        return
    if chosen.owner is not None:  # in a mere folder, the same code may be another person's
        rivals = [file for file in rivals if file.outline.fingerprint != chosen.outline.fingerprint]
    if earlier := [file.name for file in rivals if file.attempt < chosen.attempt]:
        yield f"{chosen.name} was graded, and not the earlier {_listed(earlier)}."
    if later := [file.name for file in rivals if file.attempt > chosen.attempt]:
        yield f"{chosen.name} was graded, and not the later {_listed(later)} (a starter, a module or another lesson)."
    twins = [file for file in rivals if file.outline.fingerprint == chosen.outline.fingerprint]
    if names := [file.name for file in twins if file.outline.is_worked]:
        yield f"{chosen.name} was graded, and not {_listed(names)} with the same code."
    if _is_blackboard(chosen) and any(file.attempt > chosen.attempt for file in files):
        yield "The latest attempt has no solution, so an earlier one was graded."


def _with_modules(chosen: File, code: Sequence[File]) -> list[File]:
    """Return a file and those that it imports, directly or indirectly. `code` has the latest upload first."""
    depth = len(chosen.parts) - 1
    beside = [file for file in reversed(code) if _own_parts(file)[:depth] == _own_parts(chosen)[:depth]]
    remaining = {_own_parts(file): file for file in beside}
    used = [chosen]
    for file in used:
        found = [parts for parts in remaining if parts[depth:] and stem(parts[depth]) in file.outline.imports]
        used.extend(remaining.pop(parts) for parts in found)
    return used


def _listed(names: Sequence[str]) -> str:
    return ", ".join(names[:_NAMED_FILES]) + (" and others" if names[_NAMED_FILES:] else "")


def _no_code(files: Sequence[File]) -> str:
    listed = _listed([file.parts[-1] for file in files])
    return f"No Python file or notebook was found{f', only {listed}' if listed else ''}."
