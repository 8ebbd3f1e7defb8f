"""The widgets of `Classroom.watch`."""

import threading
from collections.abc import Callable
from dataclasses import replace
from html import escape
from pathlib import Path

import ipywidgets

from superlearner._util.assets import asset
from superlearner.errors import InvalidSpec
from superlearner.teaching.definition.lesson import InvalidLesson, all_lessons, find_lesson
from superlearner.teaching.definition.progress_path import CLASS_VARIABLE
from superlearner.teaching.learner.class_copy import class_folder, mark_as_teacher
from superlearner.teaching.room import tally
from superlearner.teaching.room.pages import LessonPages, Page, Poll, with_names
from superlearner.teaching.room.reader import Room, RoomReader
from superlearner.views.charts.chart import Chart
from superlearner.views.charts.plot import Plot
from superlearner.views.live.audience import Audience
from superlearner.views.panels.panel import Panel, row
from superlearner.views.text import numbers as fmt
from superlearner.views.text.error_text import explain
from superlearner.views.threads import Updater

#: Seconds between two looks at the folder.
INTERVAL = 0.5
#: The value of the menu's entry for the steps; the others are ids of predictions.
_STEPS = ""


class RoomView(Panel):
    """A live view of a class. It stops when it is closed, or its cell is run again."""

    def __init__(self, folder: str | Path | None, lesson: str | int | None) -> None:
        self._reader = RoomReader(_folder(folder))
        try:
            self._room = self._reader.read()
        except OSError as error:
            raise InvalidSpec(
                f"{self._cannot_list(error)} It must exist, and your account must be in its group. "
                "After joining a group, restart your server."
            ) from None
        # Only now: a student who tries this view can write to the folder, and would no longer be counted.
        mark_as_teacher(self._reader.folder)
        self._lessons = {one.name: one for one in all_lessons() if (one.folder / "check.py").exists()}
        self._pages: dict[str, LessonPages] = {}
        #: Held while drawing and while a control acts, which may happen on any of the kernel's threads.
        self._lock = threading.RLock()
        self._page: Page | None = None
        self._error = ""

        self._lesson = ipywidgets.Dropdown(description="Lesson", options=list(self._lessons))
        self._lesson.value = self._first_lesson(lesson)
        self._subject = ipywidgets.Dropdown(description="Show").add_class("sl-subject")
        self._again = ipywidgets.Button(description="Vote again").add_class("sl-once")
        self._reveal = ipywidgets.Button().add_class("sl-once")
        self._names = ipywidgets.Checkbox(description="Show names", indent=False)
        self._table = ipywidgets.HTML()
        self._notes = ipywidgets.HTML()
        self.chart = _chart()
        self._open_lesson()
        super().__init__(
            "The class, live",
            [
                ipywidgets.HTML(f"<style>{asset('room.css')}</style>", layout={"display": "none"}),
                row(self._lesson, self._subject, self._again, self._reveal, self._names),
                ipywidgets.Box([self._table, self.chart]).add_class("sl-tally"),
                self._notes,
            ],
        )
        self.widget.add_class("sl-room")
        self._audience = Audience()
        self._updater = Updater(self._update, self._failed, every=INTERVAL)
        self._lesson.observe(self._control(self._open_lesson), "value")
        self._subject.observe(self._control(self._hide_names), "value")
        self._names.observe(lambda _change: self._updater.draw(), "value")
        self._again.on_click(self._control(self._vote_again))
        self._reveal.on_click(self._control(self._toggle_answer))
        self._draw()
        self._updater.start()

    def _first_lesson(self, wanted: str | int | None) -> str:
        if wanted is None:
            latest = tally.latest(self._room.students, lambda lesson, _: lesson in self._lessons)
            return latest[0] if latest else find_lesson("1").name
        name = find_lesson(str(wanted)).name
        if name not in self._lessons:
            raise InvalidSpec(
                f"{name} has no questions, so there is nothing to watch. Choose another lesson."
            )
        return name

    def _control(self, action: Callable[[], None]) -> Callable[[object], None]:
        """Return a widget's callback, which executes `action` and asks the writer to draw the result."""

        def callback(_event: object) -> None:
            with self._lock:
                action()
            self._updater.draw()

        return callback

    def _open_lesson(self) -> None:
        """List the chosen lesson's predictions, and select the one on which the class voted last."""
        name = self._lesson.value
        self._error = ""
        try:
            if name not in self._pages:
                self._pages[name] = LessonPages(self._lessons[name])
        except InvalidLesson as error:
            self._error = error.what()
        polls = self._pages[name].polls if name in self._pages else {}
        self._subject.options = [
            ("Where the class is", _STEPS),
            *((f"Vote: {poll.prediction.question}", about) for about, poll in polls.items()),
        ]
        latest = tally.latest(self._room.students, lambda lesson, about: lesson == name and about in polls)
        self._subject.value = latest[1] if latest else next(iter(polls), _STEPS)
        self._hide_names()

    def _hide_names(self) -> None:
        self._names.value = False

    @property
    def _poll(self) -> Poll | None:
        pages = self._pages.get(self._lesson.value)
        return pages.polls.get(self._subject.value) if pages else None

    def _vote_again(self) -> None:
        if poll := self._poll:
            poll.freeze()

    def _toggle_answer(self) -> None:
        if poll := self._poll:
            poll.is_revealed = not poll.is_revealed

    def _update(self) -> None:
        self._audience.update([self.chart, self._table, self._notes, self._again])
        try:
            self._room = self._reader.read()
        except OSError as error:
            self._draw(f"{self._cannot_list(error)} These numbers are out of date.")
        else:
            self._draw()

    def _draw(self, problem: str = "") -> None:
        with self._lock:
            poll = self._poll
            page = self._current_page(self._room)
            page = replace(page, notes=(*filter(None, [self._error, problem]), *page.notes))
            if page != self._page:
                self._page = page
                self._table.value = page.html()
                self._notes.value = f"<div role=status>{'<br>'.join(map(escape, page.notes))}</div>"
                self.chart.show([page.plot])
            self._again.disabled = not (poll and poll.can_freeze)
            self._reveal.description = "Hide the answer" if poll and poll.is_revealed else "Reveal the answer"
            for button in (self._again, self._reveal):
                button.layout.display = None if poll else "none"
            self._names.layout.display = None if self._room.unreadable or not poll else "none"

    def _current_page(self, room: Room) -> Page:
        names = self._names.value
        if poll := self._poll:
            page = poll.page(room.students)
        elif pages := self._pages.get(self._lesson.value):
            page = pages.steps(room.students, names=names)
        else:
            page = Page("This lesson cannot be read", (), (), Plot("", x_scale="category"), ())
        notes = list(page.notes)
        if room.unreadable:
            clause = f"The latest progress of {fmt.count(len(room.unreadable), 'learner')} cannot be read"
            notes.append(with_names(clause, room.unreadable if names else ()))
        elif not room.students:
            notes.append(f"Nobody has saved progress in {self._reader.folder} yet.")
        return replace(page, notes=tuple(notes))

    def _cannot_list(self, error: OSError) -> str:
        return f"The class folder {self._reader.folder} cannot be listed ({error.strerror})."

    def _failed(self, error: BaseException) -> None:
        self._page = None
        self._notes.value = f"<div role=alert>The view is out of date. {escape(explain(error))}</div>"

    def _stop(self) -> None:
        self._updater.close()
        self._audience.close()

    def text(self) -> str:
        """Return what the view shows, as text."""
        page = self._page
        return page.text() if page else self.title


def _folder(given: str | Path | None) -> Path:
    folder = class_folder() if given is None else Path(given).expanduser()
    if folder is None:
        raise InvalidSpec(
            f"There is no class to watch: {CLASS_VARIABLE} is not set. The manual's page on JupyterHub sets it up. "
            "To summarise files that were handed in, use Classroom(files)."
        )
    return folder.absolute()


def _chart() -> Chart:
    """Return an empty bar chart whose labels can be read on a projector."""
    chart = Chart([Plot("", x_scale="category")], height=310)
    figure = chart.figure
    figure.toolbar_location = None
    figure.toolbar.active_drag = None
    figure.y_range.start = 0
    figure.axis.major_label_text_font_size = "18px"
    figure.axis.axis_label_text_font_size = "16px"
    figure.legend.label_text_font_size = "16px"
    return chart
