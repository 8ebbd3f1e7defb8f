"""`superlearner lab` with its own copy of the course, and what is in view in its notebooks."""

import json
import os
import socket
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

from superlearner.teaching.definition.progress_path import PROGRESS_VARIABLE

IN_VIEW = """element => {
    const box = element.getBoundingClientRect();
    const window = element.closest(".jp-WindowedPanel-outer").getBoundingClientRect();
    return box.height > 0 && box.top >= window.top - 2 && box.bottom <= window.bottom + 2;
}"""


@contextmanager
def running_lab(home: Path, python: str = sys.executable):
    (home / "jupyter_server_config.json").write_text(json.dumps({"LabApp": {"expose_app_in_browser": True}}))
    environment = os.environ | dict.fromkeys(
        ("JUPYTER_CONFIG_DIR", "JUPYTER_DATA_DIR", "IPYTHONDIR"), str(home)
    )
    environment |= {
        PROGRESS_VARIABLE: str(home / "progress.json"),
        "SUPERLEARNER_STATE_DIR": str(home / "state"),
    }
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    command = [python, "-P", "-m", "superlearner", "lab", "--no-browser", f"--port={port}", home / "course"]
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as server:
        try:
            yield (
                next(line.split()[1] for line in server.stdout if line.startswith("JupyterLab: ")),
                home / "course",
            )
        finally:
            server.terminate()
            server.communicate(timeout=60)


def wait_until_in_view(locator) -> None:
    locator.page.wait_for_function(IN_VIEW, arg=locator.element_handle(), timeout=10_000)


def run_cell(page, text):
    """Run the code cell that contains `text`, and return it."""
    page.wait_for_function("window.jupyterapp?.shell.currentWidget?.context?.isReady")
    page.evaluate(
        """async text => {
            const notebook = jupyterapp.shell.currentWidget.content;
            notebook.activeCellIndex = notebook.widgets.findIndex(
                ({ model }) => model.type === "code" && model.sharedModel.getSource().includes(text));
            await notebook.scrollToItem(notebook.activeCellIndex, "start");
            await jupyterapp.commands.execute("notebook:run-cell");
        }""",
        text,
    )
    return page.locator(".jp-NotebookPanel:not(.lm-mod-hidden) .jp-CodeCell", has_text=text)
