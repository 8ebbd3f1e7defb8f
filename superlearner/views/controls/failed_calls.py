"""Failed calls as a notebook's table, and as the rows of the details panel."""

from collections.abc import Iterable, Mapping, Sequence, Sized
from html import escape
from typing import Protocol

from superlearner.core.durability.failed_calls import FailedRecord, Page, Past
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.sandbox.calls.call_texts import stored_call_text
from superlearner.views.controls.payloads import FailedCallRow, FailedCallRows
from superlearner.views.controls.typed_keys import link_to
from superlearner.views.text import numbers as fmt
from superlearner.views.text.alerts import active

#: The number of calls that are shown.
MAX_SHOWN = 50
_RETRY = "A retry runs the whole method again."
_MAY_HAVE_RUN = "It may have run: check the receiver before you retry it."
_NOT_UNDONE = "It was not undone: a retry would repeat its changes."


class ListedCall(Protocol):
    """What the table shows of a `FailedCall`, which documents the members."""

    sender: str
    receiver: str
    error: str
    traceback: str
    attempts: int
    at: float
    may_have_run: bool
    is_timer: bool
    is_step: bool
    is_undone: bool

    @property
    def _text(self) -> str: ...


class RetriedCalls(Protocol):
    """What the panel reports of `Retries`."""

    @property
    def retried(self) -> Sized:
        """The calls that were sent again."""

    @property
    def _skipped_text(self) -> str: ...


def table(calls: Sequence[ListedCall], unreadable: Mapping[str, str]) -> str:
    """Return a listing as HTML, with the reason why each `unreadable` actor is missing from it."""
    notes = _unreadable(unreadable)
    if not calls:
        return _paragraphs(["No failed calls were found.", *notes])
    if len(calls) > MAX_SHOWN:
        notes.insert(0, f"These are the first {MAX_SHOWN} of {len(calls):,}.")
    notes.append(f"Each call has retry() and discard(), and the list has retry(). {_RETRY}")
    head = _row("th", ("", "Failed at", "Sender", "Call", "Attempts", "Error"))
    body = "".join(_row("td", _cells(index, call)) for index, call in enumerate(calls[:MAX_SHOWN]))
    return f"<table><thead>{head}</thead><tbody>{body}</tbody></table>{_paragraphs(notes)}"


def _cells(index: int, call: ListedCall) -> list[str]:
    text = f"{call.receiver}.{call._text}"  # noqa: SLF001
    sender = _sender(call.sender, is_timer=call.is_timer, is_step=call.is_step)
    error = escape(_error(call.error, call, may_have_run=call.may_have_run))
    if call.traceback:
        error = f"<details><summary>{error}</summary><pre>{escape(call.traceback)}</pre></details>"
    return [*map(escape, (str(index), fmt.clock(call.at)[:8], sender, text, str(call.attempts))), error]


def _sender(name: str, *, is_timer: bool, is_step: bool) -> str:
    if is_step:
        return "its step"
    return "its timer" if is_timer else name


def _error(error: str, call: ListedCall | Past, *, may_have_run: bool) -> str:
    if may_have_run:
        return f"{error}. {_MAY_HAVE_RUN}"
    return error if call.is_undone else f"{error}. {_NOT_UNDONE}"


def _row(tag: str, cells: Iterable[str]) -> str:
    """Return a row of cells that are HTML already."""
    style = "text-align: left; vertical-align: top"
    return "<tr>" + "".join(f'<{tag} style="{style}">{cell}</{tag}>' for cell in cells) + "</tr>"


def _paragraphs(texts: Iterable[str]) -> str:
    return "".join(f"<p>{escape(text)}</p>" for text in texts)


def holders(snapshot: ClusterSnapshot) -> list[str]:
    """Return the actors and shards that hold failed calls."""
    alerts = active(snapshot.alerts)
    return sorted({alert.sandbox for alert in alerts if alert.rule == "failed_calls" and alert.sandbox})


def panel_rows(holder: str, page: Page) -> FailedCallRows:
    """Return the first page of an actor's failed calls for its details."""
    rows = [_panel_row(holder, record) for record in page.records]
    total = len(rows) + page.remaining
    note = _note(len(rows), total) if rows else "It holds no failed stored calls."
    return {"calls": rows, "total": total, "end": str(page.end), "note": note}


def entity_rows(pages: Mapping[str, Page], unreadable: Mapping[str, str]) -> FailedCallRows:
    """Return the oldest failed calls of an entity, given the page of each holder; without a note if there are none."""
    rows = [_panel_row(holder, record) for holder, page in pages.items() for record in page.records]
    total = len(rows) + sum(page.remaining for page in pages.values())
    rows = sorted(rows, key=lambda row: row["at"])[:MAX_SHOWN]
    notes = [_note(len(rows), total)] if rows else []
    return {"calls": rows, "total": total, "end": "", "note": " ".join([*notes, *_unreadable(unreadable)])}


def _note(shown: int, total: int) -> str:
    more = f"These are the oldest {shown} of {total:,}. " if total > shown else ""
    return more + _RETRY


def _panel_row(holder: str, record: FailedRecord) -> FailedCallRow:
    past = Past(*record.past)
    return {
        "id": record.id,
        "holder": holder,
        "at": record.at,
        "call": f"{record.receiver}.{stored_call_text(record.method, record.arguments)}",
        "sender": _sender(record.sender, is_timer=past.is_timer, is_step=bool(past.step)),
        "entities": [link for name in (record.receiver, record.sender) if (link := link_to(name))],
        "attempts": past.failures,
        "error": _error(record.error, past, may_have_run=record.may_have_run),
        "traceback": record.traceback,
    }


def retries_text(retries: RetriedCalls, unreadable: Mapping[str, str]) -> str:
    """Describe what the panel's button has retried."""
    sentences = [f"Retried {len(retries.retried):,} of the calls."]
    if retries.retried:
        sentences.append("Any that fail again return here.")
    if skipped := retries._skipped_text:  # noqa: SLF001
        sentences.append(f"Skipped {skipped}")
    return " ".join([*sentences, *_unreadable(unreadable)])


def _unreadable(reasons: Mapping[str, str]) -> list[str]:
    return [f"{actor} could not be read, and may hold more: {why}." for actor, why in reasons.items()]
