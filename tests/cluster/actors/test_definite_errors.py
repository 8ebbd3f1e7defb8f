"""An error that has passed through the user's code is never ``definite``: that code may have changed something."""

import asyncio
import threading

import pytest

import superlearner as sl
from superlearner.arsenal import AwaitedCluster, Params, operation
from superlearner.arsenal.error_responses import to_failure
from superlearner.errors import MethodRaised, NotSerializable, ProcessDied, SuperlearnerError
from superlearner.testing import VirtualCluster


class Account:
    def __init__(self, key):
        self.balance = 100

    def pay(self, shop):
        self.balance -= 10
        raise sl.NoSandbox("shop")  # a simulated plain method cannot wait for a call

    async def pay_async(self, shop):
        self.balance -= 10
        await shop.ping()

    async def pay_in_group(self, shop):
        async with asyncio.TaskGroup() as group:
            group.create_task(self.pay_async(shop))

    def fail_unpicklably(self):
        raise ValueError(threading.Lock())

    def pay_and_spoil(self, shop):
        shop.ping()
        self.pages = (page for page in ())

    def fail_at_length(self):
        raise sl.InvalidSpec("x" * 100_000)

    @property
    def statement(self):
        raise sl.NoSandbox("printer")

    def ping(self):
        pass


class Till(sl.GenServer):
    def handle_call(self, request, sender, state):
        raise sl.NoSandbox("printer")


@operation("POST", "/closings", access="operate", timeout=5.0, errors=[sl.NoSandbox])
async def close_twice(cluster: AwaitedCluster, params: Params) -> None:
    """Destroy an actor, and then fail to."""
    for _ in range(2):
        await cluster.destroy_sandbox("ann")


class Unloadable:
    def __reduce__(self):
        return int, ("not a number",)


@pytest.fixture
def simulated():
    with VirtualCluster(1) as cluster:
        yield cluster


@pytest.fixture
def closed_shop(simulated):
    shop = simulated.actor(Account, "shop", name="shop")
    simulated.destroy_sandbox("shop")
    return shop


@pytest.fixture(params=["actor", "concurrent", "entity"])
def account(request, simulated):
    if request.param == "entity":
        return simulated.actors(Account, name="accounts", shards=1)["ann"]
    options = {"durable": True} if request.param == "actor" else {"durable": False, "max_concurrency": 2}
    return simulated.actor(Account, "ann", name="ann", **options)


@pytest.mark.parametrize("method", ["pay", "pay_async"])
def test_the_refusal_of_a_nested_call_is_not_definite(account, closed_shop, method):
    assert closed_shop.ping().exception().definite
    error = getattr(account, method)(closed_shop).exception()
    assert isinstance(error, sl.NoSandbox)
    assert not error.definite
    assert f"passed through {method}()" in error.__notes__[0]
    assert account.balance == 90


def test_no_member_of_an_exception_group_is_definite(account, closed_shop):
    [error] = account.pay_in_group(closed_shop).exception().exceptions
    assert not error.definite


@pytest.mark.parametrize("method", ["fail_unpicklably", "fail_at_length"])
def test_the_substitute_for_an_exception_is_not_definite(account, method):
    error = getattr(account, method)().exception()
    assert isinstance(error, SuperlearnerError)
    assert not error.definite


@pytest.mark.parametrize("account", ["actor", "entity"], indirect=True)
def test_a_call_that_is_undone_is_not_definite(simulated, account):
    error = account.pay_and_spoil(simulated.actor(Account, "shop", name="shop")).exception()
    assert isinstance(error, NotSerializable)
    assert not error.definite
    assert "state is kept" not in str(error)


def test_the_error_of_a_property_is_not_definite(account):
    with pytest.raises(sl.NoSandbox) as raised:
        _ = account.statement
    assert not raised.value.definite


def test_an_error_before_the_method_stays_definite(account):
    error = account.pay(Unloadable()).exception()
    assert isinstance(error, NotSerializable)
    assert error.definite
    assert account.balance == 100


def test_the_cause_of_a_failed_call_is_not_definite(simulated, closed_shop):
    simulated.actor(Account, "ann", name="ann")
    with pytest.raises(MethodRaised) as by_name:
        simulated.sandbox("ann").call_method("pay", [closed_shop])
    with pytest.raises(ProcessDied) as handled:
        simulated.create_sandbox("till", Till).call("Till", "print")
    for error in (by_name.value, handled.value):
        assert isinstance(error.__cause__, sl.NoSandbox)
        assert (error.definite, error.__cause__.definite) == (False, False)


def test_only_a_built_in_operation_knows_that_it_had_no_effect(simulated):
    simulated.actor(Account, "ann", name="ann")
    simulated.ops.register(close_twice)
    try:
        with pytest.raises(sl.NoSandbox) as own:
            simulated.ops.close_twice()
    finally:
        simulated.ops.remove("close_twice")
    with pytest.raises(sl.NoSandbox) as built_in:
        simulated.ops.call_actor("ann", method="ping")
    assert [to_failure(raised.value).definite for raised in (own, built_in)] == [False, True]


def test_the_error_of_a_constructor_is_not_definite(simulated):
    class Opener:
        def __init__(self):
            raise sl.NoSandbox("bank")

    with pytest.raises(sl.NoSandbox) as raised:
        simulated.actor(Opener)
    assert not raised.value.definite
