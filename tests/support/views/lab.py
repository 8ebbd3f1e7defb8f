"""A real JupyterLab and a headless Chromium, for the browser tests."""

import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

ROOT = Path(__file__).parents[3]
TOKEN = "for-the-tests-only"
SETTINGS = ROOT / "superlearner/cli/settings"
#: What an installed superlearner sets in JupyterLab.
OVERRIDES = json.loads((SETTINGS / "overrides.json").read_text("utf-8"))
#: Disable Chromium's background networking and prompts.
FLAGS = (
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
)


def chromium() -> str | None:
    """Return the path of the system's Chromium, None when there is none."""
    return shutil.which("chromium") or shutil.which("chromium-browser") or shutil.which("google-chrome")


def marks() -> list[pytest.MarkDecorator]:
    """Return the marks of a module that uses JupyterLab in a browser; skip it where a package for that is missing."""
    if not os.environ.get("CI"):
        pytest.importorskip("playwright")
        pytest.importorskip("jupyterlab")
    return [
        pytest.mark.browser,
        pytest.mark.slow,
        pytest.mark.timeout(240),
        pytest.mark.skipif(
            chromium() is None and not os.environ.get("CI"), reason="there is no Chromium here"
        ),
        # Playwright closes its event loop after its own threads have ended.
        pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning"),
    ]


@contextlib.contextmanager
def jupyterlab(folder: Path, module: str = "jupyterlab") -> Iterator[str]:
    """Serve `folder` with JupyterLab, or with ``notebook``, on a free port; yield the base URL."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    settings = folder / ".lab"
    environment = os.environ | {
        "PYTHONPATH": str(ROOT),
        "PYTHONFAULTHANDLER": "1",
        "JUPYTER_CONFIG_DIR": str(settings / "config"),
        "JUPYTER_RUNTIME_DIR": str(settings / "runtime"),
        "IPYTHONDIR": str(settings / "ipython"),
    }
    command = [
        sys.executable, "-m", module, "--no-browser", "--allow-root", "--ServerApp.ip=127.0.0.1",
        f"--ServerApp.port={port}", "--ServerApp.port_retries=0", f"--IdentityProvider.token={TOKEN}",
        f"--ServerApp.root_dir={folder}", f"--LabApp.user_settings_dir={settings / 'user'}",
        f"--LabApp.workspaces_dir={settings / 'workspaces'}", "--LabApp.news_url=None",
        "--LabApp.expose_app_in_browser=True", "--ServerApp.jpserver_extensions=superlearner.server.jupyter=True",
        "--ServerApp.jpserver_extensions=superlearner.cli.work_extension=True",
        f"--LabApp.extra_labextensions_path={SETTINGS / 'labextensions'}",
    ]  # fmt: skip
    if module == "notebook":
        command = [
            word.replace("--LabApp.", "--JupyterNotebookApp.") for word in command if "news" not in word
        ]
    settings.mkdir()
    for plugin, values in OVERRIDES.items():
        file = settings / "user" / f"{plugin.replace(':', '/')}.jupyterlab-settings"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(json.dumps(values))
    with (settings / "log").open("w") as log:
        server = subprocess.Popen(command, cwd=folder, env=environment, stdout=log, stderr=log)
        try:
            url = f"http://127.0.0.1:{port}"
            wait_for_server(server, f"{url}/api/status?token={TOKEN}", settings / "log")
            yield url
        finally:
            server.terminate()
            try:
                server.wait(timeout=20)
            except subprocess.TimeoutExpired:
                server.send_signal(signal.SIGABRT)  # it then prints the stack of each thread
                server.wait(timeout=20)
                said = (settings / "log").read_text("utf-8")
                # An AnyIO thread remains if a page's last request arrived while the server was shutting down.
                if "/anyio/_backends/" not in said.partition("Fatal Python error")[2]:
                    raise AssertionError(f"JupyterLab did not end:\n{said}") from None


def wait_for_server(server: subprocess.Popen[bytes], url: str, log: Path) -> None:
    """Wait until the server responds. This polls, because opening a port sends no event."""
    import time

    deadline = time.monotonic() + 60
    while True:
        try:
            with urllib.request.urlopen(url, timeout=5):
                return
        except urllib.error.URLError, ConnectionError, TimeoutError:
            assert server.poll() is None, f"JupyterLab ended: {log.read_text('utf-8')[-2000:]}"
            assert time.monotonic() < deadline, (
                f"JupyterLab does not answer: {log.read_text('utf-8')[-2000:]}"
            )
            time.sleep(0.2)


@contextlib.contextmanager
def browser_page(width: int = 1300, height: int = 1500, password: str | None = None) -> Iterator[Any]:
    """Open an empty page in headless Chromium, which supplies the password when a server asks for one."""
    from playwright.sync_api import sync_playwright

    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=chromium(), args=list(FLAGS))
        try:
            known = password and {"username": "somebody", "password": password}
            yield browser.new_page(viewport={"width": width, "height": height}, http_credentials=known)
        finally:
            browser.close()


def open_notebook(page: Any, url: str, name: str) -> None:
    """Open a notebook in Lab with nothing else on the screen, and wait for its kernel.

    Lab's own indicator says idle before there is a kernel, and what is run then is lost.
    """
    page.goto(f"{url}/lab/tree/{name}?reset&token={TOKEN}")
    page.wait_for_selector(".jp-NotebookPanel .jp-Cell", timeout=60_000)
    wait_for_kernel(page, 60_000)
    close_side_bar(page)


def wait_for_kernel(page: Any, timeout: float) -> None:
    """Wait until the kernel of the open notebook can run cells."""
    session = "window.jupyterapp?.shell.currentWidget?.sessionContext?.session"
    page.wait_for_function(f"{session}?.kernel?.connectionStatus === 'connected'", timeout=timeout)
    page.wait_for_function(f"{session}.kernel.status === 'idle'", timeout=timeout)


def close_side_bar(page: Any) -> None:
    """Give the whole width to the notebook."""
    if page.locator("#jp-left-stack:not(.lm-mod-hidden)").count():
        page.keyboard.press("Control+b")


def rename(page: Any, old: str, new: str) -> None:
    """Rename or move a file, as the file browser does."""
    page.evaluate("([from, to]) => jupyterapp.serviceManager.contents.rename(from, to)", [old, new])


def write_notebook(path: Path, *cells: str) -> None:
    """Write a notebook of code cells."""
    import nbformat

    notebook = nbformat.v4.new_notebook(
        cells=[nbformat.v4.new_code_cell(source) for source in cells],
        metadata={"kernelspec": {"name": "python3", "display_name": "Python 3"}},
    )
    nbformat.write(notebook, path)


def start_all(page: Any) -> None:
    """Run all cells from the menu."""
    page.get_by_role("menuitem", name="Run", exact=True).click()
    page.get_by_text("Run All Cells", exact=True).click()


def run_all(page: Any) -> None:
    """Run all cells and wait until the last one has its number."""
    start_all(page)
    # The kernel's status may say idle while a cell blocks; the number of the last code cell does not.
    done = (
        "/\\[\\d+\\]/.test([...document.querySelectorAll('.jp-CodeCell .jp-InputPrompt')].at(-1).textContent)"
    )
    page.wait_for_function(done, timeout=30_000)
