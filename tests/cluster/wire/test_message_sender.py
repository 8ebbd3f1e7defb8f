"""Senders and inboxes in one event loop: refused messages are resent in order, possibly delivered ones are not."""

import asyncio
import random

import pytest

from superlearner.cluster.client.connection.transport import InstanceAddress
from superlearner.cluster.node import message_router
from superlearner.cluster.node.locators import LocalLocator
from superlearner.cluster.node.message_receiver import FENCED, MessageReceiver
from superlearner.cluster.node.message_router import MAX_SENDERS, MessageRouter, OutgoingMessages
from superlearner.cluster.node.message_sender import (
    HIGH_WATER,
    MAX_QUEUED,
    MAX_QUEUED_BYTES,
    Message,
    MessageSender,
)
from superlearner.cluster.wire.channel import ChannelClosed
from superlearner.core.durability.stamps import Stamps
from superlearner.core.retry import MAX_DEATHS
from superlearner.errors import NoSandbox
from superlearner.sandbox.instance.backlog import Backlog
from superlearner.sandbox.payloads.payload import loads
from superlearner.sandbox.protocol.statuses import (
    OK,
    REFUSED,
    overloaded,
    overtaking,
    process_died,
    stale_epoch,
)
from tests.support.cluster.cluster_kit import run
from tests.support.cluster.replica_kit import in_a_loop


class Box:
    """An instance as a receiver sees it: it accepts requests, or refuses them as if it had migrated."""

    def __init__(self, epoch=1):
        self.epoch = epoch
        self.outgoing = None
        self.gate = None
        self.moved = False
        self.quiet = False
        self.got = []
        self.order = []
        self.frames = []
        self.open = {}

    def request(self, frame, answer):
        verb, seq, _, target, body, _ = frame
        if self.moved or self.quiet:
            if seq is not None:
                answer([seq, 2, ["stale_epoch", True, "moving"]])
            return
        if verb == "unwatch":
            self.got.append((verb, target))
            return
        self.frames.append(frame)
        self.order.append(target[0] if verb == "once" else target)
        self.got.append((verb, body))
        if verb in ("ask", "once", "watch"):
            self.open[seq] = answer

    def forget(self, answer):
        self.open = {seq: owed for seq, owed in self.open.items() if owed is not answer}

    def answer_all(self, status=0, body=b"done"):
        answers, self.open = self.open, {}
        for seq, answer in answers.items():
            answer([seq, status, body])


class PeerChannel:
    """A connection to a node: what is sent arrives a moment later, in order, while it is not broken."""

    def __init__(self, world):
        self._world = world
        self._loop = asyncio.get_running_loop()
        self.broken = False
        self.receiver = MessageReceiver(world.find, lambda: True, self._back)

    def post(self, verb, *fields):
        if self.broken:
            raise ChannelClosed
        self._loop.call_soon(lambda: self.broken or self.receiver.handle((verb, 0, *fields)))

    def _back(self, message):
        self._loop.call_soon(lambda: self.broken or self._world.deliver(message))

    def cut(self):
        self.broken = True
        self._loop.call_soon(self._world.sender.channel_closed, self)
        self.receiver.close()


class World:
    """One sender, and one sandbox whose location the test controls."""

    def __init__(self):
        self.loop = asyncio.get_running_loop()
        self.box = self.old = Box()
        self.route = PeerChannel(self)
        self.reached = []
        self.answers = {}
        self.ended = False
        self.refusal = None
        self.gate = asyncio.Event()
        self.gate.set()
        self.stamps = Stamps(b"bank")
        self.backlog = Backlog()
        self.sender = MessageSender(
            1, "bank", "shop", self.locate, self._answer, self._end, self.stamps, self.backlog
        )

    def _answer(self, answer):
        assert answer[0] not in self.answers, "replied twice"
        self.answers[answer[0]] = answer[1:]

    def _end(self, sender):
        self.ended = True

    async def locate(self, sandbox, stale, patience):
        """Simulate the transport: a route for the sender, and a direct path for outgoing messages."""
        if sandbox != "shop" or self.sender.idle:
            return InstanceAddress("there", self.box.epoch), None
        self.reached.append((stale, patience))
        await self.gate.wait()
        if self.refusal is not None:
            raise self.refusal
        if self.route.broken:
            self.route = PeerChannel(self)
        return InstanceAddress("there", self.box.epoch), self.route

    def find(self, sandbox, epoch):
        return next((box for box in (self.box, self.old) if box.epoch == epoch), None)

    def deliver(self, message):
        kind, _, *fields = message
        {"answer": self.sender.answered, "accepted": self.sender.accepted, "refused": self.sender.refused}[
            kind
        ](*fields)

    def move(self):
        self.old, self.box = self.box, Box(self.box.epoch + 1)
        self.old.moved = True

    def send(self, verb, body, number=0, timeout=None, target="counter"):
        deadline = None if timeout is None else self.loop.time() + timeout
        message = Message(verb, number, target, body, deadline)
        self.sender.take(message)
        return message

    async def settle(self):
        for _ in range(20):
            await asyncio.sleep(0)


def in_a_world(test):
    def work(**given):
        async def main():
            await test(World(), **given)

        run(main())

    return work


@in_a_world
async def _in_order(world):
    for n in range(5):
        world.send("cast" if n % 2 else "ask", str(n), number=0 if n % 2 else n + 100)
    assert not world.box.got, "the route is not known yet"
    await world.settle()
    assert [body for _, body in world.box.got] == list("01234")
    world.box.answer_all()
    await world.settle()
    assert world.answers == {n: [0, b"done"] for n in (100, 102, 104)}
    assert world.sender.idle


def test_messages_queued_for_first_lookup_stay_in_order():
    _in_order()


@in_a_world
async def _moved(world):
    world.send("cast", "before")
    await world.settle()
    world.move()
    for n in range(3):
        world.send("cast", str(n))
    world.send("ask", "call", number=7)
    await world.settle()
    world.send("cast", "after")
    await world.settle()
    assert [body for _, body in world.box.got] == ["0", "1", "2", "call", "after"]
    assert [body for _, body in world.old.got] == ["before"]
    assert world.reached[1][0] == ("there", 1), "the location that refused is not tried again"


def test_messages_refused_after_migration_are_resent_in_order():
    _moved()


@in_a_world
async def _rolled_back(world):
    world.send("cast", "before")
    await world.settle()
    world.box.quiet = True
    world.send("cast", "1")
    world.loop.call_soon(setattr, world.box, "quiet", False)  # between the two, the migration was rolled back
    world.send("cast", "2")
    await world.settle()
    assert [body for _, body in world.box.got] == ["before", "1", "2"]


def test_order_survives_rolled_back_migration():
    _rolled_back()


@in_a_world
async def _lost(world):
    world.send("ask", "first", number=1)
    world.send("cast", "second")
    world.send("watch", "third", number=3)
    await world.settle()
    world.route.cut()
    await world.settle()
    assert {number: answer[1][:2] for number, answer in world.answers.items()} == {
        1: ["no_connection", False],
        3: ["no_connection", False],
    }
    world.send("ask", "again", number=4)
    await world.settle()
    assert [body for verb, body in world.box.got if verb == "ask"] == ["first", "again"]


def test_message_on_lost_connection_fails_without_resend():
    _lost()


@in_a_world
async def _with_ids(world, why):
    world.send("once", "first", number=1)
    world.send("ask", "second", number=2)
    world.send("once", "third", number=3)
    await world.settle()
    if why == "the connection is lost":
        world.route.cut()
    else:
        code = "process_died" if why == "its OS process died" else "no_connection"
        world.box.answer_all(2, [code, False, why])
    await world.settle()
    assert set(world.answers) == {2}
    assert [body for _, body in world.box.got] == ["first", "second", "third", "first", "third"]
    world.box.answer_all()
    await world.settle()
    assert world.answers[1] == world.answers[3] == [0, b"done"]
    assert world.sender.idle


@pytest.mark.parametrize("why", ["the connection is lost", "its OS process died", "its lease ran out"])
def test_a_call_with_an_id_is_sent_again(why):
    _with_ids(why=why)


@in_a_world
async def _retried_during_a_move(world, code):
    world.send("once", "first", number=1)
    await world.settle()
    world.box.answer_all(2, [code, False, "it has failed"])
    world.move()
    world.send("once", "second", number=2)  # sent before the failure of the first call is known
    await world.settle()
    assert [body for _, body in world.box.got] == ["first", "second"]
    world.box.answer_all()
    await world.settle()
    assert world.answers == {1: [0, b"done"], 2: [0, b"done"]}
    assert world.sender.idle


@pytest.mark.parametrize("code", ["process_died", "no_connection"])
def test_no_call_is_lost_when_a_retry_and_a_refusal_cross(code):
    _retried_during_a_move(code=code)


@in_a_world
async def _refused_late(world):
    world.send("ask", "first", number=1)
    await world.settle()
    world.move()
    world.send("ask", "second", number=2)
    await world.settle()
    world.box.quiet = True
    world.send("ask", "third", number=3)
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    world.box.quiet = False
    world.old.answer_all(2, ["stale_epoch", True, "fenced"])
    await world.settle()
    world.box.answer_all()
    await world.settle()
    assert world.answers == {number: [0, b"done"] for number in (1, 2, 3)}


def test_a_request_that_is_refused_after_later_ones_is_sent_again():
    _refused_late()


@in_a_world
async def _retried_at_random(world, seed):
    chance, boxes, sent = random.Random(seed), [world.box], []
    for number in range(1, 200):
        match chance.randrange(10):
            case 0:
                world.move()
                boxes.append(world.box)
            case 1:
                chance.choice(boxes[-2:]).answer_all(2, process_died("killed", "counter", bystander=True))
            case 2:
                chance.choice(boxes[-2:]).answer_all(2, FENCED)
            case 3 if chance.random() < 0.3:
                world.route.cut()
            case 3 | 4 | 5:
                await asyncio.sleep(0)
            case 6:
                world.send("cast", b"", target=number)
            case _:
                sent.append(number)
                world.send("once", b"", number, target=number)
    await world.settle()
    for box in boxes:
        box.answer_all()
    await world.settle()
    world.box.answer_all()  # the calls that have waited for those at an old address
    await world.settle()
    assert world.answers == {number: [0, b"done"] for number in sent}
    casts = [number for box in boxes for number in box.order if number not in sent]
    assert casts == sorted(set(casts))
    assert world.sender.idle


@pytest.mark.slow_after(8)
@pytest.mark.parametrize("seed", range(50))
def test_every_call_with_an_id_gets_its_reply_once_the_faults_end(seed):
    _retried_at_random(seed=seed)


@in_a_world
async def _nowhere(world):
    world.refusal = NoSandbox("shop")
    world.send("ask", "hello", number=1)
    world.send("cast", "hello")
    await world.settle()
    status, body = world.answers[1]
    assert status == 1
    assert type(loads(body)) is NoSandbox
    assert world.sender.idle


def test_failed_lookup_is_reported_to_waiters():
    _nowhere()


@in_a_world
async def _in_doubt(world):
    world.send("once", "hello", number=1)
    await world.settle()
    world.refusal = NoSandbox("shop")
    world.route.cut()
    await world.settle()
    assert world.answers == {
        1: [2, ["no_connection", False, "the network, its node or its OS process failed"]]
    }


def test_failed_lookup_keeps_unknown_outcome_unknown():
    _in_doubt()


@in_a_world
async def _dropped(world):
    world.gate.clear()
    unsent = world.send("ask", "unsent", number=1)
    world.send("cast", "kept")
    world.sender.cancel(unsent)
    world.gate.set()
    await world.settle()
    watch = world.send("watch", b"", number=2)
    asked = world.send("ask", b"asked", number=3)
    await world.settle()
    world.sender.cancel(watch)
    world.sender.cancel(asked)
    await world.settle()
    assert list(world.box.open) == [watch.seq], "the host responds to the watch, and the call gets no reply"
    (_, key) = world.box.got[1]
    assert [body for _, body in world.box.got] == ["kept", key, b"asked", key], (
        "a cast, a watch by its key, a call, and the end of the watch"
    )
    world.box.answer_all()
    await world.settle()
    assert not world.answers, "nobody waits for them"
    assert world.sender.idle


def test_abandoned_request_is_not_sent_and_monitor_is_removed():
    _dropped()


@in_a_world
async def _host_died(world):
    world.send("watch", b"", number=1)
    await world.settle()
    world.move()
    world.gate.clear()
    world.send("cast", "last words")
    world.send("ask", "for nobody", number=2)
    await world.settle()
    world.sender.close()
    assert not world.ended, "the cast has yet to leave"
    world.gate.set()
    await world.settle()
    assert world.box.got == [("cast", "last words")]
    assert world.ended
    assert not world.answers


def test_dead_hosts_messages_are_sent_but_not_its_calls():
    _host_died()


@in_a_world
async def _watches_of_a_lost_node(world):
    world.send("watch", b"", number=1)
    await world.settle()
    (_, key) = world.box.got[0]
    world.route.cut()
    assert world.box.got[1:] == [("unwatch", key)]


def test_inbox_removes_monitors_of_lost_node():
    _watches_of_a_lost_node()


@in_a_world
async def _patience(world):
    world.send("ask", "hello", number=1, timeout=10)
    await world.settle()
    ((_, patience),) = world.reached
    assert 7.5 < patience <= 8


def test_lookup_leaves_time_to_report_missing_quorum():
    _patience()


@in_a_world
async def _too_many(world):
    world.gate.clear()
    for _ in range(MAX_QUEUED):
        world.send("cast", b"")
    world.send("ask", "one too many", number=1)
    assert world.answers[1][1][0] == "overloaded"
    world.sender.stop()


def test_queue_length_is_bounded():
    _too_many()


@in_a_world
async def _follows(world):
    happened = []
    world.sender.after(lambda: happened.append("at once"))
    assert happened == ["at once"]
    world.send("cast", b"first")
    world.send("ask", b"no post", number=1)
    world.sender.after(lambda: happened.append("after the first"))
    await world.settle()
    assert happened == ["at once", "after the first"], "it does not wait for replies"
    world.move()
    world.send("cast", b"second")
    world.sender.after(lambda: happened.append("after the second"))
    await world.settle()
    assert world.box.got == [("cast", b"second")]
    assert happened[2:] == ["after the second"]
    world.send("cast", b"third")
    world.sender.after(lambda: happened.append("after the loss of the third"))
    world.route.cut()
    await world.settle()
    assert happened[3:] == ["after the loss of the third"]


def test_follow_up_waits_for_delivery_or_loss():
    _follows()


@in_a_world
async def _too_large(world):
    world.gate.clear()
    world.sender.posted_bytes = MAX_QUEUED_BYTES
    world.send("cast", b"the last one")
    world.send("ask", b"one too many", number=1)
    world.send("cast", b"dropped")
    world.send("send", b"dropped too")
    assert world.backlog.take_refusals() == {"shop": {"refused": 1, "dropped": 2}}
    assert world.answers[1][1][0] == "overloaded"
    world.sender.stop()


def test_queued_bytes_are_bounded():
    _too_large()


async def flood(world):
    """Send until the host would block; return the list that records each time it is resumed."""
    world.send("cast", b"")
    await world.settle()
    while not world.sender.congested:
        world.send("cast", bytes(2**20))
    went_on = []
    world.sender.on_room = lambda: went_on.append(world.sender.posted_bytes)
    return went_on


@in_a_world
async def _pressed(world):
    went_on = await flood(world)
    await world.settle()
    assert len(went_on) == 1
    assert 0 < went_on[0] < HIGH_WATER / 2
    assert world.sender.posted_bytes == 0


def test_fast_sender_gets_backpressure():
    _pressed()


@pytest.mark.parametrize("happens", ["move", "cut"])
def test_host_does_not_block_on_lookup(happens):
    @in_a_world
    async def body(world):
        went_on = await flood(world)
        world.gate.clear()
        world.move() if happens == "move" else world.route.cut()
        await world.settle()
        assert len(went_on) == 1
        world.gate.set()
        await world.settle()
        assert world.sender.posted_bytes == 0

    body()


@in_a_world
async def _outlet(world):
    waits = []
    outgoing = OutgoingMessages(
        MessageRouter(world.find, lambda: True, lambda _: world), "bank", lambda _: None, waits.append
    )
    outgoing.take(["cast", 0, "shop", "counter", b"", None])
    await world.settle()
    while not waits:
        outgoing.take(["cast", 0, "shop", "counter", bytes(2**20), None])
    await world.settle()
    assert waits == [True, False]
    outgoing.close()


def test_outlet_pauses_and_resumes_its_host():
    _outlet()


@in_a_world
async def _many_ways(world):
    outgoing = OutgoingMessages(
        MessageRouter(world.find, lambda: True, lambda _: world), "bank", lambda _: None, lambda _: None
    )
    for n in range(MAX_SENDERS + 10):
        outgoing.take(["cast", 0, f"shop-{n}", "counter", b"", None])
        await world.settle()
    assert len(outgoing._senders) <= MAX_SENDERS
    outgoing.close()
    await world.settle()
    assert not outgoing._senders


@pytest.mark.slow
def test_idle_senders_are_closed_when_there_are_many():
    _many_ways()


@in_a_world
async def _at_random(world, seed, cuts):
    chance = random.Random(seed)
    sent = []
    boxes = [world.box]
    for n in range(400):
        match chance.randrange(12):
            case 0:
                world.move()
                boxes.append(world.box)
            case 1:
                world.box.quiet = True
                world.loop.call_soon(setattr, world.box, "quiet", False)
            case 2 if cuts:
                world.route.cut()
            case 3 | 4:
                for _ in range(chance.randrange(4)):
                    await asyncio.sleep(0)
            case 5:
                world.box.answer_all()
            case _:
                verb = chance.choice(("ask", "cast", "send", "watch"))
                number = n + 1 if verb in ("ask", "watch") else 0
                sent.append(n)
                world.send(verb, b"", number, target=n)
    await world.settle()
    for box in boxes:
        box.answer_all()
    await world.settle()
    got = [body for box in boxes for body in box.order]
    assert got == sorted(set(got)), "in order, each at most once"
    if not cuts:
        assert got == sent, "nothing is lost"
    assert world.sender.idle, "and nothing is forgotten"
    assert all(answer[0] in ({0, 2} if cuts else {0}) for answer in world.answers.values())


@pytest.mark.slow
@pytest.mark.parametrize("cuts", [False, True], ids=["moves", "moves and lost connections"])
@pytest.mark.parametrize("seed", range(50))
def test_no_fault_reorders_or_duplicates_messages(seed, cuts):
    _at_random(seed=seed, cuts=cuts)


@in_a_loop
async def test_a_late_refusal_lets_no_message_overtake_a_refused_one():
    def receive(generation, seq):
        receiver.handle(("ask", 0, 1, generation, seq, "bank", "shop", 1, seq, b"", None))

    box = Box()
    receiver = MessageReceiver(lambda *_: box, lambda: True, lambda _: None)
    receive(generation=1, seq=1)
    box.moved = True
    receive(generation=2, seq=2)
    box.answer_all(REFUSED, stale_epoch("moving"))
    box.moved = False
    box.order.clear()

    receive(generation=2, seq=3)
    for seq in (1, 2, 3):
        receive(generation=3, seq=seq)
    assert box.order == [1, 2, 3]


@in_a_world
async def test_a_late_refusal_does_not_repeat_what_the_new_owner_has_received(world):
    world.send("ask", b"waits for the old host", 1)
    await world.settle()
    first = world.box
    for number, body in enumerate((b"order", b"pay"), 2):
        world.move()
        world.send("ask", body, number)
        await world.settle()
    first.answer_all(REFUSED, stale_epoch("moving"))
    await world.settle()
    assert world.box.got.count(("ask", b"pay")) == 1


# -- Calls with request ids

DIED = process_died("killed", "counter", bystander=False)
BYSTANDER = process_died("killed", "counter", bystander=True)


async def fail(world, *refusals):
    """Let the next attempts end with these refusals."""
    await world.settle()
    for refusal in refusals:
        world.box.answer_all(REFUSED, refusal)
        await world.settle()


@pytest.mark.parametrize("failure", [DIED, BYSTANDER, FENCED, overtaking()])
@in_a_loop
async def test_a_call_that_may_have_run_keeps_its_stamp_and_its_unknown_outcome(failure):
    world = World()
    world.send("once", b"charge", number=1)
    await fail(world, failure, overtaking(), overloaded("its queue is full"))
    may_have_run = failure != overtaking()
    _, series, stamps, retried = zip(*(frame[3] for frame in world.box.frames), strict=True)
    assert series[0] < series[1] < series[2]
    assert len(set(stamps)) == (1 if may_have_run else 3)
    assert [retry > 0 for retry in retried] == [False, may_have_run, may_have_run]
    _, (code, *_) = world.answers[1]
    assert code == ("no_connection" if may_have_run else "overloaded")
    assert world.sender.held == 0


@in_a_loop
async def test_a_call_carries_its_timeout_and_a_stamp_of_the_current_epoch():
    world = World()
    world.move()
    world.send("once", b"", number=1, timeout=3600)
    await world.settle()
    [(_, _, _, (_, _, stamp, _), _, timeout)] = world.box.frames
    assert stamp > world.stamps.issue(world.old.epoch)
    assert 0 < timeout < 3601


@in_a_loop
async def test_a_call_is_given_up_only_for_the_deaths_that_it_may_have_caused():
    world = World()
    world.send("once", b"", number=1)
    await fail(world, BYSTANDER, FENCED, *[DIED] * (MAX_DEATHS - 1))
    assert not world.answers
    await fail(world, DIED)
    assert world.answers == {1: [REFUSED, DIED]}


@pytest.mark.parametrize("then", ["refused", "cut", "died", "answered"])
@in_a_loop
async def test_a_cancelled_call_is_not_sent_again_and_tells_whether_it_may_have_run(then):
    world = World()
    call = world.send("once", b"", number=1)
    await world.settle()
    world.sender.stop_sending(call)
    responses = {
        "refused": [REFUSED, stale_epoch("moving")],
        "died": [REFUSED, DIED],
        "answered": [OK, b"done"],
    }
    if then == "cut":
        world.route.cut()
    else:
        world.box.answer_all(*responses[then])
    await world.settle()
    assert len(world.box.got) == 1
    if then in ("refused", "cut"):
        assert loads(world.answers[1][1]).may_have_run == (then == "cut")
    else:
        assert world.answers[1] == responses[then]


@pytest.mark.parametrize("ending", ["answered", "retried", "timed out", "its caller died"])
@in_a_loop
async def test_messages_for_a_new_address_wait_for_a_call_that_may_need_a_retry(ending):
    world = World()
    call = world.send("once", b"call", number=1)
    await world.settle()
    world.move()
    world.send("cast", b"cast")
    await world.settle()
    assert not world.box.got
    match ending:
        case "answered":
            world.old.answer_all()
        case "retried":
            world.old.answer_all(REFUSED, FENCED)
        case "timed out":
            world.sender.cancel(call)
        case "its caller died":
            world.sender.close()
    await world.settle()
    assert [body for _, body in world.box.got] == ([b"call", b"cast"] if ending == "retried" else [b"cast"])


# -- Order across connections and hosts


@in_a_loop
async def test_the_loss_of_a_former_node_spares_the_messages_to_the_current_one():
    world = World()
    world.send("cast", b"first")
    await world.settle()
    former = world.route
    world.route = PeerChannel(world)
    world.move()
    world.send("ask", b"call", number=1)
    await world.settle()
    world.move()
    world.send("cast", b"last")
    former.cut()
    world.old.answer_all()
    await world.settle()
    assert world.answers == {1: [OK, b"done"]}
    assert world.box.got == [("cast", b"last")]


@pytest.mark.parametrize("located", [False, True])
@pytest.mark.parametrize("order", ["accepted, refused", "refused, accepted"])
@in_a_loop
async def test_a_follow_up_waits_for_the_last_of_several_casts(located, order):
    world = World()
    world.route.post = lambda *_: None  # the test confirms them
    first = world.send("cast", b"first")
    last = world.send("cast", b"last")
    if located:
        await world.settle()
    followed = asyncio.Event()
    world.sender.after(followed.set)
    await world.settle()
    for response in order.split(", "):
        if response == "accepted":
            world.sender.accepted(first.seq)
        else:
            world.sender.refused(last.generation, last.seq)
    await world.settle()
    assert not followed.is_set()
    assert not world.sender.idle
    assert world.sender.undelivered == 1
    world.sender.accepted(last.seq)
    assert followed.is_set()


@in_a_loop
async def test_a_refused_cast_is_not_confirmed_and_ends_earlier_generations_too():
    box = Box()
    pushed = []
    receiver = MessageReceiver(lambda *_: box, lambda: True, pushed.append)
    for generation, box.moved in [(2, True), (1, False)]:
        receiver.handle(("cast", 0, 1, generation, 7, "bank", "shop", 1, "counter", b"", None))
        await asyncio.sleep(0)
    assert pushed == [("refused", 1, 2, 7)]
    assert not box.got


async def reconnect_with_a_cast_in_flight(world):
    """Return a cast that is unconfirmed on a closing connection, while a later one waits for the next."""
    world.send("cast", b"first")
    await world.settle()
    in_flight = world.send("cast", b"second")
    world.route.broken = True
    world.send("cast", b"third")
    await world.settle()
    return in_flight


@in_a_loop
async def test_no_cast_overtakes_one_that_may_still_be_refused():
    world = World()
    in_flight = await reconnect_with_a_cast_in_flight(world)
    world.sender.refused(in_flight.generation, in_flight.seq)
    await world.settle()
    assert [body for _, body in world.box.got] == [b"first", b"second", b"third"]


@in_a_loop
async def test_a_follow_up_waits_for_a_cast_that_is_refused_after_a_later_one_was_queued():
    world = World()
    world.send("once", b"call", number=1)
    await world.settle()
    world.gate.clear()
    world.box.answer_all(REFUSED, DIED)
    world.move()
    world.send("cast", b"earlier")
    arrived = []
    world.sender.after(lambda: arrived.extend(world.box.got))
    await asyncio.sleep(0)  # the failure of the call is known, the refusal of the cast not yet
    for _ in range(2):
        world.send("cast", b"later")
        await world.settle()
    world.gate.set()
    await world.settle()
    assert ("cast", b"earlier") in arrived


class Neighbours(World):
    """Sandboxes on one node, with a router between them. Lookups wait for the gate."""

    def __init__(self):
        super().__init__()
        self.may_answer = True
        self.deferred = []
        self.router = MessageRouter(
            self.find, lambda: self.may_answer, lambda _: LocalLocator(self._look_up), self._defer
        )

    async def _look_up(self, *_):
        await self.gate.wait()
        return "alpha", "here", self.box.epoch

    def _defer(self, action):
        self.deferred.append(action)
        return True

    def host(self, sandbox):
        return self.router.outgoing(sandbox, self._answer, lambda _: None)


def frame(verb, number=0, to="shop"):
    return [verb, number, to, "counter", b"", None]


@in_a_loop
async def test_a_reply_waits_for_the_lease_and_for_earlier_casts_to_its_caller():
    world = Neighbours()
    world.host("bank").take(frame("ask", 1))
    await world.settle()
    world.gate.clear()
    world.box.outgoing = world.host("shop")
    world.box.outgoing.take(frame("cast", to="bank"))
    world.may_answer = False
    world.box.answer_all()
    world.may_answer = True
    world.deferred.pop()()
    await world.settle()
    assert not world.answers
    world.gate.set()
    await world.settle()
    assert world.answers == {1: [OK, b"done"]}


@pytest.mark.parametrize("verb", ["drop", "stop_sending"])
@in_a_loop
async def test_a_host_can_withdraw_a_call_that_is_still_queued(verb):
    world = Neighbours()
    bank = world.host("bank")
    for sent in (frame("once", 1), frame("cast"), frame(verb, 1)):
        bank.take(sent)
    await world.settle()
    assert world.box.got == [("cast", b"")]
    assert [loads(body).may_have_run for _, body in world.answers.values()] == (
        [] if verb == "drop" else [False]
    )


@in_a_loop
async def test_a_host_with_many_senders_gets_every_reply(monkeypatch):
    monkeypatch.setattr(message_router, "MAX_SENDERS", 1)
    world = Neighbours()
    bank = world.host("bank")
    bank.take(frame("ask", 1))
    bank.take(frame("cast", to="hall"))
    await world.settle()
    world.box.answer_all()
    await world.settle()
    assert world.answers == {1: [OK, b"done"]}


@pytest.mark.parametrize(("located", "dropped"), [(True, {}), (False, {"shop": 4})])
@in_a_loop
async def test_a_closing_node_counts_the_undelivered_casts_and_sends_of_all_hosts(located, dropped):
    world = Neighbours()
    if not located:
        world.gate.clear()
    for host in (world.host("bank"), world.host("hall")):
        for sent in (frame("cast"), frame("ask", 1), frame("send")):
            host.take(sent)
    await world.settle()
    assert await world.router.close() == dropped
