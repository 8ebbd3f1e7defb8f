"""What a learner sees of a verdict: in a laptop's window after Shift + Enter, and in VS Code's dark theme."""

import pytest

from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.learner.progress import Progress
from superlearner.teaching.questions import Questions
from superlearner.teaching.ui.feedback import show_note
from superlearner.testing import VirtualCluster
from tests.support.pace import scaled
from tests.support.teaching.course_lab import wait_until_in_view
from tests.support.teaching.judge_solution import standalone
from tests.support.views import lab

pytestmark = lab.marks()

SET_UP = """
from superlearner.testing import VirtualCluster
cluster = VirtualCluster()
q = sl.lesson("02_someone_is_watching", cluster)
q.predict("linked", "three");"""
EXPERIMENT = """\
with q.experiment("linked"):
    box = q.start(shop(RopedHall))
    box.call("ann", ("hold", "A7"))
    box.call("bob", ("hold", "A8"))
    box.kill("ann")"""
OWN_CELL = """\
class Bank:
    def deposit(self, amount):
        return amount

with cluster.record():
    cluster.actor(Bank, name="bank").deposit(5).result()
    raise KeyError("mine")"""
#: VS Code defines Jupyter's light colours for the whole page, but shows plain HTML on its own background.
VS_CODE = """<style>:root { --jp-content-font-color1: black; --jp-layout-color0: white } code { color: #d7ba7d }</style>
<body style="background:#1f1f1f;color:#ccc">"""
LOWEST_CONTRAST = r"""() => {
    const parts = colour => colour.match(/[\d.]+/g).map(Number);
    const luminance = colour => parts(colour).slice(0, 3).map(v => v / 255)
        .map(v => v <= .04045 ? v / 12.92 : ((v + .055) / 1.055) ** 2.4)
        .reduce((sum, v, i) => sum + v * [.2126, .7152, .0722][i], .05);
    const behind = e => (parts(getComputedStyle(e).backgroundColor)[3] ?? 1) > .5
        ? getComputedStyle(e).backgroundColor : behind(e.parentElement);
    const texts = [...document.body.querySelectorAll(":not(style, script)")]
        .filter(e => e.checkVisibility() && [...e.childNodes].some(n => n.nodeType == 3 && n.data.trim()));
    const ratios = texts.map(e => luminance(getComputedStyle(e).color) / luminance(behind(e)));
    return Math.min(...ratios.map(ratio => Math.max(ratio, 1 / ratio)));
}"""


def forgetful_hall():
    return standalone(find_lesson("02", lab.ROOT), "hall").replace('held | {seat: "sold"}', "held")


@pytest.mark.full
def test_the_explanation_is_in_the_window(tmp_path):
    sources = [forgetful_hall() + SET_UP, EXPERIMENT, 'q.check("hall", WatchfulHall)', OWN_CELL, "\n" * 40]
    lab.write_notebook(tmp_path / "lesson.ipynb", *sources)
    with lab.jupyterlab(tmp_path) as url, lab.browser_page(1366, 650) as page:
        page.set_default_timeout(scaled(60_000))
        lab.open_notebook(page, url, "lesson.ipynb")

        def run(number):
            cell = page.locator(".jp-CodeCell").nth(number)
            cell.press("Shift+Enter")
            cell.locator(".jp-InputPrompt", has_text=f"[{number + 1}]:").wait_for()
            return cell

        run(0)
        experiment = run(1)
        experiment.locator(".sl-replay[data-mode=pause]").wait_for()
        verdict = experiment.locator(".sl-verdict", has_text="as predicted")
        stage = experiment.locator(".sl-replay .nodes")
        wait_until_in_view(verdict)
        wait_until_in_view(stage)
        assert verdict.bounding_box()["y"] < stage.bounding_box()["y"]
        assert experiment.locator("details:not([open])", has_text="What was recorded").count() == 1

        check = run(2)
        wait_until_in_view(check.get_by_role("button", name="Hint"))
        wait_until_in_view(check.locator(".sl-verdict", has_text="Expected"))
        assert not check.locator(".sl-replay").is_visible()
        check.get_by_role("button", name="Show: Replay").press("Enter")
        wait_until_in_view(check.locator(".sl-replay .violated"))

        own = run(3)
        own.locator(".sentence", has_text="Your cell calls bank with deposit(5) and gets 5.").wait_for()
        own.locator(".jp-OutputArea", has_text="KeyError: 'mine'").wait_for()


MISTAKES = """
import superlearner as sl
from superlearner.otp import GenServer
from superlearner.teaching.content.goodput_chart import simulate
from superlearner.teaching.content.retry_storm import Scenario
from superlearner.teaching.content.supervisor_rig import Exits, Start, Worker
from superlearner.teaching.content.supervisor_timeline import timeline

async def supervise(parent, children):
    return children.misspelt

class Retrier:
    def __init__(self, bank):
        self.bank = bank

    async def pay(self, order):
        return order.misspelt

class Detector(GenServer):
    def init(self, me, peers):
        return peers.misspelt"""
#: Cells that try those out, each with its picture.
TRY_IT = {
    "timeline([Start([Worker(name) for name in 'abc']), Exits('a')], supervise)": ".sl-picture img",
    "simulate(Scenario(), client=Retrier)": ".sl-plot[data-ready]",
    "sl.lesson('15').network('detector', Detector).run()": ".sl-debugger",
}


@pytest.mark.full
def test_a_try_it_cell_has_its_error_and_its_picture_in_the_window(tmp_path):
    spaced = [cell for source in TRY_IT for cell in (source, "pass", "\n" * 40)]
    lab.write_notebook(tmp_path / "lesson.ipynb", MISTAKES, *spaced)
    with lab.jupyterlab(tmp_path) as url, lab.browser_page(1366, 650) as page:
        page.set_default_timeout(scaled(60_000))
        lab.open_notebook(page, url, "lesson.ipynb")
        page.locator(".jp-CodeCell").first.press("Shift+Enter")
        for number, picture in enumerate(TRY_IT.values()):
            cell = page.locator(".jp-CodeCell").nth(1 + 3 * number)
            cell.press("Shift+Enter")
            cell.locator(".jp-InputPrompt", has_text=f"[{number + 2}]:").wait_for()
            wait_until_in_view(cell.locator(picture))
            for text in ("has no attribute 'misspelt'", ".misspelt"):
                wait_until_in_view(cell.get_by_text(text).locator("visible=true").first)


@pytest.mark.full
def test_feedback_is_readable_in_the_dark_theme_of_vs_code(tmp_path):
    cell = tmp_path / "cell.py"
    cell.write_text(forgetful_hall(), "utf-8")
    names = {"__name__": "__main__"}
    exec(compile(forgetful_hall(), str(cell), "exec"), names)
    with VirtualCluster() as cluster:
        q = Questions(find_lesson("02", lab.ROOT), Progress(), cluster)
        shown = [q.check("hall", names["WatchfulHall"]), q.hint(), show_note("Solution", "`q`", code="pass")]
    with lab.browser_page() as page:
        page.set_content(VS_CODE + "".join(one.html for one in shown))
        assert 4.5 <= page.evaluate(LOWEST_CONTRAST) <= 21
