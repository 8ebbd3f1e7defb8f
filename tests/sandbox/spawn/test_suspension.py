"""The fork server suspends hosts while the lease is expired, and resumes them with their memory."""

import asyncio
import os
import signal
import tempfile
import time
from contextlib import asynccontextmanager

import psutil
import pytest

from superlearner.sandbox.limits.usage import is_stopped
from superlearner.sandbox.spawn.shared_lease import SharedLease
from tests.support.pace import scaled
from tests.support.sandbox.sandbox_kit import new_server, on_a_node

pytestmark = pytest.mark.slow


@asynccontextmanager
async def leased(node):
    node.fork_server = new_server()
    folder = tempfile.TemporaryDirectory()
    lease = SharedLease.create() if node.fork_server.forks else SharedLease.create_in(folder.name)
    lease.grant(time.monotonic() + 60)
    node.fork_server.enforce(lease)
    try:
        yield lease
    finally:
        lease.close()
        folder.cleanup()


async def until(condition):
    async with asyncio.timeout(20):
        while not condition():  # noqa: ASYNC110 - only a parent is notified of a stop
            await asyncio.sleep(0.005)


async def expire(node, lease):
    lease.grant(0.0)
    os.kill(node.fork_server.pid, signal.SIGCHLD)  # it would sleep until the expiry that it has read
    await until(lambda: lease.suspended_since(time.monotonic()))


@on_a_node
async def test_a_suspended_host_is_not_blamed_and_resumes_with_its_memory(node):
    async with leased(node) as lease:
        box = await node.start(unresponsive_after=scaled(0.5), on_unresponsive="restart")
        assert await box.call("increment") == 1
        pid = await box.do(os.getpid)
        await expire(node, lease)
        await until(lambda: is_stopped(pid))
        os.kill(pid, signal.SIGCONT)
        await until(lambda: is_stopped(pid))
        await asyncio.sleep(scaled(0.8))
        lease.renew(time.monotonic() + 60)
        assert await box.call("increment") == 2
        assert await box.do(os.getpid) == pid


@pytest.mark.full
@on_a_node
async def test_a_host_that_was_paused_before_the_suspension_stays_paused(node):
    async with leased(node) as lease:
        box = await node.start()
        pid = await box.do(os.getpid)
        os.kill(pid, signal.SIGSTOP)
        await until(lambda: is_stopped(pid))
        await expire(node, lease)
        lease.grant(time.monotonic() + 60)
        await until(lambda: not lease.suspended_since(time.monotonic()))
        assert is_stopped(pid)
        os.kill(pid, signal.SIGCONT)


@pytest.mark.full
@on_a_node
async def test_fencing_does_not_wait_for_a_suspended_start(node):
    async with leased(node) as lease:
        await node.fork_server.start()
        await expire(node, lease)
        instance = node.box().instance
        starting = asyncio.create_task(instance.start())
        await until(
            lambda: any(is_stopped(one.pid) for one in psutil.Process(node.fork_server.pid).children())
        )
        try:
            await asyncio.wait_for(instance.fence(), scaled(3))
        finally:
            lease.grant(time.monotonic() + 60)
        await asyncio.gather(starting, return_exceptions=True)
        assert instance.status == "stopped"


@pytest.mark.full
@on_a_node
async def test_a_start_during_a_suspension_does_not_time_out(node):
    async with leased(node) as lease:
        await node.start()
        await expire(node, lease)
        starting = asyncio.create_task(node.start(id="late", start_timeout=scaled(0.5)))
        await asyncio.sleep(scaled(0.8))
        assert not starting.done()
        lease.grant(time.monotonic() + 60)
        assert await (await starting).call("increment") == 1
