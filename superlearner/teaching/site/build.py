"""Builds a static site in which the first lessons run without any server: JupyterLite with a Python for browsers."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from collections.abc import Iterable
from html import escape
from importlib.resources import files
from pathlib import Path
from string import Template
from tempfile import TemporaryDirectory
from typing import Any

from superlearner._util.install_command import install_command
from superlearner.teaching.authoring import build
from superlearner.teaching.lesson import Lesson
from superlearner.teaching.site.packages import SiteNotBuilt, add_bytecode, add_packages, pack, unpack_runtime
from superlearner.teaching.site.preload import start_early

#: The extensions of JupyterLab that the lessons need.
EXTENSIONS = ("@jupyterlite/pyodide-kernel-extension", "@jupyter-widgets/jupyterlab-manager", "anywidget")
_KERNEL = "@jupyterlite/pyodide-kernel-extension:kernel"
#: The numbers of the lessons that run on the simulated cluster.
NUMBERS = ("00", "01", "02", "03", "04", "05", "06")
#: Settings of JupyterLab: it asks nobody for news, is as dark as the first page, and saves so often that a closed page
#: loses little.
_OVERRIDES = {
    "@jupyterlab/apputils-extension:themes": {"adaptive-theme": True},
    "@jupyterlab/apputils-extension:notification": {"fetchNews": "false", "checkForUpdates": False},
    "@jupyterlab/docmanager-extension:plugin": {"autosaveInterval": 5},
}


def build_site(folder: Path, lessons: list[Lesson], runtime: Path | None = None) -> str:
    """Write the site into `folder`, which any web server can then serve; return why it starts slowly, if it does.

    Parameters
    ----------
    folder
        A new or empty folder.
    lessons
        The lessons in their order.
    runtime
        Pyodide's npm package, as an archive or a folder; None: npm gets it.

    Raises
    ------
    SiteNotBuilt
        The folder holds something already, or a package is missing.
    """
    if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise SiteNotBuilt(f"{folder} is not an empty folder; nothing was written. Choose a new one.")
    try:
        from jupyterlite_pyodide_kernel.constants import PYODIDE_VERSION

        from superlearner.views.panels.chart import bokehjs_bundle
    except ModuleNotFoundError as error:
        raise SiteNotBuilt(f"This needs {error.name}: run `{install_command('site')}`.") from None
    with TemporaryDirectory(prefix="superlearner-site-") as work:
        lite = Path(work) / "lite"
        extensions = _find_extensions()
        place = lite / "static" / "pyodide"
        unpack_runtime(place, runtime, PYODIDE_VERSION)
        kernel = (extensions[0] / "static" / "pypi").glob("*.whl")
        names = add_packages(place, kernel, [lesson.folder for lesson in lessons])
        slow = ""
        try:
            add_bytecode(place, map(_first_cell, lessons))
        except SiteNotBuilt as error:
            slow = f"The site works, but its first start takes about twice as long as it could: {error}"
        pack(place)
        for part in ("files", "workspaces"):
            (lite / part).mkdir()
        for lesson in lessons:
            name = lesson.name
            _write(lite / "files" / f"{name}.ipynb", build.notebook(lesson, simulated=True))
            _write(lite / "workspaces" / f"{name}.jupyterlab-workspace", _workspace(name))
        _write(lite / "jupyter-lite.json", _settings(names))
        _write(lite / "overrides.json", _OVERRIDES)
        _build(lite, folder, extensions)
        slow = f"{slow} {start_early(folder)}".strip()
        (folder / "static" / "bokeh.bin").write_bytes(bokehjs_bundle())  # the first chart loads it
        (folder / "index.html").write_text(_welcome(lessons), "utf-8")
    return slow


def first_lessons(lessons: Iterable[Lesson]) -> list[Lesson]:
    """Return those that the simulated cluster is known to carry."""
    return [lesson for lesson in lessons if lesson.name.partition("_")[0] in NUMBERS]


def _first_cell(lesson: Lesson) -> str:
    cells = build.notebook(lesson, solution=False)["cells"]
    return next("".join(cell["source"]) for cell in cells if cell["cell_type"] == "code")


def _find_extensions() -> list[Path]:
    """Return the folders of `EXTENSIONS`, as they are installed, and that of our own."""
    installed = Path(sys.prefix) / "share/jupyter/labextensions"
    found = [installed / name for name in EXTENSIONS]
    for folder in found:
        if not folder.exists():
            raise SiteNotBuilt(f"There is no {folder}: run `{install_command('site')}`.")
    return [*found, Path(str(files("superlearner.cli") / "settings/labextensions/superlearner"))]


def _settings(packages: list[str]) -> dict[str, Any]:
    kernel = {"disablePyPIFallback": True, "loadPyodideOptions": {"packages": packages}}
    return {
        "jupyter-lite-schema-version": 0,
        "jupyter-config-data": {
            "appName": "superlearner",
            "litePluginSettings": {_KERNEL: kernel},
            "disabledExtensions": ["superlearner:dashboard"],  # its page has a server
        },
    }


def _workspace(lesson: str) -> dict[str, Any]:
    """Return the workspace of a lesson, whose notebook is open: so its address opens it in every browser."""
    path = f"{lesson}.ipynb"
    open_notebook = f"notebook:{path}"
    dock = {"type": "tab-area", "currentIndex": 0, "widgets": [open_notebook]}
    layout = {"main": {"dock": dock, "current": open_notebook}}
    opened = {"data": {"path": path, "factory": "Notebook"}}
    return {"data": {"layout-restorer:data": layout, open_notebook: opened}, "metadata": {"id": lesson}}


def _build(lite: Path, folder: Path, extensions: list[Path]) -> None:
    command = [sys.executable, "-m", "jupyterlite_core", "build", "--lite-dir", str(lite)]
    command += ["--output-dir", str(folder.absolute()), "--no-sourcemaps", "--apps=lab"]
    command += ["--LiteBuildConfig.ignore_sys_prefix=True"]
    command += [f"--LiteBuildConfig.federated_extensions={path}" for path in extensions]
    done = subprocess.run(command, cwd=lite, capture_output=True, text=True, check=False)
    if done.returncode:
        shutil.rmtree(folder, ignore_errors=True)
        raise SiteNotBuilt(f"JupyterLite could not build the site: {(done.stdout + done.stderr)[-1000:]}")


def _write(path: Path, content: Any) -> None:
    path.write_text(json.dumps(content, indent=1, ensure_ascii=False) + "\n", "utf-8")


def _welcome(lessons: list[Lesson]) -> str:
    """Return the first page."""
    template = (files(__package__) / "welcome.html").read_text("utf-8")
    # With a workspace of its own a lesson does not open those before it again, each with a Python.
    link = '      <li><a href="lab/index.html?workspace={name}&amp;path={name}.ipynb">{title}</a></li>'
    links = [link.format(name=lesson.name, title=escape(lesson.title)) for lesson in lessons]
    return Template(template).substitute(lessons="\n".join(links))
