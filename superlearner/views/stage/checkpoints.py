"""A sandbox's checkpoints as rows of the stage: which node holds what, and what was restored from where.

A value is shown only for the very checkpoint with which it was taken.
"""

from collections.abc import Mapping

from superlearner.core.history import Event
from superlearner.core.info import SandboxInfo
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.saved_values import Saved
from superlearner.views.stage.payloads import NodeRow, Replicas, Restore
from superlearner.views.text.numbers import seconds

#: The sources of a restore that are not nodes.
SHARED_STORES = ("state directory", "object store")
#: Seconds for which a checkpoint with values is preferred to a newer one, whose values the rate limit may have dropped.
_PREFERRED = 2.5


def value_of(values: Mapping[str, str]) -> str:
    """Return the values of a checkpoint in one line.

    >>> value_of({"hall": "16", "door": ""}), value_of({"hall": "16", "till": "3"})
    ('16', 'hall 16, till 3')
    """
    shown = {name: value for name, value in values.items() if value}
    return ", ".join(value if len(shown) == 1 else f"{name} {value}" for name, value in shown.items())


def replicas(row: SandboxInfo, snapshot: ClusterSnapshot, nodes: Mapping[str, NodeRow]) -> list[Replicas]:
    """Return the newest checkpoint that each of the stage's `nodes` is known to hold, grouped by checkpoint."""
    registered = row.checkpoint
    watched = snapshot.saved.get(row.id)
    if watched is None:
        holders = [name for name in registered.nodes if _may_hold(nodes.get(name))] if registered else []
        return [{"nodes": holders, "at": registered.at}] if registered and holders else []

    held = {
        name: saved
        for name, saved in watched.replicas.items()
        if _may_hold(nodes.get(name))
        and saved.reported_at >= snapshot.node_rows[name].joined_at
        # Otherwise the sandbox was reset.
        and (registered is not None or saved.epoch >= row.epoch or nodes[name].get("unheard"))
    }
    if registered is not None:
        newest = Saved(registered.epoch, registered.seq, registered.at, {})
        for name in registered.nodes:
            is_fresh = name in held and snapshot.at - held[name].reported_at < _PREFERRED
            if _may_hold(nodes.get(name)) and not is_fresh:
                held[name] = max(held.get(name, newest), newest, key=_version)

    values = {_version(one): one.values for one in (watched.restored, *watched.replicas.values()) if one}
    groups: dict[tuple[int, int], Replicas] = {}
    for name, saved in sorted(held.items()):
        group: Replicas = {"nodes": [], "at": saved.at, "value": value_of(values.get(_version(saved), {}))}
        groups.setdefault(_version(saved), group)["nodes"].append(name)
    return list(groups.values())


def _version(saved: Saved) -> tuple[int, int]:
    return saved.epoch, saved.seq


def _may_hold(node: NodeRow | None) -> bool:
    """Return whether a node may still have its replicas: one that is cut off keeps them, but a dead one does not."""
    return node is not None and (node["status"] != "down" or bool(node.get("unheard")))


def restore(event: Event, snapshot: ClusterSnapshot) -> Restore:
    """Describe the restore of a ``sandbox_restarted`` event. Journals of earlier releases name no source."""
    detail = event.detail
    if not detail["restored"]:
        return {"text": "no checkpoint: started from scratch"}
    watched = snapshot.saved.get(event.sandbox or "")
    saved = watched.restored if watched else None
    value = value_of(saved.values) if saved and _version(saved) == tuple(detail["restored"]) else ""
    source = detail.get("restored_from")
    taken = detail.get("restored_at")

    words = f"restored {value}".rstrip()
    if source in SHARED_STORES:
        words += f" from the {source}"
    else:
        words += f" from {source}'s checkpoint" if source else " from a checkpoint"
    if taken and not value:
        words += f", taken {seconds(max(0.0, event.at - taken))} earlier"
    return {"text": words, "value": value, "source": source, "at": taken, "shared": source in SHARED_STORES}
