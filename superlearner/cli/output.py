"""Terminal, JSON and file output for commands. Human-readable text comes from the views."""

import dataclasses
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import click

from superlearner._util.terminal_text import printable
from superlearner.core.plain_data import to_plain

json_option: Callable[[Any], Any] = click.option(
    "--json", "as_json", is_flag=True, help="Print one JSON document instead of text."
)


def echo(text: str = "", *, err: bool = False, nl: bool = True, utf8: bool = False) -> None:
    """Print text, with its escape codes written out: any part of it may come from an application or a submission.

    `utf8` is for the contents of a file, which must not depend on the locale.
    """
    shown = printable(text)
    click.echo(shown.encode(errors="replace") if utf8 else shown, err=err, nl=nl)


def plain(value: Any) -> Any:
    """Convert snapshots to JSON values; other objects become strings.

    >>> from superlearner.core.history import Event
    >>> plain((Event("node_joined", node="alpha"),))[0]["node"]
    'alpha'
    """
    return to_plain(value, _with_all_fields)


def _with_all_fields(value: Any) -> Any:
    """Return a dataclass or named tuple as a dictionary, including the fields that have their defaults."""
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    return value._asdict() if hasattr(value, "_asdict") else value


def print_json(value: Any) -> None:
    """Print `value` as one indented JSON document."""
    echo(json.dumps(plain(value), indent=2))


def write_file(path: Path, text: str) -> None:
    """Write a file that the user has named; report a failure in one sentence."""
    try:
        path.write_text(text, encoding="utf-8")
    except OSError as error:
        raise click.FileError(str(path), error.strerror) from error


def warn_unless_csv(path: Path) -> None:
    """Warn if a CSV file is about to be written under the name of a workbook."""
    if path.suffix.lower() in (".xlsx", ".xlsm", ".ods", ".numbers"):
        echo(
            f"Warning: {path} is written as CSV, which a spreadsheet may not open under that name. "
            f"Name it {path.with_suffix('.csv').name} instead.",
            err=True,
        )
