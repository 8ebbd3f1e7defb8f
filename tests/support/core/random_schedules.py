"""Random schedules of events for the control machine."""

import random
from collections import Counter
from dataclasses import replace

from superlearner.core.control.events import (
    ApplicationReplaced,
    HeartbeatReceived,
    NodeForgotten,
    NodeJoined,
    TimerFired,
)
from superlearner.core.control.instructions import AbandonNode, Rejoin, SetTimer
from superlearner.core.control.machine import ControlState
from superlearner.core.control.records import ControlPolicy
from superlearner.core.spec import Checkpoint, Resources, SandboxSpec
from tests.support.core.driver import Driver

NODES = ("alpha", "beta", "gamma", "delta")
SANDBOXES = ("shop", "bank", "game")
MANY = (*SANDBOXES, "farm", "mill")
GROUPS = ("web", "back")
STRATEGIES = ("one_for_one", "one_for_all", "rest_for_one")
REASONS = ("crash", "normal", "shutdown", ["shutdown", "done"])
#: Seconds.
LEASE = 3.0


def options(pick, groups=()):
    return {
        "node": pick(("auto", "auto", "alpha")),
        "restart": pick(("permanent", "permanent", "transient", "temporary")),
        "placement": pick(("least_loaded", "uniform")),
        "checkpoint": Checkpoint(copies=pick((0, 1, 2))),
        "resources": pick((SandboxSpec("default").resources, Resources(memory=1000))),
        "labels": pick(({}, {"app": "db"})),
        "anti_affinity": pick(({}, {"app": "db"})),
        "group": pick((None, *groups)),
    }


def step(sim, rng, groups=()):
    """Play one random step."""
    flip = lambda share: rng.random() < share
    names = MANY if groups else SANDBOXES
    moves = [lambda: sim.create(rng.choice(names), **options(rng.choice, groups))]
    if groups:
        some_group = rng.choice(groups)
        limits = {"max_restarts": rng.choice((0, 1, 3, 30))}
        moves += [lambda: sim.group(some_group, strategy=rng.choice(STRATEGIES), **limits)]
        moves += [lambda: sim.destroy_group(some_group)] * flip(0.1)
        moves += [lambda: sim.restart_group(some_group)] * flip(0.3)
    known = list(sim.state.sandboxes)
    if known:
        some = rng.choice(known)
        moves += [lambda: sim.restart(some), lambda: sim.move(some, rng.choice(("auto", *NODES)))]
        moves += [lambda: sim.destroy(some)] * flip(0.3)
    if sim.nodes:
        moves += [lambda: sim.lose(rng.choice(list(sim.nodes)))] * flip(0.4)
        moves += [lambda: sim.drain(rng.choice(list(sim.nodes)))] * flip(0.2)
        moves += [lambda: sim.sample(rng.choice(list(sim.nodes)), cpu=rng.random())]
    moves += [lambda: sim.join(rng.choice(NODES))] * flip(0.6)
    moves += [sim.crash] * flip(0.1)
    alive = [key for key, living in sim.instances.items() if living.status == "serving"]
    if alive:
        key = rng.choice(alive)
        moves += [lambda: sim.exit(key, gave_up=flip(0.5), reason=rng.choice(REASONS))] * flip(0.5)
        moves += [lambda: sim.reboot(key), lambda: sim.checkpoint(key)]
    for _ in range(3):
        if sim.orders:
            moves.append(
                lambda: sim.perform(rng.randrange(len(sim.orders)), well=flip(0.8), cancelled=flip(0.5))
            )
        if sim.reports:
            moves.append(lambda: sim.deliver(rng.randrange(len(sim.reports)), again=flip(0.15)))
        if sim.timers:
            moves.append(lambda: sim.fire(rng.randrange(len(sim.timers))))
    rng.choice(moves)()


class Leased(Driver):
    """The same cluster with leases: nodes go silent and are declared lost, and their reports may arrive late."""

    policy = ControlPolicy(lease=LEASE, partition="quorum")

    def __init__(self, state: ControlState | None = None):
        super().__init__(state or ControlState(self.policy))
        #: Token -> when its timer expires.
        self.due: dict[str, float] = {}
        self.silent: dict[str, None] = {}
        #: Node -> the incarnation of its process, and when that process started.
        self.lives: Counter[str] = Counter()
        self.began: dict[str, float] = {}
        self.said: list[NodeJoined] = []

    def _take(self, instruction):
        match instruction:
            case SetTimer(token, delay):
                self.due[token] = self.now + delay
            case AbandonNode(node, address) if self.nodes.get(node) == address:
                self._vanish(node)  # it has stopped everything past its lease
        super()._take(instruction)

    def join(self, name):
        self._vanish(name)
        self.nodes[name] = f"tcp://{name}:{next(self.count)}"
        self.lives[name], self.began[name] = 1, self.now
        self._ready(name)

    def _ready(self, name):
        fields = {"incarnation": self.lives[name], "began": self.began[name]}
        joined = NodeJoined(name, self.nodes[name], **fields, cause=self.cause(), at=self.at())
        self.said.append(joined)
        self.tell(joined)

    def say_again(self, index):
        """Deliver a duplicate of a join, however old it is."""
        self.tell(replace(self.said[index], at=self.at()))

    def hear(self):
        """Let each node that is not silent ask for its lease; one that was declared lost rejoins."""
        for name in [name for name in self.nodes if name not in self.silent]:
            who = (name, self.nodes[name], self.lives[name])
            out = self.tell(HeartbeatReceived(*who, next(self.count), cause=self.cause(), at=self.now))
            if any(isinstance(instruction, Rejoin) for instruction in out):
                self._vanish(name)
                self.lives[name] += 1
                self._ready(name)

    def forget(self, name):
        self.tell(NodeForgotten(name, cause=self.cause(), at=self.at()))

    def reload(self, key):
        """An instance runs a new version of its application."""
        application = f"version {next(self.count)}".encode()
        self.tell(ApplicationReplaced(*key, application, cause=self.cause(), at=self.at()))

    def fire(self, index):
        """Advance to a timer's deadline and fire it; timers that were due earlier are late."""
        token = self.timers.pop(index)
        self.now = max(self.at(), self.due.pop(token))
        self.tell(TimerFired(token, cause=self.cause(), at=self.now))

    def wait(self, seconds):
        """Let time pass, in which each timer fires when it is due."""
        end = self.now + seconds
        while soon := [token for token in self.timers if self.due[token] <= end]:
            self.fire(self.timers.index(min(soon, key=self.due.__getitem__)))
        self.now = max(self.now, end)

    def calm(self):
        """Heal all faults, and run for several leases."""
        self.silent.clear()
        for name in NODES[:3]:
            if name not in self.nodes:
                self.join(name)
        for _ in range(15):
            self.hear()
            self.rest()
            self.wait(LEASE / 4)


def leased_step(sim: Leased, rng: random.Random):
    """Play one random step of a cluster with leases."""
    if rng.random() < 0.8:
        sim.hear()
    moves = [lambda: step(sim, rng, GROUPS)] * 8
    moves += [lambda: sim.wait(rng.choice((0.1, LEASE / 4, LEASE / 4, LEASE)))] * 2
    if sim.nodes:
        name = rng.choice(list(sim.nodes))
        moves += [
            lambda: sim.silent.pop(name, None) if name in sim.silent else sim.silent.update({name: None})
        ]
    if sim.said and rng.random() < 0.2:
        moves.append(lambda: sim.say_again(rng.randrange(len(sim.said))))
    if sim.instances and rng.random() < 0.2:
        moves.append(lambda: sim.reload(rng.choice(list(sim.instances))))
    if rng.random() < 0.1:
        moves.append(lambda: sim.forget(rng.choice(NODES)))
    rng.choice(moves)()


# -- Whole schedules ------------------------------------------------------------------------------


def play(sim: Driver, seed: int) -> None:
    """Play a schedule of sandboxes without groups."""
    rng = random.Random(seed)
    for name in NODES[: rng.randrange(5)]:
        sim.join(name)
    for _ in range(rng.randrange(10, 160)):
        step(sim, rng)
    sim.settle()
    for sandbox in list(sim.state.sandboxes):
        sim.destroy(sandbox)
    sim.settle()


def play_groups(sim: Driver, seed: int) -> None:
    """Play a schedule in which most sandboxes are members of groups."""
    rng = random.Random(f"groups {seed}")
    for name in NODES[: rng.randrange(5)]:
        sim.join(name)
    _populate(sim, rng)
    for _ in range(rng.randrange(10, 160)):
        step(sim, rng, GROUPS)
    sim.settle()
    for group in list(sim.state.groups):
        sim.destroy_group(group)
    for sandbox in list(sim.state.sandboxes):
        sim.destroy(sandbox)
    sim.settle()


def play_leases(sim: Leased, seed: int) -> None:
    """Play a schedule of groups and others in which nodes fall silent, and a quorum may be missing."""
    rng = random.Random(f"leases {seed}")
    for name in NODES[: rng.randrange(1, 5)]:
        sim.join(name)
    _populate(sim, rng)
    for _ in range(rng.randrange(10, 160)):
        leased_step(sim, rng)
    sim.calm()


def _populate(sim, rng):
    for name in GROUPS:
        sim.group(name, strategy=rng.choice(STRATEGIES), max_restarts=rng.choice((0, 1, 3, 30)))
    for name in MANY:
        sim.create(name, **options(rng.choice, GROUPS))
