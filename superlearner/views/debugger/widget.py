"""The protocol debugger's widget."""

import json
import threading
import traceback
from typing import Any

import ipywidgets
import traitlets

from superlearner._util.assets import asset
from superlearner.core.checking.protocol_trace import ProtocolTrace
from superlearner.errors import SuperlearnerError
from superlearner.views.charts.chart import Chart
from superlearner.views.debugger.controls import RunControls, WalkthroughControls
from superlearner.views.debugger.evidence import with_evidence
from superlearner.views.debugger.model import view
from superlearner.views.debugger.payloads import ActionReply, ActionRequest, ClipView, VerdictView
from superlearner.views.debugger.plots import plots
from superlearner.views.debugger.saved import saved
from superlearner.views.debugger.steps import MAX_LANES, Steps
from superlearner.views.debugger.text import transcript, walkthrough_text
from superlearner.views.display import exportable
from superlearner.views.live.base import close_widget
from superlearner.views.live.script_widget import ScriptWidget

#: After this many new steps the whole view is sent again.
MAX_TAIL = 100


class _Screen(ScriptWidget):
    _esm = asset("debugger.js")
    _css = asset("debugger.css")
    #: As JSON text: Pyodide's comms drop the keys whose value is None.
    view = traitlets.Unicode().tag(sync=True)
    #: The view of the steps taken since, so that a button does not resend a long run.
    tail = traitlets.Unicode().tag(sync=True)


class DebuggerWidget(ipywidgets.VBox):  # type: ignore[misc]
    """Steps through a ``Run``, and takes new steps in it; a ``ProtocolTrace`` is read-only.

    With the title of a `walkthrough`, it steps from caption to caption, and shows no code. A `verdict` is the
    feedback of a failed check; its card comes first, and the debugger opens below it.
    A `clip` says where an excerpt of a deployment opens, and has its pictures.
    """

    def __init__(
        self,
        subject: Any,
        controls: RunControls | None = None,
        *,
        walkthrough: str | None = None,
        verdict: VerdictView | None = None,
        clip: ClipView | None = None,
    ) -> None:
        default = RunControls if walkthrough is None else WalkthroughControls
        self._controls = None if isinstance(subject, ProtocolTrace) else controls or default(subject)
        self._walkthrough = walkthrough
        self._verdict = verdict
        self._clip = clip
        self._trace: ProtocolTrace = getattr(subject, "trace", subject)
        self._judged = self._trace.violation
        self._shown: list[Any] = []
        self._steps: Steps | None = None
        self._sent = self._version = 0
        self._lock = threading.Lock()
        self._screen = _Screen()
        self._screen.on_msg(self._receive)
        crowded = len(self._trace.members) + len(self._trace.clients) > MAX_LANES
        self._chart = Chart(height=190) if crowded else None
        super().__init__([self._screen, *filter(None, [self._chart])], layout={"width": "100%"})
        self._publish()

    def text(self) -> str:
        """Return the run as text."""
        if self._walkthrough is not None:
            return walkthrough_text(self._trace, self._walkthrough)
        return transcript(self._trace)

    def close(self) -> None:
        """Close the widget and its parts. Safe to call twice."""
        if self.comm is not None:
            for part in (*self.children, self.layout):
                close_widget(part)
        super().close()

    def _current_verdict(self) -> VerdictView | None:
        """Return the verdict while the run still fails in the way that was judged."""
        return self._verdict if self._trace.violation == self._judged else None

    def _publish(self, remark: str = "") -> None:
        if (controls := self._controls) is not None:
            self._trace = controls.run.trace
            self._shown = list(controls.run.steps)
        with self._screen.hold_sync():
            if (
                self._steps is None
                or self._steps.trace is not self._trace
                or len(self._trace.frames) > self._sent + MAX_TAIL
            ):
                self._steps = Steps(self._trace)
                self._sent = len(self._trace.frames)
                self._screen.view = json.dumps(view(self._steps, walkthrough=self._walkthrough))
            self._steps.extend()
            self._version += 1
            tail = view(self._steps, self._sent, walkthrough=self._walkthrough)
            tail["actions"] = None if controls is None else controls.offers()
            tail["verdict"] = with_evidence(self._current_verdict(), self._steps)
            tail["clip"] = self._clip
            tail["remark"] = remark
            tail["version"] = self._version
            self._screen.tail = json.dumps(tail)
        if self._chart is not None:
            self._chart.show(plots(self._trace))

    def _receive(self, _widget: Any, message: ActionRequest, _buffers: Any) -> None:
        """Apply a button, and reply even if that fails: the page waits for it."""
        if self._controls is None:
            return
        reply = ActionReply(error="")
        with self._lock:
            try:
                if list(self._controls.run.steps) != self._shown:
                    self._controls.history.clear()
                    self._publish()
                    reply["error"] = (
                        "The run was changed elsewhere, so nothing was done. This is its current state."
                    )
                elif message["action"] == "copy":
                    reply["python"] = self._controls.run.as_python()
                else:
                    self._publish(
                        self._controls.act(message["action"], message["arguments"], message["step"])
                    )
            except SuperlearnerError as failure:
                reply["error"] = str(failure)
            except (Exception, KeyboardInterrupt) as failure:
                reply["error"] = f"Nothing was done: {traceback.format_exception_only(failure)[-1].strip()}"
            self._screen.send(reply)

    def _repr_mimebundle_(self, **kwargs: Any) -> dict[str, Any]:
        bundle = exportable(super()._repr_mimebundle_(**kwargs))
        if "text/html" in (
            kwargs.get("exclude") or ()
        ):  # the caller has its own, and a long run is slow to save
            return bundle
        html = saved(self._trace, walkthrough=self._walkthrough, verdict=self._current_verdict())
        return bundle | {"text/plain": self.text(), "text/html": html}
