"""In a lesson, a double click on a fault acts once, a step counts every click, and the page keeps its place."""

import pytest

from superlearner.teaching import Progress
from superlearner.testing import Network
from tests.support.pace import scaled
from tests.support.teaching.class_folder import WRONG, ClassFolder
from tests.support.teaching.live_page import LivePage
from tests.support.views import lab
from tests.support.views.clicks import click_twice, delivered_clicks
from tests.support.views.debugger_page import PANE, mount, press
from tests.support.views.debugger_runs import WRONG_SOLUTIONS, Copier, solution_checked, words

pytestmark = lab.marks()
expect = pytest.importorskip("playwright.sync_api").expect
DebuggerWidget = pytest.importorskip("superlearner.views.debugger.widget").DebuggerWidget

PANELS = {
    "protocol": """\
import superlearner as sl
from superlearner.teaching.protocols.live_panel import LivePanel
from superlearner.teaching.questions.live_runs import LessonProtocol

context = sl.lesson("21_replicate_a_log", sl.Cluster(3))._context
LivePanel(LessonProtocol(context, context.question("backtrack")))""",
    "hall": """\
import superlearner as sl
from superlearner.teaching.content.honest_hall.panel import HonestHall

HonestHall(sl.Cluster(3))""",
    "class": """\
from superlearner.teaching.ui.classroom import Classroom

Classroom.watch()""",
}


@pytest.fixture
def page():
    with lab.browser_page(**PANE) as page:
        page.set_default_timeout(scaled(60_000))
        yield page


@pytest.fixture
def show(page, request):
    def show(widget):
        request.addfinalizer(widget.close)
        return mount(page, widget)

    return show


@pytest.mark.parametrize(
    ("picture", "selector"), [(None, "[aria-label^=Drop]"), (words, "[title^=Drop]")], ids=["list", "picture"]
)
def test_the_debugger_drops_and_kills_once_and_steps_twice(page, show, picture, selector):
    run = Network(Copier, picture=picture).run()
    for word in "ab":
        run.request("alpha", word)
    debugger = show(DebuggerWidget(run))

    def at(step):
        return debugger.locator(".position", has_text=f"Step {step} of {step}")

    click_twice(page, debugger.locator(selector).first, at(3))
    expect(debugger).not_to_have_attribute("aria-busy", "true")
    click_twice(page, debugger.get_by_role("button", name="Kill: beta"), at(4))
    expect(debugger).not_to_have_attribute("aria-busy", "true")
    expect(debugger.get_by_role("button", name="Restart: beta")).to_be_visible()
    click_twice(page, debugger.get_by_role("button", name="Undo"), at(3))
    expect(at(2)).to_be_visible()


@pytest.mark.full
def test_the_debugger_stays_in_view_when_the_learner_takes_over(page, show):
    debugger = show(solution_checked(*WRONG_SOLUTIONS[0]).widget)
    page.add_style_tag(content="body { padding-bottom: 200vh !important; overflow-anchor: none }")
    press(debugger, "Show the debugger")
    press(debugger, "Take over")
    expect(debugger.locator(".sheet")).to_be_in_viewport(ratio=0.95)
    press(debugger, "Back to the verdict")
    expect(debugger.locator(".outcome")).to_be_in_viewport()


@pytest.mark.full
@pytest.mark.timeout(600)
@pytest.mark.parametrize("name", PANELS)
def test_a_panels_faults_act_once_and_its_traffic_counts_every_click(page, tmp_path, monkeypatch, name):
    def clicks(label):
        return delivered_clicks(page, page.get_by_role("button", name=label, exact=True, disabled=False))

    ClassFolder(tmp_path, monkeypatch).learner(WRONG)
    lab.write_notebook(tmp_path / "panel.ipynb", PANELS[name])
    with lab.jupyterlab(tmp_path) as url:
        lab.open_notebook(page, url, "panel.ipynb")
        lab.start_all(page)
        page.locator(".sl-chart").first.wait_for(state="attached")
        if name == "protocol":
            assert clicks("Start") == 1
            assert delivered_clicks(page, LivePage(page).panel.locator(".sl-controls > button").last) == 2
            assert [clicks("Kill beta"), clicks("Restart beta"), clicks("Finish and judge")] == [1, 1, 1]
        elif name == "hall":
            assert [clicks("Open the doors"), clicks("Kill the process")] == [1, 1]
        else:
            assert [clicks("Vote again"), clicks("Reveal the answer")] == [1, 1]


FAILED_CHECK = """\
import superlearner as sl
from superlearner.otp import GenServer, Reply

class Counter(GenServer):
    def handle_call(self, request, sender, state):
        return Reply(7, state)

q = sl.lesson("01")
q.check("counter", Counter)"""


@pytest.mark.full
def test_a_double_click_spends_one_hint(page, tmp_path, monkeypatch):
    monkeypatch.setenv("SUPERLEARNER_PROGRESS", str(tmp_path / "progress.json"))
    monkeypatch.setenv("SUPERLEARNER_SIMULATED", "1")
    lab.write_notebook(tmp_path / "check.ipynb", FAILED_CHECK)
    with lab.jupyterlab(tmp_path) as url:
        lab.open_notebook(page, url, "check.ipynb")
        lab.start_all(page)
        assert delivered_clicks(page, page.get_by_role("button", name="Hint", exact=True)) == 1
        page.locator(".sl-check .sl-note").wait_for()
    assert Progress(tmp_path / "progress.json").entry("01_a_process_that_dies", "counter").hints == 1
