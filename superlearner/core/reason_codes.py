"""Codes for the reasons that programs act on. A reason's text is for people, and may be reworded; its code may not."""

from typing import Literal, TypeAlias

#: Why a node was lost: its lease expired, its worker shut down gracefully, or Dask retired the worker.
NodeLossCode: TypeAlias = Literal["lease_expired", "left", "retired"]
#: Why a sandbox is down: its node was lost, most nodes are unreachable, or it exceeded its ``start_timeout``.
SandboxDownCode: TypeAlias = Literal["node_lost", "no_quorum", "start_timed_out"]
#: The code of an event's reason.
ReasonCode: TypeAlias = NodeLossCode | SandboxDownCode
#: Why placement chose a node, or that the node was acceptable but another one was better.
PlacementCode: TypeAlias = Literal["freest", "highest_hash", "requested", "outranked"]

#: The losses of a node that are no failure.
GRACEFUL: tuple[NodeLossCode, ...] = ("left", "retired")


def killed_by(signal: str) -> str:
    """Return the exit reason of an OS process that a signal has ended. Like ``"normal"``, it is its own code.

    >>> killed_by("SIGTERM")
    'killed (SIGTERM)'
    """
    return f"killed ({signal})"
