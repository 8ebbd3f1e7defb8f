"""``--save`` and ``--open``: export a run as a self-contained replay page."""

from __future__ import annotations

import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from superlearner.cli.output import write_file

if TYPE_CHECKING:
    from superlearner.views.stage.playback_payloads import RunRecord


def page_options[F: Callable[..., Any]](command: F) -> F:
    """Add ``--open`` and ``--save`` to a command; it gets `show` and `save`."""
    file = click.Path(dir_okay=False, writable=True, path_type=Path)
    save = click.option(
        "--save", type=file, help="Save the run to this file as a self-contained replay page."
    )
    return click.option("--open", "show", is_flag=True, help="Show the run in your browser.")(save(command))


def write_page(record: RunRecord, *, title: str, save: Path | None, show: bool) -> Path:
    """Write the page, open it if wanted, and return its file: a private one, unless a name is given."""
    from superlearner.views.web.page import page, recorded

    if save is None:
        save = Path(tempfile.mkdtemp(prefix="superlearner-")) / "run.html"
    write_file(save, page(recorded(record, real=True), title))
    if show:
        click.launch(save.resolve().as_uri())
    return save
