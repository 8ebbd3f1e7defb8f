"""A replay that needs neither a kernel nor the widget libraries."""

from math import inf

from superlearner.views.replay.payloads import ReplayView
from superlearner.views.replay.storyboard import transcript
from superlearner.views.web.saved import embedded, preformatted


def saved(view: ReplayView, fallback: str = "") -> str:
    """Return a `Storyboard.view` as self-contained HTML. Without scripts it shows `fallback`, or the text version."""
    fallback = fallback or preformatted(transcript(view))
    return embedded("replay", view, fallback, limit=inf)
