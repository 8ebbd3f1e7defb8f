"""What the film of a deployed protocol exchanges with its page. Saved notebooks hold a `Replay`."""

from collections.abc import Mapping, Sequence
from typing import TypedDict

from superlearner.views.debugger.payloads import GridView


class Scene(TypedDict):
    """What the live panel showed at one time."""

    at: float
    #: The number of the latest action.
    action: int
    #: The text of that action.
    caption: str
    #: Its first rows are those of the members.
    grid: GridView
    #: For each member: its faults and the age of its report, and whether that is out of date.
    statuses: Mapping[str, tuple[str, bool]]
    #: Each client's latest request.
    requests: Sequence[str]
    #: Why the rows are plain states.
    remark: str


class Replay(TypedDict):
    """A finished run, which the page replays without a kernel."""

    title: str
    #: The verdict as text.
    result: str
    scenes: Sequence[Scene]
    #: The scenes at which Previous and Next stop.
    stops: Sequence[int]
    #: The scene that is shown first.
    opened: int


class Screen(TypedDict, total=False):
    """What the widget shows: nothing yet, the latest scene of a run, or its replay."""

    scene: Scene
    film: Replay


class ShownAction(TypedDict):
    """Tells the kernel which action the replay shows, and so which one "Watch again" means."""

    action: int
