"""A blocking connection to a Dask server for small msgpack messages, in a process that does not import Dask.

The wire format is described in `superlearner.cluster.dask_compat.encoding`.
"""

import contextlib
import socket
import struct
import sys
from collections.abc import Mapping
from typing import Any

import msgpack

_HEAD = struct.Struct("QQQ")
#: Bytes of the first number of `_HEAD`, and of the other two.
_LENGTH = 8
_BEHIND = 16


class PlainComm:
    """Connects, and sends Dask's handshake; raises `OSError` if that fails or takes more than `timeout` seconds.

    `tls` comes from `superlearner.cluster.dask_compat.servers.tls_options`; None means no encryption.
    """

    def __init__(
        self,
        host: str,
        port: int,
        tls: Mapping[str, Any] | None,
        handshake: Mapping[str, Any],
        timeout: float,
    ) -> None:
        self._socket = socket.create_connection((host, port), timeout)
        self._timeout = timeout
        self._received = b""
        try:
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if tls is not None:
                self._socket = _encrypt(self._socket, tls)
            if self.read(timeout) is None:
                raise TimeoutError("the server sent no handshake")  # noqa: TRY301
            self.write(
                {"compression": None, "python": sys.version_info[:3], "pickle-protocol": 5, **handshake}
            )
        except BaseException:
            self.close()
            raise

    def write(self, message: Any) -> None:
        """Send a message."""
        body = msgpack.packb(message)
        self._socket.settimeout(self._timeout)
        self._socket.sendall(_HEAD.pack(_BEHIND + len(body), 1, len(body)) + body)

    def read(self, timeout: float) -> Any:
        """Return the next message, or None after `timeout` seconds; raise `OSError` if the connection has closed."""
        self._socket.settimeout(timeout)
        while len(self._received) < _HEAD.size or len(self._received) < self._first_size():
            try:
                data = self._socket.recv(2**16)
            except TimeoutError as error:
                if error.errno is not None:  # a kernel timeout: the connection is dead
                    raise
                return None
            if not data:
                raise ConnectionError("the server has closed the connection")
            self._received += data
        size = self._first_size()
        body = self._received[_HEAD.size : size]
        self._received = self._received[size:]
        return msgpack.unpackb(body, strict_map_key=False)

    def _first_size(self) -> int:
        return _LENGTH + int(_HEAD.unpack_from(self._received)[0])

    def close(self) -> None:
        """Close the connection."""
        self._socket.close()


def _encrypt(plain: socket.socket, tls: Mapping[str, Any]) -> socket.socket:
    """Authenticate both sides as ``distributed.Security`` does; certificates and key are paths or PEM strings."""
    import ssl

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False  # the CA is private to the cluster
    context.minimum_version, context.maximum_version = map(ssl.TLSVersion, tls["versions"])
    if tls["ciphers"]:
        context.set_ciphers(tls["ciphers"])
    context.load_verify_locations(**{"cadata" if "\n" in tls["ca_file"] else "cafile": tls["ca_file"]})
    with contextlib.ExitStack() as stack:

        def path(given: str) -> str:
            if "\n" not in given:
                return given
            import tempfile

            if sys.platform == "linux":  # a killed process leaves no key behind
                file = stack.enter_context(tempfile.TemporaryFile("w"))
                file.write(given)
                file.flush()
                return f"/proc/self/fd/{file.fileno()}"
            name = f"{stack.enter_context(tempfile.TemporaryDirectory())}/pem"
            with open(name, "w", encoding="ascii") as named:  # noqa: PTH123 - saves an import
                named.write(given)
            return name

        context.load_cert_chain(path(tls["cert"]), tls["key"] and path(tls["key"]))
    return context.wrap_socket(plain, server_hostname=tls["server_hostname"])
