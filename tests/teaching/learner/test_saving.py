"""A lesson's edits reach its file within seconds, or the page says so. No other tab or file operation loses them."""

import json
import signal
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from tests.support.cluster.power_cut import wait_until
from tests.support.pace import scaled
from tests.support.teaching.course_lab import wait_until_in_view
from tests.support.teaching.lab_command import lab_command
from tests.support.views import lab

pytestmark = lab.marks()

OPENING = 'q = sl.lesson("01_a_process_that_dies")'
LESSON = "01_a_process_that_dies.ipynb"
SOLUTION = """class Counter(GenServer):  # written by the learner
    def init(self, start=0):
        return start

    def handle_call(self, request, sender, state):
        state += request == "increment"
        return Reply(state, state)"""
CONTEXT = "jupyterapp.shell.currentWidget.context"
NOT_SAVED = "Your latest work is not saved."
HIDE = """() => {
    Object.defineProperties(document, { visibilityState: { value: "hidden" }, hidden: { value: true } });
    document.dispatchEvent(new Event("visibilitychange"));
}"""
#: Milliseconds after which a save would have begun.
QUIET = 4000


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    folder = tmp_path_factory.mktemp("saving")
    with lab.jupyterlab(folder) as url:
        yield folder, url


@pytest.fixture
def browser():
    with lab.browser_page() as page:
        yield page.context.browser


@pytest.fixture
def file(server, request) -> Path:
    path = server[0] / f"{request.node.originalname}.ipynb"
    lab.write_notebook(path, OPENING, "# empty")
    return path


@pytest.fixture
def open_tab(server, browser):
    """A function that opens a notebook in a window that shares nothing with the others."""

    def open_tab(path: Path):
        page = new_page(browser)
        lab.open_notebook(page, server[1], path.name)
        return page

    return open_tab


def new_page(browser):
    page = browser.new_page(viewport={"width": 1366, "height": 650})
    page.set_default_timeout(scaled(60_000))
    return page


def write(page, text: str, replacing: str | None = None) -> None:
    page.locator(".jp-CodeCell .cm-content", has_text=replacing).last.click()
    page.keyboard.press("Control+a")
    page.keyboard.insert_text(text)


def wait_until_saved(page, path: Path, text: str) -> None:
    """Wait for much less than JupyterLab's own interval. The page's routes work only while Playwright is called."""

    def is_saved():
        page.wait_for_timeout(100)
        return path.exists() and text in path.read_text("utf-8")

    wait_until(is_saved, timeout=20)


def send(page, event: str) -> None:
    """Headless Chromium never moves the focus between windows."""
    page.evaluate("name => dispatchEvent(new Event(name))", event)


def stop_timers(page) -> None:
    """Keep the page from saving by itself after a delay."""
    page.evaluate(
        "const set = setTimeout; window.setTimeout = (f, ms, ...a) => set(f, ms >= 2000 ? 1e9 : ms, ...a); 0"
    )


def contents_requests(page) -> list[str]:
    """Return a list that collects the page's requests about notebooks."""
    seen = []
    page.on("request", lambda one: ".ipynb" in one.url and seen.append(f"{one.method} {one.url}"))
    return seen


def refuse_saves(page, **response) -> None:
    page.route(
        "**/api/contents/*.ipynb*",
        lambda route: route.fulfill(**response) if route.request.method == "PUT" else route.fallback(),
    )


def test_a_passed_solution_survives_ctrl_c_and_so_does_what_is_typed_afterwards(
    browser, own_folders, tmp_path, monkeypatch
):
    for name in ("JUPYTER_CONFIG_DIR", "JUPYTER_DATA_DIR", "JUPYTER_RUNTIME_DIR"):
        monkeypatch.setenv(name, str(tmp_path / name))
    folder = tmp_path / "course"
    page = new_page(browser)
    page.set_viewport_size({"width": 1366, "height": 3000})
    with lab_command(folder, "--simulated", "--no-browser") as (process, url):
        page.goto(url.replace("00_start_here.ipynb", LESSON))
        page.locator(".cm-content", has_text="q.recall()").click()
        page.keyboard.press("Control+Enter")
        write(page, SOLUTION, replacing="class Counter")
        page.keyboard.press("Control+Enter")
        page.locator(".cm-content", has_text='q.check("counter"').click()
        page.keyboard.press("Control+Enter")
        page.locator(".jp-OutputArea").get_by_text("passed", exact=True).wait_for()
        wait_until_saved(page, folder / LESSON, "[passed]")
        process.send_signal(signal.SIGINT)
        process.wait(scaled(60))
    assert "written by the learner" in (folder / LESSON).read_text("utf-8")

    # JupyterLab's own dialog says that the server has gone.
    page.add_locator_handler(page.locator(".jp-Dialog"), lambda: page.keyboard.press("Escape"))
    write(page, "# typed without a server", replacing="written by the learner")
    page.get_by_text(f"{NOT_SAVED} The server does not respond.").wait_for()
    with lab_command(folder, "--simulated", "--no-browser", port=urlsplit(url).port):
        send(page, "focus")
        wait_until_saved(page, folder / LESSON, "typed without a server")
        page.get_by_text(NOT_SAVED).wait_for(state="detached")
        page.close()


def test_leaving_the_window_saves_immediately(file, open_tab):
    page = open_tab(file)
    stop_timers(page)
    write(page, "# just typed")
    send(page, "blur")
    wait_until_saved(page, file, "just typed")


@pytest.mark.full
def test_an_idle_page_with_a_live_widget_leaves_its_file_and_its_server_alone(server, file, open_tab):
    page = open_tab(file)
    write(page, "import ipywidgets; ipywidgets.Button(description='Live')")
    page.keyboard.press("Control+Enter")
    wait_until_saved(page, file, "widget-view")
    page.wait_for_timeout(QUIET)

    def last_activity():
        """Return what a hub's culler goes by."""
        return page.request.get(f"{server[1]}/api/status?token={lab.TOKEN}").json()["last_activity"]

    def is_inactive():
        before = last_activity()
        page.wait_for_timeout(3 * QUIET)
        return last_activity() == before

    requests = contents_requests(page)
    send(page, "blur")
    page.wait_for_timeout(QUIET)
    # JupyterLab's own file browser polls until the page is hidden.
    page.evaluate(HIDE)
    wait_until(is_inactive)
    assert requests == []


@pytest.mark.full
def test_nothing_is_saved_early_without_autosave_or_in_another_notebook(file, open_tab):
    other = file.with_name("not_a_lesson.ipynb")
    lab.write_notebook(other, "import superlearner as sl")
    for path in (other, file):
        page = open_tab(path)
        if path == file:
            page.evaluate("jupyterapp.commands.execute('docmanager:toggle-autosave')")
        try:
            write(page, "# unsaved")
            send(page, "blur")
            page.wait_for_timeout(QUIET)
            assert "# unsaved" not in path.read_text("utf-8")
            page.keyboard.press("Control+s")
            wait_until_saved(page, path, "# unsaved")
        finally:
            if path == file:
                page.evaluate("jupyterapp.commands.execute('docmanager:toggle-autosave')")


def test_a_refused_save_is_reported_without_a_dialog_and_can_be_repeated(file, open_tab):
    page = open_tab(file)
    refuse_saves(page, status=500, json={"message": "No space left on device"})
    stop_timers(page)
    write(page, "# no room")
    send(page, "blur")
    page.get_by_text(f"{NOT_SAVED} No space left on device.").wait_for()
    assert page.locator(".jp-Dialog").count() == 0
    assert page.evaluate(f"{CONTEXT}.save().then(() => 'saved', () => 'failed')") == "failed"
    page.unroute_all()
    page.get_by_role("button", name="Try again").click()
    page.get_by_text(NOT_SAVED).wait_for(state="detached")
    assert "no room" in file.read_text("utf-8")


@pytest.mark.full
def test_a_failed_save_is_repeated_until_the_server_is_back_and_no_longer(file, open_tab):
    page = open_tab(file)
    page.route("**/api/contents/*.ipynb*", lambda route: route.abort())
    write(page, "# while it was away")
    page.get_by_text(f"{NOT_SAVED} The server does not respond.").wait_for()
    page.wait_for_timeout(QUIET)
    page.unroute_all()
    wait_until_saved(page, file, "while it was away")
    page.get_by_text(NOT_SAVED).wait_for(state="detached")
    page.wait_for_timeout(QUIET)
    requests = contents_requests(page)
    page.wait_for_timeout(2 * QUIET)
    assert requests == []


@pytest.mark.parametrize("renamed", ["file", pytest.param("folder", marks=pytest.mark.full)])
def test_a_rename_during_a_save_leaves_one_file_with_all_the_work(server, browser, renamed):
    root, url = server
    old = f"rename_{renamed}/old.ipynb"
    paths, new = {
        "file": ([old, "new.ipynb"], "new.ipynb"),
        "folder": (["rename_folder", "week_1"], "week_1/old.ipynb"),
    }[renamed]
    (root / old).parent.mkdir()
    lab.write_notebook(root / old, OPENING, "# empty")
    page = new_page(browser)
    lab.open_notebook(page, url, old)
    held = []
    page.route(
        "**/api/contents/**",
        lambda route: held.append(route) if route.request.method == "PUT" and not held else route.fallback(),
    )
    write(page, "# before the rename")
    wait_until(lambda: page.wait_for_timeout(100) or held)

    page.evaluate("paths => void jupyterapp.serviceManager.contents.rename(...paths)", paths)
    page.wait_for_timeout(1000)  # long enough for a rename that did not wait to overtake the save
    held[0].fallback()
    assert held[0].request.response().ok
    wait_until_saved(page, root / new, "# before the rename")
    write(page, "# after the rename")
    wait_until_saved(page, root / new, "# after the rename")
    assert page.evaluate(f"{CONTEXT}.path") == new
    assert not (root / old).exists()


def test_a_stale_tab_keeps_its_own_edits_and_the_newer_ones(file, open_tab):
    old = open_tab(file)
    refuse_saves(old, status=503)
    write(old, "# last night")
    old.get_by_text(NOT_SAVED).wait_for()
    new = open_tab(file)
    write(new, "# this morning")
    wait_until_saved(new, file, "this morning")

    taken = file.with_stem(f"{file.stem}_unsaved")
    taken.write_text("an earlier copy")
    copy = file.with_stem(f"{file.stem}_unsaved_2")
    old.unroute_all()
    send(old, "focus")
    old.get_by_text(f"The edits that you made in this tab are in {copy.name}").wait_for()
    old.locator(".cm-content", has_text="this morning").wait_for()
    assert old.get_by_text(NOT_SAVED).count() == old.locator(".jp-Dialog").count() == 0
    old.keyboard.type("xdd")  # as commands, these keys would remove cells
    assert old.locator(".jp-CodeCell").count() == 2
    assert "this morning" in old.locator(".jp-Cell.jp-mod-active").inner_text()
    assert "last night" in copy.read_text("utf-8")
    assert "this morning" in file.read_text("utf-8")
    assert taken.read_text() == "an earlier copy"
    old.locator(".cm-content", has_text="this morning").click()
    old.keyboard.press("Control+z")
    assert "this morning" in old.evaluate(f"{CONTEXT}.model.toString()")

    # The other tab is stale now, but has nothing of its own to keep.
    write(old, "# at noon")
    wait_until_saved(old, file, "at noon")
    send(new, "focus")
    new.locator(".cm-content", has_text="at noon").wait_for()
    assert sorted(file.parent.glob(f"{file.stem}_*")) == [taken, copy]


@pytest.mark.full
def test_a_save_that_changed_no_work_or_whose_reply_was_lost_is_no_conflict(file, open_tab):
    page = open_tab(file)
    notebook = json.loads(file.read_bytes())
    notebook["metadata"]["opened"] = "elsewhere"
    file.write_text(json.dumps(notebook))

    def lose_reply(route):
        if route.request.method != "PUT":
            return route.fallback()
        route.fetch()
        return route.abort()

    page.route("**/api/contents/*.ipynb*", lose_reply)
    write(page, "# first")
    page.get_by_text(NOT_SAVED).wait_for()
    assert "# first" in file.read_text("utf-8")
    page.unroute_all()
    write(page, "# second")
    wait_until_saved(page, file, "# second")
    assert not list(file.parent.glob(f"{file.stem}_*"))


def test_work_survives_a_file_that_becomes_empty_damaged_or_older(file, open_tab):
    starter = file.read_bytes()
    page = open_tab(file)
    file.write_bytes(b"")
    write(page, "# an hour of work")
    wait_until_saved(page, file, "an hour of work")
    page.evaluate(f"{CONTEXT}.save()")  # which waits for the save that is in flight
    assert not list(file.parent.glob(f"{file.stem}_*"))

    conflict = "<<<<<<< été\n".encode() + starter
    file.write_bytes(conflict)
    send(page, "focus")
    remains = file.with_name(f"{file.stem}_damaged.txt")
    page.get_by_text(f"The damaged content is in {remains.name}").wait_for()
    assert remains.read_bytes() == conflict
    assert "an hour of work" in json.loads(file.read_bytes())["cells"][1]["source"][0]

    file.write_bytes(starter)
    send(page, "focus")
    page.get_by_text(f"What this tab had is in {file.stem}_unsaved.ipynb").wait_for()
    assert file.read_bytes() == starter
    page.get_by_role("button", name="Open my edits").click()
    page.locator(".cm-content", has_text="an hour of work").wait_for()
    assert page.locator(".jp-Dialog").count() == 0


@pytest.mark.full
def test_work_in_a_file_that_cannot_be_read_is_saved_as_a_copy(file, open_tab):
    page = open_tab(file)
    denied = {"status": 403, "json": {"message": f"Permission denied: {file.name}"}}
    page.route(f"**/api/contents/{file.name}*", lambda route: route.fulfill(**denied))
    write(page, "# an hour of work")
    page.get_by_text(f"{NOT_SAVED} Permission denied: {file.name}. Press “Save a copy”").wait_for()
    page.get_by_role("button", name="Save a copy").click()
    copy = file.with_stem(f"{file.stem}_unsaved")
    page.wait_for_function(f"path => {CONTEXT}.path === path", arg=copy.name)
    assert "an hour of work" in copy.read_text("utf-8")


@pytest.mark.full
def test_a_lesson_is_saved_after_any_rename(server, browser):
    root, url = server
    (root / "wk (1)").mkdir()
    for name in ("six", "taken"):
        lab.write_notebook(root / f"wk (1)/{name}.ipynb", OPENING, "# empty")
    page = new_page(browser)
    lab.open_notebook(page, url, "wk (1)/six.ipynb")
    page.evaluate(
        "jupyterapp.commands.execute('filebrowser:go-to-path', { path: '/', dontShowBrowser: true })"
    )
    lab.rename(page, "wk (1)", "wk $& 2")
    write(page, "# in another folder")
    wait_until_saved(page, root / "wk $& 2/six.ipynb", "in another folder")

    with pytest.raises(Exception, match=r"taken\.ipynb already exists"):
        lab.rename(page, "wk $& 2/six.ipynb", "wk $& 2/taken")
    lab.rename(page, "wk $& 2/six.ipynb", "wk $& 2/my lesson 6.1")
    write(page, "# under another name")
    wait_until_saved(page, root / "wk $& 2/my lesson 6.1.ipynb", "under another name")

    lab.rename(page, "wk $& 2/my lesson 6.1.ipynb", "wk $& 2/six.old")
    write(page, "# with another extension")
    page.get_by_text(f"{NOT_SAVED} Rename the file so that its name ends in .ipynb.").wait_for()
    lab.rename(page, "wk $& 2/six.old", "wk $& 2/six.ipynb")
    wait_until_saved(page, root / "wk $& 2/six.ipynb", "with another extension")


@pytest.mark.full
def test_a_tab_keeps_its_place_when_it_loads_another_tabs_edit(file, open_tab):
    lab.write_notebook(file, OPENING, *(f"# cell {number}.\n\n\n" for number in range(30)))
    first = open_tab(file)
    first.evaluate("jupyterapp.shell.currentWidget.content.widgets.at(-1).ready")
    first.evaluate("jupyterapp.shell.currentWidget.content.scrollToItem(20, 'center')")
    cell = first.locator(".jp-Cell", has_text="# cell 19.")
    wait_until_in_view(cell)
    first.mouse.move(600, 400)
    first.mouse.wheel(0, 37)
    first.wait_for_timeout(1000)
    top = cell.bounding_box()["y"]

    second = open_tab(file)
    write(second, "# from the second tab\n\n\n\n\n\n", replacing="# cell 1.")
    wait_until_saved(second, file, "from the second tab")
    send(first, "focus")
    first.wait_for_function(f"{CONTEXT}.model.toString().includes('from the second tab')")
    first.wait_for_timeout(1000)
    wait_until(lambda: abs(cell.bounding_box()["y"] - top) < 3, timeout=10)
