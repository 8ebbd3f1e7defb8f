"""Injected faults as sentences, and the list of active ones.

>>> from datetime import UTC
>>> frozen = FaultRecord("pause_node-1", "pause_node", {"node": "alpha", "seconds": 5.0}, at=43_384.12)
>>> print(faults([frozen], real=True, tz=UTC).text())
1 active fault (real)
12:03:04.120 ▲ node alpha is frozen for 5 s [pause_node-1]
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict
from datetime import tzinfo
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.core.fault_kinds import FAULTS
from superlearner.core.link_faults import CLIENT, SCHEDULER, FaultRecord
from superlearner.views.text import numbers as fmt
from superlearner.views.text.status_marks import origin

#: What a held step will do.
STEP_WORDS = {
    "start": "start the new instance",
    "switch": "switch to the new instance",
    "stop": "stop the old instance",
}


@immutable
class FaultRow:
    """One fault; every field is ready-made text."""

    key: str
    kind: str
    #: A clause that describes its effect.
    what: str
    #: The time of day at which it was injected.
    since: str


@immutable
class FaultsView:
    """The active faults, oldest first."""

    real: bool
    rows: tuple[FaultRow, ...]
    note: str = ""

    def text(self) -> str:
        """Return the list as lines of text."""
        heading = f"{fmt.count(len(self.rows), 'active fault')} ({origin(self.real)})"
        lines = [f"{row.since} ▲ {row.what} [{row.key}]" for row in self.rows]
        return "\n".join([heading, *([self.note] if self.note else []), *lines])

    def as_dict(self) -> dict[str, Any]:
        """Return the view as plain data, for a widget's trait."""
        return asdict(self) | {"rows": [asdict(row) for row in self.rows], "text": self.text()}


def faults(
    active: Iterable[FaultRecord], *, real: bool, tz: tzinfo | None = None, note: str = ""
) -> FaultsView:
    """Turn ``cluster.chaos.faults()`` into rows.

    Parameters
    ----------
    active
        The active faults, oldest first.
    real
        Whether the cluster is real or simulated. Required, because every view is labelled with it.
    tz
        The time zone for timestamps; local time by default.
    note
        A caveat to show with the view.
    """
    rows = tuple(
        FaultRow(fault.id, fault.kind, describe_fault(fault), fmt.clock(fault.at, tz)) for fault in active
    )
    return FaultsView(real, rows, note)


def describe_fault(fault: FaultRecord) -> str:
    """Describe an active fault."""
    sandbox = fault.detail.get("sandbox")
    node = fault.detail.get("node")
    return describe_injection(
        {"fault": fault.kind, **fault.detail}, str(sandbox) if sandbox else f"node {node}"
    )


def endpoints(names: Sequence[str]) -> str:
    """List the endpoints of links for use in a sentence.

    >>> endpoints(("beta", "scheduler", "client"))
    'beta, the scheduler and the clients'
    """
    labels = [{SCHEDULER: "the scheduler", CLIENT: "the clients"}.get(name, name) for name in names]
    return " and ".join(filter(None, [", ".join(labels[:-1]), *labels[-1:]]))


def describe_injection(detail: Mapping[str, Any], target: str = "") -> str:
    """Describe a fault from the details of its event.

    >>> describe_injection({"signal": "SIGKILL"}, "shop")
    'SIGKILL to shop'
    >>> describe_injection({"fault": "pause_node", "seconds": 2.0}, "node alpha")
    'node alpha is frozen for 2 s'
    >>> describe_injection({"fault": "cut", "a": "alpha", "b": "beta", "one_way": True})
    'the link from alpha to beta is cut'
    """
    kind = str(detail.get("fault"))
    seconds = detail.get("seconds")
    if "signal" in detail:
        return f"{detail['signal']} to {target}"
    if kind not in FAULTS:
        return f"{kind} {target}".rstrip()
    one_way = f"from {_end(detail, 'a')} to {_end(detail, 'b')}"
    words = {
        "who": target,
        "duration": "" if seconds is None else f" for {seconds:g} s",
        "groups": " | ".join(", ".join(map(str, group)) for group in detail.get("groups") or ()),
        "ends": one_way if detail.get("one_way") else _between(detail),
        "rate": fmt.size(detail.get("bytes_per_second")),
    }
    return FAULTS[kind].sentence.format_map({**detail, **words})


def describe_revert(detail: Mapping[str, Any]) -> str:
    """Describe the revert of a fault."""
    if detail.get("fault") == "partition":
        return "The partition was healed."
    return f"The fault {_between(detail)} was reverted ({detail.get('fault')})."


def _between(detail: Mapping[str, Any]) -> str:
    return f"between {_end(detail, 'a')} and {_end(detail, 'b')}"


def _end(detail: Mapping[str, Any], which: str) -> str:
    return "all others" if detail.get(which) == "*" else str(detail.get(which))
