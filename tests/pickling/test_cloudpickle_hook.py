"""cloudpickle treats a program's classes as it does without superlearner, and actors' replies still match them."""

import importlib
import pickle
import subprocess
import sys

import cloudpickle
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from superlearner.cluster.dask_compat import tasks as dask_tasks
from superlearner.pickling.classes import class_state, copies, identity
from superlearner.sandbox.payloads import payload
from tests.support.otp.class_kit import Side
from tests.support.otp.program_kit import Program, Worker

MODEL = """
import dataclasses, enum
RATE = 1
class Status(enum.Enum):
    OPEN, DONE = 1, 2
    def rate(self): return RATE
@dataclasses.dataclass(frozen=True)
class Order:
    number: int = 1
    fee = 1
    def rate(self): return self.fee, RATE
def make():
    class Made:
        fee = 1
        def rate(self): return self.fee, RATE
    return Made
First, Second = make(), make()
"""
VALUES = ("Status.OPEN", "Order()", "First()", "Second()")
CLASSES = ("Status", "Order", "First", "Second")

clients = st.integers(0, 2)
steps = st.one_of(
    st.tuples(
        st.just("change"),
        clients,
        st.sampled_from(["RATE", "Order.fee", "First.fee", "Second.fee"]),
        st.integers(1, 3),
    ),
    st.tuples(st.sampled_from(["scatter", "save", "call"]), clients, st.sampled_from(VALUES)),
    st.tuples(st.sampled_from(["gather", "load"]), clients, st.integers(0, 5)),
    st.tuples(st.sampled_from(["rerun", "restart", "connect"]), clients),
)


class World:
    """Three clients of one worker, which also share files. With superlearner, they call an actor too."""

    def __init__(self, *, superlearner):
        self.superlearner = superlearner
        self.clients = [
            Program(MODEL + "kept = []", hooked=superlearner and number > 0) for number in range(3)
        ]
        self.worker = Worker("kept = []", hooked=superlearner)
        self.actor = Side()
        self.files = []

    def change(self, client, variable, value):
        self.clients[client].run(f"{variable} = {value}")

    def scatter(self, client, value):
        self._keep(self.worker, self.clients[client].dumps(value))

    def gather(self, client, index):
        if self.worker("kept"):
            self._keep(self.clients[client], self.worker.dumps(f"kept[{index} % len(kept)]"))

    def save(self, client, value):
        self.files.append(self.clients[client].dumps(value))

    def load(self, client, index):
        if self.files:
            self._keep(self.clients[client], self.files[index % len(self.files)])

    def call(self, client, value):
        if self.superlearner:
            self.clients[client].send(value, self.actor)
            self.actor.send("got", self.clients[client])

    def rerun(self, client):
        self.clients[client].run(MODEL)

    def restart(self, client):
        self.clients[client] = Program(MODEL + "kept = []", hooked=self.superlearner)

    def connect(self, client):
        self.clients[client].hooked = self.superlearner

    def _keep(self, process, pickled):
        process.loads(pickled)
        process.run("kept.append(got)")

    def results(self):
        """Return what each object computes, the name of its class, and which objects share a class."""
        found = []
        for process in (self.worker, *self.clients):
            objects = process("kept" if process is self.worker else f"[*kept, {', '.join(VALUES)}]")
            classes = [type(obj) for obj in objects]
            found.append([(obj.rate(), type(obj).__qualname__, classes.index(type(obj))) for obj in objects])
        return found


@pytest.mark.slow
@settings(max_examples=30)
@given(st.lists(steps, min_size=5, max_size=25))
@example([("scatter", 1, "Order()"), ("change", 2, "Order.fee", 3), ("scatter", 2, "Order()")])
@example([("save", 1, "Order()"), ("restart", 1), ("load", 1, 0), ("change", 1, "RATE", 2)])
@example([("scatter", 0, "First()"), ("connect", 0), ("scatter", 0, "First()"), ("gather", 0, 1)])
def test_same_results_with_and_without_superlearner(program):
    worlds = World(superlearner=False), World(superlearner=True)
    for name, *arguments in program:
        for world in worlds:
            getattr(world, name)(*arguments)
        assert worlds[1].results() == worlds[0].results()


@pytest.fixture
def actor():
    """A sandbox that holds each of `VALUES`, from a program that has exited."""
    sandbox = Side()
    Program(MODEL).send(", ".join(VALUES), sandbox, "held")
    return sandbox


HAS_OWN_CLASSES = f"lambda reply: tuple(map(type, reply)) == ({', '.join(CLASSES)})"


def test_reply_matches_the_task(actor):
    worker = Worker()
    tasks = []
    for client in (Program(MODEL), Program(MODEL + "RATE = 2")):
        worker.start(client, HAS_OWN_CLASSES)
        tasks.append((worker.task, worker("task")))
    for (worker.task, check), rate in zip(tasks, (1, 2), strict=True):
        actor.send("held", worker)
        assert check(worker("got"))
        assert worker("got[1].rate()") == (1, rate)


def test_reply_matches_another_clients_input(actor):
    worker = Worker()
    client = Program(MODEL)
    worker.loads(Program(MODEL).dumps("Order()"), "published")
    worker.loads(client.dumps("Order()"), "own")
    worker.start(client, "None", "published")
    actor.send("held[1]", worker)
    assert worker("got == published != own")


def test_reply_matches_a_client_without_the_hook(actor):
    worker = Worker()
    for _ in range(2):
        worker.start(Program(MODEL, hooked=False), "lambda reply: reply == (Status.OPEN, Order())")
        actor.send("held[:2]", worker)
        assert worker("task(got)")


def test_reply_matches_while_another_reply_is_identifying_the_class(actor, monkeypatch):
    worker = Worker()
    worker.start(Program(MODEL, hooked=False), "lambda reply: reply == Order()")
    record = identity._record

    def record_after_another_reply(cls):
        monkeypatch.setattr(identity, "_record", record)
        actor.send("held[1]", worker, "other")
        record(cls)

    monkeypatch.setattr(identity, "_record", record_after_another_reply)
    actor.send("held[1]", worker)
    assert worker("task(got), task(other)") == (True, True)


def test_reply_matches_a_task_that_connects_its_worker(actor, monkeypatch):
    monkeypatch.setattr("distributed.get_worker", object)
    worker = Worker(hooked=False)
    worker.start(Program(MODEL), "lambda reply: reply == (Status.OPEN, Order())")
    worker.hooked = True
    with worker.active():
        copies.find_task = None
        dask_tasks.install_in_client()
    actor.send("held[:2]", worker)
    assert worker("task(got)")


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("classes_first", [False, True])
@pytest.mark.parametrize("moved", [False, True])
def test_reply_passes_to_a_later_task_and_the_client(actor, classes_first, moved):
    producer = Worker()
    consumer = Worker() if moved else producer
    both = [Program(MODEL), Program(MODEL + "RATE = 2")]
    for number, client in enumerate(both * classes_first):
        consumer.loads(client.dumps(HAS_OWN_CLASSES), f"earlier{number}")
    for number, client in enumerate(both):
        producer.start(client, "None")
        actor.send("held", producer, f"reply{number}")
        if moved:
            consumer.loads(producer.dumps(f"reply{number}"), f"reply{number}")

    for number, client in reversed(list(enumerate(both))):
        consumer.start(client, HAS_OWN_CLASSES)
        assert consumer(f"task(reply{number})")
        assert consumer(f"reply{number}[0].rate()") == number + 1
        for receiver in both:  # Dask runs a pure task once for all clients
            receiver.loads(consumer.dumps(f"reply{number}"))
            assert receiver(f"({HAS_OWN_CLASSES})(got)")
    assert [client("Order().rate()") for client in both] == [(1, 1), (1, 2)]


def test_reply_matches_a_rerun_definition(actor):
    worker = Worker()
    client = Program(MODEL + "Old = Order")
    worker.loads(client.dumps("Order()"), "earlier")
    client.run(MODEL)
    worker.start(client, "None")
    actor.send("held[1]", worker)
    client.loads(worker.dumps("got"))
    assert client("got == Order()")
    reply = worker.dumps("got")
    other = Worker()
    for consumer in (worker, other):
        consumer.start(client, "lambda reply: reply == Order()")
    other.loads(reply)
    assert worker("task(got)")
    assert other("task(got)")


def test_returned_reply_leaves_the_class_unchanged(actor):
    worker = Worker()
    client = Program(MODEL + "Order.fee = 7")
    before = dict(client("vars(Order)"))
    worker.start(client, "None")
    actor.send("held[1]", worker)
    client.loads(worker.dumps("got"))
    assert client("got == Order()")
    assert dict(client("vars(Order)")) == before


def test_actor_keeps_its_class_when_dask_brings_one(actor):
    pickled = Program(MODEL + "Order.fee = 7").dumps("Order()")
    actor.registry.simulated = False
    with actor.active():
        arrived = pickle.loads(pickled)
    assert (arrived, arrived.fee) == (actor("held[1]"), 1)


def test_task_that_arrives_during_a_call_does_not_change_the_actors_class(actor):
    worker = Worker()
    task = Program(MODEL).dumps("Order()")
    worker.loads(task, "order")
    arriving = [task]

    def receive_meanwhile(obj):
        if arriving:
            pickle.loads(arriving.pop())
        return False

    with worker.active():
        class_state.versioned_variables(worker("type(order)"), by_name=receive_meanwhile)
    actor.run("type(held[1]).fee = 7")
    worker.send("order", actor)
    assert actor("held[1].fee") == 7


def run(source):
    return subprocess.run([sys.executable, "-c", source], capture_output=True, text=True, check=False)


def test_import_leaves_cloudpickle_alone():
    done = run(
        "import cloudpickle.cloudpickle as module\n"
        "before = dict(vars(module))\n"
        "import superlearner as sl, superlearner.testing\n"
        "sl.GenServer, sl.DurableDict, sl.connect\n"
        "assert vars(module) == before"
    )
    assert done.returncode == 0, done.stderr


def test_missing_private_name_is_reported():
    done = run(
        "import cloudpickle.cloudpickle as module; del module._make_skeleton_enum; import superlearner.otp"
    )
    assert "Unsupported: The installed cloudpickle" in done.stderr
    assert "lacks _make_skeleton_enum" in done.stderr


def test_sending_a_module_does_not_affect_other_pickles(tmp_path, monkeypatch):
    (tmp_path / "beside.py").write_text(
        "import cloudpickle\nclass Spy:\n    def __reduce__(self): return bytes, (cloudpickle.dumps(Spy),)\n"
    )
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setitem(sys.modules, "beside", None)  # removed afterwards
    del sys.modules["beside"]
    spy = importlib.import_module("beside").Spy
    sent = payload.dumps((spy, spy()))
    assert b"_load_class" in sent
    assert payload.loads(sent)[1] == cloudpickle.dumps(spy)


def test_many_classes_of_a_factory_are_not_identified():
    program = Program(
        "import collections\nrows = [collections.namedtuple('ManyRows', 'a')(n) for n in range(150)]"
    )
    assert b"superlearner" not in program.dumps("rows")
    program.send("rows[0]", Side())
    assert b"superlearner" in program.dumps("rows[0]")


@pytest.mark.slow
def test_many_classes_with_generated_names_are_not_identified():
    program = Program("rows = [type(f'Row{n}', (), {})() for n in range(150)]")
    program.dumps("rows")
    assert b"superlearner" in program.dumps("rows[0]")
    assert b"superlearner" not in program.dumps("rows[-1]")
