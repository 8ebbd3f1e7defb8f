"""Record the README's animation of the live panel, docs/raft.webp: python docs/raft_picture.py

It drives the worked Raft in JupyterLab, on a private three-node cluster, and plays in real time.
"""

from pathlib import Path

from picture import Frame, frames_of, notebook, save_webp, screencast
from playwright.sync_api import Page

WIDTH = 1120
#: Milliseconds for which the effect of a click stays on screen.
READING = 2500
#: The same for the goal's explanation.
EXPLANATION = 6000
CELL = """\
import superlearner as sl
from superlearner.teaching.content.raft_preview import raft_preview

raft_preview(sl.connect())"""
#: A recording has no pointer, so the button under it is outlined.
STYLE = ".sl-live button:hover { outline: 2px solid #d9731a !important }"


def record(page: Page) -> list[Frame]:
    """Cut off the leader, let two logs diverge, and heal the cut, which reaches the first goal."""
    panel = page.locator(".sl-live")

    def press(label: str) -> None:
        panel.locator(f'button:text-is("{label}"), button[title="{label}"]').click()
        page.wait_for_timeout(READING)

    def leader(other_than: str = "nobody") -> str:
        return (
            panel.locator(".row-label", has_text="leads", has_not_text=other_than).locator("b").inner_text()
        )

    page.set_viewport_size({"width": WIDTH, "height": 900})
    page.add_style_tag(content=STYLE)
    page.locator(".jp-CodeCell .jp-InputPrompt").first.click()
    page.keyboard.press("Control+Enter")
    press("Start")
    old = leader()
    press(f"Order at {old}")
    with screencast(page) as shots:
        press(f"Order at {old}")
        press(f"Cut off {old}")
        new = leader(other_than=old)
        press(f"Order at {old}")
        press(f"Order at {new}")
        press(f"Heal {old}")
        panel.locator(".sl-reached").wait_for()
        page.wait_for_timeout(EXPLANATION)
    box = panel.bounding_box()
    assert box is not None
    return frames_of(shots, box)


def main() -> None:
    """Record the panel and replace the picture."""
    with notebook(CELL, width=WIDTH) as page:
        frames = record(page)
    save_webp(frames, Path(__file__).with_name("raft.webp"))


if __name__ == "__main__":
    main()
