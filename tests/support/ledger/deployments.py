"""The kinds of cluster and manager on which a plan runs, each with two clients and the operations that it supports."""

import asyncio
import logging
import subprocess
import sys

import superlearner as sl

ANYWHERE = ("restart", "restart", "reload", "roll_back", "checkpoint", "restore")
ON_NODES = ("migrate", "migrate", "drain", "rebalance", "remove_node", "add_node")


class Local:
    """A ``sl.Cluster(state_dir=)``."""

    verbs = (*ANYWHERE, *ON_NODES, "recreate", "restart_group")
    crashes = ("kill_sandbox", "kill_node")
    clients = ()

    def __init__(self, folder):
        self.state_dir = f"{folder}/kept"
        self.folder = folder

    async def __aenter__(self):
        await self.open()
        return self

    async def __aexit__(self, *_):
        await self.close()

    async def open(self):
        first = await sl.Cluster(nodes=3, state_dir=self.state_dir, asynchronous=True)
        self.clients = [first, await sl.connect(first.address, security=first.security, asynchronous=True)]

    async def close(self):
        """Stop with the state kept; return what that has printed."""
        for client in reversed(self.clients):
            await client.close()
        return ""

    async def first_nodes(self):
        """Return the nodes on which sandboxes are created."""
        return [node.name for node in await self.clients[0].nodes()]

    async def take_away(self, client, verb, node):
        await getattr(client, verb)(node.name)


class Simulated(Local):
    """A seed gives the same plan as on `Local`. Both clients share one connection."""

    def __init__(self, cluster):
        self.clients = [cluster.awaited()] * 2


class Reopened(Local):
    verbs = ("reopen", "reopen", "reopen", "restart", "migrate", "reload")


class Daemon(Reopened):
    """The cluster of ``superlearner start``."""

    async def command(self, *words):
        command = [sys.executable, "-m", "superlearner", *words]
        return await asyncio.to_thread(subprocess.check_output, command, stderr=subprocess.STDOUT, text=True)

    async def open(self):
        await self.command("start")
        self.clients = [await sl.connect(asynchronous=True) for _ in range(2)]

    async def close(self):
        return await self.command("stop", "--keep", "--yes") + await super().close()


class Dask(Local):
    """Dask's own ``LocalCluster``, without a state directory."""

    verbs = ("retire", "retire", "client_restart", "client_restart", "drain", "restart", "migrate")
    crashes = ("kill_sandbox",)

    async def open(self):
        from distributed import Client, LocalCluster

        self.dask = await LocalCluster(
            n_workers=3,
            threads_per_worker=1,
            host="127.0.0.1",
            dashboard_address="127.0.0.1:0",
            local_directory=self.folder,
            silence_logs=logging.CRITICAL,
            asynchronous=True,
        )
        self.client = await Client(self.dask, asynchronous=True)
        self.clients = [
            await sl.connect(self.dask.scheduler_address, asynchronous=True, state_dir=False)
            for _ in range(2)
        ]
        self.was_restarted = False
        self.changing_workers = asyncio.Lock()  # Dask's restart fails if a worker leaves meanwhile

    async def close(self):
        await super().close()
        await self.client.close()
        await self.dask.close()
        return ""

    async def take_away(self, client, verb, node):
        async with self.changing_workers:
            if verb == "retire":
                await self.client.retire_workers([node.address])
            else:
                await super().take_away(client, verb, node)

    async def restart_workers(self):
        if not self.was_restarted:  # the manual asks for 15 s between two restarts
            self.was_restarted = True
            async with self.changing_workers:
                await self.client.restart()


class Manager(Local):
    """A `LocalSandboxManager`."""

    verbs = (*ANYWHERE, "recreate", "restart_group", "reopen", "reopen", "reopen")
    crashes = ("kill_sandbox",)

    async def open(self):
        self.clients = [await sl.LocalSandboxManager(self.state_dir, asynchronous=True)] * 2

    async def first_nodes(self):
        return ["local"] * 2


class Dual(Manager):
    """A `DualSandboxManager`, whose cluster keeps running while it is reopened."""

    verbs = ("promote", "promote", "restart", "reload", "reopen")

    async def __aenter__(self):
        self.cluster = await sl.Cluster(nodes=1, asynchronous=True)
        return await super().__aenter__()

    async def __aexit__(self, *_):
        await self.close()
        await self.cluster.close()

    async def open(self):
        manager = await sl.DualSandboxManager(self.cluster, state_dir=self.state_dir, asynchronous=True)
        self.clients = [manager] * 2


DEPLOYMENTS = {
    kind.__name__.lower(): kind for kind in (Simulated, Local, Reopened, Daemon, Dask, Manager, Dual)
}
