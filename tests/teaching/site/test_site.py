"""The site without a server: it is built from packages, and its lessons run in a browser that reaches no other host."""

import json
import os
import re
import shutil
import subprocess
import sys
import zipfile
from itertools import takewhile
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

import pytest

from superlearner.teaching.authoring.new_lesson import create_lesson
from superlearner.teaching.authoring.spoilers import reveals, solution_lines
from superlearner.teaching.definition.course import REAL_ONLY
from superlearner.teaching.definition.lesson import Lesson, find_lessons
from superlearner.teaching.definition.lesson_files import notebook_files
from superlearner.teaching.definition.notebook import PROOF, notebook
from superlearner.teaching.site import build as site
from superlearner.teaching.site import bytecode
from superlearner.teaching.site.broken_references import broken_references
from superlearner.teaching.site.packages import WANTED, SiteNotBuilt, add_bytecode, unpack_runtime
from superlearner.teaching.submissions.starter import challenges
from tests.support.pace import scaled
from tests.support.teaching.lesson_kit import to_try
from tests.support.teaching.sites import copy_of_site
from tests.support.views.lab import browser_page, chromium, start_all
from tests.support.views.static import served as static_server

ROOT = Path(__file__).parents[3]
LESSONS = find_lessons(ROOT / "lessons")
#: The lesson after which the browser runs further tests.
SIXTH = LESSONS[6]


def test_nonempty_folder_is_left_alone(tmp_path):
    (tmp_path / "mine").write_text("mine")
    with pytest.raises(SiteNotBuilt, match="nothing was written"):
        site.build_site(tmp_path, LESSONS)
    assert [path.name for path in tmp_path.iterdir()] == ["mine"]


def test_invalid_pyodide_is_rejected(tmp_path):
    (tmp_path / "pyodide.tgz").write_text("no archive")
    (tmp_path / "package").mkdir()
    for number, (source, told) in enumerate(
        {"pyodide.tgz": "cannot be unpacked", "package": "it has no"}.items()
    ):
        with pytest.raises(SiteNotBuilt, match=told):
            unpack_runtime(tmp_path / str(number), tmp_path / source, "1.0")


def test_bytecode_loads_without_source_check(tmp_path, monkeypatch):
    """As Pyodide does it: wheels are unpacked, the standard library is not."""
    monkeypatch.setattr(sys, "pycache_prefix", str(tmp_path / "elsewhere"))
    packages, library = bytecode._PACKAGES, bytecode._STANDARD_LIBRARY
    for name, module in {"a-1-py3-none-any.whl": "unpacked", "python_stdlib.zip": "packed"}.items():
        with zipfile.ZipFile(tmp_path / name, "w") as archive:
            archive.writestr(f"{module}.py", "says = 'compiled'")
            archive.writestr("unused.py", "is this Python?")
    bytecode.add_bytecode(tmp_path, {f"{packages}/unpacked.py", f"{library}/packed.py"})
    (tmp_path / "site").mkdir()
    for name, module in {"a-1-py3-none-any.whl": "unpacked", "python_stdlib.zip": "packed"}.items():
        with zipfile.ZipFile(tmp_path / name) as archive:
            files = {file: archive.read(file) for file in archive.namelist()}
        assert len(files) == 3
        files[f"{module}.py"] = b"says = 'a source that was compiled again'"
        with zipfile.ZipFile(tmp_path / name, "w") as archive:
            for file, content in files.items():
                archive.writestr(file, content)
    with zipfile.ZipFile(tmp_path / "a-1-py3-none-any.whl") as archive:
        archive.extractall(tmp_path / "site")
    show = "import packed, unpacked; print(packed.says, unpacked.says)"
    environment = {"PYTHONPATH": f"{tmp_path / 'python_stdlib.zip'}{os.pathsep}{tmp_path / 'site'}"}
    done = subprocess.run(
        [sys.executable, "-c", show], env=environment, capture_output=True, text=True, check=True
    )
    assert done.stdout == "compiled compiled\n"


def test_without_node_the_site_has_no_bytecode_and_says_why(tmp_path, monkeypatch):
    # An empty PATH is not enough: Windows also looks beside python.exe.
    monkeypatch.setattr("shutil.which", lambda name: str(tmp_path / name))
    with pytest.raises(SiteNotBuilt, match="node is needed to get bytecode for a faster start"):
        add_bytecode(tmp_path, ["import superlearner"])


def test_each_notebook_starts_with_simulation_notice():
    made = notebook(LESSONS[0], simulated=True)
    assert made["cells"][0]["source"][0].startswith("> **Simulated.**")
    assert made["metadata"]["kernelspec"]["name"] == "python"


@pytest.mark.parametrize(
    "lesson", [one for one in LESSONS if one.name in REAL_ONLY], ids=lambda one: one.name
)
def test_a_lesson_that_cannot_be_simulated_is_published_as_a_notice(lesson):
    (cell,) = site.published_notebook(lesson)["cells"]
    assert cell["cell_type"] == "markdown"
    assert "needs a real cluster" in "".join(cell["source"])


def test_an_svg_is_published_as_ascii_and_other_files_as_they_are(tmp_path):
    for name in ("pins.svg", "pins.txt"):
        (tmp_path / name).write_text("<svg>● é</svg>", "utf-8")
    assert site.published_file(tmp_path / "pins.svg") == b"<svg>&#9679; &#233;</svg>"
    assert site.published_file(tmp_path / "pins.txt").decode() == "<svg>● é</svg>"


def own_lesson(folder: Path) -> Lesson:
    """Write a lesson with an image and a module, which ends with the course map."""
    create_lesson("Retries", folder)
    (lesson,) = find_lessons(folder / "lessons")
    (lesson.folder / "bank.py").write_text("LIMIT = 3")
    (lesson.folder / "img").mkdir()
    (lesson.folder / "img/states.svg").write_text(
        '<svg xmlns="http://www.w3.org/2000/svg" width="7" height="7"/>'
    )
    text = lesson.text().replace("# Retries", "# Retries\n\n![states](img/states.svg)")
    cell = "from bank import LIMIT\n\nprint('The limit is', LIMIT)\nsl.progress()"
    (lesson.folder / "lesson.md").write_text(f"{text}\n```{{code-cell}} ipython3\n{cell}\n```\n", "utf-8")
    return lesson


@pytest.mark.slow
def test_the_course_links_to_and_imports_only_what_the_site_has():
    notebooks = {f"{lesson.name}.ipynb" for lesson in LESSONS}
    notebooks |= {name for lesson in LESSONS for name in notebook_files(lesson)}
    installed = {"superlearner", "IPython", *WANTED}  # the module of the package ipython
    assert [one for lesson in LESSONS for one in broken_references(lesson, notebooks, installed)] == []


def test_a_dead_link_and_a_missing_module_are_reported_with_their_lines(tmp_path):
    lesson = own_lesson(tmp_path)
    assert list(broken_references(lesson, {"bank.py", "img/states.svg"}, {"superlearner"})) == []
    lines = dict(enumerate(lesson.text().splitlines(), 1))
    link, module = broken_references(lesson, (), {"superlearner"})
    assert lines[int(link.split(":")[1])] == "![states](img/states.svg)"
    assert lines[int(module.split(":")[1])] == "from bank import LIMIT"


@pytest.mark.slow
def test_different_files_with_the_same_name_are_refused(tmp_path):
    pytest.importorskip("jupyterlite_pyodide_kernel")
    first = own_lesson(tmp_path)
    second = Lesson(shutil.copytree(first.folder, first.folder.with_name("99_more")))
    (second.folder / "bank.py").write_text("LIMIT = 4")
    with pytest.raises(SiteNotBuilt, match=r"both would be bank\.py"):
        site.build_site(tmp_path / "site", [first, second])
    assert not (tmp_path / "site").exists()


#: Tries each likely mistake of the first lessons, as the learner's cell, and says which gets a wrong verdict.
TRY_MISTAKES = """
from superlearner.teaching.definition.lesson import find_lessons, lessons_folder
from superlearner.teaching.authoring.selftest import complaints
from superlearner.testing import VirtualCluster

lessons = find_lessons(lessons_folder())[:7]
with VirtualCluster() as simulated:  # the notebook's own cluster follows the wall clock, so load could change a hint
    print(len(lessons), "lessons, wrong verdicts:", [said for one in lessons for said in complaints(one, simulated)])
"""
#: A search that finds a counterexample.
EXPLORE = """
from superlearner.testing import explore


class Tally:
    def add(self, amount):
        return amount


def scenario(cluster):
    tally = cluster.actor(Tally, name="tally", durable=False)
    with cluster.chaos.explored():
        tally.add(2).result()


display(explore(scenario, runs=5, faults=["lose_reply"]))
"""
#: A handler that never ends.
NEVER_ENDS = """
from superlearner.otp import GenServer, child, supervisor
from superlearner.testing.virtual import runaway_handlers

runaway_handlers.LIMIT = 1


class Endless(GenServer):
    def handle_call(self, request, sender, state):
        while True:
            pass


app = supervisor([child(Endless, id="endless", name="endless")])
try:
    sl.connect().create_sandbox("endless", app).call("endless", "anything")
except sl.SuperlearnerError as error:
    print("The handler ended:", "it has a loop that does not end" in str(error))
"""
#: Cells that only the button "Interrupt the kernel" ends: one sleeps, one computes.
ENDLESS = """
import time
from superlearner.teaching.ui.reset_button import ResetButton

display(ResetButton(q.lesson))
for number, wait in enumerate((time.sleep, abs), 1):
    try:
        print("Endless:", number)
        while True:
            wait(0.1)
    except KeyboardInterrupt:
        print("Interrupted:", number)
"""
#: Milliseconds for the browser to load Python and run a lesson. Lesson 22 takes four minutes on an idle machine.
PATIENCE = 900_000
#: The notebook's text matches. JupyterLab renders cells while others run, so the last one shown may not be the last.
SAYS = "text => RegExp(text).test(document.querySelector('.jp-Notebook').textContent)"
#: BokehJS has drawn the points of a sweep.
HAS_POINTS = """[...document.querySelectorAll('.sl-plot')].some(
    plot => plot.bokeh?.model.document.get_model_by_name('points').data.x.length)"""
#: What the last cell of a lesson says, and that of `SIXTH`.
ALL_DONE, ALL_TRIED = r"\d+ of \d+ done", r"The handler ended: (True|False)"


def in_a_browser(test):
    # Playwright closes its event loop after its own threads have ended.
    quiet = pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
    return pytest.mark.slow(pytest.mark.browser(pytest.mark.timeout(1800)(quiet(test))))


def code_cell(id: str, source: str) -> dict[str, Any]:
    return {
        "cell_type": "code",
        "metadata": {},
        "execution_count": None,
        "outputs": [],
        "id": id,
        "source": source,
    }


def publish(folder: Path, lesson: Lesson, *cells: dict[str, Any]) -> None:
    """Replace a lesson's notebook on the site with the solved one, and append cells."""
    solved = site.published_notebook(lesson, solution=True)
    if "real=True" in lesson.text():  # its proofs assert times that only a real cluster measures
        solved["cells"] = [cell for cell in solved["cells"] if PROOF not in cell["metadata"].get("tags", ())]
    solved["cells"] += cells
    (folder / "files" / f"{lesson.name}.ipynb").write_text(json.dumps(solved), "utf-8")


def open_lesson(page: Any, served: str, lesson: Lesson) -> None:
    page.set_default_timeout(PATIENCE)
    page.goto(served)
    page.get_by_role("link", name=f"Notebook: {lesson.title}").click()
    page.wait_for_selector(".jp-NotebookPanel .jp-CodeCell")
    page.locator(".jp-NotebookPanel .jp-Cell").first.focus()  # until then, the Run menu may be disabled


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    return own_lesson(tmp_path_factory.mktemp("teacher"))


@pytest.fixture(scope="module")
def built(tmp_path_factory, own):
    """The site with the course, a teacher's lesson and a manual. Its notebooks are solved."""
    pytest.importorskip("jupyterlite_pyodide_kernel")
    if chromium() is None or shutil.which("npm") is None:
        pytest.skip("needs Chromium and npm")

    def build(folder):
        manual = tmp_path_factory.mktemp("manual")
        (manual / "index.html").write_text("<title>The manual</title>")
        assert site.build_site(folder, [*LESSONS, own], manual=manual) == ""

    folder = copy_of_site(tmp_path_factory, "extended", build)
    for lesson in (*LESSONS, own):
        publish(folder, lesson)
    publish(
        folder,
        SIXTH,
        code_cell("mistakes", TRY_MISTAKES + EXPLORE + NEVER_ENDS),
        code_cell("endless", ENDLESS),
    )
    return folder


@pytest.fixture(scope="module")
def served(built):
    with static_server(built.parent) as server:
        yield f"http://127.0.0.1:{server.server_port}/{built.name}/"  # a site may lie below a path


@pytest.fixture(scope="module")
def small_site(tmp_path_factory, own):
    """A site with only a teacher's lesson."""
    pytest.importorskip("jupyterlite_pyodide_kernel")
    if chromium() is None or shutil.which("npm") is None:
        pytest.skip("needs Chromium and npm")

    def build(folder):
        stages = []
        assert site.build_site(folder, [own], record=False, progress=stages.append) == ""
        assert "Writing the readable pages" in stages

    return copy_of_site(tmp_path_factory, "small", build)


@in_a_browser
def test_a_check_passes_in_pyodide(small_site, own):
    publish(small_site, own)
    with static_server(small_site) as server, browser_page() as page:
        open_lesson(page, f"http://127.0.0.1:{server.server_port}/", own)
        start_all(page)
        page.wait_for_function(SAYS, arg="The limit is 3|Traceback", timeout=scaled(180_000))
        said = page.locator(".jp-Notebook").text_content()
        panel = page.get_by_role("region", name="Course", exact=True)
        panel.get_by_text("1 of 1 lesson done").wait_for(timeout=scaled(30_000))
    assert own.questions()["hall"].praise in said
    assert "2 of 2 done" in said


@in_a_browser
@pytest.mark.full
def test_the_tour_plays_in_pyodide(served):
    with browser_page(1366, 650) as page:
        page.set_default_timeout(scaled(180_000))
        page.goto(served)
        page.get_by_role("link", name="Break the hall yourself").click()
        page.locator(".jp-CodeCell .cm-line").first.click()
        page.keyboard.press("Shift+Enter")
        tour = page.locator(".sl-tour")
        tour.get_by_role("button", name="Cut off its node").click()
        tour.get_by_role("figure", name="22 tickets for 12 seats").wait_for()
        tour.get_by_text("Results, simulated cluster").wait_for()
        tour.get_by_role("link", name="Lesson 1").click()
        page.get_by_role("heading", name="A process that dies").first.wait_for()


@in_a_browser
@pytest.mark.full
def test_the_dashboard_creates_calls_and_inspects_in_pyodide(small_site, own):
    board = site.published_notebook(own)
    board["cells"] = [code_cell("board", "import superlearner as sl\n\nsl.dashboard(sl.connect())")]
    (small_site / "files" / f"{own.name}.ipynb").write_text(json.dumps(board), "utf-8")
    with static_server(small_site) as server, browser_page(1366, 650) as page:
        open_lesson(page, f"http://127.0.0.1:{server.server_port}/", own)
        start_all(page)
        page.get_by_role("button", name="Create…").click()
        page.set_default_timeout(scaled(60_000))
        panel = page.get_by_role("region", name="Details")
        panel.get_by_label("Durable").check()
        panel.locator("select[name=node]").select_option("alpha")
        panel.get_by_role("button", name="Create", exact=True, disabled=False).click()

        def send(arguments: str, reply: str) -> None:
            panel.get_by_label("Arguments").fill(arguments)
            panel.get_by_role("button", name="Call", exact=True).click()
            panel.locator(".reply", has_text=reply).wait_for()

        send("41", "→ 41")
        panel.locator(".state-tree", has_text="41").wait_for()
        send("'one'", "TypeError")
        panel.locator(".exception", has_text="in increment").wait_for()
        for tab, text in {"Checkpoints": "Restore", "Story": "It was created on alpha"}.items():
            panel.get_by_role("tab", name=tab).click()
            panel.get_by_text(text).first.wait_for()

        page.locator("[data-thing='@alpha']").press("Enter")
        page.click("[data-action=kill_node]")
        page.click(".sl-stage .sure")
        page.locator("[data-thing=counter][data-status=running]", has_text="epoch 2").press("Enter")
        send("", "→ 42")
        page.locator(".sl-plot[data-ready]").first.wait_for()


BANK = """
import superlearner as sl

cluster = sl.connect()


class Bank:
    total = 0

    def deposit(self, amount):
        self.total += amount

    def balance(self):
        return self.total
"""
RECORDED = """with cluster.record():
    bank = cluster.actor(Bank, name="bank", durable=True, if_exists="replace")
    bank.deposit(5).result()
    cluster.chaos.kill_sandbox("bank")
    print("Balance:", bank.balance().result())"""
FINISHED_REPLAY = ".sl-replay:not([data-mode=live], [data-mode=follow])"


@in_a_browser
@pytest.mark.full
def test_a_recorded_cell_is_shown_live_and_as_a_replay_in_pyodide(small_site, own):
    endless = (
        "with cluster.record():\n    bank.deposit(7).result()\n    while True:\n        cluster.sleep(1)"
    )
    # The cluster follows the wall clock, so on a slow machine a periodic checkpoint could save the deposit.
    forgetful = RECORDED.replace("durable=True", "checkpoint=sl.Checkpoint(every=None)")
    sources = [BANK, RECORDED, forgetful, endless]
    mine = site.published_notebook(own)
    mine["cells"] = [code_cell(f"cell-{number}", source) for number, source in enumerate(sources)]
    (small_site / "files" / f"{own.name}.ipynb").write_text(json.dumps(mine), "utf-8")
    with static_server(small_site) as server, browser_page(1366, 650) as page:
        open_lesson(page, f"http://127.0.0.1:{server.server_port}/", own)
        page.set_default_timeout(scaled(180_000))

        def run(number: int) -> Any:
            cell = page.locator(".jp-CodeCell").nth(number)
            cell.locator(".cm-line").last.click()
            page.keyboard.press("Shift+Enter")
            return cell

        run(0).get_by_text("[1]:").wait_for()
        for count, (number, balance) in enumerate([(1, 5), (1, 5), (2, 0)], 2):
            cell = run(number)
            cell.get_by_text(f"[{count}]:").wait_for()
            cell.get_by_text(f"Balance: {balance}").wait_for()
            cell.locator(FINISHED_REPLAY, has_text="deposit(5)").wait_for()
        cell = run(3)
        cell.locator(".sl-replay[data-mode=live]", has_text="deposit(7)").wait_for()
        page.get_by_role("button", name="Interrupt the kernel").click()
        cell.get_by_text("KeyboardInterrupt").first.wait_for()
        cell.locator(FINISHED_REPLAY, has_text="deposit(7)").wait_for()


LOAD_RAFT = """
from superlearner.teaching import Progress

for stage in ("append", "commit", "restart", "backtrack"):
    Progress().checked("21_replicate_a_log", stage, "passed")
Raft = q.load("21_replicate_a_log.ipynb", Raft)
"""


@in_a_browser
@pytest.mark.full
def test_lesson_22_loads_the_saved_raft_in_pyodide(built, served):
    store = Lesson(ROOT / "lessons" / "22_a_store_that_survives")
    opening = site.published_notebook(store, solution=True)
    cells = takewhile(lambda cell: "q.load(" not in "".join(cell["source"]), opening["cells"])
    opening["cells"] = [*cells, code_cell("load", LOAD_RAFT)]
    (built / "files" / f"{store.name}.ipynb").write_text(json.dumps(opening), "utf-8")
    with browser_page() as page:
        open_lesson(page, served, store)
        start_all(page)
        page.wait_for_function(SAYS, arg="The next cells use|Traceback")
        said = page.locator(".jp-Notebook").text_content()
    assert "The next cells use your Raft" in said, said


@in_a_browser
def test_a_small_site_has_its_pages_and_git_keeps_every_file(small_site, own):
    built = small_site
    assert (built / "read" / f"{own.name}.html").is_file()
    assert (built / "repl" / "index.html").is_file()
    (built.parent / ".gitignore").write_text(
        (ROOT / ".gitignore").read_text("utf-8") + "build/\nlib/\n*.bin\n", "utf-8"
    )
    subprocess.run(["git", "init", "-q"], cwd=built.parent, check=True)
    ignored = ["git", "ls-files", "--others", "--ignored", "--exclude-standard"]
    assert (built / "build").is_dir()
    assert subprocess.check_output(ignored, cwd=built.parent) == b""


@pytest.mark.full
@in_a_browser
def test_own_lesson_has_its_files_and_portable_progress(served, own, tmp_path):
    with browser_page() as page:
        open_lesson(page, served, own)
        page.wait_for_function("document.querySelector('img[alt=states]')?.naturalWidth === 7")
        start_all(page)
        page.wait_for_function(SAYS, arg="The limit is 3")
        with page.expect_download() as download:
            page.get_by_role("button", name="Download progress").click()
        exported = Path(download.value.path()).read_text("utf-8")
        # What the learner has done elsewhere: the first step of lesson 1.
        done = next(row for row in exported.splitlines() if own.name in row and "passed" in row)
        question = to_try(LESSONS[1])[0]
        elsewhere = done.replace(own.name, LESSONS[1].name).replace(to_try(own)[0], question)
        (tmp_path / "progress.csv").write_text(f"{exported.splitlines()[0]}\n{elsewhere}\n", "utf-8")
        with page.expect_file_chooser() as chooser:
            page.get_by_role("button", name="Import progress").click()
        chooser.value.set_files(tmp_path / "progress.csv")
        page.get_by_text("Imported progress.csv: 1 done.").wait_for()
        assert page.get_by_text(re.compile("cannot (be )?save")).count() == 0
        page.goto(served)
        page.locator(f"[data-lesson='{own.name}']", has_text="✓ 2 of 2").wait_for()
        page.locator(f"[data-lesson='{LESSONS[1].name}']", has_text="1 of").wait_for()
        assert not page.get_by_role("alert").is_visible()
        page.get_by_role("link", name="manual").click()
        assert page.title() == "The manual"


@in_a_browser
@pytest.mark.full
def test_site_warns_of_unsaved_progress_without_a_service_worker(served, own):
    with browser_page() as first:
        page = first.context.browser.new_context(service_workers="block").new_page()
        page.goto(served)
        page.get_by_text("Your progress cannot be saved").wait_for()
        open_lesson(page, served, own)
        page.get_by_text("Your progress cannot be saved").wait_for()
        start_all(page)
        ending = page.locator(".sl-ending").inner_text()  # without what is folded
        assert "2 of 2 done" in ending
        assert "This browser cannot save your progress" in ending


@in_a_browser
@pytest.mark.full
def test_correction_replaces_only_untouched_copies(built, served, tmp_path):
    lesson = Lesson(shutil.copytree(LESSONS[2].folder, tmp_path / LESSONS[2].name))
    original, name = lesson.text(), f"{lesson.name}.ipynb"

    def save_and_correct(correction: str) -> None:
        page.get_by_role("button", name="Save and create checkpoint").click()
        page.get_by_text("Saving completed").wait_for(state="attached")
        corrected = original.replace(f"# {lesson.title}", f"# {lesson.title}\n\n{correction}", 1)
        (lesson.folder / "lesson.md").write_text(corrected, "utf-8")
        publish(built, lesson)
        open_lesson(page, served, lesson)

    with browser_page() as page:
        open_lesson(page, served, lesson)
        save_and_correct("First correction: é ✓")
        page.get_by_text(f"{name} was updated").wait_for()
        page.wait_for_function(SAYS, arg="First correction")
        save_and_correct("Second correction")
        page.wait_for_function(SAYS, arg="Second correction")
        page.locator(".jp-CodeCell .cm-content").first.click()
        page.keyboard.type("# my own work")
        save_and_correct("Third correction")
        page.locator(".Toastify").get_by_role("button", name="Open the new version").click()
        page.get_by_role("tab", name=f"{lesson.name}_updated.ipynb").wait_for()
        page.locator(".jp-Notebook p", has_text="Third correction").wait_for()
        mine = page.locator(".jp-Notebook", has_text="# my own work").text_content()
        assert "Second correction" in mine


@in_a_browser
@pytest.mark.full
@pytest.mark.parametrize(
    "lesson", [one for one in LESSONS[7:] if one.name not in REAL_ONLY], ids=lambda lesson: lesson.name
)
def test_a_solved_lesson_passes_everything_that_can_be_simulated(built, served, lesson):
    publish(built, lesson, code_cell("end", "print('The', 'last cell')"))
    questions = lesson.questions()
    real = [id for id in to_try(lesson) if getattr(questions[id], "needs_real", "")]
    with browser_page() as page:
        open_lesson(page, served, lesson)
        start_all(page)
        page.wait_for_function(SAYS, arg="The last cell|Traceback")
        said = page.locator(".jp-Notebook").text_content()
    assert "The last cell" in said, said
    assert "Repaired:" not in said
    assert ("This experiment needs real processes" in said) == bool(real)
    done = re.findall(r"(\d+) of \d+ done", said)
    assert not questions or int(done[-1]) == len(to_try(lesson)) - len(challenges(lesson)) - len(real), said
    assert said.count("optional challenge, solved") == len(challenges(lesson)), said


@in_a_browser
@pytest.mark.full
def test_the_landing_page_leads_to_a_puzzle_and_shows_it_as_solved(served):
    (lesson,) = (one for one in LESSONS if one.name == "break_it")
    with browser_page(1366, 768) as page:
        page.set_default_timeout(PATIENCE)
        page.goto(served)
        page.get_by_role("link", name="Play a puzzle").click()
        page.wait_for_selector(".player.ready")
        puzzle = page.frame_locator(".player iframe")
        assert not puzzle.locator(".jp-CodeConsole-input").is_visible()
        for step, name in enumerate(lesson.questions()["retry"].solution):
            puzzle.locator(".sl-debugger:not([aria-busy])", has_text=f"Step {step} of {step}").wait_for()
            puzzle.get_by_role("button", name=name).click()
        puzzle.get_by_role("link", name="Twilio's report").wait_for()
        puzzle.get_by_text("Solved in 3 steps.").wait_for()
        page.get_by_role("link", name="The course").click()
        page.locator("[data-lesson=break_it]", has_text="1 of 10").wait_for()


@in_a_browser
@pytest.mark.full
def test_no_page_of_the_course_has_a_worked_solution_or_a_dead_link(built):
    for lesson in LESSONS:
        page = (built / "read" / f"{lesson.name}.html").read_text("utf-8")
        assert not reveals(page, solution_lines(lesson)), lesson.name
    for path in (built / "index.html", *(built / "read").glob("*.html")):
        for link in re.findall(
            r'<(?:a|img|link|script)\b[^>]*\b(?:href|src)="([^"#?]+)', path.read_text("utf-8")
        ):
            assert urlsplit(link).scheme or (path.parent / unquote(link)).exists(), (path.name, link)


@in_a_browser
@pytest.mark.full
def test_every_page_fits_a_phone_and_a_megabyte(built):
    pages = ["index.html", *(f"read/{lesson.name}.html" for lesson in LESSONS)]
    with static_server(built) as server, browser_page(390, 800) as page:
        for path in pages:
            server.loaded.clear()
            page.goto(f"http://127.0.0.1:{server.server_port}/{path}", wait_until="networkidle")
            assert sum(file.stat().st_size for file in server.loaded) < 1_000_000, path
            assert page.evaluate("document.documentElement.scrollWidth") <= 390, path


@pytest.mark.full
@in_a_browser
def test_the_lessons_run_in_a_browser_that_reaches_no_other_host(served):
    elsewhere = []

    def only_here(route: Any) -> None:
        if urlsplit(route.request.url).netloc in ("", urlsplit(served).netloc):
            route.continue_()
        else:
            elsewhere.append(route.request.url)
            route.abort()

    with browser_page() as page:
        page.context.route("**/*", only_here)
        page.goto(served)
        assert page.locator("li[data-lesson]").count() == len(LESSONS) + 1
        for lesson in (LESSONS[1], SIXTH):
            open_lesson(page, served, lesson)
            start_all(page)  # Python is not there yet
            last = ALL_TRIED if lesson is SIXTH else ALL_DONE
            page.wait_for_function(SAYS, arg=last, timeout=PATIENCE)
            said = page.locator(".jp-Notebook").text_content()
            done = re.search(r"(\d+) of \d+ done", said)
            assert done, said
            assert int(done[1]) == len(to_try(lesson)) - len(challenges(lesson)), said
            page.locator(".sl-chart").first.scroll_into_view_if_needed()
            page.wait_for_function(HAS_POINTS, timeout=PATIENCE)
        assert re.findall(r"7 lessons, wrong verdicts: (\[.*?\])", said, re.DOTALL) == ["[]"], said[-3000:]
        assert "The handler ended: True" in said
        assert "Counterexample found after 3 runs" in said
        assert "concurrent/futures" not in said, "the traceback has only the scenario's frames"
        for number in (1, 2):
            page.wait_for_function(SAYS, arg=f"Endless: {number}", timeout=PATIENCE)
            page.get_by_role("button", name="Interrupt the kernel").click()
            page.wait_for_function(SAYS, arg=f"Interrupted: {number}", timeout=PATIENCE)
        page.get_by_role("button", name="Get a fresh copy of this lesson").last.click()
        page.get_by_role("link", name=f"{SIXTH.name}_2.ipynb").click(timeout=PATIENCE)
        page.get_by_role("tab", name=f"{SIXTH.name}_2.ipynb").wait_for(timeout=PATIENCE)
    assert elsewhere == []
