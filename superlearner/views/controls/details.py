"""The content of the details panel, as plain data. Reading a sandbox's details calls the cluster, and may block."""

import time
from collections.abc import Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import replace

from superlearner.cluster.client.sandboxes.checkpoint_watch import CheckpointWatch
from superlearner.cluster.wire.addresses import plain_address
from superlearner.core.durability.failed_calls import SHOWN_BYTES, PageRequest
from superlearner.core.history import Event
from superlearner.core.info import CheckpointInfo, CheckpointListing, NodeInfo, ProcessInfo, SandboxInfo
from superlearner.core.inspection import Inspection, last_exception, why_here
from superlearner.core.redaction import for_reader, public_exception
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.errors import SuperlearnerError, UnknownNode
from superlearner.views.controls.access import Access
from superlearner.views.controls.actions import DOWN
from superlearner.views.controls.entities import CollectionDetails
from superlearner.views.controls.failed_calls import MAX_SHOWN, holders, panel_rows
from superlearner.views.controls.payloads import CheckpointRow, Details
from superlearner.views.controls.subjects import ControlledCluster
from superlearner.views.stage.recent import place_of
from superlearner.views.text import numbers as fmt
from superlearner.views.text import sentences
from superlearner.views.text.nodes import link_facts
from superlearner.views.text.options import option_groups

#: The number of a story's newest events that are shown.
STORY_LINES = 200
#: Seconds without a read after which a panel counts as closed; its cached story may then have missed events.
IDLE = 10.0


def process_at(snapshot: ClusterSnapshot, key: str) -> ProcessInfo | None:
    """Return the process with a key of the stage; None if the key is not that of a known process."""
    sandbox, slash, path = key.partition("/")
    tree = snapshot.tree(sandbox) if slash else None
    return next((info for info in tree.walk() if place_of(info.path or ()) == path), None) if tree else None


def node_details(snapshot: ClusterSnapshot, name: str, *, real: bool) -> Details:
    """Return the facts about a node, and the sandboxes of other nodes whose latest checkpoint it holds."""
    node = next((node for node in snapshot.nodes() if node.name == name), None)
    if node is None:
        raise UnknownNode(name, tuple(snapshot.node_rows))
    facts = {
        "CPU": fmt.percent(node.cpu),
        "Memory": f"{fmt.size(node.memory)} of {fmt.size(node.memory_limit)}",
        "Network": fmt.rate(node.network),
        "Lease": _lease(node, snapshot),
        "Labels": ", ".join(f"{key}={value}" for key, value in node.labels.items()) or "none",
        "Address": plain_address(node.address),
        "OS process": str(node.pid or fmt.UNKNOWN),
    }
    is_down = node.status == "down"
    if is_down or not real:
        facts = {label: facts[label] for label in ("Lease", "Labels")}
    return {
        "summary": [] if is_down else [f"joined {fmt.age(node.joined_at, snapshot.at)}"],
        "facts": [*link_facts(node).items(), *facts.items()],
        "replicas": [
            row.id
            for row in snapshot.sandbox_rows.values()
            if not is_down and row.node != name and row.checkpoint and name in row.checkpoint.nodes
        ],
    }


def _lease(node: NodeInfo, snapshot: ClusterSnapshot) -> str:
    if node.lease is None:
        return "none"
    return f"{fmt.seconds(snapshot.cluster.lease)}, renewed at {fmt.clock(node.lease.heard_at)[:8]}"


class SandboxDetails:
    """Reads the details of one selected sandbox or process, repeatedly."""

    def __init__(self, cluster: ControlledCluster, key: str, access: Access) -> None:
        self._cluster = cluster
        self._key = key
        #: The key of the inspected process. For a sandbox, it stays the server that was found first, so that a
        #: restart does not turn Send to another one.
        self._inspected = key
        self._id = key.partition("/")[0]
        self._sandbox = cluster.sandbox(self._id)
        self._access = access
        self._checkpoint_watch = CheckpointWatch()
        self._pinned: Sequence[CheckpointInfo] = ()
        self._collection: CollectionDetails | None = None
        self._recorded: set[str] = set()
        self._story: Sequence[Event] = ()
        self._story_ends_with: Event | None = None
        self._read_at = time.monotonic()

    def is_open_for(self, cluster: ControlledCluster, key: str) -> bool:
        """Return whether a request continues the reads so far."""
        return cluster is self._cluster and key == self._key and time.monotonic() - self._read_at < IDLE

    def read(
        self, tab: str, expand: Sequence[str], *, choosing: bool = False, typed: str = "", entity: str = ""
    ) -> Details:
        """Return the panel's heading and one tab; `SandboxQuestion` describes the arguments."""
        if not choosing:
            self._pinned = ()
        self._read_at = time.monotonic()
        snapshot: ClusterSnapshot = self._cluster.live_snapshot.snapshot
        info = snapshot.sandbox(self._id)
        self._checkpoint_watch.renew(self._cluster, self._id)  # for the stage
        # Whoever may call an actor's methods may also see its attributes.
        refusal = self._access.refusal("call_actor")
        story = for_reader(list(self._read_story())) if refusal else self._read_story()
        details: Details = {
            "summary": _summary(info, snapshot, real=self._cluster.real),
            "refusal": refusal,
            "has_failed": self._id in holders(snapshot),
        }

        found = self._inspect(snapshot, info, expand if tab == "State" else ())
        inspection = None
        if isinstance(found, str):
            details["unavailable"] = found
        else:
            inspection = found.redacted(_listed_value(snapshot, self._id, found.pid)) if refusal else found
            details["process"] = inspection
        if exception := (public_exception if refusal else last_exception)(story, inspection):
            details["exception"] = exception
        try:
            if tab == "Entities" and info.collection is not None:
                return details | self._entities(info.collection, typed, entity, expand)
            return details | self._tab(tab, info, story)
        except SuperlearnerError as error:
            return details | {"error": error.what()}

    def _inspect(
        self, snapshot: ClusterSnapshot, info: SandboxInfo, expand: Sequence[str]
    ) -> Inspection | str:
        """Return what the process is doing, or why that is unknown."""
        if info.status != "running":
            return f"{info.id} is {info.status}, so its state cannot be read."
        process = process_at(snapshot, self._inspected)
        pid = process.pid if process else None
        if pid is None and (process is not None or self._key != self._id):
            return "This process is not running."
        try:
            with self._reading("get_process_state"):
                inspection: Inspection = self._sandbox.inspect(pid, tuple(expand))
        except SuperlearnerError as error:
            return error.what()
        if process is None and inspection.kind == "server":
            self._inspected = _key_of(snapshot, self._id, inspection.pid)
        return inspection

    def _entities(self, collection: str, typed: str, entity: str, expand: Sequence[str]) -> Details:
        if self._collection is None:
            self._collection = CollectionDetails(self._cluster, collection, self._access, self._reading)
        if entity:
            return {"entity": self._collection.entity(entity, expand)}
        return {"keys": self._collection.keys(typed)}

    def _tab(self, tab: str, info: SandboxInfo, story: Sequence[Event]) -> Details:
        match tab:
            case "Log" if refusal := self._access.refusal("get_sandbox_logs"):
                return {"error": f"The log is hidden. {refusal}"}
            case "Log":
                with self._reading("get_sandbox_logs"):
                    return {"log": final_output(story) if info.status in DOWN else self._sandbox.logs()}
            case "Checkpoints":
                with self._reading("list_checkpoints"):
                    return _checkpoints(self._restorable(info), info)
            case "Failed calls":
                max_size = 0 if self._access.refusal("call_actor") else SHOWN_BYTES
                with self._reading("list_failed_calls"):
                    page = self._sandbox._failed_page(PageRequest(max_size=max_size, limit=MAX_SHOWN))  # noqa: SLF001
                return {"failed": panel_rows(self._id, page)}
            case "Story":
                return {"why": why_here(story), "story": _story_lines(story)}
            case "Options":
                with self._reading("get_sandbox"):
                    return {"options": option_groups(self._sandbox.info().options or {})}
            case _:
                return {}

    def _restorable(self, info: SandboxInfo) -> CheckpointListing:
        """List the checkpoints, and pin those that the sandbox would soon replace."""
        again = [(one.epoch, one.seq) for one in self._pinned]
        self._pinned = ()
        if info.status == "running":
            with suppress(SuperlearnerError):  # the listing names the nodes that do not respond
                self._pinned = self._sandbox._pin_checkpoints(again)  # noqa: SLF001
        listing: CheckpointListing = self._sandbox.checkpoints()
        if not self._pinned:
            return listing
        found = {(one.epoch, one.seq): one for one in self._pinned}
        newest = max(found)
        found |= {(one.epoch, one.seq): one for one in listing.found if (one.epoch, one.seq) <= newest}
        return replace(listing, found=tuple(found[key] for key in sorted(found, reverse=True)))

    def _read_story(self) -> Sequence[Event]:
        """Return the story, which is requested again only after a new event."""
        events = reversed(list(self._cluster.live_snapshot.events))
        own = (event for event in events if event.sandbox == self._id and sentences.is_notable(event))
        newest = next(own, None)
        if not self._story or newest is not self._story_ends_with:
            self._story = self._cluster.story(self._id)
            self._story_ends_with = newest
        return self._story

    def _reading(self, operation: str) -> AbstractContextManager[object]:
        """Record only the first read of each kind: an open panel would otherwise fill the event log."""
        if operation in self._recorded and not self._access.refusal(operation):
            return nullcontext()
        self._recorded.add(operation)
        return self._access.calling(operation, target=self._key)


def _key_of(snapshot: ClusterSnapshot, sandbox: str, pid: str) -> str:
    """Return the stage's key for a process, or its sandbox's if the snapshot does not list it yet."""
    tree = snapshot.tree(sandbox)
    for info in tree.walk() if tree else ():
        if str(info.pid) == pid:
            return f"{sandbox}/{place_of(info.path or ())}"
    return sandbox


def _listed_value(snapshot: ClusterSnapshot, sandbox: str, pid: str) -> str:
    """Return the summary of a state that the stage shows to everyone."""
    rows = snapshot.tree_rows.get(sandbox, {}).values()
    return next((for_reader(row).value for row in rows if row.pid == pid), "")


def _summary(info: SandboxInfo, snapshot: ClusterSnapshot, *, real: bool) -> list[str]:
    created = f"created {fmt.age(info.created_at, snapshot.at)}"
    return [created, fmt.size(info.memory)] if info.memory and real else [created]


def _checkpoints(listing: CheckpointListing, info: SandboxInfo) -> Details:
    rows: list[CheckpointRow] = [
        {
            "id": f"{one.epoch}-{one.seq}",
            "at": one.at,
            "text": fmt.size(one.size)
            + (f" on {', '.join(one.nodes)}" if one.nodes else "")
            + (", set aside" if one.set_aside else ""),
        }
        for one in listing.found
    ]
    warnings = [f"{place} did not respond, and may hold more: {why}" for place, why in listing.failed.items()]
    if info.unsaved:
        warnings.append(f"Not saved: {info.unsaved}")
    return {"checkpoints": rows, "warnings": warnings}


def _story_lines(story: Sequence[Event]) -> list[tuple[float, str]]:
    pairs = list(sentences.joined(filter(sentences.is_notable, story)))[-STORY_LINES:]
    described = ((event.at, sentences.describe(event, companion)) for event, companion in reversed(pairs))
    return [(at, f"{sentence.symbol} {sentence.text}") for at, sentence in described]


def final_output(story: Sequence[Event]) -> str:
    """Return the last output or the traceback of a sandbox that has exited."""
    for event in reversed(story):
        if output := event.detail.get("output"):
            return str(output)
        if steps := sentences.crash_details(event):
            return "\n".join([f"It failed{sentences.why(event)}:", *steps])
    return ""
