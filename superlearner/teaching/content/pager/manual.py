"""The shop's handbook: who calls whom, the normal figures, and every repair."""

from collections.abc import Sequence

from superlearner.teaching.ui.feedback import Shown
from superlearner.teaching.ui.goal_text import as_html, as_text
from superlearner.views.text.numbers import table

_PARTS = (
    ("Sandbox", "What it does", "Whom it calls", "What is normal"),
    (
        "`web`",
        "Customers fill a cart at `Carts`, and see advertisements from `Banners`.",
        "An outside feed of banners",
        "No restarts.",
    ),
    (
        "`jazz`, `opera`",
        "Then they `buy` a seat from a hall, which prints on its node's only printer.",
        "`prices`, for up to 3 s; `mailer`, by a stored call",
        "About 1 s for a sale. The halls never share a node.",
    ),
    (
        "`prices`",
        "Quotes prices, and renders the catalogue.",
        "Nobody",
        "A queue of 0 to 3. Adults pay 20, and students 10.",
    ),
    ("`mailer`", "Sends each ticket.", "An outside mail provider", "No pending or failed calls."),
    ("`app`", "Its users look at the catalogue.", "`prices`, once a second", "One attempt for each page."),
)
_REPAIRS = (
    ("To", "In the dashboard", 'In a cell, with `box = pager.sandbox("jazz")`'),
    ("Restart a sandbox", "Restart", "`box.restart()`"),
    (
        "Restart an actor past the call in which it hangs",
        "Restart, and skip the call",
        "`box.restart(skip_call=True)`",
    ),
    ("Move a sandbox", "Migrate", '`box.migrate("beta")`'),
    ("Undo the latest release", "", "`box.roll_back()`"),
    ("Stop a child for good", "", '`box.terminate_child("root", "Banners")`'),
    ("Retry failed calls", "Retry, in its details", "`cluster.failed_calls(box).retry()`"),
    ("Add a node", "Add node", "`cluster.add_node()`"),
    ("Give up a lost node", "", '`cluster.remove_node("beta")`'),
    ("Make a hall continue after the last seat sold", "Send `recount`", '`box.call_method("recount")`'),
    ("Change a price", "Send `set_price`", '`box.call_method("set_price", ["adult", 20])`'),
    ("Fetch the mail provider's key", "Send `renew_key`", '`box.call_method("renew_key")`'),
    ("Change the app's attempts", "Send `set_attempts`", '`box.call_method("set_attempts", [2])`'),
)
_NOTES = (
    "Releases, a single crash, and errors from bots that ask for free tickets happen on good nights too. "
    "*Heal* cannot help, because a real fault has no such button."
)


def handbook() -> Shown:
    """Return the handbook."""
    text = [table(_plain(rows[0]), [_plain(row) for row in rows[1:]]) for rows in (_PARTS, _REPAIRS)]
    html = f"{_table_html(_PARTS)}<p>{as_html(_NOTES)}</p>{_table_html(_REPAIRS)}"
    return Shown("\n\n".join([text[0], as_text(_NOTES), text[1]]), f"<div class='sl-handbook'>{html}</div>")


def _plain(row: Sequence[str]) -> tuple[str, ...]:
    return tuple(map(as_text, row))


def _table_html(rows: Sequence[Sequence[str]]) -> str:
    head, *body = rows
    cells = ["".join(f"<th scope='col' style='text-align:left'>{as_html(cell)}</th>" for cell in head)]
    cells += ["".join(f"<td style='text-align:left'>{as_html(cell)}</td>" for cell in row) for row in body]
    return f"<table>{''.join(f'<tr>{row}</tr>' for row in cells)}</table>"
