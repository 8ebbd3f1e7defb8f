"""A class's progress: who has done each step, where the class is stuck, and a gradebook.

Exports contain no names. File names are shown only on request, in the gradebook, or for a file that cannot be read.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from html import escape
from pathlib import Path
from typing import TYPE_CHECKING, Any

from superlearner._util.immutable import immutable
from superlearner._util.install_command import install_command
from superlearner.errors import Unsupported
from superlearner.teaching.definition.check import Exercise, Puzzle, Question, title_of
from superlearner.teaching.definition.course import short_name
from superlearner.teaching.definition.lesson import all_lessons
from superlearner.teaching.export.gradebook import COLUMNS, attribution_warnings, gradebook, group
from superlearner.teaching.export.inputs import WORK_MANIFEST, read_inputs
from superlearner.teaching.export.parsing import InvalidProgress, parse
from superlearner.teaching.export.rows import course_order, load_course
from superlearner.teaching.ui.feedback import Shown
from superlearner.teaching.ui.quiz import UNKNOWN
from superlearner.teaching.ui.replay import replace_widget
from superlearner.views.text import numbers as fmt

if TYPE_CHECKING:
    from superlearner.teaching.room.view import RoomView

__all__ = ["Classroom", "InvalidProgress", "QuestionProgress", "is_report"]

#: How many steps the chart shows.
_CHARTED = 8
_PAGE_START = "<!doctype html><html lang=en><meta charset=utf-8><title>The class</title>"
_STYLE = """
body { font: 15px/1.5 system-ui, sans-serif; margin: 0 auto; max-width: 1100px; padding: 1em }
iframe { background: #fff; border: 0; width: 100%; height: 320px }
td:nth-child(3) { white-space: nowrap }
td, th { text-align: left; vertical-align: top; padding: .3em 1em .3em 0; border-top: 1px solid #8884 }
@media (prefers-color-scheme: dark) { body { background: #111; color: #ddd } }
"""


def is_report(content: bytes) -> bool:
    """Return whether this is the start of a page or a gradebook that `Classroom` wrote."""
    return content.removeprefix(b"\xef\xbb\xbf").startswith(
        (_PAGE_START.encode(), ",".join(COLUMNS).encode())
    )


@immutable
class QuestionProgress:
    """The class's progress on one question."""

    lesson: str
    question: str
    #: The question as learners see it.
    text: str
    #: How many learners have done it, and how many have tried it.
    done: int
    tried: int
    #: How many first tries were wrong.
    wrong: int
    #: The most common first wrong answer, and how many learners gave it.
    mistake: str
    mistaken: int
    #: The first file of each learner who has not done it; empty unless names were requested.
    missing: tuple[str, ...] = ()


class Classroom:
    """A class's progress. As the last line of a cell, it shows a chart and a table.

    Parameters
    ----------
    files
        Exports (CSV) or progress files (JSON), and folders or zip archives that contain them. They are only read.
        Files with the same learner id and name are merged.
    names
        Whether to list the files of the learners who have not done a step.
    by_folder
        Whether all files in one folder belong to one learner, whatever their ids.

    Raises
    ------
    InvalidProgress
        If none of the files can be read.
    """

    def __init__(self, files: Iterable[str | Path], *, names: bool = False, by_folder: bool = False) -> None:
        self._course = load_course(all_lessons())
        self._names = names
        parsed = {}
        problems = {}
        from_site = set()
        for file in read_inputs([files] if isinstance(files, str | Path) else files):
            if file.problem:
                problems[Path(file.name)] = f"{file.name} {file.problem}."
            elif Path(file.name).name == WORK_MANIFEST:
                from_site.add(Path(file.name).parent)
            elif not is_report(file.content):
                try:
                    parsed[file.name] = parse(file.name, file.content, self._course)
                except InvalidProgress as error:
                    problems[Path(file.name)] = error.what()
        # An archive from the site also has the learner's notebooks, which need no mention.
        complete = from_site & {Path(name).parent for name in parsed}
        #: One sentence for each file that was skipped, with the cause.
        self.left_out = [text for path, text in problems.items() if complete.isdisjoint(path.parents)]
        self.left_out += [f"{path} has no readable progress file." for path in sorted(from_site - complete)]
        if self.left_out and not parsed:
            raise InvalidProgress(" ".join(self.left_out))
        #: Each learner's files and merged rows.
        self.learners = group(parsed, by_folder=by_folder)
        #: Reasons to doubt which learner a file belongs to.
        self.warnings = attribution_warnings(self.learners, names=names)

    @staticmethod
    def watch(folder: str | Path | None = None, *, lesson: str | int | None = None) -> RoomView:
        """Return a live view of a class on a hub: its votes on a prediction, and how many are at each step.

        Parameters
        ----------
        folder
            The folder with the copies of the learners' progress. Default: ``$SUPERLEARNER_CLASS_DIR``.
        lesson
            The number or name of the lesson to show first. Default: the one in which most learners voted last.

        Raises
        ------
        InvalidSpec
            If there is no such folder, or this account may not list it.
        """
        try:
            from superlearner.teaching.room.view import RoomView
        except ModuleNotFoundError as error:
            raise Unsupported(f"The live view needs {error.name}: run `{install_command('lab')}`.") from error
        return RoomView(folder, lesson)

    def steps(self) -> Iterator[QuestionProgress]:
        """Yield each question that at least one learner has tried, in course order."""
        known = dict.fromkeys(key for learner in self.learners for key in learner.rows)
        for key in sorted(known, key=lambda key: course_order(key[0])):
            rows = [(learner.files[0], learner.rows.get(key)) for learner in self.learners]
            tried = [row for _, row in rows if row and row.outcome != "not tried"]
            if not tried:
                continue
            lesson, id = key
            question = self._course.get(lesson, {}).get(id)
            mistakes = Counter(row.mistake for row in tried if row.mistake)
            mistake, mistaken = mistakes.most_common(1)[0] if mistakes else ("", 0)
            missing = [file for file, row in rows if not (row and row.done)]
            yield QuestionProgress(
                lesson,
                id,
                title_of(question) if question else id,
                done=len(rows) - len(missing),
                tried=len(tried),
                wrong=sum(row.first in {"wrong", "crashed"} for row in tried),
                mistake=_answer(question, mistake),
                mistaken=mistaken,
                missing=tuple(missing) if self._names else (),
            )

    def gradebook(self) -> str:
        """Return CSV with one row per learner: name, totals, and the steps done in each lesson."""
        return gradebook(self.learners, self._course)

    def _label(self, lesson: str) -> str:
        """Return a lesson's number, or its whole name if another lesson has that number too."""
        known = {*self._course, *(name for learner in self.learners for name, _ in learner.rows)}
        is_shared = any(short_name(other) == short_name(lesson) for other in known - {lesson})
        return lesson if is_shared else short_name(lesson)

    def _plot(self) -> Any:
        """Plot the steps on which most learners are stuck or, failing that, were wrong at first."""
        from superlearner.views.charts.plot import Plot, Series

        steps = sorted(self.steps(), key=lambda step: (step.done - step.tried, -step.wrong))[:_CHARTED]
        labels = [f"{self._label(step.lesson)} {step.question}" for step in steps]
        counts = {
            "tried, not done": [max(0, step.tried - step.done) for step in steps],
            "wrong at first": [step.wrong for step in steps],
        }
        notes = [step.text for step in steps]
        series = [Series(label, labels, values, "bars", notes=notes) for label, values in counts.items()]
        return Plot("Where the class is stuck", series, "step", "learners", x_scale="category")

    @property
    def figure(self) -> Any:
        """The chart of where the class is stuck, as a Bokeh figure. Needs the ``lab`` extra."""
        from superlearner.views.charts import figures

        plot = self._plot()
        figure = figures.empty_figure(*plot.axes)
        figures.update(figure, plot.properties(), {})
        figure.height = 300
        return figure

    def to_html(self) -> str:
        """Return a web page that works offline. It includes the chart if Bokeh is installed."""
        chart = ""
        with suppress(ImportError, Unsupported):
            from superlearner.views.charts import figures

            page = figures.html(self.figure, "Chart")
            chart = f'<iframe title="{escape(self._plot().text())}" srcdoc="{escape(page)}"></iframe>'
        return f"{_PAGE_START}<style>{_STYLE}</style><h1>The class</h1>{chart}{self._repr_html_()}</html>"

    def _rows(self) -> Iterator[tuple[str, ...]]:
        for step in self.steps():
            common = f"{step.mistaken} ×  {step.mistake}" if step.mistaken else ""
            cells = (step.lesson, step.text, f"{step.done} of {len(self.learners)}", str(step.wrong), common)
            yield (*cells, ", ".join(step.missing)) if self._names else cells

    @property
    def _header(self) -> tuple[str, ...]:
        header = ("lesson", "step", "done", "wrong at first", "most common wrong answer")
        return (*header, "not done by") if self._names else header

    def __repr__(self) -> str:
        rows = [tuple(fmt.shorten(cell, 60) for cell in row[:5]) + row[5:] for row in self._rows()]
        return "\n".join((self._count(), *self.left_out, *self.warnings, fmt.table(self._header, rows)))

    def _count(self) -> str:
        others = f"; {fmt.count(len(self.left_out), 'file')} left out" if self.left_out else ""
        return fmt.count(len(self.learners), "learner") + others

    def _repr_html_(self) -> str:
        head = "".join(f"<th>{name}</th>" for name in self._header)
        rows = "".join(
            f"<tr>{''.join(f'<td>{escape(cell)}</td>' for cell in row)}</tr>" for row in self._rows()
        )
        lines = "".join(f"<p>{escape(line)}</p>" for line in (self._count(), *self.left_out, *self.warnings))
        return f"{lines}<table><tr>{head}</tr>{rows}</table>"

    def _repr_mimebundle_(self, **_: Any) -> dict[str, str]:
        shown = Shown(repr(self), self._repr_html_())
        with suppress(ImportError, Unsupported):
            import ipywidgets

            from superlearner.views.charts.chart import Chart

            parts = [Chart([self._plot()], height=300), ipywidgets.HTML(shown.html)]
            shown = replace(shown, widget=replace_widget("classroom", ipywidgets.VBox(parts)))
        return shown.bundle()


def _answer(question: Question | None, mistake: str) -> str:
    """Return a wrong answer as the learner has read it."""
    if question is None or isinstance(question, Puzzle):
        return mistake
    if isinstance(question, Exercise):
        return next((known.message for known in question.mistakes if known.id == mistake), mistake)
    return (dict(question.choices) | UNKNOWN).get(mistake, mistake)
