"""``with cluster.record():`` in a program of one's own."""

import inspect
import subprocess
import sys
import time

import pytest

import superlearner as sl
from superlearner.core.redaction import for_reader
from superlearner.core.snapshot.rows import MEASURED
from superlearner.core.snapshot.saved_values import WATCH_SECONDS
from superlearner.examples.hall import Hall
from superlearner.otp import call, cast
from superlearner.testing import VirtualCluster
from superlearner.views import Recording
from superlearner.views.replay.calls import join
from superlearner.views.replay.steps import CLIENT
from tests.support.browser_kit import MISSING, without


class Bank:
    def __init__(self):
        self.total = 0

    def deposit(self, amount, note=None):
        if amount < 0:
            raise ValueError("negative")
        self.total += amount
        return self.total

    def balance(self):
        return self.total

    @sl.read_only
    def is_empty(self):
        return not self.total

    async def pay(self, other, amount):
        return await other.deposit(amount)


class Notes(sl.GenServer):
    def init(self):
        return []

    def handle_cast(self, note, notes):
        return [*notes, note]

    def handle_call(self, request, sender, notes):
        return sl.Reply(notes, notes)


@pytest.fixture(scope="module")
def real():
    with sl.Cluster() as cluster:
        yield cluster


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


@pytest.fixture(params=["cluster", pytest.param("real", marks=pytest.mark.slow)])
def either(request):
    return request.getfixturevalue(request.param)


def new_bank(cluster, name="bank", **options):
    return cluster.actor(Bank, name=name, if_exists="replace", **options)


def delivered(run):
    return [report.text for report in run.messages if report.phase == "delivered"]


@pytest.mark.full
def test_the_same_cell_can_be_recorded_again_and_again(either):
    for _ in range(2):
        with either.record() as run:
            bank = new_bank(either, durable=True)
            bank.deposit(5).result()
            either.chaos.kill_sandbox("bank")
            assert bank.balance().result() == 5
        assert isinstance(run, Recording)
        assert delivered(run) == ["deposit(5)", "balance()"]
        assert "The client calls bank with deposit(5)" in str(run)
        for noise in ("Describe", "\\x80", "request id", "destroyed", "another client"):
            assert noise not in str(run)


def test_the_replay_says_why_a_deposit_is_lost(cluster):
    with cluster.record() as run:
        bank = new_bank(cluster, durable=False)
        bank.deposit(5).result()
        cluster.chaos.kill_sandbox("bank")
        assert bank.balance().result() == 0
    assert "from scratch: there was no checkpoint" in str(run)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("amounts", "ending"),
    [
        ([], "."),
        ([2], " taken before it last answered deposit(2): if this call changed its state, that is lost."),
        ([2, 3], " taken before it answered 2 more calls: if they changed its state, that is lost."),
    ],
)
def test_a_restart_names_the_calls_that_its_checkpoint_lacks(either, amounts, ending):
    with either.record() as run:
        bank = new_bank(either, checkpoint=sl.Checkpoint(every=None))
        bank.deposit(1).result()
        either.sandbox("bank").checkpoint()
        for amount in amounts:
            bank.deposit(amount).result()
        either.chaos.kill_sandbox("bank")
        assert bank.balance().result() == 1
    assert f"from a checkpoint{ending}" in str(run)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("options", [{"durable": True}, {"checkpoint": sl.Checkpoint(every=None)}])
def test_a_restart_loses_no_read(either, options):
    with either.record() as run:
        bank = new_bank(either, **options)
        bank.deposit(1).result()
        either.sandbox("bank").checkpoint()
        assert bank.total == 1
        assert not bank.is_empty().result()
        either.chaos.kill_sandbox("bank")
        assert bank.balance().result() == 1
    assert "from a checkpoint." in str(run)


def test_a_restart_names_a_lost_cast(cluster):
    with cluster.record() as run:
        box = cluster.create_sandbox(
            "box", sl.child(Notes, name="Notes", recover=True), checkpoint=sl.Checkpoint(every=None)
        )
        box.checkpoint()
        box.cast("Notes", "milk")
        cluster.sleep(0.1)
        cluster.chaos.kill_sandbox("box")
        assert box.call("Notes", "read") == []
    assert "taken before it last received 'milk'" in str(run)


@pytest.mark.slow
def test_each_delivery_of_a_burst_is_matched_to_its_message(either):
    with either.record() as run:
        bank = new_bank(either)
        box = either.create_sandbox("box", Notes, if_exists="replace")
        futures = [bank.deposit(1, [*range(10), number]) for number in range(80)]
        futures[-1].result()
        with either.chaos.pause_sandbox("box"):
            for number in range(80):
                box.cast("Notes", number)
        box.call("Notes", "read")
    *calls, _ = join(run.messages, {})
    assert [call.attempts[0].reply.report.text for call in calls[:80]] == [str(n + 1) for n in range(80)]
    assert [call.attempts[0].delivery.report.text for call in calls[80:]] == [str(n) for n in range(80)]


class Relay(sl.GenServer):
    def init(self):
        return 0

    async def handle_call(self, request, sender, state):
        cast("box/Notes", "same")
        await call("box/Notes", "same")
        await call("box/Notes", "same", request_id="relayed")
        await call("Notes", "same")
        return sl.Reply(None, state)


def test_every_kind_of_message_is_paired_with_its_delivery_although_all_read_alike(either):
    box = either.create_sandbox("box", Notes, if_exists="replace")
    relay = either.create_sandbox(
        "relay",
        sl.supervisor([sl.child(Relay, name="Relay"), sl.child(Notes, name="Notes")]),
        if_exists="replace",
    )
    with either.record() as run:
        box.cast("Notes", "same")
        box.call("Notes", "same")
        box.call("Notes", "same", request_id="twice")
        box.call("Notes", "same", request_id="twice")
        relay.call("Relay", "same")
    pairs = [
        (one.source, one.request.verb, one.target, attempt.delivery.report.phase)
        for one in join(run.messages, {})
        for attempt in one.attempts
    ]
    assert sorted(pairs) == sorted(
        [
            (CLIENT, "cast", "box/Notes", "delivered"),
            *[(CLIENT, "call", "box/Notes", "delivered")] * 2,
            (CLIENT, "call", "box/Notes", "duplicate"),
            (CLIENT, "call", "relay/Relay", "delivered"),
            ("relay/Relay", "cast", "box/Notes", "delivered"),
            *[("relay/Relay", "call", "box/Notes", "delivered")] * 2,
            ("relay/Relay", "call", "relay/Notes", "delivered"),
        ]
    )


def test_a_lost_cast_is_not_credited_with_the_delivery_of_a_later_one_like_it(cluster):
    box = cluster.create_sandbox("box", Notes)
    with cluster.record() as run:
        with cluster.chaos.pause_sandbox("box"):
            box.cast("Notes", "milk")
            cluster.sleep(0.1)
            cluster.chaos.kill_sandbox("box")
        box.call("Notes", "read")
        box.cast("Notes", "milk")
        assert box.call("Notes", "read") == ["milk"]
    casts = [one for one in join(run.messages, {}) if one.request.verb == "cast"]
    assert [one.attempts[0].delivery is not None for one in casts] == [False, True]


def test_recording_changes_neither_a_large_call_nor_its_retry(either):
    new_bank(either)
    bank = either.sandbox("bank")
    arguments = [5, bytes(2**20)]
    assert bank.call_method("deposit", arguments) == 5
    assert bank.call_method("deposit", [1], request_id="once") == 6
    with either.record():
        assert bank.call_method("deposit", [1], request_id="once") == 6
        assert bank.call_method("deposit", arguments) == 11


def test_a_pid_in_a_message_has_the_name_of_its_process(cluster):
    box = cluster.create_sandbox("box", Notes)
    with cluster.record() as run:
        box.cast("Notes", box.process("Notes").pid)
    assert "casts <Notes> to" in str(run)
    with cluster.record() as run:
        old = box.process("Notes").pid
        box.kill("Notes")
        cluster.sleep(1)
        box.cast("Notes", [old, box.process("Notes").pid])
    assert "casts [<Notes.2>, <Notes.3>] to" in str(run)


@pytest.mark.slow
def test_a_traced_checkpoint_has_the_time_at_which_it_began(real):
    class Stamped:
        def __getstate__(self):
            return {"pickled_at": time.time()}

    with real.record() as run:
        actor = real.actor(Stamped, name="stamped", checkpoint=sl.Checkpoint(every=None))
        real.sandbox("stamped").checkpoint()
        real.chaos.kill_sandbox("stamped")
        pickled_at = actor.pickled_at
    [restart] = [event for event in run.events if event.kind == "sandbox_restarted"]
    assert restart.detail["restored_at"] <= pickled_at


@pytest.mark.slow
def test_folding_keeps_a_call_with_its_reply(cluster):
    with cluster.record() as run:
        payer = new_bank(cluster, "payer")
        payee = new_bank(cluster, "payee", durable=True)
        for _ in range(10):
            cluster.sleep(2)
            payer.pay(payee, 0).result()
        cluster.chaos.kill_sandbox("payee")
        payee.balance().result()
    assert "Earlier steps repeat" in str(run)
    assert "The client calls payer with pay(<Actor payee>, 0)" in str(run)
    assert "lost" not in str(run)


def test_a_reload_is_one_step(cluster):
    class Savings(Bank):
        rate = 2

    new_bank(cluster)
    with cluster.record() as run:
        cluster.actor(Savings, name="bank", if_exists="reload")
    [_, step] = str(run).splitlines()
    assert step.endswith("The code of bank was reloaded.")


@pytest.mark.slow
def test_a_harmless_delay_of_a_checkpoint_is_no_step(cluster):
    with cluster.record() as run:
        payer = new_bank(cluster, "payer", durable=False)
        payee = new_bank(cluster, "payee", durable=False)
        payer.deposit(1).result()
        cluster.chaos.pause_sandbox("payee", seconds=4)
        payer.pay(payee, 1).result()
        cluster.sleep(2)
    assert {"checkpoint_delayed", "state_safe"} <= {event.kind for event in run.events}
    assert "delayed" not in str(run)
    assert "saved again" not in str(run)


def test_existing_actors_are_traced_from_the_first_call_and_others_are_omitted(either):
    payer, payee, _ = (new_bank(either, name) for name in ("payer", "payee", "bystander"))
    with either.record() as run:
        payer.pay(payee, 7)  # the end of the block waits for it
    assert "pay(<Actor payee>, 7)" in str(run)
    assert "payer calls payee with deposit(7)" in str(run)
    assert "payer replies 7 to the client" in str(run)
    replay = run.replay()
    assert set(replay.view["start"]["sandboxes"]) == {"payer", "payee"}
    replay.close()


def test_a_first_cast_is_traced_and_arrives_before_the_block_ends(either):
    hall = either.create_sandbox("hall", Hall)
    with either.record() as run:
        hall.cast("Hall", "hello")
    assert delivered(run) == ["'hello'"]


def test_calls_stay_in_order_across_the_start_and_the_end(either):
    bank = new_bank(either)
    futures = [bank.deposit(1) for _ in range(20)]
    with either.record():
        futures += [bank.deposit(1) for _ in range(20)]
    futures += [bank.deposit(1) for _ in range(20)]
    assert [future.result() for future in futures] == list(range(1, 61))


def test_every_way_of_using_an_actor_is_readable(either):
    bank = new_bank(either)
    with either.record() as run:
        either.sandbox("bank").call_method("deposit", [2], {"note": "rent"})
        assert bank.total == 2
        assert bank.deposit(1, bytes(300_000)).result() == 3
    sent = [report.text for report in run.messages if report.phase == "sent"]
    assert sent == delivered(run) == ["deposit(2, note='rent')", ".total", "deposit(…)"]


def test_no_exception_is_swallowed(cluster):
    with pytest.raises(ValueError, match="negative"), cluster.record() as run:
        new_bank(cluster).deposit(-1).result()
    assert "deposit(-1) and gets the exception ValueError('negative')" in str(run)
    with pytest.raises(sl.NoSandbox), cluster.record():
        cluster.call("nobody/Hall", "buy")


def test_an_interrupt_does_not_wait_and_faults_stay(cluster):
    bank = new_bank(cluster)
    cluster.chaos.pause_sandbox("bank")
    recording = cluster.record().__enter__()
    future = bank.balance()
    began = cluster.time()
    recording.__exit__(KeyboardInterrupt, KeyboardInterrupt(), None)
    assert cluster.time() == began
    assert not future.done()
    cluster.chaos.heal()
    assert future.result() == 0


def test_a_block_may_close_its_cluster(cluster):
    with cluster.record() as run:
        new_bank(cluster).deposit(5).result()
        cluster.close()
    assert "deposit(5)" in str(run)


@pytest.mark.slow
def test_tracing_follows_a_sandbox_then_expires_and_is_never_stored(cluster):
    with cluster.record() as run:
        bank = new_bank(cluster, durable=True)
        sandbox = cluster.sandbox("bank")
        cluster.sleep(2 * WATCH_SECONDS)
        bank.deposit(1).result()
        sandbox.migrate()
        bank.deposit(2).result()
        cluster.sleep(0.1)
        cluster.chaos.kill_node(sandbox.info().node)
        bank.deposit(3).result()
    assert delivered(run) == ["deposit(1)", "deposit(2)", "deposit(3)"]
    assert "traced" not in repr(sandbox.info())
    assert "deposit(" not in repr([event.as_dict() for event in cluster.events()])

    cluster.sleep(WATCH_SECONDS + 1)
    reports = []
    cluster.subscribe(lambda event: reports.extend(event.detail.get("messages", ())), MEASURED)
    for change in (sandbox.info, sandbox.restart, sandbox.migrate):
        change()
        bank.balance().result()
    cluster.sleep(1)
    assert reports == []


@pytest.mark.slow
def test_the_label_and_a_running_trace_outlast_a_recording(cluster):
    labelled = cluster.create_sandbox("labelled", Hall, labels={"superlearner-traced": "yes"})
    plain = cluster.create_sandbox("plain", Hall)
    trace = plain.start_trace(duration=60)
    for recorder in (cluster.record(), Recording(cluster)):
        cluster.sleep(WATCH_SECONDS + 1)
        with recorder as run:
            labelled.call("Hall", "buy")
            plain.call("Hall", "buy")
            cluster.sleep(0.1)
    assert [report.target for report in run.messages if report.phase == "delivered"] == ["labelled/Hall"]
    assert len(plain.stop_trace(trace).events) == 8


def test_recordings_may_be_nested(cluster):
    bank = new_bank(cluster)
    with cluster.record() as outer:
        with cluster.record() as inner:
            bank.deposit(1).result()
        bank.deposit(2).result()
    assert delivered(inner) == ["deposit(1)"]
    assert "The client calls bank with deposit(2)" in str(outer)


def test_a_reader_gets_no_traced_argument(cluster):
    pushed = []
    cluster.subscribe(pushed.append, MEASURED)
    with cluster.record():
        new_bank(cluster).deposit(5, note="hunter2").result()
    assert "hunter2" in repr([event.detail for event in pushed])
    assert "hunter2" not in repr([event.detail for event in for_reader(pushed)])


@pytest.mark.slow
def test_recording_needs_neither_dask_nor_threads():
    program = f"""{without(*MISSING)}
import superlearner as sl
from superlearner.testing import VirtualCluster
{inspect.getsource(Bank)}
with VirtualCluster() as cluster, cluster.record() as run:
    cluster.actor(Bank, name="bank").deposit(5).result()
print(run)
"""
    assert "deposit(5) and gets 5" in subprocess.check_output([sys.executable, "-c", program], text=True)
