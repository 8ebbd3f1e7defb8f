"""Runs the program that lets another Python open what a release has stored."""

import json
import os
import subprocess
import sys

import pytest

from tests.support.pace import scaled
from tests.support.released.releases import RELEASED


def other_python():
    """Return an interpreter of another minor version that has superlearner and its test dependencies."""
    return os.environ.get("SUPERLEARNER_TEST_OTHER_PYTHON") or pytest.skip(
        "SUPERLEARNER_TEST_OTHER_PYTHON is not set"
    )


def declaring_state(*ids, **connection):
    """Begin to declare these sandboxes of `write_state.py`, or all of them, in the cluster that `sl.connect` finds."""
    declarations = (RELEASED / "declare_state.py").read_text(encoding="utf-8")
    return _start("write_state.py", declarations, json.dumps(connection), *ids)


def declare_state(*ids, **connection):
    """Do that, and wait for the end."""
    _finish(declaring_state(*ids, **connection))


def declare_folder(folder):
    """Declare the actor of `write_folder.py`, and close its cluster again."""
    declaration = "with sl.Cluster(1, state_dir=sys.argv[1]) as one:\n    one.sandbox('notes').reload(Notes)"
    _finish(_start("write_folder.py", declaration, str(folder)))


def _start(writer, declarations, *arguments):
    """The stored classes are those of the main module, so the declarations need a process of their own."""
    source = (RELEASED / writer).read_text(encoding="utf-8")
    definitions, _, _ = source.partition('if __name__ == "__main__":')
    process = subprocess.Popen([sys.executable, "-", *arguments], stdin=subprocess.PIPE, encoding="utf-8")
    with process.stdin:
        process.stdin.write(definitions + declarations)
    return process


def _finish(process):
    with process:
        try:
            assert process.wait(scaled(240)) == 0
        finally:
            process.kill()
