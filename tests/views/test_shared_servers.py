"""On a shared server: unwatched views allow idle culling, Notebook 7 opens the dashboard, and exports work offline."""

import asyncio
import queue
import re
import subprocess
import sys
import time
from contextlib import contextmanager
from pathlib import Path

import pytest
from jupyter_client.manager import run_kernel
from jupyter_core.utils import ensure_event_loop

from tests.support.views import lab

pytestmark = [pytest.mark.slow, pytest.mark.full]

DASHBOARD = """
import superlearner as sl
from superlearner.views.live import audience

audience.TIMEOUT = 3
cluster = sl.Cluster(1)
dashboard = sl.dashboard(cluster)
display(dashboard)
print(dashboard.stage.model_id)
"""
#: Seconds in which a live dashboard would have sent at least two samples.
SILENCE = 5
LESSON = (
    (
        "import superlearner as sl\nfrom superlearner.teaching.content.shop import Hall\n"
        "from superlearner.testing import VirtualCluster\nfrom superlearner.views import watch\n"
        "cluster = VirtualCluster()\nq = sl.lesson('museum', cluster)\nq"
    ),
    "q.predict('message')",
    "q.check('message')",
    "panel = watch(q.start(Hall))",
    "panel.close()\ncluster.close()",
)


def messages_until_silence(client):
    messages, deadline = [], time.monotonic() + 40
    while time.monotonic() < deadline:
        try:
            messages.append(client.get_iopub_msg(timeout=SILENCE)["content"])
        except queue.Empty:
            return messages
    pytest.fail("the kernel keeps sending")


@contextmanager
def kernel():
    """Run a kernel, then close the event loop that jupyter_client would otherwise leave open."""
    try:
        with run_kernel() as client:
            yield client
    finally:
        ensure_event_loop().close()
        asyncio.set_event_loop(None)


def test_unwatched_dashboard_pauses_and_catches_up():
    with kernel() as client:
        printed = []
        reply = client.execute_interactive(
            DASHBOARD,
            timeout=90,
            output_hook=lambda message: printed.append(message["content"].get("text", "")),
        )
        try:
            assert reply["content"]["status"] == "ok"
            messages_until_silence(client)
            stage = "".join(printed).split()[-1]
            heartbeat = {"comm_id": stage, "data": {"method": "custom", "content": {"heartbeat": True}}}
            client.shell_channel.send(client.session.msg("comm_msg", heartbeat))
            sent = [one["data"] for one in messages_until_silence(client) if one.get("comm_id") == stage]
            frames = [frame for data in sent for frame in data.get("state", {}).values()]
            assert any('"now":' in str(frame) for frame in frames), "a view with a new time"
            assert any("record" in data.get("content", {}) for data in sent)
        finally:
            client.execute_interactive("dashboard.close(); cluster.close()", timeout=60)


@pytest.mark.browser
@pytest.mark.timeout(240)
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_notebook_7_sends_heartbeats_and_opens_the_dashboard_in_a_new_tab(tmp_path):
    if lab.chromium() is None:
        pytest.skip("needs Chromium")
    show = "import superlearner as sl\nfrom superlearner.testing import VirtualCluster\nVirtualCluster()"
    lab.write_notebook(tmp_path / "one.ipynb", show)
    with lab.jupyterlab(tmp_path, "notebook") as url, lab.browser_page() as page:
        with page.expect_websocket(lambda socket: "/channels" in socket.url, timeout=90_000) as kernel:
            page.goto(f"{url}/notebooks/one.ipynb?token={lab.TOKEN}")
        lab.wait_for_kernel(page, 60_000)
        with kernel.value.expect_event(
            "framesent", lambda frame: '"heartbeat":true' in str(frame), timeout=90_000
        ):
            lab.start_all(page)
        with page.expect_popup() as opened:
            page.locator(".jp-NotebookPanel-toolbar").get_by_text("Cluster", exact=True).click()
        opened.value.wait_for_url(f"{url}/superlearner/dashboard")
        assert opened.value.title() == "The cluster"


def test_html_export_has_static_content_instead_of_widgets(tmp_path):
    lab.write_notebook(tmp_path / "lesson.ipynb", *LESSON)
    convert = [sys.executable, "-m", "nbconvert", "--execute", "--to=html", "--no-input", "lesson.ipynb"]
    subprocess.run(convert, cwd=tmp_path, check=True, capture_output=True)
    html = Path(tmp_path, "lesson.html").read_text("utf-8")
    assert '<script type="application/vnd.jupyter.widget-view+json"' not in html
    shown = re.sub(r"<script.*?</script>", "", html, flags=re.DOTALL)
    for expected in ("Choose what you expect", "not judged", "data:image/svg+xml"):
        assert expected in shown
