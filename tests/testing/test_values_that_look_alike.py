"""Values whose shortened texts are equal are still told apart."""

import threading
import time
from collections import Counter, deque
from types import SimpleNamespace

import pytest

from superlearner import DurableDict
from superlearner.otp import GenServer, self_, send_after
from superlearner.teaching.grading.comparable import comparable
from superlearner.testing import Network, explore
from superlearner.testing.differences import first_difference


def ticking(make, change, **options):
    class Member(GenServer):
        def init(self):
            send_after(self_(), "tick", 1)
            return {"data": make()}

        def handle_info(self, message, state):
            send_after(self_(), "tick", 1)
            change(state["data"])
            return state

    return Network(Member, nodes=2, **options).run()


def timers_fired(run):
    return sum(effect.kind == "timer" for effect in run.trace.frames[-1].effects)


@pytest.mark.parametrize(
    ("make", "change"),
    [
        (lambda: list(range(40)), lambda log: log.append(0)),
        (lambda: deque([0] * 100), lambda log: log.insert(50, 1)),
        (lambda: Counter(at=0.0), lambda clock: clock.update(at=1e-9)),
        (lambda: DurableDict(log=[0] * 100), lambda table: table["log"].append(0)),
        (lambda: SimpleNamespace(log=[0] * 100, lock=threading.Lock()), lambda state: state.log.append(0)),
    ],
)
def test_timeout_stops_at_the_first_change(make, change):
    run = ticking(make, change)
    run.timeout("alpha")
    assert timers_fired(run) == 1


def test_timeout_skips_timers_that_rebuild_an_equal_state():
    run = ticking(lambda: [[1]] * 2, lambda rows: rows.append(rows.pop().copy()))
    run.timeout("alpha")
    assert timers_fired(run) > 1


def test_timer_step_of_a_released_token_fires_the_same_timers():
    run = ticking(lambda: list(range(40)), lambda log: log.append(0))
    run.take("timer", "alpha", "change")
    assert len(run.states["alpha"]["data"]) == 100


def test_a_change_in_the_middle_of_a_long_list_is_progress():
    def change(log):
        log[50] = min(log[50] + 1, 2)

    run = ticking(lambda: [0] * 100, change, eventually=[lambda _: False])
    run.stabilize()
    assert run.trace.violation.stalled == 5, "stabilize, and two timers of each member"


def test_a_script_reproduces_what_the_debugger_rounds_away():
    class Member(GenServer):
        def handle_cast(self, message, state):
            self.at = time.monotonic()
            return state

    network = Network(Member, nodes=1)
    run = network.run()
    run.take("request", "alpha", ("now",), at=0.0001)
    assert "at=0.0001" in run.as_python()


def test_long_arrays_are_compared_in_full():
    numpy = pytest.importorskip("numpy")
    changed = numpy.zeros(5000)
    assert comparable(changed) == comparable(numpy.zeros(5000))
    changed[2500] = 1
    assert comparable(changed) != comparable(numpy.zeros(5000))


def test_failed_comparison_shows_where_the_values_differ():
    def scenario(cluster):
        wanted = list(range(100))
        got = {"log": [*range(50), -1, *range(51, 100)]}
        assert got["log"] == wanted, "the log is wrong"

    assert "first difference at [50]: -1 != 50" in str(explore(scenario, runs=1, progress=False))


@pytest.mark.parametrize(
    ("left", "right", "text"),
    [
        (1, 2, ""),
        ([0.1 + 0.2], [0.3], " at [0]: 0.30000000000000004 != 0.3"),
        ([1], [1, 2], " at [1]: only the right side has 2"),
        (Counter(tea=1), {}, " at ['tea']: only the left side has 1"),
        (set(range(99)), set(range(100)), ": only the right side has {99}"),
        ("x" * 200 + "a", "x" * 200, " at [200:230]: 'a' != ''"),
    ],
)
def test_first_difference(left, right, text):
    assert first_difference(left, right) == text
