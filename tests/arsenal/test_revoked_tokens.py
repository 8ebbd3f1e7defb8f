"""A token that is removed, expires or is demoted stops its open pages and streams, which say why."""

import asyncio
import json
import time
import urllib.request
from contextlib import closing
from dataclasses import replace

import pytest

from superlearner.arsenal.http import tokens
from tests.support.arsenal.arsenal_kit import Running
from tests.support.arsenal.served_page import page


def remove(path):
    tokens.write(path, [token for token in tokens.read(path) if token.access != "operate"])


def change(path, **changes):
    tokens.write(path, [replace(token, **changes) for token in tokens.read(path)])


@pytest.fixture
def own_server(cluster, tmp_path):
    with closing(Running(tmp_path / "tokens.json")) as running:
        yield running


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("revoke", "why"),
    [
        (remove, "was removed"),
        (lambda path: change(path, expires=time.time() + 0.1), "has expired"),
        (lambda path: change(path, access="read"), "has changed"),
        (lambda path: path.unlink(), "was removed"),
        (lambda path: change(path, secret=""), "cannot read its token file"),
    ],
)
def test_open_page_and_stream_end(own_server, monkeypatch, revoke, why):
    monkeypatch.setattr("superlearner.server.dashboard.RECHECK_INTERVAL", 0.02)
    monkeypatch.setattr("superlearner.arsenal.http.streams.RECHECK_INTERVAL", 0.02)
    token = own_server.tokens["operate"]

    async def work():
        async with page(own_server.url, token) as opened:
            revoke(own_server.served.tokens.path)
            assert why in (await opened.until(lambda traits: "error" in traits))["error"]
            assert await opened.read() is None
            assert opened.socket.close_code == 1008

    url = f"{own_server.url}/api/v1/events/stream"
    request = urllib.request.Request(url, headers={"Authorization": f"Bearer {token}"})
    with urllib.request.urlopen(request, timeout=10) as stream:
        asyncio.run(work())
        _, _, data = stream.read().decode().partition("event: error\ndata: ")
    assert why in json.loads(data)["error"]["message"]


@pytest.mark.slow
def test_demoted_page_cannot_act_before_the_next_check(own_server, world, monkeypatch):
    monkeypatch.setattr("superlearner.server.dashboard.RECHECK_INTERVAL", 3600)
    sandbox = world.sandbox()

    async def work():
        async with page(own_server.url, own_server.tokens["operate"]) as opened:
            change(own_server.served.tokens.path, access="read")
            await opened.send(ask="send", id="1", sandbox=sandbox.id, process="Counter", text="'increment'")
            assert "answer" not in await opened.until(lambda traits: "error" in traits or "answer" in traits)

    asyncio.run(work())
    assert sandbox.get_state("Counter") == 0
