"""Why a sandbox is on its node: the scores by which the node was chosen, as bars.

>>> found = {"node": "gamma", "total": 0.0, "reason": "it runs there now"}
>>> rows = [{"node": "beta", "total": 0.8902, "reason": "the freest"}, found]
>>> print(text(scores(Event("sandbox_moving", sandbox="shop", detail={"placement": rows}))))
beta   █████████  0.890  the freest
gamma             –      it ran there
"""

from collections.abc import Sequence

from superlearner.core.history import Event
from superlearner.views.text.numbers import UNKNOWN

#: For each node, the best first: its name, its score from 0 to 1 (None: it was refused), and the reason.
Scores = list[tuple[str, float | None, str]]
_WIDTH = 10
#: The past tense of reasons that were recorded in the present tense.
_THEN = {"it runs there now": "it ran there"}


def scores(event: Event) -> Scores:
    """Return the scores in an event that has placed a sandbox; none in other events."""
    rows = event.detail.get("placement") or ()
    return [(row["node"], row["total"] or None, _THEN.get(row["reason"], row["reason"])) for row in rows]


def text(shown: Sequence[tuple[str, float | None, str]]) -> str:
    """Return scores as bars of text."""
    width = max((len(node) for node, _, _ in shown), default=0)
    return "\n".join(
        f"{node:{width}}  {'█' * round(_WIDTH * (score or 0)):{_WIDTH}} "
        f"{UNKNOWN if score is None else f'{score:.3f}':5}  {reason}"
        for node, score, reason in shown
    )
