"""Installs the control plane on a Dask cluster that superlearner did not start."""

import asyncio
import importlib
import logging
import math
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Literal, NamedTuple
from weakref import WeakKeyDictionary

from distributed import Client, Security

from superlearner import setting
from superlearner._util.private_names import warn_once
from superlearner.cluster.client.connection.patience import Progress, scheduler_timeout
from superlearner.cluster.control import versions
from superlearner.cluster.dask_compat import features
from superlearner.cluster.dask_compat.helpers import get_backend, parse_address
from superlearner.cluster.dask_compat.servers import has_preload, register_plugin
from superlearner.cluster.storage import probe
from superlearner.cluster.storage.bucket import Bucket, state_location
from superlearner.cluster.storage.connection_file import SchedulerAddress
from superlearner.cluster.wire.addresses import is_gateway
from superlearner.cluster.wire.certificates import is_encrypted, raise_if_expired
from superlearner.core.scheduling.lease import safe_expiry
from superlearner.errors import ClusterNotFound, ClusterSilent, InvalidSpec, Unsupported
from superlearner.sandbox.payloads.parcel import Deferred

logger = logging.getLogger(__name__)
_EXAMPLE = 'pass an address such as "tls://host:8786", or a Dask client'
_STARTING = "starting superlearner on the scheduler and the workers"
#: Seconds between polls of a control plane that is starting.
_READY_POLL = 0.5
#: By scheduler: held while a client starts its control plane.
_start_locks: WeakKeyDictionary[Any, asyncio.Lock] = WeakKeyDictionary()
#: Where a client wants the state to be kept. False: nowhere; None: wherever the cluster keeps it.
StateChoice = str | Bucket | Literal[False] | None


def check_address(address: Any, security: Security) -> str:
    """Return `address` if it is a valid scheduler address for these keys; raise `InvalidSpec` otherwise."""
    if not isinstance(address, str):
        raise InvalidSpec(f"{address!r} is not the address of a Dask scheduler: {_EXAMPLE}.")
    if address.startswith("inproc:"):
        raise InvalidSpec(
            f"{address} is only reachable within its own process: pass that cluster's Dask client instead."
        )
    try:
        scheme, location = parse_address(address)
        if is_gateway(address):
            importlib.import_module("dask_gateway")  # registers the scheme
        with suppress(NotImplementedError):  # a backend without hosts and ports
            get_backend(scheme).get_address_host_port(location)
    except (ValueError, ModuleNotFoundError) as error:
        raise InvalidSpec(
            f"{address!r} is not the address of a Dask scheduler ({error}): {_EXAMPLE}."
        ) from None
    if is_encrypted(address) and security.get_connection_args("client").get("ssl_context") is None:
        raise InvalidSpec(f"{address} is encrypted: pass its keys with security=distributed.Security(...).")
    return address


async def install(address: str, security: Security, state_dir: StateChoice = None) -> SchedulerAddress:
    """Install the control plane on the scheduler at `address`, after checking the scheduler and all workers.

    `state_dir` is a directory or bucket shared by the scheduler and all workers, or False to let durable sandboxes end
    with the scheduler. On return, the current workers can run sandboxes.

    Raises
    ------
    ClusterNotFound
        No Dask scheduler responds within `scheduler_timeout`.
    ClusterSilent
        The control plane is not ready within the setting ``start-timeout``, after the wait for old leases.
    Unsupported
        The scheduler, or every worker, lacks superlearner or has an incompatible version. Or one of them has an
        incompatible Dask, or a worker does not see `state_dir`. Nothing was changed there.
    InvalidSpec
        A setting of this process, the scheduler or a worker is wrong. Or `state_dir` cannot be used, or another cluster
        uses it, or the control plane is already running with another one, or has sandboxes without one.
    """
    features.require()
    setting.everything()  # report an invalid setting before connecting
    timeout = scheduler_timeout()
    progress = Progress(address)
    patience = None
    try:
        async with (
            progress.logged(),
            asyncio.timeout(3 * timeout) as limit,
            Client(
                address, security=security, asynchronous=True, set_as_default=False, timeout=timeout
            ) as client,
        ):
            await _check_scheduler(client)
            status = await client.run_on_scheduler(_status)
            patience = setting.get("start-timeout") + status.longest_takeover
            limit.reschedule(asyncio.get_running_loop().time() + patience)
            if status.is_ready and not _is_first_directory(state_dir, status.state_dir):
                _check_state_dir(address, state_dir, status.state_dir)
            else:
                await _wait_until_ready(client, address, state_dir, progress)
            if state_dir is False and not status.allows_temporary:
                await client.run_on_scheduler(_allow_temporary)
            warn_once(status.lost_guarantees)  # its log may go unread
            dashboard = _dashboard(client)
    except (OSError, TimeoutError) as error:
        raise_if_expired(address, error, security)
        if patience is None:
            raise _no_scheduler(address, str(error) or f"timed out after {timeout:g} s") from None
        failure = (
            ClusterSilent(
                f"The cluster at {address} was not ready after {patience:.0f} s: still {progress.step}."
            )
            if limit.expired()
            else ClusterNotFound(f"Connecting to {address} failed while {progress.step} ({error}).")
        )
        failure.advice = "Stored state is kept. Check the scheduler's log, and connect again."
        raise failure from None
    return SchedulerAddress(address, security, dashboard)


class _Status(NamedTuple):
    """All that a client needs to know of a cluster that is ready.

    Dask logs every remote call, and nobody reads the log of a ``SubprocessCluster``, whose scheduler freezes once that
    pipe is full. So this takes one call.
    """

    #: Whether the control plane serves clients, and every worker has joined it or failed to.
    is_ready: bool
    state_dir: str | None
    allows_temporary: bool
    longest_takeover: float
    lost_guarantees: list[str]


def _status(dask_scheduler: Any) -> _Status:
    from superlearner.cluster.control.plane import PLUGIN_NAME

    plane = dask_scheduler.plugins.get(PLUGIN_NAME)
    is_ready = plane is not None and plane.is_ready and not plane.expects_agents
    allows_temporary = plane is not None and plane.allows_temporary
    return _Status(
        is_ready, _state_dir_of(plane), allows_temporary, _longest_takeover(), features.lost_by("scheduler")
    )


def _allow_temporary(dask_scheduler: Any) -> None:
    from superlearner.cluster.control.plane import PLUGIN_NAME

    dask_scheduler.plugins[PLUGIN_NAME].allows_temporary = True


def _is_first_directory(state_dir: StateChoice, used: str | None) -> bool:
    return bool(state_dir) and used is None


def _state_dir_of(plane: Any) -> str | None:
    return None if plane is None or plane.state_path is None else str(plane.state_path)


async def _wait_until_ready(client: Client, address: str, state_dir: StateChoice, progress: Progress) -> None:
    progress.step = _STARTING
    while (step := await client.run_on_scheduler(why_not_preloaded)) is not None:
        progress.step = step
    progress.step = _STARTING
    await _ensure_started(client, address, state_dir)
    while (step := await client.run_on_scheduler(_why_not_ready)) is not None:
        progress.step = step
    progress.step = "waiting for the workers to join"
    await client.run_on_scheduler(_wait_for_agents, timeout=setting.get("connect-timeout"))


async def _ensure_started(client: Client, address: str, state_dir: StateChoice) -> None:
    # Imported on use: a client of a local cluster does not need the control plane.
    from superlearner.cluster.control.plane import ControlPlane
    from superlearner.cluster.control.store_check import check_bucket

    running, used = await client.run_on_scheduler(plane_state)
    if not running or _is_first_directory(state_dir, used):
        workers = await _usable_workers(client)
        await _check_dask(client, workers)
        await _check_settings(client, workers)
        state = state_dir or await client.run_on_scheduler(_configured_directory)
        if isinstance(state, Bucket):
            await check_bucket(client, workers, state)
        elif state is not None:
            await check_directory(client, workers, state)
        # Created by the scheduler, whose paths may be those of another system.
        plane = Deferred(partial(ControlPlane, state=state))
        used = await client.run_on_scheduler(_start_once, plane)
    _check_state_dir(address, state_dir, used)


def _check_state_dir(address: str, state_dir: StateChoice, used: str | None) -> None:
    if _is_first_directory(state_dir, used):
        raise InvalidSpec(
            f"The cluster at {address} already has sandboxes or groups without a state directory, so it cannot adopt "
            "one; nothing was changed. Destroy them first, or omit state_dir."
        )
    if state_dir is not None and used not in {None, str(state_dir)}:
        raise InvalidSpec(
            f"The control plane at {address} is already running with state_dir={used!r}; nothing was changed. Omit "
            "state_dir, or restart the scheduler first."
        )


def _no_scheduler(address: str, reason: object) -> ClusterNotFound:
    error = ClusterNotFound(f"No Dask scheduler is responding at {address} ({reason}).")
    error.advice = "Check the address, and that the scheduler is running."
    return error


async def uninstall(address: str, security: Security) -> None:
    """Remove the control plane and the node agents from the cluster at `address`, if it has them."""
    timeout = setting.get("connect-timeout")
    try:
        async with Client(
            address, security=security, asynchronous=True, set_as_default=False, timeout=timeout
        ) as client:
            refusal = await client.run_on_scheduler(_uninstall)
    except OSError as error:
        raise_if_expired(address, error, security)
        raise _no_scheduler(address, error) from None
    if refusal is not None:
        raise Unsupported(refusal)


async def _uninstall(dask_scheduler: Any) -> str | None:
    """Return a refusal instead of raising it, which Dask would log as a scheduler failure."""
    from superlearner.cluster.control.plane import PLUGIN_NAME

    try:
        if (plane := dask_scheduler.plugins.get(PLUGIN_NAME)) is not None:
            await plane.uninstall()
    except Unsupported as error:
        return error.what()
    return None


async def why_not_preloaded(dask_scheduler: Any) -> str | None:
    """Wait briefly until no preload is starting the control plane; otherwise return what it is waiting for."""
    from superlearner.cluster.control.plane import starting, waiting

    if starting:
        await asyncio.wait(starting, timeout=_READY_POLL)
    return waiting.get(dask_scheduler, _STARTING) if starting else None


async def plane_state(dask_scheduler: Any) -> tuple[bool, str | None]:
    """Return whether the control plane runs, and its state directory; wait while a preload starts it."""
    from superlearner.cluster.control.plane import PLUGIN_NAME, starting

    await asyncio.gather(*starting)
    plane = dask_scheduler.plugins.get(PLUGIN_NAME)
    return plane is not None, _state_dir_of(plane)


async def _start_once(plane: Any, dask_scheduler: Any) -> str | None:
    """Start a control plane unless another client just has; return the state directory of the one that runs.

    Dask lists a plugin only once it has started, so on its own it would start one for each concurrent client.
    A control plane with a state directory replaces one without, if that is empty.
    """
    from superlearner.cluster.control.plane import PLUGIN_NAME

    async with _start_locks.setdefault(dask_scheduler, asyncio.Lock()):
        running, used = await plane_state(dask_scheduler)
        if running and _is_first_directory(plane.state_path, used):
            running = not await dask_scheduler.plugins[PLUGIN_NAME].give_way_to(plane)
        if not running:
            await register_plugin(dask_scheduler, plane)
            _, used = await plane_state(dask_scheduler)
        return used


def _longest_takeover() -> float:
    """Return the seconds that this scheduler may wait for its predecessor: for its bucket, then for its leases."""
    from superlearner.cluster.control.plane import store_term

    if setting.judged()[2]:
        return 0.0  # the start is about to be refused for an invalid setting
    lease = setting.get("lease") or 0.0
    return safe_expiry(store_term(lease)) + safe_expiry(lease)


async def _why_not_ready(dask_scheduler: Any) -> str | None:
    """Wait briefly until the control plane serves clients; otherwise return what it is waiting for."""
    from superlearner.cluster.control.plane import PLUGIN_NAME

    if (plane := dask_scheduler.plugins.get(PLUGIN_NAME)) is None:  # another client is replacing it
        await asyncio.sleep(_READY_POLL)
        return _STARTING
    with suppress(TimeoutError):
        async with asyncio.timeout(_READY_POLL):
            await plane.wait_ready()
            return None
    if (left := plane.old_leases_expire - asyncio.get_running_loop().time()) > 0:
        return (
            f"waiting {math.ceil(left)} s more for the previous run's leases to expire (superlearner.lease)"
        )
    return "restoring the stored sandboxes"


def _configured_directory(dask_scheduler: Any) -> str | Bucket | None:
    """Return the state directory configured for a preload that failed; the control plane must still use it."""
    configured = setting.get("state-dir")
    if configured is None or not has_preload(dask_scheduler, "superlearner.cluster.preload"):
        return None
    return state_location(configured, what="The scheduler's setting superlearner.state-dir")


async def _wait_for_agents(timeout: float, dask_scheduler: Any) -> None:
    from superlearner.cluster.control.plane import PLUGIN_NAME

    await dask_scheduler.plugins[PLUGIN_NAME].wait_for_agents(timeout)


def _dashboard(client: Client) -> str | None:
    try:
        return str(client.dashboard_link or "") or None
    except KeyError:  # disabled, or its link setting names a missing variable
        return None


async def check_directory(client: Client, workers: list[str], state_dir: str) -> None:
    """Refuse a state directory that a worker does not share with the scheduler."""
    expected = await client.run_on_scheduler(_make_directory, state_dir)
    replies = await client.run(probe.why_not_shared, state_dir, expected, workers=workers, on_error="return")
    for worker, why in replies.items():
        if isinstance(why, str):  # unresponsive workers are checked when they join
            raise Unsupported(
                f"The directory {state_dir} {why} on the worker at {worker}; no sandbox was started. {probe.ADVICE}"
            )


def _make_directory(state_dir: str) -> str | None:
    if not Path(state_dir).is_absolute():
        raise InvalidSpec(
            f"state_dir={state_dir!r} is not an absolute path on the scheduler; no sandbox was started. "
            'Give the path as the cluster sees it, such as "/shared/superlearner".'
        )
    try:
        Path(state_dir).mkdir(0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise InvalidSpec(
            f"state_dir={state_dir!r} cannot be created on the scheduler ({error.strerror}); no sandbox was started. "
            "Choose a directory that it can write to."
        ) from None
    return probe.fingerprint(state_dir)


async def _check_scheduler(client: Client) -> None:
    installed = await versions.of_scheduler(client)
    if not installed.compatible:
        raise Unsupported(
            f"{versions.listed([installed])}; nothing was changed there. {versions.advice([installed])}"
        )


async def _check_dask(client: Client, workers: list[str]) -> None:
    """Refuse a scheduler or a worker whose Dask lacks a required internal; warn of the workers' fallbacks."""
    found = {"the scheduler": await client.run_on_scheduler(features.why_unsupported, "scheduler")}
    replies = await client.run(features.why_unsupported, "worker", workers=workers, on_error="return")
    found |= {f"the worker at {address}": answer for address, answer in replies.items()}
    for who, problem in found.items():
        if isinstance(problem, str):  # unresponsive workers are checked when they join
            raise Unsupported(f"Cannot use {who}. {problem}")
    for lost in (await client.run(features.lost_by, "worker", workers=workers, on_error="ignore")).values():
        warn_once(lost)


async def _check_settings(client: Client, workers: list[str]) -> None:
    """Reject invalid settings on the scheduler or a worker."""
    found = {"the scheduler": await client.run_on_scheduler(_settings)}
    replies = await client.run(_settings, workers=workers, on_error="return")
    found |= {f"the worker at {address}": answer for address, answer in replies.items()}
    for who, answer in found.items():
        if not isinstance(answer, BaseException):  # an exception means the worker has left
            unknown, wrong = answer
            setting.warn_unknown(unknown, f" for {who}")
            setting.refuse_wrong(wrong, f" of {who}")


def _settings() -> tuple[list[str], list[str]]:
    """Return this process's unknown setting names, and messages about its invalid values."""
    return setting.judged()[1:]


async def _usable_workers(client: Client) -> list[str]:
    """Return the addresses of the workers that can run sandboxes; warn of the others, or refuse if no worker can."""
    try:
        found = await versions.of_workers(client)
    except TimeoutError:
        raise Unsupported(
            f"A worker did not respond within {scheduler_timeout():g} s, so it is not known whether it has "
            "superlearner; nothing was changed there. Connect again when all workers respond."
        ) from None
    usable = [address for address, installed in found.items() if installed.compatible]
    if others := versions.listed(installed for installed in found.values() if not installed.compatible):
        if not usable:
            raise Unsupported(f"{others}; nothing was changed there. {versions.advice(found.values())}")
        logger.warning("superlearner: %s; such workers run Dask tasks, but no sandboxes.", others)
    return usable
