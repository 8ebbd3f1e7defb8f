"""What the dashboard's page exchanges with a kernel or a server, besides clicks and the details panel's requests."""

from typing import Literal, NotRequired, TypedDict

from superlearner.views.controls.toolbar_payloads import ToolbarState
from superlearner.views.stage.playback_payloads import RunRecord, RunView


class LiveTraits(TypedDict):
    """The traits that a server sends to all its pages alike."""

    view: RunView
    #: Why the view is no longer live; empty while it is.
    past: str


class ToolbarTrait(TypedDict):
    """The trait that a server sends to each page on its own."""

    toolbar: ToolbarState


class FinalView(LiveTraits, ToolbarTrait):
    """What a server sends to a page that is opened after the cluster has stopped."""

    record: RunRecord


class DashboardTraits(LiveTraits, ToolbarTrait):
    """The traits of a `StageWidget`. Only the widget has the optional ones."""

    #: The key of the selection; empty for none.
    selected: str
    #: The learner's predictions, by sandbox and process name.
    marks: NotRequired[dict[str, dict[str, str]]]
    #: ``events`` hides measurements and tables; empty shows all.
    part: NotRequired[str]
    #: The id of the only sandbox that is shown; empty for a whole cluster.
    only: NotRequired[str]
    #: The model's own id, by which the browser finds its comm.
    key: NotRequired[str]


class Select(TypedDict):
    """Tells a server of a new selection. A widget sets its trait instead."""

    selected: str


class RecordRequest(TypedDict):
    """Asks for the whole run, because the page has missed a change."""

    record: Literal[True]


class RecordReply(TypedDict):
    """The whole run so far."""

    record: RunRecord
    #: The cluster's time.
    now: float


class PageRequest(TypedDict):
    """Asks a server for the run as a web page, to save it."""

    page: Literal[True]


class PageReply(TypedDict):
    """The HTML of a page that plays the run."""

    page: str
