"""Every goal of every lesson, with the buttons of a small window in JupyterLab, on a real cluster."""

import re

import pytest

from tests.support.teaching.goal_routes import PAUSE, ROUTES
from tests.support.teaching.live_page import LivePage
from tests.support.views import lab

pytestmark = [*lab.marks(), pytest.mark.full, pytest.mark.timeout(600)]
PANEL = """\
import superlearner as sl
from superlearner.teaching.protocols.live_panel import LivePanel
from superlearner.teaching.questions.live_runs import LessonProtocol

context = sl.lesson({!r}, sl.Cluster(3))._context
LivePanel(LessonProtocol(context, context.question({!r})))"""
#: Whether nothing hides the top or the bottom of an element.
IS_IN_VIEW = """element => {
    const { left, width, top, bottom } = element.getBoundingClientRect();
    return [top + 3, bottom - 3].every(y => element.contains(document.elementFromPoint(left + width / 2, y)));
}"""


class Hand(LivePage):
    """Clicks only what is in view, where Playwright would scroll."""

    def click(self, control):
        control.wait_for()
        assert control.evaluate(IS_IN_VIEW), f"{control} is out of view"
        control.click()

    def press(self, *labels):
        for label in labels:
            self.click(self.button(label))
            self.wait(PAUSE)

    def wait(self, seconds):
        self.page.wait_for_timeout(seconds * 1000)

    def keep_sending(self, wanted):
        box = self.panel.get_by_role("checkbox", name="Keep sending")
        if box.is_checked() != wanted:
            self.click(box)

    def rows(self):
        spoken = self.panel.locator(".picture").first.get_attribute("aria-label")
        members = self.panel.locator('button[title^="Cut off "], button[title^="Heal "]').all()
        names = [button.get_attribute("title").split()[-1] for button in members]
        return {name: re.search(rf"(?:^|\. )({name}\b.*?)(?:\. |$)", spoken)[1] for name in names}


@pytest.mark.parametrize(("lesson", "about"), ROUTES)
def test_every_goal_is_reached_without_scrolling(tmp_path, lesson, about):
    lab.write_notebook(tmp_path / "goals.ipynb", PANEL.format(lesson, about))
    with lab.jupyterlab(tmp_path) as url, lab.browser_page(1366, 650) as page:
        page.set_default_timeout(90_000)
        lab.open_notebook(page, url, "goals.ipynb")
        page.keyboard.press("Control+b")  # the file browser takes some of the width
        lab.start_all(page)
        hand = Hand(page)
        goal = hand.panel.locator(".sl-goal")
        hand.button("Start").click()
        hand.button("Finish and judge").wait_for()
        hand.wait(PAUSE)
        hand.panel.evaluate("panel => panel.scrollIntoView()")

        routes = ROUTES[lesson, about]
        for number, route in enumerate(routes, 1):
            place = f"Goal {number} of {len(routes)}"
            hand.wait_for(f"{place}:")
            try:
                if "This goal runs other code" in goal.inner_text():
                    hand.press("Finish and judge")
                    hand.wait_for("nothing broke in this run")
                    hand.wait(PAUSE)
                    hand.press("Start")
                    hand.button("Finish and judge").wait_for()
                hand.wait(PAUSE)
                assert f"{place}:" in goal.inner_text()
                route(hand)
                hand.wait_for(f"{place} reached")
            finally:
                page.screenshot(path=tmp_path / f"{lesson}_{number}.png")
            assert goal.evaluate(IS_IN_VIEW)
            assert hand.panel.locator(".picture").first.evaluate(IS_IN_VIEW)
            hand.press("Next goal")
        hand.wait_for("You have reached every goal.")
