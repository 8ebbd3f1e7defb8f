"""What the details panel asks, and the answers. Every string may be a user's text.

The browser's types are generated from this module, as ``generated/details.d.ts``.
"""

from __future__ import annotations

from superlearner._util.typed_dict import TypedDict
from superlearner.core.inspection import Inspection, LastException


class FailedCallRow(TypedDict):
    """A stored call that has failed."""

    id: str
    at: float
    call: str
    sender: str
    attempts: int
    error: str
    traceback: str


class FailedCallRows(TypedDict):
    """The first page of an actor's failed calls."""

    calls: list[FailedCallRow]
    total: int
    #: Identifies the calls that existed when they were listed.
    end: str
    note: str


class CheckpointRow(TypedDict):
    """A checkpoint that can be restored."""

    id: str
    at: float
    text: str


class Details(TypedDict, total=False):
    """The heading and one tab of the selected node, sandbox or process."""

    error: str
    summary: list[str]
    #: Why the user may neither call the process nor see all of its state.
    refusal: str
    process: Inspection
    #: Why there is no `process`.
    unavailable: str
    exception: LastException
    has_failed: bool
    failed: FailedCallRows
    log: str
    checkpoints: list[CheckpointRow]
    warnings: list[str]
    #: Why the sandbox is on its node.
    why: str
    #: Times and sentences, newest first.
    story: list[tuple[float, str]]
    #: Labels and texts about a node.
    facts: list[tuple[str, str]]
    #: By group, the names of options and their values.
    options: dict[str, list[tuple[str, str]]]
    #: The sandboxes of other nodes whose latest checkpoint a node holds.
    replicas: list[str]
