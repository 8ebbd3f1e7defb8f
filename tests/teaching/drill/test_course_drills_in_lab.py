"""Every drill of the course, played with the mouse in a small window. Screenshots are left in the test's folder."""

import pytest

from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.drill.declaration import drill_of
from tests.support.teaching.drill_kit import LESSONS, drill_in_lab
from tests.support.views import lab

pytestmark = [*lab.marks(), pytest.mark.full, pytest.mark.timeout(400)]
#: The pixels that a notebook has in a window of 1366 by 650.
HEIGHT = 529


@pytest.mark.parametrize("name", LESSONS)
def test_every_goal_is_reached_without_scrolling(name, tmp_path):
    drill = drill_of(find_lesson(name))
    heights = []
    with drill_in_lab(name, tmp_path) as screen:

        def look():
            screen.page.screenshot(path=tmp_path / f"{len(heights)}.png")
            heights.append(screen.height())
            assert not screen.panel.get_by_text("could not be drawn").count()

        screen.button("Open the shop").wait_for()
        screen.panel.evaluate("panel => panel.scrollIntoView()")
        look()
        screen.open()
        try:
            for goal, moves in zip(drill.goals, drill.solution, strict=True):
                screen.make(*moves)
                screen.wait_for_goal(goal.title)
                look()
        finally:
            screen.page.screenshot(path=tmp_path / "last.png")
    assert max(heights) <= HEIGHT
