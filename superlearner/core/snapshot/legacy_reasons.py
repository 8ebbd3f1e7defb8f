"""Derives the codes of reasons for events that were journalled by release 0.9 or earlier, which have only the text.

The patterns match the wording of those releases, so they must not follow later changes of it.
"""

import re
from collections.abc import Mapping
from typing import Any

from superlearner.core.reason_codes import PlacementCode, ReasonCode

_Patterns = Mapping[ReasonCode | PlacementCode, str]

_NODE: _Patterns = {
    "lease_expired": r".* (longer than|past) its lease$",
    "left": r"it has left$",
    "retired": r"it was retired$",
}
_SANDBOX: _Patterns = {
    "node_lost": r"node '.*' was lost: ",
    "no_quorum": r"Only \d+ of \d+ nodes .*no quorum",
}
_BY_KIND: Mapping[str, _Patterns] = {
    "node_lost": _NODE,
    "sandbox_lost": _SANDBOX,
    "sandbox_restarting": _SANDBOX,
    "start_failed": {"start_timed_out": r"start timed out after "},
}
_PLACEMENT: _Patterns = {
    "freest": r"the freest(;|$)",
    "highest_hash": r"highest hash$",
    "requested": r"it was asked for(;|$)",
    "outranked": r"ranks \d",
}


def with_codes(event: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a journalled event with the codes of its reason, its placement and its nodes.

    Later releases always write ``reason_code``, even if it is None, and their events are returned unchanged.

    >>> with_codes({"kind": "node_lost", "reason": "it has left"})["reason_code"]
    'left'
    """
    if "reason_code" in event:
        return event
    coded = _coded(event, _BY_KIND.get(event["kind"], {}))
    match event:
        case {"detail": {"placement": list(rows)}}:
            coded["detail"] = {**event["detail"], "placement": [_coded(row, _PLACEMENT) for row in rows]}
    match event:
        case {"rows": {"nodes": dict(nodes)}}:
            changed = {name: row and _coded(row, _NODE) for name, row in nodes.items()}
            coded["rows"] = {**event["rows"], "nodes": changed}
    return coded


def _coded(record: Mapping[str, Any], patterns: _Patterns) -> dict[str, Any]:
    coded = dict(record)
    for code, pattern in patterns.items():
        if re.match(pattern, str(coded.get("reason"))):
            coded["reason_code"] = code
    return coded
