"""Record the tour for the README and the site from a real run: python docs/tour_picture.py

It plays two shows in JupyterLab on a private three-node cluster, and kills the hall's node in each. It writes an
animation that plays in real time, and a still of the first result. They are in the package, which builds the site.
"""

import sys
from pathlib import Path

from picture import Frame, cropped, frames_of, notebook, save_webp, screencast
from PIL import Image
from playwright.sync_api import Page

FOLDER = Path(__file__).parents[1] / "superlearner" / "teaching" / "site"
WIDTH = 1120
#: Milliseconds for which a result stays, to be read.
READING = 4500
CELL = """\
import superlearner as sl
from superlearner.teaching.content.honest_hall import HonestHall

HonestHall(sl.connect())"""
#: A recording has no pointer, so the button under it is outlined.
STYLE = ".sl-tour button:hover { outline: 2px solid #d9731a !important }"
HAS_TICKETS = "count => parseInt(document.querySelector('.sl-seat-map p').textContent) >= count"


def play(page: Page, saving: str, expected: str) -> None:
    """Play one show, and exit unless its explanation contains `expected`."""
    tour = page.locator(".sl-tour")
    kill = tour.get_by_role("button", name="Kill its node").bounding_box()
    assert kill is not None
    tour.get_by_role("button", name=saving).click()
    page.wait_for_function(f"!({HAS_TICKETS})(15)")  # the previous show has gone
    page.wait_for_function(HAS_TICKETS, arg=8)
    page.mouse.move(kill["x"] + 10, kill["y"] + 10)
    page.mouse.down()
    page.wait_for_function(HAS_TICKETS, arg=17)  # shortly before the third checkpoint
    page.mouse.up()
    tour.get_by_role("button", name="Next show").wait_for()
    page.mouse.move(0, 0)
    page.wait_for_timeout(READING)
    if expected not in (caption := tour.locator(".sl-caption").inner_text()):
        sys.exit(f"This run does not match the pictures' description; nothing was written.\n{caption}")


def record(page: Page) -> tuple[list[Frame], Image.Image]:
    """Return the frames of both shows, and the result of the first."""
    page.set_viewport_size({"width": WIDTH, "height": 670})
    page.add_style_tag(content=STYLE)
    page.locator(".jp-CodeCell .jp-InputPrompt").first.click()
    page.keyboard.press("Shift+Enter")
    page.locator(".sl-plot[data-ready]").nth(1).wait_for()
    page.wait_for_timeout(2000)  # until the notebook has stopped scrolling
    box = page.locator(".sl-tour").bounding_box()
    assert box is not None
    with screencast(page) as shots:
        play(page, "every 2 s", "a checkpoint that had only")
        still = page.screenshot()
        play(page, "every sale", "Each sale was saved")
    return frames_of(shots, box), cropped(still, box)


def main() -> None:
    """Record the tour and replace both pictures."""
    with notebook(CELL, width=WIDTH) as page:
        frames, still = record(page)
    save_webp(frames, FOLDER / "tour.webp")
    still.save(FOLDER / "tour_still.png", optimize=True)


if __name__ == "__main__":
    main()
