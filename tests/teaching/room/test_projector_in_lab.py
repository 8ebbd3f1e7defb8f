"""What a teacher projects, in a real JupyterLab: the class's votes, and cards and replays in Presentation Mode."""

import json
import time

import pytest

from superlearner.teaching.definition.lesson import all_lessons
from superlearner.teaching.learner.progress import Entry
from tests.support.pace import scaled
from tests.support.teaching.class_folder import LESSON, PREDICTION, RIGHT, WRONG, ClassFolder, vote
from tests.support.views import lab
from tests.support.views.accessibility import violations

pytestmark = lab.marks()

WATCH = "from superlearner.teaching.ui.classroom import Classroom\n\nClassroom.watch()"
BARS = "plot => [...[...plot.bokeh.model.references()].find(one => one.name === 'bars').data.y].sort()"
PREDICT = 'import superlearner as sl\nq = sl.lesson("01", sl.connect())\nq.predict("process")'
EXPERIMENT = """
from superlearner.otp import GenServer, Reply

class Counter(GenServer):
    def init(self):
        return 0

    def handle_call(self, request, sender, count):
        return Reply(count + 1, count + 1)

with q.experiment("process"):
    box = q.start(Counter)
    box.call("Counter", "next")
    box.kill("Counter")
    print(box.call("Counter", "next"))
"""


@pytest.fixture
def page():
    with lab.browser_page(1366, 650) as page:
        page.set_default_timeout(scaled(60_000))
        yield page


@pytest.mark.full
def test_a_vote_appears_within_three_seconds_among_200_files(tmp_path, monkeypatch, page):
    folder = ClassFolder(tmp_path, monkeypatch)
    ann = folder.learner(WRONG)
    others = [lesson for lesson in all_lessons() if lesson.name != LESSON]
    ann.restore({(one.name, id): Entry("passed", 2) for one in others for id in one.questions()}, "")
    whole_course = folder.copy_of(ann).read_text("utf-8")
    for number in range(197):
        (folder.path / f"id-{number}.json").write_text(whole_course)
    (folder.path / "id-damaged.json").write_text(json.dumps({"version": 1, "lessons": [7]}))
    (folder.path / "id-half.json").write_text(whole_course[: len(whole_course) // 2])
    lab.write_notebook(tmp_path / "room.ipynb", WATCH)
    with lab.jupyterlab(tmp_path) as url:
        lab.open_notebook(page, url, "room.ipynb")
        lab.start_all(page)
        page.get_by_text("Voted: 198 of 198 learners.").wait_for()
        page.get_by_text("The latest progress of 2 learners cannot be read.").wait_for()
        plot = page.locator(".sl-room .sl-plot[data-ready]").element_handle()
        page.get_by_role("button", name="Vote again").press("Enter")
        page.get_by_role("columnheader", name="Vote 2").wait_for()

        began = time.monotonic()
        vote(ann, RIGHT)
        page.wait_for_function(f"plot => String(({BARS})(plot)) === '0,0,0,1,197,198'", arg=plot)
        assert time.monotonic() - began < scaled(3)
        page.get_by_role("button", name="Reveal the answer").press("Enter")
        page.get_by_role("row", name=f"{PREDICTION.choices[RIGHT]} (the right answer) 0 1").wait_for()
        assert violations(page, ".sl-room") == []


@pytest.mark.full
def test_cards_and_replays_grow_with_the_prose_and_a_replay_fills_the_screen(tmp_path, monkeypatch, page):
    from playwright.sync_api import expect

    monkeypatch.setenv("SUPERLEARNER_PROGRESS", str(tmp_path / "progress.json"))
    monkeypatch.setenv("SUPERLEARNER_SIMULATED", "1")
    lab.write_notebook(tmp_path / "cards.ipynb", PREDICT, f'q.predict("process", "{WRONG}")', EXPERIMENT)
    with lab.jupyterlab(tmp_path) as url:
        lab.open_notebook(page, url, "cards.ipynb")
        lab.start_all(page)
        replay = page.locator(".sl-replay[data-mode=pause]")
        replay.wait_for()
        step = replay.get_by_role("button", name="Previous")
        parts = [page.get_by_role("radio").first, page.locator(".sl-verdict > .sl-outcome"), step]
        before = [part.bounding_box()["height"] for part in parts]

        page.evaluate("jupyterapp.commands.execute('application:toggle-presentation-mode')")
        growth = [part.bounding_box()["height"] / height for part, height in zip(parts, before, strict=True)]
        assert growth == pytest.approx([17 / 14] * 3, abs=0.08)
        assert replay.evaluate("replay => replay.scrollWidth <= replay.clientWidth")

        replay.get_by_role("button", name="Full screen").click()
        expect(replay.get_by_role("button", name="Exit full screen")).to_be_in_viewport()
        assert step.bounding_box()["height"] > 1.4 * before[-1]
        expect(replay.locator(".sequence")).to_be_in_viewport(ratio=0.99)
        page.keyboard.press("f")
        expect(replay.get_by_role("button", name="Full screen", exact=True)).to_be_visible()
        assert step.bounding_box()["height"] == pytest.approx(before[-1] * 17 / 14, abs=1.5)
