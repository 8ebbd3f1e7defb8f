"""`explore` reports what has failed although no caller has seen it."""

import asyncio

import pytest

import superlearner as sl
from superlearner.testing import explore


def use_dask():
    from distributed import get_client

    return get_client().submit(abs, -1).result()


def use_worker():
    from distributed import get_worker

    return get_worker().name


def use_default_client():
    from distributed import default_client

    return default_client().ncores()


class Coordinator:
    value = None

    def start(self):
        self.value = use_dask()

    def fail(self):
        raise KeyError("tea")

    def by_timer(self, method):
        sl.call_later(0, getattr(self, method))

    def by_stored_call(self, me):
        sl.call_later(0, me.start)

    async def by_callback(self):
        asyncio.get_running_loop().call_soon(use_dask)

    def by_step(self, fn=use_dask):
        sl.submit(fn, then=self.done)

    def look_up(self, what):
        raise ValueError(f"No {what} found in Paris")

    def done(self, value):
        self.value = value


class Server(sl.GenServer):
    def handle_cast(self, request, state):
        use_dask()


def scenario_of(call, *, durable=True, check=lambda _: True):
    def scenario(cluster):
        coordinator = cluster.actor(Coordinator, name="coordinator", durable=durable)
        with cluster.chaos.explored():
            call(coordinator).result()
            cluster.wait_for_deliveries()
        cluster.sleep(1)
        assert check(coordinator)

    return scenario


def crashing_server(cluster):
    cluster.create_sandbox("app", sl.child(Server, name="server")).cast("server", "go")
    cluster.sleep(1)


@pytest.fixture(autouse=True)
def _without_a_default_client(monkeypatch):
    """Hide the client of a cluster that other tests share."""
    monkeypatch.setattr("distributed.client._global_clients", {})


@pytest.mark.slow_after(2)
@pytest.mark.parametrize(
    "scenario",
    [
        pytest.param(scenario_of(lambda actor: actor.start()), id="call"),
        pytest.param(scenario_of(lambda actor: actor.by_timer("start")), id="timer"),
        pytest.param(scenario_of(lambda actor: actor.by_timer("start"), durable=False), id="dropped timer"),
        pytest.param(scenario_of(lambda actor: actor.by_stored_call(actor)), id="stored call"),
        pytest.param(scenario_of(lambda actor: actor.by_step()), id="task"),
        pytest.param(scenario_of(lambda actor: actor.by_step(use_worker)), id="worker"),
        pytest.param(scenario_of(lambda actor: actor.by_step(use_default_client)), id="default client"),
        pytest.param(scenario_of(lambda actor: actor.by_callback()), id="callback"),
        pytest.param(lambda cluster: cluster.actor(Coordinator).start().exception(), id="ignored error"),
        pytest.param(crashing_server, id="server"),
    ],
)
def test_code_that_needs_a_dask_client_gets_no_verdict(scenario):
    report = explore(scenario, runs=3)
    assert (report.outcome, "sl.submit()" in report.note) == ("unsupported", True)


def test_an_error_of_the_application_is_not_mistaken_for_dasks():
    def scenario(cluster):
        coordinator = cluster.actor(Coordinator)
        with cluster.chaos.explored():
            for what in ("clients", "worker"):
                assert isinstance(coordinator.look_up(what).exception(), ValueError)

    assert explore(scenario, runs=2).outcome == "passed"


FAILED = "\n  In coordinator, its timer for fail() failed: KeyError: 'tea'"


def test_a_pass_names_the_failed_calls():
    report = explore(scenario_of(lambda actor: actor.by_timer("fail")), runs=3)
    assert report.ok
    assert "Calls failed in 3 of 3 runs" in str(report)
    assert str(report).endswith(FAILED)


def test_a_counterexample_names_the_failed_calls():
    report = explore(
        scenario_of(lambda actor: actor.by_timer("fail"), check=lambda actor: actor.value), runs=3
    )
    assert f"Failed calls:{FAILED}" in str(report)
