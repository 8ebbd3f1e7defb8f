"""Lets a built JupyterLite site start Python while JupyterLab loads, and check for corrected files."""

from pathlib import Path

from superlearner._util.assets import asset

_TESTED = "0.9"
_STATIC = "extensions/@jupyterlite/pyodide-kernel-extension/static"


def start_early(site: Path, version: str) -> str:
    """Patch the pages and workers of a site that has `python.mjs` in place of Pyodide's module.

    `version` is the version of JupyterLite that built it.

    This depends on JupyterLite's file layout. If that differs, change nothing and return a
    warning; otherwise return an empty string.
    """
    try:
        (worker,) = (site / _STATIC).glob("comlink.worker.*.js")
        options = f'data-worker="../{worker.relative_to(site).as_posix()}" data-version="{version}"'
        preload = (
            f'<link rel="icon" href="../lab/favicon.ico"><script {options}>{asset("preload.js")}</script>'
        )
        patched = [
            _inserted(worker, asset("preload_kernel.js")),
            _inserted(site / "service-worker.js", asset("preload_service_worker.js")),
            _inserted(site / "lab/index.html", preload, before="<script>"),
            _inserted(site / "repl/index.html", preload, before="<script>"),
        ]
    except FileNotFoundError, ValueError:
        return (
            "The site starts more slowly than it could, and browsers may keep outdated pages: "
            f"patching it needs JupyterLite {_TESTED}."
        )
    for path, content in patched:
        path.write_text(content, "utf-8")
    return ""


def _inserted(path: Path, text: str, before: str = "") -> tuple[Path, str]:
    """Return a file's path, and its content with `text` inserted at the start or before the first `before`."""
    content = path.read_text("utf-8")
    at = content.index(before)
    return path, content[:at] + text + content[at:]
