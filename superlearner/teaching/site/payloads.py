"""What the Course panel receives, from a Jupyter server or from the site. It sends nothing back."""

from typing import Literal, NotRequired, TypedDict

from superlearner._util.immutable import immutable
from superlearner.teaching.definition.check import Outcome
from superlearner.teaching.learner.current_copy import Copy
from superlearner.teaching.learner.progress import Entry

#: Only lessons count towards the course. A missing one is in the syllabus, but has not been added yet.
Role = Literal["tour", "lesson", "quiz", "extra", "missing"]
#: One lesson of the progress file, by question id. An earlier release may have written fewer fields.
Entries = dict[str, Entry]


class Step(TypedDict):
    """A section of a lesson."""

    #: As in the notebook, without the leading ``##``. Empty for the opening section.
    heading: str
    title: str
    #: What it asks of the learner, in one word.
    activity: str
    #: By question id, the outcomes that count as done.
    required: dict[str, list[Outcome]]
    optional: dict[str, list[Outcome]]
    #: The same for the goals of its drill, if it has one.
    goals: NotRequired[dict[str, list[Outcome]]]


class QuizCells(TypedDict):
    """The two cells from which the panel writes a quiz's notebook."""

    heading: str
    source: str


class Notebook(TypedDict):
    """A lesson, a quiz or another notebook of the course."""

    #: The file's name without ``.ipynb``.
    name: str
    title: str
    role: Role
    #: Its key in the progress file.
    progressKey: str
    number: int | None
    #: How long it takes, or why it cannot be taken.
    note: str
    steps: list[Step]
    #: The ids of the cells that no later step needs.
    skippable: list[str]
    quiz: NotRequired[QuizCells]


class Part(TypedDict):
    """A part of the course, or a week of a syllabus. Weeks may share a notebook."""

    title: str
    #: In words.
    date: NotRequired[str]
    note: NotRequired[str]
    notebooks: list[Notebook]


class Outline(TypedDict):
    """The course, without any learner's progress."""

    parts: list[Part]
    #: As Markdown. A folder without lessons has none.
    glossary: NotRequired[str]
    #: Why the syllabus is not followed.
    notice: NotRequired[str]


@immutable
class ListedCopy(Copy):
    """A saved notebook of a lesson."""

    #: The path of its newer version, if it has one.
    update: str | None


@immutable
class CopyList:
    """The copies of lessons in the learner's folder on a server."""

    copies: list[ListedCopy]
