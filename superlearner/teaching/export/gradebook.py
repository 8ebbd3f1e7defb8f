"""Groups handed-in files by learner, and writes one gradebook row for each."""

import csv
import io
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path, PurePath

from superlearner._util.immutable import immutable
from superlearner.teaching.export.homes import NOTEBOOKS, home_of_progress
from superlearner.teaching.export.inputs import WORK_ARCHIVE
from superlearner.teaching.export.rows import Course, Row, course_order, merge, to_rows

#: The first columns of a gradebook. One column per lesson follows.
COLUMNS = ("name", "learner", "last export", "done", "exercises passed", "solutions shown", "files")
#: File names that do not identify a learner, such as ``progress (2)``.
_GENERIC = re.compile(r"(progress|me)[\s_()\d-]*(copy)?", re.IGNORECASE)
#: What Moodle appends to a student's name, and also what browsers and Canvas do.
_MOODLE = re.compile(r"_\d+_assignsubmission_.*")
_SUFFIX = re.compile(rf"\s*\(\d+\)$|{_MOODLE.pattern}|(_LATE)?_\d+_\d+_.*")
#: Text that starts with a letter, and that spreadsheets still convert.
_CONVERTED = re.compile(
    r"true|false|(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*[ /-]?\d+", re.IGNORECASE
)


@immutable
class Learner:
    """Everything that one learner handed in, merged."""

    files: tuple[str, ...]
    ids: tuple[str, ...]
    rows: Mapping[tuple[str, str], Row]

    @property
    def names(self) -> list[str]:
        """The distinct names that the files suggest: each file's own, or else that of its folder or home."""
        return list(dict.fromkeys(map(_name_of, self.files)))


def _name_of(file: str) -> str:
    path = PurePath(file)
    if (home := home_of_progress(Path(file).absolute())) is not None:
        return _SUFFIX.sub("", home.name.removesuffix(".zip"))
    if submission := next(filter(_MOODLE.search, path.parts), None):
        return _SUFFIX.sub("", submission)
    name = path.parent.name.removesuffix(".zip") if _GENERIC.fullmatch(path.stem) else path.stem
    if WORK_ARCHIVE.fullmatch(name) or name == NOTEBOOKS:
        name = path.parent.parent.name.removesuffix(".zip") or name
    return _SUFFIX.sub("", name) or path.stem


def group(files: Mapping[str, Sequence[Row]], *, by_folder: bool = False) -> list[Learner]:
    """Merge the files that share a learner id and a name or, with `by_folder`, a folder.

    An id alone is not enough: students share it if they share a computer. A file without an id is one learner.
    """
    owners = _owners(files)
    grouped: dict[tuple[str, ...], dict[str, list[Row]]] = {}
    for file, rows in files.items():
        folder = str(PurePath(file).parent)
        for row in rows:
            key = (folder,) if by_folder else (row.learner or file, *owners[file])
            grouped.setdefault(key, {}).setdefault(file, []).append(row)
    learners = []
    for parts in grouped.values():
        rows = [row for part in parts.values() for row in part]
        ids = tuple(dict.fromkeys(row.learner for row in rows if row.learner))
        learners.append(Learner(tuple(parts), ids, merge(rows)))
    return learners


def _owners(files: Mapping[str, Sequence[Row]]) -> dict[str, tuple[str, ...]]:
    """Return each file's name, and also its folder or its path if that name may be the assignment's."""
    places = {file: (_name_of(file).casefold(), str(PurePath(file).parent)) for file in files}
    ids: dict[tuple[str | None, str | None], set[str]] = defaultdict(set)
    for file, (name, folder) in places.items():
        for key in ((name, folder), (name, None), (None, folder)):
            ids[key].update(row.learner for row in files[file])

    owners: dict[str, tuple[str, ...]] = {}
    for file, (name, folder) in places.items():
        is_own_name = name == _SUFFIX.sub("", PurePath(file).stem).casefold()
        if len(ids[name, folder]) > 1:
            owners[file] = (name, file)  # such as lab.csv and lab (1).csv
        elif len(ids[name, None]) > 1 or (is_own_name and len(ids[None, folder]) == 1):
            owners[file] = (name, folder)  # such as ann/lab.csv and cy/lab.csv
        else:
            owners[file] = (name,)
    return owners


def attribution_warnings(learners: Sequence[Learner], *, names: bool) -> list[str]:
    """Return a warning for each way in which the files may have been attributed to the wrong learners."""
    uses = Counter(name for learner in learners for name in learner.names)
    owners: dict[str, list[str]] = {}
    for learner in learners:
        for id in learner.ids:
            owners.setdefault(id, []).append(learner.names[0])
    cases = {
        "Files from one computer or account count separately (--by-folder merges each folder)": sorted(
            " = ".join(sorted(found)) for found in owners.values() if len(found) > 1
        ),
        "Some files with the same name count separately, to be safe (--by-folder merges each folder)": [
            name for name, count in uses.items() if count > 1
        ],
    }
    return [
        f"{text}: {', '.join(found)}." if names else f"{text}; --names lists them."
        for text, found in cases.items()
        if found
    ]


def gradebook(learners: Sequence[Learner], course: Course) -> str:
    """Return CSV with one row per learner. Chart questions and challenges are optional, so they are not counted."""
    rows = [row for learner in learners for row in learner.rows.values()]
    tried = sorted({row.lesson for row in rows if row.outcome != "not tried"}, key=course_order)
    required = Counter(lesson for lesson, _ in _required([*to_rows(course, {}), *rows]))
    text = io.StringIO()
    writer = csv.writer(text, lineterminator="\n")
    writer.writerow(
        [*COLUMNS, *(as_text(f"{lesson} (of {required[lesson]})", digits=True) for lesson in tried)]
    )
    for learner in sorted(learners, key=lambda learner: learner.names[0].casefold()):
        own = learner.rows.values()
        done = Counter(lesson for lesson, _ in _required(row for row in own if row.done))
        writer.writerow([
            as_text(" / ".join(learner.names)),
            as_text(" ".join(learner.ids)),
            max(row.exported for row in own),
            done.total(),
            sum(row.done for row in own if row.kind == "exercise"),
            sum(row.solution_shown for row in own),
            as_text("; ".join(learner.files)),
            *(done[lesson] for lesson in tried),
        ])  # fmt: skip
    return text.getvalue()


def _required(rows: Iterable[Row]) -> set[tuple[str, str]]:
    return {(row.lesson, row.question) for row in rows if row.kind not in ("chartquestion", "challenge")}


def as_text(value: str, *, digits: bool = False) -> str:
    """Add an apostrophe where a spreadsheet would see a formula, a number, a date or a boolean.

    >>> [as_text(name) for name in ("Ann", "=1+1", "007", "TRUE", "May 5")]
    ['Ann', "'=1+1", "'007", "'TRUE", "'May 5"]
    """
    startsas_text = value[:1].isalpha() or (digits and value[:1].isdigit())
    return value if not value or (startsas_text and not _CONVERTED.fullmatch(value)) else f"'{value}"
