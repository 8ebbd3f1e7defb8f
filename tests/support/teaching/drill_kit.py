"""The drills of the course, without a browser and in one."""

from contextlib import contextmanager

from superlearner.teaching import Progress, lesson
from superlearner.teaching.definition.course import course_folder
from tests.support.views import lab

LESSONS = sorted(path.parent.name for path in (course_folder() / "lessons").glob("*/drill.py"))
#: Defines the worked solution as the learner's own.
NOTEBOOK = """\
import superlearner as sl
from superlearner.teaching.definition.exercise_script import standalone
from superlearner.teaching.drill.declaration import drill_of

q = sl.lesson({!r}, sl.Cluster(3))
if exercise := drill_of(q.lesson).of:
    exec(standalone(q.lesson, exercise))"""


@contextmanager
def panel_of(name, cluster, folder, given=None):
    """Yield the panel of a lesson's drill, and check that it leaves nothing behind."""
    with lesson(name, cluster, progress=Progress(folder / "progress.json")).drill(given) as panel:
        yield panel
    assert not cluster.chaos.faults()
    assert not [info.id for info in cluster.sandboxes() if "-drill-" in info.id]


class DrillPage:
    """A drill's panel in a browser."""

    def __init__(self, page):
        self.page = page
        self.panel = page.locator(".sl-drill").first

    def button(self, label):
        return self.panel.get_by_role("button", name=label, exact=True)

    def open(self):
        self.button("Open the shop").click()
        self.panel.get_by_text("served: ").or_(self.panel.locator(".sl-stage")).first.wait_for()
        self.panel.evaluate("panel => panel.scrollIntoView()")

    def make(self, *moves):
        for move in moves:
            if isinstance(move, str):
                self.button(move).and_(self.panel.locator(":not(.sl-unavailable)")).click()
                self.page.wait_for_timeout(500)  # until the page knows which buttons are available now
            elif isinstance(move, tuple):
                self.panel.get_by_label(move[0], exact=True).select_option(move[1])
            else:
                self.page.wait_for_timeout(1000 * move)

    def wait_for_goal(self, title):
        self.panel.locator(".sl-reached", has_text=title).wait_for()

    def height(self):
        return self.panel.bounding_box()["height"]


@contextmanager
def drill_in_lab(name, folder):
    """Yield a lesson's drill in a window of 1366 by 650 pixels, with a side bar."""
    lab.write_notebook(folder / "drill.ipynb", NOTEBOOK.format(name), "q.drill()")
    with lab.jupyterlab(folder) as url, lab.browser_page(1366, 650) as page:
        page.set_default_timeout(90_000)
        lab.open_notebook(page, url, "drill.ipynb")
        page.keyboard.press("Control+b")
        lab.start_all(page)
        yield DrillPage(page)
