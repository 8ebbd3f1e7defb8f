"""Keeps one Ctrl-C in ``lab`` or ``serve`` from losing a state that ``superlearner stop`` would refuse to lose."""

from superlearner.cli.cluster import unsaved_states
from superlearner.cli.output import echo
from superlearner.cli.restore_report import broken_on_purpose


class StopGuard:
    """Objects to stopping the local cluster, once for each sandbox whose state would be lost."""

    def __init__(self) -> None:
        #: The process of the cluster that this command has started, if any.
        self.started: int | None = None
        self._reported: set[str | None] = set()
        self._is_checking = False

    def objects(self) -> bool:
        """Return whether the command must keep running, and tell the user why."""
        if self._is_checking:  # a second Ctrl-C must not wait for a cluster that does not respond
            return False
        self._is_checking = True
        try:
            at_risk = self._at_risk()
        finally:
            self._is_checking = False
        if at_risk.keys() <= self._reported:
            return False
        self._reported = set(at_risk)
        lines = [
            "The cluster was not stopped, because state would be lost.",
            *at_risk.values(),
            "Fix that first, or press Ctrl-C now to stop and accept the loss.",
        ]
        echo("\n".join(lines), err=True)
        return True

    def _at_risk(self) -> dict[str | None, str]:
        """Return the alert of each such sandbox. Those of lessons do not count: running a cell creates them again."""
        from superlearner.cluster.local.hub_servers import is_started_from_this_lab
        from superlearner.cluster.storage.connection_file import find_connection
        from superlearner.teaching.housekeeping.leftovers import is_of_a_lesson

        running = find_connection()
        if running is None or not (running.pid == self.started or is_started_from_this_lab(running)):
            return {}  # it outlives this command
        alerts = [alert for alert in unsaved_states() if not is_of_a_lesson(alert.sandbox or "")]
        broken = broken_on_purpose(running.state) if alerts else set()
        return {alert.sandbox: alert.summary for alert in alerts if alert.sandbox not in broken}
