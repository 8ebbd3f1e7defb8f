"""What a crash, a migration or a restore leaves of a sandbox, under each checkpoint policy."""

import asyncio
import sys
from functools import partial

import pytest

import superlearner as sl
from superlearner import setting
from superlearner.errors import CheckpointFailed, MoveFailed, ReplyEvicted
from superlearner.otp import GenServer, NoReply, Reply, child, reply, supervisor
from superlearner.testing import VirtualCluster

BY_HAND = sl.Checkpoint(every=None)
DURABLE = sl.Checkpoint(every=None, durability="reply")


class Tally(GenServer):
    def init(self):
        return 0

    def handle_call(self, request, sender, count):
        match request:
            case "add":
                return Reply(count + 1, count + 1)
            case "spoil":
                return Reply(None, (n for n in ()))
            case "large reply":
                return Reply(bytes(2000), count + 1)

    async def handle_cast(self, seconds, count):
        await asyncio.sleep(seconds)
        return count + 1

    handle_info = handle_cast


class Tenfold(Tally):
    version = 2

    def code_change(self, _old_version, count):
        return 10 * count


def application(server=Tally):
    return supervisor([child(server, id="tally", name="tally")], name="top")


def start(cluster, policy, count=0):
    shop = cluster.create_sandbox("shop", application(), checkpoint=policy, node="alpha")
    cluster.sleep(1)
    for _ in range(count):
        shop.call("tally", "add")
    return shop


def after_a_crash(cluster, shop):
    cluster.chaos.kill_sandbox("shop")
    return shop.get_state("tally")


def after_node_loss(cluster, shop):
    cluster.chaos.kill_node(shop.info().node)
    cluster.sleep(2)
    return shop.get_state("tally")


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(("calls", "saved"), [(2, 0), (3, 3), (5, 3), (6, 6)])
def test_a_checkpoint_follows_every_third_call(cluster, calls, saved):
    shop = start(cluster, sl.Checkpoint(every=None, messages=3), calls)
    assert after_a_crash(cluster, shop) == saved


def test_casts_count_as_messages(cluster):
    shop = start(cluster, sl.Checkpoint(every=None, messages=1))
    shop.cast("tally", 0)
    cluster.sleep(0.1)
    assert after_node_loss(cluster, shop) == 1


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("every", [0.2, 3])
def test_each_change_is_saved_within_the_interval_and_an_idle_state_never(cluster, every):
    shop = start(cluster, sl.Checkpoint(every=every))

    for idle in (0, 0, 3 * every, 0):
        before = shop.checkpoints().found[:1]
        cluster.sleep(idle)
        assert shop.checkpoints().found[:1] == before
        shop.call("tally", "add")
        cluster.sleep(1.1 * every)
        assert shop.checkpoints().found[:1] != before
    assert after_node_loss(cluster, shop) == 4


@pytest.mark.parametrize("verb", ["cast", "send"])
def test_a_migration_waits_for_queued_messages_and_for_the_handler_of_the_last(cluster, verb):
    shop = start(cluster, BY_HAND, 1)
    for _ in range(3):
        getattr(shop, verb)("tally", 0.05)
    shop.migrate("beta")
    assert shop.get_state("tally") == 4
    assert not dropped(cluster)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("policy", [BY_HAND, DURABLE])
def test_a_state_survives_the_loss_of_each_node_in_turn_without_a_call(cluster, policy):
    shop = start(cluster, policy, 2)
    shop.checkpoint()
    for node in ("alpha", "beta", "gamma", "alpha"):
        cluster.chaos.kill_node(node)
        cluster.sleep(3)
    assert shop.get_state("tally") == 2


def test_a_durable_state_survives_its_only_node_again_and_again():
    with VirtualCluster(nodes=1) as cluster:
        shop = start(cluster, DURABLE)
        for count in (2, 4):
            shop.call("tally", "add")
            shop.call("tally", "add")
            cluster.sleep(2)
            assert after_node_loss(cluster, shop) == count
        cluster.destroy_sandbox("shop")
        assert start(cluster, DURABLE).get_state("tally") == 0


@pytest.mark.slow
@pytest.mark.parametrize("behind", ["beta", "gamma"])
def test_a_peer_that_has_missed_checkpoints_restores_the_newest(cluster, behind):
    shop = start(cluster, DURABLE, 1)
    cluster.chaos.drop("alpha", behind, 1.0)
    shop.call("tally", "add")
    shop.call("tally", "add")
    assert after_node_loss(cluster, shop) == 3


def test_a_durable_sandbox_stores_each_command_before_it_responds(cluster):
    shop = start(cluster, DURABLE, 1)

    def children_after_node_loss():
        after_node_loss(cluster, shop)
        return {one.id for one in shop.which_children("top")}

    shop.replace_state("tally", 7)
    assert after_node_loss(cluster, shop) == 7
    shop.start_child("top", child(Tally, id="extra"))
    assert children_after_node_loss() == {"tally", "extra"}
    shop.terminate_child("top", "extra")
    shop.delete_child("top", "extra")
    assert children_after_node_loss() == {"tally"}


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("policy", "restored"),
    [
        (sl.Checkpoint(every=600), 20),
        (sl.Checkpoint(every=None, messages=99), 20),
        (DURABLE, 20),
        (BY_HAND, 10),
    ],
)
def test_a_reload_takes_a_checkpoint_unless_they_are_manual(cluster, policy, restored):
    shop = start(cluster, policy, 1)
    shop.checkpoint()
    shop.call("tally", "add")
    shop.reload(application(Tenfold))
    cluster.sleep(0.1)
    assert after_node_loss(cluster, shop) == restored


def test_a_restored_state_outlasts_checkpoints_that_cannot_save_its_successor(cluster):
    shop = start(cluster, sl.Checkpoint(every=0.2, keep=1), 2)
    shop.checkpoint()
    assert after_a_crash(cluster, shop) == 2
    for _ in range(3):
        shop.call("tally", "spoil")
        cluster.sleep(0.5)
    assert after_node_loss(cluster, shop) == 2
    assert "restarted from an older state" in cluster.events(kind="state_lost")[-1].reason


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("durability", ["interval", "reply"])
def test_any_kept_checkpoint_can_be_restored_for_good(cluster, durability):
    shop = start(cluster, sl.Checkpoint(every=None, keep=5, durability=durability), 1)
    evicted, oldest, *_ = (shop.checkpoint() for _ in range(5))
    shop.call("tally", "add", request_id="undone")
    if durability == "interval":
        shop.checkpoint()
    with pytest.raises(CheckpointFailed):
        shop.restore(evicted["epoch"], evicted["seq"])
    shop.restore(oldest["epoch"], oldest["seq"])
    assert after_node_loss(cluster, shop) == 1
    assert shop.call("tally", "add", request_id="undone") == shop.get_state("tally") == 2


def test_no_pid_is_used_again_after_a_restore(cluster):
    shop = start(cluster, BY_HAND)
    shop.checkpoint()
    pids = [shop.process("tally").pid]
    for fault in (after_a_crash, after_a_crash, after_node_loss):
        fault(cluster, shop)
        pids.append(shop.process("tally").pid)
    assert len(set(pids)) == 4


def test_a_new_sandbox_does_not_inherit_the_replica_of_a_destroyed_one(cluster):
    start(cluster, DURABLE, 3)
    cluster.chaos.partition([["gamma"]])
    cluster.sleep(2 * setting.get("lease"))
    cluster.destroy_sandbox("shop")
    cluster.chaos.heal()
    cluster.sleep(5)
    shop = cluster.create_sandbox("shop", application(), checkpoint=DURABLE, node="gamma")
    assert shop.call("tally", "add") == 1


def test_request_ids_are_kept_as_the_settings_say():
    limits = {"request-ids.limit": 2, "request-ids.age": 10, "request-ids.reply-bytes": 1500}
    with setting.overridden(limits | {"request-ids.digest-age": "20s"}), VirtualCluster() as cluster:
        shop = start(cluster, DURABLE)
        assert [shop.call("tally", "add", request_id=id) for id in "abcb"] == [1, 2, 3, 2]
        with pytest.raises(ReplyEvicted):
            shop.call("tally", "add", request_id="a")
        cluster.sleep(8)
        shop.migrate("beta")
        assert shop.call("tally", "add", request_id="c") == 3
        cluster.sleep(3)
        with pytest.raises(ReplyEvicted):
            shop.call("tally", "add", request_id="c")
        cluster.sleep(20)
        assert shop.call("tally", "add", request_id="c") == 4
        shop.call("tally", "large reply", request_id="large")
        with pytest.raises(ReplyEvicted):
            shop.call("tally", "large reply", request_id="large")


def dropped(cluster):
    cluster.sleep(2)
    return [event.detail["dropped"] for event in cluster.events(kind="messages_dropped")]


@pytest.mark.slow
@pytest.mark.parametrize("policy", [BY_HAND, DURABLE])
@pytest.mark.parametrize("verb", ["cast", "send"])
def test_a_migration_reports_the_messages_that_it_gives_up_on(cluster, verb, policy, caplog):
    caplog.set_level("INFO", "superlearner")
    shop = start(cluster, policy)
    for seconds in (1, 3600, 0, 0):
        getattr(shop, verb)("tally", seconds)
    assert shop.migrate("beta").target == "beta"
    assert shop.get_state("tally") == 1
    assert dropped(cluster) == [3]
    assert "were dropped" in caplog.text


class Immovable(Tally):
    def restore(self, _saved, _state):
        raise ValueError


@pytest.mark.slow
def test_a_checkpoint_or_a_failed_migration_drops_no_message(cluster):
    shop = cluster.create_sandbox("shop", application(Immovable), node="alpha")
    shop.cast("tally", 8)
    shop.checkpoint()
    with pytest.raises(MoveFailed):
        shop.migrate("beta")
    assert shop.get_state("tally") == 1
    cluster.destroy_sandbox("shop")
    assert not dropped(cluster)


class Stepwise(Tally):
    def handle_cast(self, seconds, count):
        return NoReply(count, continue_=seconds)

    handle_continue = Tally.handle_cast


@pytest.mark.slow
def test_a_message_with_an_unfinished_continuation_counts_as_dropped(cluster):
    shop = cluster.create_sandbox("shop", application(Stepwise), node="alpha")
    shop.cast("tally", 3600)
    shop.migrate("beta")
    assert dropped(cluster) == [1]


class Stock:
    def __init__(self):
        self.n = 0
        self.table = sl.DurableDict()

    def fill(self):
        self.table.update({number: str(number) * 100 for number in range(2000)})

    def spoil(self):
        self.table = (n for n in ())

    def size(self):
        return len(self.table)

    async def count_in_background(self):
        asyncio.get_running_loop().call_later(5, self.count)

    def count(self):
        self.n += 1


def test_the_last_saved_state_keeps_its_segments_while_it_cannot_be_replaced(cluster):
    stock = cluster.actor(Stock, name="stock", checkpoint=sl.Checkpoint(every=0.2, keep=1))
    for method in (stock.fill, stock.spoil, stock.spoil, stock.spoil):
        method().result()
        cluster.sleep(1)
    cluster.chaos.kill_sandbox("stock")
    assert stock.size().result() == 2000


def test_a_change_by_background_work_is_saved_without_a_call(cluster):
    stock = cluster.actor(Stock, name="stock")
    stock.count_in_background().result()
    cluster.sleep(10)
    cluster.chaos.kill_sandbox("stock")
    assert stock.n == 1


class Expiring:
    def __init__(self):
        self.plain = {"key": 1}
        self.table = sl.DurableDict(self.plain)

    async def expire(self, how):
        loop = asyncio.get_running_loop()
        callbacks = {
            "setattr": (setattr, self, "plain", {}),
            "clear": (partial(self.plain.clear),),
            "__delitem__": (self.plain.__delitem__, "key"),
            "pop": (self.table.pop, "key"),
            "timeout": (loop.create_future().cancel,),
        }
        loop.call_later(5, *callbacks[how])

    def size(self):
        return len(self.plain) + len(self.table)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("how", ["setattr", "clear", "__delitem__", "pop"])
def test_a_change_by_a_timer_without_application_code_is_saved(cluster, how):
    cache = cluster.actor(Expiring, name="cache")
    cache.expire(how).result()
    cluster.sleep(10)
    cluster.chaos.kill_sandbox("cache")
    assert cache.size().result() == 1
    cluster.sleep(1)
    assert not cluster.events(kind="state_lost")


def test_the_loss_of_such_a_timer_is_reported_unless_it_is_a_timeout(cluster):
    cache = cluster.actor(Expiring, name="cache")
    cache.expire("setattr").result()
    cache.expire("timeout").result()
    cluster.migrate_sandbox("cache")
    cluster.sleep(2)
    (loss,) = cluster.events(kind="state_lost")
    assert loss.reason == "the actor was restored without its timer setattr"


class Deferring:
    count = 0

    def add(self):
        self.count += 1

    async def by_timer(self):
        asyncio.get_running_loop().call_later(0.01, self.add)

    async def by_task(self):
        async def add_soon():
            await asyncio.sleep(0.01)
            self.add()

        asyncio.create_task(add_soon())  # noqa: RUF006 - a task cannot be in the state


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("durable", [False, True])
@pytest.mark.parametrize("method", ["by_timer", "by_task"])
def test_a_change_by_brief_background_work_is_saved(cluster, method, durable):
    counter = cluster.actor(Deferring, name="counter", durable=durable)
    counter.add().result()
    cluster.sleep(2.3)
    getattr(counter, method)().result()
    cluster.sleep(4)
    cluster.chaos.kill_sandbox("counter")
    assert counter.count == 2
    cluster.sleep(1)
    assert not cluster.events(kind="state_lost")


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("policy", [BY_HAND, DURABLE])
@pytest.mark.parametrize(("second", "handled", "reported"), [(0.05, 4, []), (3600, 1, [3])])
def test_a_restart_handles_queued_casts_or_reports_them(cluster, policy, second, handled, reported):
    shop = start(cluster, policy)
    for seconds in (0.05, second, 0, 0):
        shop.cast("tally", seconds)
    cluster.sleep(0.01)
    shop.restart()
    assert shop.get_state("tally") == handled
    assert dropped(cluster) == reported


class Slow:
    count = 0

    async def add(self, seconds):
        await asyncio.sleep(seconds)
        self.count += 1

    def __actor_stop__(self):
        """With this hook, queued calls still run while the actor stops."""


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("durable", [False, True])
@pytest.mark.parametrize(("calls", "seconds"), [(30, 0.2), (1, 3)])
def test_a_restart_keeps_the_effect_of_every_call_that_returns(cluster, durable, calls, seconds):
    counter = cluster.actor(Slow, name="counter", durable=durable)
    futures = [counter.add(seconds) for _ in range(calls)]
    cluster.sleep(0.1)
    cluster.sandbox("counter").restart()
    returned = sum(future.exception() is None for future in futures)
    assert 0 < returned <= counter.count <= min(returned + 1, calls)
    cluster.sleep(1)
    assert not cluster.events(kind="state_lost")


def test_a_state_that_a_durable_sandbox_has_shown_is_stored(cluster):
    shop = start(cluster, DURABLE)
    shop.cast("tally", 0)
    assert shop.get_state("tally") == 1
    assert after_node_loss(cluster, shop) == 1


def test_a_state_that_was_never_saved_does_not_cost_its_sibling_the_last_saved_one(cluster):
    servers = supervisor([child(Tally, id=name, name=name) for name in ("first", "tally")])
    shop = cluster.create_sandbox("shop", servers, checkpoint=BY_HAND)
    shop.call("first", "spoil")
    for request in ("add", "spoil"):
        shop.call("tally", request)
        shop.checkpoint()
    assert after_a_crash(cluster, shop) == 1


class Exiting(Tally):
    """Its state exits the interpreter when it is pickled."""

    def handle_cast(self, message, count):
        return type("State", (), {"__reduce__": lambda _: sys.exit(3)})()


def test_an_exit_during_pickling_fails_only_the_checkpoint(cluster):
    shop = cluster.create_sandbox("shop", application(Exiting), checkpoint=BY_HAND)
    shop.cast("tally", "spoil")
    cluster.sleep(0.1)
    with pytest.raises(CheckpointFailed, match="SystemExit"):
        shop.checkpoint()


class WaitingRoom(GenServer):
    def init(self):
        return []

    def handle_call(self, request, sender, waiting):
        if request == "wait":
            return NoReply([*waiting, sender])
        for caller in waiting:
            reply(caller, "your turn")
        return Reply(len(waiting), [])


def test_a_deferred_call_with_a_request_id_is_answered_after_a_restore(cluster):
    shop = cluster.create_sandbox("shop", application(WaitingRoom), checkpoint=DURABLE)
    for _ in range(2):
        with pytest.raises(sl.CallTimeout):
            shop.call("tally", "wait", 1, request_id="ann")
        shop.restart()
    assert shop.call("tally", "open") == 1
    assert shop.call("tally", "wait", request_id="ann") == "your turn"
