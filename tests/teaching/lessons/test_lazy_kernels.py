"""Browsing the course starts no kernels. A lesson gets one when it needs one, and keeps it."""

import json
import shutil

import pytest

from tests.support.pace import scaled
from tests.support.views import lab

pytestmark = lab.marks()

NAMES = ["01_a_process_that_dies", "02_someone_is_watching", "03_back_to_life"]
OPENING = "from superlearner.teaching.ui import quiz"
WIDGET = "import ipywidgets; ipywidgets.Button(description='Live')"
CONTEXT = "jupyterapp.shell.currentWidget?.context"
EARLIER = "From an earlier session."
#: Milliseconds after which JupyterLab would have started a kernel.
QUIET = 3000


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    folder = tmp_path_factory.mktemp("lazy")
    for name in NAMES:
        shutil.copy(lab.ROOT / "notebooks" / f"{name}.ipynb", folder)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("SUPERLEARNER_WORK_DIR", str(folder))
        patch.setenv("SUPERLEARNER_SIMULATED", "1")
        patch.setenv("SUPERLEARNER_PROGRESS", str(folder / ".progress.json"))
        with lab.jupyterlab(folder) as url:
            yield folder, url


@pytest.fixture
def page(server):
    with lab.browser_page(1366, 650) as page:
        page.set_default_timeout(scaled(60_000))
        page.goto(f"{server[1]}/lab?reset&token={lab.TOKEN}")
        page.locator(".sl-course-notebook").first.wait_for()
        yield page
        page.evaluate("jupyterapp.serviceManager.sessions.shutdownAll()")


def with_kernels(page) -> list[str]:
    """Return the notebooks that have a kernel on the server."""
    page.wait_for_timeout(QUIET)
    sessions = "jupyterapp.serviceManager.sessions"
    return page.evaluate(
        f"{sessions}.refreshRunning().then(() => [...{sessions}.running()].map(one => one.path))"
    )


def execute(page, command: str, **arguments) -> None:
    page.evaluate(
        "([command, options]) => void jupyterapp.commands.execute(command, options)", [command, arguments]
    )


def open_file(page, name: str) -> None:
    execute(page, "docmanager:open", path=name)
    page.wait_for_function(
        f"name => {CONTEXT}?.path === name && {CONTEXT}.isReady",
        arg=name,
    )


@pytest.mark.full
def test_only_the_lesson_in_the_url_starts_a_kernel(page):
    for name in NAMES:
        page.locator(f".sl-course-notebook[data-key='{name}']").click()
        page.wait_for_url(f"**/{name}.ipynb*")
    assert with_kernels(page) == []
    assert "Initializing" not in page.locator("#jp-bottom-panel").inner_text()

    page.reload()
    lab.wait_for_kernel(page, scaled(60_000))
    assert page.locator(".jp-NotebookPanel").count() == len(NAMES), "the others are restored"
    assert with_kernels(page) == [f"{NAMES[-1]}.ipynb"]


@pytest.mark.full
def test_the_first_run_starts_the_kernel_which_stays_when_the_lesson_is_closed(server, page):
    lab.write_notebook(server[0] / "first.ipynb", OPENING, "a = 20", "print(2 * (a + 1))", WIDGET)
    open_file(page, "first.ipynb")
    page.evaluate(f"{CONTEXT}.rename('renamed.ipynb')")
    assert with_kernels(page) == []
    lab.start_all(page)
    page.get_by_role("button", name="Live").wait_for()
    page.locator(".jp-OutputArea-output", has_text="42").wait_for()

    def reopen():
        page.evaluate(f"{CONTEXT}.save()")
        execute(page, "application:close")
        page.locator(".jp-NotebookPanel").wait_for(state="detached")
        open_file(page, "renamed.ipynb")

    reopen()
    page.get_by_role("button", name="Live").wait_for()
    assert with_kernels(page) == ["renamed.ipynb"]

    # Without a kernel, a widget does not say "Loading widget..." for ever.
    page.evaluate("jupyterapp.shell.currentWidget.sessionContext.shutdown()")
    reopen()
    page.get_by_text(EARLIER).wait_for()
    assert with_kernels(page) == []
    execute(page, "notebook:restart-run-all")
    confirm = page.get_by_role("button", name="Confirm Kernel Restart")
    confirm.wait_for()
    assert page.evaluate(f"{CONTEXT}.sessionContext.session.kernel.connectionStatus") == "connected"
    lab.wait_for_kernel(page, scaled(60_000))
    confirm.click()
    page.get_by_role("button", name="Live").wait_for()


@pytest.mark.full
def test_choosing_a_kernel_starts_it_and_other_notebooks_start_as_usual(server, page):
    lab.write_notebook(server[0] / "chosen.ipynb", OPENING)
    open_file(page, "chosen.ipynb")
    page.evaluate(
        "jupyterapp.shell.currentWidget.sessionContext.changeKernel({ name: 'python3' }).then(() => {})"
    )
    lab.wait_for_kernel(page, scaled(60_000))
    lab.write_notebook(server[0] / "other.ipynb", "import superlearner as sl")
    open_file(page, "other.ipynb")
    lab.wait_for_kernel(page, scaled(60_000))
    assert sorted(with_kernels(page)) == ["chosen.ipynb", "other.ipynb"]


@pytest.mark.full
def test_a_saved_tour_keeps_the_size_of_its_charts(server, page):
    tour = json.loads((lab.ROOT / "notebooks" / "00_start_here.ipynb").read_bytes())
    hall = next(cell for cell in tour["cells"] if cell["cell_type"] == "code")
    lab.write_notebook(server[0] / "tour.ipynb", "".join(hall["source"]))
    open_file(page, "tour.ipynb")
    lab.start_all(page)
    live = page.locator(".sl-seat-map .sl-plot[data-ready]")
    width = live.evaluate("chart => chart.clientWidth")
    page.evaluate(f"{CONTEXT}.save()")
    page.evaluate("jupyterapp.shell.currentWidget.sessionContext.shutdown()")
    page.evaluate("jupyterapp.shell.currentWidget.dispose()")
    open_file(page, "tour.ipynb")
    saved = page.locator(".jp-OutputArea img[src^='data:image/png']").first
    assert saved.evaluate("image => image.clientWidth") == width


@pytest.mark.full
def test_a_cell_that_is_run_while_its_lesson_is_still_opening_gets_the_lessons_kernel(server, page):
    lab.write_notebook(server[0] / "hasty.ipynb", f"{OPENING}\nprint(6 * 7)")
    held = []
    # JupyterLab reads the name of the notebook's kernel only after it has listed the checkpoints.
    page.route("**/hasty.ipynb/checkpoints*", lambda route: held.append(route))  # noqa: PLW0108
    # A new workspace, or the notebooks of earlier tests would be restored in front of this one.
    page.goto(f"{server[1]}/lab/workspaces/hasty/tree/hasty.ipynb?token={lab.TOKEN}")
    page.wait_for_function(f"window.jupyterapp && {CONTEXT}?.isReady")
    execute(page, "notebook:run-all-cells")
    page.wait_for_timeout(QUIET)
    assert held
    page.route("**/hasty.ipynb/checkpoints*", lambda route: route.continue_())
    for route in held:
        route.continue_()
    page.locator(".jp-OutputArea-output:visible, .jp-Dialog").first.wait_for()
    assert page.locator(".jp-Dialog").count() == 0
    assert page.locator(".jp-OutputArea-output:visible").inner_text().strip() == "42"
