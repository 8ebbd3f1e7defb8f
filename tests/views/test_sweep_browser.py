"""A sweep in JupyterLab, used with the mouse and the keyboard."""

import re

import pytest

from tests.support.pace import scaled
from tests.support.views.lab import browser_page, jupyterlab, marks, open_notebook, start_all, write_notebook

pytestmark = [*marks(), pytest.mark.full]

SWEEP = '''
import superlearner as sl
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

panels = [*globals().get("panels", []), sweep(run, lease=(1, 5))]
print("closed:", [panel.closed for panel in panels])
panels[-1]
'''
#: The position in the window of the first plot's first point.
FIRST_POINT = """element => {
    const view = element.bokeh, box = view.el.getBoundingClientRect();
    const {x, y} = view.model.document.get_model_by_name("points").data;
    return [box.x + view.frame.x_scale.compute(x[0]), box.y + view.frame.y_scale.compute(y[0])];
}"""
PLOTTED = """count => new Set(
    document.querySelector(".sl-plot[data-ready]")?.bokeh.model.document.get_model_by_name("points").data.key
).size === count"""


def test_a_sweep_in_jupyterlab(tmp_path):
    from playwright.sync_api import expect

    write_notebook(tmp_path / "sweep.ipynb", SWEEP)
    with jupyterlab(tmp_path) as url, browser_page(1366, 850) as page:
        page.set_default_timeout(scaled(60_000))
        open_notebook(page, url, "sweep.ipynb")
        start_all(page)
        panel = page.locator(".sl-panel")
        status = panel.locator(".sl-row [role=status]")
        page.wait_for_function(PLOTTED, arg=5)
        assert panel.count() == 1

        panel.get_by_role("slider").press("ArrowRight")
        status.get_by_text(re.compile(r"lease=4 \(simulated\): outage \(s\) = 4")).wait_for()

        plot = panel.locator(".sl-plot")
        plot.hover()
        page.mouse.click(*plot.evaluate(FIRST_POINT))
        status.get_by_text("lease=1 (simulated)").wait_for()
        expect(panel.locator(".sl-replay .sequence")).to_be_in_viewport(ratio=0.99, timeout=60_000)
        panel.get_by_role("button", name="Close replay").press("Enter")
        panel.get_by_role("button", name="Next").wait_for(state="detached")

        start_all(page)
        page.get_by_text("closed: [True, False]").wait_for()
