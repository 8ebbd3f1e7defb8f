"""A learner who returns to the site has lost nothing, and gets its corrections."""

import json
import os
import shutil
import time
import zipfile
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from urllib.parse import urljoin

import pytest

from superlearner.teaching import Progress
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.learner.current_copy import describe
from superlearner.teaching.site.build import build_site, published_notebook
from superlearner.teaching.site.links import notebook_url
from superlearner.teaching.ui.course_map import CourseMap
from tests.support.pace import scaled
from tests.support.released import browser_storage
from tests.support.teaching.course_lab import run_cell
from tests.support.teaching.sites import shared_site
from tests.support.teaching.work_archives import MANIFEST, download_work, import_work, read_dialog, zipped
from tests.support.views.lab import FLAGS, browser_page, chromium, jupyterlab, open_notebook
from tests.support.views.static import served

pytestmark = [
    pytest.mark.slow,
    pytest.mark.browser,
    pytest.mark.timeout(1800),
    # Playwright closes its event loop after its own threads have ended.
    pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning"),
]

LESSONS = Path(__file__).parents[3] / "lessons"
SIXTH = Lesson(LESSONS / "06_memory_that_survives")
PUZZLES = Lesson(LESSONS / "break_it")
NOTEBOOK = f"{SIXTH.name}.ipynb"
RELEASED_WORK = sorted(Path(__file__).parents[2].glob("released/*/work.zip"))
RELEASED_STORAGE = sorted(Path(__file__).parents[2].glob("released/*/browser_storage.json"))
MY_FILES = "lab/index.html?workspace=my-work"
#: Milliseconds for any step, such as starting Python.
PATIENCE = 120_000


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    pytest.importorskip("jupyterlite_pyodide_kernel")
    if chromium() is None or shutil.which("npm") is None:
        pytest.skip("needs Chromium and npm")
    return shared_site(
        tmp_path_factory, "returning", lambda new: build_site(new, [SIXTH, PUZZLES], record=False)
    )


@contextmanager
def visiting(site, *, python=False, stored=None):
    """Yield a function that opens a tab of one browser, which begins with the recorded storage in `stored`.

    Without `python`, kernels never finish starting.
    """
    with served(site.parent) as server, browser_page() as first:
        origin = f"http://127.0.0.1:{server.server_port}"
        context = first.context.browser.new_context(
            viewport={"width": 1366, "height": 650},
            service_workers="allow" if python else "block",
            storage_state=stored and browser_storage.storage_state(stored, origin),
        )
        context.set_default_timeout(scaled(PATIENCE))
        if not python:
            context.route(
                "**/comlink.worker.*", lambda route: route.fulfill(content_type="text/javascript", body="")
            )

        def open_tab(path, script=""):
            page = context.new_page()
            page.add_init_script(script)
            page.goto(f"{origin}/{site.name}/{path}")
            return page

        yield open_tab


def notebook_with(text: str) -> str:
    notebook = published_notebook(SIXTH)
    notebook["cells"][0]["source"] = text
    return json.dumps(notebook)


def write_in_cell(page, text: str) -> None:
    page.locator(".jp-CodeCell .cm-content").first.click()
    page.keyboard.press("Control+a")
    page.keyboard.insert_text(text)


@pytest.mark.full
def test_work_from_binder_continues_on_the_site(site, tmp_path, monkeypatch):
    monkeypatch.setenv("BINDER_LAUNCH_HOST", "https://binder.invalid/")
    monkeypatch.setenv("SUPERLEARNER_WORK_DIR", str(tmp_path))
    monkeypatch.setenv("SUPERLEARNER_PROGRESS", str(tmp_path / ".progress.json"))
    Progress().checked(SIXTH.name, "pay", "passed")
    shutil.copy(LESSONS.parent / "notebooks" / NOTEBOOK, tmp_path)
    with jupyterlab(tmp_path) as url, browser_page() as page:
        page.set_default_timeout(scaled(PATIENCE))
        open_notebook(page, url, NOTEBOOK)
        write_in_cell(
            page,
            f"from superlearner.teaching import Progress\nProgress().entry({SIXTH.name!r}, 'pay').outcome",
        )
        files = download_work(page)

    with visiting(site, python=True) as open_tab:
        page = open_tab(notebook_url(SIXTH))
        page.wait_for_selector(".jp-CodeCell")
        assert import_work(page, zipped(files)).startswith("Imported 1 file.")
        page.locator(".jp-CodeCell .cm-content", has_text="Progress().entry").click()
        page.keyboard.press("Control+Enter")
        assert page.locator(".jp-OutputArea-executeResult pre").inner_text() == "'passed'"


@pytest.mark.full
def test_an_import_keeps_both_copies_and_can_be_repeated(site):
    others = {"data/été 100%41.bin": bytes(range(256)), "notes.txt": "\ufeffé\r\n".encode(), "empty.py": b""}
    with visiting(site) as open_tab:
        page = open_tab(notebook_url(SIXTH), "navigator.storage.persist = async () => (window.asked = true)")
        page.wait_for_selector(".jp-CodeCell")
        assert page.get_by_text("saved only in this browser").is_visible()
        home = zipped(MANIFEST | others | {NOTEBOOK: notebook_with("Written at home")})
        assert import_work(page, home) == "Imported 4 files."
        page.locator(".jp-Notebook p", has_text="Written at home").wait_for()
        assert page.evaluate("window.asked")

        write_in_cell(page, "# written here")
        assert f"{SIXTH.name}_imported.ipynb" in import_work(page, home)
        assert "already has all" in import_work(page, home)
        # As Safari unpacks it, and Finder compresses it again.
        later = MANIFEST | {NOTEBOOK: notebook_with("Written later"), ".DS_Store": ""}
        assert "_imported_2.ipynb" in import_work(
            page, zipped({f"work/{name}": later[name] for name in later})
        )

        files = download_work(page)
        assert "already has all" in import_work(page, zipped(files))
    assert b"# written here" in files.pop(NOTEBOOK)
    assert b"Written at home" in files.pop(f"{SIXTH.name}_imported.ipynb")
    assert b"Written later" in files.pop(f"{SIXTH.name}_imported_2.ipynb")
    assert json.loads(files.pop("superlearner-work.json")) == {"version": 1}
    assert files == others


@pytest.mark.full_after(1)
@pytest.mark.parametrize("work", RELEASED_WORK, ids=lambda path: path.parent.name)
def test_work_from_an_earlier_release_is_imported_whole(site, work):
    with visiting(site) as open_tab:
        page = open_tab(MY_FILES)
        assert import_work(page, work.read_bytes()).startswith("Imported 1 file.")
        files = download_work(page)
    with zipfile.ZipFile(work) as archive:
        for name in ("01_a_process_that_dies.ipynb", "progress.json"):
            assert json.loads(files[name]) == json.loads(archive.read(name))


@pytest.mark.full
@pytest.mark.parametrize("stored", RELEASED_STORAGE, ids=lambda path: path.parent.name)
def test_work_that_an_earlier_release_stored_in_the_browser_opens(site, stored):
    assert site.name == browser_storage.FOLDER
    with visiting(site, python=True, stored=stored) as open_tab:
        landing = open_tab("index.html")
        landing.get_by_role("link", name="Continue lesson 6: ").wait_for()
        landing.close()

        page = open_tab(notebook_url(SIXTH))
        cell = page.locator(".jp-CodeCell .cm-content", has_text=browser_storage.TYPED)
        cell.click()
        page.keyboard.press("Control+End")
        page.keyboard.insert_text(
            f"\nfrom superlearner.teaching import Progress\nProgress().entry({SIXTH.name!r}, 'next').outcome"
        )
        page.keyboard.press("Control+Enter")
        assert page.locator(".jp-OutputArea-executeResult pre").inner_text() == "'passed'"
        files = download_work(page)
    assert browser_storage.TYPED.encode() in files[NOTEBOOK]
    assert b"Progress().entry" in files[NOTEBOOK]
    assert {name: files[name] for name in browser_storage.FILES} == browser_storage.FILES


@pytest.mark.full
def test_a_bad_file_imports_nothing(site):
    good = MANIFEST | {"notes.txt": "my notes"}
    refusals = [
        (b"", "not a ZIP"),
        (b"lesson,question\n", "not a ZIP"),
        (zipped(good)[:-30], "damaged"),
        (zipped(good, zipfile.ZIP_STORED).replace(b"my notes", b"my votes"), "damaged"),
        (zipped({"notes.txt": ""}), "has no superlearner-work.json"),
        (zipped(good | {"superlearner-work.json": '{"version": 2}'}), "newer version"),
        (zipped(good | {"superlearner-work.json": "null"}), "damaged"),
        (zipped(good | {"../outside.txt": ""}), "damaged"),
        (zipped(good | {"progress.json": '{"version": 1, "lessons": []}'}), "progress.json is damaged"),
        (zipped(good | {f"{number}.txt": "" for number in range(2000)}), "2,000 files"),
        (zipped(good | {"large": bytes(200_000_000)}), "200 MB"),
    ]
    with visiting(site) as open_tab:
        page = open_tab(MY_FILES)
        for content, reason in refusals:
            message = import_work(page, content)
            assert message.startswith("Nothing was imported from work.zip.")
            assert reason in message
        page.get_by_role("button", name="Download my work").click()
        assert "no work of yours yet" in read_dialog(page)


def test_progress_is_merged_as_python_merges_it(site, tmp_path):
    here, elsewhere, merged = (Progress(tmp_path / name) for name in ("here", "elsewhere", "merged"))
    first, second, third, *_ = PUZZLES.questions()
    elsewhere.checked(PUZZLES.name, first, "wrong", sure="guess", mistake="slip")
    elsewhere.hinted(PUZZLES.name, first, 2)
    elsewhere.solved(PUZZLES.name, second, 5)
    elsewhere.solved(PUZZLES.name, third, 7)
    here.solved(PUZZLES.name, first, 3)
    here.solved(PUZZLES.name, second, 9)
    here.revealed(PUZZLES.name, second)
    with visiting(site) as open_tab:
        page = open_tab(MY_FILES)
        for progress in (here, elsewhere, elsewhere):
            import_work(page, zipped(MANIFEST | {"progress.json": progress.path.read_bytes()}))
        merged.path.write_bytes(download_work(page)["progress.json"])
        open_tab("index.html").locator("[data-lesson=break_it]", has_text="3 of 10").wait_for()
    CourseMap([PUZZLES], here).load(elsewhere.path)
    for id in (first, second, third):
        ours, pythons = (replace(one.entry(PUZZLES.name, id), passed_at=None) for one in (merged, here))
        assert ours == pythons
    assert merged.learner_id() == here.learner_id()


def test_a_second_tab_is_warned_and_a_download_has_the_unsaved_edits_of_both(site):
    with visiting(site) as open_tab:
        first = open_tab(notebook_url(SIXTH))
        first.wait_for_selector(".jp-CodeCell")
        first.get_by_role("menuitem", name="Settings").click()
        first.get_by_text("Autosave Documents").click()
        write_in_cell(first, "# in the first tab")
        assert first.get_by_text("Already open").count() == 0
        second = open_tab(notebook_url(SIXTH))
        second.get_by_text(f"Already open in another tab: {NOTEBOOK}").wait_for()
        write_in_cell(second, "# in the second tab")
        files = download_work(second)
        assert b"# in the second tab" in files[NOTEBOOK]
        assert b"# in the first tab" in files[f"{SIXTH.name}_unsaved.ipynb"]


OVERLAPPING_SAVES = """async () => {
    const sleep = milliseconds => new Promise(resolve => setTimeout(resolve, milliseconds));
    const { context } = jupyterapp.shell.currentWidget;
    const { contents } = jupyterapp.serviceManager;
    const save = contents.save.bind(contents);
    const written = Promise.withResolvers();
    contents.save = async (...parameters) => {
        await sleep(600);  // JupyterLab ignores differences of up to 500 ms
        const saved = await save(...parameters);
        written.resolve();
        await sleep(2000);
        return saved;
    };
    context.save();
    await written.promise;
    context.save().then(() => { window.savedTwice = true; });
}"""


def expose_app(route):
    config = route.fetch().json()
    config["jupyter-config-data"]["exposeAppInBrowser"] = True
    route.fulfill(json=config)


@pytest.mark.full
def test_a_slow_save_is_not_taken_for_a_conflict(site):
    with visiting(site) as open_tab:
        open_tab("index.html").context.route("**/jupyter-lite.json", expose_app)
        page = open_tab(notebook_url(SIXTH))
        page.wait_for_selector(".jp-CodeCell")
        page.evaluate(OVERLAPPING_SAVES)
        page.wait_for_function("window.savedTwice || document.querySelector('.jp-Dialog')")
        assert page.locator(".jp-Dialog").all_inner_texts() == []


@pytest.mark.full
def test_a_full_storage_is_explained_and_saving_resumes(site):
    with visiting(site, python=True) as open_tab:
        landing = open_tab("read/index.html")
        landing.wait_for_function("navigator.serviceWorker.controller")
        browser = landing.context.new_cdp_session(landing)
        origin = {"origin": landing.evaluate("location.origin")}
        browser.send("Storage.overrideQuotaForOrigin", origin | {"quotaSize": 2_000_000})
        page = open_tab(notebook_url(SIXTH))
        write_in_cell(page, "import os, pathlib; pathlib.Path('a.bin').write_bytes(os.urandom(3 * 10**6))")
        page.keyboard.press("Control+Enter")
        page.get_by_text("storage is full").wait_for()
        page.get_by_role("button", name="What can I do?").click()
        assert "free some disk space" in read_dialog(page)
        assert b"urandom" in download_work(page)[NOTEBOOK]

        browser.send("Storage.overrideQuotaForOrigin", origin)
        page.get_by_text("There is room again").wait_for()
        page.locator(".jp-OutputArea", has_text="3000000").wait_for()
        assert len(download_work(page)["a.bin"]) == 3_000_000


@pytest.mark.full
def test_a_solved_puzzle_links_to_the_page_of_its_lesson(site):
    with visiting(site, python=True) as open_tab:
        files = open_tab(MY_FILES)  # JupyterLite gives a stored notebook an address without its name
        import_work(files, zipped(MANIFEST | {NOTEBOOK: notebook_with("Mine")}))
        files.close()
        page = open_tab("read/break_it-retry.html")
        puzzle = page.frame_locator(".player.ready iframe")
        for step, name in enumerate(PUZZLES.questions()["retry"].solution):
            puzzle.locator(".sl-debugger:not([aria-busy])", has_text=f"Step {step} of {step}").wait_for()
            puzzle.get_by_role("button", name=name).click()
        link = puzzle.get_by_role("link", name="lesson 6")
        page.evaluate("top => scrollBy({ top, behavior: 'instant' })", link.bounding_box()["y"] - 100)
        link.click()
        page.get_by_role("heading", name=SIXTH.title).wait_for()


@pytest.mark.full
def test_the_next_visit_has_the_corrected_page_and_checks(site, tmp_path):
    from playwright.sync_api import sync_playwright

    public = shutil.copytree(site, tmp_path / "public")
    last_month = time.time() - 30 * 86400  # a browser then keeps the files for three days
    for path in public.rglob("*"):
        os.utime(path, (last_month, last_month))
    corrected = shutil.copytree(PUZZLES.folder, tmp_path / "lessons" / PUZZLES.name)
    for path in (corrected / "check.py", corrected / "lesson.md"):
        text = path.read_text("utf-8").replace("charge Ann twice.", "charge Eve twice.")
        path.write_text(text.replace("Ann buys", "Eve buys"), "utf-8")

    def visit(customer: str) -> None:
        options = {"executable_path": chromium(), "args": list(FLAGS)}
        with (
            sync_playwright() as playwright,
            playwright.chromium.launch_persistent_context(tmp_path / "profile", **options) as context,
        ):
            context.set_default_timeout(scaled(PATIENCE))
            page = context.new_page()
            page.goto(f"http://127.0.0.1:{server.server_port}/read/break_it-retry.html")
            goal = page.frame_locator(".player.ready iframe").locator(".banner", has_text="twice")
            assert f"charge {customer} twice" in goal.inner_text()
            assert f"{customer} buys" in page.locator("article").inner_text()
            notebook = urljoin(page.url, "../files/break_it.ipynb")
            assert f"{customer} buys" in page.evaluate("async url => (await fetch(url)).text()", notebook)

    with served(public) as server:
        visit("Ann")
        shutil.rmtree(public)
        build_site(public, [SIXTH, Lesson(corrected)], record=False)
        visit("Eve")


@pytest.mark.full
def test_the_landing_page_continues_in_a_renamed_copy(site, tmp_path):
    progress = Progress(tmp_path / "progress.json")
    progress.checked(SIXTH.name, "next", "passed")
    with visiting(site) as open_tab:
        landing = open_tab("index.html")
        landing.wait_for_load_state("networkidle")
        assert landing.locator("#continue").is_hidden()
        work = {
            "progress.json": progress.path.read_bytes(),
            "mine/six & more%41.ipynb": notebook_with("My copy"),
        }
        files = open_tab(MY_FILES)
        import_work(files, zipped(MANIFEST | work))
        files.close()

        landing.reload()
        link = landing.get_by_role("link", name="Continue lesson 6: ")
        link.wait_for()
        assert "six%20%26%20more" in landing.get_by_label(f"Notebook: {SIXTH.title}").get_attribute("href")
        link.click()
        landing.locator(".lm-TabBar-tab.jp-mod-current", has_text="six & more%41.ipynb").wait_for()
        landing.get_by_role("button", name="Run what it needs").wait_for()
        assert "continue" not in landing.url
        assert landing.locator(".jp-NotebookPanel").count() == 1


@pytest.mark.full
def test_a_stale_tab_of_the_site_loads_the_newer_notebook(site):
    with visiting(site) as open_tab:
        old = open_tab(notebook_url(SIXTH))
        old.wait_for_selector(".jp-CodeCell")
        new = open_tab(notebook_url(SIXTH))
        write_in_cell(new, "# in the new tab")
        new.locator(".lm-TabBar-tab.jp-mod-dirty").wait_for(state="detached")
        write_in_cell(old, "# in the old tab")
        old.get_by_text(f"are in {SIXTH.name}_unsaved.ipynb").wait_for()
        files = download_work(old)
        assert b"# in the new tab" in files[NOTEBOOK]
        assert b"# in the old tab" in files[f"{SIXTH.name}_unsaved.ipynb"]


@pytest.mark.full
def test_a_lesson_from_the_panel_starts_python_at_its_first_run(site):
    with visiting(site, python=True) as open_tab:
        page = open_tab(MY_FILES)
        page.locator(f".sl-course-notebook[data-key='{SIXTH.name}']").click()
        page.wait_for_selector(".jp-CodeCell")
        page.wait_for_timeout(5000)
        assert "No Kernel" in page.locator("#jp-bottom-panel").inner_text()
        assert len(page.workers) <= 1, "only the Python that the page preloads for its first kernel"
        page.locator(".jp-CodeCell .cm-content", has_text="q.recall()").click()
        page.keyboard.press("Control+Enter")
        page.get_by_role("radio").first.wait_for()


@pytest.mark.full
def test_a_moved_lesson_keeps_its_place_and_its_prediction(site):
    moved = "week 1/mine.ipynb"
    open_paths = "[...jupyterapp.shell.widgets('main')].map(one => one.context?.path).filter(Boolean).join()"
    with visiting(site, python=True) as open_tab:
        open_tab("index.html").context.route("**/jupyter-lite.json", expose_app)
        page = open_tab(notebook_url(SIXTH))
        run_cell(page, "q.recall()")
        run_cell(page, 'q.predict("next")').get_by_role("radio").first.click()
        page.get_by_text("You predict").wait_for()
        run_cell(page, 'q.experiment("next")')
        notebook = page.evaluate("jupyterapp.shell.currentWidget.model.toJSON()")
        assert describe(NOTEBOOK, notebook, [], modified=0, is_edited=False).worked_at
        assert "judged_at" in json.dumps(notebook)
        page.evaluate(
            """async ([from, to]) => {
                await jupyterapp.shell.currentWidget.context.save();
                await jupyterapp.serviceManager.contents.save("week 1", {type: "directory", format: "json"});
                await jupyterapp.serviceManager.contents.rename(from, to);
                await jupyterapp.shell.currentWidget.context.save();
            }""",
            [NOTEBOOK, moved],
        )
        page.close()

        page = open_tab(f"lab/index.html?workspace=new&path={NOTEBOOK}")
        page.wait_for_function(f"moved => window.jupyterapp && {open_paths} === moved", arg=moved)
        run_cell(page, "q.recall()")
        run_cell(page, 'q.predict("next")').get_by_role("radio", checked=True).wait_for()

        page.evaluate("jupyterapp.shell.currentWidget.dispose()")
        page.locator(".sl-course-continue").click()
        page.wait_for_function(f"moved => {open_paths} === moved", arg=moved)
        page.get_by_role("button", name="Glossary").click()
        page.locator(".sl-glossary").get_by_role("cell", name="backoff", exact=True).wait_for()


@pytest.mark.full
def test_the_panel_offers_the_new_version_of_a_renamed_lesson(site):
    old = json.loads(notebook_with("Mine"))
    old["metadata"]["superlearner"]["checksum"] += 1
    with visiting(site) as open_tab:
        page = open_tab(MY_FILES)
        import_work(page, zipped(MANIFEST | {"week 1/mine.ipynb": json.dumps(old)}))
        panel = page.get_by_role("region", name="Course", exact=True)
        panel.get_by_role("button", name=f"6. {SIXTH.title}").click()
        panel.get_by_role("button", name="Open the new version").click()
        panel.get_by_text(f"File: week 1/{SIXTH.name}_updated.ipynb").wait_for()


@pytest.mark.parametrize("is_saved", [True, pytest.param(False, marks=pytest.mark.full)])
def test_no_rename_or_new_file_overwrites_work_without_asking(site, is_saved):
    work = {"Untitled.ipynb": notebook_with("My notes")}
    if is_saved:
        work[NOTEBOOK] = notebook_with("An hour of work")
    with visiting(site) as open_tab:
        open_tab("index.html").context.route("**/jupyter-lite.json", expose_app)
        page = open_tab(MY_FILES)
        import_work(page, zipped(MANIFEST | work))
        page.evaluate("jupyterapp.serviceManager.contents.newUntitled({ path: '', type: 'notebook' })")
        page.evaluate("jupyterapp.shell.activateById('filebrowser')")

        def rename(answer):
            page.locator(".jp-DirListing-item", has_text="Untitled.ipynb").click()
            page.keyboard.press("F2")
            page.locator(".jp-DirListing-editor").fill(NOTEBOOK)
            page.keyboard.press("Enter")
            page.locator(".jp-Dialog", has_text="Overwrite file?").get_by_role("button", name=answer).click()

        rename("Cancel")
        files = download_work(page)
        assert b"An hour of work" in files[NOTEBOOK] if is_saved else NOTEBOOK not in files
        assert b"My notes" in files["Untitled.ipynb"]
        rename("Overwrite")
        page.locator(".jp-DirListing-item", has_text="Untitled.ipynb").wait_for(state="detached")
        assert b"My notes" in download_work(page)[NOTEBOOK]


@pytest.mark.full
def test_saved_outputs_do_not_wait_for_a_kernel(site):
    notebook = json.loads(notebook_with("Mine"))
    data = {"application/vnd.jupyter.widget-view+json": {"model_id": "gone"}, "text/html": "My saved card"}
    cell = next(cell for cell in notebook["cells"] if cell["cell_type"] == "code")
    cell["outputs"] = [{"output_type": "display_data", "metadata": {}, "data": data}]
    cell["metadata"]["trusted"] = True  # or it would not be taken for a widget; an import removes this
    save = "([path, content]) => jupyterapp.serviceManager.contents.save(path, { format: 'json', content })"
    with visiting(site) as open_tab:
        open_tab("index.html").context.route("**/jupyter-lite.json", expose_app)
        files = open_tab(MY_FILES)
        files.wait_for_function("window.jupyterapp")
        files.evaluate(save, [NOTEBOOK, notebook])
        files.close()
        page = open_tab(f"{notebook_url(SIXTH)}&continue")
        page.locator(".jp-OutputArea", has_text="From an earlier session").get_by_text(
            "My saved card"
        ).wait_for()


@pytest.mark.full
def test_continue_shows_the_saved_outputs(site):
    with visiting(site, python=True) as open_tab:
        open_tab("index.html").context.route("**/jupyter-lite.json", expose_app)
        page = open_tab(notebook_url(SIXTH))
        run_cell(page, "q.recall()").get_by_role("radio").first.click()
        run_cell(page, 'q.predict("next")').get_by_role("radio").first.click()
        page.get_by_text("You predict").wait_for()
        run_cell(page, 'q.experiment("next")')
        page.evaluate("jupyterapp.shell.currentWidget.context.save()")
        page.goto(urljoin(page.url, "../index.html"))

        page.get_by_role("link", name="Continue lesson 6: ").click()
        saved = page.locator(".jp-OutputArea", has_text="From an earlier session")
        saved.first.wait_for(state="attached")
        # The new kernel's own widgets work, and it can replace the progress file.
        run_cell(page, "q.recall()")
        prediction = run_cell(page, 'q.predict("lost")')
        prediction.get_by_role("radio").first.click()
        prediction.get_by_text("You predict").wait_for()
        assert page.get_by_text("Loading widget").count() == 0


@pytest.mark.full
def test_every_continue_opens_imported_work_after_a_first_run(site):
    with visiting(site, python=True) as open_tab:
        landing = open_tab("index.html")
        landing.context.route("**/jupyter-lite.json", expose_app)
        page = open_tab(notebook_url(SIXTH))
        run_cell(page, "q.recall()")
        imported = f"{SIXTH.name}_imported.ipynb"
        assert imported in import_work(page, zipped(MANIFEST | {NOTEBOOK: notebook_with("From home")}))
        page.locator(".sl-course-continue").click()
        page.locator(".lm-TabBar-tab.jp-mod-current", has_text=imported).wait_for()
        landing.reload()
        assert imported in landing.get_by_role("link", name="Continue lesson 6: ").get_attribute("href")
