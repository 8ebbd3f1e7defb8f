"""The site without a server: it is built from packages, and its lessons run in a browser that reaches no other host."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
from lesson_kit import to_try

from superlearner.teaching.authoring.build import notebook
from superlearner.teaching.lesson import find_lessons
from superlearner.teaching.site import build as site
from superlearner.teaching.site import bytecode
from superlearner.teaching.site.packages import SiteNotBuilt, add_bytecode, unpack_runtime

sys.path.insert(0, str(Path(__file__).parents[1] / "views"))

from lab import browser_page, chromium, start_all
from static import served as static_server

LESSONS = site.first_lessons(find_lessons(Path(__file__).parents[2] / "lessons"))


def test_a_folder_with_something_in_it_is_left_alone(tmp_path):
    (tmp_path / "mine").write_text("mine")
    with pytest.raises(SiteNotBuilt, match="nothing was written"):
        site.build_site(tmp_path, LESSONS)
    assert [path.name for path in tmp_path.iterdir()] == ["mine"]


def test_what_is_not_pyodide_is_refused(tmp_path):
    (tmp_path / "pyodide.tgz").write_text("no archive")
    (tmp_path / "package").mkdir()
    for number, (source, told) in enumerate(
        {"pyodide.tgz": "cannot be unpacked", "package": "it has no"}.items()
    ):
        with pytest.raises(SiteNotBuilt, match=told):
            unpack_runtime(tmp_path / str(number), tmp_path / source, "1.0")


def test_bytecode_is_loaded_without_a_look_at_its_source(tmp_path, monkeypatch):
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
    environment = {"PYTHONPATH": f"{tmp_path / 'python_stdlib.zip'}:{tmp_path / 'site'}"}
    done = subprocess.run(
        [sys.executable, "-c", show], env=environment, capture_output=True, text=True, check=True
    )
    assert done.stdout == "compiled compiled\n"


def test_without_node_the_site_has_no_bytecode_and_says_why(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", "")
    with pytest.raises(SiteNotBuilt, match="node is needed to get bytecode for a faster start"):
        add_bytecode(tmp_path, ["import superlearner"])


def test_each_notebook_says_first_that_it_is_simulated():
    made = notebook(LESSONS[0], simulated=True)
    assert made["cells"][0]["source"][0].startswith("> **Simulated.**")
    assert made["metadata"]["kernelspec"]["name"] == "python"


#: Tries each likely mistake of all lessons, as the learner's cell, and says which gets a wrong verdict.
TRY_MISTAKES = """
from superlearner.teaching.lesson import find_lessons, lessons_folder
from superlearner.teaching.authoring.selftest import complaints

lessons = find_lessons(lessons_folder())
print(len(lessons), "lessons, wrong verdicts:", [said for one in lessons for said in complaints(one, sl.connect())])
"""
#: A handler that never ends.
NEVER_ENDS = """
from superlearner.otp import GenServer, child, supervisor
from superlearner.testing.virtual import endless

endless.LIMIT = 1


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
from superlearner.teaching.ui.reset_button import reset_button

display(reset_button(q.lesson))
for number, wait in enumerate((time.sleep, abs), 1):
    try:
        print("Endless:", number)
        while True:
            wait(0.1)
    except KeyboardInterrupt:
        print("Interrupted:", number)
"""
#: Milliseconds for the browser to load Python and run a lesson: half a minute on a good machine that does nothing else.
PATIENCE = 400_000
#: The notebook has a text. JupyterLab draws cells while others run already, so the last one drawn may not be the last.
SAYS = "text => RegExp(text).test(document.querySelector('.jp-Notebook').textContent)"
#: BokehJS has drawn the points of a sweep.
HAS_POINTS = """[...document.querySelectorAll('.sl-plot')].some(
    plot => plot.bokeh?.model.document.get_model_by_name('points').data.x.length)"""
#: What the last cell of a lesson says, and that of the last lesson here.
ALL_DONE, ALL_TRIED = r"\d+ of \d+ done", r"The handler ended: (True|False)"


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    """The site, with the solved lessons beside those of the learner, on a static server."""
    pytest.importorskip("jupyterlite_pyodide_kernel")
    if chromium() is None or shutil.which("npm") is None:
        pytest.skip("needs Chromium and npm")
    folder = tmp_path_factory.mktemp("site") / "site"
    site.build_site(folder, LESSONS)
    for lesson in LESSONS:
        solved = notebook(lesson, solution=True, simulated=True)
        if lesson is LESSONS[-1]:
            cell = {"cell_type": "code", "metadata": {}, "execution_count": None, "outputs": []}
            more = {"mistakes": TRY_MISTAKES + NEVER_ENDS, "endless": ENDLESS}
            solved["cells"] += [{**cell, "id": id, "source": source} for id, source in more.items()]
        (folder / "files" / f"{lesson.name}.ipynb").write_text(json.dumps(solved), "utf-8")
    with static_server(folder.parent) as server:
        yield f"http://127.0.0.1:{server.server_port}/{folder.name}/"  # a site may lie below a path


@pytest.mark.slow
@pytest.mark.browser
@pytest.mark.timeout(1800)
# Playwright closes its event loop after its own threads have ended.
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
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
        assert page.locator("li a").count() == len(LESSONS)
        # The others are the same to a browser; `test_lessons_in_a_browser` has their solved notebooks.
        for lesson in (LESSONS[1], LESSONS[-1]):
            page.goto(served)
            page.get_by_role("link", name=lesson.title).click()
            page.wait_for_selector(".jp-NotebookPanel .jp-CodeCell", timeout=PATIENCE)
            start_all(page)  # Python is not there yet
            last = ALL_TRIED if lesson is LESSONS[-1] else ALL_DONE
            page.wait_for_function(SAYS, arg=last, timeout=PATIENCE)
            said = page.locator(".jp-Notebook").text_content()
            done = re.search(r"(\d+) of \d+ done", said)
            assert done, said
            assert int(done[1]) == len(to_try(lesson)), said
            page.locator(".sl-chart").first.scroll_into_view_if_needed()
            page.wait_for_function(HAS_POINTS, timeout=PATIENCE)
        assert f"{len(LESSONS)} lessons, wrong verdicts: []" in said
        assert "The handler ended: True" in said
        for number in (1, 2):
            page.wait_for_function(SAYS, arg=f"Endless: {number}", timeout=PATIENCE)
            page.get_by_role("button", name="Interrupt the kernel").click()
            page.wait_for_function(SAYS, arg=f"Interrupted: {number}", timeout=PATIENCE)
        page.get_by_role("button", name="Get a fresh copy of this lesson").last.click()
        page.get_by_role("link", name=f"{LESSONS[-1].name}_2.ipynb").click(timeout=PATIENCE)
        page.get_by_role("tab", name=f"{LESSONS[-1].name}_2.ipynb").wait_for(timeout=PATIENCE)
    assert elsewhere == []
