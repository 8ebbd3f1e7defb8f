"""The buttons of one view: its selection, the available actions and their outcomes."""

import threading
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial

from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.views.controls import actions as act
from superlearner.views.controls import button_state
from superlearner.views.controls.details import process_at
from superlearner.views.controls.toolbar_payloads import ToolbarState
from superlearner.views.text.error_text import explain
from superlearner.views.text.numbers import seconds


class ButtonController:
    """The buttons of one view. Its methods are thread-safe and do not block.

    `do` executes an action, given the selected sandbox and option, and waits for it. `start` runs work on a thread that
    may block, given whether it is urgent. `changed` is called after each change of the buttons. `only` is the id of the
    only sandbox shown, if any. `forbids` returns why the user is not allowed an action; empty if it is allowed.
    """

    def __init__(
        self,
        do: Callable[[str, act.Action, str], str | act.Confirmation],
        start: Callable[[Callable[[], None], bool], object],
        changed: Callable[[], object],
        *,
        only: str | None = None,
        forbids: Callable[[act.Action], str] = lambda _: "",
    ) -> None:
        self._do = do
        self._start = start
        self._changed = changed
        self._only = only
        self._forbids = forbids
        self._lock = threading.Lock()
        self._state = button_state.ButtonState()
        #: ``@node``, a sandbox's id, or ``sandbox/path/of/a/process``; empty for nothing.
        self.selected = ""

    def choose(self, selected: str) -> None:
        """Change the selection."""
        with self._lock:
            if self.selected == selected:
                return
            self.selected = selected
            self._state = self._state.selection_changed()
        self._changed()

    def press(self, press: button_state.Press, snapshot: ClusterSnapshot, note: str) -> None:
        """Handle a click and start its action; `note` says why `snapshot` may be stale."""
        with self._lock:
            self._state, action = self._state.press(press, self._offered(snapshot, note))
            sandbox = self.selected.partition("/")[0]
        self._changed()
        if action is not None:
            self._start(partial(self._execute, sandbox, action, press.choice), action.urgent)

    def _execute(self, sandbox: str, action: act.Action, choice: str) -> None:
        began = time.perf_counter()
        then = None
        try:
            more = self._do(sandbox, action, choice)
        except Exception as error:
            status = button_state.StatusLine(f"{action.doing} failed: {explain(error)}", "bad")
        else:
            if isinstance(more, act.Confirmation):
                status = button_state.StatusLine(more.text, "warn")
                then = more.then
            else:
                took = seconds(time.perf_counter() - began)
                status = button_state.StatusLine(f"{action.doing} … done in {took}. {more}".rstrip(), "good")
        with self._lock:
            self._state = self._state.done(action, status, then=then)
        self._changed()

    def as_dict(self, snapshot: ClusterSnapshot, note: str, *, real: bool) -> ToolbarState:
        """Return the buttons as plain data; `note` says why `snapshot` may be stale."""
        with self._lock:
            state = self._state
            selected = self.selected
            offered = [one for one in self._offered(snapshot, note) if not self._forbids(one)]
        progress = "".join(
            act.progress(action, snapshot.nodes(), snapshot.sandboxes()) for action in state.running[:1]
        )
        return button_state.as_dict(state, offered, real=real, note=progress) | {"for": selected}

    def _offered(self, snapshot: ClusterSnapshot, note: str) -> tuple[act.Action, ...]:
        infos = snapshot.nodes()
        id = self.selected.partition("/")[0]
        sandbox = (
            snapshot.with_measurements(snapshot.sandbox_rows[id]) if id in snapshot.sandbox_rows else None
        )
        offered = act.actions(
            act.Selection(
                process_at(snapshot, self.selected) if sandbox else None,
                sandbox,
                next((info for info in infos if f"@{info.name}" == self.selected), None),
                snapshot.sandboxes(node=self.selected[1:]) if self.selected.startswith("@") else (),
            ),
            infos,
            faults=snapshot.faults,
            alerts=snapshot.alerts,
            unreachable="" if snapshot.cluster.control_plane == "running" else note,
            ended=snapshot.ended,
        )
        # A single sandbox's panel would not show their effect.
        shown = (one for one in offered if self._only is None or one.name not in {"add_node", "rebalance"})
        if snapshot.cluster.external:  # these would need a local cluster, or start one
            shown = (one for one in shown if one.name not in {"add_node", "connect"})
        return tuple(replace(one, reason=self._forbids(one) or one.reason) for one in shown)
