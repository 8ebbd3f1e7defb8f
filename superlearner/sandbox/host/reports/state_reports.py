"""Writes the states of a traced sandbox in detail, without running code of the application.

They travel as message reports, so they are never stored, and a ``read`` token does not see them.
"""

import asyncio
import itertools
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Any, NamedTuple

from superlearner._util.clocks import unix_time
from superlearner._util.value_parts import MAPPINGS, container_base, first_pairs, leaf_text
from superlearner._util.value_text import ValueText, class_defaults, cut, public_fields
from superlearner.core.message_reports import MessageReport
from superlearner.otp import GenServer
from superlearner.otp.lowlevel import ClassHost, Kernel, Pid, Process, ServerProcess, label, proxy_text

#: Maximum characters of a state, and levels of nesting within each of its fields.
MAX_STATE = 1000
DEPTH = 4
#: Maximum fields of a state, characters of a field's label, and values that are read of one field.
_MAX_FIELDS = 100
_MAX_LABEL = 40
_MAX_PARTS = 250
#: The characters that each field gets before later ones are omitted.
_MIN_TEXT = 20
#: In a sandbox with more processes, a state is read only when its process calls or replies.
_MAX_PROCESSES = 200
#: Time budget for reading states: a burst in seconds, and a long-run share of the host's time.
_BURST = 2.0
_SHARE = 0.2
#: The least seconds that each character costs, since a simulated clock stands still.
_CHARACTER = 4e-6
#: Seconds after which a state that exceeded the budget is read again.
_RETRY = 0.1

Field = tuple[str, str]


def state_fields(
    state: Any, pid_text: Callable[[Any], str | None] = lambda _: None
) -> tuple[str, list[Field]]:
    """Return the brackets around a state, and the label and the text of each field. This never raises.

    >>> state_fields({"watched": [("ann", "A7")]}), state_fields(5)
    (('{}', [("'watched': ", "[('ann', 'A7')]")]), ('', [('', '5')]))
    """

    def text(value: Any) -> str:
        parts = itertools.count()

        def special(part: Any) -> str | None:
            return "…" if next(parts) > _MAX_PARTS else pid_text(part) or proxy_text(part)

        # In a list, since an object keeps the name of its class only within another value.
        listed = ValueText(MAX_STATE, DEPTH + 1, _MAX_PARTS, class_names=False, special=special).of([value])
        return listed.removeprefix("[").removesuffix("]")

    def fields(labelled: Iterable[tuple[str, Any]]) -> Iterator[Field]:
        for name, value in labelled:
            yield name, (written := text(value))
            # A long value loses its end, which is where it grows.
            if len(written) > MAX_STATE // 4 and type(value) in (list, deque, dict) and len(value) > 1:
                last = next(reversed(value.items())) if type(value) is dict else value[-1]
                yield f"last of {name or 'them: '}", text(last)

    if state is None or type(state) is str:
        return "", [("", cut(state or "", MAX_STATE))]
    with suppress(Exception):  # a class may pose as a library's
        base = container_base(state)
        if base in MAPPINGS and (pairs := first_pairs(state, _MAX_FIELDS + 1)):
            return "{}", _fitted(fields((f"{cut(text(key), _MAX_LABEL)}: ", item) for key, item in pairs))
        if (
            base is None
            and leaf_text(state) is None
            and (pairs := public_fields(state) + class_defaults(state))
        ):
            return "", _fitted(fields((f"{cut(name, _MAX_LABEL)}=", item) for name, item in pairs))
        return "", _fitted(fields([("", state)]))
    return "", [("", text(state))]


def _fitted(fields: Iterator[Field]) -> list[Field]:
    """Cut the longest fields until all fit, so that a large one hides no other."""
    kept: list[Field] = []
    needed = 0
    for name, text in fields:
        needed += len(name) + min(len(text), _MIN_TEXT)
        if needed > MAX_STATE or len(kept) == _MAX_FIELDS:
            kept.append(("", "…"))
            break
        kept.append((name, text))
    room = MAX_STATE - sum(len(name) for name, _ in kept)
    for done, length in enumerate(sorted(len(text) for _, text in kept)):
        share = max(_MIN_TEXT, room // (len(kept) - done))
        if length > share:
            return [(name, cut(text, share)) for name, text in kept]
        room -= length
    return kept


class _Reading(NamedTuple):
    report: MessageReport
    #: How many messages the process had handled, and how many processes there were; None if it was still busy.
    progress: tuple[int, int] | None


class StateReports:
    """Reports each state that differs from its last report; `report` gets those that are read late."""

    def __init__(self, kernel: Kernel, report: Callable[[MessageReport], None]) -> None:
        self._report = report
        self._retry: asyncio.TimerHandle | None = None
        self._kernel = kernel
        self._last: dict[Pid, _Reading] = {}
        self._budget = _BURST
        self._filled_at = kernel.loop.time()

    def changes(self, *, of_all: bool) -> list[MessageReport]:
        """Read the processes that have run since their last reading, or all."""
        processes = self._kernel.processes
        if len(self._last) > len(processes):
            self._last = {pid: reading for pid, reading in self._last.items() if pid in processes}
        if len(processes) > _MAX_PROCESSES:
            return []
        due = (
            process
            for pid, process in list(processes.items())
            if of_all or pid not in self._last or self._last[pid].progress != self._progress(process)
        )
        return [report for process in due if (report := self.change(process))]

    def current(self) -> list[MessageReport]:
        """Return every state, whether or not it has changed."""
        self.changes(of_all=False)
        return [reading.report._replace(at=unix_time()) for reading in self._last.values()]

    def _report_late(self) -> None:
        self._retry = None
        for report in self.changes(of_all=False):
            self._report(report)

    def _progress(self, process: Process) -> tuple[int, int]:
        return process.handled, len(self._kernel.processes)

    def change(self, process: Process | None) -> MessageReport | None:
        """Read one process. Beyond the time budget, the report has no fields, and only says that the last is stale."""
        if (
            not isinstance(process, ServerProcess)
            or process.type == "supervisor"
            or process.status == "starting"
        ):
            return None
        server = process.server
        if not isinstance(server, ClassHost) and type(server).format_status is not GenServer.format_status:
            return None  # its author has chosen what to show
        kernel = self._kernel
        began = kernel.loop.time()
        self._budget = min(_BURST, self._budget + _SHARE * (began - self._filled_at))
        self._filled_at = began
        state = server.format_status(process.state)
        brackets, fields = state_fields(state, kernel.pid_text) if self._budget > 0 else ("", [])
        self._budget -= max(kernel.loop.time() - began, _CHARACTER * sum(len(text) for _, text in fields))
        if not fields and self._retry is None:
            self._retry = kernel.loop.call_later(_RETRY, self._report_late)
        address = f"{kernel.sandbox}/{label(process)}"
        report = MessageReport("state", unix_time(), "", brackets, str(process.pid), address, fields=fields)
        last = self._last.get(process.pid)
        self._last[process.pid] = _Reading(
            report, self._progress(process) if process.idle and fields else None
        )
        return None if last is not None and last.report.fields == fields else report
