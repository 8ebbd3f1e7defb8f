"""The checks of ``doctor --address``: reachability, versions and the state directory of a Dask cluster."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace

from distributed import Client

from superlearner import setting
from superlearner.cli.doctor_check import Check
from superlearner.cli.doctor_fallbacks import check_fallbacks
from superlearner.cluster.client.connection.routes import NodeRoutes
from superlearner.cluster.client.connection.transport import ClusterTransport
from superlearner.cluster.control import install, store_check, versions
from superlearner.cluster.storage import probe
from superlearner.cluster.storage.connection_file import SchedulerAddress
from superlearner.cluster.wire.certificates import RENEW, why_expired
from superlearner.core.info import NodeInfo
from superlearner.errors import SuperlearnerError


async def examine_cluster(scheduler: SchedulerAddress) -> list[Check]:
    """Run the checks in order, until one fails that the others depend on; nothing is installed."""
    checks: list[Check] = []
    timeout = setting.get("connect-timeout")
    try:
        async with (
            asyncio.timeout(6 * timeout),
            Client(
                scheduler.address,
                security=scheduler.security,
                asynchronous=True,
                set_as_default=False,
                timeout=timeout,
            ) as client,
        ):
            checks.append(Check("scheduler", ok=True, found=f"responds at {scheduler.address}"))
            async for check in _checks(client, scheduler):
                checks.append(check)  # noqa: PERF401 - those before an error are kept
    except SuperlearnerError as error:
        checks.append(Check("control plane", ok=False, found=error.what(), advice=error.next_step()))
    except OSError as error:
        reason = str(error) or "timed out"
        advice = (
            "look for a blocked worker in Dask's logs" if checks else "check the address and the TLS options"
        )
        if expired := why_expired(error, scheduler.address, scheduler.security):
            reason = expired
            advice = RENEW
        checks.append(Check("cluster" if checks else "scheduler", ok=False, found=reason, advice=advice))
    return checks


async def _checks(client: Client, scheduler: SchedulerAddress) -> AsyncIterator[Check]:
    own = await versions.of_scheduler(client)
    yield Check("scheduler version", own.compatible, str(own), versions.advice([own]))
    workers = await versions.of_workers(client)
    others = versions.listed(one for one in workers.values() if not one.compatible)
    yield Check(
        "worker versions",
        not others,
        others or f"{len(workers)} compatible",
        versions.advice([own, *workers.values()]),
    )
    if not own.compatible:
        return
    usable = [address for address, one in workers.items() if one.compatible]
    for check in await _fallbacks(client, usable):
        yield check
    if (step := await client.run_on_scheduler(install.why_not_preloaded)) is not None:
        advice = "run this command again once that is done"
        yield Check("control plane", ok=False, found=step, advice=advice)
        return
    installed, state_dir = await client.run_on_scheduler(install.plane_state)
    advice = "call superlearner.connect(address) to install it"
    yield Check(
        "control plane", installed, "installed" if installed else "not installed", advice, needed=False
    )
    if installed:
        yield await _store(client, usable, state_dir)
        async for check in _nodes(scheduler):
            yield check


async def _fallbacks(client: Client, workers: list[str]) -> list[Check]:
    found = [("the scheduler", await client.run_on_scheduler(check_fallbacks, "scheduler"))]
    replies = await client.run(check_fallbacks, "worker", workers=workers)
    found += [("workers", checks) for checks in replies.values()]
    named = (replace(check, name=f"{check.name} on {who}") for who, checks in found for check in checks)
    return list(dict.fromkeys(named))


async def _store(client: Client, workers: list[str], state_dir: str | None) -> Check:
    if state_dir is None:
        advice = "sandboxes are lost with the scheduler; pass state_dir= to the first connect()"
        return Check("state directory", ok=False, found="none", advice=advice, needed=False)
    if state_dir.startswith("s3://"):
        if problem := await store_check.find_problem(client, workers):
            return Check(
                "object store", ok=False, found=problem, advice="see the alerts in `superlearner status`"
            )
        return Check("object store", ok=True, found=f"{state_dir}, writable by the scheduler and all workers")
    for worker, why in (await client.run(probe.why_not_shared, state_dir, None, workers=workers)).items():
        if why is not None:
            found = f"{state_dir} {why} on the worker at {worker}"
            advice = "mount it on the scheduler and all workers, with write access"
            return Check("state directory", ok=False, found=found, advice=advice)
    return Check("state directory", ok=True, found=f"{state_dir}, writable by all workers")


async def _nodes(scheduler: SchedulerAddress) -> AsyncIterator[Check]:
    args = scheduler.security.get_connection_args("client")
    transport = ClusterTransport(scheduler.address, args)
    routes = NodeRoutes(scheduler.address)
    try:
        await transport.open()
        hello, status, nodes = [await transport.ask(verb) for verb in ("hello", "status", "nodes")]
    finally:
        await transport.close()
    routes.learn(hello)
    found = f"{status.reachable_nodes} of {status.total_nodes} nodes reachable"
    yield Check("quorum", status.quorum or not nodes, found, "see `superlearner status`")

    async def reach(node: NodeInfo) -> Check:
        timeout = setting.get("connect-timeout")
        try:
            async with asyncio.timeout(timeout):
                (await routes.open(node.address, timeout, **args)).abort()
        except OSError as error:
            if expired := why_expired(error, node.address, peer="worker"):
                return Check(f"node {node.name}", ok=False, found=expired, advice=RENEW)
            advice = f"let the scheduler connect to {node.address}"
            return Check(f"node {node.name}", ok=False, found=str(error) or "no response", advice=advice)
        route = "through the scheduler" if node.address in routes.relayed else "directly"
        return Check(f"node {node.name}", ok=True, found=f"reachable {route}")

    for check in await asyncio.gather(*map(reach, nodes)):
        yield check
