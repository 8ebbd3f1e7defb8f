"""Which changes of a picture leave a trace."""

import pytest

from superlearner.core.checking.picture_changes import Traces
from superlearner.core.checking.pictures import Cell, Row

ANN = Cell("Ann")
BOB = Cell("Bob")


@pytest.mark.parametrize(
    ("column", "cells", "trace"),
    [
        (1, [ANN, BOB, BOB], ANN),
        ("vote", [ANN, BOB, Cell("Cy")], ANN),
        (1, [ANN, None], ANN),
        (1, [ANN, None, BOB], ANN),
        (1, [None, ANN], None),
        (1, [ANN, None, ANN], None),
        (1, [Cell("Ann", dashed=True), ANN], None),
        (1, [Cell("seat 1", "term 1"), Cell("seat 2", "term 2")], Cell("seat 1", "term 1")),
        ("jazz", [Cell("9 sold"), Cell("10 sold")], None),
        (1, [Cell(str(count)) for count in range(4)], None),
    ],
)
def test_a_replaced_or_removed_cell_leaves_a_trace_but_a_counter_does_not(column, cells, trace):
    traces = Traces(())
    for cell in cells:
        traces.add([Row("alpha", {column: cell} if cell else {})])
    assert traces.cells == ({("alpha", column): trace} if trace else {})
