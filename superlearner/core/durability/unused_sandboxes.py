"""Which sandboxes have handled no message yet: they lose nothing when they restart without a checkpoint."""

from dataclasses import replace

from superlearner.core.history import Event
from superlearner.core.snapshot.trees import TreeRows


class UnusedSandboxes:
    """The sandboxes of a control plane that have surely handled no message since they were created.

    >>> from superlearner.core.info import ProcessInfo
    >>> unused = UnusedSandboxes()
    >>> _ = unused.annotate(Event("sandbox_created", sandbox="shop"))
    >>> root = ProcessInfo("root", "<a.shop.1>", None, "supervisor", "waiting", path=())
    >>> unused.note_tree("shop", TreeRows((root,)))
    >>> again = Event("sandbox_restarted", sandbox="shop", detail={"restored": None})
    >>> unused.annotate(again).detail
    {'restored': None, 'unused': True}
    >>> unused.note_tree("shop", TreeRows((replace(root, handled=1),)))
    >>> unused.annotate(again).detail
    {'restored': None}
    >>> unused.note_tree("shop", TreeRows((root,)))  # the message was still handled
    >>> unused.annotate(again).detail
    {'restored': None}
    """

    def __init__(self) -> None:
        #: Whether their process trees are known: those that are too large are not reported.
        self._ids: dict[str, bool] = {}

    def note_tree(self, sandbox: str, rows: TreeRows) -> None:
        """Record a change of a process tree; the rows are empty once the tree is too large to report."""
        if any(row.handled or row.restarts for row in rows.processes) or not (rows.processes or rows.gone):
            self._ids.pop(sandbox, None)
        elif sandbox in self._ids:
            self._ids[sandbox] = True

    def annotate(self, event: Event) -> Event:
        """Process an event and return it; a restart without a checkpoint is marked ``unused`` if it lost nothing."""
        if event.kind == "sandbox_created" and event.sandbox is not None:
            self._ids[event.sandbox] = False
        elif event.sandbox not in self._ids:
            return event
        elif event.kind == "sandbox_destroyed" or event.detail.get("restored") is not None:
            del self._ids[event.sandbox]
        elif event.kind == "sandbox_restarted" and "restored" in event.detail and self._ids[event.sandbox]:
            return replace(event, detail={**event.detail, "unused": True})
        return event
