"""Record the README's animation of lesson 9's drill, docs/drill.webp: python docs/drill_picture.py

It drives the worked hall in JupyterLab, on a private three-node cluster, and plays in real time.
"""

from pathlib import Path

from picture import Frame, frames_of, notebook, save_webp, screencast
from playwright.sync_api import Page

WIDTH = 1120
#: Milliseconds for which the effect of a click stays on screen.
READING = 3000
CELL = """\
import superlearner as sl

sl.lesson("09_moving_house", sl.connect()).drill()"""
#: A recording has no pointer, so the button under it is outlined.
STYLE = ".sl-drill button:hover { outline: 2px solid #d9731a !important }"


def record(page: Page) -> list[Frame]:
    """Step through one migration, and kill the new node during a second one."""
    panel = page.locator(".sl-drill")

    def press(*labels: str) -> None:
        for label in labels:
            panel.locator(f'button:text-is("{label}"):not(.sl-unavailable)').click()
            page.wait_for_timeout(READING)

    page.set_viewport_size({"width": WIDTH, "height": 900})
    page.add_style_tag(content=STYLE)
    page.locator(".jp-CodeCell .jp-InputPrompt").first.click()
    page.keyboard.press("Control+Enter")
    press("Open the shop")
    panel.get_by_text("served: ").wait_for()
    with screencast(page) as shots:
        page.wait_for_timeout(READING / 2)
        press("Begin to migrate", "Next step", "Next step", "Next step")
        press("Begin to migrate", "Next step", "Kill the new node")
        panel.locator(".sl-reached").nth(1).wait_for()
        page.wait_for_timeout(2 * READING)
    box = panel.bounding_box()
    assert box is not None
    return frames_of(shots, box)


def main() -> None:
    """Record the panel and replace the picture."""
    with notebook(CELL, width=WIDTH) as page:
        frames = record(page)
    save_webp(frames, Path(__file__).with_name("drill.webp"))


if __name__ == "__main__":
    main()
