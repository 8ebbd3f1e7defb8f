"""``backup``: copy the state directory of a running cluster."""

import click

from superlearner.cli.output import echo, json_option, print_json
from superlearner.cli.remote import ask, remote, remote_options


@remote_options
@click.command()
@click.argument("folder", metavar="DIR")
@json_option
def backup(folder: str, *, as_json: bool) -> None:
    """Copy the state of a running cluster to the new directory DIR, on the scheduler's machine.

    The copy is the state of one moment, with every acknowledged change. Clients keep running. DIR appears only when
    the copy is whole. If it lacks the newest state of a sandbox that cannot be saved, the exit code is 1.

    To restore it, stop the cluster, move its state directory away, and copy DIR to that place.
    """
    if not as_json:
        echo(f"Copying the state to {folder}...", err=True)
    unsaved = ask(remote(), lambda cluster: cluster.backup(folder))
    if as_json:
        print_json({"written": folder, "not_whole": unsaved})
    else:
        echo(f"Wrote {folder}")
    if unsaved:
        raise click.exceptions.Exit(1)
