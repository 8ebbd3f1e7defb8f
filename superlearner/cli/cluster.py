"""``start``, ``stop``, ``status`` and ``ls``: manage the local cluster.

To start quickly, they import neither Dask nor asyncio, and each imports only what it needs.
"""

from __future__ import annotations

import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import click

from superlearner.cli.output import echo, json_option, print_json
from superlearner.cli.remote import ask, remote, remote_options
from superlearner.cli.restore_report import RestoreReport, broken_on_purpose, state_ages, unreadable
from superlearner.errors import SuperlearnerError

if TYPE_CHECKING:
    from superlearner.cluster.storage.connection_file import ConnectionInfo
    from superlearner.core.health.alerts import Alert
    from superlearner.core.snapshot.cluster import ClusterSnapshot

#: How many sandboxes a message names.
_MAX_LISTED = 5


def _names(_ctx: click.Context, _param: click.Parameter, number: int | None) -> list[str] | None:
    from superlearner.cluster.wire.names import node_names

    return None if number is None else node_names(number)


nodes_option = click.option(
    "--nodes",
    type=click.IntRange(min=1),
    callback=_names,
    help="Number of nodes to start.  [default: the setting superlearner.nodes, 3]",
)


def running_cluster() -> ConnectionInfo:
    """Return the running local cluster, or raise `ClusterNotFound`, which mentions any sandboxes kept on disk."""
    from superlearner.cluster.storage.connection_file import find_connection, state_path

    if (connection := find_connection()) is not None:
        return connection
    from superlearner.cluster.local.not_found import not_found

    kept = _restorable(state_path()) if state_path().exists() else None
    if not kept:
        raise not_found()
    from superlearner.views.text.numbers import count

    raise not_found(
        f" {count(len(kept), 'sandbox is', 'sandboxes are')} kept in {state_path()} for the next start."
    )


def _restorable(path: str | Path) -> list[str]:
    """Return the ids of the sandboxes in a state directory that the next start restores."""
    from superlearner.cluster.storage.state_dir import StateDirectory

    with suppress(FileNotFoundError):  # no cluster has run yet
        return [kept.spec.id for kept in StateDirectory(path).load_sandboxes() if kept.down is None]
    return []


def take_snapshot() -> ClusterSnapshot:
    """Return a snapshot of the command's cluster; for the local one, if possible without importing Dask."""
    if (scheduler := remote()) is not None:
        return ask(scheduler, lambda cluster: cluster.snapshot())
    from superlearner.cluster.local.snapshot_socket import read_snapshot

    if (snapshot := read_snapshot()) is not None:
        return snapshot
    import superlearner as sl

    running_cluster()
    with sl.connect() as cluster:
        return cluster.snapshot()


def described(connection: ConnectionInfo) -> dict[str, Any]:
    """Return the JSON fields of a running cluster."""
    return {
        "address": connection.plain_address,
        "pid": connection.pid,
        "path": connection.path,
        "dashboard": connection.dashboard,
        "nodes": list(connection.nodes),
    }


def warn_other_size(wanted: list[str] | None) -> None:
    """Warn if the running cluster has a different number of nodes than requested."""
    if wanted is None or (there := len(take_snapshot().nodes(time.time()))) == len(wanted):
        return
    from superlearner.views.text import numbers as fmt

    echo(
        f"The running cluster has {fmt.count(there, 'node', 'nodes')}, not {len(wanted)}; nothing was changed. To "
        "resize it, use `superlearner op add_node` or `superlearner op remove_node`.",
        err=True,
    )


@click.command()
@nodes_option
# For `binder/start`: stop with this Jupyter server, or with the user's last one.
@click.option("--with-server", "server", type=click.IntRange(min=1), hidden=True)
@json_option
def start(nodes: list[str] | None, server: int | None, *, as_json: bool) -> None:
    """Start the local cluster in the background and wait until it is ready.

    If a cluster is already running, it is left unchanged. Sandboxes from a cluster that was stopped or killed are
    restored.
    """
    from superlearner.cluster.local.launch import AlreadyRuns, start_daemon
    from superlearner.cluster.storage.connection_file import find_connection

    running = find_connection()
    report = RestoreReport()
    try:
        connection = running or start_daemon(nodes, detached=True, server=server)
    except AlreadyRuns:  # another process has started it meanwhile
        connection = running = running_cluster()
    if running is None:
        report.collect(take_snapshot)
    else:
        warn_other_size(nodes)
    if as_json:
        print_json(described(connection) | {"started": running is None} | report.as_json())
        return
    headline = "The cluster is ready" if running is None else "A cluster is already running"
    echo(
        f"{headline}: nodes {', '.join(connection.nodes)}; process {connection.pid}; {connection.plain_address}"
    )
    report.show()


def _stored(state: str | Path | None) -> list[str]:
    """Return the ids of the sandboxes that a cluster keeps in its state directory."""
    from superlearner.cluster.storage.state_dir import StateDirectory

    if state is None:
        return []
    with suppress(FileNotFoundError):  # it never had one
        return StateDirectory(state).ids()
    return []


def _named(sandboxes: list[str]) -> str:
    """Count sandboxes and name the first ones.

    >>> _named(["hall", "shop"])
    '2 sandboxes (hall, shop)'
    """
    from superlearner.views.text import numbers as fmt

    more = ", ..." if len(sandboxes) > _MAX_LISTED else ""
    return f"{fmt.count(len(sandboxes), 'sandbox', 'sandboxes')} ({', '.join(sandboxes[:_MAX_LISTED])}{more})"


def _snapshot_through_dask() -> ClusterSnapshot | None:
    """Return the snapshot of the running local cluster; None if it does not respond."""
    import asyncio

    from superlearner.cluster.local.running import connect
    from superlearner.cluster.local.snapshot_socket import PATIENCE

    async def request() -> ClusterSnapshot:
        async with asyncio.timeout(2 * PATIENCE), await connect(None) as cluster:  # to connect, and to reply
            return await cluster.snapshot()

    with suppress(Exception):  # even a broken cluster must stop
        return asyncio.run(request())
    return None


def unsaved_states() -> list[Alert]:
    """Return the local cluster's alerts about states that cannot be saved."""
    from superlearner.cluster.local.snapshot_socket import IS_SUPPORTED, read_snapshot
    from superlearner.views.text.alerts import active

    snapshot = read_snapshot() if IS_SUPPORTED else _snapshot_through_dask()
    known = [] if snapshot is None else active(snapshot.alerts)
    return [alert for alert in known if alert.rule == "unsaved_state"]


class _Missing(NamedTuple):
    """What the state directory lacks after a stop, by sandbox."""

    #: The age of a state that was not stored at the stop; None if there is none.
    older: dict[str, float | None]
    #: What the newest state lacks.
    incomplete: dict[str, str]
    #: The warning about a failed final checkpoint, or about dropped messages.
    losses: dict[str, str]


def _stop(connection: ConnectionInfo, *, keep: bool) -> _Missing:
    """Stop a cluster; return what it should have kept, but has not."""
    from superlearner.cluster.local.launch import stop_daemon

    sandboxes = _stored(connection.state)
    began = time.time()
    stop_daemon(connection, keep=keep)
    return _missing(connection.state, sandboxes, began) if keep and connection.state else _Missing({}, {}, {})


def _missing(state: str, sandboxes: list[str], began: float) -> _Missing:
    from superlearner.cluster.storage.connection_file import journal_path
    from superlearner.cluster.storage.journal import read_newest_run
    from superlearner.cluster.storage.state_dir import StateDirectory
    from superlearner.core.health.alert_rules import STATE_KINDS, UnsavedStates
    from superlearner.core.health.close_losses import LOSS_KINDS, losses_at_close

    events = []
    with suppress(SuperlearnerError):  # without a journal, only the ages are known
        events = list(
            read_newest_run(Path(state).with_name(journal_path().name), {*STATE_KINDS, *LOSS_KINDS})
        )
    risks = UnsavedStates()
    for event in events:
        risks.note(event)
    # The last checkpoint is missing if the sandbox is down, or too large for a busy machine to save in time.
    directory = StateDirectory(state)
    stored = {id: directory.stored_at(id) for id in _restorable(state)}
    return _Missing(
        older={
            id: None if at is None else began - at for id, at in stored.items() if at is None or at < began
        },
        incomplete={id: lacks for id in sandboxes if (lacks := risks.of(id)) is not None},
        losses=losses_at_close(event for event in events if event.at >= began and event.sandbox in stored),
    )


def _kept(connection: ConnectionInfo, sandboxes: list[str], missing: _Missing) -> list[str]:
    """Return the lines that list the kept sandboxes, and those whose state is outdated or incomplete."""
    lost = unreadable(connection.state)
    sandboxes = [id for id in sandboxes if id not in lost]
    lines = [f"{name}: cannot be restored: {why}." for name, why in lost.items()]
    if not sandboxes:
        return lines
    broken = broken_on_purpose(connection.state)
    return [
        *lines,
        f"{_named(sandboxes)}: kept; the next start restores them.",
        *(f"  {line}" for line in state_ages(missing.older, "stop")),
        *(
            f"  {id}: not fully saved: {lacks}"
            for id, lacks in missing.incomplete.items()
            if id not in broken
        ),
        *(f"  {warning}" for warning in missing.losses.values()),
    ]


def stop_and_keep(connection: ConnectionInfo) -> None:
    """Stop a cluster that a command has started, and report which sandboxes are kept."""
    if not connection.alive:  # another process has stopped it, and has kept or deleted its sandboxes
        _stop(connection, keep=True)
        return
    sandboxes = _stored(connection.state)
    for line in _kept(connection, sandboxes, _stop(connection, keep=True)):
        echo(line, err=True)


def _confirm_deletion(sandboxes: list[str]) -> bool:
    return click.confirm(f"This deletes {_named(sandboxes)} with all checkpoints. Continue?")


def _deleted(sandboxes: list[str]) -> str:
    return f"{_named(sandboxes)}: deleted, with all checkpoints."


def _delete_kept(sandboxes: list[str], *, asks: bool, as_json: bool) -> None:
    """Delete what a stopped cluster has kept."""
    from superlearner.cluster.local.launch import delete_kept_sandboxes
    from superlearner.cluster.local.locks import LockHeld
    from superlearner.cluster.local.not_found import not_found

    if asks and not _confirm_deletion(sandboxes):
        echo("Nothing was deleted.")
        return
    try:
        delete_kept_sandboxes()
    except LockHeld:
        raise not_found() from None
    if as_json:
        print_json({"stopped": False, "deleted": sandboxes})
    else:
        echo(_deleted(sandboxes))


@click.command()
@click.option(
    "--keep/--delete",
    default=True,
    show_default=True,
    help="Keep the sandboxes for the next start, or delete them with their checkpoints.",
)
@click.option(
    "--yes",
    "-y",
    is_flag=True,
    help="Stop even if some state cannot be saved. With --delete, do not ask for confirmation.",
)
@json_option
def stop(*, keep: bool, yes: bool, as_json: bool) -> None:
    """Stop the local cluster and wait for it to exit. The next start restores its sandboxes.

    --delete deletes them instead, also if the cluster has already stopped. In a terminal, it asks for confirmation.
    """
    from superlearner.cluster.storage.connection_file import find_connection, state_path

    asks = not (keep or yes or as_json) and sys.stdin.isatty()
    if not keep and find_connection() is None and (kept := _stored(state_path())):
        _delete_kept(kept, asks=asks, as_json=as_json)
        return
    connection = running_cluster()
    unsaved = [alert.summary for alert in unsaved_states()] if keep and not yes else None
    if unsaved:
        refused = SuperlearnerError(" ".join(["Nothing was stopped, because state would be lost.", *unsaved]))
        refused.advice = "Fix that first, or stop with --yes and accept the loss."
        raise refused
    sandboxes = _stored(connection.state)
    if sandboxes and asks and not _confirm_deletion(sandboxes):
        echo("Nothing was stopped.")
        return
    missing = _stop(connection, keep=keep)
    if as_json:
        fate: dict[str, Any] = {"deleted": sandboxes}
        if keep:
            lost = unreadable(connection.state)
            kept = [id for id in sandboxes if id not in lost]
            fate = {
                "kept": kept,
                "not_kept": lost,
                "before_stop": missing.older,
                "not_whole": missing.incomplete,
                "losses": missing.losses,
            }
        print_json(described(connection) | {"stopped": True} | fate)
        return
    echo(f"The cluster (process {connection.pid}) has stopped.")
    if keep:
        for line in _kept(connection, sandboxes, missing):
            echo(line)
    elif sandboxes:
        echo(_deleted(sandboxes))


@remote_options
@click.command()
@json_option
def status(*, as_json: bool) -> None:
    """Show the cluster, its nodes, the active injected faults, the findings and the open alerts."""
    from superlearner.views.text.alerts import active, alerts

    snapshot = take_snapshot()
    now = time.time()
    state = snapshot.status(now)
    nodes = snapshot.nodes(now)
    if as_json:
        print_json(
            {
                "cluster": state,
                "nodes": nodes,
                "alerts": active(snapshot.alerts),
                "faults": snapshot.faults,
                "findings": snapshot.findings(),
            }
        )
        return
    from superlearner.views.text.faults import faults
    from superlearner.views.text.nodes import nodes as cards

    # First, since the nodes are usually healthy while a sandbox is not.
    for finding in snapshot.findings():
        echo(f"▲ {finding.summary} {finding.advice}")
    echo(cards(nodes, real=True, now=now, status=state, faults=snapshot.faults).text())
    if snapshot.faults:
        echo(faults(snapshot.faults, real=True).text())
        echo("`superlearner op heal` reverts all faults.")
    if active(snapshot.alerts):
        echo(alerts(snapshot.alerts, snapshot.health, real=True).text())


@remote_options
@click.command()
@json_option
def ls(*, as_json: bool) -> None:
    """List the sandboxes."""
    infos = take_snapshot().sandboxes()
    if as_json:
        print_json(infos)
        return
    from superlearner.views.text.sandboxes import sandboxes

    echo(sandboxes(infos, real=True, now=time.time()).text())
