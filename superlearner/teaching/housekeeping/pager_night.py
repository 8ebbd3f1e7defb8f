"""Recognises and ends a night of the pager, whose concealed faults would distort every other run on the cluster."""

from typing import Any

from superlearner.errors import SuperlearnerError
from superlearner.views.text.error_text import explain

END_THE_NIGHT = "End the night"
NIGHT_IS_RUNNING = (
    "A night of the pager is running on this cluster, and its hidden fault may affect every notebook."
)
HOW_TO_END = "Finish it in its notebook, or give it up with cluster.chaos.concealment().end()."


def is_night(cluster: Any) -> bool:
    """Return whether a night is running."""
    return cluster.chaos.concealment() is not None


def end_night(cluster: Any) -> str:
    """End the night, if one is running; return what to tell the learner."""
    try:
        if (night := cluster.chaos.concealment()) is not None:
            night.end()
    except SuperlearnerError as error:  # a button's exception would only reach the server's log
        return explain(error)
    return "The night is over, and you can try again."
