"""Frames arrive whole, in order, within their limit."""

import asyncio
import os
import resource
import socket
from contextlib import contextmanager

import pytest
import uvloop

from superlearner.sandbox.payloads.blob import Blob
from superlearner.sandbox.payloads.parcel import Parcel
from superlearner.sandbox.payloads.payload import dumps_message
from superlearner.sandbox.protocol.blob_exchange import WINDOW
from superlearner.sandbox.protocol.frames import HIGH_WATER, FrameError, FrameStream, pack


async def pair(limit=10 * 2**20):
    left, right = socket.socketpair()
    inbox, closed = asyncio.Queue(), asyncio.get_running_loop().create_future()
    sender = await FrameStream.open(left, print, print, limit)
    receiver = await FrameStream.open(right, inbox.put_nowait, closed.set_result, limit)
    return sender, receiver, inbox, closed


@pytest.fixture(params=[asyncio.SelectorEventLoop, uvloop.new_event_loop], ids=["asyncio", "uvloop"])
def run(request):
    with asyncio.Runner(loop_factory=request.param) as runner:
        yield lambda test: runner.run(asyncio.wait_for(test(), 20))


@pytest.mark.parametrize("size", [0, 1, 65_530, 65_536, 300_000, 5_000_000])
def test_frames_of_every_size_arrive_in_order(run, size):
    async def check():
        sender, receiver, inbox, closed = await pair()
        for number in range(5):
            sender.write([number, b"x" * size])
            sender.write([number, "small"])
        for number in range(5):
            assert await inbox.get() == [number, b"x" * size]
            assert await inbox.get() == [number, "small"]
        sender.close()
        assert await closed is None
        receiver.close()

    run(check)


def test_oversized_frame_is_rejected_and_stream_stays_open(run):
    async def check():
        sender, receiver, inbox, _ = await pair(limit=1000)
        with pytest.raises(FrameError, match="split it into smaller ones"):
            sender.write([b"x" * 1001])
        sender.write(["fine"])
        assert await inbox.get() == ["fine"]
        sender.close()
        receiver.close()

    run(check)


@pytest.mark.parametrize(
    "rubbish", [b"\xff\xff\xff\xff", b"\0\0\0\2\xc1\xc1"], ids=["too large", "no msgpack"]
)
def test_garbage_closes_the_stream_with_a_reason(run, rubbish):
    async def check():
        left, right = socket.socketpair()
        closed = asyncio.get_running_loop().create_future()
        await FrameStream.open(right, print, closed.set_result)
        with left:
            left.sendall(rubbish)
            assert await closed is not None

    run(check)


def test_a_peer_that_does_not_read_makes_the_writer_wait(run):
    async def check():
        sender, receiver, inbox, _ = await pair()
        receiver.pause_reading()
        while not sender.blocked:
            sender.write([b"x" * HIGH_WATER])
            await asyncio.sleep(0)
        sender.write(["later"])
        await asyncio.sleep(0)
        assert sender.queued > 0
        receiver.resume_reading()
        while await inbox.get() != ["later"]:
            pass
        assert not sender.blocked
        sender.close()
        receiver.close()

    run(check)


def test_a_closed_stream_drops_what_is_written(run):
    async def check():
        sender, receiver, _, closed = await pair()
        receiver.close()
        await closed
        while not sender.closed:  # noqa: ASYNC110 - the loop's own turns
            await asyncio.sleep(0)
        sender.write(["nobody reads this"])
        assert sender.queued == 0

    run(check)


@pytest.mark.parametrize("callback", ["connection_made", "get_buffer"])
def test_an_error_in_a_callback_closes_the_stream_and_is_reported(run, monkeypatch, callback):
    async def check():
        left, right = socket.socketpair()
        closed = asyncio.get_running_loop().create_future()
        monkeypatch.setattr(FrameStream, callback, lambda *_: 1 / 0)
        with left:
            left.sendall(pack(["ping"]))
            (opened,) = await asyncio.gather(
                FrameStream.open(right, print, closed.set_result), return_exceptions=True
            )
            assert isinstance(opened, ZeroDivisionError) == (callback == "connection_made")
            assert isinstance(await closed, ZeroDivisionError)

    run(check)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("fails_at", [0, 200_000, 30_000_000], ids=["at once", "midway", "after a pause"])
def test_a_tcp_stream_that_cannot_finish_a_message_closes_and_reports_why(run, monkeypatch, fails_at):
    read = Blob.read

    def read_or_fail(blob, offset, size):
        if offset >= fails_at:
            raise MemoryError
        return read(blob, offset, size)

    async def check():
        with socket.create_server(("127.0.0.1", 0)) as server:
            left = socket.create_connection(server.getsockname())
            right, _ = server.accept()
        loop = asyncio.get_running_loop()
        received, sender_closed, receiver_closed = [], loop.create_future(), loop.create_future()
        sender = await FrameStream.open(left, print, sender_closed.set_result)
        await FrameStream.open(right, received.append, receiver_closed.set_result)
        parcel = Parcel.of([bytes(fails_at + 200_000)], [])
        monkeypatch.setattr(Blob, "read", read_or_fail)
        sender.write([parcel])
        sender.write(["later"])
        assert isinstance(await sender_closed, MemoryError)
        assert await receiver_closed is None
        assert received == []

    run(check)


@contextmanager
def no_free_descriptor():
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (3, before[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, before)


async def exchange(sender, inbox, values, parcels):
    """Send parcels between small frames, check that all arrive in order, and return which arrived as shared memory."""
    for number, parcel in enumerate(parcels):
        sender.write([parcel])
        sender.write([number])
    shared = []
    for number, value in enumerate(values):
        (parcel,) = await inbox.get()
        assert (parcel.load() == value, await inbox.get()) == (True, [number])
        shared.append(parcel.blob.fd is not None)
    return shared


@pytest.mark.slow_after(1)
def test_parcels_above_the_frame_limit_arrive_in_order(run):
    async def check():
        sender, receiver, inbox, _ = await pair(limit=100_000)
        values = [os.urandom(size) for size in [5_000_000, *[200_000] * 2 * WINDOW]]
        parcels = [dumps_message(value, "it") for value in values]
        # The receiver drops the descriptors. Unless this is root, the kernel also refuses to have many in transit.
        with no_free_descriptor():
            assert not any(await exchange(sender, inbox, values, parcels))
            unshared = [dumps_message(value, "it") for value in values]
        assert all(await exchange(sender, inbox, values, parcels))
        assert all(await exchange(sender, inbox, values, unshared))
        sender.close()
        receiver.close()

    run(check)


def test_a_peer_that_does_not_read_holds_few_descriptors(run):
    async def check():
        left, right = socket.socketpair()
        sender = await FrameStream.open(left, print, print)
        parcel = Parcel.of([bytes(200_000)], [])
        for _ in range(5 * WINDOW):
            sender.write([parcel])
        await asyncio.sleep(0)
        sender.abort()
        in_transit = []
        with right:
            while (received := socket.recv_fds(right, 2**16, 1))[0]:
                in_transit += received[1]
        for fd in in_transit:
            os.close(fd)
        assert len(in_transit) == WINDOW

    run(check)


def test_packing_counts_the_limit_in_bytes_of_the_frame():
    assert len(pack([b"x" * 10], limit=13)) == 17
    with pytest.raises(FrameError):
        pack([b"x" * 11], limit=13)
