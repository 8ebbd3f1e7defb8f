"""Find bottlenecks: resources that are nearly exhausted or have work queued.

This follows Brendan Gregg's USE method (https://www.brendangregg.com/usemethod.html): sustained utilisation above 70 %
can be a bottleneck, and any lasting queue is one. Alerts cover its third metric, errors.
"""

from collections.abc import Iterable, Sequence

from superlearner._util.immutable import immutable
from superlearner.core.health.alert_rules import NodeFacts, SandboxFacts
from superlearner.core.health.scores import CPU_SAMPLES, Sample, steady
from superlearner.core.health.thresholds import Thresholds


@immutable
class Resource:
    """One resource of a node or a sandbox."""

    name: str
    of: str
    resource: str
    #: Its utilisation, as the median of the newest samples; None with too few samples, or without a limit.
    used: float | None
    #: The minimum queue length in the newest samples.
    queue: int | None = None
    #: The method that the queue waits behind; None if unknown, as while a handler blocks the event loop.
    method: str | None = None


@immutable
class Bottlenecks:
    """The result of a search for bottlenecks."""

    #: The worst first: those with a queue, then by use.
    found: tuple[Resource, ...]
    #: How many resources were evaluated, and how many lacked samples or a limit.
    judged: int
    unjudged: int


def bottlenecks(resources: Iterable[Resource], limits: Thresholds) -> Bottlenecks:
    """Return the resources that are bottlenecks.

    >>> cpu = Resource("alpha", "node", "cpu", used=0.9)
    >>> mail = Resource("shop", "sandbox", "mailboxes", used=None, queue=12)
    >>> idle = Resource("beta", "node", "cpu", used=0.1)
    >>> [found.resource for found in bottlenecks([cpu, mail, idle], Thresholds()).found]
    ['mailboxes', 'cpu']
    """
    known = list(resources)
    found = [one for one in known if (one.used or 0.0) > limits.busy or one.queue]
    unjudged = sum(one.used is None and one.queue is None for one in known)
    found.sort(key=lambda one: (-(one.queue or 0), -(one.used or 0.0), one.name))
    return Bottlenecks(tuple(found), len(known) - unjudged, unjudged)


def of_node(node: NodeFacts, samples: Sequence[Sample], full_network: float) -> list[Resource]:
    """Return the resources of a node; none if it is unreachable."""
    if not node.reachable:
        return []
    cpu = steady(samples, "cpu")
    network = steady(samples, "network")
    used = steady(samples, "memory")
    limit = steady(samples, "own_limit")
    cpu_share = None if cpu is None else cpu / 100
    network_share = None if network is None else network / full_network

    resources = [Resource(node.name, "node", "cpu", cpu_share)]
    if used and limit:
        resources.append(Resource(node.name, "node", "memory limit", used / limit))
    resources.append(Resource(node.name, "node", "memory of its machine", steady(samples, "machine")))
    resources.append(Resource(node.name, "node", "network of its machine", network_share))
    return resources


def of_sandbox(sandbox: SandboxFacts, samples: Sequence[Sample]) -> list[Resource]:
    """Return the resources of a sandbox that runs: its one core, its memory limit, and its mailboxes."""
    if sandbox.status != "running":
        return []
    waiting = [sample.get("queue", sample.get("mailbox")) for sample in samples][-CPU_SAMPLES:]
    known = [int(count) for count in waiting if count is not None]
    queue = min(known) if len(known) == CPU_SAMPLES else None
    method = samples[-1].get("blocking") if queue else None
    return [
        Resource(sandbox.id, "sandbox", "cpu", steady(samples, "cpu")),
        Resource(sandbox.id, "sandbox", "memory", sandbox.memory),
        Resource(sandbox.id, "sandbox", "mailboxes", None, queue, method),
    ]
