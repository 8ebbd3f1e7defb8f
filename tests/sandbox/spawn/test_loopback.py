"""The connection of a spawned host: both sides authenticate, and large messages arrive in chunks."""

import asyncio
import os
import socket
from contextlib import ExitStack

import pytest

from superlearner.sandbox.payloads.parcel import Parcel
from superlearner.sandbox.payloads.payload import dumps_message, loads
from superlearner.sandbox.protocol.frames import FrameStream
from superlearner.sandbox.spawn.loopback import HOST, KEY_SIZE
from superlearner.sandbox.spawn.private_port import MAX_STRANGERS, PrivatePort


def test_wrong_keys_and_silent_connections_neither_enter_nor_keep_the_guest_out():
    async def check(sockets):
        async with PrivatePort() as port:
            address = (HOST, port.invitation.port)
            silent = [
                sockets.enter_context(socket.create_connection(address)) for _ in range(2 * MAX_STRANGERS)
            ]
            with pytest.raises(ConnectionError):
                await asyncio.to_thread(port.invitation._replace(guest_key=bytes(KEY_SIZE)).connect)
            assert not port.connected.done()
            guest = sockets.enter_context(await asyncio.to_thread(port.invitation.connect))
            assert sockets.enter_context(await port.connected).getpeername() == guest.getsockname()
        assert {sock.recv(1) for sock in silent} == {b""}

    with ExitStack() as sockets:
        asyncio.run(check(sockets))


def test_guest_refuses_a_port_that_lacks_the_owners_key():
    async def check():
        async with PrivatePort() as port:
            await asyncio.to_thread(port.invitation._replace(owner_key=bytes(KEY_SIZE)).connect)

    with pytest.raises(ConnectionRefusedError, match="does not belong to this node"):
        asyncio.run(check())


def test_message_above_the_frame_limit_arrives_although_its_sender_closes_with_unread_input():
    content = os.urandom(2**24)

    async def check():
        async with PrivatePort() as port:
            guest = await asyncio.to_thread(port.invitation.connect)
        frames, ends = [], asyncio.Queue()
        node = await FrameStream.open(port.connected.result(), frames.append, ends.put_nowait, limit=2**20)
        host = await FrameStream.open(guest, lambda _: None, ends.put_nowait, limit=2**20)
        node.write(["ping"])
        host.write(["reply", dumps_message(content)])
        host.close()
        assert [await ends.get(), await ends.get()] == [None, None]
        return frames

    ((_, parcel),) = asyncio.run(check())
    assert isinstance(parcel, Parcel)
    assert loads(parcel) == content
