"""A default actor or an entity behaves as a plain object does, through exceptions, stored calls, timers and kills.

The plain object is undone by `copy.deepcopy`, so it shares no code with savepoints.
"""

import asyncio
import copy
import itertools

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

import superlearner as sl
from superlearner.errors import NotSerializable
from superlearner.testing import VirtualCluster

#: The delay of every timer, in seconds; far more than all other steps of an example take.
DELAY = 100
SEEN = []


class Store:
    """Runs programs. Its subclasses supply the table, the variables, the timers and the stored calls."""

    def __init__(self, key=None):
        self.total = 0
        self.is_down = True
        self.table = self.new_table({key: [key] for key in range(4)})
        self.favourite = []
        self.handles = []
        self.results = []
        self.own_seen = self.seen()

    def open(self, log, padding):
        self.log = log
        self.padding = bytes(padding)

    def view(self):
        """Return the data, and for each list the first place that has the same object."""
        lists = [self.favourite, *self.table.values(), *self.by_id.values(), *self.queue, *self.seen()]
        identities = [next(place for place, other in enumerate(lists) if other is one) for one in lists]
        keys = list(self.table), list(self.by_id), len(self.queue), self.own_seen is self.seen()
        return self.total, list(map(list, lists)), identities, keys, list(self.results), len(self.handles)

    def receive(self, future):
        self.results.append("result")

    def set_down(self, is_down):
        self.is_down = is_down

    def run(self, program):
        for name, argument in program:
            getattr(self, f"_{name}")(argument)
        return self.total

    async def run_slowly(self, program):
        try:
            return self.run(program)
        finally:
            await asyncio.sleep(5)

    def _add(self, number):
        self.total += number + 1

    def _put(self, key):
        self.table[key] = [self.total]

    def _append(self, key):
        self.table.setdefault(key, []).append(self.total)

    def _delete(self, key):
        self.table.pop(key, None)

    def _share(self, key):
        self.favourite = self.table.get(key, [])

    def _change_shared(self, number):
        self.favourite.append(number)

    def _rebuild(self, key):
        self.table = self.new_table({key: self.favourite})

    def _order(self, key):
        self.by_id[key] = self.favourite = [self.total]
        self.queue.append(self.favourite)

    def _publish(self, key):
        self.seen().append(self.table.get(key, self.favourite))

    def _pay(self, key):
        self.by_id.get(key, []).append(self.total)

    def _dequeue(self, _):
        self.favourite = self.queue.pop(0) if self.queue else []

    def _take(self, _):
        self.results.clear()

    def _cancel(self, _):
        self.total += 100 * (bool(self.handles) and self.cancel(self.handles.pop()))

    def _raise(self, _):
        if self.is_down:
            raise ConnectionError

    def _spoil(self, key):
        if self.is_down:
            self.table[key + 10] = self.spoiled = Unpicklable()


class Unpicklable(list):
    def __reduce_ex__(self, protocol):
        raise TypeError("it cannot be pickled")

    def __deepcopy__(self, memo):
        return self


class Actor(Store):
    new_table = sl.DurableDict
    by_id = {}  # noqa: RUF012 - the case under test
    queue = []  # noqa: RUF012

    def seen(self):
        return SEEN

    def ask(self):
        self.log.wait().add_done_callback(self.receive)

    def _timer(self, program):
        # So that no timer has a successor; `test_periodic_jobs` covers those.
        method = self.run_with_timers if "timer" in dict(program) else self.run
        self.handles.append(sl.call_later(DELAY, method, program))

    def run_with_timers(self, program):
        self.run(program)

    def cancel(self, handle):
        return handle.cancel()

    def _tell(self, number):
        sl.call_later(0, self.log.note, (number, self.total))


class Plain(Store):
    new_table = dict

    def __init__(self):
        self.by_id = {}
        self.queue = []
        self.global_seen = []
        self.log = []
        super().__init__()
        self.timers = {}
        #: The failed calls: the timer's handle, if any, the program, and whether it was undone each time.
        self.failed = []
        self.last_handle = 0

    def seen(self):
        return self.global_seen

    def _timer(self, program):
        self.last_handle += 1
        self.timers[self.last_handle] = program
        self.handles.append(self.last_handle)

    def cancel(self, handle):
        self.failed = [call for call in self.failed if call[0] != handle]
        return self.timers.pop(handle, None) is not None

    def _tell(self, number):
        self.log.append((number, self.total))

    def call(self, program, *, is_direct=False, timer=None):
        """Return the result or the type of the exception."""
        before = copy.deepcopy(vars(self))
        try:
            outcome = self.run(program)
        except ConnectionError:
            outcome = ConnectionError
        is_undone = outcome is ConnectionError and not is_direct
        if hasattr(self, "spoiled") and not is_undone:
            outcome, is_undone = NotSerializable, True
        if is_undone:
            self.__dict__ = before
        if isinstance(outcome, type) and not is_direct:
            self.failed.append((timer, program, is_undone))
        return outcome


class Log:
    def __init__(self):
        self.notes = []

    def note(self, note):
        self.notes.append(note)

    async def wait(self):
        await asyncio.sleep(0.5)

    def forward(self, store, program):
        sl.call_later(0, store.run, program)


def outcome_of(future):
    error = future.exception(60)
    return future.result() if error is None else type(error)


class Comparison:
    def __init__(self, cluster, *, is_entity, padding):
        self.cluster = cluster
        self.log = cluster.actor(Log, name="log")
        if is_entity:
            self.actor = cluster.actors(Actor, name="store", shards=1)["it"]
        else:
            self.actor = cluster.actor(Actor, name="store")
        self.sandbox = "store-0-of-1" if is_entity else "store"
        self.actor.open(self.log, padding).result()
        self.plain = Plain()

    def direct(self, *programs):
        futures = [self.actor.run(program) for program in programs]
        assert list(map(outcome_of, futures)) == [self.plain.call(one, is_direct=True) for one in programs]

    def stored(self, program):
        self.log.forward(self.actor, program).result()
        self.plain.call(program)

    def kill(self):
        self.cluster.chaos.kill_sandbox(self.sandbox)

    def callback(self, program):
        """A callback changes the state between two calls, and a checkpoint has that when the second one begins."""
        self.actor.ask().result()
        self.cluster.sleep(4)
        self.plain.receive(None)
        self.direct(program)
        self.kill()

    def kill_during(self, first, second):
        """The checkpoint for the first reply is taken while the second call has made all its changes."""
        futures = self.actor.run(first), self.actor.run_slowly(second)
        assert outcome_of(futures[0]) == self.plain.call(first, is_direct=True)
        assert not futures[1].done()
        self.kill()
        assert outcome_of(futures[1]) == self.plain.call(second, is_direct=True)

    def fire_timers(self):
        self.cluster.sleep(DELAY)
        for handle in list(self.plain.timers):
            if (program := self.plain.timers.pop(handle, None)) is not None:
                self.plain.call(program, timer=handle)

    def retry(self):
        self.actor.set_down(False).result()
        self.plain.set_down(False)
        for call, expected in zip(self.cluster.failed_calls(), self.plain.failed.copy(), strict=True):
            timer, program, is_undone = expected
            if is_undone and expected in self.plain.failed:  # an earlier one may have cancelled it
                self.plain.failed.remove(expected)
                assert call.retry()
                self.cluster.wait_for_deliveries(timeout=60)
                self.plain.call(program, timer=timer)
        self.actor.set_down(True).result()
        self.plain.set_down(True)

    def check(self):
        self.cluster.wait_for_deliveries(timeout=60)
        assert self.actor.view().result() == self.plain.view()
        assert self.log.notes == self.plain.log
        failed = [(call.args[0], call.is_undone) for call in self.cluster.failed_calls()]
        assert failed == [(program, is_undone) for _, program, is_undone in self.plain.failed]


_NAMES = ["add", "put", "append", "delete", "share", "change_shared", "rebuild", "cancel", "tell"]
_NAMES += ["order", "publish", "pay", "dequeue", "take"]
_changes = st.tuples(st.sampled_from(_NAMES), st.integers(0, 4))
_endings = st.sampled_from([[], [("raise", 0)], [("raise", 0)], [("spoil", 0)], [("spoil", 0), ("raise", 0)]])


def _programs(parts):
    return st.builds(list.__add__, st.lists(parts, min_size=1, max_size=5), _endings)


def _with_timers(programs):
    return _programs(st.one_of(_changes, _changes, st.tuples(st.just("timer"), programs)))


programs = _with_timers(_with_timers(_programs(_changes)))
steps = st.one_of(
    st.tuples(st.just("direct"), programs, programs),
    st.tuples(st.just("stored"), programs),
    st.tuples(st.just("callback"), st.just([("take", 0)]) | programs),
    st.tuples(st.just("kill_during"), programs, programs),
    st.tuples(st.sampled_from(["kill", "fire_timers", "fire_timers", "retry"])),
)


@pytest.mark.slow
@pytest.mark.parametrize("is_entity", [False, True])
@pytest.mark.parametrize("examples", [10, pytest.param(50, marks=pytest.mark.full)])
def test_a_default_actor_behaves_as_a_plain_object(is_entity, examples):
    @settings(max_examples=examples)
    @given(steps=st.lists(steps, min_size=4, max_size=8), padding=st.sampled_from([0, 2**17]))
    @example(steps=[("callback", [("take", 0)])], padding=2**17)
    @example(steps=[("direct", [("order", 0)]), ("stored", [("pay", 0), ("raise", 0)])], padding=0)
    def compare(steps, padding):
        with VirtualCluster(nodes=2) as cluster:
            comparison = Comparison(cluster, is_entity=is_entity, padding=padding)
            for name, *arguments in itertools.chain(steps, [("fire_timers",), ("kill",)]):
                getattr(comparison, name)(*arguments)
                comparison.check()

    compare()
