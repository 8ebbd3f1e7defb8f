"""A page of an external Dask cluster never shows old news as live, and misses no recent incident."""

import os
import re
from contextlib import contextmanager
from pathlib import Path

import psutil
import pytest

import superlearner as sl
from superlearner.arsenal.http.tokens import read
from tests.support.arsenal.arsenal_kit import serving
from tests.support.cluster.cluster_kit import dask_by_hand, wait_for_nodes
from tests.support.cluster.signal_kit import until
from tests.support.views import lab

pytestmark = lab.marks()


class Idle:
    pass


@contextmanager
def frozen(process):
    process.suspend()
    try:
        yield
    finally:
        process.resume()


def scheduler():
    # Unlike `cmdline`, `as_dict` tolerates a child that has exited.
    children = psutil.Process().children()
    return next(child for child in children if "scheduler" in child.as_dict(["cmdline"], ())["cmdline"])


@contextmanager
def opened(address, folder):
    """Yield a reader's page, and the process of its server."""
    tokens = folder / "tokens.json"
    with serving("--address", address, "--port", "0", "--token-file", str(tokens)) as (server, started):
        secret = next(token.secret for token in read(tokens) if token.access == "read")
        with lab.browser_page(1366, 650, password=secret) as page:
            page.set_default_timeout(90_000)
            page.set_extra_http_headers({"Authorization": f"Bearer {secret}"})
            page.goto(started["url"].replace("api/v1", "dashboard"))
            yield page, psutil.Process(server.pid)


def says(page, headline, *, live):
    try:
        page.locator("h2", has_text=headline).wait_for()
        page.locator(".clock", has_text="live" if live else "last known").wait_for()
    finally:
        if folder := os.environ.get("SUPERLEARNER_SCREENSHOTS"):
            page.screenshot(path=Path(folder, re.sub(r"\W+", "-", headline) + ".png"))


@pytest.mark.full
def test_a_page_shows_an_earlier_loss_and_a_silent_scheduler(tmp_path):
    with dask_by_hand(tmp_path, ["w1"]) as address, sl.connect(address) as cluster:
        wait_for_nodes(cluster, 1)
        psutil.Process(cluster.nodes()[0].pid).kill()
        until(lambda: len(cluster.events(kind="node_joined")) == 2, 90)
        with opened(address, tmp_path) as (page, _):
            page.locator(".problem-count").click()
            page.locator(".problems", has_text=re.compile("w1 was lost.*has rejoined")).wait_for()
            with frozen(scheduler()):
                says(page, "The scheduler is not responding", live=False)
            says(page, "All is well again", live=True)


@pytest.mark.full
def test_a_page_recovers_after_a_request_has_timed_out(tmp_path):
    with dask_by_hand(tmp_path, ["w1"]) as address, sl.connect(address, state_dir=False) as cluster:
        wait_for_nodes(cluster, 1)
        with opened(address, tmp_path) as (page, _):
            says(page, "All is well", live=True)
            with frozen(scheduler()):
                url = page.url.replace("dashboard", "api/v1/distributed/cluster/status")
                assert page.request.get(url, timeout=90_000).status == 503
                page.reload()
                says(page, "not responding", live=False)
            cluster.actor(Idle, name="afterwards")
            page.locator(".sl-stage:not(.past) [data-thing=afterwards]").wait_for()


@pytest.mark.full
def test_a_page_tells_a_quiet_cluster_from_a_frozen_server_and_a_dead_scheduler(tmp_path):
    with (
        dask_by_hand(tmp_path, []) as address,
        sl.connect(address),
        opened(address, tmp_path) as (page, server),
    ):
        says(page, "No node has joined yet", live=True)
        page.wait_for_timeout(15_000)  # without nodes, there are no samples
        says(page, "No node has joined yet", live=True)
        with frozen(server):
            says(page, "This view is out of date", live=False)
        says(page, "No node has joined yet", live=True)

        page.evaluate("() => { const now = Date.now; Date.now = () => now() + 3_600_000; }")
        page.wait_for_timeout(2000)  # for a frame with the clock that was set
        says(page, "No node has joined yet", live=True)

        scheduler().kill()
        says(page, "The connection to the scheduler is lost", live=False)
        says(page, "or is unreachable", live=False)
        assert "Restart its Dask scheduler" in page.locator("header").first.inner_text()
