"""Unresponsive hosts are detected, whatever blocks them, and restarted if the spec says so."""

import asyncio
import time
from contextlib import closing
from itertools import chain, repeat
from unittest.mock import AsyncMock, Mock, patch

import pytest

from superlearner._util.os_compat.signals import send_signal
from superlearner._util.signal_numbers import SIGCONT, SIGSTOP
from superlearner.core.spec import Checkpoint, Resources, SandboxSpec
from superlearner.sandbox.instance import watchdog
from superlearner.sandbox.instance.watchdog import Watchdog
from tests.support.cluster.replica_kit import in_a_loop, until
from tests.support.sandbox.sandbox_kit import Refused, on_a_node

HASTY = {"on_unresponsive": "restart", "unresponsive_after": 0.5}
BY_HAND = Checkpoint(every=None)


@on_a_node
async def test_restart_restores_checkpoint(node):
    box = await node.start(checkpoint=BY_HAND, **HASTY)
    await box.call("increment")
    stored = await box.instance.checkpoint()
    send_signal((await box.instance.info())["pid"], SIGSTOP)
    told = await node.heard("instance_restarted")
    assert (told["reason"], told["restored"].version) == ("unresponsive for 0.5 s", (1, stored["seq"]))
    assert await box.call("value") == 1
    kinds = [event["kind"] for event in node.events()]
    assert kinds.index("sandbox_unresponsive") < kinds.index("host_exited")


@pytest.mark.slow
@pytest.mark.full
@on_a_node
async def test_the_restarts_count_against_the_intensity(node):
    box = await node.start(max_restarts=1, max_seconds=60.0, **HASTY)
    for _ in range(2):
        with pytest.raises(Refused):
            await box.do(lambda: time.sleep(60))
    told = await node.heard("instance_exited")
    assert (told["reason"], told["gave_up"]) == ("unresponsive for 0.5 s", True)


@pytest.mark.slow
@on_a_node
async def test_temporary_sandbox_is_not_restarted(node):
    box = await node.start(restart="temporary", **HASTY)
    with pytest.raises(Refused):
        await box.do(lambda: time.sleep(60))
    assert (await node.heard("instance_exited"))["gave_up"] is False
    assert not node.told("instance_restarted")


@pytest.mark.slow
@on_a_node
async def test_default_is_to_report_only(node):
    box = await node.start(unresponsive_after=0.5)
    pid = (await box.instance.info())["pid"]
    send_signal(pid, SIGSTOP)
    await node.heard("sandbox_unresponsive")
    assert (await box.instance.info())["responsive"] is False
    assert box.instance.responsive is False
    send_signal(pid, SIGCONT)
    await node.heard("sandbox_responsive")
    assert box.instance.responsive is True
    assert await box.call("increment") == 1
    assert (await box.instance.info())["pid"] == pid


def never_returns() -> None:
    """Keep a handler busy."""
    while True:
        time.sleep(0.01)


@pytest.mark.slow
@pytest.mark.full
@on_a_node
async def test_the_output_shows_which_handler_blocks(node):
    box = await node.start(unresponsive_after=0.5)
    blocked = box.ask("call", "counter", ("do", never_returns))
    await node.heard("sandbox_unresponsive")
    output = ""
    async with asyncio.timeout(5):
        while "in never_returns" not in output:
            await asyncio.sleep(0.01)
            output = await box.instance.logs()
    assert "This sandbox does not respond until 'counter' (Counter.handle_call) returns:" in output
    await box.instance.stop()
    await blocked


@pytest.mark.slow
@pytest.mark.full
@on_a_node
async def test_frozen_node_does_not_blame_its_hosts(node):
    box = await node.start(**HASTY)
    pid = (await box.instance.info())["pid"]
    for _ in range(2):
        time.sleep(0.8)  # noqa: ASYNC251 - this thread is the node's event loop, and it stands still
        assert await box.call("increment")
    assert not node.told("sandbox_unresponsive")
    assert (await box.instance.info())["pid"] == pid


@pytest.mark.slow
@on_a_node
async def test_slow_handler_within_limit_is_not_restarted(node):
    box = await node.start(on_unresponsive="restart", unresponsive_after=3.0)
    assert await box.do(lambda: time.sleep(1.5)) is None
    assert not node.told("sandbox_unresponsive")


@pytest.mark.slow
@on_a_node
async def test_frozen_host_can_be_stopped_and_restarted_manually(node):
    box = await node.start(unresponsive_after=0.5, shutdown=0.2)
    await box.call("increment")
    await box.instance.checkpoint()
    send_signal((await box.instance.info())["pid"], SIGSTOP)
    await node.heard("sandbox_unresponsive")
    async with asyncio.timeout(5):
        await box.instance.restart("asked for")
    assert await box.call("value") == 1
    send_signal((await box.instance.info())["pid"], SIGSTOP)
    async with asyncio.timeout(5):
        await box.instance.stop()


def test_hosts_of_a_node_are_checked_together():
    due = []

    async def start(spec):
        loop = asyncio.get_running_loop()
        with patch.object(loop, "call_at", lambda when, _: due.append(when)):
            for begun in (7.1, 7.3, 7.4):
                with patch.object(loop, "time", lambda begun=begun: begun):
                    Watchdog(Mock(), spec, Mock(), Mock(), Mock(), Mock()).limits(shared=0)

    asyncio.run(start(SandboxSpec("shop", b"")))
    assert due == [8.0, 8.0, 8.0]


@in_a_loop
async def test_the_disk_limit_still_applies_after_measurements_within_it(monkeypatch):
    monkeypatch.setattr(watchdog, "TICK", 0.001)
    process = Mock(disk_usage=AsyncMock(side_effect=chain([0, 16 * 2**20], repeat(16 * 2**20 + 1))))
    spec = SandboxSpec("shop", resources=Resources(disk="16 MiB", memory=None, processes=None))
    kill = Mock()
    with closing(Watchdog(process, spec, Mock(), kill, Mock(), Mock())) as checks:
        checks.limits(shared=0)
        await until(lambda: kill.called)
    kill.assert_called_with("disk limit 16 MiB")
