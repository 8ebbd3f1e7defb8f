"""Spare hosts: there are as many as wanted, any sandbox can use them, and none is left behind."""

import asyncio
import os
import signal
import socket

import psutil
import pytest

from superlearner.core.spec import Resources
from superlearner.errors import StartFailed
from superlearner.sandbox.instance.host_connection import load_frame
from superlearner.sandbox.spawn.forkserver import ForkServer
from tests.support.sandbox.sandbox_kit import descriptors, on_a_node

pytestmark = [pytest.mark.slow, pytest.mark.full]


def refuse():
    raise ValueError("no such plan")


class Unloadable:
    """An application that raises an error where it is loaded."""

    def __reduce__(self):
        return refuse, ()


class Standing:
    """The wanted number of spare hosts, and an event for when it is reached."""

    def __init__(self, node, count):
        self.count = count
        self._as_wanted = asyncio.Event()
        self.server = node.fork_server = ForkServer(spares=self)

    def __call__(self):
        if len(self.server.spares) == self.count:
            self._as_wanted.set()
        return self.count

    async def by(self, count):
        """Set the wanted number, and return the pids of the spare hosts."""
        self.count = count
        self.server.adjust_spares()
        return await self.again()

    async def again(self):
        """Wait until there are as many spare hosts as wanted, after a start."""
        self._as_wanted.clear()
        async with asyncio.timeout(20):
            await self._as_wanted.wait()
        return self.server.spares


@on_a_node
async def test_start_uses_a_spare_host(node):
    standing = Standing(node, 2)
    await node.fork_server.start()
    spares = await standing.by(2)
    assert all(map(psutil.pid_exists, spares))
    assert not node.fork_server.hosts
    boxes = [await node.start(id=id) for id in ("shop", "bank", "post")]
    pids = {(await box.instance.info())["pid"] for box in boxes}
    assert spares < pids
    assert node.fork_server.hosts == pids
    assert [await box.call("increment") for box in boxes] == [1, 1, 1]


@on_a_node
async def test_spare_preloads_application_and_exits_if_unused(node):
    standing = Standing(node, 0)
    await node.fork_server.start()
    box = node.box()
    load = load_frame(box.instance.spec)
    await node.fork_server.prepare(load)
    (expected,) = node.fork_server.spares
    (spare,) = node.fork_server._spares
    assert b"Loaded" in spare.socket.recv(100, socket.MSG_PEEK)
    other = await node.start(id="bank")
    assert (await other.instance.info())["pid"] != expected
    assert (await box.instance.start())["pid"] == expected
    await node.fork_server.prepare(load)
    (surplus,) = node.fork_server.spares
    await node.fork_server.prepare(load)  # there is one already
    assert await standing.again() == frozenset()
    assert not psutil.pid_exists(surplus)
    assert await box.call("increment") == 1


@on_a_node
async def test_preload_failure_surfaces_at_start(node):
    await node.fork_server.start()
    box = node.box(Unloadable())
    await node.fork_server.prepare(load_frame(box.instance.spec))
    with pytest.raises(StartFailed, match="no such plan"):
        await box.instance.start()


@on_a_node
async def test_preloading_host_can_be_taken_or_killed(node):
    standing = Standing(node, 0)
    server = standing.server
    await server.start()
    before = descriptors()
    box = node.box()

    async def begin():
        """Return once the host has got the application, which it has not loaded yet."""
        (pid,) = await standing.by(1)
        os.kill(pid, signal.SIGSTOP)
        preparing = asyncio.create_task(server.prepare(load_frame(box.instance.spec)))
        await asyncio.sleep(0)
        assert server.spares == {pid}
        return preparing, pid

    preparing, taken = await begin()
    starting = asyncio.create_task(box.instance.start())
    await asyncio.sleep(0)
    os.kill(taken, signal.SIGCONT)
    assert (await starting)["pid"] == taken
    await preparing
    assert await box.call("increment") == 1
    await box.instance.stop()
    preparing, killed = await begin()
    os.kill(killed, signal.SIGKILL)
    await preparing
    await server.kill_group(killed)
    await standing.by(0)
    assert descriptors() == before


@on_a_node
async def test_start_replenishes_the_spares(node):
    standing = Standing(node, 1)
    await node.fork_server.start()
    before = await standing.by(1)
    await node.start()
    after = await standing.again()
    assert len(after) == 1
    assert after != before


@on_a_node
async def test_spare_takes_limits_and_name_of_sandbox(node):
    standing = Standing(node, 1)
    await node.fork_server.start()
    await standing.by(1)
    box = await node.start(resources=Resources(open_files=77))
    host = psutil.Process((await box.instance.info())["pid"])
    assert host.rlimit(psutil.RLIMIT_NOFILE) == (77, 77)
    assert host.name() == "sl:shop"


@on_a_node
async def test_surplus_spares_exit(node):
    standing = Standing(node, 3)
    await node.fork_server.start()
    before = descriptors()
    three = await standing.by(3)
    standing.count = 1
    await node.fork_server.trim_spares()
    assert len(node.fork_server.spares) == 1
    assert sum(map(psutil.pid_exists, three)) == 1
    assert await standing.by(0) == frozenset()
    assert not any(map(psutil.pid_exists, three))
    assert descriptors() == before


@on_a_node
async def test_dead_spare_is_not_used(node):
    standing = Standing(node, 2)
    await node.fork_server.start()
    victim, other = await standing.by(2)
    os.kill(victim, signal.SIGKILL)
    await node.fork_server.kill_group(victim)  # the server reports the exit before it replies
    assert node.fork_server.spares == {other}
    box = await node.start()
    assert (await box.instance.info())["pid"] == other


@on_a_node
async def test_spares_exit_with_the_server(node):
    standing = Standing(node, 2)
    await node.fork_server.start()
    spares = await standing.by(2)
    await node.fork_server.close()
    assert not any(map(psutil.pid_exists, spares))
    assert node.fork_server.spares == frozenset()
