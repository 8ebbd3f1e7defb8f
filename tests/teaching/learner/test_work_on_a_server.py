"""A learner takes their work from Binder to another machine, and is warned before they lose it."""

import json
import shutil
import zipfile

import pytest

from superlearner.teaching import Lesson, Progress
from superlearner.teaching.learner.checked_code import CheckedCode, parse
from superlearner.teaching.site.build import published_notebook
from tests.support.pace import scaled
from tests.support.teaching.course_lab import running_lab
from tests.support.teaching.work_archives import MANIFEST, download_work, import_work, read_dialog, zipped
from tests.support.views import lab

pytestmark = lab.marks()

FIRST = "01_a_process_that_dies"
NOTEBOOK = f"{FIRST}.ipynb"
CODE = f"progress_code/{FIRST}.txt"
QUESTION = 'import superlearner as sl\nsl.lesson("01").predict("process")'
CHART = """\
from superlearner.views import sweep
print("two\\nlines")
panel = sweep(lambda x: {"square": x * x}, x=(1, 3))"""
ANSWER = "● None: a killed process stays down."
DOCUMENT = "jupyterapp.shell.currentWidget.context"


@pytest.fixture
def page():
    with lab.browser_page(1366, 650) as page:
        page.set_default_timeout(scaled(60_000))
        yield page


@pytest.fixture
def binder(tmp_path, monkeypatch):
    """Return the home of a visitor, with one lesson."""
    home = tmp_path / "binder"
    (home / "notebooks").mkdir(parents=True)
    shutil.copy(lab.ROOT / "notebooks" / NOTEBOOK, home / "notebooks")
    monkeypatch.setenv("BINDER_LAUNCH_HOST", "https://binder.invalid/")
    monkeypatch.setenv("SUPERLEARNER_WORK_DIR", "notebooks")
    monkeypatch.setenv("SUPERLEARNER_PROGRESS", str(home / ".progress.json"))
    return home


def test_work_from_binder_is_restored_on_a_laptop(binder, page, tmp_path, monkeypatch):
    odd = "data/été 100%41.bin"
    (binder / "notebooks/data").mkdir()
    (binder / "notebooks" / odd).write_bytes(bytes(range(256)))
    lab.write_notebook(binder / "notebooks/00_start_here.ipynb", QUESTION, CHART)
    Progress().checked(FIRST, "counter", "passed")
    attempts = [
        ("passed", "old pass"),
        ("passed", "last pass"),
        ("wrong", "old failure"),
        ("wrong", "latest é"),
    ]
    for outcome, source in attempts:
        CheckedCode(Progress()).keep(FIRST, "counter", outcome, source)
    with lab.jupyterlab(binder) as url:
        lab.open_notebook(page, url, "notebooks/00_start_here.ipynb")
        page.get_by_text("Binder deletes this machine").wait_for()
        lab.start_all(page)
        page.locator(".sl-panel").get_by_role("button", name="Run all").click()
        page.locator('.sl-plot[data-ready][aria-label*="1: 1, 2: 4, 3: 9"]').wait_for()
        # Binder's own Download button takes the notebook like this, without saving it.
        assert "data:image/png" in page.evaluate(f"JSON.stringify({DOCUMENT}.model.toJSON())")
        page.evaluate(f"{DOCUMENT}.save()")
        page.get_by_role("radio", name="a killed process stays down").click()
        page.get_by_text("You predict:").wait_for()
        (binder / "stray.txt").touch()
        (binder / "notebooks/dropped.txt").touch()
        page.route("**/files/notebooks/dropped.txt*", lambda route: route.abort())
        with (binder / "notebooks/huge.bin").open("wb") as huge:
            huge.truncate(201_000_000)
        page.evaluate(f"{DOCUMENT}.model.dirty = false")  # as when a widget changes after an autosave
        files = download_work(page)
        said = read_dialog(page)
        assert all(name in said for name in ("stray.txt", "dropped.txt", "huge.bin"))
        assert ANSWER in files["00_start_here.ipynb"].decode()
        assert files.keys() == {*MANIFEST, "progress.json", "00_start_here.ipynb", odd, CODE}
        assert [one.source for one in parse(files[CODE])] == ["last pass", "latest é"]

        page.route("**/superlearner-work/*", lambda route: route.fulfill(status=424))  # as a hub does
        rescued = download_work(page)
        assert "the download is incomplete" in read_dialog(page)
        assert rescued["progress.json"] == files["progress.json"]
        assert rescued[CODE] == files[CODE]
        assert ANSWER in rescued["00_start_here.ipynb"].decode()

    page.unroute_all()
    monkeypatch.delenv("BINDER_LAUNCH_HOST")
    monkeypatch.setenv("SUPERLEARNER_SIMULATED", "1")
    progress = Progress(tmp_path / "progress.json")
    progress.checked(FIRST, "process", "wrong")
    CheckedCode(progress).keep(FIRST, "counter", "crashed", "on the laptop")
    with running_lab(tmp_path) as (url, folder):
        page.goto(url)
        lab.wait_for_kernel(page, scaled(60_000))
        assert page.locator(".sl-binder").count() == 0
        assert (
            import_work(page, zipped(files)) == "Imported 2 files. The imported progress was added to yours."
        )
        page.get_by_text(ANSWER).wait_for()
        page.get_by_alt_text("1: 1, 2: 4, 3: 9").wait_for()
        assert (folder / odd).read_bytes() == bytes(range(256))
        assert progress.entry(FIRST, "counter").outcome == "passed"
        assert progress.entry(FIRST, "process").outcome == "wrong"
        assert "already has all" in import_work(page, zipped(files))
        versions = CheckedCode(progress).versions(FIRST, "counter")
        assert [one.source for one in versions] == ["last pass", "latest é", "on the laptop"]
        assert not (folder / CODE).exists()
        assert "does not belong to a lesson" in import_work(
            page, zipped(MANIFEST | {"progress_code/c:a.txt": files[CODE]})
        )
        assert "both were kept" in import_work(page, zipped(files | {odd: "changed"}))
        assert (folder / odd).read_bytes() == bytes(range(256))


@pytest.mark.full
def test_work_from_the_site_is_imported_without_replacing_anything(binder, page, tmp_path):
    folder = binder / "notebooks"
    original = (folder / NOTEBOOK).read_bytes()
    notebook = published_notebook(Lesson(lab.ROOT / "lessons" / FIRST))
    (tmp_path / "shared").mkdir()
    (tmp_path / "shared/notes.txt").write_text("mine")
    (folder / "linked").symlink_to(tmp_path / "shared")
    with lab.jupyterlab(binder) as url:
        for route in ("files", "progress", "code"):
            assert page.request.get(f"{url}/superlearner-work/{route}").status == 403
        lab.open_notebook(page, url, f"notebooks/{NOTEBOOK}")
        said = import_work(page, zipped(MANIFEST | {NOTEBOOK: json.dumps(notebook), ".hidden": ""}))
        assert "Hidden files were left out: .hidden." in said
        assert (folder / NOTEBOOK).read_bytes() == original

        notebook["cells"][1]["source"] = "Written on the site"
        assert import_work(page, zipped(MANIFEST | {NOTEBOOK: json.dumps(notebook)})) == "Imported 1 file."
        assert json.loads((folder / NOTEBOOK).read_bytes())["cells"][0]["source"] == ["Written on the site"]

        assert "already exists" in import_work(page, zipped(MANIFEST | {"linked/notes.txt": "theirs"}))
        assert (folder / "linked/notes.txt").read_text("utf-8") == "mine"

        released = lab.ROOT / "tests/released/0.6.0/work.zip"
        assert "progress was added" in import_work(page, released.read_bytes())
        with zipfile.ZipFile(released) as archive:
            assert download_work(page).keys() >= set(archive.namelist())
