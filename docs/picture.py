"""Take the picture of the README, docs/dashboard.png, from a real run: python docs/picture.py

A cluster of three nodes carries a theatre. One of its processes is killed, then the node that carries the box office.
The run is saved as a web page, and the page is photographed at the moment when the box office works again elsewhere.
"""

from __future__ import annotations

import shutil
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import superlearner as sl
from superlearner.otp import GenServer, NoReply, Reply, child, supervisor
from superlearner.views.stage.playback import Record
from superlearner.views.web.page import page, recorded

PICTURE = Path(__file__).with_name("dashboard.png")
WIDTH, HEIGHT = 1000, 560


class Sells(GenServer):
    """Counts what it sells."""

    def handle_cast(self, message: Any, state: int) -> Any:
        """Sell so many more."""
        return NoReply(state + message)

    def format_status(self, state: int) -> str:
        """Return what the stage shows."""
        return f"{state} sold"


class Keeps(GenServer):
    """Keeps a word, and tells it."""

    def handle_call(self, request: Any, sender: Any, state: str) -> Any:
        """Answer with the word."""
        return Reply(state, state)


def servers(strategy: str, **words: Any) -> Any:
    """Return a supervisor with a server for each word."""
    kinds = {int: Sells, str: Keeps}
    return supervisor(
        [child(kinds[type(word)], word, id=name, name=name) for name, word in words.items()],
        strategy=strategy,
    )


@contextmanager
def following(cluster: sl.Cluster) -> Iterator[tuple[Record, Callable[[float], None]]]:
    """Record a cluster while something happens; yields the record, and how to wait while visitors ask at the door."""
    stop = cluster.picture.watch(lambda: None)
    record = Record(cluster.picture.snapshot)

    def wait(seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            time.sleep(0.05)
            cluster.sandbox("hall").call("door", "Are you open?")
            record.news(cluster.picture, real=True, note="")

    try:
        yield record, wait
    finally:
        stop()


def run() -> tuple[dict[str, Any], float]:
    """Return the record of the run, and the moment to show."""
    often = sl.Checkpoint(every=0.5)
    with sl.Cluster(nodes=["alpha", "beta", "gamma"]) as cluster:
        office = servers("rest_for_one", visitors="41 here", prices="evening", seats=10, till="open")
        shop = cluster.create_sandbox("shop", office, node="alpha", checkpoint=often)
        cluster.create_sandbox(
            "hall", servers("one_for_one", door="open", lights="dimmed"), node="beta", checkpoint=often
        )
        cluster.create_sandbox("kiosk", servers("one_for_one", ices=7), node="gamma", checkpoint=often)
        with following(cluster) as (record, wait):
            wait(3.0)
            shop.kill("seats")
            wait(2.0)
            shop.cast("seats", 12)
            wait(3.0)
            cluster.chaos.kill_node("alpha")
            wait(6.0)
    changes = record.as_dict()["changes"]
    back = next(change for change in changes if change.get("kind") == "sandbox_restarted")
    return record.as_dict(), back["at"]


def photograph(file: Path) -> None:
    """Take the picture of a page with the system's Chromium."""
    from playwright.sync_api import sync_playwright

    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=["--no-sandbox"])
        shown = browser.new_page(viewport={"width": WIDTH, "height": HEIGHT}, device_scale_factor=2)
        shown.goto(file.as_uri())
        shown.locator(".sl-stage [data-thing='shop']").wait_for()
        shown.locator(".sl-stage").screenshot(path=str(PICTURE), animations="disabled")
        browser.close()


if __name__ == "__main__":
    record, at = run()
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / "run.html"
        traits = recorded(record, real=True, at=at) | {"selected": "shop"}
        file.write_text(page(traits, "A theatre"), encoding="utf-8")
        photograph(file)
    print(f"{PICTURE}: {PICTURE.stat().st_size / 1000:.0f} kB")
