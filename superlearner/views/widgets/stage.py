"""The stage as a live widget with its time axis and its buttons: of a whole cluster, or of one sandbox."""

from collections.abc import Callable
from typing import Any, cast

import ipywidgets
import traitlets

from superlearner._util.assets import asset
from superlearner.cluster.client.actors.proxy_handles import handle_of
from superlearner.cluster.client.sandboxes.checkpoint_watch import CheckpointWatch
from superlearner.core.health.samples import CompactSample
from superlearner.core.history import Event
from superlearner.core.sandbox_references import Reference, referent
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.errors import NoSandbox
from superlearner.views.controls.access import Access
from superlearner.views.controls.actions import Action, Confirmation
from superlearner.views.controls.button_state import Press
from superlearner.views.controls.controller import ButtonController
from superlearner.views.controls.effects import execute
from superlearner.views.controls.payloads import Asked, Reply
from superlearner.views.controls.requests import PanelRequests
from superlearner.views.controls.subjects import ControlledCluster
from superlearner.views.display import WIDGET_VIEW
from superlearner.views.live.base import ViewWidget, close_widget
from superlearner.views.live.board import Board, is_real, refuse_async
from superlearner.views.messages import is_message
from superlearner.views.panels.selection import SelectionCharts
from superlearner.views.panels.series import Charted, SeriesPanel
from superlearner.views.stage import predictions
from superlearner.views.stage.layout import text
from superlearner.views.stage.payloads import State
from superlearner.views.stage.playback import (
    BURST,
    KEPT,
    Playback,
    has_changed,
    live_playback,
    playback_of,
    untyped,
)
from superlearner.views.stage.playback_payloads import RunView
from superlearner.views.stage.still import still
from superlearner.views.stage.tree import TreeView, tree
from superlearner.views.subjects import LiveCluster, RecordedRun, SandboxOf
from superlearner.views.text import placement
from superlearner.views.text.alerts import alerts
from superlearner.views.text.faults import faults
from superlearner.views.text.feed import feed
from superlearner.views.text.nodes import nodes
from superlearner.views.text.sandboxes import sandboxes
from superlearner.views.text.status_marks import origin
from superlearner.views.web.page import recorded
from superlearner.views.web.payloads import DashboardTraits, RecordReply, RecordRequest
from superlearner.views.widgets.parts import Part


class StageWidget(ViewWidget):
    """Plays a run; `selected` is ``@node``, a sandbox's id, or ``sandbox/path/of/a/process``.

    `view` has the current stage and the last changes; the browser keeps earlier ones, and requests any it lacks.
    Messages from the browser may arrive on any kernel thread, so the callbacks must not block.
    """

    _esm = asset("dashboard.js")
    _css = asset("dashboard.css")
    _streamed = ("view", "past", "toolbar")

    # `DashboardTraits` documents the traits.
    view: RunView
    toolbar = traitlets.Dict().tag(sync=True)
    marks = traitlets.Dict().tag(sync=True)
    part = traitlets.Unicode("").tag(sync=True)
    only = traitlets.Unicode("").tag(sync=True)

    def __init__(
        self,
        traits: DashboardTraits,
        on_press: Callable[[Press], None] = lambda _: None,
        on_ask: Callable[[], None] = lambda: None,
        on_request: Callable[[Asked], None] = lambda _: None,
    ) -> None:
        super().__init__(**traits)
        self._on_press = on_press
        self._on_ask = on_ask
        self._on_request = on_request
        self.on_msg(self._receive)

    def _receive(self, _widget: Any, content: object, _buffers: Any) -> None:
        if press := Press.from_message(content):
            self._on_press(press)
        elif is_message(content, RecordRequest):
            self._on_ask()
        elif is_message(content, Asked):
            self._on_request(content)

    @property
    def state(self) -> dict[str, Any]:
        """The latest cluster state."""
        return untyped(self.view["state"])

    def _shown(self) -> State:
        state: State = self.view["state"] | {"selected": self.selected}
        stale = self.view.get("stale")
        return state | {"glance": {"tone": "wrong", "text": stale}} if stale else state

    def text(self) -> str:
        """Return the latest state as text."""
        lines = [
            text(self._shown()),
            self.view.get("note"),
            predictions.describe(self.marks),
        ]
        return f"({origin(self.view['real'])}) " + "\n".join(filter(None, lines))

    def svg(self) -> str:
        """Return the latest state as an SVG image."""
        return still(self._shown(), real=self.view["real"])


def _charts_of(stage: StageWidget, subject: Charted, only: str | None = None) -> SeriesPanel:
    """Open charts that follow the selection on `stage`."""
    charts = SelectionCharts(subject, only)
    stage.observe(lambda change: charts.follow(change["new"]), "selected")
    charts.follow(stage.selected)
    return charts


def _linked(*widgets: ipywidgets.Widget) -> ipywidgets.Widget:
    """Return a box in which charts follow the time cursor of the stage."""
    return ipywidgets.VBox(widgets).add_class("sl-board")


class RecordedDashboard(StageWidget):
    """The stage and the charts of a recorded run."""

    _box = None

    def __init__(self, history: RecordedRun) -> None:
        super().__init__(recorded(playback_of(history), real=True))
        self.charts = _charts_of(self, history)
        self._box = _linked(self, self.charts.widget)

    @property
    def figure(self) -> Any:
        """The Bokeh model of `charts`."""
        return self.charts.figure

    def close(self) -> None:
        """Close the stage and the charts. Safe to call twice."""
        box = self._box
        self._box = None
        if box is not None:
            close_widget(box)
        super().close()

    def _repr_mimebundle_(self, **kwargs: Any) -> tuple[dict[str, Any], dict[str, Any]] | None:
        bundle = super()._repr_mimebundle_(**kwargs)
        if bundle is not None and self._box is not None and WIDGET_VIEW in bundle[0]:
            bundle[0][WIDGET_VIEW]["model_id"] = self._box.model_id
        return bundle


class StageBoard(Board[ControlledCluster]):
    """A live stage. `only` is the id of the only sandbox to show; None shows the whole cluster."""

    def __init__(self, subject: tuple[str, str], cluster: ControlledCluster, only: str | None) -> None:
        self.real = is_real(cluster)
        self._only = only
        self._playback = Playback(ClusterSnapshot(), only=only)
        self._asked = self._begun = False
        #: A record that includes the journal's history, once that has been loaded.
        self._with_history: Playback | None = None
        #: The connection that the Reconnect button has opened.
        self._own: Any = None
        self._charts: SeriesPanel | None = None
        #: Samples from before the board was opened, until the charts take them.
        self._earlier: list[CompactSample] = []
        self._checkpoint_watch = CheckpointWatch()
        self._parts: dict[str, Part] = {}
        traits = recorded(self._playback.as_dict(), real=self.real)
        traits["view"] |= {"live": True}
        self.stage = StageWidget(traits | {"only": only or ""}, self._pressed, self._ask, self._requested)
        self._requests = PanelRequests(self._answer, Access())
        super().__init__(subject, cluster, _linked(self.stage), self.stage)
        self._controls = ButtonController(
            self._do, lambda work, urgent: self._live.do(work, urgent=urgent), self._live.draw, only=only
        )
        self.stage.observe(lambda change: self._controls.choose(change["new"]), "selected")
        self.begin()

    @property
    def charts(self) -> SeriesPanel:
        """The Bokeh charts, which open when the board is first displayed or they are first used."""
        if self._charts is None:
            self._charts = _charts_of(self.stage, self._cluster, self._only)
            self._backfill()
            if self.closed:
                self._charts.close()
            elif not self.stage.part:
                self.widget.children += (self._charts.widget,)
        return self._charts

    @property
    def figure(self) -> Any:
        """The Bokeh model of `charts`."""
        return self.charts.figure

    @property
    def tree(self) -> Part:
        """The supervision tree of the selected sandbox."""
        return self._part("tree", self._tree, lambda path: f"{self._selected_sandbox()}/{path}")

    @property
    def feed(self) -> Part:
        """The most recent events."""
        title = f"Events of {self._only}" if self._only else "Events"
        return self._part("feed", lambda _: feed(self._own_events(), real=self.real, title=title))

    def _part(
        self, name: str, view: Callable[[ClusterSnapshot], Any], key: Callable[[str], str] | None = None
    ) -> Part:
        """Return a part, opening it on first use. `key` translates its selection into that of the stage."""
        if name not in self._parts:
            part = self._parts[name] = Part(lambda: view(self._cluster.live_snapshot.snapshot))
            if key is not None:
                part.observe(lambda change: setattr(self.stage, "selected", key(change["new"])), "selected")
            if self.closed:
                close_widget(part)
        return self._parts[name]

    def _selected_sandbox(self) -> str:
        known = self._cluster.live_snapshot.snapshot.sandbox_rows
        chosen = self.stage.selected.partition("/")[0]
        return str(self._only or (chosen if chosen in known else min(known, default="")))

    def _tree(self, snapshot: ClusterSnapshot) -> TreeView:
        id = self._selected_sandbox()
        root = snapshot.tree(id) if id in snapshot.sandbox_rows else None
        return tree(root, real=self.real, title=id, note=self._note(snapshot))

    def _own_events(self) -> list[Event]:
        return [event for event in self.events if self._only in {None, event.sandbox}]

    def _repr_mimebundle_(self, **kwargs: Any) -> dict[str, Any]:
        if not self.stage.part:
            _ = self.charts
        return super()._repr_mimebundle_(**kwargs)

    def live_widgets(self) -> list[Any]:
        """Return the stage and the open parts; the charts have a writer of their own."""
        return [self.stage, *self._parts.values()]

    def resumed(self) -> None:
        """Send the whole record, since the browser has missed changes and samples."""
        self._ask()

    def watch(self, cluster: ControlledCluster) -> None:
        """Switch the stage and the charts to another cluster."""
        super().watch(cluster)
        if self._charts is not None:
            self._charts.watch(cluster)

    def retire(self, note: str) -> None:
        """Stop updating the stage and the charts."""
        super().retire(note)
        if self._charts is not None:
            self._charts.retire(note)

    def text(self) -> str:
        """Return everything that is shown, as text."""
        scores = self._playback.scores(self._only)
        placed = f"Placement scores:\n{placement.text(scores)}" if scores else ""
        happened = feed(self._own_events(), real=self.real, limit=20).text()
        return "\n\n".join(filter(None, (self.stage.text(), placed, happened)))

    def close(self) -> None:
        """Release the threads, subscription, widgets and any connection it opened. Safe to call twice."""
        if self._charts is not None:
            self._charts.close()
        super().close()
        for part in self._parts.values():
            close_widget(part)
        if self._own is not None:
            self._own.close()

    # -- Drawing, on the writer thread

    def draw(self, snapshot: ClusterSnapshot) -> None:
        """Send the changes to the browser."""
        if first := not self._begun:
            self._playback = Playback(snapshot, only=self._only)
            self._begun = True
            self._live.do(lambda: self._load_history(snapshot), urgent=True)  # so that no click waits for it
        with self._lock:
            replaced = self._with_history is not None
            asked = self._asked or replaced
            self._asked = False
            self._playback = self._with_history or self._playback
            self._with_history = None
        burst = KEPT if replaced else BURST  # the new record must not skip events that the old one has shown
        view = self._playback.update(
            self._cluster.live_snapshot, real=self.real, note=self._note(snapshot), burst=burst
        )
        if asked:
            self.stage.send(RecordReply(record=self._playback.as_dict(), now=view["now"]))
        if first:
            view["record"] = self._playback.as_dict()
        if has_changed(view, self.stage.view):
            self.stage.view = view
        self.stage.marks = {
            id: dict(marks)
            for id, marks in list(predictions.MARKS.items())
            if id in self._playback.state["sandboxes"]
        }
        if self._only:
            self._checkpoint_watch.renew(self._cluster, self._only)
        self.stage.toolbar = self._controls.as_dict(snapshot, self.note, real=self.real)
        for part in list(self._parts.values()):
            part.update()

    def _note(self, snapshot: ClusterSnapshot) -> str:
        if not self.note and self._only and self._only not in snapshot.sandbox_rows:
            return NoSandbox(self._only, snapshot.sandbox_rows).what()
        return self.note

    def _load_history(self, first: ClusterSnapshot) -> None:
        """Load what led to the first snapshot that was drawn. `draw` then adds the events since."""
        record = live_playback(self._cluster.live_snapshot, first, only=self._only)
        earlier = [] if self.stage.part else record.as_dict()["samples"]
        with self._lock:
            self._with_history = record
            self._earlier = earlier
        self._backfill()
        self._live.draw()

    def _backfill(self) -> None:
        """Let the charts reach as far back as the time axis."""
        if self._charts is not None:
            with self._lock:
                earlier = self._earlier
                self._earlier = []
            if earlier:
                self._charts.backfill(earlier)

    # -- Clicks, on any kernel thread: these must not block

    def _ask(self) -> None:
        with self._lock:
            self._asked = True
        self._live.draw()

    def _pressed(self, press: Press) -> None:
        self._controls.press(press, self._cluster.live_snapshot.snapshot, self.note)

    def _requested(self, request: Asked) -> None:
        if not self.closed:
            self._requests.receive(self._cluster, request)

    def _answer(self, message: Reply) -> None:
        self.stage.send(message)  # it changes no trait, so it need not wait for the writer

    # -- Actions, on the worker thread

    def _do(self, sandbox: str, action: Action, choice: str) -> str | Confirmation:
        if action.name == "connect":
            return self._connect()
        return execute(self._cluster, sandbox, action, choice)

    def _connect(self) -> str:
        """Connect to the currently running cluster."""
        import superlearner

        before = self._own
        self._own = own = superlearner.connect()
        self.watch(own)
        if before is not None:
            before.close()
        return f"Connected to {self._own.address}."


class Dashboard(StageBoard):
    """A live view of a whole cluster, with buttons that act on it.

    Parameters
    ----------
    cluster
        The result of `superlearner.connect()` or `superlearner.Cluster()`. Closing the dashboard leaves it open.

    Notes
    -----
    ``dashboard.text()`` describes the whole dashboard as text. Its parts are ``nodes``, ``sandboxes``, ``tree``,
    ``feed``, ``faults``, ``alerts`` and ``actions``, as in ``dashboard.nodes.text()``; displayed on its own, a part
    updates live.

    Examples
    --------
    >>> Dashboard(superlearner.connect())      # doctest: +SKIP
    """

    def __init__(self, cluster: LiveCluster) -> None:
        refuse_async(cluster, "The dashboard")
        # Not in the signature: Pyright does not see that a method with `awaitable_if_async` fits a protocol.
        super().__init__(("cluster", cluster.address), cast("ControlledCluster", cluster), None)

    @property
    def nodes(self) -> Part:
        """The nodes, with their state and load."""

        def view(now: ClusterSnapshot) -> Any:
            status = now.status()
            real = self.real
            return nodes(now.nodes(), real=real, now=now.at, status=status, faults=now.faults, note=self.note)

        return self._part("nodes", view, "@{}".format)

    @property
    def sandboxes(self) -> Part:
        """The table of sandboxes."""
        return self._part(
            "sandboxes", lambda now: sandboxes(now.sandboxes(), real=self.real, now=now.at), str
        )

    @property
    def faults(self) -> Part:
        """The active faults."""
        return self._part("faults", lambda now: faults(now.faults, real=self.real))

    @property
    def alerts(self) -> Part:
        """The health score and the active alerts."""
        return self._part("alerts", lambda now: alerts(now.alerts, now.health, real=self.real))

    @property
    def actions(self) -> Part:
        """The available actions and the status line."""
        return self._part("actions", lambda _: self.stage.toolbar)


class SandboxPanel(StageBoard):
    """A live view of one sandbox: its node, its processes and its events.

    Parameters
    ----------
    sandbox
        A `superlearner.Sandbox`.

    >>> panel = sandbox_panel(cluster.sandbox("shop"))      # doctest: +SKIP
    """

    def __init__(self, sandbox: Reference) -> None:
        handle: SandboxOf[ControlledCluster] = handle_of(sandbox)
        refuse_async(handle.cluster, "A panel")
        super().__init__(("sandbox", f"{handle.cluster.address}/{handle.id}"), handle.cluster, handle.id)


def sandbox_panel(sandbox: Reference) -> SandboxPanel:
    """Return the live panel of `sandbox`: its supervision tree and its events.

    It stays live until ``close()`` is called, until the same panel is opened again, or until the kernel exits.
    """
    return SandboxPanel(sandbox)


def watch(sandbox: Reference | LiveCluster) -> StageBoard:
    """Display the live panel of `sandbox` here, without charts and tables, and return it.

    Given a cluster, it shows all its nodes and sandboxes. Outside a notebook the panel's text is printed instead.
    """
    from IPython.display import display

    subject = handle_of(sandbox)
    panel = Dashboard(subject) if referent(subject) is None else SandboxPanel(subject)
    panel.stage.part = "events"
    display(panel)
    return panel


def dashboard(subject: LiveCluster | RecordedRun) -> Dashboard | RecordedDashboard:
    """Return a dashboard for display in a notebook.

    Parameters
    ----------
    subject
        A cluster, for a live view with buttons that act on it. Closing the dashboard leaves the cluster open. Or a
        recorded run from `superlearner.open_history`, which opens at its end.

    Examples
    --------
    >>> import superlearner as sl
    >>> sl.dashboard(sl.connect())  # doctest: +SKIP
    >>> sl.dashboard(sl.open_history())  # doctest: +SKIP
    """
    if isinstance(subject, RecordedRun):
        return RecordedDashboard(subject)
    return Dashboard(subject)
