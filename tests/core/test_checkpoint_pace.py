"""Large checkpoints take a bounded share of the time, however long each one takes."""

from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.durability.checkpoint_pace import DELAY_FACTOR, MAX_DELAY, MAX_DURATION, CheckpointPace


@given(st.lists(st.tuples(st.integers(0, 100), st.booleans()), max_size=20), st.integers(1, 20))
def test_pause_is_proportional_to_checkpoint_duration(takes, tick):
    pace, now, taken = CheckpointPace(), 0, []
    for seconds, confirmed in takes:
        while not pace.allows(now):
            now += tick
        if taken:
            began, took = taken[-1]
            assert now >= began + (
                MAX_DURATION if took is None else took + min(DELAY_FACTOR * took, MAX_DELAY)
            )
        pace.begin(now)
        taken.append((now, seconds if confirmed else None))
        if confirmed:
            assert seconds == 0 or not pace.allows(now + seconds - 1)
            now += seconds
            pace.end(now)


def test_duplicate_confirmation_counts_once():
    pace = CheckpointPace()
    pace.begin(0.0)
    pace.end(1.0)
    pace.end(50.0)
    assert pace.allows(11.0)
