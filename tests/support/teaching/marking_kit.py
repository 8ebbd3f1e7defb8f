"""Helpers for the tests of marking a class. They work in the current directory."""

import csv
import io
import tempfile
import zipfile
from pathlib import Path

from click.testing import CliRunner

from superlearner.cli import main
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.submissions.collection import Collector
from superlearner.teaching.submissions.files import Handout

CODE = "class Counter: pass"


def grade(*words):
    return CliRunner().invoke(main, ["lessons", "grade", *map(str, words)])


def zipped(files: dict) -> bytes:
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, data in files.items():
            archive.writestr(name, data)
    return content.getvalue()


def write(files: dict) -> None:
    for name, data in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_bytes(data if isinstance(data, bytes) else data.encode())


def collect(*paths: str):
    spool = Path(tempfile.mkdtemp(dir="."))
    return Collector(spool, Handout.of(find_lesson("01"))).whole_class([Path(path) for path in paths])


def read_gradebook() -> list[list[str]]:
    return list(csv.reader(io.StringIO(Path("marks.csv").read_text("utf-8-sig"))))
