"""Batched calls: each has the same properties as a single call."""

import asyncio

import pytest

from superlearner._util.os_compat.signals import send_signal
from superlearner._util.signal_numbers import SIGKILL
from superlearner.core.spec import Checkpoint
from superlearner.errors import CallTimeout, MessageTooLarge, NoProcess, NotSerializable, ProcessDied
from superlearner.otp import GenServer, NoReply, Reply, child, reply, supervisor
from superlearner.sandbox.calls.batched_calls import MAX_BATCH, MAX_BATCHED_SIZE
from superlearner.sandbox.payloads.payload import dumps, loads
from tests.support.sandbox.sandbox_kit import Counter, Refused, on_a_node


class Asked:
    """A batch of calls."""

    def __init__(self, box, requests, target="counter", timeout=5.0, epoch=None):
        #: All responses, in order.
        self.frames = []
        self._left = len(requests)
        self._done = asyncio.get_running_loop().create_future()
        ids, payloads = tuple(range(len(requests))), tuple(map(dumps, requests))
        epoch = box.instance.epoch if epoch is None else epoch
        box.instance.request(["calls", ids, epoch, target, payloads, timeout], self._take)

    def _take(self, frame):
        self.frames.append(frame)
        self._left -= len(frame[0]) if type(frame[0]) is list else 1
        if self._left == 0:
            self._done.set_result(None)

    async def answers(self):
        """Return the replies as `(id, value)`, in order of arrival."""
        async with asyncio.timeout(20):
            await self._done
        found = []
        for ids, status, payloads in self.frames:
            if type(ids) is list:
                found += zip(ids, map(loads, payloads), strict=True)
            else:
                found.append((ids, Refused(payloads) if status == 2 else loads(payloads)))
        return found


def kinds(answers):
    return [type(value) for _, value in answers]


class Later(GenServer):
    """Replies on request, and returns the number of calls without a reply."""

    def init(self):
        return []

    def handle_call(self, request, sender, state):
        if request == "owing":
            return Reply(len(state), state)
        if request == "answer":
            for other in state:
                reply(other, "at last")
            return Reply("done", [])
        return NoReply([*state, sender])


def later_app():
    return supervisor([child(Later, id="later", name="later")])


@on_a_node
async def test_replies_are_ordered_and_batched(node):
    box = await node.start()
    asked = Asked(box, ["increment"] * (2 * MAX_BATCH + 3))
    assert await asked.answers() == [(n, n + 1) for n in range(2 * MAX_BATCH + 3)]
    assert len(asked.frames) < MAX_BATCH
    assert await box.call("value") == 2 * MAX_BATCH + 3


@on_a_node
async def test_batched_and_single_calls_stay_in_order(node):
    box = await node.start()
    first = Asked(box, ["increment", "increment"])
    box.ask("cast", "counter", 10)
    alone = box.ask("call", "counter", "increment")
    last = Asked(box, ["increment", "value"])
    assert await first.answers() == [(0, 1), (1, 2)]
    assert loads((await alone)[2]) == 13
    assert await last.answers() == [(0, 14), (1, 14)]


@on_a_node
async def test_large_or_unpicklable_reply_does_not_affect_the_batch(node):
    box = await node.start()
    large = lambda: bytes(2 * MAX_BATCHED_SIZE)
    unfit = lambda: (n for n in ())
    answers = await Asked(box, ["value", ("do", large), "value", ("do", unfit), "increment"]).answers()
    found = dict(answers)
    assert (found[0], found[1], found[2], found[4]) == (0, bytes(2 * MAX_BATCHED_SIZE), 0, 1)
    assert isinstance(found[3], NotSerializable)


@on_a_node
async def test_small_reply_above_the_limit_is_rejected(node):
    import dask

    with dask.config.set({"superlearner.message-limit": 1000}):
        box = await node.start()
    answers = dict(await Asked(box, [("do", lambda: bytes(2000)), "increment"]).answers())
    assert isinstance(answers[0], MessageTooLarge)
    assert answers[1] == 1


@on_a_node
async def test_crash_fails_current_and_queued_calls_after_its_events(node):
    class Fragile(Counter):
        def handle_call(self, request, sender, state):
            if request == "crash":
                raise ValueError("on purpose")
            return super().handle_call(request, sender, state)

    box = await node.start(supervisor([child(Fragile, 0, id="counter", name="counter")]))
    asked = Asked(box, ["increment", "crash", "increment"])
    answers = await asked.answers()
    assert answers[0] == (0, 1)
    assert kinds(answers) == [int, ProcessDied, ProcessDied]
    assert "on purpose" in str(answers[1][1].__cause__)
    assert node.told("process_exited")
    assert await box.call("increment") == 1


@on_a_node
async def test_timed_out_calls_are_reported_and_released(node):
    box = await node.start(later_app())
    answers = await Asked(box, ["one", "two"], "later", timeout=0.05).answers()
    assert kinds(answers) == [CallTimeout, CallTimeout]
    assert (answers[0][1].target, answers[0][1].timeout) == ("later", 0.05)
    assert await box.call("answer", target="later") == "done"
    assert await box.call("owing", target="later") == 0


@on_a_node
async def test_deferred_reply_does_not_affect_other_timeouts(node):
    box = await node.start(later_app())
    late = Asked(box, ["one", "two"], "later")
    assert await box.call("owing", target="later") == 2
    never = Asked(box, ["answer", "three"], "later", timeout=0.1)
    assert await late.answers() == [(0, "at last"), (1, "at last")]
    assert kinds(await never.answers()) == [str, CallTimeout]


@on_a_node
async def test_missing_process_fails_each_call(node):
    box = await node.start()
    for nobody in ("nobody", ("nobody", 1), ("nobody", {})):
        assert kinds(await Asked(box, ["value", "value"], nobody).answers()) == [NoProcess, NoProcess]


@on_a_node
async def test_wrong_epoch_fails_each_call(node):
    box = await node.start()
    answers = await Asked(box, ["increment", "increment"], epoch=2).answers()
    assert [refused.why[0] for _, refused in answers] == ["stale_epoch", "stale_epoch"]
    assert await box.call("value") == 0


@on_a_node
async def test_calls_wait_for_new_host_with_individual_timeouts(node):
    box = await node.start(checkpoint=Checkpoint(every=None))
    send_signal((await box.instance.info())["pid"], SIGKILL)
    await node.heard("host_exited")
    asked = Asked(box, ["increment", "increment"], timeout=20.0)
    assert await asked.answers() == [(0, 1), (1, 2)]


@on_a_node
async def test_calls_in_flight_fail_when_host_dies(node):
    box = await node.start(later_app())
    asked = Asked(box, ["one", "two"], "later")
    assert await box.call("owing", target="later") == 2
    send_signal((await box.instance.info())["pid"], SIGKILL)
    assert [refused.why[0] for _, refused in await asked.answers()] == ["process_died", "process_died"]


@on_a_node
async def test_count_based_checkpoint_includes_batched_calls(node):
    box = await node.start(checkpoint=Checkpoint(every=None, messages=10))
    await Asked(box, ["increment"] * 12).answers()
    send_signal((await box.instance.info())["pid"], SIGKILL)
    await node.heard("instance_restarted")
    assert await box.call("value") >= 10


@on_a_node
async def test_durable_replies_are_sent_after_checkpoint(node):
    box = await node.start(checkpoint=Checkpoint(every=None, durability="reply"))
    assert await Asked(box, ["increment"] * 5).answers() == [(n, n + 1) for n in range(5)]
    send_signal((await box.instance.info())["pid"], SIGKILL)
    await node.heard("instance_restarted")
    assert await box.call("value") == 5


@pytest.mark.slow
@on_a_node
async def test_many_distinct_timeouts_are_honoured(node):
    box = await node.start(later_app())
    for asked in [Asked(box, ["one", "two"], "later", timeout=0.01 * (n + 1)) for n in range(20)]:
        assert kinds(await asked.answers()) == [CallTimeout, CallTimeout]
