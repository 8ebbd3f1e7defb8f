"""The Course panel in a real JupyterLab."""

import re
import shutil
import time
import urllib.error
import urllib.request

import pytest

from superlearner.teaching import Progress
from superlearner.teaching.authoring.new_lesson import create_lesson
from superlearner.teaching.definition.check import Exercise
from superlearner.teaching.definition.lesson import find_lesson, find_lessons
from superlearner.teaching.definition.notebook import render
from superlearner.teaching.definition.progress_path import PROGRESS_VARIABLE
from superlearner.teaching.learner.progress import Entry, completion, done_outcomes
from tests.support.pace import scaled
from tests.support.teaching.course_lab import wait_until_in_view
from tests.support.views import lab
from tests.support.views.accessibility import violations

pytestmark = lab.marks()

FIRST = "01_a_process_that_dies"
ACTIVE_CELL = "jupyterapp.shell.currentWidget.content.activeCell.model.sharedModel.getSource()"


@pytest.fixture
def page():
    with lab.browser_page(1366, 650) as page:
        page.set_default_timeout(scaled(60_000))
        yield page


@pytest.fixture
def home(tmp_path, monkeypatch):
    """Return a server's root whose folder ``notebooks`` has two lessons, as on Binder."""
    (tmp_path / "notebooks").mkdir()
    for name in ("00_start_here", FIRST, "02_someone_is_watching", "dashboard"):
        shutil.copy(lab.ROOT / "notebooks" / f"{name}.ipynb", tmp_path / "notebooks")
    monkeypatch.setenv("SUPERLEARNER_WORK_DIR", "notebooks")
    monkeypatch.setenv("SUPERLEARNER_SIMULATED", "1")
    monkeypatch.setenv(PROGRESS_VARIABLE, str(tmp_path / ".data/progress.json"))
    return tmp_path


def open_panel(page, url):
    page.goto(f"{url}/lab?token={lab.TOKEN}")
    panel = page.get_by_role("region", name="Course", exact=True)
    panel.get_by_role("navigation").wait_for()
    return panel


@pytest.mark.full
def test_a_learner_resumes_with_the_keyboard_and_sees_their_progress(home, page):
    questions = find_lesson(FIRST).questions()
    for id, question in questions.items():
        if id not in ("program", "node"):
            Progress().checked(FIRST, id, "passed" if isinstance(question, Exercise) else "wrong")
    done, required = completion(questions, Progress().entries(FIRST))
    with lab.jupyterlab(home) as url:
        panel = open_panel(page, url)
        panel.get_by_role("button", name=f"A process that dies, {done} of {required} done, 30 min").wait_for()
        assert page.request.get(f"{url}/api/kernels?token={lab.TOKEN}").json() == []

        page.get_by_role("tab", name="File Browser").click()
        page.keyboard.press("Control+Shift+C")
        page.locator(".lm-CommandPalette-input:focus").fill("course panel")
        page.locator(".lm-CommandPalette-item.lm-mod-active", has_text="Show the Course Panel").wait_for()
        page.keyboard.press("Enter")
        panel.locator("button:focus", has_text=re.compile("Continue.*Kill the sandbox")).wait_for()
        page.keyboard.press("Enter")
        page.locator(".sl-resume-accept:focus").wait_for()
        for theme in ("Dark", "Light"):
            page.evaluate(
                f"jupyterapp.commands.execute('apputils:change-theme', {{theme: 'JupyterLab {theme}'}})"
            )
            page.wait_for_selector(f"[data-jp-theme-name='JupyterLab {theme}']", state="attached")
            page.locator("#jupyterlab-splash").wait_for(state="detached")
            assert violations(page, ".sl-course, .sl-resume") == []
        page.keyboard.press("Enter")
        page.locator(".sl-resume").wait_for(state="detached")
        wait_until_in_view(page.get_by_role("heading", name="Kill the sandbox"))
        assert Progress().entry(FIRST, "counter").tries == 1

        while "q.experiment" not in page.evaluate(ACTIVE_CELL):
            page.keyboard.press("Shift+Enter")
        page.locator(".jp-OutputArea").get_by_text("the supervisor died").first.click()
        page.get_by_text("You predict").wait_for()
        page.locator(".jp-CodeCell", has_text='q.experiment("program")').locator(".cm-content").click()
        page.keyboard.press("Shift+Enter")
        panel.get_by_role("button", name=f"{done + 1} of {required} done").wait_for()
        panel.get_by_role("button", name=re.compile("Continue.*Kill the node")).wait_for()


@pytest.mark.full
@pytest.mark.parametrize("class_folder", ["", "class"])
def test_the_panel_says_so_only_if_a_teacher_sees_the_progress(home, page, monkeypatch, class_folder):
    monkeypatch.setenv("SUPERLEARNER_CLASS_DIR", class_folder)
    with lab.jupyterlab(home) as url:
        notice = open_panel(page, url).get_by_text("Your teacher sees your progress")
        assert notice.is_visible() == bool(class_folder)


@pytest.mark.full
def test_a_teachers_own_panel_does_not_say_that_a_teacher_sees_the_progress(home, page, monkeypatch):
    (home / "class").mkdir()
    monkeypatch.setenv("SUPERLEARNER_CLASS_DIR", str(home / "class"))
    lab.write_notebook(
        home / "room.ipynb", "from superlearner.teaching.ui.classroom import *\nClassroom.watch()"
    )
    with lab.jupyterlab(home) as url:
        notice = open_panel(page, url).get_by_text("Your teacher sees your progress")
        notice.wait_for()
        page.evaluate("jupyterapp.commands.execute('docmanager:open', { path: 'room.ipynb' }).then(() => {})")
        page.locator(".jp-CodeCell", has_text="Classroom").click()
        lab.start_all(page)
        notice.wait_for(state="detached")
        assert not open_panel(page, url).get_by_text("Your teacher sees your progress").is_visible()


@pytest.mark.full
def test_an_idle_panel_sends_no_request(home, page):
    page.clock.install()
    with lab.jupyterlab(home) as url:
        open_panel(page, url)
        requests = []
        page.on("request", lambda request: requests.append(request.url))
        for _ in range(5):
            page.clock.fast_forward("10:00")
        page.evaluate("fetch('/api/status')")  # it is recorded after any request that a timer has sent
        assert [request for request in requests if "superlearner-work" in request] == []


@pytest.mark.full
@pytest.mark.timeout(300)
def test_an_idle_server_is_culled_although_the_panel_asks_it(home, page, monkeypatch):
    (home / "jupyter_server_config.json").write_text('{"ServerApp": {"shutdown_no_activity_timeout": 30}}')
    monkeypatch.setenv("JUPYTER_CONFIG_PATH", str(home))
    with lab.jupyterlab(home) as url:
        open_panel(page, url)
        with (
            page.expect_request("**/superlearner-work/progress*") as progress,
            page.expect_request("**/superlearner-work/course*") as course,
        ):
            page.evaluate("window.dispatchEvent(new Event('focus'))")
        routes = [request.value.url.partition("?")[0] for request in (course, progress)]
        page.goto("about:blank")  # JupyterLab's own polling counts as activity
        deadline = time.monotonic() + 150  # Jupyter looks once a minute
        with pytest.raises((urllib.error.URLError, ConnectionError)) as gone:  # noqa: PT012
            while time.monotonic() < deadline:
                for route in routes:
                    urllib.request.urlopen(f"{route}?token={lab.TOKEN}").close()
                time.sleep(2)
        assert not isinstance(gone.value, urllib.error.HTTPError)


@pytest.mark.full
def test_a_quiz_and_a_teachers_lesson_open_from_the_panel(home, page):
    create_lesson("Retries <b>", home)
    (own,) = find_lessons(home / "lessons")
    (home / "notebooks" / f"{own.name}.ipynb").write_text(render(own), "utf-8")
    with lab.jupyterlab(home) as url:
        panel = open_panel(page, url)
        panel.get_by_role("button", name="Start The tour").wait_for()
        panel.get_by_role("button", name="Quiz before this part").click()
        page.locator(".jp-OutputArea").get_by_text("I do not know.").first.click()
        panel.get_by_role("button", name="Quiz before this part, 1 of 10 done, optional").wait_for()
        panel.get_by_text("More").click()
        panel.get_by_role("button", name="The dashboard").wait_for()
        panel.get_by_role("button", name="Retries <b>").click()
        panel.locator(".sl-course-current", has_text="Retries <b>").wait_for()

        with page.expect_response(lambda reply: '"current":"filebrowser"' in (reply.request.post_data or "")):
            page.get_by_role("tab", name="File Browser").click()
        page.reload()
        page.locator(".sl-course nav").wait_for(state="attached")
        assert page.locator("#filebrowser").is_visible()


@pytest.mark.full
def test_a_lesson_that_shares_its_number_is_resumed_by_its_title(home, page):
    created = create_lesson("Retries", home)
    own = created.rename(created.with_name("02_retries"))
    (home / "notebooks" / f"{own.name}.ipynb").write_text(render(find_lesson(own.name, home)), "utf-8")
    for id, question in find_lesson(FIRST).questions().items():
        Progress().note(FIRST, id, Entry(outcome=done_outcomes(question)[0]))
    second = find_lesson("02_someone_is_watching")
    id, question = next(iter(second.questions().items()))
    Progress().note(second.name, id, Entry(outcome=done_outcomes(question)[0]))
    with lab.jupyterlab(home) as url:
        panel = open_panel(page, url)
        panel.get_by_role("button", name="Continue · Someone is watching").wait_for()


@pytest.mark.full
@pytest.mark.parametrize("work", ["", "other"], ids=["no folder", "no lessons"])
def test_users_of_the_library_keep_the_file_browser(home, page, monkeypatch, work):
    (home / "other").mkdir()
    monkeypatch.setenv("SUPERLEARNER_WORK_DIR", work)
    with lab.jupyterlab(home) as url:
        page.goto(f"{url}/lab?token={lab.TOKEN}")
        page.wait_for_function("window.jupyterapp?.restored.then(() => true)")
        page.locator(".sl-course").wait_for(state="detached")
        page.locator("#filebrowser").wait_for()
