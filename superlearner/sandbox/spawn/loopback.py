"""A private connection to a spawned process, through a loopback port that any local user could connect to.

The process gets an `Invitation` on its standard input. Each side presents its own single-use key before it reads
anything else: a stranger may connect first, or take over the port after it was closed.
"""

import hmac
import socket
from typing import NamedTuple

HOST = "127.0.0.1"
KEY_SIZE = 32


class Invitation(NamedTuple):
    """What a process needs to connect to a `superlearner.sandbox.spawn.private_port.PrivatePort`."""

    port: int
    guest_key: bytes
    owner_key: bytes

    def connect(self) -> socket.socket:
        """Return an authenticated, blocking socket, or raise `OSError`. There is no timeout: the owner may be busy."""
        with socket.socket() as sock:
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            sock.connect((HOST, self.port))
            sock.sendall(self.guest_key)
            key = b""
            while len(key) < KEY_SIZE and (part := sock.recv(KEY_SIZE - len(key))):
                key += part
            if not hmac.compare_digest(key, self.owner_key):
                raise ConnectionRefusedError(f"port {self.port} does not belong to this node")
            return socket.socket(fileno=sock.detach())
