"""The buttons of one view of a cluster: what is chosen, what can be done with it now, and how that went."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from superlearner.core.info import ProcessInfo
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.views.controls import actions as act
from superlearner.views.controls import button_state as desks
from superlearner.views.stage.layout import place_of
from superlearner.views.text.error_text import explain
from superlearner.views.text.numbers import seconds


class Controls:
    """The buttons of one view. Its methods may be called from any thread, and none waits.

    Parameters
    ----------
    do
        Carries out an action on the cluster, and waits for it: is given the chosen sandbox, the action, and what was
        chosen beside its button.
    start
        Runs work on a thread where it may wait; is told whether it is urgent, and so must not wait for other work.
    changed
        Called after each change of the buttons.
    only
        The id of the only sandbox that is shown; None for all.
    forbids
        Returns why the reader may not do something; empty if they may.
    """

    def __init__(
        self,
        do: Callable[[str, act.Action, str], str | act.Question],
        start: Callable[[Callable[[], None], bool], object],
        changed: Callable[[], object],
        *,
        only: str | None = None,
        forbids: Callable[[act.Action], str] = lambda _: "",
    ) -> None:
        self._do, self._start, self._changed = do, start, changed
        self._only, self._forbids = only, forbids
        self._lock = threading.Lock()
        self._desk = desks.Desk()
        #: ``@node``, a sandbox's id, or ``sandbox/path/of/a/process``; empty for nothing.
        self.selected = only or ""

    def choose(self, selected: str) -> None:
        """Take another thing as chosen."""
        with self._lock:
            if self.selected == selected:
                return
            self.selected, self._desk = selected, self._desk.turned_away()
        self._changed()

    def press(self, press: desks.Press, snapshot: ClusterSnapshot, note: str) -> None:
        """Take a click, and start what it asks for; `snapshot` and `note` are as for `as_dict`."""
        with self._lock:
            self._desk, action = self._desk.press(press, self._offered(snapshot, note))
            sandbox = self.selected.partition("/")[0]
        self._changed()
        if action is not None:
            self._start(partial(self._carry_out, sandbox, action, press.choice), action.urgent)

    def _carry_out(self, sandbox: str, action: act.Action, choice: str) -> None:
        began, then = time.perf_counter(), None
        try:
            more = self._do(sandbox, action, choice)
        except Exception as error:  # shown, whatever it is: the reader asked for it
            status = desks.StatusLine(f"{action.doing} failed: {explain(error)}", "bad")
        else:
            if isinstance(more, act.Question):
                status, then = desks.StatusLine(more.text, "warn"), more.then
            else:
                took = seconds(time.perf_counter() - began)
                status = desks.StatusLine(f"{action.doing} … done in {took}. {more}".rstrip(), "good")
        with self._lock:
            self._desk = self._desk.done(action, status, then=then)
        self._changed()

    def as_dict(self, snapshot: ClusterSnapshot, note: str, *, real: bool) -> dict[str, Any]:
        """Return the buttons as plain data.

        Parameters
        ----------
        snapshot
            What the cluster is like.
        note
            Why that may be old.
        real
            Whether the buttons act on a real cluster.
        """
        with self._lock:
            desk, selected, offered = self._desk, self.selected, self._offered(snapshot, note)
        so_far = "".join(
            act.progress(action, snapshot.nodes(), snapshot.sandboxes()) for action in desk.running[:1]
        )
        return desks.as_dict(desk, offered, real=real, so_far=so_far) | {"for": selected}

    def _offered(self, snapshot: ClusterSnapshot, note: str) -> tuple[act.Action, ...]:
        infos, (id, _, path) = snapshot.nodes(), self.selected.partition("/")
        sandbox = (
            snapshot.with_measurements(snapshot.sandbox_rows[id]) if id in snapshot.sandbox_rows else None
        )
        offered = act.actions(
            act.Chosen(
                _process(snapshot, id, path) if sandbox and "/" in self.selected else None,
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
        # A panel of one sandbox would not show what these do.
        shown = (one for one in offered if self._only is None or one.name not in {"create", "rebalance"})
        return tuple(replace(one, reason=self._forbids(one) or one.reason) for one in shown)


def _process(snapshot: ClusterSnapshot, sandbox: str, path: str) -> ProcessInfo | None:
    tree = snapshot.tree(sandbox)
    return next((info for info in tree.walk() if place_of(info.path or ()) == path), None) if tree else None
