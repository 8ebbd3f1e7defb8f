"""Makes a project of the code that has passed the lesson's checks, and tests it before it is offered."""

import ast
import builtins
import io
import re
import symtable
import sys
import zipfile
from base64 import b64encode
from collections.abc import Iterator, Mapping
from contextlib import redirect_stdout
from dataclasses import replace
from html import escape
from itertools import count
from pathlib import Path
from types import ModuleType
from typing import Any

import ipywidgets

from superlearner._util.container import on_binder
from superlearner._util.immutable import immutable
from superlearner.teaching.definition.check import Exercise, Raised
from superlearner.teaching.definition.exercise_script import run_source
from superlearner.teaching.learner.checked_code import CheckedCode, last_pass
from superlearner.teaching.questions import Questions, context_of
from superlearner.teaching.ui.feedback import Shown, show_note
from superlearner.teaching.ui.replay import replace_widget
from superlearner.testing import VirtualCluster

NAME = "ticket_shop"
_TITLE = "Take it with you"
_TEMPLATE = Path(__file__).with_name("template")
#: What the templates call the class that stage 4 deploys, and the function of that stage.
_TILL = "Till"
_REPAIR = "repair"
_OWN = "your code"
_WORKED = "the course's worked solution, since yours has not passed its check"
_HEADER = '"""A ticket shop: a hall, a cart and a wallet for each customer, and a till."""\n\nimport superlearner as sl'
_COURSE_IMPORT = re.compile(r"^\s*(?:from|import)\s+superlearner\.(?:teaching|examples)\b", re.MULTILINE)


@immutable
class Stage:
    """One exercise's part of ``shop.py``."""

    number: int
    title: str
    source: str
    is_own: bool
    #: The name of the function that the exercise asks for.
    defines: str

    def __str__(self) -> str:
        return f"Stage {self.number}, {self.title}: {_OWN if self.is_own else _WORKED}."


def take_it_with_you(q: Questions) -> Project | Shown:
    """Return the learner's project, or else a note that says what keeps it from working. Nothing is written."""
    stages, problems = _stages(q)
    problems = problems or list(_missing(stages))
    files = _files(stages)
    if not problems and (failure := _failure(files)):
        problems = [f"Each stage has passed, but together they fail the project's tests. {failure}"]
    if problems:
        advice = "The project is not ready. After an edit, run that stage's cell and its check, and then this cell."
        return show_note(_TITLE, advice, items=problems)
    return Project(files, stages)


def _stages(q: Questions) -> tuple[list[Stage], list[str]]:
    """Return the stages that have code, and a sentence about each of the others."""
    context = context_of(q)
    exercises = [one for one in context.questions.values() if isinstance(one, Exercise)]
    stages = []
    problems = []
    for number, exercise in enumerate(exercises, 1):
        title = exercise.title.lower()
        try:
            own = last_pass(CheckedCode(context.progress).versions(q.lesson.name, exercise.id))
        except OSError as error:
            return [], [f"Your checked code could not be read: {error}."]
        if own is not None:
            stages.append(Stage(number, title, own.source, is_own=True, defines=exercise.defines))
        elif q.lesson.has_solutions:
            stages.append(
                Stage(number, title, q.lesson.solution(exercise.id), is_own=False, defines=exercise.defines)
            )
        else:
            problems.append(
                f"Stage {number}, {title}, has not passed, and this lesson has no worked solutions."
            )
    return stages, problems


def _missing(stages: list[Stage]) -> Iterator[str]:
    """Yield a sentence about each stage that needs something of the notebook or the course."""
    known = {"sl", *vars(builtins)} - {"display", "get_ipython"}  # IPython adds these to the built-ins
    tables = {stage: symtable.symtable(stage.source, "shop.py", "exec") for stage in stages}
    for table in tables.values():
        known |= {one.get_name() for one in table.get_symbols() if one.is_local()}
    used = {name for table in tables.values() for name in _globals_read(table)}
    for stage, table in tables.items():
        for statement in ast.parse(stage.source).body:
            if not _belongs(statement, used):
                yield (
                    f"Stage {stage.number} comes with the line `{ast.unparse(statement).splitlines()[0]}`, which the "
                    "project does not need. Move it to a cell of its own."
                )
        if names := sorted(set(_globals_read(table)) - known):
            yield (
                f"Stage {stage.number} uses {', '.join(names)}, which only the notebook has. "
                "Import or define that in the stage's own cell, or move the lines that use it to another cell."
            )
        if _COURSE_IMPORT.search(stage.source):
            yield f"Stage {stage.number} imports from the course. Remove that import."


def _belongs(statement: ast.stmt, used: set[str]) -> bool:
    """Return whether a statement defines something for the project. Any other may hold a secret, or have an effect."""
    match statement:
        case ast.ImportFrom(module="__future__"):  # only valid at the top of a file
            return False
        case ast.Assign() | ast.AnnAssign():
            names = (one for one in ast.walk(statement) if isinstance(one, ast.Name))
            return any(isinstance(name.ctx, ast.Store) and name.id in used for name in names)
        case ast.Expr(ast.Constant()):
            return True
    return isinstance(
        statement, ast.Import | ast.ImportFrom | ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef
    )


def _globals_read(table: symtable.SymbolTable) -> Iterator[str]:
    for symbol in table.get_symbols():
        if symbol.is_global() and symbol.is_referenced() and not symbol.get_name().startswith("__"):
            yield symbol.get_name()
    for inner in table.get_children():
        yield from _globals_read(inner)


def _files(stages: list[Stage]) -> dict[str, str]:
    parts = [_HEADER, *(f"# {stage}\n{stage.source.strip()}" for stage in stages)]
    names = {stage.defines: _function_of(stage) for stage in stages}
    for stage in stages:
        if stage.defines == _REPAIR:
            names[_TILL] = _till_of(stage)

    def renamed(text: str) -> str:
        return re.sub(r"\w+", lambda word: names.get(word[0], word[0]), text)

    given = {path.stem: renamed(path.read_text("utf-8")) for path in sorted(_TEMPLATE.glob("*.txt"))}
    return {"shop.py": "\n\n\n".join(parts) + "\n", **given}


def _function_of(stage: Stage) -> str:
    """Return the name of the function that has passed a stage's check, which accepts any name."""
    if stage.defines in symtable.symtable(stage.source, "shop.py", "exec").get_identifiers():
        return stage.defines
    functions = [one for one in ast.parse(stage.source).body if isinstance(one, ast.FunctionDef)]
    helpers = {name for function in functions for name in _names_in(function)}
    return next((one.name for one in reversed(functions) if one.name not in helpers), stage.defines)


def _till_of(stage: Stage) -> str:
    """Return the name of the class that the repair deploys: the last one that has ``take``, and that it uses."""
    body = ast.parse(stage.source).body
    tills: list[str] = []
    for one in body:
        if isinstance(one, ast.ClassDef):
            methods = {getattr(member, "name", "") for member in one.body}
            if "take" in methods or any(ast.unparse(base) in tills for base in one.bases):
                tills.append(one.name)
    used = {name for one in body if isinstance(one, ast.FunctionDef) for name in _names_in(one)}
    return ([name for name in tills if name in used] or tills or [_TILL])[-1]


def _names_in(function: ast.FunctionDef) -> set[str]:
    return {one.id for one in ast.walk(function) if isinstance(one, ast.Name)}


def _failure(files: Mapping[str, str]) -> str:
    """Run the project's script twice, and its tests, on simulated clusters; return the first error, if any."""
    other = sys.modules.get("shop")
    sys.modules["shop"] = shop = ModuleType("shop")
    try:
        with redirect_stdout(io.StringIO()):
            vars(shop).update(run_source(files["shop.py"], "<shop.py>"))
            script: dict[str, Any] = {"__name__": "run"}
            exec(compile(files["run.py"], "<run.py>", "exec"), script)  # noqa: S102 - our template
            with VirtualCluster() as cluster:
                script["sell_a_ticket"](cluster)
                script["sell_a_ticket"](cluster)
            for name, test in run_source(files["test_shop.py"], "<test_shop.py>").items():
                if name.startswith("test_"):
                    test()
    except Exception as error:
        return str(Raised.of(error))
    finally:
        del sys.modules["shop"]
        if other is not None:
            sys.modules["shop"] = other
    return ""


class Project:
    """The tested files. In a notebook, it offers to save or download them."""

    def __init__(self, files: Mapping[str, str], stages: list[Stage]) -> None:
        #: The content of each file, by its name.
        self.files = dict(files)
        self._stages = stages

    def save(self, folder: str | Path = NAME) -> Path:
        """Write the files into a new folder, and return it. If the name is taken, a number is added to it."""
        wanted = Path(folder).expanduser().absolute()
        wanted.parent.mkdir(parents=True, exist_ok=True)
        for number in count(1):
            path = wanted.with_name(f"{wanted.name}_{number}") if number > 1 else wanted
            try:
                path.mkdir()
            except FileExistsError:
                continue
            break
        for name, text in self.files.items():
            (path / name).write_text(text, "utf-8")
        return path

    def zipped(self) -> bytes:
        """Return a zip file with the project's folder."""
        content = io.BytesIO()
        with zipfile.ZipFile(content, "w", zipfile.ZIP_DEFLATED) as archive:
            for name, text in self.files.items():
                archive.writestr(f"{NAME}/{name}", text)
        return content.getvalue()

    def _note(self, advice: str = "") -> Shown:
        text = f"Your project is ready: its script and its tests have run on a simulated cluster. {advice}"
        return show_note(_TITLE, text.strip(), items=list(map(str, self._stages)))

    def __repr__(self) -> str:
        return self._note("`project.save()` writes it into a new folder.").text

    def _repr_mimebundle_(self, **_options: Any) -> dict[str, Any]:
        panel = replace_widget("project", self._panel())
        return replace(self._note(), text=repr(self), widget=panel).bundle()

    def _panel(self) -> Any:
        link = (
            f'<a download="{NAME}.zip" href="data:application/zip;base64,{b64encode(self.zipped()).decode()}" '
            f'style="text-decoration: underline">Download {NAME}.zip</a>'
        )
        controls = [ipywidgets.HTML(link)]
        status = ipywidgets.HTML()
        if (
            sys.platform != "emscripten" and not on_binder()
        ):  # there, a folder is not on the learner's computer
            button = ipywidgets.Button(description="Save in a new folder", layout={"width": "auto"})
            button.on_click(lambda _button: setattr(status, "value", self._saved()))
            controls.insert(0, button)
        return ipywidgets.VBox([ipywidgets.HTML(self._note().html), ipywidgets.HBox(controls), status])

    def _saved(self) -> str:
        try:
            text = f"Saved in {self.save()}. Begin with its README.md."
        except OSError as error:  # a callback's exception would only reach the log console
            text = f"It could not be saved: {error}. Download it instead."
        return f'<span role="status">{escape(text)}</span>'
