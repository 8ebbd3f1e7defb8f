"""The command group and its error reporting."""

import importlib
import os
from typing import Any

import click

from superlearner._util.dependencies import naming_old_dependencies
from superlearner._util.install_command import install_command
from superlearner._util.os_compat import shell
from superlearner._util.os_compat.streams import prepare_output, raise_if_pipe_closed
from superlearner._util.terminal_text import printable, printable_logs
from superlearner.cli.output import echo, print_json
from superlearner.cluster.client.output.sandbox_output import own_program
from superlearner.errors import SuperlearnerError, did_you_mean
from superlearner.setting import malformed_file

#: The overview: under each heading, each command's module in this package, and its summary.
SECTIONS = {
    "To take the course": {
        "lab": ("lab", "Start JupyterLab with a cluster, the lessons and the dashboard."),
        "demo": ("demo.recovery", "Watch a small program survive three crashes, in this terminal."),
        "doctor": ("doctor", "Check this machine, or a Dask cluster, for missing requirements."),
        "help": ("help", "List the commands, or explain one."),
    },
    "To teach it": {
        "lessons": ("lessons", "List, write, check, share and grade lessons."),
    },
    "To run your own actors": {
        "start": ("cluster", "Start the local cluster in the background."),
        "status": ("cluster", "Show the cluster, its nodes, faults and alerts."),
        "ls": ("cluster", "List the sandboxes."),
        "logs": ("logs", "Print the output of a sandbox or actor; --follow keeps printing."),
        "history": ("history", "Print the event log of the cluster."),
        "op": ("op", "Run an operation; --list shows them all."),
        "backup": ("backup", "Copy the state of a running cluster to a new directory."),
        "stop": ("cluster", "Stop the local cluster; the next start restores its sandboxes."),
    },
    "To offer them over HTTP": {
        "serve": ("serve", "Serve the operations over HTTP, with token authentication."),
        "token": ("token", "Manage the access tokens for `serve`."),
        "openapi": ("op", "Print the OpenAPI document of all operations."),
    },
    "To test superlearner itself": {
        "nemesis": ("nemesis", "Inject real faults into a local cluster under load, then check safety."),
    },
}
COMMANDS = {name: command for section in SECTIONS.values() for name, command in section.items()}

#: The key in `click.Context.meta` for whether ``--json`` was given.
_AS_JSON = "superlearner.as_json"


class Commands(click.Group):
    """Commands that are imported when they are called, and fail with one sentence instead of a traceback."""

    def main(self, *args: Any, **options: Any) -> Any:
        """Run the command line, with output that accepts any text."""
        prepare_output()
        return super().main(*args, **options)

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the names of all commands, sorted."""
        return sorted(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Import the module of `cmd_name` and return the command, or None if there is no such command."""
        if cmd_name not in COMMANDS:
            return None
        module, _ = COMMANDS[cmd_name]
        command = getattr(importlib.import_module(f"{__package__}.{module}"), cmd_name)
        assert isinstance(command, click.Command)
        return command

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Find the command; for an unknown name, suggest a command or an operation."""
        name = args[0]
        if self.get_command(ctx, name) is None and not name.startswith("-") and not ctx.resilient_parsing:
            ctx.fail(f"No such command {name!r}. {_suggestion(name)}".rstrip())
        return super().resolve_command(ctx, args)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the overview from the table alone, without importing anything."""
        width = max(map(len, COMMANDS))
        for heading, commands in SECTIONS.items():
            with formatter.section(heading):
                formatter.write_dl([(name.ljust(width), summary) for name, (_, summary) in commands.items()])

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Detect ``--json`` early: the command may fail before its own options are parsed."""
        ctx.meta[_AS_JSON] = "--json" in args
        if args == ["version"]:  # as in pip, git and docker
            args = ["--version"]
        try:
            return super().parse_args(ctx, args)
        except OSError as error:  # while printing the help
            raise_if_pipe_closed(error)
            raise

    def invoke(self, ctx: click.Context) -> Any:
        """Run the command; an error becomes one sentence on stderr and exit code 1, Ctrl-C exit code 130.

        With ``--json`` the error is also printed to stdout, in the format of the server's error responses.
        ``SUPERLEARNER_DEBUG=1`` shows the traceback instead.
        """
        try:
            with own_program(), printable_logs(), naming_old_dependencies():
                return super().invoke(ctx)
        except KeyboardInterrupt:
            raise SystemExit(130) from None
        except click.ClickException as error:
            if ctx.meta[_AS_JSON]:
                print_json(failure(error))
            error.message = printable(error.message)  # type: ignore[misc]  # click prints it
            raise
        except click.exceptions.Exit, click.Abort, BrokenPipeError:
            raise  # click exits quietly on a closed pipe, as after `| head -1`
        except Exception as error:
            raise_if_pipe_closed(error)
            if os.environ.get("SUPERLEARNER_DEBUG"):
                raise
            if ctx.meta[_AS_JSON]:
                print_json(failure(error))
            echo(sentence(error), err=True)
            raise SystemExit(1) from None


def _suggestion(name: str) -> str:
    from superlearner.arsenal.errors import operations_with, suggest_operation
    from superlearner.arsenal.registry import shared

    operations = [operation.name for operation in shared()]
    command = did_you_mean(name, COMMANDS)
    # "restart" is a word of an operation, not a typo of "start".
    if command and not operations_with(name, operations):
        return command
    return suggest_operation(name, operations, prefix="op ")


def failure(error: Exception) -> dict[str, Any]:
    """Return an error in the format of the server's error responses.

    >>> from superlearner.errors import ClusterNotFound
    >>> failure(ClusterNotFound("No local cluster is running."))["error"]["code"]
    'cluster_not_found'
    """
    from superlearner.arsenal.error_responses import to_failure
    from superlearner.arsenal.errors import InvalidParameters, Unexpected

    if isinstance(error, SuperlearnerError):
        # The server hides paths, but here they are the user's own.
        texts = {"message": error.what(), "advice": error.next_step()}
        return {"error": to_failure(error).model_dump() | {k: " ".join(v.split()) for k, v in texts.items()}}
    kind: type[SuperlearnerError] = Unexpected
    message = sentence(error)
    advice = ""
    if isinstance(error, click.ClickException):  # the command has not started
        kind = InvalidParameters
        message = error.format_message()
        advice = "Use `--help` for details on each command."
    about = {"code": kind.code, "message": message, "definite": kind.definite}
    return {"error": {**about, "details": {}, "advice": advice}}


def sentence(error: Exception) -> str:
    """Describe an error in one line.

    >>> from superlearner.errors import ClusterNotFound
    >>> sentence(ClusterNotFound("No local cluster is running."))
    'No local cluster is running. Start one with `superlearner start`.'
    >>> sentence(KeyError("x"))
    "Unexpected KeyError: 'x'. Run again with ...SUPERLEARNER_DEBUG=1 for a traceback."
    """
    if isinstance(error, SuperlearnerError):
        return " ".join(f"{error.what()} {error.next_step()}".split())
    if isinstance(error, ModuleNotFoundError) and not (error.name or "").startswith("superlearner"):
        return f"The package {error.name} is not installed: run `{install_command('lab')}`."
    if isinstance(error, ValueError) and (refusal := malformed_file(error)) is not None:
        return str(refusal)
    text = " ".join(str(error).split())
    debug = shell.switched_on("SUPERLEARNER_DEBUG")
    return f"Unexpected {type(error).__name__}: {text}. Run again with {debug} for a traceback."


@click.group(cls=Commands, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(package_name="superlearner")
def main() -> None:
    """Learn how systems stay up: supervised, checkpointed, migratable sandboxes on a Dask cluster.

    If you are new here, begin with `superlearner lab`.
    """
