"""The threads of a live view: one writer, no polling, and nothing left behind."""

import asyncio
import threading
from collections.abc import Callable
from typing import Any

import pytest

from superlearner.views.threads import InlineUpdater, Updater

NEVER = 3600.0


class Probe:
    """Counts what an `Updater` does, and on which threads; each count can be awaited."""

    def __init__(self, every: float = NEVER) -> None:
        self.changed = threading.Condition()
        self.draws: list[str] = []
        self.troubles: list[BaseException] = []
        self.live = Updater(self.draw, self.trouble, every=every, gather=0.01)

    def note(self, where: list[Any], what: Any) -> None:
        with self.changed:
            where.append(what)
            self.changed.notify_all()

    def draw(self) -> None:
        self.note(self.draws, threading.current_thread().name)

    def trouble(self, error: BaseException) -> None:
        self.note(self.troubles, error)

    def wait(self, condition: Callable[[], bool]) -> None:
        with self.changed:
            assert self.changed.wait_for(condition, timeout=5.0)


@pytest.fixture
def probe():
    probe = Probe()
    before = threading.active_count()
    probe.live.start()
    yield probe
    probe.live.close()
    assert threading.active_count() == before


def test_burst_is_coalesced_into_few_redraws_on_one_thread(probe):
    for _ in range(1000):
        probe.live.draw()
    probe.wait(lambda: bool(probe.draws))
    assert 1 <= len(probe.draws) < 100
    assert set(probe.draws) == {"superlearner-writer"}


def test_redraws_periodically_without_changes():
    probe = Probe(every=0.01)
    probe.live.start()
    probe.wait(lambda: len(probe.draws) >= 3)
    probe.live.close()


def test_work_runs_in_order_on_worker(probe):
    done: list[Any] = []
    for number in range(3):
        probe.live.do(lambda n=number: probe.note(done, (n, threading.current_thread().name)))
    probe.wait(lambda: len(done) == 3)
    assert done == [(n, "superlearner-worker") for n in range(3)]


def test_drawing_continues_while_work_blocks(probe):
    started = threading.Event()
    released = threading.Event()

    def block() -> None:
        started.set()
        released.wait()

    probe.live.do(block)
    try:
        assert started.wait(5.0)
        before = len(probe.draws)
        probe.live.draw()
        probe.wait(lambda: len(probe.draws) > before)
    finally:
        released.set()


def test_error_is_reported_and_not_fatal(probe):
    def fail() -> None:
        raise ValueError("broken")

    probe.live.do(fail)
    probe.wait(lambda: bool(probe.troubles))
    assert str(probe.troubles[0]) == "broken"
    done: list[Any] = []
    probe.live.do(lambda: probe.note(done, "still here"))
    probe.wait(lambda: bool(done))


def test_closing_twice_and_from_its_own_worker_is_safe(probe):
    closed = threading.Event()

    def close() -> None:
        probe.live.close()
        closed.set()

    probe.live.do(close)
    assert closed.wait(5.0)
    probe.live.close()
    assert probe.live.closed
    for thread in probe.live._threads:
        thread.join(5.0)


def test_work_after_close_is_dropped(probe):
    probe.live.close()
    probe.live.do(lambda: probe.note(probe.draws, "late"))
    assert probe.live._work.qsize() <= 1


def test_urgent_work_skips_the_queue(probe):
    healed = threading.Event()
    probe.live.do(lambda: healed.wait(8.0))
    probe.live.do(healed.set, urgent=True)
    assert healed.wait(5.0)


# -- Without threads -------------------------------------------------------------------------------


def test_without_threads_redraw_is_immediate_and_coalesced():
    drawn = []

    async def burst():
        again = asyncio.Event()

        def draw():
            if drawn:
                again.set()
            drawn.append(1)

        live = InlineUpdater(draw, drawn.append, gather=0.05)
        live.draw()
        assert drawn == [], "it was not started"
        live.start()
        for _ in range(1000):
            live.draw()
        assert drawn == [1]
        await again.wait()
        live.close()
        live.draw()

    asyncio.run(burst())
    assert drawn == [1, 1]


def test_without_threads_work_runs_inline_and_reports_errors():
    done, troubles = [], []
    live = InlineUpdater(lambda: None, troubles.append)
    live.do(lambda: done.append(1))
    live.do(lambda: 1 / 0)
    live.close()
    live.do(lambda: done.append(2))
    assert done == [1]
    assert [type(error) for error in troubles] == [ZeroDivisionError]
