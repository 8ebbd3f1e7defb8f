"""Writes a lesson's page, and the pages of its puzzles, as MyST Markdown."""

import re
from collections import deque
from collections.abc import Iterator
from html import escape
from urllib.parse import quote, unquote, urlencode

from superlearner.teaching.authoring.spoilers import reveals, solution_lines
from superlearner.teaching.authoring.withheld_predictions import predictions_of
from superlearner.teaching.definition.challenge import Challenge
from superlearner.teaching.definition.check import ChartQuestion, Exercise, Prediction, Puzzle, Recall
from superlearner.teaching.definition.course import REAL_ONLY, TOUR
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.page_markup import for_notebook, for_page
from superlearner.teaching.definition.walkthroughs import walkthroughs_of
from superlearner.teaching.drill.declaration import drill_of
from superlearner.teaching.questions.walkthroughs import show_walkthrough
from superlearner.teaching.site.links import notebook_url, page_url, puzzle_name, puzzle_url
from superlearner.teaching.site.reading.outputs import is_interactive, is_sweep, output_html
from superlearner.teaching.site.reading.parts import Code, Part, Request, Text, parts_of
from superlearner.teaching.site.reading.recording import Recorded, needs_real
from superlearner.teaching.site.reading.starters import using_starters
from superlearner.teaching.site.syllabus import facts_html, numbered_title
from superlearner.teaching.site.tour_recording import tour_image
from superlearner.teaching.ui.choices import arranged
from superlearner.teaching.ui.goal_text import all_goals, as_html

_TITLE = re.compile(r"^#[ \t]+.*$", re.MULTILINE)
_SECTION = re.compile(r"^#{1,6}[ \t]+.*$", re.MULTILINE)
#: A link to a notebook of the site, in Markdown or HTML, with the heading that it may name.
_NOTEBOOK_LINK = re.compile(r"""(\]\(|\]: |href=["'])(?:\./)?([\w%.-]+)\.ipynb(?:#([^\s)"']+))?""")
_REAL = "`superlearner lab` or Binder"
_SIMULATED = "Recorded on a simulated cluster"


class Page:
    """The page of one lesson. Without `solutions`, it has neither the answers to predictions nor their results."""

    def __init__(
        self, lesson: Lesson, recorded: Recorded, course: list[Lesson], *, solutions: bool = True
    ) -> None:
        self._lesson = lesson
        self._solutions = solutions and lesson.has_solutions
        self._recorded = recorded
        self._course = course
        self._parts = parts_of(lesson)
        self._using_starters = using_starters(part for part in self._parts if isinstance(part, Code))
        self._questions = lesson.questions()
        self._walkthroughs = walkthroughs_of(lesson)
        self._secrets = solution_lines(lesson)
        if not self._solutions:  # any cell may show a prediction's verdict again
            self._secrets |= {one.why for one in predictions_of(lesson) if one.why}
        self._notebook = escape(f"../{notebook_url(lesson)}")

    def markdown(self) -> str:
        """Return the page."""
        blocks = []
        titled = False
        parts = deque(self._parts)
        while parts:
            match part := parts.popleft():
                case Text(source):
                    if not titled:
                        source, titled = _without_title(source)
                    blocks.append(_linked(for_page(source)))
                case Code() if about := self._predicted_in(part):
                    blocks += self._source(part)
                    result = [*self._outputs(part), *_take_explanation(parts)]
                    if self._solutions:
                        blocks += _folded_result(about, result)
                case Code():
                    blocks += self._source(part)
                    blocks += self._outputs(part)
                case Request():
                    blocks += self._request(part)
        return "\n\n".join([f"# {_literal(numbered_title(self._lesson))}", *self._header(), *blocks]) + "\n"

    def puzzle_pages(self) -> Iterator[tuple[str, str]]:
        """Yield the name and text of a page for each puzzle: the section that introduces it, then its debugger."""
        introductions = {}
        text = ""
        for part in self._parts:
            if isinstance(part, Text):
                text = f"{text}\n\n{for_notebook(part.source)}"
            elif isinstance(part, Request) and isinstance(self._questions.get(part.about or ""), Puzzle):
                introductions[part.about] = _SECTION.split(text)[-1]
                text = ""
        puzzles = [question for question in self._questions.values() if isinstance(question, Puzzle)]
        for puzzle, following in zip(puzzles, [*puzzles[1:], None], strict=False):
            blocks = [
                "---\norphan: true\nnosearch: true\nhide-toc: true\n---",
                f"# {_literal(puzzle.title)}",
                _linked(introductions.get(puzzle.id, "")),
                _raw(self._player(puzzle, following)),
            ]
            yield puzzle_name(self._lesson, puzzle), "\n\n".join(blocks) + "\n"

    def _header(self) -> Iterator[str]:
        button = f'<a class="button" href="{self._notebook}">Open the notebook</a>'
        if self._lesson.name in REAL_ONLY:
            button = ""
        yield _raw(f'<div class="lesson-head">{facts_html(self._lesson, self._course, "../")}{button}</div>')
        if self._lesson.name in REAL_ONLY:
            yield _note(
                f"This lesson {REAL_ONLY[self._lesson.name]}, so its notebook needs a real cluster: {_REAL}."
            )
        if any(output_html(one) for outputs in self._recorded.outputs.values() for one in outputs):
            yield _note(
                "You can read this page without running anything. Unless an output says otherwise, it was recorded "
                "on a simulated cluster, even where the text says real."
            )
        elif self._lesson.name in REAL_ONLY:
            yield _note("This page has its text, code and questions, but no outputs.")

    def _predicted_in(self, code: Code) -> str | None:
        """Return the id of the prediction that a cell answers, if any."""
        return next(filter(code.runs_experiment, self._questions), None)

    def _source(self, code: Code) -> Iterator[str]:
        if code.source == "q.clean_up()":
            return
        if "hide-input" in code.cell.tags:  # long given code, which may be the solution of an earlier lesson
            yield _fenced("python", code.source.partition("\n")[0])
            yield _note("The notebook has the rest of this cell.")
        elif isinstance(exercise := self._questions.get(code.cell.exercise or ""), Exercise):
            kind = "Optional challenge" if isinstance(exercise, Challenge) else "Exercise"
            yield f'<div class="card exercise"><p class="kind">{kind}</p><p>{_inline(exercise.title)}</p>'
            yield _fenced("python", code.source)
            yield "</div>"
        else:
            yield _fenced("python", code.source)

    def _outputs(self, code: Code) -> Iterator[str]:
        if code in self._using_starters:
            if code.cell.exercise is None:
                yield self._in_notebook("This cell runs your solution.", "Try it in the notebook")
            return
        if needs_real(code, self._questions):
            yield _note(f"This cell has no recorded output, because it needs real processes: {_REAL}.")
        if self._lesson.name == TOUR and "HonestHall(" in code.source:  # it shows nothing until it is played
            label = '<p class="kind">Recorded on a real cluster</p>'
            yield _raw(f'<div class="output">{label}{tour_image("../")}</div>')
        outputs = self._recorded.outputs.get(code, [])
        shown = [one for one in outputs if not reveals(one, self._secrets)]
        if html := "".join(map(output_html, shown)):
            # A sweep says itself where its points come from.
            kind = "Chart" if all(map(is_sweep, shown)) else _SIMULATED
            yield _raw(f'<div class="output"><p class="kind">{kind}</p>{html}</div>')
        if len(shown) < len(outputs):
            yield _note("An output is left out here, because it shows a worked solution.")
        if any(map(is_interactive, shown)):
            yield self._in_notebook("This cell is interactive.", "Try it in the notebook")
        elif "data-sl-run=" in html:
            yield self._in_notebook("This run is a recording.", "Try it in the notebook")
        elif any(map(is_sweep, shown)):
            yield self._in_notebook("The chart's controls need Python.", "Explore it in the notebook")

    def _request(self, request: Request) -> Iterator[str]:
        question = self._questions.get(request.about or "")
        if request == Request("recall", None):
            recalls = (one for one in self._questions.values() if isinstance(one, Recall))
            yield from (_choice("From memory", one, one.right) for one in recalls)
        elif request.verb == "walkthrough" and request.about in self._walkthroughs:
            html = show_walkthrough(self._lesson, request.about or "").html
            yield _raw(f'<div class="walkthrough">{html}</div>')
        elif request.verb == "drill":
            yield from self._drill(request)
        elif request.verb == "finale":
            yield _note(f"The finale's script kills real processes, so it needs {_REAL}.")
            yield self._in_notebook(
                "Its live panel, in which you inject the faults yourself, also runs in your browser.",
                "Open it in the notebook",
            )
            if isinstance(question, Exercise) and question.finale and question.finale.goals:
                yield _raw(all_goals(question.finale.goals).html)
        elif request.verb not in ("recall", "ask", "predict", "puzzle", "check"):
            return
        elif isinstance(question, Recall | ChartQuestion):
            yield _choice("Question", question, question.right)
        elif isinstance(question, Prediction) and request.verb == "predict":
            yield from self._prediction(question)
        elif isinstance(question, Puzzle):
            yield from self._puzzle(question)
        elif isinstance(question, Challenge):
            yield self._in_notebook(
                "A check replays your attack. If it succeeds, you see the repair.", "Break it in the notebook"
            )
        elif isinstance(question, Exercise):
            if request.code in self._recorded.outputs:
                yield _note("The check finds this run, in which the starter fails.")
                yield from self._outputs(request.code)
            yield self._in_notebook(
                "A check tests your solution, and gives hints.", "Solve it in the notebook"
            )

    def _drill(self, request: Request) -> Iterator[str]:
        drill = drill_of(self._lesson)
        if drill is None:  # `lessons check` reports it
            return
        goals = all_goals(drill.goals, "Your goals").html
        yield _raw(f'<div class="card"><p class="kind">Drill</p><p>{as_html(drill.about)}</p>{goals}</div>')
        outputs = self._recorded.outputs.get(request.code, []) if request.code and self._solutions else []
        if html := "".join(map(output_html, outputs)):
            yield _raw(f'<div class="output"><p class="kind">{_SIMULATED}: all goals</p>{html}</div>')
        yield self._in_notebook("In the drill, you press the buttons yourself.", "Play it in the notebook")

    def _in_notebook(self, text: str, link: str) -> str:
        if self._lesson.name in REAL_ONLY:
            return _note(text)
        return _raw(f'<p class="aside">{text} <a href="{self._notebook}">{link}</a>.</p>')

    def _prediction(self, question: Prediction) -> Iterator[str]:
        if self._solutions:
            yield _choice("Predict", question, self._lesson.usual_choice(question.id))
            return
        yield _raw(f'<div class="card"><p class="kind">Predict</p><p>{_inline(question.question)}</p></div>')
        yield self._in_notebook("This page does not show the result.", "Predict it in the notebook")

    def _puzzle(self, puzzle: Puzzle) -> Iterator[str]:
        url = escape(f"../{puzzle_url(self._lesson, puzzle)}")
        yield _raw(
            f'<div class="card"><p class="kind">Puzzle</p><p>Goal: {_inline(puzzle.goal)} Par: {puzzle.par} steps.</p>'
            f'<p><a class="button" href="{url}">Play “{escape(puzzle.title)}”</a></p>'
        )
        yield '<details class="answer"><summary>Show the explanation</summary>'
        yield from map(_linked, (puzzle.incident, puzzle.why))
        yield "</details></div>"

    def _player(self, puzzle: Puzzle, following: Puzzle | None) -> str:
        code = f"import superlearner as sl\nsl.lesson({self._lesson.name!r}).puzzle({puzzle.id!r})"
        options = {"kernel": "python", "code": code, "hideCodeInput": 1, "showBanner": 0}
        source = escape(f"../repl/index.html?{urlencode(options, quote_via=quote)}")
        links = {"../index.html": "The course", f"../{page_url(self._lesson)}": self._lesson.title}
        if following is not None:
            links[f"../{puzzle_url(self._lesson, following)}"] = f"Next puzzle: {following.title}"
        navigation = "".join(f'<a href="{escape(url)}">{escape(text)}</a>' for url, text in links.items())
        return (
            f'<div class="player"><p class="card" role="status"><b>Goal:</b> {_inline(puzzle.goal)}<br>'
            "<progress></progress> Starting Python in your browser. The first time, this may take a minute.</p>"
            f'<iframe title="{escape(puzzle.title)}" data-src="{source}"></iframe>'
            f"<nav>{navigation}</nav></div>"
        )


def _choice(kind: str, question: Recall | ChartQuestion | Prediction, right: str | None) -> str:
    """Return a question whose answer opens on request, or when a choice is pressed."""
    choices = "".join(
        f'<li><button type="button"{" data-right" if key == right else ""}>{_inline(text)}</button></li>'
        for key, text in arranged(question.question, question.choices).items()
    )
    answer = (
        f"<p><b>{_inline(question.choices[right])}</b></p>" if right and right in question.choices else ""
    )
    return _raw(
        f'<div class="card question" data-about="{escape(question.id)}">'
        f'<p class="kind">{kind}</p><p>{_inline(question.question)}</p>'
        f'<ul>{choices}</ul><p role="status"></p><details class="answer"><summary>Show the answer</summary>'
        f"{answer}<p>{_inline(question.why)}</p></details></div>"
    )


def _take_explanation(parts: deque[Part]) -> list[str]:
    """Remove and return the text that follows an experiment, up to a heading or the lead-in of the next cell."""
    from markdown_it import MarkdownIt

    if not parts or not isinstance(text := parts[0], Text):
        return []
    source = for_page(text.source)
    blocks = [token for token in MarkdownIt().parse(source) if token.level == 0 and token.map]
    # HTML may open an element that a later block closes.
    ends = [token for token in blocks if token.type in ("heading_open", "html_block")] or blocks[1:][-1:]
    lines = source.split("\n")
    end = ends[0].map[0] if ends and ends[0].map else len(lines)
    parts[0] = Text("\n".join(lines[end:]))
    return [_linked("\n".join(lines[:end]))]


def _folded_result(about: str, blocks: list[str]) -> list[str]:
    """Fold what would give a prediction away. It opens with the answer to that prediction."""
    if not any(blocks):
        return []
    opening = f'<details class="answer result" data-about="{escape(about)}" data-print>'
    return [f"{opening}<summary>What happens, and why</summary>", *blocks, "</details>"]


def _without_title(text: str) -> tuple[str, bool]:
    rest, found = _TITLE.subn("", text, count=1)
    return rest, bool(found)


def _linked(text: str) -> str:
    """Return Markdown whose links to notebooks lead to their pages.

    >>> _linked("[Raft](21_log.ipynb#2.-Log-repair)")
    '[Raft](21_log.html#log-repair)'
    """
    from docutils.nodes import make_id

    def to_page(link: re.Match[str]) -> str:
        section = f"#{make_id(unquote(link[3]))}" if link[3] else ""
        return f"{link[1]}{link[2]}.html{section}"

    return _NOTEBOOK_LINK.sub(to_page, text)


def _literal(title: str) -> str:
    """Keep a title's angle brackets from being read as HTML."""
    return title if "`" in title else title.replace("<", r"\<")


def _inline(text: str) -> str:
    """Escape a question's text, and format backticks as code."""
    return re.sub(r"`([^`]+)`", r"<code>\1</code>", escape(text))


def _note(text: str) -> str:
    return _raw(f'<p class="aside">{_inline(text)}</p>')


def _raw(html: str) -> str:
    return _fenced("{raw} html", html)


def _fenced(info: str, content: str) -> str:
    longest = max(map(len, re.findall(r"`+", content)), default=0)
    fence = "`" * max(3, longest + 1)
    return f"{fence}{info}\n{content}\n{fence}"
