"""Output, timers, queued messages and metrics, while and after a sandbox gets another OS process."""

import asyncio

import pytest

import superlearner as sl
from superlearner import otp
from superlearner.testing import VirtualCluster


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=2) as simulated:
        yield simulated


class Alarm:
    rung = 0

    def say(self, text):
        print(text)  # noqa: T201

    def set(self, delay, other=None):
        self.handle = sl.call_later(delay, (other or self).ring)
        return self.handle

    def ring(self):
        self.rung += 1

    async def cancel_soon(self):
        asyncio.get_running_loop().call_later(0.2, self.handle.cancel)


def test_the_log_keeps_the_output_from_before_a_migration(cluster):
    alarm = cluster.actor(Alarm, name="alarm", durable=False)
    alarm.say("before").result()
    cluster.migrate_sandbox("alarm")
    alarm.say("after").result()
    assert [line for line in cluster.sandbox("alarm").logs().split() if line in ("before", "after")] == [
        "before",
        "after",
    ]


def test_a_timer_that_was_cancelled_outside_a_method_does_not_return_after_a_crash(cluster):
    alarm = cluster.actor(Alarm, name="alarm", durable=True, checkpoint=sl.Checkpoint(every=0.5))
    alarm.set(4).result()
    cluster.sleep(1)
    alarm.cancel_soon().result()
    cluster.sleep(2)
    cluster.chaos.kill_sandbox("alarm")
    cluster.sleep(2)
    assert alarm.rung == 0


def test_delayed_calls_are_still_counted_after_a_restart(cluster):
    sender, receiver = (cluster.actor(Alarm, name=name, durable=True) for name in ("sender", "receiver"))
    sender.set(3600, receiver).result()
    cluster.restart_sandbox("sender")
    cluster.destroy_sandbox("sender")
    cluster.sleep(0.1)
    assert "with 1 stored call unanswered" in " ".join(alert.summary for alert in cluster.alerts("firing"))


class Relay(otp.GenServer):
    def handle_call(self, target, sender, state):
        otp.cast(target, "hello")
        return otp.Reply(None, state)

    async def handle_cast(self, target, state):
        await otp.call(target, "hello", timeout=30)
        return otp.NoReply(state)


class SlowToRestore(otp.GenServer):
    def init(self):
        return 0

    async def restore(self, saved, state):
        await asyncio.sleep(5)
        return saved


@pytest.fixture
def relay(cluster):
    """A sandbox that passes messages on, while the sandbox ``slow`` is restarting."""
    cluster.create_sandbox("slow", SlowToRestore, node="alpha").checkpoint()
    relay = cluster.create_sandbox("relay", Relay)
    cluster.chaos.kill_sandbox("slow")
    cluster.sleep(0.2)
    return relay


def test_metrics_include_a_call_that_waits_for_the_start(cluster, relay):
    relay.cast("Relay", "slow/SlowToRestore")
    cluster.sleep(4)
    metrics = cluster.metrics()["alpha"][-1]["sandboxes"]["slow"]
    assert metrics["in_flight"] == 1
    assert metrics["oldest"] > 1


def test_a_cast_that_waits_for_the_start_is_counted_if_its_receiver_is_destroyed(cluster, relay):
    relay.call("Relay", "slow/SlowToRestore")
    cluster.sleep(0.2)
    cluster.destroy_sandbox("slow")
    cluster.sleep(0.2)
    assert [event.detail["dropped"] for event in cluster.events(kind="messages_dropped")] == [1]
