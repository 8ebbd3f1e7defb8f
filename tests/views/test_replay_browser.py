"""An experiment's stage in JupyterLab, on a real cluster."""

import pytest

from superlearner.cluster.local.launch import start_daemon, stop_daemon
from tests.support.pace import scaled
from tests.support.views import lab

pytestmark = [*lab.marks(), pytest.mark.full]

SET_UP = """\
import threading, time, pathlib, comm
import superlearner as sl
from superlearner.teaching import Progress, lesson
from superlearner.teaching.content.shop import Hall

cluster = sl.connect()
q = lesson("10_slow_is_not_dead", cluster, progress=Progress(pathlib.Path("progress.json")))
q.predict("long", q.lesson.usual_choice("long"))
print("\\n" * 15, "Ready.")"""
EXPERIMENT = """\
with q.experiment("long"):
    hall = q.start(Hall, checkpoint=sl.Checkpoint(durability="reply"))
    hall.call("Hall", "buy")
    with cluster.chaos.pause_node(hall.info().node):
        hall.call("Hall", "buy", timeout=30, request_id="<b>Bob</b>")
        while not pathlib.Path("seen").exists():
            time.sleep(0.1)"""
COUNT = """\
widgets = [one for one in comm.get_comm_manager().comms.values() if one.target_name == "jupyter.widget"]
writers = [thread for thread in threading.enumerate() if thread.name == "superlearner-writer"]
print(len(widgets), "comms,", len(writers), "writers")"""


def test_experiment_is_shown_live_then_replayed(tmp_path, request):
    from playwright.sync_api import expect

    connection = start_daemon(["alpha", "beta", "gamma"], detached=True)
    request.addfinalizer(lambda: stop_daemon(connection))
    lab.write_notebook(tmp_path / "lesson.ipynb", SET_UP, EXPERIMENT, COUNT, "\n" * 40)
    with lab.jupyterlab(tmp_path) as url, lab.browser_page(1366, 850) as page:
        page.set_default_timeout(scaled(60_000))
        lab.open_notebook(page, url, "lesson.ipynb")
        cells, replay = page.locator(".jp-CodeCell"), page.locator(".sl-replay")

        def run(number):
            cells.nth(number).locator(".jp-InputPrompt").click()
            page.keyboard.press("Shift+Enter")

        run(0)
        page.locator(".jp-OutputArea").get_by_text("Ready.").wait_for()
        run(1)
        page.locator(".sl-replay[data-mode=live] .node-card").get_by_text("frozen").first.wait_for()
        replay.locator(".call.bad").get_by_text("'buy' undelivered").wait_for()
        replay.locator(".call.repeated").get_by_text("'buy' again").wait_for()
        expect(replay).to_be_in_viewport(ratio=0.99)

        (tmp_path / "seen").touch()
        cells.nth(1).get_by_text("[2]:").wait_for()
        page.locator(".sl-replay[data-mode=pause]").wait_for()
        expect(replay).to_be_in_viewport(ratio=0.99)
        expect(cells.nth(1).locator(".sl-verdict")).to_be_in_viewport(ratio=0.99)

        replay.get_by_role("button", name="Text").click()
        sentences, sentence = replay.get_by_role("listitem").all_inner_texts(), replay.locator(".sentence")
        assert any("<b>Bob</b>" in text for text in sentences)
        assert "fenced" in replay.locator(".step.current .mark").text_content()
        replay.press("End")
        replay.get_by_role("button", name="Previous").click()
        expect(sentence).to_have_text(sentences[-2])
        for keys, step in ((["Home"], 0), (["ArrowRight"], 1), (["Tab", "Enter"], 2), (["Space"], 3)):
            for key in keys:
                page.keyboard.press(key)
            expect(sentence).to_have_text(sentences[step])
        for key in ("End", "ArrowLeft", "ArrowLeft", "Tab", "Enter"):  # Play
            page.keyboard.press(key)
        # After the experiment's outcome, playing starts over, and takes half a minute.
        expect(sentence).to_have_text(sentences[-1], timeout=scaled(60_000))

        run(1)
        cells.nth(1).get_by_text("[3]:").wait_for()
        run(2)
        # The replay and its layout.
        expect(cells.nth(2).locator(".jp-OutputArea")).to_contain_text("2 comms, 0 writers", timeout=30_000)
