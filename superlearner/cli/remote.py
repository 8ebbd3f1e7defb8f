"""The options with which a command uses a Dask cluster instead of the local one: ``--address`` and related ones."""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING

import click

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from superlearner._util.call_mode import Async
    from superlearner.cluster.local.cluster import Cluster
    from superlearner.cluster.storage.connection_file import SchedulerAddress

#: Where the values are kept in the context, which a group shares with its subcommands.
_GIVEN = "superlearner.remote"
_FILE = click.Path(exists=True, dir_okay=False)
_OPTIONS = {
    "--address": (str, "Use the Dask scheduler at this address instead of the local cluster."),
    "--scheduler-file": (_FILE, "Read that address from the scheduler's JSON file."),
    "--tls-ca-file": (_FILE, "CA certificates, for a TLS address (PEM)."),
    "--tls-cert": (_FILE, "The client's certificate (PEM)."),
    "--tls-key": (_FILE, "The client's private key, unless the certificate file has it (PEM)."),
}


def _remember(ctx: click.Context, param: click.Parameter, value: str | None) -> None:
    if value is not None:
        ctx.meta.setdefault(_GIVEN, {})[param.name] = value


def remote_options[CommandT: click.Command](command: CommandT) -> CommandT:
    """Add the options to a command, except those whose names it uses itself; `remote` returns their result."""
    taken = {name for param in command.params for name in param.opts}
    command.params += (
        click.Option([name], type=kind, help=text, expose_value=False, callback=_remember)
        for name, (kind, text) in _OPTIONS.items()
        if name not in taken
    )
    return command


def remote() -> SchedulerAddress | None:
    """Return the scheduler that the command line names; None for the local cluster."""
    context = click.get_current_context(silent=True)
    given = {} if context is None else dict(context.meta.get(_GIVEN, {}))
    if not given:
        return None
    address = given.pop("address", None)
    file = given.pop("scheduler_file", None)
    if address is not None and file is not None:
        raise click.UsageError("Pass either --address or --scheduler-file, not both.")
    if address is None:
        if file is None:
            raise click.UsageError("The TLS options require --address or --scheduler-file.")
        address = _read_address(file)
    if "://" not in address:
        address = f"{'tls' if given else 'tcp'}://{address}"
    return _with_keys(address, given)


def _read_address(file: str) -> str:
    try:
        return str(json.loads(Path(file).read_bytes())["address"])
    except ValueError, KeyError, TypeError:
        raise click.UsageError(f"{file} is not a Dask scheduler file: it has no address.") from None


def _with_keys(address: str, tls: dict[str, str]) -> SchedulerAddress:
    """Return an address with the keys in `tls`, or else with those of Dask's configuration."""
    from distributed import Security

    from superlearner.cluster.control.install import check_address
    from superlearner.cluster.storage.connection_file import SchedulerAddress
    from superlearner.cluster.wire.certificates import is_encrypted

    if tls and not is_encrypted(address):
        raise click.UsageError(
            f"{address} is not encrypted: use its tls:// address, or omit the TLS options."
        )
    names = {"tls_ca_file": "tls_ca_file", "tls_cert": "tls_client_cert", "tls_key": "tls_client_key"}
    security = Security(**{names[option]: path for option, path in tls.items()})
    try:
        context = security.get_connection_args("client")["ssl_context"]
    except OSError as error:
        raise click.UsageError(
            f"The TLS files cannot be loaded ({error}). They must be in PEM format."
        ) from None
    if context is None and is_encrypted(address):
        raise click.UsageError(f"{address} is encrypted: pass --tls-ca-file, --tls-cert and --tls-key.")
    return SchedulerAddress(check_address(address, security), security)


def ask[T](scheduler: SchedulerAddress | None, request: Callable[[Cluster[Async]], Awaitable[T]]) -> T:
    """Connect to a cluster (None: the local one) without starting or installing anything, and run `request`."""
    import asyncio

    from superlearner.cluster.local.running import connect

    async def work() -> T:
        async with await connect(scheduler) as cluster:
            return await request(cluster)

    return asyncio.run(work())
