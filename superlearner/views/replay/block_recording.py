"""``with cluster.record():`` traces the sandboxes that a block uses, and shows them in its cell."""

from contextlib import ExitStack
from typing import Self

from superlearner.cluster.client.connection import call_reports
from superlearner.core.history import Event
from superlearner.core.message_reports import MessageReport
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.views.display import kernel_shell
from superlearner.views.replay.live import LiveReplay
from superlearner.views.replay.storyboard import Storyboard
from superlearner.views.replay.subjects import ObservedCluster
from superlearner.views.replay.task_recording import TaskRecording


class BlockRecording(TaskRecording):
    """See `superlearner.Cluster.record`."""

    def __init__(self, cluster: ObservedCluster) -> None:
        super().__init__(cluster)
        #: The sandboxes of the nodes that get a fault.
        self._bystanders: frozenset[str] = frozenset()
        self._live: LiveReplay | None = None
        #: Kept after the block, since laying out the events again would take most of the time of each text.
        self._finished: Storyboard | None = None

    def __enter__(self) -> Self:
        super().__enter__()
        session = self._cluster._session  # noqa: SLF001
        with ExitStack() as on_error:
            on_error.push(super().__exit__)
            call_reports.creation_listeners[self._creating] = session.transport
            self._undo_on_exit.callback(call_reports.creation_listeners.pop, self._creating)
            if not session.output.is_quiet:  # a check or a sweep runs the block many times
                self._live = LiveReplay(self, self._storyboard())
            on_error.pop_all()
        return self

    def __exit__(self, *raised: object) -> None:
        try:
            super().__exit__(*raised)
        finally:
            self._finish_display()

    def _may_have_traced(self) -> bool:
        return True

    def _finish_display(self) -> None:
        self._finished = self._storyboard() if self._live is None else self._live.storyboard
        if self._live is not None and self._live.is_shown:
            self._live.finish()
        elif self._live is not None and kernel_shell() is not None:
            print(self)  # noqa: T201 - the widget libraries are missing
        self._live = None

    def _storyboard(self, title: str = "") -> Storyboard:
        if self._finished is not None and not title:
            return self._finished
        caller = "the client" if kernel_shell() is None else "your cell"
        return Storyboard(
            self, title=title, caller=caller, only=lambda: self._used | self._senders | self._bystanders
        )

    # -- On the event loop of the connection

    async def _creating(self, sandbox: str) -> None:
        self._use(sandbox)
        if (requests := self._requests) is not None:
            await requests.renew(sandbox)

    def _add_event(self, event: Event | ClusterSnapshot) -> None:
        if isinstance(event, Event) and event.sandbox and _is_intervention(event):
            self._use(event.sandbox)
        elif isinstance(event, Event) and event.node and event.kind == "fault_injected":
            # What happens to them is shown, but the block has no part in their messages.
            self._bystanders |= {id for id, row in self.first.sandbox_rows.items() if row.node == event.node}
        super()._add_event(event)

    def _add_own_message(self, report: MessageReport) -> None:
        self._follow(report)
        super()._add_own_message(report)


def _is_intervention(event: Event) -> bool:
    """Return whether a client has done this to a sandbox; events do not say which client."""
    is_kill = (event.kind, event.reason) == ("process_exited", "killed")
    return is_kill or event.kind in {"fault_injected", "sandbox_moving"}
