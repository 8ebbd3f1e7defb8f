"""What all live widgets exchange with their pages: the frames of a stream, and heartbeats."""

from typing import Literal, TypedDict

#: Literal text, or the start and the length of a range of old tokens. The parts are joined with commas.
Delta = list[str | tuple[int, int]]


class Frame(TypedDict):
    """One version of a widget's streamed traits."""

    number: int
    #: When it was sent, by the kernel's clock.
    at: float


class Keyframe(Frame):
    """A frame with the whole values."""

    #: The traits as JSON.
    text: str
    #: In how many keys of the widget's state the deltas take turns.
    slots: int


class DeltaFrame(Frame):
    """A frame with the differences from the text of the previous one."""

    delta: Delta


class KeyframeRequest(TypedDict):
    """Asks for a keyframe."""

    #: The number of a frame that the page cannot decode.
    keyframe: int


class Reconnected(TypedDict):
    """Says that a page's connection is back: if the last deltas were lost, no gap would reveal that."""

    #: The number of its newest frame.
    reconnected: int


class Heartbeat(TypedDict):
    """Says that a view is on screen."""

    heartbeat: Literal[True]


class TextView(TypedDict):
    """What the page reads of the view of a dashboard's part."""

    text: str


#: Seconds without a heartbeat after which a view pauses.
HEARTBEAT_TIMEOUT = 45.0
#: Seconds between the kernel's signs of life to a view that has not paused.
PULSE_INTERVAL = 5.0
