"""Deliberate mistakes in parts of the simulation: an invariant must detect each of them."""

from dataclasses import replace

from superlearner.core.control import transitions
from superlearner.core.control.facts import OwnerQuiesced
from superlearner.core.control.machine import ControlState
from superlearner.core.control.nodes import Nodes
from superlearner.core.durability.checkpoints import CheckpointStore
from superlearner.core.durability.replies import Holders, ReplyGate
from superlearner.core.durability.request_ids import RequestMemory
from superlearner.core.instance import checkpoints
from superlearner.core.instance.restore_candidates import RestoreCandidates
from superlearner.core.instance.state import InstanceState
from superlearner.core.scheduling import lease
from superlearner.core.scheduling.lease import HeldLease
from superlearner.testing.simulated_suspension import SimulatedSuspension
from tests.support.model.cluster import Parts
from tests.support.model.host import SimulatedHost
from tests.support.model.instance import SimulatedInstance
from tests.support.model.invariants import Checks
from tests.support.model.node import SimulatedNode
from tests.support.model.plane import SimulatedPlane


class TrustingStore(CheckpointStore):
    """Accepts checkpoints of any epoch."""

    def epoch(self, sandbox):
        return 0


class LeaseFromArrival(HeldLease):
    """Measures the lease from the arrival of the grant, not from the request."""

    def granted(self, number, now):
        if self._asked.pop(number, None) is None:
            return False
        self.until = max(self.until, now + self.length)
        return True


class AlwaysQuorum(Nodes):
    """Always reports a quorum."""

    @property
    def no_quorum(self):
        return None


def machine_without_quorum(policy):
    state = ControlState(policy)
    state._nodes.__class__ = AlwaysQuorum
    return state


class HastyGate(ReplyGate):
    """Releases replies when their checkpoint is taken, not when it is stored."""

    def mark(self):
        mark = super().mark()
        self.stored(mark)
        return mark


class ForgetfulMemory(RequestMemory):
    """Is not restored with the state."""

    def restore(self, saved, now):
        pass


class OnlyOwners(Checks):
    """Checks no leases, only the consequences."""

    def _check_lease_ended(self, address):
        pass


def starts_of_any_life(monkeypatch):
    begin = SimulatedNode._begin
    monkeypatch.setattr(
        SimulatedNode, "_begin", lambda node, order: begin(node, replace(order, incarnation=node.incarnation))
    )


def hosts_are_not_suspended(monkeypatch):
    monkeypatch.setattr(SimulatedSuspension, "check", lambda _: None)


def clocks_of_one_speed(monkeypatch):
    monkeypatch.setattr(lease, "DRIFT", 0.0)


def state_of_a_namesake(monkeypatch):
    init = SimulatedInstance.__init__
    monkeypatch.setattr(
        SimulatedInstance, "__init__", lambda self, node, order: init(self, node, replace(order, above=0))
    )


def the_dead_are_believed(monkeypatch):
    monkeypatch.setattr(Nodes, "has_exited", lambda *_: False)


class NobodyComesFirst(Holders):
    """Never reports a missing replica to the registry first."""

    def must_report(self, seq, asked, confirmed):
        return False


def registry_hears_of_it_later(monkeypatch):
    monkeypatch.setattr(checkpoints, "Holders", NobodyComesFirst)


class FormerPeersForgotten(Holders):
    """Considers only the peers of the reported checkpoint, although others have the same one."""

    def must_report(self, seq, asked, confirmed):
        self.latest = asked
        return super().must_report(seq, asked, confirmed)

    def reported(self, seq):
        super().reported(seq)
        self._asked = dict.fromkeys(self.latest, seq)


def former_peers_are_forgotten(monkeypatch):
    monkeypatch.setattr(checkpoints, "Holders", FormerPeersForgotten)


def what_has_ended_is_restarted(monkeypatch):
    restart = InstanceState._restart

    def anyway(state, *words):
        if state.exited:
            state.status = "running"
        return (yield from restart(state, *words))

    monkeypatch.setattr(InstanceState, "_restart", anyway)


def broken_means_gone(monkeypatch):
    async def ask_once(plane, i, *words):
        try:
            return await plane._commands.ask(i.address, "instance", i.sandbox, i.epoch, *words)
        except OSError as error:
            raise LookupError(*error.args) from error

    monkeypatch.setattr(SimulatedPlane, "_ask_until_answered", ask_once)


def older_states_will_do(monkeypatch):
    _orders_without(monkeypatch, expects=None, floor=None, exact=None)


def _orders_without(monkeypatch, **fields):
    init = SimulatedInstance.__init__
    monkeypatch.setattr(
        SimulatedInstance, "__init__", lambda self, node, order: init(self, node, replace(order, **fields))
    )


def migrations_fall_back(monkeypatch):
    _orders_without(monkeypatch, exact=None)


def lost_replicas_are_forgotten(monkeypatch):
    _orders_without(monkeypatch, floor=None)


def durable_sandboxes_fall_back(monkeypatch):
    init = RestoreCandidates.__init__

    def lenient(self, *args, **kwargs):
        init(self, *args, **kwargs)
        self.strict = self._exact is not None

    newest = RestoreCandidates._acknowledged
    monkeypatch.setattr(RestoreCandidates, "__init__", lenient)
    monkeypatch.setattr(
        RestoreCandidates, "_acknowledged", lambda self: self._next_older() if self._refused else newest(self)
    )


def crashed_processes_restart_fresh(monkeypatch):
    monkeypatch.setattr(SimulatedHost, "crash_process", lambda host: setattr(host, "value", 0))


def moves_without_quorum(monkeypatch):
    monkeypatch.setitem(
        transitions.TABLE,
        ("quiescing", OwnerQuiesced),
        lambda state, work, fact, event: state._migrations.start_target(work, fact, event),
    )


#: The fences: the mistake -> the parts that make it.
FENCES = {
    "the store trusts every epoch": Parts(store=TrustingStore),
    "a node is replaced when it is suspected": Parts(patience=lambda lease: lease / 2),
    "a node is replaced when it is suspected, seen by its sandboxes": Parts(
        patience=lambda lease: lease / 2, checks=OnlyOwners
    ),
    "a lease counts from the grant's arrival": Parts(lease=LeaseFromArrival),
    "the quorum is not asked for": Parts(machine=machine_without_quorum),
    "an answer leaves before it is stored": Parts(gate=HastyGate),
    "request ids are forgotten on a restore": Parts(memory=ForgetfulMemory),
}
