"""The per-kernel state on which verdicts are based.

Cells may be skipped, repeated or reordered, including ``q = lesson(...)``. So this state is kept neither in `q` nor in
the notebook's variables.
"""

import re
import traceback
from collections import deque
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any, Protocol

from superlearner._util.immutable import immutable
from superlearner.core.checking.operations import Operation
from superlearner.errors import did_you_mean
from superlearner.teaching.definition.check import Observation, Verdict
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.grading.solution_source import definitions
from superlearner.teaching.grading.unknown_names import about_name
from superlearner.views.display import ipython_shell

#: How many calls are remembered.
CALLS = 10_000
#: The names that a cell defines at its top level.
_DEFINES = re.compile(r"^(?:async\s+def|def|class)\s+(\w+)|^(\w+)\s*=[^=]", re.MULTILINE)
_IMPORTS = re.compile(r"^(?:from \S+ )?import (\w.*?)\s*$", re.MULTILINE)


class Replayable(Protocol):
    """A finished run that can be shown again."""

    def drawn(self) -> tuple[str, Any | None]:
        """Return HTML for pages without widgets, and the widget."""

    def text(self) -> str:
        """Return the run as text."""


@immutable
class Choice:
    """A prediction, and when it was made."""

    key: str
    at: float


@dataclass
class Memory:
    """The state of one lesson in this kernel."""

    predicted: dict[str, Choice] = field(default_factory=dict)
    #: The learner's confidence in each prediction, as a key of `choices.SURE`.
    sure: dict[str, str] = field(default_factory=dict)
    #: The newest experiment on each prediction.
    seen: dict[str, Observation] = field(default_factory=dict)
    verdicts: dict[str, Verdict] = field(default_factory=dict)
    hints_read: dict[str, list[str]] = field(default_factory=dict)
    #: The learner's solution to each exercise that has passed.
    passed: dict[str, Any] = field(default_factory=dict)
    #: The latest failure of each exercise with its solution, the most recent last.
    failures: dict[str, tuple[Observation, Any]] = field(default_factory=dict)
    #: The solution of each exercise's latest verdict, and how many cells had ended before it.
    judged: dict[str, tuple[Any, int]] = field(default_factory=dict)
    #: Each class that `Questions.load` has loaded, with the given one that it replaces.
    loaded: dict[type, type] = field(default_factory=dict)
    #: The name and value of each worked solution that `Questions.use` has returned.
    borrowed: list[tuple[str, Any]] = field(default_factory=list)
    #: The latest replay of each question, the most recent last.
    replays: dict[str, Replayable] = field(default_factory=dict)
    #: For each exercise with a budget, the costs of the correct solutions that were checked, oldest first.
    attempts: dict[str, list[dict[str, float]]] = field(default_factory=dict)
    #: The question that was asked last.
    last: str | None = None

    def choose(self, about: str, key: str, at: float) -> Choice:
        """Record a prediction and return it. Repeating the same choice keeps its original time."""
        known = self.predicted.get(about)
        if known is None or known.key != key:
            self.predicted[about] = Choice(key, at)
        return self.predicted[about]


class Notebook:
    """The notebook of this kernel, or the program of this process."""

    def __init__(self) -> None:
        #: Its calls to sandboxes, oldest first.
        self.calls: deque[Operation] = deque(maxlen=CALLS)
        #: How many cells have been run since the first lesson was opened.
        self.cells_ended = 0
        #: The names that their cell's last run failed to define, each with the reason.
        self.failed: dict[str, str] = {}
        #: The id of the cell that defines each name.
        self._defining_cells: dict[str, str] = {}
        #: The keys of all choices that predictions offer.
        self.words: set[str] = set()
        #: The lessons that were opened, by their folders; the newest comes first.
        self.lessons: dict[str, Lesson] = {}
        self._memories: dict[str, Memory] = {}
        self._follows = False

    def memory(self, lesson: Lesson) -> Memory:
        """Return a lesson's state, and start recording on first use."""
        self._follow()
        folder = str(lesson.folder.resolve())
        self.lessons = {folder: lesson} | self.lessons | {folder: lesson}
        return self._memories.setdefault(folder, Memory())

    def _follow(self) -> None:
        if self._follows:
            return
        self._follows = True
        from superlearner.cluster.client.sandboxes.handle import call_observers

        call_observers.append(self.calls.append)
        if (shell := ipython_shell()) is not None:
            shell.events.register("post_run_cell", self._cell_ended)

    def _cell_ended(self, result: Any) -> None:
        """Record which names a cell failed to define, and explain a `NameError`."""
        self.cells_ended += 1
        source = getattr(result.info, "raw_cell", None) or ""
        error = result.error_before_exec or result.error_in_exec
        if isinstance(error, NameError) and (about := self.explain_name(error.name)):
            print(about)  # noqa: T201 - a plain line under the learner's cell
        missing = undefined(source, error) if error else set()
        for name in undefined(source) - missing:
            self.failed.pop(name, None)
        for name in missing:
            self.failed[name] = f"The cell that defines {name} raised an error. {describe(error)}."
        cell = getattr(result.info, "cell_id", None)
        if cell is None:
            return
        for name in undefined(source):
            if not re.search(rf"^{name} = q\.use\(", source, re.MULTILINE):
                self._defining_cells[name] = cell
        for name, home in self._defining_cells.items():
            if home == cell and name not in bound_by(source):
                self.failed[name] = f"Your cell does not define {name}."

    def is_recent(self, cells_ended: int) -> bool:
        """Return whether that count was taken in this cell or the one before; False if there are no cells."""
        return ipython_shell() is not None and self.cells_ended - cells_ended <= 1

    def value(self, name: str) -> Any:
        """Return the value of a notebook variable; None if it is undefined or there is no notebook."""
        shell = ipython_shell()
        return None if shell is None else shell.user_ns.get(name)

    def explain_name(self, name: str | None, *, solution: Any = None) -> str:
        """Return advice about an undefined name in a cell, or in a `solution`; empty if there is none."""
        if name is None:
            return ""
        cells: list[str] = []
        exercises: dict[str, str] = {}
        for lesson in self.lessons.values():
            with suppress(OSError):  # its author has moved or deleted it since
                cells += [cell.source for cell in lesson.cells() if cell.kind == "code"]
                exercises |= {cell.source: cell.exercise for cell in lesson.cells() if cell.exercise}
        for source in cells:
            # A solution builds on the lesson's imports and definitions, not on the variables of its experiments.
            is_variable = name.islower() and re.search(rf"^{name}\s*=(?! q\.use)", source, re.MULTILINE)
            if name in bound_by(source) and (solution is None or not is_variable):
                first = source.lstrip().partition("\n")[0]
                advice = f"{name} is defined in another cell. Run the one that begins with “{first}”, then this one."
                if source in exercises:
                    advice += f' If that cell is gone, q.my_code("{exercises[source]}") shows its code.'
                return advice
        is_string = any(f'"{name}"' in source for source in cells)
        if solution is not None:
            return about_name(name, definitions(solution), is_lesson_string=is_string)
        if name in self.words:
            return f'If you mean the choice of a prediction, it needs quotes: "{name}".'
        if is_string:
            return f'If you mean the string, it needs quotes: "{name}".'
        return did_you_mean(name, [made for source in cells for made in bound_by(source)])


def bound_by(source: str) -> set[str]:
    r"""Return the names that a cell defines at its top level or imports.

    >>> sorted(bound_by("import superlearner as sl\nfrom superlearner.otp import child, link\nshop = child(Hall)"))
    ['child', 'link', 'shop', 'sl']
    """
    imported = (re.split(r",\s*", names) for names in _IMPORTS.findall(source))
    return undefined(source) | {name.split()[-1] for names in imported for name in names if name.strip()}


def undefined(source: str, error: BaseException | None = None) -> set[str]:
    r"""Return the names that a cell would define at its top level, less those that it had defined before `error`.

    >>> sorted(undefined("class Counter: pass\nshop = Counter()"))
    ['Counter', 'shop']
    """
    # A SyntaxError has no frame in the cell, since none of it ran.
    frames = traceback.extract_tb(error.__traceback__) if error else []
    failed = next((frame.lineno or 0 for frame in frames if frame.name == "<module>"), 0)
    if not failed:
        return {definition[1] or definition[2] for definition in _DEFINES.finditer(source)}
    names = set()
    for definition in _DEFINES.finditer(source):
        begins = source.count("\n", 0, definition.start()) + 1
        behind = source.splitlines()[begins:failed]
        if not any(line[:1].strip() for line in behind):  # no statement after it was reached
            names.add(definition[1] or definition[2])
    return names


def describe(error: BaseException) -> str:
    """Return an error as one line, with the line number of a syntax error.

    >>> describe(SyntaxError("invalid syntax", ("cell", 3, 1, "x")))
    'SyntaxError: invalid syntax, in line 3'
    """
    text = error.msg if isinstance(error, SyntaxError) else str(error)
    line = f", in line {error.lineno}" if isinstance(error, SyntaxError) and error.lineno else ""
    return f"{type(error).__name__}: {text}{line}"


class CheckInterrupted(KeyboardInterrupt):
    """The learner has interrupted a check. Later cells of "Run All" do not run, and no traceback is shown."""

    def _render_traceback_(self) -> list[str]:
        return [str(self) or "Interrupted: nothing was judged."]


@contextmanager
def interruptible() -> Iterator[None]:
    """Replace the traceback of a keyboard interrupt with one line."""
    try:
        yield
    except KeyboardInterrupt:
        raise CheckInterrupted from None


def own_labels(options: Mapping[str, Any], own: str) -> dict[str, Any]:
    """Return a sandbox's options with its labels scoped to the notebook `own`.

    On a shared cluster other learners use the same labels, and `anti_affinity` would avoid their sandboxes too.

    >>> own_labels({"anti_affinity": {"job": "pay"}, "node": "alpha"}, "lesson-08-3f2a91")
    {'anti_affinity': {'job': 'pay', 'notebook': 'lesson-08-3f2a91'}, 'node': 'alpha'}
    """
    return {
        name: {**value, "notebook": own}
        if name in ("labels", "anti_affinity") and value and isinstance(value, Mapping)
        else value
        for name, value in options.items()
    }


#: The notebook of this kernel.
NOTEBOOK = Notebook()
