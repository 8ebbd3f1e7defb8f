"""The served dashboard, tested over the WebSocket that its page uses."""

import asyncio
import json
import re
from contextlib import AsyncExitStack
from typing import get_args

import pytest
from tornado.httpclient import HTTPClientError, HTTPRequest
from tornado.websocket import websocket_connect

import superlearner as sl
from superlearner.arsenal import shared
from superlearner.cluster.local.launch import stop_daemon
from superlearner.errors import ClusterNotFound
from superlearner.views.controls.actions import ActionName
from superlearner.views.web.broadcast import OPERATIONS
from tests.support.arsenal.arsenal_kit import BASE, JUPYTER_TOKEN, Running, by_rest, fetch
from tests.support.arsenal.examples_stored_calls import failed_calls
from tests.support.arsenal.served_page import page, runs
from tests.support.views import lab
from tests.support.views.accessibility import violations, violations_in_both_themes


def test_pages_share_one_subscription_and_release_it(server, world):
    async def work():
        async with AsyncExitStack() as stack:
            opened = [
                await stack.enter_async_context(page(server.url, server.tokens["read"])) for _ in range(10)
            ]
            broadcast = server.served.context.broadcasts[True]
            sandbox = await asyncio.to_thread(world.sandbox)
            await asyncio.gather(*(one.until(runs(sandbox.id)) for one in opened))
            assert len(broadcast.cluster.live_snapshot._watchers) == 1
            return broadcast.cluster.live_snapshot, broadcast._following

    picture, following = asyncio.run(work())
    server._do(asyncio.wait([following], timeout=10))
    assert not picture._watchers


@pytest.mark.full
def test_an_idle_dashboard_needs_little_bandwidth(server, world):
    for _ in range(9):
        world.sandbox()

    async def bytes_per_second():
        async with page(server.url, server.tokens["operate"]) as opened:
            began = (await opened.until(lambda _: opened.records))["view"]["now"]
            opened.received.clear()
            ended = (await opened.until(lambda traits: traits["view"]["now"] > began + 10))["view"]["now"]
            return len("".join(opened.received).encode()) / (ended - began)

    assert asyncio.run(bytes_per_second()) < 30_000


def test_button_respects_token_and_is_audited(server, world):
    sandbox = world.sandbox()
    before = sandbox.info().pid

    async def work():
        async with page(server.url, server.tokens["read"], sandbox.id) as reader:
            assert reader.traits["toolbar"]["for"] == sandbox.id
            await reader.press("restart", sandbox.id)
            await reader.says("This requires operate access; you have read access.")
            assert (await asyncio.to_thread(sandbox.info)).pid == before
        async with page(server.url, server.tokens["operate"], sandbox.id) as reader:
            await reader.press("restart", sandbox.id)
            await reader.says("done in")

    asyncio.run(work())
    assert sandbox.info().pid != before
    called = [
        event for event in world.cluster.events(kind="operation_called") if event.detail["who"] == "operate"
    ]
    assert (called[-1].name, called[-1].detail["parameters"]["target"]) == ("restart_sandbox", sandbox.id)


def test_the_panel_respects_tokens_and_never_logs_arguments(server, world):
    class Vault:
        def __init__(self):
            self.notes = {}

        def keep(self, text):
            self.notes["kept"] = text

    world.cluster.actor(Vault, name="vault")
    call = {"sandbox": "vault", "method": "keep", "text": "'hunter2'"}
    look = {"key": "vault", "tab": "State", "expand": []}

    async def work():
        async with page(server.url, server.tokens["operate"]) as operator:
            assert (await operator.ask("send", **call))["ok"]
            (notes,) = (await operator.ask("details", **look))["process"]["state"]
            look["expand"] = [notes["path"]]
            assert "hunter2" in str(await operator.ask("details", **look))
        async with page(server.url, server.tokens["read"]) as reader:
            seen = await reader.ask("details", **look)
            assert seen["process"]["behaviour"] == "Vault"
            assert "hunter2" not in str(seen)
            assert "requires operate" in (await reader.ask("send", **call))["error"]
            refused = await reader.ask("create", what="counter", name="", node="auto", durable=False)
            assert "requires operate" in refused["error"]
            await reader.ask("details", **look | {"key": "vault/"})  # by now, the calls above are logged

    asyncio.run(work())
    events = world.cluster.events()
    world.cluster.destroy_sandbox("vault")
    assert "hunter2" not in str(events)
    calls = [event.detail for event in events if event.detail.get("parameters", {}).get("target") == "vault"]
    assert [(call["who"], call["operation"], call["outcome"]) for call in calls] == [
        ("operate", "call_actor", "ok"),
        ("operate", "get_process_state", "ok"),
        ("read", "get_process_state", "ok"),
        ("read", "call_actor", "forbidden"),
    ]


@pytest.mark.slow
def test_a_page_shows_what_happened_before_it_was_opened(server, world):
    sandbox = world.sandbox()
    sandbox.restart()

    async def work():
        async with page(server.url, server.tokens["read"]) as opened:
            await opened.until(lambda _: opened.records)
            return [change.get("say", "") for change in opened.records[0]["changes"]]

    told = asyncio.run(work())
    assert any(f"{sandbox.id} restarted" in say for say in told)


@pytest.mark.slow
def test_a_reader_is_offered_no_action(server, world):
    sandbox = world.sandbox()

    async def work():
        async with page(server.url, server.tokens["read"], sandbox.id) as reader:
            assert reader.traits["toolbar"]["buttons"] == []
            await reader.press("rebalance", "")
            await reader.says("This requires operate access; you have read access.")

    asyncio.run(work())


def test_every_button_has_the_access_of_an_operation():
    assert set(OPERATIONS) == set(get_args(ActionName)) - {"connect"}
    assert all(name in shared() for name in OPERATIONS.values())


@pytest.mark.slow
def test_malformed_message_closes_only_that_page(server, world):
    async def work():
        async with (
            page(server.url, server.tokens["admin"]) as one,
            page(server.url, server.tokens["admin"]) as other,
        ):
            await other.send(press=5)
            await other.send(selected=None)
            await one.socket.write_message("{")
            async with asyncio.timeout(10):
                while await one.read() is not None:
                    pass
            sandbox = await asyncio.to_thread(world.sandbox)
            await other.until(runs(sandbox.id))

    asyncio.run(work())


@pytest.mark.parametrize("headers", [{}, {"Authorization": "Bearer forged"}])
def test_token_is_required(server, headers):
    async def work():
        await websocket_connect(
            HTTPRequest(f"{server.url.replace('http', 'ws')}/dashboard/live", headers=headers)
        )

    with pytest.raises(HTTPClientError, match="401"):
        asyncio.run(work())


def test_non_page_request_is_rejected(server):
    answer = fetch(f"{server.url}/dashboard/live", token=server.tokens["read"])
    assert (answer.status, answer.code) == (400, "bad_request")


@pytest.mark.slow
@pytest.mark.full
def test_a_jupyter_server_shows_the_cluster_too(jupyter, world):
    assert jupyter.fetch("/dashboard").body.decode().count(JUPYTER_TOKEN) == 0

    async def work():
        async with page(f"{jupyter.origin}{BASE}superlearner", JUPYTER_TOKEN) as opened:
            sandbox = await asyncio.to_thread(world.sandbox)
            await opened.until(runs(sandbox.id))
            assert opened.records[0]["first"] == 0

    asyncio.run(work())


@pytest.mark.slow
@pytest.mark.full
def test_page_opened_after_shutdown_shows_last_or_next_run(tmp_path):
    clusters, found = [], iter((True, False, True))

    async def connect():
        if not next(found):
            raise ClusterNotFound("There is no cluster.")
        clusters.append(await sl.Cluster(nodes=[f"node-{len(clusters)}"], asynchronous=True))
        return clusters[-1]

    async def work(url, token):
        async with page(url, token) as first:
            await first.until(lambda traits: "node-0" in traits["view"]["state"]["nodes"])
            await asyncio.to_thread(stop_daemon, clusters[0]._session.connection_info)
            ended = await first.until(lambda traits: traits["view"]["state"]["ended"])
            assert ended["view"]["state"]["glance"]["text"] == "The cluster has stopped."
            async with asyncio.timeout(20):
                while await first.read() is not None:
                    pass
        async with page(url, token) as second:
            await second.until(lambda traits: "There is no cluster." in traits.get("error", ""))
            assert second.traits["view"]["state"] == ended["view"]["state"]
            assert second.records[0]["changes"]
        async with page(url, token) as third:
            await third.until(lambda traits: "node-1" in traits["view"]["state"]["nodes"])

    running = Running(tmp_path / "tokens.json", connect=connect)
    try:
        asyncio.run(work(running.url, running.tokens["read"]))
    finally:
        running.close()


def in_a_browser(test):
    for mark in lab.marks():
        test = mark(test)
    return test


@in_a_browser
def test_a_counter_keeps_its_count_through_a_migration_and_a_killed_node(server, world):
    """By keyboard alone."""
    with lab.browser_page(1366, 650, password=server.tokens["admin"]) as shown:
        errors = []
        shown.on("pageerror", lambda error: errors.append(error.message))
        shown.goto(f"{server.url}/dashboard")
        panel = shown.get_by_role("region", name="Details")

        def tab_to(target):
            target.wait_for()
            for _ in range(80):
                if target.evaluate("target => target === document.activeElement"):
                    return
                shown.keyboard.press("Tab")
            pytest.fail(f"Tab does not reach {target}")

        def press(name, within=panel):
            tab_to(within.get_by_role("button", name=name, exact=True, disabled=False))
            shown.keyboard.press("Enter")

        def type_in(label, text):
            tab_to(shown.get_by_label(label).locator("visible=true").last)
            shown.keyboard.type(text)

        press("Create…", shown)
        type_in(re.compile("^Name"), "tally")
        type_in(re.compile("^Nodeany"), "alpha")
        type_in("Durable", " ")
        press("Create")
        type_in("Arguments", "41\n")
        panel.get_by_text("→ 41").wait_for()
        panel.locator("mark", has_text="41").wait_for()
        assert ".increment(41).result()" in panel.locator("code").inner_text()
        assert violations_in_both_themes(shown) == []

        press("Migrate…")
        press("to beta")
        panel.get_by_text("Now running on beta").wait_for()
        press("beta")
        press("Kill")
        press("Yes, kill beta")
        shown.locator(".log", has_text=re.compile("beta (is|was) lost")).wait_for()
        shown.locator("[data-thing=tally][data-status=running][data-epoch='3']").wait_for()
        type_in("Find a sandbox", "tally\n")
        type_in("Arguments", "\n")
        panel.get_by_text("→ 42").wait_for()
        shown.locator("[data-thing='@beta'][data-status=up]").wait_for()
        assert errors == []
    assert world.cluster.actor("tally").count == 42
    world.cluster.destroy_sandbox("tally")


@pytest.mark.full
@in_a_browser
def test_every_tab_shows_text_as_text_and_only_while_live(server, world):
    class Diary:
        def write(self, text):
            self.last = text
            print(text, flush=True)  # noqa: T201

    diary = world.cluster.actor(Diary, name="diary", checkpoint=sl.Checkpoint(every=None))
    diary.write("<img src=x>").result()
    with lab.browser_page(1366, 650, password=server.tokens["operate"]) as shown:
        sent = []
        shown.on("websocket", lambda socket: socket.on("framesent", lambda frame: sent.append(frame)))  # noqa: PLW0108 - it cannot wrap a builtin
        shown.goto(f"{server.url}/dashboard")
        content = shown.get_by_role("tabpanel")

        def tab(name, text):
            shown.get_by_role("tab", name=name).click()
            content.get_by_text(text).locator("visible=true").first.wait_for()
            assert violations(shown) == []

        def is_silent():
            shown.wait_for_timeout(200)
            sent.clear()
            shown.wait_for_timeout(2500)
            return not sent

        shown.locator("[data-thing=diary]").press("Enter")
        shown.click("[data-action=checkpoint]")
        shown.locator(".outcome", has_text="done in").wait_for()
        tab("Log", "<img src=x>")
        diary.write("later").result()
        shown.get_by_label("Search the log").fill("LAT")
        content.get_by_text("1 of 2 lines").wait_for()
        tab("Processes", "root")
        tab("Options", "durability")
        tab("Story", "It was created on")
        tab("Checkpoints", "Restore")
        content.get_by_role("button", name="Restore").first.click()
        shown.get_by_role("button", name="Yes, restore diary").click()
        tab("State", "'<img src=x>'")
        assert not is_silent()

        shown.get_by_role("button", name="Pause").click()
        assert content.inner_text().strip() == "Further details are not recorded: they are shown only live."
        assert shown.locator(".send").is_hidden()
        assert is_silent()
        shown.get_by_role("button", name="Live", exact=True).click()
        shown.get_by_label("Close the details").click()
        assert is_silent()
    world.cluster.destroy_sandbox("diary")


@pytest.mark.full
@in_a_browser
def test_page_keeps_view_during_outage_and_reconnects(world, tmp_path):
    sandbox, tokens = world.sandbox(), tmp_path / "tokens.json"
    running = Running(tokens)
    try:
        with lab.browser_page(password=running.tokens["operate"]) as shown:
            errors = []
            shown.on("pageerror", errors.append)
            shown.goto(f"{running.url}/dashboard")
            thing = shown.locator(f"[data-thing='{sandbox.id}']")
            thing.click()
            running.close()
            shown.locator("h2", has_text="Reconnecting").wait_for()
            assert thing.is_visible()
            assert shown.locator("[data-action]").count() == 0
            running = Running(tokens, port=running.served.port)
            shown.click("[data-action=restart]")
            shown.locator(".outcome", has_text=f"Restarting {sandbox.id} … done in").wait_for()
            assert sandbox.info().restarts == 1
            shown.locator("summary", has_text="Tables").click()
            with shown.expect_download() as download:
                shown.get_by_role("button", name="Save run as a web page").click()
            assert shown.url == f"{running.url}/dashboard"
            download.value.save_as(tmp_path / "run.html")
            shown.goto((tmp_path / "run.html").as_uri())
            thing.wait_for()
            shown.locator("summary", has_text="Tables").click()
            assert shown.get_by_role("button", name="Save run as a web page").count() == 0
            assert errors == []
    finally:
        running.close()


def test_only_operators_get_the_arguments_and_tracebacks_of_failed_calls(server, world):
    (call,) = failed_calls(world, "moonlight")
    for level, text in {"read": "charge(…)", "operate": "charge('moonlight')"}.items():
        listed = by_rest(
            server.url, server.tokens[level], shared().get("list_failed_calls"), {"actor": call.holder}
        )
        (row,) = json.loads(listed.body)["calls"]
        assert (row["call"], row["attempts"]) == (text, 1)
        assert "in charge" in row["traceback"] if level == "operate" else row["traceback"] == ""
    call.discard()


@pytest.mark.full
@in_a_browser
def test_an_operator_retries_and_discards_failed_calls_and_a_reader_only_looks(server, world):
    holder = failed_calls(world, "<b>tea</b>", "cake", "jam", "milk")[0].holder

    def open_tab(shown):
        shown.goto(f"{server.url}/dashboard")
        shown.locator(f"[data-thing='{holder}']").press("Enter")
        shown.get_by_role("tab", name="Failed calls").click()
        content = shown.get_by_role("tabpanel")
        content.get_by_text("the processor is unreachable").first.wait_for()
        assert violations(shown) == []
        return content

    with lab.browser_page(1366, 650, password=server.tokens["read"]) as shown:
        content = open_tab(shown)
        assert "cake" not in content.inner_text()
        assert "in charge" not in content.text_content()
        assert content.get_by_role("button").count() == 0

    with lab.browser_page(1366, 650, password=server.tokens["operate"]) as shown:
        content = open_tab(shown)
        content.get_by_text("Traceback", exact=True).last.press("Enter")
        traceback = content.get_by_role("group", name=f"Traceback of {holder}.charge('milk')")
        assert "in charge" in traceback.inner_text()
        content.get_by_role("button", name=f"Discard {holder}.charge('cake')").press("Enter")
        confirm = content.get_by_role("button", name="Yes, discard")
        confirm.wait_for()
        assert len(world.cluster.failed_calls(holder)) == 4
        confirm.click()
        content.get_by_text("was discarded").wait_for()
        content.get_by_role("button", name=f"Retry {holder}.charge('<b>tea</b>')").click()
        retry_all = content.get_by_role("button", name="Retry all 2")
        retry_all.wait_for()
        assert traceback.is_visible()
        retry_all.press("Enter")
        content.get_by_text("Retried 2 of the calls.").wait_for()
        content.get_by_text("It holds no failed stored calls.").wait_for()
    world.cluster.wait_for_deliveries(timeout=60)
    assert world.cluster.actor(holder).charged == ["<b>tea</b>", "jam", "milk"]
