"""A recording that follows the Dask tasks of its block, and traces the sandboxes that their messages reach."""

import asyncio
from collections import Counter, defaultdict
from contextlib import ExitStack, suppress
from typing import Self

from superlearner.cluster.client.connection.trace_requests import TraceRequests
from superlearner.core.history import Event
from superlearner.core.message_reports import TASK, MessageReport
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.errors import SuperlearnerError
from superlearner.sandbox.host.reports.message_reporter import SKIP_INTERVAL
from superlearner.views.replay.calls import sandbox_of
from superlearner.views.replay.recording import Recording
from superlearner.views.replay.subjects import ObservedCluster

#: Seconds that the end of a block waits for what it has caused, and then for the last reports.
PATIENCE = 5.0
_FLUSH_TIMEOUT = 3.0


class TaskRecording(Recording):
    """Used as it is by the experiments of lessons, whose other sandboxes are traced for life."""

    def __init__(self, cluster: ObservedCluster) -> None:
        super().__init__(cluster)
        #: The sandboxes that the block has reached, and those that have sent messages to them.
        self._used: frozenset[str] = frozenset()
        self._senders: frozenset[str] = frozenset()
        #: The receivers of the other sandboxes. A report can overtake the one that shows its sender to be used.
        self._receivers: defaultdict[str, set[str]] = defaultdict(set)
        #: By report id: the caller of each call without an outcome: a sandbox, a task, or nothing for the block.
        self._unanswered: dict[str, str] = {}
        #: By receiver: how many more casts and sends were reported as sent than as delivered.
        self._undelivered: Counter[str] = Counter()
        self._reported = asyncio.Event()
        #: Whether a used sandbox has sent a message since this was reset, and whether any was skipped.
        self._is_active = False
        self._has_skipped = False
        self._requests: TraceRequests | None = None

    def __enter__(self) -> Self:
        super().__enter__()
        session = self._cluster._session  # noqa: SLF001
        with ExitStack() as on_error:
            on_error.callback(super().__exit__)
            self._requests = TraceRequests(session)
            self._undo_on_exit.callback(self._stop_tracing, session.loop, self._requests)
            if session.cluster_id is not None:  # it is a Dask cluster
                from superlearner.cluster.dask_compat.tasks import submitted_during

                self._cluster.run(self._requests.include_tasks())
                self._undo_on_exit.enter_context(submitted_during(self._requests.id))
            on_error.pop_all()
        return self

    def __exit__(self, *raised: object) -> None:
        try:
            if KeyboardInterrupt not in raised and self._may_have_traced():
                with suppress(SuperlearnerError):  # the block has closed the cluster
                    self._cluster.run(self._catch_up())
        finally:
            super().__exit__()

    def _may_have_traced(self) -> bool:
        return bool(self._used)

    def _stop_tracing(self, loop: asyncio.AbstractEventLoop, requests: TraceRequests) -> None:
        self._requests = None  # first, so that nothing is added after `close`
        with suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(requests.close)

    # -- On the event loop of the connection

    async def _catch_up(self) -> None:
        await asyncio.sleep(0)  # the block's last call may not have been reported yet
        loop = asyncio.get_running_loop()
        deadline = loop.time() + PATIENCE
        while (requests := self._requests) is not None:
            with suppress(TimeoutError):
                async with asyncio.timeout_at(deadline):
                    while self._has_pending():
                        self._reported.clear()
                        await self._reported.wait()
            if self._has_skipped:
                await asyncio.sleep(SKIP_INTERVAL)
            # The last reports may reveal further messages.
            self._is_active = False
            self._gaps.unreachable = await requests.catch_up(_FLUSH_TIMEOUT)
            if not self._is_active or loop.time() >= deadline:
                self._gaps.is_unfinished = self._is_active or self._has_pending()
                return

    def _has_pending(self) -> bool:
        is_waiting = any(
            not caller or caller.startswith(TASK) or caller in self._used
            for caller in self._unanswered.values()
        )
        return is_waiting or any(self._undelivered[receiver] > 0 for receiver in self._used)

    def _track(self, report: MessageReport, caller: str) -> None:
        if report.phase in {"timed_out", "returned", "failed"}:
            self._unanswered.pop(report.id, None)
        elif (report.phase, report.verb) == ("sent", "call"):
            self._unanswered[report.id] = caller
        elif report.verb != "call" and (report.phase == "sent" or not report.source):
            self._undelivered[sandbox_of(report.target)] += 1 if report.phase == "sent" else -1
        self._reported.set()

    def _add_event(self, event: Event | ClusterSnapshot) -> None:
        if isinstance(event, Event) and event.kind in {
            "host_exited",
            "sandbox_restarting",
            "sandbox_destroyed",
        }:
            # A dead caller reports no outcome.
            self._unanswered = {id: one for id, one in self._unanswered.items() if one != event.sandbox}
            self._reported.set()
        super()._add_event(event)

    def _add_own_message(self, report: MessageReport) -> None:
        super()._add_message(report)

    def _use(self, sandbox: str) -> None:
        if sandbox not in self._used and (requests := self._requests) is not None:
            self._used |= {sandbox}
            self._is_active = True
            requests.add(sandbox)
            for receiver in sorted(self._receivers.pop(sandbox, ())):
                self._use(receiver)

    def _follow(self, report: MessageReport) -> None:
        """Note a report by the block itself, or by one of its tasks."""
        if report.phase == "sent":
            self._use(sandbox_of(report.target))
        if report.phase == "lost":  # a dead task reports no outcome
            self._unanswered = {id: one for id, one in self._unanswered.items() if one != report.source_name}
            self._reported.set()
        elif report.phase != "ended":
            self._track(report, report.source_name)

    def _add_message(self, report: MessageReport) -> None:
        if not report.recordings:
            self._follow_sandbox(report)
        elif (requests := self._requests) is not None and requests.id in report.recordings:
            self._follow(report)
        super()._add_message(report)

    def _follow_sandbox(self, report: MessageReport) -> None:
        source = sandbox_of(report.source_name or report.source)
        target = sandbox_of(report.target)
        self._track(report, source)
        if report.phase == "skipped" or (report.phase == "state" and not report.fields):
            self._has_skipped = True
        elif not source or source == target:
            return
        elif source in self._used:
            self._is_active = True
            self._use(target)
        elif target in self._used:
            self._senders |= {source}
        else:
            self._receivers[source].add(target)
