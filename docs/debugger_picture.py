"""Record the README's animation of the debugger, docs/debugger.png: python docs/debugger_picture.py

It solves a puzzle by clicking in JupyterLab, and takes a frame with the mouse on each button.
"""

import io
from pathlib import Path

from picture import Frame, notebook, save
from PIL import Image
from playwright.sync_api import Page

from superlearner.teaching.definition.lesson import find_lesson

PICTURE = Path(__file__).with_name("debugger.png")
MAX_BYTES = 400_000
FRAME_SECONDS = 1.3
LAST_FRAME_SECONDS = 4.0
PUZZLE = "forgotten_vote"
CELL = f'import superlearner as sl\n\nsl.lesson("break_it").puzzle("{PUZZLE}")'
#: All frames must have one size. A screenshot has no pointer, so the button under it is outlined.
STYLE = """
.sl-debugger { box-sizing: border-box; height: 520px; overflow: hidden }
.sl-debugger :is(.toolbar, .flight) button:hover { outline: 3px solid #f57c00 }
"""


def record(page: Page) -> list[Frame]:
    """Play the puzzle's shortest solution, and return a frame for each step."""
    page.add_style_tag(content=STYLE)
    page.locator(".jp-InputPrompt").first.click()
    page.keyboard.press("Shift+Enter")
    debugger = page.locator(".sl-debugger:not([aria-busy])")

    def frame(seconds: float) -> Frame:
        return Frame(Image.open(io.BytesIO(debugger.screenshot())).convert("RGB"), seconds)

    frames = []
    for step, name in enumerate(find_lesson("break_it").questions()[PUZZLE].solution, 1):
        button = debugger.get_by_role("button", name=name)
        button.hover()
        frames.append(frame(FRAME_SECONDS))
        button.click()
        debugger.get_by_text(f"Step {step} of {step}").wait_for()
    return [*frames, frame(LAST_FRAME_SECONDS)]


if __name__ == "__main__":
    with notebook(CELL, width=1060) as opened:
        recorded = record(opened)
    save(recorded, PICTURE, MAX_BYTES)
