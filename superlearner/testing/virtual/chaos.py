"""Fault injection on a simulated cluster: all faults of a real one, and unreliable links between sandboxes."""

from __future__ import annotations

import random
from typing import TYPE_CHECKING, Any

from superlearner._util.call_mode import Mode
from superlearner.cluster.client.chaos import Chaos, Fault
from superlearner.cluster.control.faults import FaultControl
from superlearner.core.link_faults import FaultRecord, check_seed
from superlearner.errors import InvalidSpec
from superlearner.testing.virtual.message_faults import COPIES, MessageRule

if TYPE_CHECKING:
    from superlearner.cluster.client.session import Session
    from superlearner.testing.virtual.world import World


class VirtualChaos(Chaos[Mode]):
    """``cluster.chaos`` of a `VirtualCluster`.

    A real cluster delivers a message at most once, and loses it only together with its connection. `lose_messages` and
    `duplicate_messages` are for testing protocols that must not rely on that.
    """

    def __init__(self, session: Session, world: World) -> None:
        super().__init__(session)
        self._world = world

    def explored(self) -> Any:
        """Return a context manager for the block in which `superlearner.testing.explore` injects faults."""
        block = self._world.explored_block
        return super().explored() if block is None else block

    def lose_messages(self, source: str, target: str, probability: float = 1.0, *, seed: int = 0) -> Fault:
        """Silently drop casts, sends, calls and replies from one sandbox to another; ``"*"`` matches any sandbox."""
        return self._unreliable("lose_messages", source, target, probability, seed)

    def duplicate_messages(
        self, source: str, target: str, probability: float = 1.0, *, seed: int = 0
    ) -> Fault:
        """Deliver casts, sends and calls from one sandbox to another twice; ``"*"`` matches any sandbox."""
        return self._unreliable("duplicate_messages", source, target, probability, seed)

    def _unreliable(self, kind: str, source: str, target: str, probability: float, seed: int) -> Fault:
        check_seed(seed)
        if not (isinstance(source, str) and isinstance(target, str)):
            raise InvalidSpec(
                f'{kind} takes two sandbox ids or "*", not {source!r} and {target!r}; no fault was injected.'
            )
        if (
            isinstance(probability, bool)
            or not isinstance(probability, int | float)
            or not 0 <= probability <= 1
        ):
            raise InvalidSpec(f"probability={probability!r} must be from 0 to 1; no fault was injected.")
        fault: Fault = self._inject(kind, source=source, target=target, probability=probability, seed=seed)
        return fault


class HostedFaults(FaultControl):
    """The control plane's faults, with those that only a simulation can inject."""

    def __init__(self, plane: Any, nodes: Any, world: World) -> None:
        super().__init__(plane, nodes)
        self._world = world

    async def inject(self, kind: str, detail: dict[str, Any]) -> FaultRecord:
        """Inject a fault; return once it acts."""
        if kind not in COPIES:
            return await super().inject(kind, detail)
        source, target, rules = detail["source"], detail["target"], self._world.message_rules
        chance = random.Random(f"{self._world.seed} {detail['seed']} {kind} {source} {target}")
        rule = MessageRule(source, target, COPIES[kind], detail["probability"], chance)

        async def undo() -> None:
            rules.remove(rule)

        active = self._begin(kind, detail)
        active.undo = undo
        rules.append(rule)
        return active.record
