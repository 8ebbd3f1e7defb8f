"""What the details panel asks, and the answers. Every string may be a user's text.

The browser's types are generated from this module, as ``generated/details.d.ts``.
"""

from typing import Literal, NotRequired, TypedDict

from superlearner.cluster.client.sandboxes.literal_calls import Sent
from superlearner.core.inspection import Inspection, LastException, Method


class EntityLink(TypedDict):
    """An entity that the panel can open."""

    name: str
    collection: str
    #: As a user would type it.
    key: str


class FailedCallRow(TypedDict):
    """A stored call that has failed."""

    id: str
    #: The actor or shard that keeps it.
    holder: str
    at: float
    call: str
    sender: str
    #: The entities that `call` begins with, and that `sender` names.
    entities: list[EntityLink]
    attempts: int
    error: str
    traceback: str


class FailedCallRows(TypedDict):
    """The first page of the failed calls of an actor or an entity."""

    calls: list[FailedCallRow]
    total: int
    #: Identifies the calls that existed when they were listed; empty if they cannot be retried together.
    end: str
    note: str


class CheckpointRow(TypedDict):
    """A checkpoint that can be restored."""

    id: str
    at: float
    text: str


class KeyRows(TypedDict):
    """The first keys of a collection that begin with a text."""

    typed: str
    #: Each as a user would type it.
    keys: list[str]
    summary: str
    warnings: list[str]


class EntityDetails(TypedDict, total=False):
    """One entity, with the fields of `Details` for an actor."""

    #: Its key as the user has typed it.
    typed: str
    name: str
    shard: str
    refusal: str
    process: Inspection
    unavailable: str
    #: If it does not exist: the methods with which a call would create it.
    methods: list[Method]
    failed: FailedCallRows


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
    keys: KeyRows
    entity: EntityDetails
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


class NodeQuestion(TypedDict):
    """Asks for the `Details` of a node."""

    ask: Literal["details"]
    #: The key of the selection.
    key: str


class SandboxQuestion(NodeQuestion):
    """Asks for the `Details` of a sandbox or a process."""

    tab: str
    #: The paths of the open rows of the state.
    expand: list[str]
    #: Whether the user is choosing a checkpoint, so that their list must stay the same.
    choosing: NotRequired[bool]
    #: In the Entities tab: the text in the field, or else the key of the open entity, to which `expand` then applies.
    typed: NotRequired[str]
    entity: NotRequired[str]


class CallMethod(TypedDict):
    """Calls an actor's method. The answer is `Sent`."""

    ask: Literal["send"]
    sandbox: str
    method: str
    #: The arguments, as Python literals.
    text: str


class CallEntity(TypedDict):
    """Calls an entity's method. The answer is `Sent`."""

    ask: Literal["send"]
    collection: str
    #: Its key as the user has typed it.
    entity: str
    method: str
    text: str
    #: Whether the call may create it.
    create: NotRequired[bool]


class FindKey(TypedDict):
    """Looks for a key in all collections."""

    ask: Literal["find"]
    text: str


class DeleteEntity(TypedDict):
    """Deletes an entity."""

    ask: Literal["delete"]
    collection: str
    entity: str


class CallProcess(TypedDict):
    """Calls a GenServer. The answer is `Sent`."""

    ask: Literal["send"]
    sandbox: str
    process: str
    #: The message, as a Python literal.
    text: str


class Settle(TypedDict):
    """Retries or discards one failed call."""

    ask: Literal["settle"]
    sandbox: str
    call: str
    retry: bool


class RetryAll(TypedDict):
    """Retries the failed calls that the page has listed, so that a double click retries nothing twice."""

    ask: Literal["retry"]
    sandbox: str
    #: That of the listing.
    end: str


class ListExamples(TypedDict):
    """Asks which applications can be created by name."""

    ask: Literal["examples"]


class Create(TypedDict):
    """Creates a sandbox."""

    ask: Literal["create"]
    #: The name of an example, or an import path.
    what: str
    name: str
    node: str
    durable: bool


Question = (
    NodeQuestion
    | SandboxQuestion
    | CallMethod
    | CallEntity
    | CallProcess
    | DeleteEntity
    | FindKey
    | Settle
    | RetryAll
    | ListExamples
    | Create
)


class Asked(TypedDict):
    """What a `Question` is sent with. Every view of a widget gets the answer, so the id is random."""

    ask: str
    id: str


class Settled(TypedDict):
    """The answer to `Settle`."""

    #: Whether the actor still had the call.
    was_kept: bool


class Deleted(TypedDict):
    """The answer to `DeleteEntity`."""

    deleted: str


class Found(TypedDict):
    """The answer to `FindKey`."""

    #: Those that exist, or have failed calls.
    entities: list[EntityLink]


class Retried(TypedDict):
    """The answer to `RetryAll`."""

    text: str


class Examples(TypedDict):
    """The answer to `ListExamples`."""

    #: A description for each name.
    examples: dict[str, str]
    #: Why the user may not create a sandbox; empty if that is allowed.
    refusal: str


class Created(TypedDict):
    """The answer to `Create`."""

    #: The ids of the new sandboxes.
    created: list[str]


class Failure(TypedDict):
    """The answer to any question that has failed. A server also sends it before it closes a page's connection."""

    error: str


class Answers(TypedDict):
    """The answer to each kind of question, by its ``ask``."""

    details: Details
    send: Sent
    delete: Deleted
    find: Found
    settle: Settled
    retry: Retried
    examples: Examples
    create: Created


class Reply(TypedDict):
    """The message that has an answer."""

    #: The id of the question.
    answer: str
    #: The answer as JSON, because Pyodide's comms drop the keys whose value is None.
    body: str
