"""The recording of an experiment, which also shows the calls between the actors that its block creates."""

from typing import Self

from superlearner.cluster.client.connection import call_reports
from superlearner.views.replay.subjects import ObservedCluster
from superlearner.views.replay.task_recording import TaskRecording


class ExperimentRecording(TaskRecording):
    """Traces each new sandbox whose id is `id`, or begins with it, unless ``q.start`` traces that for life."""

    def __init__(self, cluster: ObservedCluster, id: str) -> None:
        super().__init__(cluster)
        self._id = id
        #: The sandboxes that ``q.start`` has started.
        self.labelled: set[str] = set()

    def __enter__(self) -> Self:
        super().__enter__()
        call_reports.creation_listeners[self._creating] = self._cluster._session.transport  # noqa: SLF001
        self._undo_on_exit.callback(call_reports.creation_listeners.pop, self._creating)
        return self

    async def _creating(self, sandbox: str) -> None:
        is_own = f"{sandbox}-".startswith(f"{self._id}-")
        if is_own and sandbox not in self.labelled and (requests := self._requests) is not None:
            self._use(sandbox)
            await requests.renew(sandbox)
