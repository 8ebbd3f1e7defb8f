"""What a caller with ``read`` access sees: everything but logs, the attributes of objects, and the keys of entities.

Only a sandbox has the values, so it writes each summary twice: in full, and as its ``public_`` counterpart. Whatever
leaves for a reader passes through `for_reader`, which puts the second in place of the first. Records of earlier
releases have no counterpart, so their summaries become empty, and their exit reasons are withheld.
"""

from collections.abc import Mapping, Sequence
from dataclasses import fields, is_dataclass
from functools import cache
from typing import Any, cast

from superlearner._util.fast_dataclass import changed
from superlearner.core.durability.shards import without_keys
from superlearner.core.health.alerts import Alert
from superlearner.core.history import Event
from superlearner.core.inspection import Inspection, LastException, last_exception
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.table import Table
from superlearner.core.snapshot.trees import Tree

#: The kinds of events and the rules of alerts that name calls, and so the keys of their entities.
_NAME_CALLS = frozenset(
    {"state_lost", "stored_calls_diverged", "slow_call", "long_method", "deadlocked", "checkpoint_incomplete"}
    | {"failed_call_kept", "failed_calls", "lost_state", "deadlock", "undelivered_calls", "unsaved_state"}
)
_WITHHELD = "withheld: an earlier release recorded it"
#: The details that repeat an exit reason, or show what led to it.
_ABOUT_THE_REASON = frozenset({"because", "traceback", "message", "state"})


def with_private_reason(event: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a journalled event of an earlier release, whose reason may show attributes, with a public counterpart.

    Any event about a sandbox or a group may quote an exit reason.

    >>> with_private_reason({"kind": "process_exited", "sandbox": "db", "reason": "Login(password='x')"})["detail"]
    {'public_reason': 'withheld: an earlier release recorded it'}
    """
    is_about_node = event.get("node") is not None and event.get("sandbox") is None
    if event.get("reason") is None or is_about_node:
        return event
    return {**event, "detail": {"public_reason": _WITHHELD, **event.get("detail", {})}}


def for_reader[T](data: T) -> T:
    """Return a record, such as an event or a process tree, or a collection of records, as a reader may see it.

    >>> from superlearner.core.info import ProcessInfo
    >>> process = ProcessInfo("db", None, None, "worker", "running", value="password='x'", public_value="Database")
    >>> for_reader([process])[0].value
    'Database'
    """
    return cast("T", _redacted(data))


def public_exception(story: Sequence[Event], inspection: Inspection | None) -> LastException | None:
    """Return a sandbox's `last_exception` as a reader may see it.

    >>> error = LastException(1.0, "KeyError: 'pin'", "in add, cart.py line 14", "Traceback")
    >>> public_exception([], Inspection("<a.cart.1>", "cart", "Cart", "actor", error=error))
    LastException(at=1.0, text='KeyError', where='', traceback='')
    """
    crashes = for_reader([event for event in story if event.detail.get("traceback")])
    found = last_exception(crashes, inspection and inspection.redacted())
    return found and changed(found, traceback="")


def _redacted(data: Any) -> Any:
    kind: Any = type(data)
    if kind in (list, tuple):
        return kind(map(_redacted, data))
    if kind in (dict, Table):
        return kind({key: _redacted(item) for key, item in data.items()})
    if not is_dataclass(kind):
        return data
    shown = {name: _redacted(getattr(data, source)) for name, source in _sources(cast("Any", kind)).items()}
    if isinstance(data, Event):
        shown["detail"] = _public_detail(data)
        shown["reason"] = data.detail.get("public_reason", data.reason)
        if data.kind in _NAME_CALLS or data.detail.get("rule") in _NAME_CALLS:
            shown["reason"] = data.reason and without_keys(str(shown["reason"]))
            shown["detail"] = _without_keys(shown["detail"])
    elif isinstance(data, Alert) and data.rule in _NAME_CALLS:
        shown["summary"] = without_keys(data.summary)
        shown["cycle"] = data.cycle and without_keys(data.cycle)
    elif type(shown.get("unsaved")) is str:  # why a state cannot be saved
        shown["unsaved"] = without_keys(shown["unsaved"])
    return changed(data, **shown)


def _without_keys(detail: Any) -> Any:
    if isinstance(detail, Mapping):
        return {name: _without_keys(value) for name, value in detail.items()}
    return without_keys(detail) if isinstance(detail, str) else detail


@cache
def _sources(record: Any) -> Mapping[str, str]:
    """Return for each field the one that a reader gets in its place."""
    names = [field.name for field in fields(record)]
    return {name: f"public_{name}" if f"public_{name}" in names else name for name in names}


def _public_detail(event: Event) -> Mapping[str, Any]:
    if event.detail.get("output"):  # the end of a log
        event = changed(event, detail={**event.detail, "output": ""})
    if event.detail.get("public_reason") == _WITHHELD and not event.kind.startswith("alert_"):
        return {key: "" if key in _ABOUT_THE_REASON else value for key, value in event.detail.items()}
    match event.kind:
        case "process_exited" if "state" in event.detail:
            return {**event.detail, "state": event.detail.get("public_state", "")}
        case "measured":  # may carry the texts of traced messages
            return {}
    return event.detail


class ReaderSnapshots:
    """Applies `for_reader` to successive snapshots. An unchanged tree stays the same object, which views rely on."""

    def __init__(self) -> None:
        #: Each sandbox's last tree, in full and redacted.
        self._trees: dict[str, tuple[Tree, Tree]] = {}

    def of(self, snapshot: ClusterSnapshot) -> ClusterSnapshot:
        """Return a snapshot as a reader may see it."""
        self._trees = {id: self._pair(id, tree) for id, tree in snapshot.tree_rows.items()}
        trees = Table({id: redacted for id, (_, redacted) in self._trees.items()})
        return changed(
            snapshot, tree_rows=trees, saved=for_reader(snapshot.saved), alerts=for_reader(snapshot.alerts)
        )

    def _pair(self, id: str, tree: Tree) -> tuple[Tree, Tree]:
        known = self._trees.get(id)
        if known is not None and any(tree is one for one in known):
            return known
        return tree, for_reader(tree)
