"""``serve``: the operations and the dashboard over HTTP, without JupyterLab."""

import asyncio
import importlib
import shlex
import sys
import time
from contextlib import nullcontext, suppress
from functools import partial
from pathlib import Path

import click

from superlearner.cli.cluster import nodes_option
from superlearner.cli.lab import local_cluster
from superlearner.cli.output import echo, print_json
from superlearner.cli.remote import ask, remote, remote_options
from superlearner.cli.signals import asked_to_stop, stops_cleanly
from superlearner.cli.stop_guard import StopGuard
from superlearner.errors import SuperlearnerError

#: What each access level enables in the dashboard.
_ENABLED = {
    "admin": "All buttons:",
    "operate": "Buttons, except for nodes and faults:",
    "read": "Viewing only:",
}


class NotServed(SuperlearnerError):
    """The server could not be started."""

    code = "not_served"
    advice = "See `superlearner serve --help` for the options."


@remote_options
@click.command()
@click.option("--host", default="127.0.0.1", show_default=True, help="The address to listen on.")
@click.option(
    "--port",
    type=click.IntRange(0, 65535),
    default=0,
    show_default=True,
    help="The port to listen on; 0 picks a free one.",
)
@click.option(
    "--token-file",
    type=click.Path(dir_okay=False, path_type=Path),
    help="The token file; created if missing. By default tokens.json in the state directory.",
)
@click.option("--name", "names", multiple=True, help="An additional host name that this server accepts.")
@click.option(
    "--operations", "modules", multiple=True, help="Import path of a module with additional operations."
)
@click.option(
    "--json",
    "as_json",
    is_flag=True,
    help="Print one JSON document instead of text, once the server is ready.",
)
@nodes_option
def serve(
    host: str,
    port: int,
    token_file: Path | None,
    names: tuple[str, ...],
    modules: tuple[str, ...],
    nodes: list[str] | None,
    *,
    as_json: bool,
) -> None:
    """Serve every operation and the dashboard over HTTP, with token authentication. Ctrl-C stops it.

    If a cluster is already running, it is used and left running. Otherwise one is started, and stopped on exit; its
    sandboxes are kept on disk and restored on the next start. With --address, that Dask cluster is served instead.
    """
    from superlearner.arsenal.registry import shared

    if modules:
        sys.path.insert(0, str(Path.cwd()))  # where `superlearner op new` writes
    for module in modules:
        try:
            shared().add_all(importlib.import_module(module))
        except ModuleNotFoundError as error:
            if error.name != module:
                raise
            raise NotServed(
                f"The module {module!r} was not found here or among the installed packages; the server was not "
                "started."
            ) from None
    if (scheduler := remote()) is not None:
        if nodes is not None:
            raise click.UsageError("--nodes applies only to the local cluster.")
        ask(scheduler, lambda cluster: cluster.status())  # fail now if it is unreachable
    cluster = local_cluster(nodes, quiet=as_json) if scheduler is None else nullcontext()
    guard = StopGuard()
    with suppress(KeyboardInterrupt), stops_cleanly(), cluster as guard.started:
        asyncio.run(_serve(host, port, token_file, names, guard, as_json=as_json))
    echo("The server has stopped.", err=True)


def _token_commands(path: Path, *, is_default: bool) -> str:
    """Return a line for each access level that has a token: its command, and what it enables."""
    from superlearner.arsenal.http.tokens import read

    option = "" if is_default else f" --token-file {shlex.quote(str(path))}"
    valid = [token for token in read(path) if token.expires is None or token.expires > time.time()]
    lines = ""
    for access, enabled in _ENABLED.items():
        name = next((token.name for token in valid if token.access == access), None)
        if name is not None:
            lines += f"  {enabled:<38}superlearner token show {shlex.quote(name)}{option}\n"
    return lines


async def _serve(
    host: str, port: int, token_file: Path | None, names: tuple[str, ...], guard: StopGuard, *, as_json: bool
) -> None:
    from superlearner.arsenal.http.tokens import token_path
    from superlearner.arsenal.reference.openapi import API_ROOT
    from superlearner.cluster.local.running import connect
    from superlearner.server.standalone import Server

    try:
        served = Server(
            partial(connect, remote()), token_file or token_path(), host=host, port=port, names=names
        )
    except OSError as error:
        raise NotServed(
            f"Cannot listen on {host}, port {port}: {error.strerror}. The server was not started."
        ) from None
    try:
        served.announce()
        info = {"url": f"{served.url}{API_ROOT}", "token_file": str(served.tokens.path)}
        if as_json:
            print_json(info)
        else:
            echo(
                f"Dashboard: {served.url}/dashboard\n"
                f"Operations: {info['url']}/\n"
                "When the browser asks you to log in, use any user name, and as the password\n"
                "the token that one of these commands prints:\n"
                f"{_token_commands(served.tokens.path, is_default=token_file is None)}"
                f"Tokens: {info['token_file']}\n"
                "Press Ctrl-C to stop."
            )
        await asked_to_stop(guard.objects)
    finally:
        await served.close()
