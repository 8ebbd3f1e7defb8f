"""A program that forks an IPython process for each notebook, because importing the package takes a second.

It reads lines of JSON. One with a ``notebook`` forks, and then each ``code`` gets a line with the cell's outputs.
``null`` ends the forked process without any clean-up.
"""

# ruff: noqa: T201

import gc
import json
import os
import sys
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace

from IPython.core.displayhook import DisplayHook
from IPython.core.interactiveshell import InteractiveShell
from IPython.utils.capture import capture_output
from traitlets.config import Config

PRELOADED = (
    "superlearner.teaching.questions",
    "superlearner.teaching.ui.reset_button",
    "superlearner.testing.network.simulation.spec",
    "superlearner.testing.virtual.browser",
    "superlearner.views.replay.widget",
    "dask",
)


class PublishingHook(DisplayHook):
    """Sends a cell's result where `capture_output` finds it, with its metadata."""

    def write_output_prompt(self):
        pass

    def write_format_data(self, format_dict, md_dict=None):
        self.shell.display_pub.publish(format_dict, md_dict)


def outputs_of(shell, code):
    with capture_output() as captured:
        shell.run_cell(code, store_history=True)
    streams = (
        [{"output_type": "stream", "name": "stdout", "text": captured.stdout}] if captured.stdout else []
    )
    shown = (
        {"output_type": "display_data", "data": one.data, "metadata": one.metadata}
        for one in captured.outputs
    )
    return [*streams, *shown]


def serve(shell, notebook, requests, replies):
    os.environ["JPY_SESSION_NAME"] = notebook
    os.chdir(Path(notebook).parent)
    while request := json.loads(requests.readline() or "null"):
        print(json.dumps(outputs_of(shell, request["code"])), file=replies, flush=True)


def main():
    config = Config({"HistoryManager": {"enabled": False}})
    shell = InteractiveShell.instance(config=config, displayhook_class=PublishingHook)
    shell.kernel = SimpleNamespace()  # by which the package knows that a notebook shows its output
    for module in PRELOADED:
        import_module(module)
    gc.freeze()
    # Unbuffered, so that neither process reads a line that is meant for the other.
    with open(0, "rb", buffering=0) as requests:
        while line := requests.readline():
            if os.fork() == 0:
                try:
                    serve(shell, json.loads(line)["notebook"], requests, sys.stdout)
                finally:
                    os._exit(0)
            os.wait()
            print("null", flush=True)


if __name__ == "__main__":
    main()
