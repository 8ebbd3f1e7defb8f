"""Converts reports of the nodes to events of the control machine."""

from typing import TypeAlias, assert_never

from superlearner.cluster.control.alert_monitor import FULL_NETWORK
from superlearner.core.control.events import (
    ApplicationReplaced,
    CheckpointStored,
    ControlEvent,
    HeartbeatReceived,
    InstanceExited,
    InstanceRestarted,
    InstanceStarted,
    InstanceStartFailed,
    NodeJoined,
    NodeSampled,
)
from superlearner.core.node_reports import (
    ApplicationReplacedReport,
    CheckpointStoredReport,
    HeartbeatReport,
    InstanceExitedReport,
    InstanceReport,
    InstanceRestartedReport,
    InstanceStartedReport,
    NodeReadyReport,
    SampleReport,
    StartFailedReport,
)
from superlearner.core.scheduling.lease import RenewerHeartbeat
from superlearner.core.scheduling.placement import Domain

#: The reports that the control machine has an event for.
ControlReport: TypeAlias = (
    NodeReadyReport
    | HeartbeatReport
    | RenewerHeartbeat
    | SampleReport
    | InstanceStartedReport
    | StartFailedReport
    | InstanceReport
    | ApplicationReplacedReport
)


def control_event(report: ControlReport, cause: str, at: float) -> ControlEvent:
    """Convert a report to an event. The outcome of a start keeps the cause of its order, and a measurement its time.

    >>> report = InstanceExitedReport(sandbox="shop", epoch=1, reason="normal", gave_up=False)
    >>> control_event(report, cause="c1", at=2.0)
    InstanceExited(cause='c1', at=2.0, sandbox='shop', epoch=1, reason='normal', gave_up=False)
    """
    match report:
        case NodeReadyReport():
            return node_joined(report, Domain(), cause, at)
        case HeartbeatReport() | RenewerHeartbeat():
            return HeartbeatReceived(
                report.node,
                report.address,
                report.incarnation,
                report.number,
                renewer=isinstance(report, RenewerHeartbeat),
                cause=cause,
                at=at,
            )
        case SampleReport(node=node, metrics=metrics):
            return NodeSampled(
                node,
                metrics["memory_used"],
                metrics["memory_total"],
                cpu=_fraction(metrics["cpu"], 100),
                network=_fraction(metrics["network"], FULL_NETWORK),
                cause=cause,
                at=metrics["at"],
            )
        case InstanceStartedReport(sandbox=sandbox, node=node, epoch=epoch, pid=pid):
            return InstanceStarted(sandbox, node, epoch, pid, *report.restored, cause=report.cause, at=at)
        case StartFailedReport(sandbox=sandbox, node=node, epoch=epoch, reason=reason):
            return InstanceStartFailed(
                sandbox, node, epoch, reason, report.reason_code, cause=report.cause, at=at
            )
        case InstanceRestartedReport(sandbox=sandbox, epoch=epoch, pid=pid, reason=reason):
            return InstanceRestarted(sandbox, epoch, pid, reason, *report.restored, cause=cause, at=at)
        case InstanceExitedReport(sandbox=sandbox, epoch=epoch, reason=reason, gave_up=gave_up):
            return InstanceExited(sandbox, epoch, reason, gave_up, cause=cause, at=at)
        case CheckpointStoredReport():
            return CheckpointStored(
                report.sandbox,
                report.epoch,
                report.seq,
                report.size,
                report.nodes,
                report.is_durable,
                report.addresses,
                cause=cause,
                at=report.at,
            )
        case ApplicationReplacedReport(sandbox=sandbox, epoch=epoch, application=application):
            return ApplicationReplaced(sandbox, epoch, application, cause=cause, at=at)
        case _:
            assert_never(report)


def node_joined(report: NodeReadyReport, domain: Domain, cause: str, at: float) -> NodeJoined:
    """Return the event for a node that joins in a failure domain."""
    return NodeJoined(
        report.node,
        report.address,
        report.memory,
        report.cpus,
        report.labels,
        report.incarnation,
        report.began,
        domain,
        cause=cause,
        at=at,
    )


def _fraction(value: float | None, whole: float) -> float | None:
    return None if value is None else min(1.0, value / whole)
