"""The threads of a simulated actor can set and cancel its timers while its method runs."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import superlearner as sl
from superlearner.errors import Unsupported
from superlearner.testing import VirtualCluster


def in_thread(work):
    thread = threading.Thread(target=work)
    thread.start()
    thread.join()


def test_threads_and_pools_set_and_cancel_the_timers_of_their_own_actor():
    class Alarm:
        def __init__(self):
            self.rung = []
            in_thread(lambda: sl.call_later(1, self.ring, "init"))

        def ring(self, why):
            self.rung.append(why)

        def set(self):
            in_thread(lambda: sl.call_later(2, self.ring, "thread"))
            in_thread(lambda: in_thread(lambda: sl.call_later(3, self.ring, "nested")))
            in_thread(sl.call_later(4, self.ring, "cancelled").cancel)
            with ThreadPoolExecutor(1) as pool:
                pool.submit(sl.call_later, 5, self.ring, "pool").result()

    with VirtualCluster(nodes=3) as cluster:
        alarms = [cluster.actor(Alarm, name=name, durable=True) for name in "ab"]
        for alarm in alarms:
            alarm.set().result()
        cluster.chaos.kill_sandbox("a")
        cluster.sleep(30)
        for alarm in alarms:
            assert alarm.rung == ["init", "thread", "nested", "pool"]


def test_a_pool_that_is_kept_sets_timers_only_while_a_method_waits_for_it():
    class Alarm:
        rung = 0

        def ring(self):
            self.rung += 1

        def set(self):
            threading.kept_pool.submit(sl.call_later, 1, self.ring).result()

    with ThreadPoolExecutor(1) as pool, pytest.MonkeyPatch.context() as patch, VirtualCluster() as cluster:
        patch.setattr(threading, "kept_pool", pool, raising=False)  # installed modules are shared with actors
        alarm = cluster.actor(Alarm)
        alarm.set().result()
        alarm.set().result()
        with pytest.raises(Unsupported, match="outlives its method"):
            pool.submit(sl.call_later, 1, print).result()
        cluster.sleep(3)
        assert alarm.rung == 2
