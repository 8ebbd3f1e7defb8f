"""The questions of the quiz, which belong to no lesson."""

import tomllib
from functools import cache
from importlib.resources import files

from superlearner.teaching.definition.check import Recall

#: The lesson names under which the answers are stored in the progress file.
ROUNDS = ("quiz before the course", "quiz after the course")


@cache
def quiz_questions(*, after: bool = False, part: int | None = None) -> tuple[Recall, ...]:
    """Return the questions that are asked before or after a part of the course; by default, those of all parts."""
    ideas = tomllib.loads((files("superlearner.teaching") / "content" / "quiz.toml").read_text("utf-8"))
    return tuple(
        Recall(id, right=idea["right"], **idea["after" if after else "before"])
        for id, idea in ideas.items()
        if part in (None, idea["part"])
    )
