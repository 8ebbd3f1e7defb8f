"""The tiny cluster of `driver`, with the machine's invariants checked after each event."""

import itertools
from dataclasses import replace

from superlearner.core.control.events import NodeJoined, NodeLost
from superlearner.core.control.instructions import StartInstance
from superlearner.core.control.machine import ControlState
from superlearner.core.supervision.events import ChildExited
from tests.support.core.driver import Driver


def _comes_back(kept):
    """Whether a member of a group is still a member in the next run of the control plane."""
    return kept.down is not None or kept.spec.restart != "temporary"


#: The phases of members that are still to start.
DOWN = ("held", "waiting", "lost", "starting")


class Sim(Driver):
    def __init__(self, state: ControlState | None = None):
        super().__init__(state)
        self.epochs: dict[str, int] = {}
        self.started: set[tuple[str, int]] = set()

    def tell(self, event):
        """Pass an event to the machine, execute its immediate instructions, and check the invariants."""
        before = self.state.groups
        self.state._groups.changed.clear()
        out = super().tell(event)
        groups = self.state.groups
        changed = {id for id in before | groups if before.get(id) != groups.get(id)}
        assert changed <= self.state._groups.changed, "a group has changed without an event"
        for instruction in out:
            if isinstance(instruction, StartInstance):
                self._check_epoch(instruction)
                self._check_order(instruction, event)
        self._check_labels()
        self.state.validate()
        for sandbox, record in self.state.sandboxes.items():
            assert record.epoch >= self.epochs.get(sandbox, 0), "an epoch went down"
            self.epochs[sandbox] = record.epoch
        assert max(self.answers.values(), default=0) <= 1, "replied twice"
        return out

    def _check_epoch(self, start):
        key = (start.spec.id, start.epoch)
        assert start.epoch >= self.epochs.get(start.spec.id, 0), "an epoch went down"
        assert key not in self.started, "an epoch was handed out twice"
        self.started.add(key)

    def _check_order(self, instruction, event):
        """A member of an ordered group starts after all earlier members; a new member may start at any time.

        A pending start fails over when its node is lost, and a migration continues until its turn to be stopped.
        """
        if isinstance(event, NodeLost | NodeJoined):
            return
        spec = instruction.spec
        group = self.state._groups.by_id.get(spec.group or "")
        work = self.state._registry.entries[spec.id]
        asked = (
            instruction.tentative or work.fresh or any(waiter.verb == "restart" for waiter in work.waiters)
        )
        if group is None or group.spec.strategy == "one_for_one" or asked:
            return
        before = list(group.members)[: list(group.members).index(spec.id)]
        # As in OTP, the supervisor does not know of an exit that is still queued.
        unheard = {heard.event.key for heard in group.inbox if isinstance(heard.event, ChildExited)}
        phases = {id: self.state._registry.entries[id].phase for id in before if id not in unheard}
        assert not set(phases.values()) & set(DOWN), f"{spec.id} {phases}\n{self.state.story()}"

    def _check_labels(self):
        for name in self.state.nodes:
            here = [self.state.sandboxes[id] for id in self.state._registry.by_node.at(name)]
            for one, other in itertools.permutations(here, 2):
                unwanted = one.spec.anti_affinity.items()
                assert not (unwanted and unwanted <= other.spec.labels.items()), (name, one, other)

    def crash(self, checkpointed=frozenset()):
        """Restart the control plane; the next one knows all groups, and stopped members stay stopped."""
        groups = {id: group for id, group in self.state._groups.by_id.items() if not group.destroying}
        for id in set(self.epochs) - set(self.kept):
            del self.epochs[id]
        self.started = {key for key in self.started if key[0] in self.kept}
        before, kept = self.state, dict(self.kept)
        super().crash(checkpointed)
        for id, group in groups.items():
            # A sandbox that was being destroyed recovers like the others: its destruction was never acknowledged.
            named = [member for member, was in kept.items() if was.spec.group == id]
            members = [member for member in dict.fromkeys([*group.members, *named]) if member in named]
            members = tuple(member for member in members if _comes_back(kept[member]))
            reason = group.reason if group.status == "failed" else None
            wanted = replace(group.info, members=members, restarts=0, reason=reason)
            assert self.state.groups[id] == wanted, f"{before.story()}\n{wanted}"
        for id, was in kept.items():
            if was.down is not None:
                now = self.state.sandboxes[id]
                assert (now.status, now.reason) == (was.down, was.reason), "what was down stays down"

    # -- The end --

    def settle(self):
        """Heal all faults, run until nothing is left to do, and check that the cluster has recovered."""
        super().settle()
        self.check_whole()

    def check_whole(self):
        wanted, homeless = {}, self._homeless()
        for sandbox, record in self.state.sandboxes.items():
            statuses = ("lost", "restarting") if sandbox in homeless else ("running", "failed", "stopped")
            assert record.status in statuses, f"{record}\n{self.state.story(sandbox)}"
            if record.status == "running":
                wanted[sandbox, record.epoch] = record
            if record.status == "stopped":
                assert record.spec.restart != "permanent"
            group = self.state.groups.get(record.spec.group or "")
            if group is not None and group.status == "failed":
                assert record.status != "running", record
        for group in self.state._groups.by_id.values():
            under_way = (group.actions, group.inbox, group.awaiting_stop, group.starts)
            assert not any(under_way), group
        story = self.state.story()
        assert set(self.instances) == set(wanted), f"{self.instances}\n{wanted}\n{story}"
        for key, living in self.instances.items():
            assert living.node == wanted[key].node
            assert not living.tentative, (
                f"{key} does not know that it is the owner\n{self.state.story(key[0])}"
            )
            assert living.status == "serving", f"{key}: {living}\n{self.state.story(key[0])}"
            peers = self.state._registry.entries[key[0]].peers
            assert [peer for peer, _ in living.peers] == list(peers), f"{key}: {living} {peers}\n{story}"
            assert len(peers) == min(len(self.nodes) - 1, wanted[key].spec.checkpoint.copies)
        owed = {waiter.cause for id in homeless for waiter in self.state._registry.entries[id].waiters}
        for group in self.state._groups.by_id.values():
            owed |= set(group.restart_requests) if homeless & set(group.members) else set()
        unanswered = [cause for cause in self.asked if not self.answers[cause] and cause not in owed]
        assert not unanswered, f"{unanswered}\n{story}"

    def _homeless(self):
        """Return the sandboxes that wait for a node with their labels, and the members after them."""
        lost = {id for id, record in self.state.sandboxes.items() if record.status == "lost"}
        for id in lost:
            assert self.state._nodes.place(self.state.sandboxes[id].spec).node is None, self.state.story(id)
        behind = [
            set(group.members) for group in self.state._groups.by_id.values() if lost & set(group.members)
        ]
        held = {
            id for members in behind for id in members if self.state._registry.entries[id].phase == "held"
        }
        return lost | held
