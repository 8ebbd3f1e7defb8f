"""In a real kernel, an experiment waits for its prediction, and an answered question keeps its answer."""

import asyncio
import os

import pytest
from jupyter_client.manager import start_new_async_kernel

from superlearner.teaching import Progress
from superlearner.teaching.authoring.assignment import without_solutions
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.learner.progress import Entry
from tests.support.pace import scaled

FIRST = "01_a_process_that_dies"
SET_UP = """
import superlearner as sl
from superlearner.otp import GenServer, Reply, child, supervisor
from superlearner.testing import VirtualCluster

cluster = VirtualCluster()
q = sl.lesson("01", cluster)
"""


def experiment(id: str) -> str:
    return f'with q.experiment("{id}"):\n    print("It has run.")'


def press(label: str) -> str:
    """Return a cell that presses the newest button with this label."""
    return (
        "import ipywidgets\n"
        "widgets = ipywidgets.widgets.widget._instances.values()\n"
        f"[one for one in widgets if getattr(one, 'description', '') == {label!r}][-1].click()"
    )


@pytest.fixture
def progress(tmp_path):
    return Progress(tmp_path / "progress.json")


@pytest.fixture
def run(tmp_path, progress):
    """Return a function that runs a cell as an editor does, and returns its text and the name of its error."""
    environment = os.environ | {"SUPERLEARNER_PROGRESS": str(progress.path)}
    with asyncio.Runner() as runner:
        manager, client = runner.run(start_new_async_kernel(cwd=str(tmp_path), env=environment))

        def run(source: str, *, is_batch: bool = False) -> tuple[str, str | None]:
            shown = []

            def keep(message):
                content = message["content"]
                shown.append(content.get("text") or content.get("data", {}).get("text/plain", ""))

            reply = runner.run(
                client.execute_interactive(
                    source,
                    allow_stdin=not is_batch,
                    stop_on_error=False,
                    output_hook=keep,
                    timeout=scaled(60),
                )
            )
            return "".join(shown), reply["content"].get("ename")

        try:
            assert run(SET_UP)[1] is None
            yield run
        finally:
            client.stop_channels()
            runner.run(manager.shutdown_kernel(now=True))


def test_an_experiment_waits_until_it_is_predicted_or_its_answer_is_known(run, progress):
    question = find_lesson(FIRST).questions()["process"].question
    for _ in range(2):  # repeating it is no way around
        text, error = run(experiment("process"))
        assert error == "PredictionNeeded"
        assert "Predict first" in text
        assert question in text
        assert "It has run." not in text
    assert progress.entries(FIRST) == {}

    run('q.predict("process")')
    assert question not in run(experiment("process"))[0]  # it is directly above
    run('q.predict("process", "fresh")')
    assert "It has run." in run(experiment("process"))[0]

    assert "It has run." in run(experiment("program"), is_batch=True)[0]
    for seen in (Entry(first="not tried"), Entry(outcome="wrong")):
        progress.note(FIRST, "program", seen)
        assert "It has run." in run(experiment("program"))[0]


def test_one_button_releases_one_experiment_and_another_all_after_a_warning(run):
    run(experiment("process"))
    run(press("Run it anyway"))
    assert run(experiment("process"))[1] is None
    assert run(experiment("program"))[1] == "PredictionNeeded"

    run(press("For teachers: run the whole notebook"))
    assert run(experiment("program"))[1] == "PredictionNeeded"
    run(press("Show all answers"))
    run(SET_UP)
    assert [run(experiment(id))[1] for id in ("program", "node")] == [None, None]


def test_a_lesson_without_solutions_stops_at_a_held_experiment_too(run, tmp_path):
    lesson = without_solutions(find_lesson(FIRST), tmp_path / "lessons")
    source = next(cell.source for cell in lesson.cells() if 'q.experiment("process")' in cell.source)
    assert run(f"{SET_UP}q.lesson.has_solutions")[0] == "False"
    assert run(source)[1] == "PredictionNeeded"


def test_a_held_experiment_stops_asking_once_it_is_predicted(run):
    widgets = "import ipywidgets\nwidgets = list(ipywidgets.widgets.widget._instances.values())\n"
    shown = f"{widgets}print([one.value for one in widgets if isinstance(one, ipywidgets.HTML)])"
    run(experiment("process"))
    assert "Choose your prediction above" in run(shown)[0]
    run(f"{widgets}next(one for one in widgets if isinstance(one, ipywidgets.RadioButtons)).index = 0")
    assert "Choose your prediction above" not in run(shown)[0]
    assert run(press("Run the experiment"))[1] is None
