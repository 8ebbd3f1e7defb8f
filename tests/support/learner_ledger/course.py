"""The ledger's lesson, whose checks take milliseconds, and the code that its learner writes."""

from pathlib import Path

from superlearner.teaching import Lesson

NAME = "50_halls"
NOTEBOOK = f"{NAME}.ipynb"
#: The class that each exercise defines.
CLASSES = {"stalls": "Stalls", "balcony": "Balcony", "gallery": "Gallery"}
#: The learner never tries the last exercise, so that Continue stays in this lesson.
STAGES = ("stalls", "balcony")
#: What only the lesson's first code cell contains.
OPENING = "sl.lesson("
#: Stands for an exercise's cell as it was delivered.
STARTER = "the starter"

_HEAD = f"""\
---
jupytext:
  text_representation:
    extension: .md
    format_name: myst
kernelspec:
  display_name: Python 3 (ipykernel)
  language: python
  name: python3
---

# Halls

This is edition {{edition}} of the lesson.

```{{{{code-cell}}}} ipython3
import superlearner as sl
from superlearner.otp import GenServer, Reply

cluster = sl.connect()
q = sl.lesson("{NAME}", cluster)
q
```
"""
_STEP = """
## The {id}

```{{code-cell}} ipython3
:tags: [exercise-{id}]

class {name}(GenServer):
    def handle_call(self, request, sender, state):
        ### BEGIN SOLUTION
        return Reply("sold", state)
        ### END SOLUTION
        ### BEGIN STARTER
        # return Reply(..., state)
        ### END STARTER
```

```{{code-cell}} ipython3
q.check("{id}", {name})
```
"""
_CHECK = f"""\
from superlearner.teaching import Exercise


def buy(trial):
    trial.start(trial.given)
    trial.call(trial.given.__name__, "buy", "reply")


QUESTIONS = tuple(
    Exercise(
        id=id,
        title=f"The {{id}}",
        script=buy,
        defines=name,
        passed=lambda seen: seen.calls if seen.answers.get("reply") == "sold" else None,
        praise="The seat was sold.",
    )
    for id, name in {CLASSES!r}.items()
)
"""


def write_lesson(lessons: Path, edition: int) -> Lesson:
    """Write an edition of the lesson into a folder of lessons."""
    folder = lessons / NAME
    folder.mkdir(parents=True, exist_ok=True)
    steps = "".join(_STEP.format(id=id, name=name) for id, name in CLASSES.items())
    (folder / "lesson.md").write_text(_HEAD.format(edition=edition) + steps, "utf-8")
    (folder / "check.py").write_text(_CHECK, "utf-8")
    return Lesson(folder)


def attempt(stage: str, number: int, *, right: bool) -> str:
    """Return a solution that differs from every other attempt."""
    return (
        f"class {CLASSES[stage]}(GenServer):  # attempt № {number}\n"
        "    def handle_call(self, request, sender, state):\n"
        f'        return Reply("{"sold" if right else "refused"}", state)'
    )


def is_right(source: str | None) -> bool:
    """Return whether the content of an exercise's cell solves it."""
    return '"sold"' in (source or "")


def definition(stage: str) -> str:
    """Return what only an exercise's cell contains."""
    return f"class {CLASSES[stage]}("


def check(stage: str) -> str:
    """Return what only the cell with its check contains."""
    return f'q.check("{stage}"'


def written_in(notebook) -> dict[str, str | None]:
    """Return each stage's code in a notebook: an attempt, `STARTER`, or None if its cell is gone."""
    sources = ["".join(cell["source"]) for cell in notebook["cells"]]
    found = {stage: next((one for one in sources if definition(stage) in one), None) for stage in STAGES}
    return {stage: STARTER if "..." in (source or "") else source for stage, source in found.items()}


def cells_of(notebook) -> list[tuple[str, list[object]]]:
    """Return what tells two copies apart: each cell's source, and when its outputs were made."""
    return [
        ("".join(cell["source"]), [output.get("metadata") or {} for output in cell.get("outputs", ())])
        for cell in notebook["cells"]
    ]
