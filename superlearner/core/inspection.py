"""What `Sandbox.inspect` returns, and what a sandbox's story adds to it.

Everything here is text and numbers, so a client needs none of the application's classes to show it.
"""

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Literal

from superlearner._util.immutable import immutable
from superlearner.core.durability.shards import without_keys
from superlearner.core.history import Event
from superlearner.core.scheduling.placement import VERDICTS

ProcessKind = Literal["actor", "server", "supervisor", "task"]
#: A frame of a traceback: the file without its folder, the line and the function.
_FRAME = re.compile(r'File "(?:[^"\n]*[/\\])?([^"\n/\\]*)", line (\d+), in (\S+)')
#: The file names that IPython gives to cells.
_CELL = re.compile(r"\d{5,}\.py|<ipython-input-.*>")


@immutable
class StateRow:
    """One line of a state's tree: an attribute, an item, or the rest of a long container."""

    #: Identifies the row from one inspection to the next; pass it in ``expand`` to open the row.
    path: str
    depth: int
    #: The attribute, key or index; empty for a member of a set, and for a state without parts.
    key: str
    #: A short value, or a type with its size.
    text: str
    expandable: bool = False
    expanded: bool = False


@immutable
class RunningCall:
    """A method or handler that has not returned yet."""

    name: str
    #: How long it has been running; None for a plain handler of a GenServer, which is not timed.
    seconds: float | None
    #: Where it is, formatted as in a traceback. A simulated plain method has no stack while it sleeps.
    stack: str


@immutable
class PendingTimer:
    """A timer that has not fired yet."""

    #: An actor's call with its arguments, or the head of a message.
    what: str
    #: The time until it is due.
    seconds: float


@immutable
class Method:
    """A public method of an actor."""

    name: str
    #: Such as ``add(item, n=1)``.
    signature: str
    #: The first line of its docstring.
    doc: str


@immutable
class LastException:
    """An exception that a method has raised, or that has crashed a process."""

    #: Unix time in seconds.
    at: float
    text: str
    #: The innermost frame, such as ``in add, cart.py line 14``.
    where: str = ""
    traceback: str = ""

    @classmethod
    def of(cls, at: float, text: str, traceback: str) -> LastException:
        """Describe an exception.

        >>> LastException.of(0.0, "KeyError: 'plum'", 'File "/shop/cart.py", line 14, in add').where
        'in add, cart.py line 14'
        >>> LastException.of(0.0, "KeyError: 'plum'", 'File "1558730021.py", line 3, in add').where
        'in add, line 3 of its cell'
        """
        frames = _FRAME.findall(traceback)
        if not frames:
            return cls(at, text, "", traceback)
        file, line, function = frames[-1]
        place = f"line {line} of its cell" if _CELL.fullmatch(file) else f"{file} line {line}"
        return cls(at, text, f"in {function}, {place}", traceback)


@immutable
class Inspection:
    """One process at one moment. Messages, links, monitors and timers are limited to the first 20 of each."""

    pid: str
    #: Its registered name, or else its pid.
    name: str
    #: The class or function that it runs.
    behaviour: str
    kind: ProcessKind
    #: The visible rows of its state, parents first.
    state: tuple[StateRow, ...] = ()
    #: The number of messages in its mailbox, and the first of them, without their arguments. While the event loop is
    #: blocked, new messages wait outside the mailbox.
    queued: int = 0
    queue: tuple[str, ...] = ()
    links: tuple[str, ...] = ()
    monitors: tuple[str, ...] = ()
    monitored_by: tuple[str, ...] = ()
    timers: tuple[PendingTimer, ...] = ()
    running: tuple[RunningCall, ...] = ()
    methods: tuple[Method, ...] = ()
    #: The last exception that an actor's method has raised in this OS process.
    error: LastException | None = None

    def redacted(self, summary: str = "") -> Inspection:
        """Return it without the application's data and code; `summary`, a `ProcessInfo.value`, stands for the state."""
        error = self.error
        return replace(
            self,
            state=(StateRow("", 0, "", summary or "The state requires operate access."),),
            queue=(),
            timers=tuple(replace(timer, what="a timer") for timer in self.timers),
            running=tuple(replace(call, name=without_keys(call.name), stack="") for call in self.running),
            methods=(),
            error=None if error is None else LastException(error.at, error.text.partition(":")[0]),
        )


def last_exception(story: Sequence[Event], inspection: Inspection | None = None) -> LastException | None:
    """Return the newest of the crashes in a sandbox's story and the exception of its actor."""
    raised = None if inspection is None else inspection.error
    crash = next((event for event in reversed(story) if event.detail.get("traceback")), None)
    if crash is None or (raised is not None and raised.at >= crash.at):
        return raised
    return LastException.of(crash.at, str(crash.reason), crash.detail["traceback"])


def why_here(story: Sequence[Event]) -> str:
    """Explain how a sandbox came to its node; return an empty string if its story no longer says."""
    explanation = ""
    #: Why the target of the latest migration was chosen. That counts only once the migration has succeeded.
    target_chosen = ""
    for event in story:
        match event.kind:
            case "sandbox_created":
                explanation = f"It was created on {event.node}{_choice(event)}."
            case "sandbox_moving":
                target_chosen = _choice(event)
            case "sandbox_moved":
                explanation = f"It migrated from {event.detail['source']} to {event.node}{target_chosen}."
            case "sandbox_restarting":
                cause = f" Cause: {str(event.reason).rstrip('.')}." if event.reason else ""
                explanation = f"It was restarted on {event.node}{_choice(event)}.{cause}"
    return explanation


def _choice(event: Event) -> str:
    """Return why placement chose a node, in parentheses."""
    rows = event.detail.get("placement")
    if not rows:
        return ""
    verdict = VERDICTS.get(rows[0].get("reason_code"), rows[0]["reason"])  # without what was not measured
    return f" (placement: {verdict})"
