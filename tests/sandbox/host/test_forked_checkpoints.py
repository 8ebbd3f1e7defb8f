"""Whatever happens while a forked child takes a checkpoint, the newest checkpoint has the newest state."""

import errno
import math
import os
import time

import psutil
import pytest

from superlearner import Checkpoint, DurableDict, setting
from superlearner.core.durability import checkpoint_pace
from superlearner.core.durability.used_ids import TAIL
from superlearner.errors import CheckpointFailed, ReplyEvicted
from superlearner.sandbox.host import checkpointer, forked_task
from superlearner.sandbox.state_files import LARGE
from tests.support.cluster.replica_kit import until
from tests.support.sandbox.checkpoint_kit import HOLDER, crash, put, saved_state, with_state_files
from tests.support.sandbox.sandbox_kit import first_attempt, open_answer


class Witness:
    """Is saved as whether a child has pickled it. That child calls `in_child` first."""

    def __init__(self, in_child):
        self.host = os.getpid()
        self.in_child = in_child

    def __reduce__(self):
        forked = os.getpid() != self.host
        if forked:
            self.in_child()
        return bool, (forked,)


def change(count, in_child=lambda: None):
    return lambda state: state.update(count=count, forked=Witness(in_child))


def wait_for(gate):
    def wait():
        while not gate.exists():
            time.sleep(0.002)

    return wait


async def make_it_fork(box):
    def configure(_):
        checkpoint_pace.DELAY_FACTOR = 0
        checkpointer._FORK_FROM = 0
        forked_task._IDLE_CHECKS = math.inf

    await box.call(configure)
    await box.instance.checkpoint()


async def start(node, **policy):
    box = await node.start(HOLDER, checkpoint=Checkpoint(every=None, messages=1, **policy))
    await make_it_fork(box)
    return box


async def saved(node, count):
    await until(lambda: saved_state(node).get("count") == count)
    return saved_state(node)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(("durability", "forked"), [("interval", True), ("reply", False)])
@with_state_files
async def test_a_host_forks_unless_replies_wait_for_its_checkpoints(node, durability, forked):
    box = await start(node, durability=durability)
    await box.call(put(ballast=bytes(LARGE)))
    for count in (1, 2):
        box.ask("cast", "counter", change(count))
        assert (await saved(node, count))["forked"] is forked


@pytest.mark.slow
@pytest.mark.parametrize("requested", [False, True])
@with_state_files
async def test_a_slow_child_does_not_overwrite_a_newer_state(node, tmp_path, requested):
    box = await start(node)
    host = psutil.Process((await box.instance.info())["pid"])
    await box.call(change(1, wait_for(tmp_path / "gate")))
    await until(host.children)
    (child,) = host.children()

    await box.call(change(2))
    await box.command("tree")
    assert host.children() == [child]
    await box.command("tree")  # a second child may already have finished
    assert "count" not in saved_state(node)
    if requested:
        await box.instance.checkpoint()
    (tmp_path / "gate").touch()
    await until(lambda: not child.is_running())
    await box.command("tree")  # its response follows the child's checkpoint

    assert (await saved(node, 2))["forked"] is not requested
    assert not node.told("checkpoint_failed")


@with_state_files
async def test_after_a_child_has_died_this_host_and_the_next_save_without_forking(node):
    box = await start(node)
    await box.call(change(1, lambda: os._exit(1)))
    assert not (await saved(node, 1))["forked"]
    await crash(node, box)
    await make_it_fork(box)
    await box.call(change(2))
    assert not (await saved(node, 2))["forked"]


@with_state_files
async def test_a_host_that_cannot_fork_takes_the_checkpoint_itself(node):
    def refuse():
        raise OSError(errno.EAGAIN, "Resource temporarily unavailable")

    def change_without_fork(state):
        os.fork = refuse
        change(1)(state)

    box = await start(node)
    await box.call(change_without_fork)
    assert not (await saved(node, 1))["forked"]


@with_state_files
async def test_an_unpicklable_state_falls_back_to_what_the_child_has_saved(node):
    box = await start(node)
    await box.call(change(1))
    assert (await saved(node, 1))["forked"]
    await box.call(lambda state: state.update(rows=(n for n in ())))
    with pytest.raises(CheckpointFailed, match="cannot be saved"):
        await box.instance.checkpoint()
    await crash(node, box)
    assert await box.call(dict) == {"count": 1, "forked": True}


@with_state_files
async def test_checkpoints_have_segments_exactly_while_the_state_needs_them(node):
    box = await start(node)
    await box.call(lambda state: state.update(table=DurableDict(row=bytes(50_000))))
    await until(lambda: node.checkpoints.newest("shop")[0].manifest)
    await box.call(dict.clear)
    await until(lambda: not node.checkpoints.newest("shop")[0].manifest)


@with_state_files
async def test_a_host_with_segments_of_request_ids_still_forks(node):
    async def once(id):
        return open_answer(await box.ask("once", first_attempt("counter"), (None, id, len)))

    with setting.overridden({"request-ids.limit": 1}):
        box = await start(node)
        for number in range(TAIL + 1):
            await once(str(number))
        await box.call(change(1))
        assert (await saved(node, 1))["forked"]
        assert node.checkpoints.newest("shop")[0].manifest
        await crash(node, box)
        with pytest.raises(ReplyEvicted):
            await once("0")
