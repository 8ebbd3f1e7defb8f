"""Type-checked by test_typing.py, never run. Each ``type: ignore`` asserts a rejection: unused ones are errors."""

from typing import Any, Literal, assert_type

from superlearner import (
    Actor,
    Cluster,
    DualSandboxManager,
    LocalSandboxManager,
    Sandbox,
    connect,
    dashboard,
    open_history,
)
from superlearner.cluster.client.manager import Manager
from superlearner.core.info import ClusterStatus, Migration, ProcessInfo
from superlearner.testing.virtual.cluster import VirtualCluster
from superlearner.views import Recording, series_panel, watch


def real_or_simulated() -> None:
    def find(cluster: Manager) -> Actor:
        return cluster.actor("counter")

    async def find_async(cluster: Manager[Literal[True]]) -> Actor:
        return await cluster.actor("counter")

    find(Cluster(state_dir="state"))
    find(VirtualCluster())
    _ = find_async(Cluster(asynchronous=True))
    _ = find_async(VirtualCluster(asynchronous=True))


async def blocking() -> None:
    with Cluster() as cluster:
        assert_type(cluster.status(), ClusterStatus)
        assert_type(cluster.create_sandbox("shop", object), Sandbox)
        assert_type(cluster.sandbox("shop").tree(), ProcessInfo)
        assert_type(cluster.sandbox("shop").checkpoint()["nodes"], list[str])
        assert_type(cluster.actor("counter"), Actor)
        with cluster.chaos.cut("alpha", "beta") as fault:
            assert_type(fault.revert(), bool)
        assert_type(cluster.run(cluster.awaited().status()), ClusterStatus)
        await cluster.status()  # type: ignore[misc]
        cluster.drain(1)  # type: ignore[arg-type]
    assert_type(connect().status(), ClusterStatus)


async def asynchronous() -> None:
    async with Cluster(asynchronous=True) as cluster:
        assert_type(await cluster.status(), ClusterStatus)
        shop = await cluster.create_sandbox("shop", object)
        assert_type(shop, Sandbox[Literal[True]])
        assert_type(await shop.tree(), ProcessInfo)
        assert_type(await shop.cluster.status(), ClusterStatus)
        async with cluster.chaos.cut("alpha", "beta") as fault:
            assert_type(await fault.revert(), bool)
        assert_type(cluster.time(), float)
        assert_type(cluster.blocking().status(), ClusterStatus)
        await cluster.ops.learn()
        _: ClusterStatus = cluster.status()  # type: ignore[assignment]
        cluster.destroy_sandbox("shop")  # type: ignore[unused-coroutine]
    assert_type(await (await connect(asynchronous=True)).status(), ClusterStatus)


async def other_managers() -> None:
    assert_type(LocalSandboxManager().status(), ClusterStatus)
    assert_type(await LocalSandboxManager(asynchronous=True).status(), ClusterStatus)
    assert_type(await DualSandboxManager(asynchronous=True).promote("shop"), Migration)
    assert_type(await VirtualCluster(asynchronous=True).status(), ClusterStatus)


def unknown_mode(flag: bool) -> None:
    assert_type(connect(asynchronous=flag).status(), Any)


def views_accept_their_subjects(cluster: Cluster, actor: Actor) -> None:
    for shown in (cluster, LocalSandboxManager(), VirtualCluster(), open_history()):
        dashboard(shown)
        series_panel(shown)
    watch(cluster)
    Recording(cluster)
    watch(cluster.sandbox("shop"))
    series_panel(actor)
