"""How long the first cell takes on a first visit of the lessons' web page.

    python tests/benchmarks/first_cell.py [--lesson 01] [--repeat N] [--keep FOLDER]

Measured in turn, each in a new browser without any stored file: Pyodide alone, which prints a number; a notebook of
JupyterLite with `print(1)` and nothing else; and the first cell of a lesson, from the opening of its link. Prints one
JSON object with the seconds, the CPU seconds of the browser, which depend less on other load, and the megabytes
that were loaded, compressed with gzip; each with its ratio to Pyodide alone.
`--keep` builds both sites into a folder, or uses those that are there.
"""

import argparse
import gzip
import json
import sys
import tempfile
import time
from pathlib import Path
from statistics import median
from typing import Any

import psutil
from jupyterlite_pyodide_kernel.constants import PYODIDE_VERSION

from superlearner.teaching.definition.lesson import find_lessons, lessons_folder
from superlearner.teaching.definition.notebook import _IN_BROWSER
from superlearner.teaching.site import build as site
from superlearner.teaching.site.packages import add_packages, unpack_runtime
from tests.support.views.lab import FLAGS, chromium
from tests.support.views.static import served

#: Other host names do not resolve.
ALONE = "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"
PYODIDE = """<!DOCTYPE html>
<title>Pyodide alone</title>
<script type="module">
import { loadPyodide } from "./static/pyodide/pyodide.mjs";
const pyodide = await loadPyodide({ stdout: (line) => document.body.append(line) });
pyodide.runPython("print(1)");
</script>
"""
#: The first code cell has its number, so it has run.
HAS_RUN = "() => /\\[1\\]/.test(document.querySelector('.jp-CodeCell .jp-InputPrompt')?.textContent)"
PATIENCE = 180_000


def build_plain(folder: Path) -> None:
    """Build a site with JupyterLite, an empty notebook, and a page with Pyodide alone."""
    with tempfile.TemporaryDirectory() as work:
        lite = Path(work) / "lite"
        kernel, *_ = site._find_extensions()
        place = lite / "static" / "pyodide"
        unpack_runtime(place, None, PYODIDE_VERSION)
        names = add_packages(place, (kernel / "static" / "pypi").glob("*.whl"), [])
        (lite / "files").mkdir()
        cell = {"cell_type": "code", "id": "a", "metadata": {}, "outputs": [], "execution_count": None}
        # JupyterLab asks for a kernel in a dialog where a notebook names none.
        notebook = {"cells": [{**cell, "source": "print(1)"}], "metadata": _IN_BROWSER}
        site._write(lite / "files" / "empty.ipynb", {**notebook, "nbformat": 4, "nbformat_minor": 5})
        site._write(lite / "jupyter-lite.json", site._settings(names, []))
        site._build(lite, folder, [kernel])
    (folder / "alone.html").write_text(PYODIDE, "utf-8")


def processor_time() -> float:
    """Return the CPU seconds of the browser."""
    browser = [each for each in psutil.Process().children(recursive=True) if "chrom" in each.name()]
    return sum(sum(each.cpu_times()[:2]) for each in browser)


def visit(folder: Path, path: str) -> dict[str, float]:
    """Open a page in a new browser; return what it took until it had run Python."""
    from playwright.sync_api import sync_playwright

    with served(folder) as server, sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=chromium(), args=[*FLAGS, ALONE])
        page = browser.new_page(viewport={"width": 1300, "height": 900})
        began, before = time.perf_counter(), processor_time()
        page.goto(f"http://127.0.0.1:{server.server_port}/{path}", wait_until="commit")
        if path == "alone.html":
            page.wait_for_function("document.body?.textContent.trim() === '1'", timeout=PATIENCE)
        else:
            page.locator(".jp-CodeCell .jp-InputArea-editor").first.click(timeout=PATIENCE)
            page.keyboard.press("Shift+Enter")
            page.wait_for_function(HAS_RUN, timeout=PATIENCE)
        took = {"seconds": time.perf_counter() - began, "processor seconds": processor_time() - before}
        browser.close()
        size = sum(len(gzip.compress(file.read_bytes())) for file in server.loaded)
        return took | {"MB gzipped": size / 1e6}


def measure(folder: Path, lesson: str, repeat: int) -> dict[str, Any]:
    """Return the results for all pages."""
    lessons = find_lessons(lessons_folder())
    if not (folder / "site").exists():
        print(site.build_site(folder / "site", lessons, record=False), end="", file=sys.stderr)
    if not (folder / "plain").exists():
        build_plain(folder / "plain")
    name = next(each.name for each in lessons if each.name.startswith(lesson))
    pages = {
        "Pyodide alone": ("plain", "alone.html"),
        "an empty JupyterLite notebook": ("plain", "lab/index.html?path=empty.ipynb"),
        f"lesson {lesson}": ("site", f"lab/index.html?path={name}.ipynb"),
    }
    seen: dict[str, list[dict[str, float]]] = {what: [] for what in pages}
    for _ in range(repeat):
        for what, (where, path) in pages.items():
            seen[what].append(visit(folder / where, path))
            print(what, seen[what][-1], file=sys.stderr, flush=True)
    medians = {
        what: {name: median(run[name] for run in runs) for name in runs[0]} for what, runs in seen.items()
    }
    alone = medians["Pyodide alone"]
    return {
        what: {name: [round(value, 2), round(value / alone[name], 2)] for name, value in figures.items()}
        for what, figures in medians.items()
    }


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--lesson", default="01")
    parser.add_argument("--repeat", type=int, default=5)
    parser.add_argument("--keep", type=Path)
    asked = parser.parse_args()
    with tempfile.TemporaryDirectory() as parent:
        print(json.dumps(measure(asked.keep or Path(parent), asked.lesson, asked.repeat), indent=2))
