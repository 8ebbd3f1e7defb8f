"""Common mistakes: each error is one sentence and says whether anything happened, and no state is lost."""

import ctypes
import dataclasses
import enum
import math
import os
import re
import socket
import sys
import threading
import time
from pathlib import Path

import dask
import psutil
import pytest

import superlearner as sl
from superlearner.errors import MessageTooLarge, NotSerializable
from superlearner.otp import GenServer, NoReply, Reply, Stop, Task, child, supervisor
from tests.support.cluster.apps import Counter, shop
from tests.support.segfaults import SEGFAULT_MESSAGE, SEGFAULT_REASON

MIB = 2**20


class Answers(GenServer):
    """Counts its requests, and replies with the requested value."""

    def init(self):
        return 0

    def handle_call(self, request, sender, state):
        match request:
            case "handled":
                return Reply(state, state)
            case "count, but say nothing":
                return NoReply(state + 1)
            case "generator":
                return Reply((n for n in range(3)), state + 1)
            case "lock":
                return Reply(threading.Lock(), state + 1)
            case ("bytes", size):
                return Reply(b"x" * size, state + 1)
            case "unpicklable error":
                raise Awkward(threading.Lock())
            case "exit":
                sys.exit(3)
            case "divide":
                return Reply(1 / 0, state)
        return Reply(request, state + 1)


class Awkward(Exception):
    def __str__(self):
        return "an error that cannot travel"


class Raises(GenServer):
    def init(self):
        raise ValueError("no stock today")


class ReturnsNothing(GenServer):
    def init(self):
        pass


class Leaves(GenServer):
    def init(self):
        sys.exit("bye")


class Dies(GenServer):
    def init(self):
        os._exit(7)


class Breaks(GenServer):
    def init(self):
        return ctypes.c_char.from_address(8).value


class Stops(GenServer):
    def init(self):
        return Stop("sold out")


class Loops(GenServer):
    def init(self):
        while True:
            pass


class Plain:
    """Not an application."""


def function():
    return 1


def one_sentence(error: BaseException) -> str:
    """Return an error's message, after checking that it is short and exposes no internals."""
    text = str(error)
    assert "\n" not in text
    assert ".." not in text.replace("...", "")
    assert "superlearner." not in text.replace("superlearner.message-limit", "")
    assert not re.search(r"0x[0-9a-f]{6,}", text)
    notes = "".join(getattr(error, "__notes__", ()))
    assert f"{Path(sl.__file__).parent}{os.sep}" not in notes, "the traceback shows the package's frames"
    return text


@pytest.fixture(scope="module")
def answers(cluster):
    return cluster.create_sandbox("answers", child(Answers, name="answers"))


NO_APPLICATIONS = {
    "a number": (42, "A value of type int is not an application"),
    "nothing": (None, "None is not an application"),
    "a function": (function, r"Write child\(function\)"),
    "a lambda": (lambda: 1, r"Write child\(function\)"),
    "an instance": (Counter(), "instance of Counter.* Write the class itself, Counter"),
    "a list": ([child(Counter)], r"A list .* Write supervisor\(\[...\]\)"),
    "another class": (Plain, r"Write class Plain\(GenServer\)"),
    "a task without its function": (Task, r"Write child\(Task, function\)"),
    "a path without colon": ("json.loads", 'Write "package.module:name"'),
    "an empty path": ("", "is not an import path"),
}


@pytest.mark.parametrize("case", NO_APPLICATIONS)
def test_invalid_application_is_rejected_with_advice(cluster, fresh, case):
    app, says = NO_APPLICATIONS[case]
    with pytest.raises(sl.InvalidSpec, match=says) as caught:
        cluster.create_sandbox(fresh, app)
    assert "nothing was started" in one_sentence(caught.value)
    assert fresh not in {info.id for info in cluster.sandboxes()}


def test_an_empty_supervisor_is_an_application(cluster, fresh):
    assert cluster.create_sandbox(fresh, supervisor([])).tree().children == ()


FAILED_STARTS = {
    "an init that raises": (Raises, "its child 'Raises' did not start: ValueError: no stock today"),
    "an init that returns nothing": (
        ReturnsNothing,
        "ReturnsNothing.init returned None: return the initial state",
    ),
    "an init that calls sys.exit": (Leaves, "SystemExit: bye"),
    "an init that ends its OS process": (Dies, "exit code 7"),
    "an init that breaks the interpreter": (
        Breaks,
        re.escape(f"{SEGFAULT_REASON} ({SEGFAULT_MESSAGE})"),
    ),
    "an init that stops": (Stops, "did not start: sold out"),
    "an init that loops": (Loops, "start timed out after 1 s"),
    "a module that is not there": ("nowhere_at_all.app:app", "No module named 'nowhere_at_all'"),
    "a name that is not there": ("json:app", "module 'json' has no attribute 'app'"),
    "a path to something else": ("json:loads", r"Write child\(loads\)"),
}


@pytest.mark.slow
@pytest.mark.parametrize("case", FAILED_STARTS)
def test_failed_start_reports_reason_and_leaks_nothing(cluster, fresh, case):
    app, says = FAILED_STARTS[case]
    with pytest.raises(sl.StartFailed, match=says) as caught:
        cluster.create_sandbox(fresh, app, start_timeout=1.0 if app is Loops else 30.0)
    assert caught.value.definite
    one_sentence(caught.value)
    assert fresh not in {info.id for info in cluster.sandboxes()}


@pytest.mark.parametrize(
    ("options", "says"),
    [
        ({"resorces": 1}, "Did you mean 'resources'"),
        ({"node": "alhpa"}, "Did you mean 'alpha'"),
        ({"node": None}, "use node='auto'"),
        ({"resources": {"memory": "64 MiB"}}, r"write resources=Resources\(memory='64 MiB'\)"),
        ({"checkpoint": 2.0}, r"write checkpoint=Checkpoint\(every=2.0\)"),
        ({"restart": "permanant"}, "Did you mean 'permanent'"),
        ({"start_timeout": math.nan}, "start_timeout=nan"),
        ({"shutdown": -1}, "shutdown=-1"),
        ({"labels": "fast"}, "labels='fast'"),
    ],
)
def test_a_wrong_option_creates_nothing(cluster, fresh, options, says):
    with pytest.raises((sl.InvalidSpec, sl.UnknownNode), match=says) as caught:
        cluster.create_sandbox(fresh, Counter, **options)
    one_sentence(caught.value)
    assert fresh not in {info.id for info in cluster.sandboxes()}


def test_one_of_two_concurrent_creations_wins(cluster, fresh):
    barrier, outcomes = threading.Barrier(4), []

    def create():
        barrier.wait()
        try:
            outcomes.append(cluster.create_sandbox(fresh, Counter))
        except sl.SandboxExists as error:
            outcomes.append(error)

    threads = [threading.Thread(target=create) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert sorted(type(outcome).__name__ for outcome in outcomes) == ["Sandbox", *["SandboxExists"] * 3]


LOOKS = {
    "a name that is nearly right": (
        lambda s: s.call("anwsers", 1),
        sl.NoProcess,
        "Did you mean 'answers'",
    ),
    "a nearly right sandbox": (
        lambda s: s.cluster.call("anwsers/x", 1),
        sl.NoSandbox,
        "Did you mean 'answers'",
    ),
    "a sandbox alone": (lambda s: s.cluster.call("answers", 1), sl.InvalidSpec, 'such as "shop/counter"'),
    "nothing": (lambda s: s.cluster.call(None, 1), sl.InvalidSpec, "nothing was sent"),
    "a number as a process": (lambda s: s.call(5, 1), sl.InvalidSpec, "5 is not a process address"),
    "a list as a process": (lambda s: s.cast(["answers"], 1), sl.InvalidSpec, "is not a process address"),
    "a command to nobody": (lambda s: s.get_state("answer"), sl.NoProcess, "Did you mean 'answers'"),
    "whereis of a number": (lambda s: s.cluster.whereis(5), sl.InvalidSpec, "5 is not a valid name"),
    "a sandbox that is a number": (lambda s: s.cluster.sandbox(5), sl.InvalidSpec, "such as 'shop-1'"),
    "a status that is none": (
        lambda s: s.cluster.sandboxes(status="runing"),
        sl.InvalidSpec,
        "mean 'running'",
    ),
    "a since that is a text": (lambda s: s.cluster.events(since="x"), sl.InvalidSpec, "since='x'"),
    "a handler that is none": (lambda s: s.cluster.subscribe(5), sl.InvalidSpec, "5 is not callable"),
    "two kinds of event": (
        lambda s: s.cluster.subscribe(print, ["node_lost", "node_joined"]),
        sl.InvalidSpec,
        "There is no event kind.*Pass one name",
    ),
    "a kind that is nearly right": (
        lambda s: s.cluster.events(kind="node_lsot"),
        sl.InvalidSpec,
        "Did you mean 'node_lost'",
    ),
    "a part of a kind": (lambda s: s.events(kind="host"), sl.InvalidSpec, "Did you mean one of host_exited"),
    "a node that is a list": (lambda s: s.migrate(["alpha"]), sl.InvalidSpec, "such as 'alpha'"),
    "a fault between lists": (
        lambda s: s.cluster.chaos.cut([], "beta"),
        sl.InvalidSpec,
        r"a=\[\] is not a valid name",
    ),
    "a fault without a seed": (
        lambda s: s.cluster.chaos.delay("alpha", "beta", 0.1, seed="x"),
        sl.InvalidSpec,
        "seed='x' must be an integer; no fault was injected",
    ),
    "groups that are none": (
        lambda s: s.cluster.chaos.partition(5),
        sl.InvalidSpec,
        "groups=5 must be groups",
    ),
    "a schedule that is none": (
        lambda s: s.cluster.chaos.run(5),
        sl.InvalidSpec,
        "schedule=5 must be a list",
    ),
    "a version that is none": (lambda s: s.roll_back([]), sl.InvalidSpec, "must be a version number"),
    "adapting at times": (
        lambda s: s.cluster.adapt(interval="often"),
        sl.InvalidSpec,
        "interval='often' is no",
    ),
    "adapting never": (
        lambda s: s.cluster.adapt(wait_count=0),
        sl.InvalidSpec,
        "wait_count=0 must be at least 1",
    ),
    "a move to nowhere": (lambda s: s.migrate("apha"), sl.UnknownNode, "Did you mean 'alpha'"),
    "a kill of a node that is none": (
        lambda s: s.cluster.chaos.kill_node("delta"),
        sl.UnknownNode,
        "nothing was",
    ),
    "a kill of no sandbox": (lambda s: s.cluster.chaos.kill_sandbox("anwser"), sl.NoSandbox, "Did you mean"),
    "a place for a number": (lambda s: s.cluster.explain_placement(5), sl.InvalidSpec, "no.* an application"),
    "a trace for a text": (lambda s: s.trace("x"), sl.InvalidSpec, "duration='x'"),
}


@pytest.mark.slow_after(5)
@pytest.mark.parametrize("case", LOOKS)
def test_unknown_target_gets_a_suggestion(answers, case):
    ask, kind, says = LOOKS[case]
    with pytest.raises(kind, match=says) as caught:
        ask(answers)
    assert type(caught.value) is kind
    assert caught.value.definite
    one_sentence(caught.value)


@pytest.mark.parametrize("timeout", [-1, math.nan, "soon", True, [], -math.inf], ids=repr)
def test_invalid_timeout_sends_nothing(answers, timeout):
    before = answers.call("answers", "handled")
    with pytest.raises(sl.InvalidSpec, match=r"(seconds, 0 or more|not a valid duration); nothing was done"):
        answers.call("answers", "count me", timeout=timeout)
    assert answers.call("answers", "handled") == before


def test_request_in_two_arguments_is_explained(answers):
    with pytest.raises(sl.InvalidSpec, match="put them in a tuple"):
        answers.call("answers", "add", "milk")


@pytest.mark.parametrize("timeout", [1e12, math.inf, None, 30], ids=repr)
def test_timeout_may_be_very_long(answers, timeout):
    assert answers.call("answers", "hello", timeout=timeout) == "hello"


def test_zero_timeout_may_still_take_effect(answers):
    with pytest.raises(sl.CallTimeout) as caught:
        answers.call("answers", "count, but say nothing", timeout=0)
    assert not caught.value.definite


@pytest.mark.parametrize("message", [(n for n in ()), threading.Lock(), {"a": [threading.Lock()]}], ids=type)
def test_unpicklable_message_is_not_sent(answers, message):
    before = answers.call("answers", "handled")
    for send in (answers.call, answers.cast, answers.send):
        with pytest.raises(NotSerializable, match="nothing was done") as caught:
            send("answers", message)
        assert caught.value.definite
        assert caught.value.__cause__ is None
        one_sentence(caught.value)
    assert answers.call("answers", "handled") == before


@pytest.mark.parametrize("handle", ["cluster", "sandbox"])
def test_pickled_handle_is_rejected_with_advice(cluster, fresh, answers, handle):
    held = {"cluster": cluster, "sandbox": answers}[handle]
    says = {
        "cluster": r"a Cluster cannot be sent to another process.*sl\.connect\(get_client\(\)\)",
        "sandbox": r"send its id, 'answers'; .*call\('answers/",
    }
    with pytest.raises(NotSerializable, match=says[handle]) as caught:
        answers.call("answers", [held])
    one_sentence(caught.value)

    class Uses(GenServer):
        def init(self):
            return held.call("counter", 1)

    with pytest.raises(
        NotSerializable, match=rf"{says[handle]}.*it is at Uses.init's variable held"
    ) as caught:
        cluster.create_sandbox(fresh, Uses)
    one_sentence(caught.value)


def test_path_to_unpicklable_object_is_truncated(answers):
    deep = threading.Lock()
    for _ in range(100):
        deep = [deep]
    with pytest.raises(NotSerializable, match=r"it is at (\[0\]){20}\.\.\.\)") as caught:
        answers.call("answers", deep)
    one_sentence(caught.value)


def test_unsaveable_state_is_reported_and_blocks_migration(cluster, fresh):
    class Rows(GenServer):
        def init(self):
            return (n for n in ())

        def handle_call(self, request, sender, state):
            return Reply(state.gi_running, state)

    sandbox = cluster.create_sandbox(fresh, child(Rows, name="rows"))
    why = "cannot pickle 'generator' object"
    with pytest.raises(
        NotSerializable,
        match=rf"Could not serialise the state: .*{why}.*The state in the sandbox is unchanged",
    ) as caught:
        sandbox.get_state("rows")
    assert caught.value.definite
    one_sentence(caught.value)
    told = f"the state of 'Rows' cannot be saved: it is of type generator (TypeError: {why})"
    assert sandbox.checkpoint()["incomplete"] == told
    before = sandbox.info()
    with pytest.raises(sl.MoveFailed, match=rf"rolled back: .*'Rows' cannot be saved.*{why}") as caught:
        sandbox.migrate()
    one_sentence(caught.value)
    assert sandbox.call("rows", 1) is False
    assert (sandbox.info().node, sandbox.info().pid) == (before.node, before.pid)


@pytest.mark.parametrize("request_", ["generator", "lock"])
def test_unpicklable_reply_keeps_callee_state(answers, request_):
    before = answers.call("answers", "handled")
    with pytest.raises(NotSerializable, match="the request was handled, and the new state is kept") as caught:
        answers.call("answers", request_)
    assert not caught.value.definite
    one_sentence(caught.value)
    assert answers.call("answers", "handled") == before + 1


def test_crash_traceback_shows_only_user_code(cluster, fresh):
    sandbox = cluster.create_sandbox(fresh, child(Answers, name="answers"))
    with pytest.raises(sl.ProcessDied, match="division by zero") as caught:
        sandbox.call("answers", "divide")
    one_sentence(caught.value)
    assert "in handle_call" in caught.value.__notes__[0]
    with pytest.raises(sl.ProcessDied, match="an error that cannot travel"):
        sandbox.call("answers", "unpicklable error", timeout=60)  # pickling it imports this module
    with pytest.raises(sl.ProcessDied, match="SystemExit: 3"):
        sandbox.call("answers", "exit")


def test_forbidden_objects_in_application_are_detected(cluster, fresh):
    class HoldsLock(GenServer):
        lock = threading.Lock()

        def init(self):
            return 0

    with pytest.raises(NotSerializable, match=r"it is at HoldsLock\.lock.* init\(\)") as caught:
        cluster.create_sandbox(fresh, HoldsLock)
    one_sentence(caught.value)
    with socket.socket() as held, pytest.raises(NotSerializable, match=r"it is at .*args\[1\]"):
        cluster.create_sandbox(fresh, child(Counter, 0, held, id="counter"))
    assert fresh not in {info.id for info in cluster.sandboxes()}


class Color(enum.Enum):
    RED = 1


@dataclasses.dataclass
class Item:
    name: str
    color: Color = Color.RED


class Keeps(GenServer):
    def init(self, function, item):
        return function, item

    def handle_call(self, request, sender, state):
        function, item = state
        return Reply((function(request), item, item.color is Color.RED), state)


def test_lambdas_closures_dataclasses_and_enums_are_picklable(cluster, fresh):
    step = 5
    sandbox = cluster.create_sandbox(fresh, child(Keeps, lambda n: n + step, Item("book"), name="keeps"))
    assert sandbox.call("keeps", 1) == (6, Item("book"), True)


@pytest.mark.parametrize("huge", [b"x" * 65 * MIB, ["x" * 65 * MIB]], ids=["bytes", "list"])
def test_a_message_above_the_limit_is_refused_before_it_is_sent(answers, huge):
    before = answers.call("answers", "handled")
    with (
        dask.config.set({"superlearner.message-limit": 64 * MIB}),
        pytest.raises(
            MessageTooLarge, match=r"65\.0 MiB exceeds the limit of 64\.0 MiB.*nothing was done"
        ) as e,
    ):
        answers.call("answers", huge, timeout=60)
    assert e.value.definite
    one_sentence(e.value)
    assert answers.call("answers", "handled") == before


@pytest.fixture
def limited():
    """A sandbox whose node has a message limit of 64 MiB."""
    with dask.config.set({"superlearner.message-limit": 64 * MIB}), sl.LocalSandboxManager() as manager:
        yield manager.create_sandbox("answers", child(Answers, name="answers"))


@pytest.mark.slow
@pytest.mark.full
def test_oversized_reply_is_rejected_and_memory_is_freed(limited):
    answers = limited
    host = psutil.Process(answers.info().pid)
    before, memory = answers.call("answers", "handled"), host.memory_info().rss
    with pytest.raises(MessageTooLarge, match=r"The reply of 200\.0 MiB .* the new state is kept") as caught:
        answers.call("answers", ("bytes", 200 * MIB), timeout=60)
    assert not caught.value.definite
    assert answers.call("answers", "handled") == before + 1
    assert answers.info().restarts == 0
    assert host.memory_info().rss < memory + 20 * MIB


@pytest.mark.slow
@pytest.mark.full
def test_large_message_spares_neighbours_and_memory(cluster, fresh):
    one, other = (
        cluster.create_sandbox(f"{fresh}-{n}", child(Answers, name="answers"), node="alpha") for n in range(2)
    )
    worker = psutil.Process(next(node.pid for node in cluster.nodes() if node.name == "alpha"))
    before = worker.memory_info().rss
    waits, done = [], threading.Event()

    def neighbour():
        while not done.is_set():
            begin = time.monotonic()
            other.call("answers", 1, timeout=30)
            waits.append(time.monotonic() - begin)

    thread = threading.Thread(target=neighbour)
    thread.start()
    try:
        assert len(one.call("answers", b"x" * 60 * MIB, timeout=60)) == 60 * MIB
        # This reply is sent after all of the previous one, on the same connection.
        assert one.call("answers", 1, timeout=30) == 1
    finally:
        done.set()
        thread.join()
    assert max(waits) < 5
    assert worker.memory_info().rss < before + 30 * MIB


class Plain:
    name = "ann"

    def greet(self):
        return f"I am {self.name}."


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.filterwarnings("ignore:This process .* is multi-threaded:DeprecationWarning")
def test_closed_cluster_raises_and_close_is_idempotent():
    cluster = sl.Cluster(nodes=1)
    sandbox = cluster.create_sandbox("shop", shop())
    secrets = [text for text in vars(cluster._session.connection_info)["tls"].values() if text]
    shown = f"{cluster!r} {cluster.security!r} {cluster._session.connection_info!r} {cluster.events()}"
    assert not any(line in shown for text in secrets for line in text.splitlines() if len(line) > 40)
    actor = cluster.actor(Plain)
    for use in (cluster.status, lambda: actor.greet().result(timeout=5), lambda: actor.name):
        pid = os.fork()
        if pid == 0:
            try:
                use()
            except sl.ClusterClosed as error:
                os._exit(0 if "forked" in str(error) and cluster.close() is None else 1)
            finally:
                os._exit(2)  # the child must never return to pytest
        assert os.waitpid(pid, 0)[1] == 0
    assert cluster.status().total_nodes == 1
    cluster.close()
    cluster.close()
    for use in (cluster.status, lambda: sandbox.call("counter", "value"), lambda: cluster.subscribe(print)):
        with pytest.raises(sl.ClusterClosed):
            use()


@pytest.mark.parametrize(
    ("target", "says"),
    [
        (5, "5 is not the address"),
        ("nonsense", "pass an address such as"),
        ("http://127.0.0.1:80", "unknown address scheme"),
        ("tls://127.0.0.1:1", "pass its keys"),
        ("inproc://x", "pass that cluster's Dask client"),
    ],
)
def test_invalid_address_shows_expected_format(target, says):
    with pytest.raises(sl.InvalidSpec, match=says):
        sl.connect(target)
