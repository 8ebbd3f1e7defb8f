"""``with cluster.record():`` traces the sandboxes that a block uses, and shows them in its cell."""

from __future__ import annotations

import asyncio
from contextlib import ExitStack, suppress
from typing import Any, Self

from superlearner.cluster.client import call_reports
from superlearner.cluster.client.trace_requests import TraceRequests
from superlearner.core.history import Event
from superlearner.core.message_reports import MessageReport
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.errors import SuperlearnerError
from superlearner.views.display import kernel_shell
from superlearner.views.replay.calls import sandbox_of
from superlearner.views.replay.live import LiveReplay
from superlearner.views.replay.recording import Recording
from superlearner.views.replay.storyboard import Storyboard

#: Seconds that the end of a block waits for its unanswered calls, and then for its last events.
PATIENCE = 3.0


class BlockRecording(Recording):
    """See `superlearner.Cluster.record`."""

    def __init__(self, cluster: Any) -> None:
        super().__init__(cluster)
        #: The sandboxes that the block has used, and those that have sent messages to them.
        self._used: frozenset[str] = frozenset()
        self._senders: frozenset[str] = frozenset()
        #: The report ids of the block's calls that have no outcome yet.
        self._unanswered: set[str] = set()
        self._answered = asyncio.Event()
        self._requests: TraceRequests | None = None
        self._live: LiveReplay | None = None

    def __enter__(self) -> Self:
        super().__enter__()
        session = self._cluster._session  # noqa: SLF001
        with ExitStack() as on_error:
            on_error.callback(super().__exit__)
            self._requests = TraceRequests(session)
            self._undo_on_exit.callback(self._stop_tracing, session.loop, self._requests)
            call_reports.creation_listeners[self._creating] = session.transport
            self._undo_on_exit.callback(call_reports.creation_listeners.pop, self._creating)
            if not session.output.is_quiet:  # a check or a sweep runs the block many times
                self._live = LiveReplay(self, self._storyboard())
            on_error.pop_all()
        return self

    def __exit__(self, *raised: object) -> None:
        try:
            if KeyboardInterrupt not in raised:
                with suppress(SuperlearnerError):  # the block has closed the cluster
                    self._cluster.run(self._catch_up())
        finally:
            super().__exit__()
            self._finish_display()

    def _finish_display(self) -> None:
        if self._live is not None and self._live.is_shown:
            self._live.finish()
        elif self._live is not None and kernel_shell() is not None:
            print(self)  # noqa: T201 - the widget libraries are missing
        self._live = None

    def _stop_tracing(self, loop: asyncio.AbstractEventLoop, requests: TraceRequests) -> None:
        self._requests = None  # first, so that nothing is added after `close`
        with suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(requests.close)

    def _storyboard(self, title: str = "") -> Storyboard:
        caller = "the client" if kernel_shell() is None else "your cell"
        return Storyboard(self, title=title, caller=caller, only=lambda: self._used | self._senders)

    # -- On the event loop of the connection

    async def _catch_up(self) -> None:
        await asyncio.sleep(0)  # the block's last call may not have been reported yet
        with suppress(TimeoutError):
            async with asyncio.timeout(PATIENCE):
                while self._unanswered:
                    self._answered.clear()
                    await self._answered.wait()
        if (requests := self._requests) is not None:
            await requests.catch_up(PATIENCE)

    async def _creating(self, sandbox: str) -> None:
        self._use(sandbox)
        if (requests := self._requests) is not None:
            await requests.renew(sandbox)

    def _use(self, sandbox: str) -> None:
        if sandbox not in self._used and (requests := self._requests) is not None:
            self._used |= {sandbox}
            requests.add(sandbox)

    def _add_event(self, event: Event | ClusterSnapshot) -> None:
        if isinstance(event, Event) and event.sandbox and _is_intervention(event):
            self._use(event.sandbox)
        super()._add_event(event)

    def _add_own_message(self, report: MessageReport) -> None:
        if report.phase == "sent":
            self._use(sandbox_of(report.target))
            if report.verb == "call":
                self._unanswered.add(report.id)
        elif report.phase != "resent":
            self._unanswered.discard(report.id)
            self._answered.set()
        super()._add_own_message(report)

    def _add_message(self, report: MessageReport) -> None:
        source = sandbox_of(report.source_name or report.source)
        target = sandbox_of(report.target)
        if source in self._used:
            self._use(target)
        elif source and target in self._used:
            self._senders |= {source}
        super()._add_message(report)


def _is_intervention(event: Event) -> bool:
    """Return whether a client has done this to a sandbox; events do not say which client."""
    is_kill = (event.kind, event.reason) == ("process_exited", "killed")
    return is_kill or event.kind in {"fault_injected", "sandbox_moving"}
