"""Reports changes of a sandbox's process tree, with a limited share of the host's time."""

import asyncio
from collections.abc import Callable
from typing import Any

from superlearner.core.info import ProcessInfo
from superlearner.core.plain_data import to_plain
from superlearner.core.snapshot.trees import Tree, TreeRows, after, changes, rows_of

#: Time budget for reading the tree: a burst in seconds, and a long-run share of the host's time. During many restarts a
#: large tree is therefore reported less often.
BURST = 0.05
SHARE = 0.05
#: Maximum size of a reported tree; a larger one is read only on request.
MAX_PROCESSES = 2000
#: Seconds until changed states are reported, and minimum seconds between two such reports.
STATE_DELAY = 0.05
STATE_INTERVAL = 2.0


class TreeReports:
    """Compares the process tree with the last report.

    `report` is called when a change without an event must be reported; it calls `changes`.
    """

    def __init__(
        self, get_tree: Callable[[], ProcessInfo], count: Callable[[], int], report: Callable[[], None]
    ) -> None:
        self._get_tree = get_tree
        self._count = count
        self._report = report
        self._loop = asyncio.get_running_loop()
        self._reported: Tree = {}
        #: The remaining budget in seconds, and when it was computed.
        self._budget = BURST
        self._budget_at = self._loop.time()
        self._timer: asyncio.TimerHandle | None = None
        #: The pending report of states; None if none can have changed since the last one.
        self.state_timer: asyncio.TimerHandle | None = None
        self._states_reported_at = self._loop.time() - STATE_INTERVAL
        #: Whether a message was handled before the last report.
        self._in_use = False

    def schedule_states(self) -> None:
        """Report states soon: processes are handling messages, so they may change.

        The first message is reported immediately; otherwise the control plane assumes that restarting the sandbox from
        scratch loses nothing.
        """
        if self.state_timer is None:
            due = max(self._loop.time() + STATE_DELAY, self._states_reported_at + STATE_INTERVAL)
            self.state_timer = self._loop.call_at(due, self._on_state_timer)
            if not self._in_use:
                self._loop.call_at(0.0, self._report_first_use)  # after the processes with pending messages

    def _on_state_timer(self) -> None:
        self.state_timer = None
        self._states_reported_at = self._loop.time()
        self._report()

    def _report_first_use(self) -> None:
        self._budget = max(0.0, self._budget)
        self._report()

    def schedule(self) -> None:
        """Report changes at the end of this iteration of the event loop, or when the time budget allows it."""
        if self._timer is None:
            self._timer = self._loop.call_later(max(0.0, -self._budget / SHARE), self._on_timer)

    def _on_timer(self) -> None:
        self._timer = None
        self._report()

    def changes(self) -> dict[str, Any] | None:
        """Return the changes since the last report as plain data; None if there are none, or the budget is used up."""
        began = self._loop.time()
        self._budget = min(BURST, self._budget + SHARE * (began - self._budget_at))
        self._budget_at = began
        if self._budget < 0:
            self.schedule()
            return None
        now: Tree = rows_of(self._get_tree()) if self._count() <= MAX_PROCESSES else {}
        found = None
        if now:
            found = changes(self._reported, now)
        elif self._reported:
            found = TreeRows(complete=True)  # clears the reported tree
        if found is not None:
            self._reported = after(self._reported, found)
            self._in_use = not now or any(row.handled for row in now.values())
        self._budget -= self._loop.time() - began
        return None if found is None else to_plain(found)
