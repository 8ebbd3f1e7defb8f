"""Lets a built JupyterLite site start Python while JupyterLab loads, instead of after it."""

from __future__ import annotations

from importlib.resources import files
from pathlib import Path
from string import Template

_STATIC = "extensions/@jupyterlite/pyodide-kernel-extension/static"
#: JupyterLite's service worker answers for the notebooks, but passes on all other files, too, which slows them down.
_FILES_ALONE = """self.addEventListener("fetch", (event) => {
  if (!new URL(event.request.url).pathname.includes("/api/")) event.stopImmediatePropagation();
});
"""


def start_early(site: Path) -> None:
    """Change the pages and workers of a site that has `python.mjs` in the place of Pyodide's module."""
    worker = next((site / _STATIC).glob("comlink.worker.*.js"))
    _insert(worker, 'import "../../../../static/pyodide/pyodide.mjs";\n')
    _insert(site / "service-worker.js", _FILES_ALONE)
    template = (files(__package__) / "preload.html").read_text("utf-8")
    early = Template(template).substitute(worker=f"../{worker.relative_to(site).as_posix()}")
    _insert(site / "lab/index.html", early, before="<script>")


def _insert(path: Path, text: str, before: str = "") -> None:
    """Insert text before the first occurrence of another; without one, at the start."""
    content = path.read_text("utf-8")
    at = content.index(before)
    path.write_text(content[:at] + text + content[at:], "utf-8")
