"""How Canvas, Moodle, Blackboard, Brightspace and Gradescope name the files in a download of submissions.

- Canvas: ``leeann_LATE_4711_90210_work-1.ipynb`` is by ``leeann``, id 4711, and noted as late.
- A Canvas quiz: ``lee_ann4711_question_55_90210_work.ipynb`` is by ``lee_ann``, id 4711.
- Moodle: ``Ann Lee_17_assignsubmission_file/work.ipynb`` is by ``Ann Lee``, id 17.
- Blackboard: ``Lab 1_alee_attempt_2026-10-01-12-00-00_work.ipynb`` is by ``alee``, which is also the id.
- Brightspace: ``4711-88 - Ann Lee - Oct 1, 2026 915 AM - work.ipynb`` is by ``Ann Lee``, id 4711.
- Gradescope: ``submission_7/work.ipynb`` has its name and id in ``submission_metadata.yml``.

Where a name may not be Canvas's, as with ``cs_425_200001_lab1.py``, each file counts as one student, with a warning.
Names in a zip's legacy encoding may look garbled, but stay distinct.
"""

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import IO, Literal

import yaml

from superlearner._util.immutable import immutable
from superlearner.teaching.definition.course import PART_FOUR, SERVICE
from superlearner.teaching.export.inputs import WORK_ARCHIVE

Platform = Literal["", "canvas", "moodle", "blackboard", "brightspace", "gradescope"]

#: The file of a Gradescope export that says who handed in each folder.
GRADESCOPE_ROSTER = "submission_metadata.yml"
#: Separates the names, and the ids, of a group's members.
MEMBERS = " / "
#: It builds only strings, lists and dictionaries, and so keeps an id's leading zeros.
_LOADER = getattr(yaml, "CBaseLoader", yaml.BaseLoader)

#: Each matches one file or folder name. Its group ``file`` is the name that the student chose.
#: Moodle: a folder, or a prefix. Underscores in the name have become spaces; the default group has no id.
_MOODLE = re.compile(r"(?P<name>.+?)(_(?P<id>\d+))?_assignsubmission_[a-z]+_?(?P<file>.*)")
#: Blackboard: a file or its attempt's receipt. Only the receipt says for certain where the assignment's title ends.
_BLACKBOARD = re.compile(
    r"(?P<prefix>[^_]+(_\d{1,2})*_(?P<user>.+?))_(?P<word>[^\d_]+)_"
    r"(?P<date>\d{4}(-\d\d){5})(_(?P<file>.+)|\.txt)"
)
#: Its word for an attempt is in the site's language. Any other word counts only if there is a receipt.
_ATTEMPT = re.compile(r"attempt|intento|poging|tentativ[aeo]|versuch|f[oö]rs[øö][gk]", re.IGNORECASE)
#: Brightspace: a folder, or a prefix. The second number is the assignment's.
_BRIGHTSPACE = re.compile(
    r"(?P<id>\d+)-\d+ ?- (?P<name>.+?) ?- (?P<date>((?! - ).)*\b20\d\d\b((?! - ).)*\d\d((?! - ).)*)( - (?P<file>.+))?"
)
_BRIGHTSPACE_TIME = re.compile(r"(?P<year>\d{4}),? (?P<hour>\d\d?)[:_]?(?P<minute>\d\d)\s?(?P<half>[ap]m)?")
_MONTHS = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
#: Gradescope: a folder, whose name here ends in a slash.
_GRADESCOPE = re.compile(r"(?P<name>submission_(?P<id>\d+))/")
_UPLOAD = r"((?P<attempt>\d{3,20})_|(?=(text|link)\.html))(?P<file>[^/]+)"
#: Canvas: the user's id, then the file's. Short numbers, as in hw_1_2_ann.py, are more likely the student's own.
_CANVAS_ASSIGNMENT = re.compile(rf"(?P<name>.*?)(?P<late>_LATE)?_(?P<id>\d{{3,}})_{_UPLOAD}")
_CANVAS = (
    re.compile(rf"(?P<late>LATE_)?(?P<name>anon)_(?P<id>[A-Za-z0-9]+)_{_UPLOAD}"),
    re.compile(rf"(?P<name>.*?)(?P<id>\d+)_question_\d+_{_UPLOAD}"),
    _CANVAS_ASSIGNMENT,
)
#: A course's code and a student's number, which look like a name and two ids of Canvas.
_COURSE = re.compile(r"[A-Za-z]{2,4}_\d{3,4}_\d{6,}_")
#: Names of files and folders that identify nobody, including those of the lessons' notebooks.
_GENERIC = re.compile(
    r"(?!.*\d{3})((all|archive|assignment|class|code|download|exercise|homework|hw|lab|late|lesson|main|notebook"
    r"|regrade|(re)?submission|solution|src|untitled|upload|week|work)s?[\W\d_]*)+|\d\d(_[a-z]+){2,}[\W\d]*"
    rf"|({SERVICE}|{'|'.join(PART_FOUR)})[\W\d]*|{WORK_ARCHIVE.pattern}",
    re.IGNORECASE,
)


@immutable
class Student:
    """A student or a group, as the name of an upload describes them."""

    name: str
    #: The platform's number for them; empty if there is none.
    id: str = ""
    late: bool = False
    platform: Platform = ""
    #: Higher for a later upload; 0 if unknown.
    attempt: int = 0

    @property
    def label(self) -> str:
        """The name and the id, for a message."""
        return self.name if self.id in ("", self.name) else f"{self.name} ({self.id})"

    @property
    def is_generic(self) -> bool:
        """Whether this is only a name such as ``homework``, which anybody's file may have."""
        return not self.id and _GENERIC.fullmatch(self.name) is not None


def in_path(parts: Sequence[str], roster: Mapping[str, Student]) -> tuple[Student, tuple[str, ...]] | None:
    """Return the student whom a platform other than Canvas names anywhere in a path, and the path below.

    `roster` has the results of `gradescope_roster` and `blackboard_receipt`.

    >>> student, below = in_path(["all", "Ann Lee_17_assignsubmission_file", "hall.py"], {})
    >>> student.label, below
    ('Ann Lee (17)', ('hall.py',))
    """
    for place, part in enumerate(parts):
        if roster and (match := _GRADESCOPE.fullmatch(f"{part}/")):
            return roster.get(part, _student(match, "")), tuple(parts[place + 1 :])
        if match := _MOODLE.fullmatch(part):
            student = _student(match, "moodle")
        elif match := _BRIGHTSPACE.fullmatch(part):
            student = Student(
                match["name"], match["id"], platform="brightspace", attempt=_minute(match["date"])
            )
        elif (match := _BLACKBOARD.fullmatch(part)) and (
            _ATTEMPT.fullmatch(match["word"]) or match["prefix"] in roster
        ):
            user = roster[match["prefix"]].id if match["prefix"] in roster else match["user"]
            student = Student(user, user, platform="blackboard", attempt=int(match["date"].replace("-", "")))
        else:
            continue
        return student, tuple(filter(None, (match["file"], *parts[place + 1 :])))
    return None


def _minute(date: str) -> int:
    """Return a number that orders Brightspace's dates; 0 for one that is not in English.

    >>> _minute("Oct 5, 2026 115 PM"), _minute("5 October, 2026 1205 AM")
    (202610051315, 202610050005)
    """
    date = date.lower()
    month = next((number for number, name in enumerate(_MONTHS, 1) if name in date), None)
    day = re.search(r"\b\d\d?\b", date)
    time = _BRIGHTSPACE_TIME.search(date)
    if not (month and day and time):
        return 0
    hour = int(time["hour"])
    if time["half"]:
        hour = hour % 12 + (12 if time["half"] == "pm" else 0)
    return int(f"{time['year']}{month:02}{int(day[0]):02}{hour:02}{time['minute']}")


def in_listing(
    entries: Iterable[str], solutions: Collection[str], knows: Callable[[Student], bool]
) -> dict[str, tuple[Student, str]]:
    """Return the student and their own file name for each top-level entry that Canvas or Gradescope has named.

    People choose such names too. `solutions` are the entries that hold a solution, and `knows` returns whether the
    table of marks has a student.

    >>> names = ["o'lee_LATE_4711_90210_hall.py", "cs_425_2026_ann.py", "cs_425_2026_bob.py"]
    >>> [(student.label, file) for student, file in in_listing(names, names, lambda _: False).values()]
    [("o'lee (4711)", 'hall.py')]
    """
    named = {}
    by_user: dict[str, list[re.Match[str]]] = {}
    for entry in sorted(entries):
        if match := _GRADESCOPE.fullmatch(entry):
            named[entry] = _student(match, ""), ""
        elif match := canvas_name(entry):
            by_user.setdefault(match["id"], []).append(match)
    names = {uploads[0]["name"] for uploads in by_user.values()}
    for uploads in by_user.values():
        if _is_canvas_user(uploads, solutions, knows, has_classmates=len(names) > 1):
            named |= {match[0]: (_student(match, "canvas"), match["file"]) for match in uploads}
    return named


def canvas_name(entry: str) -> re.Match[str] | None:
    """Match a file name that has one of Canvas's forms."""
    return next(filter(None, (pattern.fullmatch(entry) for pattern in _CANVAS)), None)


def _is_canvas_user(
    uploads: Sequence[re.Match[str]],
    solutions: Collection[str],
    knows: Callable[[Student], bool],
    *,
    has_classmates: bool,
) -> bool:
    """Return whether files with the same user id are one person's. In doubt they are not, which merges nobody."""
    first = uploads[0]
    file_ids = [match["attempt"] for match in uploads if match["attempt"]]
    if len(set(file_ids)) < len(file_ids) or any(match["name"] != first["name"] for match in uploads):
        return False
    if any(match.re is not _CANVAS_ASSIGNMENT or match["late"] for match in uploads):
        return True
    may_be_course = _COURSE.match(first[0]) is not None
    is_doubtful = may_be_course or not has_classmates
    names = Counter(match["file"] for match in uploads if match[0] in solutions)
    # Canvas numbers a name that is uploaded again.
    if max(names.values(), default=0) > (1 if is_doubtful else 2):
        return False
    if knows(_student(first, "canvas")):
        return True
    has_rivals = len(set(map(without_upload_number, names))) > 1
    if is_doubtful and (has_rivals or knows(Student(first[0]))):
        return False
    return has_classmates or not may_be_course


def without_upload_number(name: str) -> str:
    """Remove what Canvas appends to the name of a file that is uploaded again.

    >>> without_upload_number("steps-2.py")
    'steps.py'
    """
    return re.sub(r"(?<=[^.])(-\d{1,3})+(?=\.\w+$)", "", name)


def _student(match: re.Match[str], platform: Platform) -> Student:
    found = match.groupdict("")
    attempt = int(found.get("attempt") or 0)
    return Student(found["name"] or found["id"], found["id"], bool(found.get("late")), platform, attempt)


def blackboard_receipt(name: str, content: bytes) -> dict[str, Student]:
    """Return the user whom a receipt names, by the prefix of their files; nothing for any other file.

    >>> receipt = blackboard_receipt("Lab_A_a_lee_attempt_2026-10-01-12-00-00.txt", b"Name: Ann Lee (a_lee)")
    >>> receipt["Lab_A_a_lee"].id
    'a_lee'
    """
    match = _BLACKBOARD.fullmatch(name)
    if match is None or match["file"]:
        return {}
    first_line = content.partition(b"\n")[0].decode(errors="replace").strip()
    user = first_line.rpartition("(")[2].removesuffix(")")
    return {match["prefix"]: Student(user, user)} if user and match["prefix"].endswith(f"_{user}") else {}


def only_submitters(stream: IO[bytes]) -> bytes:
    """Return a Gradescope roster without the results of all attempts, which are never in memory together."""
    try:
        return str(yaml.emit(_submitter_events(yaml.parse(stream, _LOADER)))).encode()
    except yaml.YAMLError:
        return b""


def _submitter_events(events: Iterable[yaml.Event]) -> Iterator[yaml.Event]:
    """Empty each list and mapping of a submission, except its submitters."""
    field_depth = 2
    depth = 0
    key = ""
    for event in events:
        depth -= isinstance(event, yaml.CollectionEndEvent)
        if depth == field_depth and isinstance(event, yaml.ScalarEvent):
            key = event.value
        if depth <= field_depth or key == ":submitters":
            yield event
        depth += isinstance(event, yaml.CollectionStartEvent)


def gradescope_roster(content: bytes) -> dict[str, Student]:
    r"""Return the submitters of each folder of a Gradescope export; nothing if the file is not understood.

    >>> gradescope_roster(b"submission_7:\n  :submitters:\n  - :name: Ann Lee\n    :sid: 007")["submission_7"].label
    'Ann Lee (007)'
    """
    roster = {}
    try:
        entries = yaml.load(content, _LOADER)  # noqa: S506
        for folder, entry in entries.items():
            names = [one[":name"] for one in entry[":submitters"]]
            ids = [one.get(":sid") or one.get(":email", "") for one in entry[":submitters"]]
            roster[folder] = Student(MEMBERS.join(names), MEMBERS.join(ids), platform="gradescope")
    except yaml.YAMLError, AttributeError, KeyError, TypeError:
        return {}
    return roster
