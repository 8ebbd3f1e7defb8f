"""What the dashboard's details panel asks of a cluster: inspections, typed calls, and examples to create."""

import asyncio
import functools
import time

import pytest

import superlearner as sl
from superlearner.cluster.client.sandboxes.literal_calls import parse_arguments, send
from superlearner.core.inspection import last_exception, why_here
from superlearner.errors import CheckpointFailed, MethodRaised, RequestIdTaken
from superlearner.examples.catalog import EXAMPLES, create
from superlearner.otp import GenServer, Reply, child, monitor, self_, send_after, supervisor
from superlearner.testing import VirtualCluster
from superlearner.views.controls.access import Access
from superlearner.views.controls.details import SandboxDetails


class Cart:
    def __init__(self):
        self.items = {"pear": 0}

    def add(self, item, n=1):
        """Add an item."""
        self.items[item] += n
        return self.items[item]

    def spoil(self):
        self.rows = (n for n in ())

    def remind(self):
        sl.call_later(60, self.add, "pear")

    def block(self):
        time.sleep(600)

    async def block_loop(self):
        time.sleep(600)  # noqa: ASYNC251

    async def wait(self):
        await asyncio.sleep(600)

    @functools.cached_property
    def total(self):
        return sum(self.items.values())


class Clerk(GenServer):
    def init(self):
        return {"sold": 3}

    def handle_call(self, request, sender, state):
        if request == "watch":
            monitor("bob")
            send_after(self_(), "close", 60)
            send_after("ann", ("pay", "secret"), 30)
        elif request == "crash":
            raise ValueError("no change")
        return Reply(request, state)

    def handle_cast(self, message, state):
        time.sleep(600)


OFFICE = supervisor([child(Clerk, id=name, name=name) for name in ("ann", "bob")])


@pytest.fixture
def virtual():
    with VirtualCluster() as simulated:
        yield simulated


@pytest.fixture(params=["cluster", "virtual"])
def either(request):
    return request.getfixturevalue(request.param)


def state_of(inspection):
    return {row.key: row.text for row in inspection.state}


def inspect_until(sandbox, ready, target=None):
    for _ in range(500):
        if ready(found := sandbox.inspect(target, timeout=20)):
            return found
        sandbox.cluster.sleep(0.02)
    raise AssertionError(found)


def is_sleeping(inspection):
    return any("sleep(600)" in call.stack for call in inspection.running)


def test_actor_that_cannot_be_pickled_is_inspected(either, fresh):
    cart = either.actor(Cart, name=fresh, checkpoint=sl.Checkpoint(every=None))
    cart.remind().result()
    cart.spoil().result()
    with pytest.raises(KeyError):
        cart.add("plum").result()

    found = either.sandbox(fresh).inspect(expand=["items"], timeout=20)
    assert state_of(found) == {"items": "dict, 1 item", "'pear'": "0", "rows": "generator"}
    assert (found.kind, found.behaviour, found.running) == ("actor", "Cart", ())
    assert (found.methods[0].signature, found.methods[0].doc) == ("add(item, n=1)", "Add an item.")
    assert "total" not in [method.name for method in found.methods]
    assert [timer.what for timer in found.timers] == ["add('pear')"]
    assert found.error.text == "KeyError: 'plum'"
    assert found.error.where.startswith("in add, test_inspection.py line ")
    assert not any(word in repr(found.redacted()) for word in ("pear", "plum", ".py"))


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("concurrency", [1, pytest.param(2, marks=pytest.mark.slow)])
@pytest.mark.parametrize("method", ["block", "block_loop", "wait"])
def test_stuck_method_shows_its_stack_and_the_state(cluster, fresh, method, concurrency):
    cart = cluster.actor(Cart, name=fresh, max_concurrency=concurrency, shutdown=0.05, durable=False)
    stuck = getattr(cart, method)()
    found = inspect_until(cluster.sandbox(fresh), is_sleeping)
    (call,) = found.running
    assert call.name == method
    assert call.stack.splitlines()[0].endswith(f"in {method}")
    assert cluster.sandbox(fresh).inspect(timeout=20).running[0].seconds > call.seconds
    assert state_of(found) == {"items": "dict, 1 item"}
    assert not stuck.done()
    cluster.destroy_sandbox(fresh)
    assert stuck.exception(20) is not None


@pytest.mark.slow
def test_handler_that_blocks_the_event_loop_is_inspected(cluster, fresh):
    office = cluster.create_sandbox(fresh, OFFICE, shutdown=0.05)
    office.cast("ann", "block")
    found = inspect_until(office, is_sleeping)
    assert [call.name for call in found.running] == ["handle_cast"]
    assert state_of(found) == {"'sold'": "3"}
    assert office.inspect("bob", timeout=20).running[0].name == "blocked by 'ann' (Clerk.handle_cast)"
    with pytest.raises(sl.NoProcess):
        office.inspect("eve", timeout=20)


def test_queue_behind_a_slow_method_is_listed_without_arguments(virtual):
    cart = virtual.actor(Cart, name="cart")
    cart.block()
    for _ in range(30):
        cart.add("pear")
    virtual.sleep(3)
    found = virtual.sandbox("cart").inspect()
    assert (found.queued, found.queue) == (30, ("add()",) * 20)
    assert [(call.name, round(call.seconds)) for call in found.running] == [("block", 3)]


def test_links_monitors_and_timers(virtual):
    office = virtual.create_sandbox("office", OFFICE)
    office.call("ann", "watch")
    ann = office.inspect()
    assert (ann.links, ann.monitors, office.inspect("bob").monitored_by) == (("root",), ("bob",), ("ann",))
    assert [(timer.what, round(timer.seconds)) for timer in ann.timers] == [
        ("('pay', …)", 30),
        ("'close'", 60),
    ]
    assert office.inspect(office.tree().pid).kind == "supervisor"


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("durable", [False, True])
def test_inspection_causes_no_checkpoint_or_event(virtual, durable):
    virtual.actor(Cart, name="cart", durable=durable).remind().result()
    virtual.sleep(5)
    before = virtual.events(sandbox="cart")
    virtual.sandbox("cart").inspect(expand=["items"])
    virtual.sleep(5)
    assert virtual.events(sandbox="cart") == before


@pytest.mark.slow
def test_paused_sandbox_times_out_and_recovers(either, fresh):
    office = either.create_sandbox(fresh, OFFICE)
    with either.chaos.pause_sandbox(fresh), pytest.raises(sl.CallTimeout, match="paused"):
        office.inspect(timeout=0.4)
    assert office.inspect("bob", timeout=20).name == "bob"


def test_story_has_the_last_crash_and_the_reason_for_the_node(virtual):
    office = virtual.create_sandbox("office", OFFICE, node="alpha")
    assert why_here(virtual.story("office")) == "It was created on alpha (placement: it was asked for)."
    with pytest.raises(sl.ProcessDied):
        office.call("ann", "crash")
    office.migrate("beta")
    assert why_here(virtual.story("office")).startswith("It migrated from alpha to beta")
    virtual.chaos.kill_node("beta")
    virtual.sleep(10)
    assert why_here(virtual.story("office")).startswith(f"It was restarted on {office.info().node}")
    assert last_exception(virtual.story("office"), office.inspect()).text == "ValueError: no change"


def test_line_of_python_does_what_was_sent(either, fresh):
    either.actor(Cart, name=fresh)
    sent = send(either.sandbox(fresh), '"pear", n=2  # two', method="add")
    assert (sent.ok, sent.text) == (True, "2")
    assert eval(sent.python, {"cluster": either}) == 4
    failed = send(either.sandbox(fresh), '"plum"', method="add")
    assert (failed.ok, failed.text, failed.outcome) == (False, "KeyError: 'plum'", "method_raised")
    assert "pear" not in repr(either.events(sandbox=fresh))


class Vault(GenServer):
    def init(self):
        return {}

    def handle_call(self, request, sender, state):
        return state[request] if isinstance(request, str) else request


class AsyncVault(Vault):
    async def handle_call(self, request, sender, state):
        await asyncio.sleep(0)
        return super().handle_call(request, sender, state)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("server", "text", "recover", "restarts"),
    [
        (Vault, "'moonlight'", True, 3),
        (AsyncVault, "'moonlight'", False, 0),
        (Vault, "('moonlight', 1)", False, 3),
    ],
)
def test_a_crash_from_send_is_logged_without_the_message(either, fresh, server, text, recover, restarts):
    app = supervisor([child(server, id="vault", name="vault", recover=recover)], max_restarts=restarts)
    sandbox = either.create_sandbox(fresh, app)
    assert "moonlight" in send(sandbox, text, process="vault").text
    while not (crash := last_exception(either.story(fresh))):
        either.sleep(0.02)
    assert crash.text in ("KeyError", "BadReturn")
    either.sleep(0.3)  # for the events of the restart
    assert "moonlight" not in repr([event.as_dict() for event in either.events(sandbox=fresh)])


class Ledger:
    def __init__(self):
        self.entries = sl.DurableDict()

    def add(self):
        self.entries[len(self.entries)] = bytes(100_000)
        return len(self.entries)


@pytest.mark.slow_after(1)
def test_a_listed_checkpoint_can_be_restored_after_it_was_replaced(either, fresh, request):
    ledger = either.actor(Ledger, name=fresh, durable=True)
    ledger.add().result()
    request.addfinalizer(either.live_snapshot.watch(lambda: None))
    panel = SandboxDetails(either, fresh, Access())
    chosen = panel.read("Checkpoints", [])["checkpoints"][0]["id"]
    for _ in range(8):
        ledger.add().result()
        assert panel.read("Checkpoints", [], choosing=True)["checkpoints"][0]["id"] == chosen
    assert panel.read("Checkpoints", [])["checkpoints"][0]["id"] != chosen
    either.sandbox(fresh).restore(*map(int, chosen.split("-")))
    either.sandbox(fresh).migrate()
    assert ledger.add().result() == 2


@pytest.mark.slow
def test_a_closed_panel_keeps_no_checkpoint(virtual):
    ledger = virtual.actor(Ledger, name="ledger", durable=True)
    ledger.add().result()
    virtual.live_snapshot.watch(lambda: None)
    listed = SandboxDetails(virtual, "ledger", Access()).read("Checkpoints", [])["checkpoints"][0]["id"]
    for _ in range(8):
        ledger.add().result()
    virtual.sleep(31)
    with pytest.raises(CheckpointFailed, match="no checkpoint"):
        virtual.sandbox("ledger").restore(*map(int, listed.split("-")))


def test_message_is_one_literal(virtual):
    office = virtual.create_sandbox("office", OFFICE)
    sent = send(office, '("add", 5)', process="ann")
    assert sent.text == repr(eval(sent.python, {"cluster": virtual})) == "('add', 5)"
    with pytest.raises(sl.InvalidSpec, match="one value"):
        send(office, '"add", 5', process="ann")
    assert "not an actor" in send(office, "", method="add").text


@pytest.mark.slow_after(5)
@pytest.mark.parametrize(
    "text",
    ["pear", "print(1)", "1)(2", "1) + f(2", "*[1]", "**{}", "n=1, n=2", "{[]}", "f'{1}'", "9**9", "\0", "[" * 5000,
     "-" * 5000 + "1", "1," * 6000, "0x" + "f" * 9000],
    ids=lambda text: ascii(text[:10]),
)  # fmt: skip
def test_only_literals_are_accepted(text):
    with pytest.raises(sl.InvalidSpec, match="nothing was sent"):
        parse_arguments(text)


def test_method_with_a_request_id_takes_effect_once(virtual):
    virtual.actor(Cart, name="cart", durable=True)
    cart = virtual.sandbox("cart")
    assert cart.call_method("add", ["pear"], request_id="a") == 1
    virtual.chaos.kill_node(cart.info().node)
    assert cart.call_method("add", ["pear"], request_id="a", timeout=60) == 1
    with pytest.raises(RequestIdTaken):
        cart.call_method("add", ["pear", 2], request_id="a")
    with pytest.raises(sl.InvalidSpec, match="public"):
        cart.call_method("__init__")
    with pytest.raises(MethodRaised, match="no attribute 'remove'"):
        cart.call_method("remove")
    with pytest.raises(sl.NoSandbox):
        virtual.sandbox("basket").call_method("add")


@pytest.mark.slow
@pytest.mark.parametrize("durable", [False, True])
def test_every_example_starts_where_asked(virtual, durable):
    for what in [*EXAMPLES, "superlearner.examples.hall:Hall"]:
        front = virtual.sandbox(create(virtual, what, node="beta", durable=durable)[-1])
        assert (front.info().status, front.info().node) == ("running", "beta")
        assert front.inspect().state


def test_failed_creation_leaves_and_replaces_nothing(virtual):
    create(virtual, "counter", "north")
    with pytest.raises(sl.SandboxExists):
        create(virtual, "kiosk", "north")
    with pytest.raises(sl.StartFailed, match="not an application"):
        create(virtual, "collections:Counter")
    assert [info.id for info in virtual.sandboxes()] == ["north"]


def test_added_node_gets_the_next_free_name(virtual):
    assert virtual.add_node().name == "delta"
