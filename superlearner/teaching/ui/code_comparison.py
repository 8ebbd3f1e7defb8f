"""Shows several pieces of code beside each other."""

from collections.abc import Mapping
from html import escape

from superlearner.teaching.ui.feedback import Shown, show_note


def side_by_side(columns: Mapping[str, str]) -> Shown:
    """Render code under its titles, in columns. In a narrow window, and as text, one follows the other."""
    text = "\n\n".join(show_note(title, "", code=code).text for title, code in columns.items())
    # The styles are inline, because the layout must also work in editors without the style sheet.
    html = "".join(
        f"<div class='sl-note' style='flex:1 1 24em;min-width:0'><b>{escape(title)}</b>"
        f"<pre tabindex='0' style='overflow-x:auto;white-space:pre'>{escape(code)}</pre></div>"
        for title, code in columns.items()
    )
    return Shown(text, f"<div style='display:flex;flex-wrap:wrap;gap:0 8px;width:100%'>{html}</div>")
