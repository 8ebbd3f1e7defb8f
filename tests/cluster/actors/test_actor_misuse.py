"""Common mistakes with actors and their futures are explained, and code that works stays as it is."""

import collections
import dataclasses
import datetime as dt
import subprocess
import sys
import unittest
from types import SimpleNamespace

import dask
import pytest

import superlearner as sl
from superlearner._util.running_cell import Cells, cells
from superlearner.otp import self_, send_after
from superlearner.testing import VirtualCluster


class Account:
    def init(self):
        self.total = 0

    def balance(self):
        return self.total

    def echo(self, value):
        return value

    async def remind(self):
        send_after(self_(), "tick", 0)

    def schedule(self):
        sl.call_later(1, "echo")


@pytest.fixture
def simulated():
    with VirtualCluster(1) as cluster:
        yield cluster


@pytest.fixture
def account(simulated):
    return simulated.actor(Account, name="account")


def end_cell(error=None):
    notebook = Cells()
    notebook.on_end = cells.on_end
    notebook._begin()
    notebook._end(SimpleNamespace(error_in_exec=error))


def test_a_cell_explains_only_errors_about_a_future(account, caplog):
    future = account.echo(1)
    mistakes = [
        lambda: future > 1,
        lambda: sum([future]),
        lambda: list(future),
        lambda: f"{future:.2f}",
        lambda: future.total,
        lambda: account.echo.result(1),
    ]
    others = [lambda: len(5), lambda: future.result(1, 2), lambda: end_cell.result]
    for action in mistakes + others:
        caplog.clear()
        with pytest.raises((TypeError, AttributeError)) as raised:
            action()
        end_cell(raised.value)
        assert ("actor.method(...).result()" in caplog.text) == (action in mistakes)


@pytest.mark.slow
def test_a_script_explains_the_error_that_ends_it():
    script = "from superlearner.testing import VirtualCluster\nwith VirtualCluster(1) as c: c.actor(list).count(1) + 1"
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=False)
    assert "actor.method(...).result()" in done.stderr.partition("TypeError")[2]


@pytest.mark.parametrize("file", ["shop.py", "<string>", "/env/lib/site-packages/shop/door.py"])
@pytest.mark.parametrize(
    "mistake",
    [
        "1 if {} else 0",
        "not {}",
        "any([{}])",
        "{} == 0",
        "0 != {}",
        "{} in ('a', 0)",
        "unittest.TestCase().assertFalse({})",
        "{} == datetime.date.min",
        "{} == dataclasses.make_dataclass('Sku', [])()",
    ],
)
def test_a_future_in_place_of_its_result_raises(account, mistake, file):
    def run(value):
        names = {"__name__": "shop", "account": account, "unittest": unittest}
        names |= {"dataclasses": dataclasses, "datetime": dt}
        return eval(compile(mistake.format(value), file, "eval"), names)

    with pytest.raises(TypeError, match=r"the call continues.*future\.result\(\)"):
        run("account.echo(0)")
    assert run("account.echo(0).result()") == run("0")


@pytest.mark.parametrize("mistake", ["not future", "future == 0", "any(not one for one in [future])"])
def test_async_code_is_advised_to_await_the_future(account, mistake):
    names = {"__name__": "shop"}
    exec(f"async def hold(future): return {mistake}", names)
    with pytest.raises(TypeError, match="`await future`") as raised:
        names["hold"](account.echo(0)).send(None)
    assert ".result()" not in str(raised.value)


def test_a_future_is_found_among_others(account):
    futures = [account.echo(0), None, object(), account.echo(0)]
    assert futures.index(futures[3]) == 3
    assert len(set(futures)) == 4
    assert ".result()" in str(futures[0])


def test_the_standard_library_and_dask_may_test_a_future(account):
    future = account.echo(0)
    assert collections.UserList([0, future]).index(future) == 1
    assert dask.delayed(id)(future).key
    assert dask.core.get({"x": future}, "x") is future
    assert eval("bool(future)", {"__name__": "distributed.client", "future": future})


def test_a_failed_future_in_a_variable_is_logged_once_after_its_cell(simulated, account, caplog):
    end_cell()  # the futures of earlier tests
    future = account.echo()
    simulated.sleep(1)
    caplog.clear()
    end_cell()
    end_cell()
    assert caplog.text.count("has not been retrieved yet") == 1
    assert isinstance(future.exception(), TypeError)


def test_actor_is_not_a_base_class(simulated):
    class Counter(sl.Actor):
        pass

    for mistake in (Counter, lambda: sl.Actor(Account), lambda: simulated.actor(Counter)):
        with pytest.raises((TypeError, sl.InvalidSpec), match="Write an ordinary class"):
            mistake()


@pytest.mark.parametrize("is_entity", [False, True])
def test_a_genserver_that_tries_a_stored_call_is_advised_to_await_it(simulated, is_entity):
    class Payments:
        charges = 0

        def __init__(self, key=None):
            pass

        def pay(self):
            self.charges += 1

    class Kiosk(sl.GenServer):
        def init(self, payments):
            return payments

        async def handle_call(self, request, sender, payments):
            try:
                sl.call_later(0, payments.pay)
            except sl.SuperlearnerError as error:
                await payments.pay()
                return sl.Reply(str(error), payments)

    if is_entity:
        payments = simulated.actors(Payments, name="payments", shards=1)["ann"]
    else:
        payments = simulated.actor(Payments, name="payments")
    advice = simulated.create_sandbox("kiosk", sl.child(Kiosk, payments, name="kiosk")).call("kiosk", "pay")
    assert "await actor.method()" in advice
    assert "send_after" not in advice
    assert payments.charges == 1


def test_actors_and_genservers_are_told_apart(simulated, account):
    with pytest.raises(AttributeError, match="Its init is not a constructor"):
        account.balance().result()

    account.remind().result()
    simulated.sleep(1)
    [event] = simulated.events(kind="misuse")
    assert "use call_later()" in event.detail["text"]

    simulated.create_sandbox("shop", sl.GenServer)
    with pytest.raises(sl.NoProcess, match="does not run an actor"):
        simulated.actor("shop")


def test_the_frames_of_a_refusal_end_at_the_users_line(account):
    assert account.schedule().exception().__notes__[-1].count("  File ") == 1
