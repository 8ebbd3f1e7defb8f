"""A file that cloudpickle wrote beside release 0.3.0, which replaced its class ids, still opens."""

import sys
from pathlib import Path

import pytest

from tests.support.otp.program_kit import Program

#: Holds ``{"orders": [Order(Status.OPEN), Order(Status.DONE)], "error": Late("2 days"), "row": Row(7)}``.
FILE = Path(__file__).parents[1] / "released" / "0.3.0" / "cloudpickle-3.11.pickle"


@pytest.mark.skipif(sys.version_info[:2] != (3, 11), reason="it contains the bytecode of Python 3.11")
@pytest.mark.parametrize("hooked", [False, True])
def test_file_written_beside_release_opens(hooked):
    assert b"superlearner\n" in FILE.read_bytes()
    program = Program(hooked=hooked)
    program.loads(FILE.read_bytes(), "first")
    program.loads(FILE.read_bytes())
    assert program("[(order.status.name, order.price()) for order in got['orders']]") == [
        ("OPEN", 6),
        ("DONE", 6),
    ]
    assert program("got['error'].args, got['row'].number") == (("2 days",), 7)
    assert program("got['orders'] == first['orders']")
