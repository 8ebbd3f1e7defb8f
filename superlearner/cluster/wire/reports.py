"""How a node's report travels on its worker's stream to the scheduler."""

import pickle
from typing import Any

from superlearner.core.node_reports import NodeReport

REPORT_OP = "superlearner_report"


def pack_report(report: NodeReport) -> dict[str, Any]:
    """Return the message for the stream. It is serialised here, or Dask would measure every object in the report."""
    return {"op": REPORT_OP, "report": pickle.dumps(report)}


def unpack_report(pickled: bytes) -> NodeReport:
    """Return the report, given the ``report`` of such a message."""
    return pickle.loads(pickled)
