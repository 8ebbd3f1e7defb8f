"""Take the manual's annotated screenshots from real runs: python docs/screenshots.py [NAME ...]

Each picture but `course` numbers some parts of a view. The page that shows it explains those numbers.
"""

import io
import subprocess
import sys
import tempfile
from pathlib import Path

from picture import new_page, notebook, running_lab
from PIL import Image
from playwright.sync_api import Locator, Page

from superlearner.teaching import Exercise, Progress, Recall
from superlearner.teaching.definition.lesson import find_lesson

FOLDER = Path(__file__).with_name("screenshots")
MARGIN = 32
SETUP = """
import superlearner as sl

class Tickets:
    sold = 0

    def sell(self):
        self.sold += 1
        return f"seat {self.sold}"

cluster = sl.connect()
"""
REPLAY = """
with cluster.record():
    tickets = cluster.actor(Tickets, name="tickets", if_exists="replace")
    tickets.sell().result()
    cluster.chaos.kill_sandbox("tickets")
    tickets.sell().result()
"""
DASHBOARD = """
for name, node in {"cinema": "alpha", "opera": "beta", "theatre": "gamma"}.items():
    cluster.actor(Tickets, name=name, node=node).sell().result()
cluster.chaos.kill_node("beta")
cluster.actor("opera").sell().result()
cluster
"""
SWEEP = '''
from superlearner.views import sweep

class Echo(sl.GenServer):
    def handle_call(self, request, sender, state):
        return sl.Reply(request, state)

def run(cluster):
    """How long does a frozen node keep the shop closed?"""
    shop = cluster.create_sandbox("shop", Echo)
    began = cluster.time()
    cluster.chaos.pause_node(shop.info().node)
    shop.call("Echo", "hello", timeout=60, idempotent=True)
    return {"outage (s)": cluster.time() - began}

panel = sweep(run, lease=(0.5, 8))
points = panel.run_all()
'''
DETAILS = """
PRICES = {"apple": 2, "pear": 3}

class Cart:
    def __init__(self):
        self.items = []
        self.total = 0

    def add(self, item, n=1):
        self.total += n * PRICES[item]
        self.items.append(item)
        return self.total

cart = cluster.actor(Cart, name="cart")
cart.add("apple").result()
cart.add("plum").exception()
cluster
"""
SUBMISSION = """
from superlearner.otp import Exit, ExitSignal, receive, spawn, trap_exit

def start(spec):
    return spawn(spec.start, *spec.args, link=True, name=spec.name)

async def one_for_one(parent, children):
    trap_exit()
    running = {start(spec): spec for spec in children}
    while True:
        match await receive():
            case ExitSignal(pid, reason) if pid == parent:
                raise Exit(reason)
            case ExitSignal(pid) if pid in running:
                start(running.pop(pid))  # the mistake: the new pid is forgotten
"""
PUZZLE = "forgotten_vote"
#: Lesson 15's worked solution, but a node votes for every candidate.
FAILED_CHECK = """
import superlearner as sl
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson

source = standalone(find_lesson("15"), "votes").replace("node.voted_for in (None, peer)", "True")
sl.lesson("15").check("votes", run_source(source, "<cell>")["Voter"])
"""
RUN_CELL = """async source => {
    const notebook = jupyterapp.shell.currentWidget.content;
    notebook.activeCellIndex = 0;
    notebook.activeCell.model.sharedModel.setSource(source);
    notebook.activeCell.inputHidden = true;
    await jupyterapp.commands.execute("notebook:run-cell");
}"""
ADD_NUMBER = """(part, [number, left]) => {
    const badge = document.createElement("div");
    badge.className = "annotation";
    badge.textContent = number;
    badge.style.cssText = `position: fixed; z-index: 9999; left: ${left}px;
        top: ${part.getBoundingClientRect().top}px; width: 24px; border-radius: 50%;
        background: #6a1b9a; color: white; font: bold 15px/24px sans-serif; text-align: center`;
    document.body.append(badge);
}"""


def save(name: str, view: Locator, *parts: str) -> None:
    """Save a picture of a view, with a number in the margin beside the part that each selector finds."""
    page = view.page
    view.wait_for()
    page.mouse.move(0, 0)
    page.wait_for_timeout(3000)  # for charts and transitions
    box = view.bounding_box()
    assert box is not None
    box["x"] -= MARGIN
    box["width"] += MARGIN
    for number, selector in enumerate(parts, 1):
        view.locator(f"{selector}:visible").first.evaluate(ADD_NUMBER, [number, box["x"] + 2], timeout=15_000)
    image = Image.open(io.BytesIO(page.screenshot(clip=box))).convert("RGB")
    image.save(FOLDER / f"{name}.png", optimize=True)
    page.locator(".annotation").evaluate_all("badges => badges.forEach(badge => badge.remove())")


def replay(page: Page) -> None:
    """Record two sales, with a kill between them."""
    page.evaluate(RUN_CELL, SETUP + REPLAY)
    save("replay", page.locator(".sl-replay"), ".controls", ".columns", ".sequence")


def dashboard(page: Page) -> None:
    """Show a cluster after a failover."""
    page.evaluate(RUN_CELL, SETUP + DASHBOARD)
    save("dashboard", page.locator(".sl-dashboard"), ".totals", ".node-card", ".history")


def debugger(page: Page) -> None:
    """Stop one step before the end of a puzzle."""
    page.evaluate(RUN_CELL, f'import superlearner as sl\nsl.lesson("break_it").puzzle("{PUZZLE}")')
    view = page.locator(".sl-debugger:not([aria-busy])")
    for step, name in enumerate(find_lesson("break_it").questions()[PUZZLE].solution[:-1], 1):
        view.get_by_role("button", name=name).click()
        view.get_by_text(f"Step {step} of {step}").wait_for()
    save("debugger", view, ".controls", "svg", ".flight")


def failed_check(page: Page) -> None:
    """Check an election in which a node votes twice."""
    page.evaluate(RUN_CELL, FAILED_CHECK)
    save("failed_check", page.locator(".sl-debugger.judged"), ".lead", ".story", ".failure", ".buttons")


def sweep(page: Page) -> None:
    """Measure the curve of the guide's example."""
    page.evaluate(RUN_CELL, SETUP + SWEEP)
    save("sweep", page.locator(".sl-panel"), ".widget-slider", "button:has-text('Run all')", ".sl-plot")


def details(page: Page) -> None:
    """Select an actor that has raised an exception, and call it."""
    page.evaluate(RUN_CELL, SETUP + DETAILS)
    page.get_by_label("Find a sandbox").fill("cart")
    page.locator(".node-card", has_text="cart").wait_for()
    page.keyboard.press("Enter")
    panel = page.get_by_role("region", name="Details")
    panel.get_by_label("Arguments").fill('"pear", n=2')
    panel.get_by_label("Arguments").press("Enter")
    panel.locator(".reply", has_text="→").wait_for()
    panel.get_by_role("button", name="items").click()
    # As tall as on a laptop, and with a blank margin for the numbers.
    style = f"height: 480px; min-height: 0; position: relative; z-index: 99; box-shadow: -{MARGIN}px 0 white"
    panel.evaluate("(panel, style) => { panel.style.cssText = style }", style)
    save("details", panel, ".exception", "[role=tablist]", ".send")


def marking(page: Page) -> None:
    """Mark a submission with a mistake, and open its feedback page."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "sample.py").write_text(SUBMISSION, "utf-8")
        command = "lessons grade 13 sample.py --points restart=2 --gradebook marks.csv --html feedback"
        subprocess.run([sys.executable, "-m", "superlearner", *command.split()], cwd=folder, check=True)
        page.goto(Path(folder, "feedback", "sample.html").as_uri())
        page.add_style_tag(content="body { max-width: 60em }")  # leaves a margin for the numbers
        # Only the first exercise fits in the window.
        page.add_style_tag(content=".judged ~ :not(.annotation) { display: none }")
        save("marking", page.locator("body"), "p:has-text('points')", ".sl-verdict", "iframe", ".judged")


def course() -> None:
    """Show the whole lab with its Course panel, for a learner who returns to the first prediction of lesson 1."""
    lesson = find_lesson("01")
    with tempfile.TemporaryDirectory() as home, running_lab(Path(home)) as url, new_page(1366, 720) as page:
        progress = Progress(Path(home, "progress.json"))
        for id, question in lesson.questions().items():
            if isinstance(question, Recall | Exercise):
                progress.checked(lesson.name, id, "passed")
        page.goto(url.replace("00_start_here", lesson.name))
        page.get_by_role("button", name="Continue").click()
        page.get_by_role("button", name="Run what it needs").click()
        page.locator(".sl-resume").wait_for(state="detached")
        prediction = page.locator(".jp-CodeCell", has_text='q.predict("process")')
        prediction.locator(".cm-content").click()
        page.keyboard.press("Shift+Enter")
        prediction.get_by_text(lesson.questions()["process"].choices["fresh"]).click()
        page.locator(".sl-course-step.next").click()
        page.mouse.move(0, 0)
        page.wait_for_timeout(3000)  # for scrolling and transitions
        image = Image.open(io.BytesIO(page.screenshot())).convert("RGB")
        image.save(FOLDER / "course.png", optimize=True)


# The order matters: the scenes share a cluster, and the last one leaves JupyterLab.
SCENES = (replay, debugger, failed_check, sweep, dashboard, details, marking)

if __name__ == "__main__":
    FOLDER.mkdir(exist_ok=True)
    wanted = sys.argv[1:] or [scene.__name__ for scene in (course, *SCENES)]
    if "course" in wanted:
        course()
    if scenes := [scene for scene in SCENES if scene.__name__ in wanted]:
        with notebook("", width=1200) as opened:
            opened.add_style_tag(
                content=".jp-OutputPrompt, .jp-OutputArea-promptOverlay { visibility: hidden }"
            )
            for scene in scenes:
                scene(opened)
