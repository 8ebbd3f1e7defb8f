"""The fast path for Dask's wire format, over real sockets and compared with Dask's own code."""

import asyncio
import socket
from contextlib import asynccontextmanager

import numpy as np
import pytest
from distributed.comm import CommClosedError, connect, listen
from distributed.comm.tcp import TCP
from distributed.protocol import Serialize, dumps, to_serialize
from distributed.protocol.utils import pack_frames
from hypothesis import given
from hypothesis import strategies as st
from tornado.iostream import IOStream, StreamClosedError

from superlearner.cluster.dask_compat.encoding import MessageReader, encode
from superlearner.cluster.dask_compat.streams import plain_writer, sole_reader
from superlearner.cluster.wire.faulty_comm import FaultyTCP
from tests.support.cluster.cluster_kit import run

PLAIN = st.recursive(
    st.none()
    | st.booleans()
    | st.integers(-(2**63), 2**64 - 1)
    | st.floats(allow_nan=False)
    | st.text()
    | st.binary(),
    lambda inner: (
        st.lists(inner, max_size=4).map(tuple) | st.dictionaries(st.text() | st.integers(0, 9), inner)
    ),
    max_leaves=12,
)
OPTIONS = {"deserialize": True, "deserializers": None, "allow_offload": False}


def as_dask_writes(message) -> bytes:
    packed = pack_frames(dumps(message))
    return len(packed).to_bytes(8, "little") + packed


def written(messages) -> bytes:
    return b"".join(piece for message in messages for piece in encode(message))


@asynccontextmanager
async def streams():
    left, right = socket.socketpair()
    pair = IOStream(left), IOStream(right)
    try:
        yield pair
    finally:
        for stream in pair:
            stream.close()


async def come_back(data: bytes, count: int, cuts=()):
    """Return `count` messages that were read from `data`, which arrives in pieces."""
    async with streams() as (here, there):
        reader = MessageReader(there)

        async def send():
            for begin, end in zip((0, *cuts), (*cuts, len(data)), strict=True):
                await here.write(data[begin:end])
                await asyncio.sleep(0)

        sending = asyncio.create_task(send())
        found = [await reader.read(**OPTIONS) for _ in range(count)]
        await sending
        return found


@given(PLAIN)
def test_plain_message_encoding_matches_dask(message):
    assert b"".join(encode(message)) == as_dask_writes(message)


@given(st.lists(PLAIN, min_size=1, max_size=5), st.data())
def test_messages_survive_any_fragmentation(messages, data):
    sent = written(messages)
    cuts = sorted(data.draw(st.sets(st.integers(1, len(sent) - 1), max_size=6)))
    assert run(come_back(sent, len(messages), cuts)) == messages


@pytest.mark.parametrize("size", [0, 1, 16_350, 16_357, 16_358, 16_365, 16_400, 65_536, 3_000_000])
def test_message_of_any_length_round_trips_between_small_ones(size):
    messages = [("before",), b"x" * size, ("after",)]
    assert run(come_back(written(messages), 3)) == messages


@pytest.mark.parametrize("length", [1, 10, 2_000, 1_000_000])
def test_arrays_own_their_memory(length):
    async def work():
        async with two_ends() as (here, there):
            arrays = [np.arange(length) + n for n in range(3)]
            await here.write({"op": "take", "arrays": [to_serialize(array) for array in arrays], "end": "x"})
            await here.write("after")
            got = await there.read()
            assert got["op"] == "take"
            for array, wanted in zip(got["arrays"], arrays, strict=True):
                assert (array == wanted).all()
                assert array.flags.writeable  # as Dask promises
            assert await there.read() == "after"

    run(work())


@asynccontextmanager
async def two_ends():
    accepted: asyncio.Queue = asyncio.Queue()
    async with listen("faulty://127.0.0.1:0", accepted.put) as listener:
        here = await connect(listener.contact_address)
        there = await accepted.get()
        try:
            yield here, there
        finally:
            here.abort()
            there.abort()


def test_wire_format_interoperates_with_dask():
    async def work():
        accepted: asyncio.Queue = asyncio.Queue()
        async with listen("faulty://127.0.0.1:0", accepted.put) as listener:
            dask = await connect(listener.contact_address.replace("faulty", "tcp"))
            ours = await accepted.get()
            assert type(dask) is TCP
            assert type(ours) is FaultyTCP
            message = {"op": "ask", "ids": (1, 2), "body": b"x" * 100_000}
            ours.write_plain(message)
            assert await dask.read() == message
            await dask.write(message)
            assert await ours.read() == message
            dask.abort()
            ours.abort()

    run(work())


def test_dask_comm_switches_to_the_fast_path_with_unread_messages():
    async def work():
        accepted: asyncio.Queue = asyncio.Queue()
        async with listen("tcp://127.0.0.1:0", accepted.put) as listener:
            dask = await connect(listener.contact_address)
            ours = await accepted.get()
            messages = ["first", (1, b"x" * 100_000), *((n, b"small") for n in range(3000))]
            for message in messages:
                await dask.write(message)
            assert await ours.read() == "first"
            read, write = sole_reader(ours), plain_writer(ours)
            assert [await read() for _ in messages[1:]] == messages[1:]
            write(("reply", b"body"))
            assert await dask.read() == ("reply", b"body")
            dask.abort()
            with pytest.raises(CommClosedError):
                await read()
            with pytest.raises(CommClosedError):
                write("into the void")

    run(work())


def test_non_plain_message_is_rejected_and_connection_stays_open():
    async def work():
        async with two_ends() as (here, there):
            for wrong in (2**70, {1, 2}, Serialize(1), object()):
                with pytest.raises((TypeError, OverflowError)):
                    here.write_plain(wrong)
            here.write_plain("right")
            assert await there.read() == "right"

    run(work())


def test_truncated_message_closes_the_stream():
    async def work():
        async with streams() as (here, there):
            await here.write(written([b"x" * 100])[:50])
            here.close()
            with pytest.raises(StreamClosedError):
                await MessageReader(there).read(**OPTIONS)

    run(work())


def test_closed_connection_rejects_reads_and_writes():
    async def work():
        async with two_ends() as (here, there):
            there.abort()
            with pytest.raises(CommClosedError):
                await here.read()
            with pytest.raises(CommClosedError):
                here.write_plain("into the void")
            with pytest.raises(CommClosedError):
                await here.read()

    run(work())


def test_cancelled_read_closes_the_connection():
    async def work():
        async with two_ends() as (here, there):
            reading = asyncio.create_task(there.read())
            await asyncio.sleep(0)
            reading.cancel()
            await asyncio.gather(reading, return_exceptions=True)
            assert there.closed()
            with pytest.raises(CommClosedError):
                await here.read()

    run(work())
