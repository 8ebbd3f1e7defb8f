"""Builds a static site in which the lessons run without a server: JupyterLite with a Python for browsers."""

import json
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from importlib import import_module
from importlib.resources import files
from itertools import islice
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import superlearner
from superlearner._util.install_command import install_command
from superlearner.teaching.authoring.assignment import without_solutions, without_written_solutions
from superlearner.teaching.authoring.figures import outdated_figures
from superlearner.teaching.authoring.spoilers import give_aways
from superlearner.teaching.authoring.syllabus_check import CheckedSyllabus
from superlearner.teaching.authoring.withheld_predictions import remaining_answers
from superlearner.teaching.definition.course import REAL_ONLY, course_folder, needs_real_cluster
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.lesson_files import clashes, files_in, notebook_files
from superlearner.teaching.definition.lesson_metadata import topics_and_minutes
from superlearner.teaching.definition.notebook import notebook as to_notebook
from superlearner.teaching.definition.notebook import site_version
from superlearner.teaching.site.broken_references import broken_references
from superlearner.teaching.site.outline import outline
from superlearner.teaching.site.packages import (
    SiteNotBuilt,
    add_bytecode,
    add_packages,
    installed_modules,
    pack,
    unpack_runtime,
)
from superlearner.teaching.site.preload import start_early
from superlearner.teaching.site.reading.edition import write_edition
from superlearner.teaching.site.reading.recording import record_all
from superlearner.teaching.site.tour_recording import ANIMATION, STILL
from superlearner.teaching.site.weekly_outline import by_week
from superlearner.teaching.site.welcome import welcome_page

#: The extensions of JupyterLab that the lessons need.
EXTENSIONS = ("@jupyterlite/pyodide-kernel-extension", "@jupyter-widgets/jupyterlab-manager", "anywidget")
_KERNEL = "@jupyterlite/pyodide-kernel-extension:kernel"
#: Git and GitHub Pages must keep every file: the site has a folder ``build``, and names that start with ``_``.
_HOSTING = {".gitignore": "# Every file here is part of the site.\n!*\n", ".nojekyll": ""}
#: JupyterLab's settings: follow the system's theme, fetch no news, and save often so that a closed tab loses little.
_OVERRIDES = {
    "@jupyterlab/apputils-extension:themes": {"adaptive-theme": True},
    "@jupyterlab/apputils-extension:notification": {"fetchNews": "false", "checkForUpdates": False},
    "@jupyterlab/docmanager-extension:plugin": {"autosaveInterval": 5},
}


def build_site(
    folder: Path,
    lessons: list[Lesson],
    runtime: Path | None = None,
    manual: Path | None = None,
    *,
    record: bool = True,
    solutions: bool | None = True,
    syllabus: CheckedSyllabus | None = None,
    progress: Callable[[str], None] = lambda _stage: None,
) -> str:
    """Write the site into a new or empty `folder`; return its warnings, one per line.

    `runtime` is Pyodide's npm package as an archive or a folder, by default downloaded with npm. `manual` is a folder
    with the manual as HTML, to publish with the lessons. Without `record`, no lesson is run: the readable pages have
    no outputs of cells, and outdated figures go unnoticed. With `solutions` False, the browser gets the lessons
    without them; with None, it gets only the published ones. The pages never show one. A `syllabus` arranges the
    lessons by week. `progress` gets a line for each stage.

    Raises
    ------
    SiteNotBuilt
        If the folder is not empty, a package is missing, or two lessons have different files with the same name.
    InvalidLesson
        If a lesson cannot be read, or one of its walkthroughs fails.
    """
    if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise SiteNotBuilt(f"{folder} is not an empty folder; nothing was written. Choose a new one.")
    if manual is not None and not (manual / "index.html").is_file():
        raise SiteNotBuilt(
            f"{manual} has no index.html; nothing was written. Build the manual with Sphinx first."
        )
    try:
        from jupyterlite_pyodide_kernel.constants import PYODIDE_VERSION

        for module in ("anywidget", "bokeh", "furo", "myst_parser", "nbclient"):
            import_module(module)
    except ModuleNotFoundError as error:
        raise SiteNotBuilt(f"This needs {error.name}: run `{install_command('site')}`.") from None
    # Before the downloads, so that a broken lesson fails fast.
    notebooks = {f"{lesson.name}.ipynb": published_notebook(lesson) for lesson in lessons}
    for name, first, second in clashes(lessons):
        raise SiteNotBuilt(
            f"{first} and {second} differ, but both would be {name} on the site; nothing was written. "
            "Rename one of them."
        )
    needed = {name: path for lesson in lessons for name, path in notebook_files(lesson).items()}
    warnings = []
    for lesson in lessons:
        lesson.questions()
        outdated = outdated_figures(lesson) if record else {}
        warnings += [f"{path} is out of date: run `superlearner lessons build`." for path in outdated]
        topics_and_minutes(lesson)
    with TemporaryDirectory(prefix="superlearner-site-") as work:
        shared = lessons
        if withheld := _withheld(lessons, solutions=solutions):
            progress(f"Leaving out the solutions of {', '.join(withheld)}")
            copies = {name: without_solutions(one, Path(work) / "lessons") for name, one in withheld.items()}
            shared = [copies.get(lesson.name, lesson) for lesson in lessons]
            needed = {name: path for lesson in shared for name, path in notebook_files(lesson).items()}
            warnings += give_aways(copies.values(), lessons if solutions is False else withheld.values())
            for lesson in withheld.values():
                warnings += remaining_answers(lesson)
                if not lesson.is_published:
                    progress(f"Students get {lesson.name}: {', '.join(files_in(copies[lesson.name].folder))}")
            # The readable pages are recorded with the worked solutions, but must have the assignment's text.
            lessons = [
                without_written_solutions(one, Path(work) / "readable") if one.name in withheld else one
                for one in lessons
            ]
            notebooks = {f"{lesson.name}.ipynb": published_notebook(lesson) for lesson in lessons}
            if any(lesson.part == 1 for lesson in withheld.values()):
                warnings.append("Warning: the library's superlearner.examples gives away lessons 1 to 12.")
        lite = Path(work) / "lite"
        extensions = _find_extensions()
        place = lite / "static" / "pyodide"
        progress("Getting Python and its packages for the browser")
        unpack_runtime(place, runtime, PYODIDE_VERSION)
        kernel = (extensions[0] / "static" / "pypi").glob("*.whl")
        names = add_packages(
            place, kernel, [lesson.folder for lesson in shared], syllabus.content if syllabus else None
        )
        paths = {*notebooks, *needed}
        modules = installed_modules(place)
        warnings += [warning for lesson in lessons for warning in broken_references(lesson, paths, modules)]
        _write_contents(lite, notebooks, needed)
        try:
            add_bytecode(place, _first_cells(lessons))
        except SiteNotBuilt as error:
            warnings.append(
                f"The site works, but its first start takes about twice as long as it could: {error}"
            )
        pack(place)
        recordings = record_all(lessons, progress) if record else {}
        warnings += [warning for name in sorted(recordings) for warning in recordings[name].warnings]
        progress("Writing the readable pages")
        write_edition(Path(work) / "read", lessons, recordings, needed, withheld=withheld)
        weeks = syllabus.syllabus if syllabus else None
        welcome = welcome_page(lessons, manual=manual is not None, syllabus=weeks)
        course = by_week(outline(lessons, simulated=True), weeks)
        progress("Building JupyterLite")
        _write(lite / "jupyter-lite.json", _settings(names, list(notebooks)))
        _write(lite / "overrides.json", _OVERRIDES)
        _build(lite, folder, extensions)
        shutil.copytree(Path(work) / "read", folder / "read")
    config = json.loads((folder / "jupyter-lite.json").read_bytes())["jupyter-config-data"]
    warnings.append(start_early(folder, config["appVersion"]))
    write_static(folder / "static")
    (folder / "static/superlearner/course.json").write_text(json.dumps(course), "utf-8")
    for name, content in {**_HOSTING, "index.html": welcome}.items():
        (folder / name).write_text(content, "utf-8")
    if manual is not None:
        shutil.copytree(manual, folder / "manual", ignore=shutil.ignore_patterns(".doctrees"))
    return "\n".join(filter(None, warnings))


def _withheld(lessons: list[Lesson], *, solutions: bool | None) -> dict[str, Lesson]:
    """Return the lessons that the site has without their solutions, by name."""
    if solutions is None:
        return {lesson.name: lesson for lesson in lessons if lesson.has_solutions and not lesson.is_published}
    return {} if solutions else {lesson.name: lesson for lesson in lessons}


def write_static(folder: Path) -> None:
    """Write the scripts, styles and pictures of the site's own pages, and BokehJS, which the first chart loads."""
    from superlearner.views.charts.chart import bokehjs_bundle

    (folder / "superlearner").mkdir(parents=True, exist_ok=True)
    (folder / "bokeh.bin").write_bytes(bokehjs_bundle())
    static = Path(superlearner.__file__).parent / "views" / "static"
    for path in (*static.glob("site_*"), *static.glob("chart.*"), ANIMATION, STILL):
        shutil.copy(path, folder / "superlearner")


def published_notebook(lesson: Lesson, *, solution: bool = False) -> dict[str, Any]:
    """Return a lesson's notebook as the site has it."""
    notebook = to_notebook(lesson, solution=solution, simulated=True)
    if lesson.name in REAL_ONLY:  # the page stays, because other lessons link to it
        notice = [f"# {lesson.title}\n", "\n", needs_real_cluster(lesson.name)]
        notebook["cells"] = [{"cell_type": "markdown", "id": "real-only", "metadata": {}, "source": notice}]
        notebook["metadata"] |= site_version(notebook["cells"])
    return notebook


def _write_contents(lite: Path, notebooks: dict[str, Any], needed: dict[str, Path]) -> None:
    for name, notebook in notebooks.items():
        lesson = name.removesuffix(".ipynb")
        _write(lite / "files" / name, notebook)
        _write(lite / "workspaces" / f"{lesson}.jupyterlab-workspace", _workspace(lesson))
    for name, path in needed.items():
        (lite / "files" / name).parent.mkdir(parents=True, exist_ok=True)
        (lite / "files" / name).write_bytes(published_file(path))


def published_file(path: Path) -> bytes:
    """Return a lesson's file for JupyterLite, whose notebooks show an SVG correctly only if it is ASCII."""
    content = path.read_bytes()
    if path.suffix.lower() == ".svg":
        with suppress(UnicodeDecodeError):  # it declares another encoding
            return content.decode("utf-8-sig").encode("ascii", "xmlcharrefreplace")
    return content


def _first_cells(lessons: list[Lesson]) -> Iterator[str]:
    """Yield the first cell of each packaged lesson. A teacher's lesson may need files that only the browser has."""
    for lesson in lessons:
        if lesson.name not in REAL_ONLY and (course_folder() / "lessons" / lesson.name).is_dir():
            yield from islice((cell.source for cell in lesson.cells() if cell.kind == "code"), 1)


def _find_extensions() -> list[Path]:
    """Return the installed folders of `EXTENSIONS` and of superlearner's own extension."""
    installed = Path(sys.prefix) / "share/jupyter/labextensions"
    found = [installed / name for name in EXTENSIONS]
    for folder in found:
        if not folder.exists():
            raise SiteNotBuilt(f"There is no {folder}: run `{install_command('site')}`.")
    return [*found, Path(str(files("superlearner.cli") / "settings/labextensions/superlearner"))]


def _settings(packages: list[str], notebooks: list[str]) -> dict[str, Any]:
    kernel = {"disablePyPIFallback": True, "loadPyodideOptions": {"packages": packages}}
    return {
        "jupyter-lite-schema-version": 0,
        "jupyter-config-data": {
            "appName": "superlearner",
            "superlearnerNotebooks": notebooks,
            "litePluginSettings": {_KERNEL: kernel},
            "disabledExtensions": ["superlearner:dashboard"],  # its page has a server
        },
    }


def _workspace(lesson: str) -> dict[str, Any]:
    """Return a workspace with the lesson's notebook open, so that its URL opens it in every browser."""
    path = f"{lesson}.ipynb"
    open_notebook = f"notebook:{path}"
    dock = {"type": "tab-area", "currentIndex": 0, "widgets": [open_notebook]}
    layout = {"main": {"dock": dock, "current": open_notebook}}
    opened = {"data": {"path": path, "factory": "Notebook"}}
    return {"data": {"layout-restorer:data": layout, open_notebook: opened}, "metadata": {"id": lesson}}


def _build(lite: Path, folder: Path, extensions: list[Path]) -> None:
    command = [sys.executable, "-m", "jupyterlite_core", "build", "--lite-dir", str(lite)]
    command += ["--output-dir", str(folder.absolute()), "--no-sourcemaps", "--apps=lab", "--apps=repl"]
    command += ["--LiteBuildConfig.ignore_sys_prefix=True"]
    command += [f"--LiteBuildConfig.federated_extensions={path}" for path in extensions]
    done = subprocess.run(command, cwd=lite, capture_output=True, text=True, errors="replace", check=False)
    if done.returncode:
        shutil.rmtree(folder, ignore_errors=True)
        raise SiteNotBuilt(f"JupyterLite could not build the site: {(done.stdout + done.stderr)[-1000:]}")


def _write(path: Path, content: Any) -> None:
    path.parent.mkdir(exist_ok=True)
    path.write_text(json.dumps(content, indent=1, ensure_ascii=False) + "\n", "utf-8")
