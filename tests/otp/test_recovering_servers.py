"""A server with ``recover=True`` never restarts from `init`: the application exits instead, and only then."""

import asyncio

import pytest

from superlearner.errors import CheckpointFailed, ReloadFailed, StartFailed
from superlearner.otp import GenServer, Stop, child, supervisor
from tests.support.otp.conformance_kit import Doer, Trapping, running
from tests.support.otp.otp_kit import asynchronous


class Refusing(GenServer):
    def init(self):
        return Stop("no")


def till(cls=Doer, **options):
    return child(cls, 0, id="till", name="till", recover=True, **options)


def other(**options):
    return child(Doer, id="other", name="other", **options)


def branch(name, *children, **options):
    return supervisor(children, id=name, name=name, **options)


async def exits_with_the_till(rt):
    """Let the supervisors act, which takes no timer; return whether the application has exited."""
    for _ in range(100):
        await asyncio.sleep(0)
    if (await rt.tree()).status == "running":
        assert await rt.whereis("till") is None
        return False
    assert (await rt.wait()).startswith("process 'till' exited")
    return True


@pytest.mark.parametrize("restart", ["permanent", "transient", "temporary"])
@asynchronous
async def test_automatic_shutdown_is_final_unless_the_supervisor_is_permanent(restart):
    significant = other(restart="temporary", significant=True)
    shop = branch("shop", till(), significant, auto_shutdown="any_significant", restart=restart)
    async with running(shop) as rt:
        await rt.kill("other")
        assert await exits_with_the_till(rt) == (restart == "permanent")


@asynchronous
async def test_giving_up_is_a_crash_also_for_a_transient_supervisor():
    async with running(branch("shop", till(), other(), max_restarts=0, restart="transient")) as rt:
        await rt.kill("other")
        assert await exits_with_the_till(rt)


@pytest.mark.parametrize("restart", ["permanent", "transient"])
@pytest.mark.parametrize("kind", ["static", "dynamic"])
@pytest.mark.parametrize("shutdown", ["infinity", "brutal_kill"])
@asynchronous
async def test_restart_of_its_supervisor_is_a_crash(kind, restart, shutdown):
    async with running(branch("shop", kind=kind, shutdown=shutdown), other(), strategy="one_for_all") as rt:
        await rt.start_child("shop", till(restart=restart))
        await rt.kill("other")
        assert await exits_with_the_till(rt)


@pytest.mark.parametrize("shutdown", ["infinity", "brutal_kill"])
@pytest.mark.parametrize("kind", ["static", "dynamic"])
@asynchronous
async def test_terminating_its_supervisor_is_final(kind, shutdown):
    async with running(branch("shop", kind=kind, shutdown=shutdown)) as rt:
        await rt.start_child("shop", till())
        await rt.terminate_child("root", "shop")
        assert not await exits_with_the_till(rt)


@pytest.mark.parametrize("target", ["mall", "shop"])
@asynchronous
async def test_crash_of_an_ancestor_counts_even_if_its_reason_is_normal(target):
    shop = branch("shop", till(restart="transient"), restart="transient")
    async with running(branch("mall", shop)) as rt:
        await rt.crash(target, "shutdown")
        assert await exits_with_the_till(rt)


@pytest.mark.parametrize(
    "spec",
    [child(Refusing, recover=True), branch("shop", till(), child(Refusing))],
    ids=["server", "sibling"],
)
@asynchronous
async def test_failed_start_has_no_state_to_recover(spec):
    async with running() as rt:
        with pytest.raises(StartFailed):
            await rt.start_child("root", spec)
        assert not await exits_with_the_till(rt)


@asynchronous
async def test_no_snapshot_is_taken_while_it_outlives_its_supervisor():
    release = asyncio.Event()
    async with running(branch("shop", till(Trapping), restart="temporary")) as rt:
        await rt.cast("till", lambda _state: release.wait())
        await rt.kill("shop")
        assert await rt.which_children("root") == []
        with pytest.raises(CheckpointFailed, match="shutting down"):
            rt.snapshot()
        release.set()
        assert await exits_with_the_till(rt)


@pytest.mark.parametrize("fails", [False, True])
@pytest.mark.parametrize("recovered", [False, True])
@asynchronous
async def test_option_is_that_of_the_last_successful_reload(recovered, fails):
    def spec(recover):
        return child(Doer, id="till", name="till", recover=recover)

    async with running(spec(recovered)) as rt:
        if fails:
            with pytest.raises(ReloadFailed):
                await rt.reload(supervisor([spec(not recovered), child(Refusing)]))
        else:
            await rt.reload(supervisor([spec(not recovered)]))
        await rt.pause_supervision("root")
        await rt.kill("till")
        assert await exits_with_the_till(rt) == (recovered if fails else not recovered)
