"""The interface between an instance and its node."""

from collections import Counter
from collections.abc import Callable, Container, Iterable, Sequence
from typing import Any, Protocol

from superlearner.core.durability.checkpoints import CheckpointStore, CheckpointVersion
from superlearner.core.durability.replies import Replication
from superlearner.core.health.latency import CallDurations
from superlearner.core.node_reports import NodeReport
from superlearner.sandbox.instance.backlog import Backlog
from superlearner.sandbox.protocol.calls import OutgoingMessage
from superlearner.sandbox.protocol.retries import Retry
from superlearner.sandbox.spawn.forkserver import ForkServer
from superlearner.sandbox.state_files import StateFolder

#: ``(node, address)``.
Peer = tuple[str, str]
#: Receives ``[call_id, status, payload]``, exactly once for each call or command.
ResponseCallback = Callable[[list[Any]], None]


class OutgoingMessages(Protocol):
    """Sends messages of one host to other sandboxes."""

    def take(self, message: OutgoingMessage, /) -> None:
        """Send a message after all earlier ones to its receiver."""

    def after(self, sandbox: str, then: Callable[[], None]) -> None:
        """Call `then` once all casts and sends of this host to `sandbox` so far have arrived."""

    def trace(self, until: float) -> None:
        """Have the receivers of further messages traced until a Unix time."""

    def set_urgent(self, urgent: bool) -> None:
        """Set whether the host is starting or stopping, so that receivers that are stopping may admit its messages."""

    def press(self, hops: int) -> None:
        """Make the calls that await a reply urgent, and those of their receivers, through `hops` more sandboxes."""

    def awaited(self) -> set[str]:
        """Return the sandboxes that owe a response."""

    def has_arrived(self, *, answered: bool = False) -> bool:
        """Return whether all messages of an urgent host have arrived; `answered`: and none may need a retry."""

    def recall(self, number: int) -> bool:
        """Cancel a call; return whether it has certainly had no effect."""

    def retries(self) -> list[Retry]:
        """Return the calls that may need a retry, in order; none if they are too large for a checkpoint."""

    def forget(self, retries: Iterable[Retry]) -> None:
        """Stop retrying these calls."""

    def retry(self, number: int, call: Retry) -> None:
        """Send a call of an earlier host again, as this one's request `number`."""

    def hand_over(self, epoch: int, reported: Container[int]) -> None:
        """Close after a planned stop. Calls are still delivered, before the messages of a successor on this node.

        `reported` has the numbers of the calls whose replies were reported as discarded.
        """

    def withdraw(self) -> Counter[str]:
        """Drop the messages that wait for their receiver's address; return how many each receiver has lost."""

    def close(self) -> None:
        """Cancel the requests and monitors of a host that has died; its casts and sends are still delivered."""


class NodeServices(Protocol):
    """What an instance uses of its node; implemented by the node agent."""

    node: str
    #: The id of its cluster; None in a local manager or a simulation.
    cluster_id: str | None = None
    #: The pickled function with which hosts open a Dask client; None without a scheduler.
    dask_client: bytes | None = None
    fork_server: ForkServer
    #: The node's own checkpoint store.
    checkpoints: CheckpointStore
    #: The node's files for large states; None: all states are kept as bytes.
    states: StateFolder | None = None
    backlog: Backlog
    #: Of the calls to all its sandboxes since its last sample.
    durations: CallDurations

    def report(self, report: NodeReport) -> None:
        """Send a report to the control plane, immediately and in order."""

    async def settled(self, patience: float) -> bool:
        """Wait until the control plane has handled all reports so far; return False after `patience` seconds."""

    async def replicate(
        self,
        version: CheckpointVersion,
        peers: Sequence[Peer],
        *,
        replies_wait: bool = False,
        written: bool = True,
    ) -> Replication:
        """Store a checkpoint on the peers, and in the state directory; return where it is stored.

        If `written` is false, the state directory gets it only if no peer accepts it.

        With `replies_wait`, return once one replica is stored, without waiting for slow peers.
        """

    def outgoing(
        self, sandbox: str, answer: ResponseCallback, wait: Callable[[bool], None]
    ) -> OutgoingMessages:
        """Return the object through which one host of `sandbox` sends messages to other sandboxes.

        `answer` receives ``[number, status, payload]``. `wait` is called with True when the host must pause because it
        sends faster than the messages arrive, and with False when it may continue.
        """

    async def ask_about_tasks(self, sandbox: str, pid: int, verb: str, **fields: Any) -> Any:
        """Send a request about the tasks of steps to the control plane, for the host with this pid."""

    def output_log(self, sandbox: str) -> Callable[[bytes], None] | None:
        """Return a sink for one host's output, which gets empty bytes at its end; None if output is not logged."""
        return None

    def own_checkpoints(self, sandbox: str) -> list[CheckpointVersion]:
        """Return the checkpoints in the node's own store, newest first; none if the state directory has a newer one."""
        return self.checkpoints.newest(sandbox)

    async def fetch(self, sandbox: str, sources: Sequence[Peer]) -> list[CheckpointVersion]:
        """Return the checkpoints in the node's own store and those of `sources`, newest first."""
