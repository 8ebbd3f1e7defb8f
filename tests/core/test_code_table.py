"""The code table of a `DurableDict` holds only what its live records use."""

from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.durability.change_log import TAIL, ChangeLog
from superlearner.core.durability.code_table import CodeTable


@given(st.lists(st.tuples(st.integers(0, 3), st.sets(st.sampled_from("abcd")), st.booleans())))
def test_the_table_has_exactly_what_records_use(changes):
    table = CodeTable({3: "a", 7: "unused"})
    used = {}
    for number, names, prunes in changes:
        known = {name: index for index, name in table.objects.items()}
        used[number] = {known[name] if name in known else table.add(name): name for name in sorted(names)}
        table.use(number, tuple(used[number]))
        if prunes:
            table.prune()
            table.prune()
            assert table.objects == {index: name for one in used.values() for index, name in one.items()}


def test_a_log_without_its_segments_can_be_saved_again():
    log = ChangeLog()
    log.put(1, bytes(2 * TAIL))
    log.put(2, b"small")
    log.save({})
    log.put(1, None)
    log.drop_segments()
    assert (log.segments, log.size < TAIL) == ([], True)
    assert log.save({}).tail == {2: b"small"}
