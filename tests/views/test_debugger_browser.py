"""The protocol debugger in JupyterLab, in a reopened notebook, and in a page without Jupyter."""

import pytest

from tests.support.pace import scaled
from tests.support.views import lab

pytestmark = lab.marks()

PROTOCOL = """\
from superlearner.otp import GenServer, cast, self_, send_after
from superlearner.testing import Network

class Till(GenServer):
    def init(self, me, peers):
        send_after(self_(), "pay", 1)
        return {"peers": peers, "paid": []}

    def handle_info(self, _, state):
        cast(state["peers"][0], ("<b>pay</b>", 5))
        return state

    def handle_cast(self, message, state):
        print("<i>paid</i>")
        return state | {"paid": [*state["paid"], message[1]]}

def pays_once(run):
    for name, state in run.states.items():
        if state["paid"]:
            assert run.memo.setdefault(name, state["paid"]) == state["paid"], f"{name} was paid twice"

run = Network(Till, nodes=5, always=[pays_once]).run()
run"""
CORRECTED = """\
class Till(Till):
    def handle_cast(self, message, state):
        return state | {"paid": [message[1]]}

print(len(run.steps), "steps:", run.violation.message)"""
WITH_A_CLIENT = """\
class Client:
    def __init__(self, name, members): ...

Network(Till, clients={"ann": Client}, workload=lambda random, number: ("pay",)).run()"""
PUZZLE = """\
import pathlib, superlearner.teaching as teaching

teaching.lesson("break_it", progress=teaching.Progress(pathlib.Path("progress.json"))).puzzle("retry")"""


@pytest.mark.full
def test_the_learner_plays_the_network_and_the_run_outlives_its_kernel(tmp_path):
    import nbformat
    from playwright.sync_api import expect

    lab.write_notebook(tmp_path / "till.ipynb", PROTOCOL, CORRECTED, "run", WITH_A_CLIENT, PUZZLE)
    with lab.jupyterlab(tmp_path) as url, lab.browser_page(1366, 768) as page:
        page.set_default_timeout(scaled(60_000))
        errors = []
        page.on("pageerror", lambda error: errors.append(error.stack))
        lab.open_notebook(page, url, "till.ipynb")
        cells, debugger = page.locator(".jp-CodeCell"), page.locator(".sl-debugger").first

        def run(number):
            cells.nth(number).locator(".jp-InputPrompt").click()
            page.keyboard.press("Control+Enter")

        def shows(text):
            expect(debugger).to_contain_text(text, timeout=60_000)
            expect(debugger).not_to_have_attribute("aria-busy", "true", timeout=60_000)

        def press(name, text):
            debugger.get_by_role("button", name=name).first.click()
            shows(text)

        run(0)
        shows("Step 0 of 0")
        assert (
            debugger.bounding_box()["height"]
            < page.locator(".jp-WindowedPanel-outer").bounding_box()["height"]
        )
        press("Time out: alpha", "In flight: 1")
        press("Drop:", "The network loses ('<b>pay</b>', 5) from alpha to beta.")
        expect(debugger.locator(".mark.bad")).to_have_count(1)
        page.keyboard.press("u")
        shows("Step 1 of 1")
        press("Duplicate", "In flight: 2")
        page.keyboard.press("d")
        shows("prints <i>paid</i>")
        expect(debugger.locator(".code-line.ran").last).to_contain_text("return state |")
        expect(debugger.locator("td.changed ins")).to_have_text("5")
        press("paid", "paid=[5]")
        press("Deliver:", "✕ beta was paid twice")
        expect(debugger.locator(".mark.repeated")).to_have_count(1)

        page.context.grant_permissions(["clipboard-read", "clipboard-write"])
        page.keyboard.press("c")
        shows("Copied to the clipboard.")
        assert 'run.oldest("alpha", "beta", "<b>pay</b>")' in page.evaluate("navigator.clipboard.readText()")
        page.keyboard.press("Escape")
        expect(debugger.get_by_role("button", name="Copy as Python")).to_be_focused()

        press("step 3", "Step 3 of 4")
        press("Kill: beta", "Branched after step 3.")
        press("Restart: beta", "beta restarts.")
        press("Partition…", "Cut off")
        debugger.get_by_role("button", name="gamma", exact=True).click()
        press("Split", "Partition: gamma | alpha, beta, delta, epsilon")
        press("Heal", "Step 7 of 7")
        for step in (6, 5, 4):
            press("Undo", f"Step {step} of {step}")
        press("Undo", "✕ beta was paid twice")

        run(1)
        cells.nth(1).locator(".jp-OutputArea").get_by_text("4 steps: beta was paid twice").wait_for()
        press("Run again with my new code", "This run no longer fails.")

        run(3)
        expect(cells.nth(3).get_by_role("button", name="Request")).to_have_count(1, timeout=60_000)

        run(4)
        debugger = cells.nth(4).locator(".sl-debugger")
        shows("Par: 3 steps.")
        expect(debugger.locator(".toolbar, .flight").locator(".offers button")).to_have_text(
            ["Time out", "Deliver", "Drop"]
        )
        debugger.get_by_role("button", name="Time out").focus()
        for key, text in (("Enter", "In flight: 2"), ("d", "Step 2 of 2"), ("d", "Solved in 3 steps.")):
            page.keyboard.press(key)
            shows(text)
        expect(debugger.locator(".code-tabs")).to_contain_text("The code on bank")
        cells.nth(4).get_by_role("link", name="Twilio's report").wait_for()

        run(2)
        cells.nth(2).locator(".sl-debugger").wait_for()
        page.evaluate("jupyterapp.shell.currentWidget.context.save()")
        page.evaluate("jupyterapp.shell.currentWidget.sessionContext.shutdown()")
        lab.open_notebook(page, url, "till.ipynb")
        debugger = cells.nth(2).locator(".sl-debugger")
        shows("simulated, read-only")
        press("Previous", "Step 3 of 4")

        (output,) = nbformat.read(tmp_path / "till.ipynb", 4).cells[2].outputs
        page.goto("about:blank")
        page.set_content(output.data["text/html"])
        debugger = page.locator(".sl-debugger")
        press("Text", "paid=[5, 5]")
        for key, step in (("Home", 0), ("ArrowRight", 1), ("End", 4), ("ArrowLeft", 3)):
            page.keyboard.press(key)
            shows(f"Step {step} of 4")
        assert [stack for stack in errors if "Debugger" in stack or "Diagram" in stack] == []


FAILED_CHECK = """\
import pathlib, superlearner.teaching as teaching
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson

source = standalone(find_lesson("15"), "votes").replace("node.voted_for in (None, peer)", "True")
q = teaching.lesson("15", progress=teaching.Progress(pathlib.Path("progress.json")))
q.check("votes", run_source(source, "<cell>")["Voter"])"""


@pytest.mark.full
def test_failed_check_is_in_view_and_survives_a_theme_change(tmp_path):
    from playwright.sync_api import expect

    lab.write_notebook(tmp_path / "check.ipynb", FAILED_CHECK, *["pass"] * 20)
    with lab.jupyterlab(tmp_path) as url, lab.browser_page(1366, 650) as page:
        page.set_default_timeout(scaled(60_000))
        lab.open_notebook(page, url, "check.ipynb")
        page.locator(".jp-InputPrompt").first.click()
        page.keyboard.press("Shift+Enter")
        debugger = page.locator(".sl-debugger")
        debugger.locator(".failure").wait_for()
        expect(debugger).to_be_in_viewport(ratio=0.99)
        debugger.get_by_role("button", name="Show the debugger").click()
        steps = debugger.locator(".step").count()

        page.evaluate("jupyterapp.commands.execute('apputils:change-theme', {theme: 'JupyterLab Dark'})")
        page.locator("body[data-jp-theme-light=false]").wait_for(state="attached")
        page.locator("#jupyterlab-splash").wait_for(state="detached")
        expect(debugger.locator(".step")).to_have_count(steps)
        expect(debugger.locator(".step.current")).to_be_in_viewport()
        debugger.get_by_role("button", name="Hint").click()
        expect(debugger.locator(".failed-check .banner")).to_contain_text("hint", ignore_case=True)
