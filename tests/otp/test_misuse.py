"""A GenServer explains the mistakes that raise no exception, or one that hides their cause."""

import functools
from abc import ABCMeta

import pytest

from superlearner.errors import InvalidSpec, NoProcess, ProcessDied, StartFailed
from superlearner.otp import (
    GenServer,
    Reply,
    Runtime,
    call,
    cast,
    child,
    exit_,
    link,
    monitor,
    register,
    self_,
    send,
    send_after,
    spawn,
    unregister,
    whereis,
)
from superlearner.testing import Network, VirtualCluster, explore


class Runner(GenServer):
    def handle_call(self, action, sender, state):
        action(self)
        return Reply("done", state)


def server_with(name):
    return child(type("Hall", (GenServer,), {name: lambda _self, _message, state: state}), name="hall")


@pytest.mark.parametrize(
    ("method", "is_near"),
    [
        *((name, True) for name in ("handle_inf", "handle_infos", "handleInfo", "handel_info", "on_info")),
        *((name, False) for name in ("handle_cast", "handle_vote", "handle_ping")),
    ],
)
def test_unhandled_message_is_logged_once_without_its_arguments(method, is_near, caplog):
    with Runtime(server_with(method)) as rt:
        for _ in range(3):
            rt.send("hall", ("log in", "moonlight"))
        rt.get_state("hall")
        assert len(rt.events(kind="misuse")) == 1
    [warning] = caplog.messages
    assert "Hall has no handle_info" in warning
    assert (f"Should {method} be called handle_info?" in warning) == is_near
    assert "moonlight" not in warning


@pytest.mark.parametrize("method", ["innit", "Init", "_init_", "initialize"])
def test_misspelt_init_is_named(method, caplog):
    with Runtime(server_with(method)):
        assert f"Should {method} be called init?" in caplog.text


@pytest.mark.parametrize(
    ("action", "advice"),
    [
        (lambda self: send_after(self, "tick", 0), "write self_()"),
        (lambda _: send(self_, "tick"), "Call it: self_()"),
        (lambda _: cast(["a", "b"], "tick"), "one name or pid at a time"),
        (lambda _: exit_(Runner, "kill"), "The class Runner"),
        (lambda _: cast("Runer", "tick"), "Did you mean 'Runner'?"),
    ],
)
def test_impossible_target_is_only_a_warning_with_its_line(action, advice, caplog):
    with Runtime(Runner) as rt:
        assert [rt.call("Runner", action) for _ in range(2)] == ["done", "done"]
    [warning] = caplog.messages
    assert advice in warning.partition(" See line ")[0]
    assert f"See line {action.__code__.co_firstlineno}: (lambda" in warning


def test_code_that_means_what_it_does_gets_no_warning(caplog):
    class Deliberate(GenServer):
        trap_exit = True

        def __init__(self):
            self.limit = 3

        def init(self):
            return self.restore()

        def restore(self):
            return 0

        def handle_cas(self, old, new):
            raise NotImplementedError

        def handle_info(self, message, state):
            return super().handle_info(message, state)

        async def handle_call(self, request, sender, state):
            register("former")
            unregister("former")
            send("former", "hello")
            send(whereis("absent"), "hello")
            monitor("absent")
            link("absent")
            with pytest.raises(NoProcess):
                await call("absent", "hello")
            return Reply("done", state)

    with Runtime(Deliberate) as rt:
        assert [rt.call("Deliberate", "go") for _ in range(2)] == ["done", "done"]
    assert caplog.messages == []


def logged(method):
    @functools.wraps(method)
    def wrapper(*args):
        return method(*args)

    return wrapper


class Roles(GenServer):
    def on_role_change(self, role, state):
        return role


class ByName(Roles):
    def handle_cast(self, message, state):
        return getattr(self, f"on_{message[0]}")(message[1], state)


class ByTable(Roles):
    handlers = {"role_change": Roles.on_role_change}  # noqa: RUF012

    def handle_cast(self, message, state):
        return self.handlers[message[0]](self, message[1], state)


class Decorated(Roles):
    @logged
    def handle_cast(self, message, state):
        return self.on_role_change(message[1], state)


@pytest.mark.parametrize("cls", [ByName, ByTable, Decorated])
def test_method_that_is_called_indirectly_is_no_misspelt_callback(cls, caplog):
    with Runtime(child(cls, name="member")) as rt:
        rt.cast("member", ("role_change", "leader"))
        assert rt.get_state("member") == "leader"
    assert caplog.messages == []


class Lazy:
    @property
    def __class__(self):
        pytest.fail("the proxy was resolved")


class Unhashable(type):
    __hash__ = None


def test_a_lazy_class_attribute_is_left_alone():
    class Hall(Runner):
        settings = Lazy()

    with Runtime(Hall) as rt:
        rt.send("Hall", "unhandled")
        assert rt.call("Hall", id) == "done"


def test_a_class_that_cannot_be_checked_still_runs():
    with Runtime(Unhashable("Hall", (Runner,), {})) as rt:
        assert rt.call("Hall", id) == "done"


def test_a_class_can_be_sent_beside_an_unhashable_namesake():
    _earlier = Unhashable("Hall", (Runner,), {"__module__": __name__})

    class Hall(Runner):
        pass

    with VirtualCluster() as cluster:
        assert cluster.create_sandbox("shop", Hall).call("Hall", id) == "done"


def test_a_class_can_be_sent_beside_an_unhashable_abstract_base():
    class UnhashableAbstract(ABCMeta):
        __hash__ = None

    class Venue(metaclass=UnhashableAbstract):
        pass

    @Venue.register
    class Hall(Runner):
        pass

    with VirtualCluster() as cluster:
        assert cluster.create_sandbox("shop", Hall).call("Hall", id) == "done"


def test_unknown_names_are_reported_once_per_line(caplog):
    def notify(_):
        for number in range(50):
            cast(f"listener-{number}", "tick")
        cast("Runer", "tick")

    with Runtime(Runner) as rt:
        rt.call("Runner", notify)
    optional, misspelt = caplog.messages
    assert "'listener-0'" in optional
    assert "Did you mean 'Runner'?" in misspelt


def test_advice_on_missing_self_keeps_default_values(caplog):
    class Hall(GenServer):
        def init(seats=3):  # noqa: N805
            return seats

    with Runtime(Hall):
        assert "Add it before seats." in caplog.text


def test_missing_self_is_explained_to_the_caller():
    class Hall(GenServer):
        def handle_call(request, sender, state):  # noqa: N805
            return Reply(1, state)

    with Runtime(Hall) as rt, pytest.raises(ProcessDied, match="handle_call is missing self"):
        rt.call("Hall", "buy")


def test_constructor_in_place_of_init_is_explained_when_the_start_fails():
    class Hall(GenServer):
        def __init__(self, seats):
            self.seats = seats

    with pytest.raises(StartFailed, match="defines __init__, but no init"), Runtime(child(Hall, 3)):
        pass


def test_crash_that_no_caller_sees_is_logged(caplog):
    class Hall(Runner):
        def handle_cast(self, amount, state):
            state += amount

    with VirtualCluster() as cluster:
        box = cluster.create_sandbox("shop", child(Hall, 0, name="hall"))
        box.call("hall", lambda _: spawn(divmod, 1, 0))
        for _ in range(2):
            cluster.sleep(1)
            box.cast("hall", 1)
        cluster.sleep(1)
    spawned, handler = (message for message in caplog.messages if "crashed its process" in message)
    assert "ZeroDivisionError" in spawned
    assert "Hall.handle_cast returned None" in handler


def test_actor_explains_a_constructor_that_takes_no_argument():
    class Misspelt:
        def _init_(self, total):
            self.total = total

    class Selfless:
        def __init__(total):  # noqa: N805
            self.total = total  # noqa: F821

    with VirtualCluster() as cluster:
        with pytest.raises(InvalidSpec, match="has no __init__"):
            cluster.actor(Misspelt, 1)
        with pytest.raises(InvalidSpec, match="missing self"):
            cluster.actor(Selfless, 1)


def test_actor_explains_missing_self():
    class Till:
        def add(amount):  # noqa: N805
            return amount

    with VirtualCluster() as cluster, pytest.raises(TypeError, match=r"Write add\(self, amount\)"):
        cluster.actor(Till).add(1).result()


def test_search_warns_in_its_report_and_not_in_the_log_of_each_run(caplog):
    class Member(GenServer):
        def init(self, me, peers):
            send_after(self_(), "tick", 0.1)
            return 0

    report = explore(Network(Member, nodes=2, always=[lambda _run: True]), runs=3)
    assert report.ok
    assert str(report).count("Member has no handle_info") == 1
    assert caplog.messages == []
