"""The edges of the server's checks: tokens, origins, confirmations, retries and limits. No cluster is needed."""

import asyncio
import http.client
import os
import time
from contextlib import closing
from unittest import mock

import pytest
from click.testing import CliRunner
from tornado.httpclient import HTTPRequest
from tornado.websocket import websocket_connect

from superlearner.arsenal.access import Token, find_token
from superlearner.arsenal.errors import NotConfirmed
from superlearner.arsenal.http import tokens
from superlearner.arsenal.http.context import Limits
from superlearner.cli.app import main
from superlearner.errors import ClusterClosed, ClusterNotFound
from tests.support.arsenal.arsenal_kit import Running, fetch

TOKEN = Token("ann", "admin", "0123456789" * 4)
SHOP = "/api/v1/distributed/sandboxes/shop"


@pytest.fixture
def path(tmp_path):
    tokens.write(tmp_path / "tokens.json", [TOKEN])
    return tmp_path / "tokens.json"


def serving(path, cluster=None, **limits):
    async def connect():
        if cluster is None:
            raise ClusterNotFound("There is no cluster.")
        return cluster

    return closing(Running(path, connect=connect, limits=Limits(**limits)))


def test_token_expires_on_time():
    token = Token("ann", "read", TOKEN.secret, expires=10.0)
    assert [find_token([token], token.secret, now) for now in (9.9, 10.0)] == [token, None]


def test_only_the_whole_secret_is_accepted():
    for guess in ("", TOKEN.secret[:-1], TOKEN.secret[1:], TOKEN.secret + "0"):
        assert find_token([TOKEN], guess, 0.0) is None


def test_added_token_has_its_access_and_lifetime(path):
    before = time.time()
    CliRunner().invoke(
        main, ["token", "add", "ci", "--access", "read", "--hours", "2", "--token-file", str(path)]
    )
    _, added = tokens.read(path)
    assert added.access == "read"
    assert before + 7200 <= added.expires <= time.time() + 7200


def test_token_file_of_another_user_is_refused(path, monkeypatch):
    monkeypatch.setattr(tokens, "is_own", lambda _: False)
    with pytest.raises(tokens.InvalidTokenFile, match="other users"):
        tokens.read(path)


def test_short_secret_is_refused(path):
    tokens.write(path, [Token("ann", "read", "x" * 15)])
    with pytest.raises(tokens.InvalidTokenFile, match="too short"):
        tokens.read(path)


def test_token_file_that_is_edited_in_place_is_read_again(path):
    os.utime(path, (1, 1))
    file = tokens.TokenFile(path)
    path.write_text('{"tokens": []}')
    assert file.find_token(TOKEN.secret) is None


@pytest.mark.parametrize(
    "headers", [{"Sec-Fetch-Site": "same-site"}, {"Host": "192.0.2.1"}], ids=["site", "host"]
)
def test_neighbouring_site_and_foreign_address_are_refused(path, headers):
    with serving(path) as running:
        assert fetch(f"{running.url}/x", token=TOKEN.secret, headers=headers).code == "wrong_origin"


def test_two_authorization_headers_are_refused(path):
    with (
        serving(path) as running,
        closing(http.client.HTTPConnection("127.0.0.1", running.served.port, timeout=30)) as connection,
    ):
        connection.putrequest("GET", "/x")
        for _ in range(2):
            connection.putheader("Authorization", f"Bearer {TOKEN.secret}")
        connection.endheaders()
        assert connection.getresponse().status == 401


def test_wrong_tokens_are_rate_limited_without_locking_out_a_valid_one(path):
    with serving(path, stranger_rate=0.001, stranger_burst=1) as running:
        statuses = [fetch(f"{running.url}/x", token=token).status for token in ("a", "b", TOKEN.secret)]
    assert statuses == [401, 429, 404]


def test_confirm_false_does_not_confirm(path):
    cluster = mock.AsyncMock()
    with serving(path, cluster) as running:
        answer = fetch(f"{running.url}{SHOP}?confirm=false", token=TOKEN.secret, method="DELETE")
    assert answer.code == NotConfirmed.code
    cluster.destroy_sandbox.assert_not_called()


def test_a_misplaced_parameter_is_told_where_it_belongs(path):
    cluster = mock.AsyncMock()
    with serving(path, cluster) as running:
        url = f"{running.url}/api/v1/distributed/nodes/beta/drains"
        answer = fetch(url, token=TOKEN.secret, method="POST", body={"confirm": True})
        misplaced = fetch(
            f"{running.url}/api/v1/distributed/nodes?name=delta", token=TOKEN.secret, method="POST"
        )
    assert "belong in the JSON body" in str(misplaced.body)
    assert "?confirm=true" in str(answer.body)
    cluster.drain.assert_not_called()


def test_action_is_not_repeated_after_a_lost_connection(path):
    cluster = mock.AsyncMock()
    restart = mock.AsyncMock(side_effect=ClusterClosed("It has stopped."))
    cluster.sandbox = lambda _id: mock.Mock(restart=restart)
    with serving(path, cluster) as running:
        fetch(f"{running.url}{SHOP}/restarts", token=TOKEN.secret, method="POST")
    restart.assert_called_once()


def test_streams_and_pages_are_limited(path):
    with serving(path, streams=0) as running:
        for route in ("/api/v1/events/stream", "/dashboard/live"):
            assert (
                fetch(running.url + route, token=TOKEN.secret, headers={"Upgrade": "websocket"}).status == 429
            )


def test_closed_page_frees_its_place(path):
    async def visit(running):
        url = f"ws://127.0.0.1:{running.served.port}/dashboard/live"
        socket = await websocket_connect(
            HTTPRequest(url, headers={"Authorization": f"Bearer {TOKEN.secret}"})
        )
        assert "no cluster" in await socket.read_message()
        assert await socket.read_message() is None
        socket.close()
        async with asyncio.timeout(10):
            while running.served.context.streams:  # noqa: ASYNC110 - on the server's thread
                await asyncio.sleep(0.01)

    with serving(path) as running:
        asyncio.run(visit(running))
