"""Real hosts behind real sockets, but in the caller's thread, where a trace function sees both ends of a call."""

import asyncio
import os
import socket

from superlearner.sandbox.host.main import Host
from superlearner.sandbox.limits.limits import ExitStatus
from superlearner.sandbox.spawn.forkserver import ForkServer, HostProcess


class _InThread(HostProcess):
    def signal(self, number: int) -> None:
        raise NotImplementedError("a host in this thread cannot be signalled")


class InThreadHosts(ForkServer):
    """Starts each host as a task of the running loop; it can only stop gracefully."""

    forks = False

    async def host(self) -> HostProcess:
        ours, theirs = socket.socketpair()
        output, unused = os.pipe()
        os.close(unused)

        async def live() -> ExitStatus:
            return ExitStatus(await Host(lambda _title, _limits: None).run(theirs))

        return _InThread(os.getpid(), ours, output, os.devnull, 0, asyncio.create_task(live()))

    async def kill_group(self, pid: int) -> None:
        """Do nothing: the host has stopped by now."""
