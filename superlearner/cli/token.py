"""``token``: manage the access tokens for ``superlearner serve``."""

import time
from pathlib import Path

import click

from superlearner.arsenal.access import LEVELS, Token
from superlearner.arsenal.http.tokens import TokenFile, new_token, read, token_path, write
from superlearner.cli.command_group import CommandGroup
from superlearner.cli.output import echo, json_option, print_json
from superlearner.errors import SuperlearnerError, did_you_mean
from superlearner.views.text import numbers as fmt

_file = click.option(
    "--token-file",
    type=click.Path(dir_okay=False, path_type=Path),
    help="The token file; by default tokens.json in the state directory.",
)


class NoToken(SuperlearnerError):
    """The token does not exist, or already exists; nothing was changed."""

    code = "no_token"
    advice = "Use `superlearner token list` to list the tokens."


@click.group(cls=CommandGroup)
def token() -> None:
    """List, show, add or remove tokens of `superlearner serve`; changes apply to a running server immediately."""


def _read(path: Path | None) -> tuple[Path, list[Token]]:
    where = path or token_path()
    TokenFile(where)  # creates it if it is missing
    return where, read(where)


@token.command("list")
@_file
@json_option
def list_tokens(token_file: Path | None, *, as_json: bool) -> None:
    """List the tokens, without their secrets."""
    _, tokens = _read(token_file)
    if as_json:
        print_json([{"name": t.name, "access": t.access, "expires": t.expires} for t in tokens])
        return
    header = ("name", "access", "expires")
    echo(fmt.table(header, [(t.name, t.access, _until(t.expires)) for t in tokens]))


def _until(expires: float | None) -> str:
    return "never" if expires is None else time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(expires))


@token.command()
@click.argument("name")
@_file
def show(name: str, token_file: Path | None) -> None:
    """Print the secret of the token NAME, for a header or a file."""
    _, tokens = _read(token_file)
    for one in tokens:
        if one.name == name:
            echo(one.secret)
            return
    raise NoToken(f"There is no token {name!r}. {did_you_mean(name, [one.name for one in tokens])}".rstrip())


@token.command()
@click.argument("name")
@click.option("--access", type=click.Choice(LEVELS), required=True, help="The access level that it grants.")
@click.option(
    "--hours",
    type=click.FloatRange(min=0, min_open=True),
    help="How long it is valid; by default it never expires.",
)
@_file
def add(name: str, access: str, hours: float | None, token_file: Path | None) -> None:
    """Create the token NAME and print its secret."""
    where, tokens = _read(token_file)
    if any(one.name == name for one in tokens):
        raise NoToken(f"A token {name!r} already exists; nothing was changed.")
    made = new_token(name, access, None if hours is None else time.time() + hours * 3600)
    write(where, [*tokens, made])
    echo(made.secret)


@token.command()
@click.argument("name")
@_file
def remove(name: str, token_file: Path | None) -> None:
    """Remove the token NAME: it is rejected from the next request onwards."""
    where, tokens = _read(token_file)
    kept = [one for one in tokens if one.name != name]
    if len(kept) == len(tokens):
        raise NoToken(f"There is no token {name!r}; nothing was changed.")
    write(where, kept)
    echo(f"The token {name} was removed.")
