"""Sets up nbval for this project: notebooks get a private cluster, and only reproducible output is compared."""

import re
import sys
import tempfile
from contextlib import contextmanager

import pytest

# nbval imports jsonschema, which spends over a second building grammars for this package. No test needs them.
sys.modules.setdefault("rfc3987_syntax", None)

#: What differs between two correct runs on a real cluster, and its placeholder.
VARYING = {
    r"<\w+\.[\w-]+\.\d+>": "<pid>",
    r"\b(lesson-\w+|tour)-[0-9a-f]{6}": r"\1",
    r"\bhall-\d from": "hall-<number> from",  # a rebalance orders its migrations by measured load
    r"\b(alpha|beta|gamma|delta)\b": "<node>",
    r"\bprocess \d+": "process <id>",
    r"\b\d[\d.,]* (s|ms|µs)\b": "<duration>",
    r"\d[\d.]*%": "<percent>",
    r"Tickets: \d+": "Tickets: <count>",
    r"\berrors: [1-9]\d*": "errors: <some>",
}
VERDICT = re.compile(r"^\[[a-z ]+\] .*", re.MULTILINE)


def displayed(outputs) -> str:
    """Return the text of what a cell displayed."""
    return "\n".join(output["data"].get("text/plain", "") for output in outputs if "data" in output)


def transcript(outputs) -> str:
    """Return what a cell printed, warnings included, and the headline of each verdict that it displayed."""
    printed = [
        output["text"] for name in ("stdout", "stderr") for output in outputs if output.get("name") == name
    ]
    text = "".join([*printed, *(f"{verdict}\n" for verdict in VERDICT.findall(displayed(outputs)))])
    for pattern, placeholder in VARYING.items():
        text = re.sub(pattern, placeholder, text)
    return text


def as_outputs(text: str) -> list:
    from nbformat.v4 import new_output

    return [new_output("stream", text=text)]


@contextmanager
def private_cluster():
    """Run the cluster that notebooks connect to. They kill nodes and record progress, so it must not be the user's."""
    from superlearner._util.simulated_mode import simulated_mode
    from superlearner.cluster.local.launch import start_daemon, stop_daemon
    from superlearner.cluster.wire.names import node_names

    with tempfile.TemporaryDirectory(prefix="nb") as folder, pytest.MonkeyPatch.context() as patch:
        patch.setenv("SUPERLEARNER_RUNTIME_DIR", f"{folder}/run")
        patch.setenv("SUPERLEARNER_STATE_DIR", f"{folder}/state")
        patch.setenv("SUPERLEARNER_PROGRESS", f"{folder}/progress.json")
        patch.setenv("IPYTHONDIR", f"{folder}/ipython")
        if simulated_mode():  # each kernel has a cluster of its own
            yield
            return
        connection = start_daemon(node_names(3), detached=True)
        try:
            yield
        finally:
            stop_daemon(connection)


def runs_notebooks(config: pytest.Config) -> bool:
    return config.getoption("nbval", default=False) or config.getoption("nbval_lax", default=False)


def pytest_itemcollected(item: pytest.Item) -> None:
    """Have nbval compare the transcript of a cell: its widgets, HTML and SVG differ on every run."""
    compare = getattr(item, "compare_outputs", None)

    def compare_transcripts(actual, expected) -> bool:
        is_same = compare(as_outputs(transcript(actual)), as_outputs(transcript(expected)))
        # For the report of a failure: a verdict's headline does not say what went wrong.
        item.comparison_traceback.append(displayed(actual))
        return is_same

    if compare:
        item.compare_outputs = compare_transcripts


@pytest.hookimpl(wrapper=True)
def pytest_runtestloop(session: pytest.Session):
    if not runs_notebooks(session.config) or session.config.option.collectonly:
        return (yield)
    with private_cluster():
        return (yield)
