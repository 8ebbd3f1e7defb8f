"""A control plane without a cluster: it makes decisions, but nothing executes them."""

from superlearner.cluster.control.driver import ControlDriver
from superlearner.cluster.control.known_node import KnownNode
from superlearner.core.control.events import (
    CreateRequested,
    DestroyRequested,
    InstanceStarted,
    InstanceStopped,
    NodeJoined,
)
from superlearner.core.control.records import ControlPolicy
from superlearner.core.spec import SandboxSpec
from tests.support.cluster.effect_kit import node_ready


class Plane(ControlDriver):
    """Drives the control machine without executing its instructions."""

    address = "tcp://scheduler"

    def __init__(self, journal=None):
        super().__init__()
        self._journal_path = journal
        #: The options of the sandbox that is created and destroyed.
        self.options = {}
        self.published = []
        self.begin(ControlPolicy(partition="quorum"))
        for name in ("alpha", "beta", "gamma"):
            address = f"tcp://{name}"
            self.known_nodes[name] = KnownNode(node_ready(name, address), joined_at=0.0)
            self.tell(NodeJoined, name, address)

    def lose(self, name, reason="its process has ended"):
        """Report that a node's worker has exited."""
        self._node_ended(name, f"tcp://{name}", reason)

    def abandon(self, address):
        pass

    def _spawn(self, effect, address=None):
        effect.close()

    def _publish(self, event):
        self.published.append(event)

    def tell(self, event, *fields):
        self.handle(event(*fields, cause=self.new_cause("test"), at=self.now()))

    def create(self, id, **options):
        self.tell(CreateRequested, SandboxSpec(id, **options))
        self.started(id)

    def started(self, id):
        record = self.state.sandboxes[id]
        self.tell(InstanceStarted, id, record.node, record.epoch)

    def live_and_die(self):
        """Create a sandbox, and destroy it."""
        self.create("shop", **self.options)
        epoch = self.state.sandboxes["shop"].epoch
        self.tell(DestroyRequested, "shop")
        self.tell(InstanceStopped, "shop", epoch)
        assert "shop" not in self.state.sandboxes
