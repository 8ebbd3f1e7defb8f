"""One run of the test of steps."""

import random
import time
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

import dask

import superlearner as sl
from superlearner.errors import SuperlearnerError
from superlearner.testing import VirtualCluster
from tests.support.pace import scaled

JOBS = 1000
#: How many jobs are submitted before each fault.
ROUND = 100
OWNERS = 4
KILLS = ("kill_sandbox", "kill_sandbox", "kill_node", "kill_node", "migrate_sandbox")
#: A simulation cannot lose its scheduler.
ONLY_SIMULATED = ("block_scheduler", "partition", "pause_node")


def square(job, seconds):
    time.sleep(seconds)
    return job * job


def broken(job, seconds):
    raise ConnectionError(f"job {job} always fails")


class Books:
    def __init__(self, key=None):
        self.entries = []
        self.is_open = False

    def start(self, jobs, seconds):
        for job in jobs:
            then = self.go_on if job % 10 == 3 else self.enter
            sl.submit(broken if job % 100 == 7 else square, job, seconds, then=partial(then, job))

    def go_on(self, job, result):
        sl.submit(abs, -result, then=partial(self.enter, job))

    def enter(self, job, result):
        self.entries.append((job, result))  # first: the undo must take it back
        if job % 50 == 1 and not self.is_open:
            raise PermissionError(f"job {job} must wait for the operator")

    def open(self):
        self.is_open = True


@dataclass
class Result:
    faults: Counter = field(default_factory=Counter)
    #: How many steps were given up with their workers, and retried.
    given_up: int = 0
    broken: list = field(default_factory=list)


def simulated(seed, jobs=JOBS):
    with VirtualCluster(nodes=3, seed=seed) as cluster:
        return play(cluster, seed, jobs, KILLS + ONLY_SIMULATED, seconds=2.0)


def local(seed, folder, jobs=JOBS):
    quiet = dask.config.set({"superlearner.script-output": False})  # some jobs fail on purpose
    with quiet, sl.Cluster(nodes=3, state_dir=folder) as cluster:
        return play(cluster, seed, jobs, (*KILLS, "kill_scheduler"), seconds=0.02)


def play(cluster, seed, jobs, faults, seconds):
    """Run `jobs` tasks of up to `seconds`, with one of the `faults` after each round; each kind comes in its turn."""
    chance = random.Random(seed)
    patience = scaled(300)
    entities = cluster.actors(Books, name="entities", shards=1)
    owners = [cluster.actor(Books, name="ann"), cluster.actor(Books, name="bob"), entities[1], entities[2]]
    result = Result()
    order = chance.sample(faults, len(faults))

    for number, first in enumerate(range(0, jobs, ROUND)):
        calls = [
            owner.start(range(first + index, first + ROUND, OWNERS), chance.uniform(0, seconds))
            for index, owner in enumerate(owners)
        ]
        cluster.sleep(chance.choice([0.001, 0.1, 1]) * chance.uniform(0, 1))
        fault = order[number % len(order)]
        with suppress(SuperlearnerError):  # its target has yet to recover from the last one
            inject(cluster, chance, fault)
            result.faults[fault] += 1
        for call in calls:
            call.result(patience)
        wait_for_nodes(cluster, patience)

    cluster.wait_for_deliveries(patience)
    result.given_up = sum("given up" in call.error for call in cluster.failed_calls())
    for owner in owners:
        owner.open().result(patience)
    cluster.failed_calls().retry()
    cluster.wait_for_deliveries(patience)
    result.broken = audit(cluster, owners, jobs)
    return result


def inject(cluster, chance, fault):
    sandbox = chance.choice(sorted(one.id for one in cluster.sandboxes()))
    node = chance.choice(sorted(one.name for one in cluster.nodes()))
    match fault:
        case "kill_sandbox":
            cluster.chaos.kill_sandbox(sandbox)
        case "migrate_sandbox":
            cluster.migrate_sandbox(sandbox)
        case "kill_node":
            cluster.chaos.kill_node(node)
        case "kill_scheduler":
            cluster.chaos.kill_scheduler()
        case "block_scheduler":
            cluster.chaos.block_scheduler(5)
            cluster.sleep(6)
        case _:
            active = (
                cluster.chaos.partition([node]) if fault == "partition" else cluster.chaos.pause_node(node)
            )
            cluster.sleep(8)
            active.revert()


def wait_for_nodes(cluster, patience):
    """Let the cluster recover, since replicas survive the loss of only one node at a time."""
    for _ in range(int(patience * 2)):
        cluster.sleep(0.5)
        with suppress(SuperlearnerError):  # the scheduler is restarting
            if [node.status for node in cluster.nodes()] == ["up"] * 3:
                return
    raise TimeoutError("The nodes have not recovered.")


def audit(cluster, owners, jobs):
    """Return the rules that are broken."""
    problems = []
    for index, owner in enumerate(owners):
        expected = Counter((job, job * job) for job in range(index, jobs, OWNERS) if job % 100 != 7)
        found = Counter(owner.entries)
        if found != expected:
            problems.append(
                f"owner {index} lacks {list(expected - found)}, and has in excess {list(found - expected)}"
            )

    failed = sorted(call.args[0] for call in cluster.failed_calls())
    if failed != list(range(7, jobs, 100)):
        problems.append(f"the failed calls are those of the jobs {failed}")
    problems += [str(event.reason) for event in cluster.events() if event.kind == "state_lost"]
    return problems
