"""The listening side of `superlearner.sandbox.spawn.loopback`."""

import asyncio
import hmac
import secrets
import socket
from contextlib import suppress
from typing import Self

from superlearner.sandbox.spawn.loopback import HOST, KEY_SIZE, Invitation

#: Maximum number of connections that have yet to present a key; one more displaces the oldest.
MAX_STRANGERS = 16


class PrivatePort:
    """A loopback port for one connection, from the holder of `invitation`. Use it in ``async with``."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._listener = socket.create_server((HOST, 0))
        self._listener.setblocking(False)
        _, port = self._listener.getsockname()
        self.invitation = Invitation(port, secrets.token_bytes(KEY_SIZE), secrets.token_bytes(KEY_SIZE))
        #: The authenticated, non-blocking socket. It is closed if the block raises.
        self.connected: asyncio.Future[socket.socket] = self._loop.create_future()
        self._checks: dict[asyncio.Task[None], socket.socket] = {}

    async def __aenter__(self) -> Self:
        self._accepting = asyncio.create_task(self._accept_all(), name="fork server port")
        # A socket may be closed only when the event loop no longer watches it.
        self._accepting.add_done_callback(lambda _: self._listener.close())
        return self

    async def __aexit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        tasks = [self._accepting, *self._checks]
        for task in tasks:
            task.cancel()
        succeeded = False
        try:
            await asyncio.wait(tasks)
            succeeded = error_type is None
        finally:
            if not succeeded and (guest := self._guest()) is not None:
                guest.close()

    def _guest(self) -> socket.socket | None:
        connected = self.connected
        if not connected.done() or connected.cancelled() or connected.exception():
            return None
        return connected.result()

    async def _accept_all(self) -> None:
        while not self.connected.done():
            try:
                sock, _ = await self._loop.sock_accept(self._listener)
            except ConnectionError:  # the peer has already left
                continue
            except OSError as error:
                if not self.connected.done():
                    self.connected.set_exception(error)
                return
            check = asyncio.create_task(self._check(sock), name="fork server key")
            self._checks[check] = sock
            check.add_done_callback(self._on_checked)
            for oldest in list(self._checks)[:-MAX_STRANGERS]:
                oldest.cancel()
            await asyncio.sleep(0)  # accepting does not yield while connections are waiting

    async def _check(self, sock: socket.socket) -> None:
        with suppress(OSError):
            sock.setblocking(False)
            key = b""
            while len(key) < KEY_SIZE and (part := await self._loop.sock_recv(sock, KEY_SIZE - len(key))):
                key += part
            if hmac.compare_digest(key, self.invitation.guest_key) and not self.connected.done():
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                sock.sendall(self.invitation.owner_key)
                self.connected.set_result(sock)

    def _on_checked(self, check: asyncio.Task[None]) -> None:
        sock = self._checks.pop(check)
        if sock is not self._guest():
            sock.close()
