"""Checkpoints of an actor's timers, in real processes: from other threads, and in forked children."""

import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import superlearner as sl
from superlearner.core.durability import checkpoint_pace
from superlearner.sandbox.actors.timers import Timers
from superlearner.sandbox.host import checkpointer
from tests.support.pace import scaled

pytestmark = pytest.mark.slow

OFTEN = sl.Checkpoint(every=0.05)


def until(condition):
    deadline = time.monotonic() + scaled(30)
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def newest(sandbox):
    return max(((version.epoch, version.seq) for version in sandbox.checkpoints().found), default=(0, 0))


class Reminders:
    def __init__(self):
        self.handles = []
        self.notes = sl.DurableDict()
        self.pid = os.getpid()

    def __getstate__(self):
        return vars(self) | {"forked": os.getpid() != self.pid}

    def __setstate__(self, state):
        vars(self).update(state, pid=os.getpid())

    def run(self, function):
        return function(self)

    def remind(self, number): ...

    def set(self, count):
        for _ in range(count):
            number = len(self.handles)
            self.handles.append(sl.call_later(3600, self.remind, [number]))
            self.notes["last"] = number

    def timers(self):
        return sorted(args[0][0] for _, args, _ in Timers.hosted.table.values())


@pytest.mark.parametrize("durable", [True, False])
def test_a_timer_that_a_thread_sets_or_cancels_is_saved(cluster, fresh, tmp_path, durable):
    fifo = tmp_path / "fifo"
    os.mkfifo(fifo)

    class Marker:
        """An argument of a timer that reports when a checkpoint pickles it."""

        def __reduce__(self):
            if threading.current_thread() is not threading.main_thread():
                return Marker, ()
            print("timer saved")  # noqa: T201
            return int, ()

    def start_threads(self):
        # Until the FIFO is opened, the thread runs only library code, so it is not listed as background work.
        def change(_):
            self.handles[0].cancel()
            sl.call_later(3600, self.remind, [1, Marker()])

        ThreadPoolExecutor(1).submit(fifo.read_text).add_done_callback(change)

    reminders = cluster.actor(Reminders, name=fresh, durable=durable, checkpoint=sl.Checkpoint(every=1))
    sandbox = cluster.sandbox(fresh)
    reminders.set(1).result()
    reminders.run(start_threads).result()
    sandbox.checkpoint()

    fifo.write_text("")
    until(lambda: "timer saved" in sandbox.logs())
    sandbox.restart()
    assert reminders.timers().result() == [1]


def test_a_timer_that_is_set_during_a_checkpoint_is_kept(cluster, fresh):
    class Intruder:
        """An argument of a timer that has a thread set another timer whenever it is pickled for a checkpoint."""

        def __reduce__(self):
            if threading.current_thread() is threading.main_thread() and (actor := Timers.hosted):
                thread = threading.Thread(target=sl.call_later, args=(3600, actor._process.state.remind, [7]))
                thread.start()
                thread.join()
                return int, ()
            return Intruder, ()

    reminders = cluster.actor(Reminders, name=fresh, checkpoint=sl.Checkpoint(every=None))
    sandbox = cluster.sandbox(fresh)
    reminders.run(lambda self: sl.call_later(3600, self.remind, [0, Intruder()])).result()
    sandbox.checkpoint()
    sandbox.checkpoint()
    sandbox.restore(*newest(sandbox))
    assert reminders.timers().result() == [0, 7]


def test_many_timers_are_saved_by_forked_checkpoints(cluster, fresh):
    def always_fork(_):
        checkpoint_pace.DELAY_FACTOR = 0
        checkpointer._FORK_FROM = 0

    reminders = cluster.actor(Reminders, name=fresh, checkpoint=OFTEN)
    sandbox = cluster.sandbox(fresh)

    def wait_for_a_checkpoint():
        before = newest(sandbox)
        reminders.run(lambda self: setattr(self, "changed_at", time.time())).result()
        until(lambda: newest(sandbox) > before)

    for expected in (range(1, 500), range(1, 1000)):
        reminders.run(always_fork).result()
        sandbox.checkpoint()
        reminders.run(lambda self: (self.set(500), self.handles[0].cancel(), time.sleep(0.2))).result()

        wait_for_a_checkpoint()  # this one may have been forked before the change
        wait_for_a_checkpoint()
        sandbox.restore(*newest(sandbox))
        assert reminders.forked
        assert reminders.notes == {"last": expected[-1]}
        assert reminders.timers().result() == list(expected)
