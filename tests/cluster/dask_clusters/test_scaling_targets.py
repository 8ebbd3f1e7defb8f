"""What Dask is told about the workers that sandboxes need. `test_batch_jobs` follows whole jobs."""

import asyncio
from contextlib import asynccontextmanager

import pytest
from distributed import Client, Scheduler, SpecCluster, Worker
from distributed.utils import get_ip

import superlearner as sl
from superlearner import otp
from superlearner.cluster.node.commands import Commands
from superlearner.errors import SuperlearnerError
from tests.support.pace import scaled

LOOPBACK = {"host": "127.0.0.1", "dashboard_address": "127.0.0.1:0", "dashboard": False}


class Echo(otp.GenServer):
    def handle_call(self, request, sender, state):
        return otp.Reply(request, state)


@pytest.fixture(autouse=True)
def no_route_lookup(monkeypatch):
    """Dask would find its own address by the route to a public one."""
    monkeypatch.setattr(get_ip, "__defaults__", ("127.0.0.1", 80))


async def fail_to_restart(**_options):
    raise RuntimeError("no nanny has responded")


@asynccontextmanager
async def two_workers(folder):
    worker = {"cls": Worker, "options": {"nthreads": 1, "local_directory": folder, **LOOPBACK}}
    scheduler = {"cls": Scheduler, "options": LOOPBACK}
    async with SpecCluster({"alpha": worker, "beta": worker}, scheduler, worker, asynchronous=True) as dask:
        dask.scheduler.handlers["restart_workers"] = fail_to_restart
        async with (
            Client(dask, asynchronous=True, set_as_default=False) as client,
            sl.connect(client, asynchronous=True, state_dir=False) as cluster,
            asyncio.timeout(scaled(30)),
        ):
            yield dask, client, cluster


async def until_status(sandbox, status):
    while (await sandbox.info()).status != status:  # noqa: ASYNC110
        await asyncio.sleep(0.01)


def test_dask_keeps_and_pauses_only_the_workers_that_it_must(tmp_path, monkeypatch):
    """One scenario, because starting the workers takes most of the time."""
    wound_down = []
    wind_down = Commands.wind_down

    async def note_wind_down(self, tentative):
        wound_down.append(self)
        await wind_down(self, tentative)

    monkeypatch.setattr(Commands, "wind_down", note_wind_down)

    async def scenario():
        async with two_workers(tmp_path) as (dask, client, cluster):
            scheduler = dask.scheduler

            def create(name, node):
                return cluster.create_sandbox(
                    name, otp.child(Echo, name="echo"), node=node, restart="temporary"
                )

            def to_close(**options):
                return [scheduler.workers[address].name for address in scheduler.workers_to_close(**options)]

            async def until_held(sandboxes):
                # Dask's own target counts the task that holds each sandbox, which begins and ends a little later.
                while [task.state for task in scheduler.tasks.values()] != ["memory"] * sandboxes:  # noqa: ASYNC110
                    await asyncio.sleep(0.01)

            stops, fails, other = await asyncio.gather(
                create("stops", "alpha"), create("fails", "alpha"), create("other", "beta")
            )
            await until_held(3)
            assert (scheduler.adaptive_target(), to_close(), to_close(n=1)) == (2, [], ["beta"])

            addresses = list(scheduler.workers)
            for workers, expected in [(addresses[:1], 0), (addresses, 2)]:
                with pytest.raises(RuntimeError, match="no nanny"):
                    await client.scheduler.restart_workers(workers=workers)
                assert len(wound_down) == expected
            assert [await one.call("echo", "hello") for one in (stops, other)] == ["hello", "hello"]

            adaptive = dask.adapt(minimum=2, maximum=3, interval="1h")
            with pytest.raises(SuperlearnerError, match="nowhere"):  # no new worker would have that name
                await create("pinned", "nowhere")
            adaptive.stop()

            await other.stop()
            await until_held(2)
            assert (scheduler.adaptive_target(), to_close()) == (1, ["beta"])

            await cluster.chaos.kill_sandbox("fails")
            await until_status(fails, "failed")
            await stops.crash("root", "shutdown")
            await until_status(stops, "stopped")
            await until_held(0)
            assert scheduler.adaptive_target() == 0

    asyncio.run(scenario())
