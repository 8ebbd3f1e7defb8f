"""Lesson 21's live panel, with the cluster, JupyterLab and the kernel on one core, and Chromium on the others.

Run ``python -m tests.benchmarks.live_panel`` on an idle Linux machine. It takes about a minute and a half.
"""

import os
import tempfile
import time
from pathlib import Path

from tests.support.teaching.live_page import LivePage
from tests.support.views import lab

CELL = """\
import superlearner as sl
from superlearner.teaching.content.raft_preview import raft_preview
raft_preview(sl.Cluster(3))
"""
SECONDS = 20


def watch(live: LivePage, sizes: list[int], phase: str) -> None:
    leaders = live.panel.locator(".row-label", has_text="leads")
    before = leaders.all_text_contents()
    sizes.clear()
    live.page.wait_for_timeout(1000 * SECONDS)
    print(f"{phase}: {sum(sizes) / SECONDS / 1000:.1f} kB/s; {before} became {leaders.all_text_contents()}")


def click(live: LivePage, label: str, caption: str) -> None:
    button = live.button(label).element_handle()
    began = time.monotonic()
    button.dispatch_event("click")
    shows = "text => document.querySelector('.sl-film .action').textContent.includes(text)"
    live.page.wait_for_function(shows, arg=caption)
    print(f"{label}: in the picture after {time.monotonic() - began:.2f} s")
    live.page.wait_for_timeout(1500)


def main() -> None:
    first, *others = sorted(os.sched_getaffinity(0))
    sizes: list[int] = []
    os.sched_setaffinity(0, [first])
    with tempfile.TemporaryDirectory() as folder, lab.jupyterlab(Path(folder)) as url:
        lab.write_notebook(Path(folder, "raft.ipynb"), CELL)
        os.sched_setaffinity(0, others or [first])
        with lab.browser_page(1366, 650) as page:
            page.set_default_timeout(90_000)
            page.on(
                "websocket", lambda socket: socket.on("framereceived", lambda data: sizes.append(len(data)))
            )
            lab.open_notebook(page, url, "raft.ipynb")
            lab.start_all(page)
            live = LivePage(page)
            live.start()
            live.leader()
            watch(live, sizes, "Quiet")
            live.panel.get_by_text("Keep sending").click()
            watch(live, sizes, "Sending")
            captions = {
                "Order at": "You pressed",
                "Cut off": "cut off",
                "Heal": "healed",
                "Freeze": "frozen",
                "Thaw": "thawed",
                "Kill": "killed",
                "Restart": "restarted",
            }
            for button, caption in captions.items():
                click(live, f"{button} alpha", caption)
    print(f"Load average: {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    main()
