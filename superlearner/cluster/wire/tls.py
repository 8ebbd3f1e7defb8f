"""Prevents OpenSSL errors from leaking between TLS connections.

When a system call fails under TLS, Python raises the error but leaves it in OpenSSL's per-thread queue. A healthy
connection may then read it and close, so one killed node disconnects others. Seen with conda's Python 3.12 to 3.14 and
OpenSSL 3.6: https://github.com/python/cpython/issues/148594
"""

import ssl
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import wraps
from typing import Any

from superlearner._util.dependencies import naming_old_dependencies
from superlearner.cluster.dask_compat import servers

#: Maximum bytes in a TLS record.
_RECORD = 2**14
#: Used only to clear the error queue.
_spare = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


def _forget_errors() -> None:
    """Clear this thread's OpenSSL error queue, as a side effect of a failing `set_ciphers`."""
    with suppress(ssl.SSLError):
        _spare.set_ciphers("none")


def _forgetting(method: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap a socket method to clear the error queue after an OSError; Python does so only for `SSLError`."""

    @wraps(method)
    def call(*args: Any) -> Any:
        try:
            return method(*args)
        except ssl.SSLError:
            raise
        except OSError:
            _forget_errors()
            raise

    return call


class _Socket(ssl.SSLSocket):
    read = _forgetting(ssl.SSLSocket.read)
    send = _forgetting(ssl.SSLSocket.send)
    do_handshake = _forgetting(ssl.SSLSocket.do_handshake)

    def recv_into(self, buffer: Any, nbytes: int | None = None, flags: int = 0) -> int:
        """Read all complete records in one call: Tornado's per-call overhead exceeds OpenSSL's per-record cost."""
        size = super().recv_into(buffer, nbytes, flags)
        if size == _RECORD and not self.getblocking():
            read: Any = ssl.SSLSocket.read  # with a buffer, it returns a count
            count = size
            with memoryview(buffer)[: nbytes or None] as view:
                try:
                    while count == _RECORD and size < len(view):
                        count = read(self, len(view) - size, view[size:])
                        size += count
                except ssl.SSLWantReadError:
                    pass
                except OSError:  # the next call finds the connection broken
                    _forget_errors()
        return size


def keep_errors_apart(arguments: Mapping[str, Any]) -> None:
    """Patch the TLS context in the arguments of a Dask connector or Tornado server."""
    for context in (arguments.get("ssl_context"), arguments.get("ssl_options")):
        if isinstance(context, ssl.SSLContext):
            context.sslsocket_class = _Socket


def keep_errors_apart_in(server: Any) -> None:
    """Patch the TLS contexts of a Dask server, for new connections."""
    for arguments in (servers.connection_args(server), *servers.listener_args(server)):
        keep_errors_apart(arguments)


@naming_old_dependencies()  # on every kind of process, this is the first use of a recent Tornado
def make_unused_defaults() -> None:
    """Create Tornado's default TLS context in advance, for example before a fork.

    Tornado creates it once per process even though it is unused here. Loading the system certificates takes 30 ms on
    Linux, but seconds under Wine on a busy machine.
    """
    from tornado import netutil  # lazy, to keep script startup fast

    getattr(netutil, "_client_ssl_defaults", lambda: None)()
