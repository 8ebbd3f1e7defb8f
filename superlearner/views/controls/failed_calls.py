"""Failed calls as a notebook's table, and as the rows of the details panel."""

from __future__ import annotations

from collections.abc import Iterable
from html import escape
from typing import Any

from superlearner.cluster.client.failed_calls import FailedCall, FailedCalls
from superlearner.core.durability.failed_calls import Page
from superlearner.sandbox.host.call_texts import stored_call_text
from superlearner.views.text import numbers as fmt

#: The number of calls that are shown.
MAX_SHOWN = 50
_CHANGES_STAY = "A retry runs the whole method again; what it changed before it raised has stayed."
_MAY_HAVE_RUN = "It may have run: check the receiver before you retry it."


def table(calls: FailedCalls) -> str:
    """Return a listing as HTML."""
    notes = [
        f"{actor} could not be read, and may hold more: {why}." for actor, why in calls.unreadable.items()
    ]
    if not calls:
        return _paragraphs(["No failed calls were found.", *notes])
    if len(calls) > MAX_SHOWN:
        notes.insert(0, f"These are the first {MAX_SHOWN} of {len(calls):,}.")
    notes.append(f"Each call has retry() and discard(). {_CHANGES_STAY}")
    head = _row("th", ("", "Failed at", "Sender", "Call", "Error"))
    body = "".join(_row("td", _cells(index, call)) for index, call in enumerate(calls[:MAX_SHOWN]))
    return f"<table><thead>{head}</thead><tbody>{body}</tbody></table>{_paragraphs(notes)}"


def _cells(index: int, call: FailedCall[Any]) -> tuple[str, ...]:
    text = f"{call.receiver}.{call._text}"  # noqa: SLF001
    return str(index), fmt.clock(call.at)[:8], call.sender, text, _error(call.error, call.may_have_run)


def _error(error: str, may_have_run: bool) -> str:
    return f"{error}. {_MAY_HAVE_RUN}" if may_have_run else error


def _row(tag: str, cells: Iterable[str]) -> str:
    return (
        "<tr>"
        + "".join(f'<{tag} style="text-align: left">{escape(cell)}</{tag}>' for cell in cells)
        + "</tr>"
    )


def _paragraphs(texts: Iterable[str]) -> str:
    return "".join(f"<p>{escape(text)}</p>" for text in texts)


def panel_rows(page: Page) -> dict[str, Any]:
    """Return the first page of an actor's failed calls for its details."""
    rows = [
        {
            "id": record.id,
            "at": record.at,
            "call": f"{record.receiver}.{stored_call_text(record.method, record.arguments)}",
            "sender": record.sender,
            "error": _error(record.error, record.may_have_run),
        }
        for record in page.records
    ]
    more = f"These are the oldest {len(rows)} of {len(rows) + page.remaining:,}. " if page.remaining else ""
    return {"calls": rows, "note": more + _CHANGES_STAY if rows else "It holds no failed stored calls."}
