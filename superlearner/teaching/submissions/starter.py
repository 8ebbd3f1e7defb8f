"""A lesson's exercises as one Python file."""

import re
import textwrap
from collections.abc import Collection

from superlearner.errors import Unsupported
from superlearner.teaching.definition.challenge import Challenge
from superlearner.teaching.definition.check import Exercise
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.page_markup import for_page
from superlearner.teaching.loader.source import needed_by, statements

_WIDTH = 118
_FOLD = r"<details(?P<options>[^>]*)>\s*(?:<summary>(?P<title>.*?)</summary>)?(?P<folded>.*?)</details>"
_IMAGE = r"!\[(?P<description>[^]]*)\]\([^)]*\)"
_TAG = r"</?(?:a|b|br|code|div|em|i|img|kbd|p|span|strong|sub|sup)(?:\s[^<>]*)?/?>"
#: Code comes first, because markup in it is ordinary text.
_MARKUP = re.compile(rf"(?P<code>(?P<fence>`++).*?(?P=fence))|{_FOLD}|{_IMAGE}|{_TAG}", re.DOTALL)


def challenges(lesson: Lesson) -> dict[str, Challenge]:
    """Return a lesson's challenges, by id."""
    return {id: one for id, one in lesson.questions().items() if isinstance(one, Challenge)}


def exercises(lesson: Lesson, named: Collection[str] = ()) -> dict[str, Exercise]:
    """Return the exercises that can be done in a file, by id: those whose check runs a definition.

    A challenge is among them only if it is `named`, or if the lesson has nothing else to mark.
    """
    found = {
        id: one
        for id, one in lesson.questions().items()
        if isinstance(one, Exercise) and one.script and one.defines
    }
    if not found:
        error = Unsupported(f"{lesson.name} has no exercise that can be done in a file.")
        error.advice = "Open its notebook with `superlearner lab`."
        raise error
    return {id: one for id, one in found.items() if id in named or not isinstance(one, Challenge)} or found


def starter_file(lesson: Lesson) -> str:
    """Return each exercise's task and starter code, after the lesson's imports and the definitions they use."""
    wanted = exercises(lesson)
    cells = lesson.cells()
    last = max((number for number, cell in enumerate(cells) if cell.exercise in wanted), default=0)
    code = {number: cell for number, cell in enumerate(cells[: last + 1], 1) if cell.kind == "code"}
    solved = statements({number: lesson.cut(cell, solution=True) for number, cell in code.items()})
    blank = statements({number: lesson.cut(cell, solution=False) for number, cell in code.items()})
    given = [one for one in blank if code[one.cell].exercise not in wanted and "q" not in one.reads]
    own = [one for one in solved + blank if code[one.cell].exercise in wanted]
    needed = needed_by({name for one in own for name in one.reads - one.binds}, given)
    needed -= {name for one in own for name in one.binds}
    has_blanks = not all(one.starter_mistake for one in wanted.values())
    instruction = "Replace each ... with your code" if has_blanks else "Change the code below"
    parts = [
        _comment(
            f"{lesson.title}\n\n{instruction}, then check it:\n\n"
            f"    superlearner lessons grade {lesson.name} THIS_FILE.py\n\n"
            "The lesson's notebook has the full text, the experiments and more hints."
        ),
        "\n".join(dict.fromkeys(one.source for one in given if one.is_import)),
        *(one.source for one in given if one.binds & needed and not one.is_import),
    ]
    for number, cell in code.items():
        if cell.exercise in wanted:
            before = "\n\n".join(
                for_page(one.source) for one in cells[: number - 1] if one.kind == "markdown"
            )
            task = re.split(r"^#{1,2} .*", as_text(before), flags=re.MULTILINE)[-1].strip()
            heading = f"# %% {wanted[cell.exercise].title}\n#\n{_comment(task)}"
            parts += [heading, lesson.cut(cell, solution=False).strip()]
    return "\n\n\n".join(filter(None, parts)) + "\n"


def as_text(markdown: str) -> str:
    """Return Markdown without HTML and images. As on a printed page, only a ``data-print`` fold is opened.

    >>> as_text("<details><summary>Answer</summary>25 or 50.</details> Not `<b>`.")
    '[Answer: see the notebook.] Not `<b>`.'
    """

    def replacement(match: re.Match[str]) -> str:
        if match["folded"] is not None:
            title = as_text(match["title"] or "Details")
            if "data-print" in match["options"]:
                return f"**{title}**\n\n{as_text(match['folded']).strip()}"
            return f"[{title} See the notebook.]" if title.endswith("?") else f"[{title}: see the notebook.]"
        if match["description"] is not None:
            return textwrap.fill(f"[Figure in the notebook. {match['description']}]", _WIDTH)
        return match["code"] or ""

    return _MARKUP.sub(replacement, markdown)


def _comment(text: str) -> str:
    return "\n".join(f"# {line}".rstrip() for line in text.splitlines())
