"""``op`` and ``openapi``: every operation as a command, generated from its declaration."""

import asyncio
import json
import textwrap
from pathlib import Path
from typing import Any

import click

from superlearner._util.durations import as_seconds
from superlearner.arsenal.access import Caller
from superlearner.arsenal.arguments import from_texts
from superlearner.arsenal.errors import NoOperation
from superlearner.arsenal.json_output import to_json
from superlearner.arsenal.operation import DURATION, Operation
from superlearner.arsenal.ops import user
from superlearner.arsenal.pipeline import run_operation
from superlearner.arsenal.reference.examples import as_command, example
from superlearner.arsenal.reference.openapi import API_ROOT, document
from superlearner.arsenal.reference.schema_text import metavar, object_names
from superlearner.arsenal.registry import Registry, by_group, shared
from superlearner.arsenal.remote_operations import OFFERS_TIMEOUT, OperationTable
from superlearner.cli.output import echo, print_json
from superlearner.cli.remote import ask, remote, remote_options
from superlearner.errors import SuperlearnerError

#: The key in `click.Context.meta` for the operations that were looked up.
_KNOWN = "superlearner.operations"
#: The columns of a terminal.
WIDTH = 80
#: The placeholder of an option that is true or false.
_FLAG = metavar({"type": "boolean"}, {})
_FLAG_VALUES = ("true", "false", "null")


class OperationCommand(click.Command):
    """An operation as a command. An option that is true or false may be given without a value, which means true."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Supply the missing values. With an optional value, click would take an id that follows for the value."""
        options = [one for one in self.params if isinstance(one, click.Option) and not one.is_flag]
        takes_value = {name: one for one in options for name in one.opts}
        words = list(args)
        place = 0
        while place < len(words) and words[place] != "--":
            option = takes_value.get(words[place])
            place += 1
            if option is None:
                continue
            if option.metavar == _FLAG and not set(words[place : place + 1]) & set(_FLAG_VALUES):
                words.insert(place, "true")
            place += 1  # a value is never an option, whatever it looks like
        return super().parse_args(ctx, words)


class OperationCommands(click.Group):
    """One command for each operation that is registered."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the names of all operations."""
        return [operation.name for operation in everything()]

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Return the command of an operation, or the command ``new``."""
        if cmd_name == "new":
            from superlearner.cli.op_new import new

            return new
        name = cmd_name.replace("-", "_")
        known = shared() if name in shared() else everything()
        return command_of(known.get(name)) if name in known else None

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the operations by group."""
        formatter.write_paragraph()
        for line in listed():
            formatter.write(f"{line}\n")

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Find the command; for an unknown name, suggest the nearest one."""
        name = args[0] if args else ""
        if name and not name.startswith("-") and self.get_command(ctx, name) is None:
            raise NoOperation(name, (*self.list_commands(ctx), "new"))
        return super().resolve_command(ctx, args)


@remote_options
@click.group(cls=OperationCommands, invoke_without_command=True, subcommand_metavar="NAME [ARGS]...")
@click.option("--list", "list_them", is_flag=True, help="List all operations.")
@click.option("--json", "as_json", is_flag=True, help="List them as one JSON document.")
@click.pass_context
def op(ctx: click.Context, *, list_them: bool, as_json: bool) -> None:
    """Run an operation on a cluster, or through a server. See `op NAME --help` for its parameters.

    The result is one JSON document. `op new NAME` generates a module and a test for your own operation.
    """
    if ctx.invoked_subcommand is not None:
        return
    if as_json:
        print_json([described(operation) for operation in everything()])
    elif list_them:
        echo("\n".join(listed()))
    else:
        echo(ctx.get_help())


def everything() -> Registry:
    """Return the operations of this process, and those that others have registered in the command's cluster.

    They are looked up once for each command.
    """
    kept = click.get_current_context().meta
    if _KNOWN not in kept:
        kept[_KNOWN] = asyncio.run(_learned())
    found: Registry = kept[_KNOWN]
    return found


async def _learned() -> Registry:
    from superlearner.cluster.local.running import connect
    from superlearner.cluster.storage.connection_file import find_connection

    table = OperationTable(shared())
    scheduler = remote()
    try:
        if scheduler is not None or find_connection() is not None:
            async with asyncio.timeout(OFFERS_TIMEOUT), await connect(scheduler) as cluster:
                await table.learn(cluster)
    except (SuperlearnerError, TimeoutError, OSError) as error:
        why = str(error) or f"It did not respond within {OFFERS_TIMEOUT:g} s."
        where = "the local cluster" if scheduler is None else "the cluster"
        echo(f"Could not list the custom operations registered in {where}. {why}", err=True)
    return table.all


def listed() -> list[str]:
    """Return the lines that list all operations by group; "!" marks those that require --confirm."""
    lines: list[str] = []
    for group, operations in by_group(everything()):
        lines += ["", group.replace("_", " ").capitalize()] if lines else [group.capitalize()]
        for one in operations:
            mark = "!" if one.dangerous else " "
            columns = f"  {one.name:<22} {one.access:<7} {mark} "
            lines += textwrap.wrap(
                one.summary.removesuffix("."),
                WIDTH,
                initial_indent=columns,
                subsequent_indent=" " * len(columns),
            ) or [columns.rstrip()]
    return [*lines, "", '"!" requires --confirm. Use `superlearner op NAME --help` for details.']


def described(operation: Operation) -> dict[str, Any]:
    """Return the JSON fields of an operation."""
    return {
        "name": operation.name,
        "group": operation.group,
        "method": operation.method,
        "path": API_ROOT + operation.route.path,
        "summary": operation.summary,
        "access": operation.access,
        "idempotent": operation.idempotent,
        "dangerous": operation.dangerous,
        "timeout": operation.timeout,
        "parameters": operation.params.model_json_schema(),
        "errors": {error.code: status for error, status in operation.errors.items()},
    }


def command_of(operation: Operation) -> click.Command:
    """Return an operation as a command: path parameters are arguments, the others options."""
    parameters: list[click.Parameter] = [click.Argument([name], required=True) for name in operation.in_path]
    parameters += sorted(
        (option(operation, name) for name in operation.beside_path), key=lambda one: not one.required
    )
    if operation.dangerous:
        parameters.append(
            click.Option(["--confirm"], is_flag=True, help="Confirm an operation that cannot be undone.")
        )
    parameters += [
        click.Option(
            ["--url"],
            help="Use the server at this URL (printed by `superlearner serve`) instead of the local cluster.",
        ),
        click.Option(
            ["--token-file"],
            type=click.Path(path_type=Path),
            help="With --url: the server's token file, or a file containing one token.",
        ),
        click.Option(
            ["--json", "as_json"], is_flag=True, help="Print errors as JSON too; results are always JSON."
        ),
    ]

    def run(
        url: str | None, token_file: Path | None, *, confirm: bool = False, as_json: bool, **words: Any
    ) -> None:
        if token_file is not None and url is None:
            raise click.UsageError("--token-file requires --url.")
        if url is not None and remote() is not None:
            raise click.UsageError("Pass either --url or a scheduler's address, not both.")
        given = from_words(operation, words)
        if url is None:
            caller = Caller(user(), "admin", "cli")
            result = ask(
                remote(), lambda cluster: run_operation(operation, cluster, given, caller, confirm=confirm)
            )
            body = b"" if result is None else to_json(result)
        else:
            from superlearner.arsenal.http import client

            body = client.ask(url, operation, given, confirm=confirm, token_file=token_file)
        if body:
            echo(json.dumps(json.loads(body), indent=2))

    notes = [operation.summary, operation.description]
    notes.append(f"Access: {operation.access}. Timeout: {operation.timeout:g} s.")
    notes.append(f"{operation.method} {operation.route.path}")
    fields = operation.params.model_fields
    notes += [f"{name.upper()}: {fields[name].description or ''}" for name in operation.in_path]
    shown = as_command(operation, example(operation), width=WIDTH - 4).replace("\n", "\n  ")
    command = OperationCommand(
        operation.name,
        callback=run,
        params=parameters,
        help="\n\n".join(note for note in notes if note),
        epilog=f"\b\nExample:\n  {shown}",
    )
    return remote_options(command)


def option(operation: Operation, name: str) -> click.Option:
    """Return a parameter as an option; one that is a list may be given more than once."""
    given = operation.params.model_fields[name]
    schema = operation.params.model_json_schema()
    field = schema["properties"][name]
    many = field.get("type") == "array"
    kinds = schema.get("$defs", {})
    words = [given.description or "", "May be given more than once." if many else ""]
    words += [_fields_of(kind, kinds) for kind in object_names(field, kinds)]
    default = field.get("default")
    if default is not None:
        words.append(f"[default: {default if isinstance(default, str) else json.dumps(default)}]")
    return click.Option(
        [f"--{name.replace('_', '-')}", name],
        required=given.is_required(),
        multiple=many,
        help=" ".join(word for word in words if word),
        metavar=metavar(field.get("items", {}) if many else field, kinds),
    )


def _fields_of(model: str, schemas: dict[str, Any]) -> str:
    """List the fields of a JSON object with their allowed values; a field with only one value identifies the object."""
    heading = f"Of {model}"
    fields = []
    for name, field in schemas[model]["properties"].items():
        allowed = metavar(field, schemas)
        if "const" in field:
            heading = f"With {name} {json.dumps(field['const'])}"
        else:
            fields.append(f"{name} {allowed}" if allowed.startswith("[") else name)
    return f"{heading}: {', '.join(fields) or 'no other fields'}."


def from_words(operation: Operation, words: dict[str, Any]) -> dict[str, Any]:
    """Return the parameters given on a command line."""
    path = {name: words[name] for name in operation.in_path}
    beside: dict[str, list[str]] = {}
    for name in operation.beside_path:
        value = words[name]
        if isinstance(value, tuple) and value:
            beside[name] = list(value)
        elif isinstance(value, str):
            beside[name] = [value]
    fields = operation.params.model_fields
    return {
        name: as_seconds(value) if DURATION in fields[name].metadata else value
        for name, value in from_texts(operation, path, beside).items()
    }


@click.command()
@click.option("--server", default="/", show_default=True, help="The URL at which the operations are served.")
def openapi(server: str) -> None:
    """Print the OpenAPI document of all operations."""
    echo(json.dumps(document(everything(), server=server), indent=2))
