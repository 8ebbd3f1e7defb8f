"""The limits on sandboxes' output, at the node and in the cell."""

import asyncio

from hypothesis import given
from hypothesis import strategies as st

from superlearner.cluster.client.output.cell_output import MAX_OVERWRITTEN, MAX_PER_CELL, CellText
from superlearner.cluster.node.output_feed import WINDOW, OutputFeed


class RecordingChannel:
    def __init__(self):
        self.data = b""
        self.stamp = 0

    def push(self, message):
        _, _, self.stamp, data = message
        self.data += data

    def answer(self, *_):
        pass


def test_a_client_gets_one_window_per_request_and_misses_nothing_in_between():
    feed = OutputFeed()
    channel = RecordingChannel()
    window = b"x" * WINDOW

    async def follow_once():
        request = asyncio.create_task(feed.follow(channel, 1, "hall", "", channel.stamp, 1000))
        await asyncio.sleep(0)
        feed.write("bank", b"not followed")
        feed.write("hall", window)
        feed.write("hall", b"between")
        await request

    asyncio.run(follow_once())
    asyncio.run(follow_once())
    assert channel.data == window + b"between" + window


def test_output_that_the_node_has_dropped_is_marked():
    feed = OutputFeed()
    channel = RecordingChannel()
    feed.write("hall", b"dropped")
    feed.write("hall", b"x" * WINDOW)
    asyncio.run(feed.follow(channel, 1, "hall", "", 0, 1000))
    assert channel.data.startswith(b"(some output is omitted")


@given(st.lists(st.text("ab\n", max_size=5), max_size=10))
def test_every_line_is_named_however_the_output_is_split(pieces):
    text = CellText()
    shown = "".join(text.add("hall", piece) for piece in pieces)
    assert shown == "".join(f"[hall] {line}" for line in "".join(pieces).splitlines(keepends=True))


def test_many_sandboxes_share_the_limit_of_a_cell():
    text = CellText()
    shown = "".join(text.add(f"hall-{number}", "sold\n" * 100) for number in range(200))
    assert MAX_PER_CELL < len(shown) < MAX_PER_CELL + 200
    assert shown.count("omits further output of all sandboxes") == 1


def test_progress_bars_leave_room_for_the_result():
    text = CellText()
    shown = "".join(text.add(name, f"\r{step:60}") for step in range(2000) for name in ("hall", "bank"))
    assert "\n" not in shown
    assert text.add("hall", "sold out\n") == "\n[hall] sold out\n"


def test_an_endless_progress_bar_is_cut():
    shown = CellText().add("hall", f"{'#' * 1000}\r" * 5000)
    assert len(shown) < MAX_OVERWRITTEN + MAX_PER_CELL
    assert shown.count("omits further output") == 1
