"""TLS connections that do not take over each other's errors.

When a system call fails under TLS, Python raises the error but leaves it in OpenSSL's queue of the thread. There it may
be read as the error of the next connection, which is healthy, and is closed: one killed node takes others with it. See
https://github.com/python/cpython/issues/148594; met with Python 3.12 to 3.14 and OpenSSL 3.6, as conda installs them.
"""

from __future__ import annotations

import ssl
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import wraps
from typing import Any

from superlearner.cluster.dask_compat import servers

#: Maximum bytes in a TLS record.
_RECORD = 2**14
#: No connection uses it.
_spare = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


def _forget_errors() -> None:
    """Empty OpenSSL's queue of this thread: Python does so when a context refuses its ciphers."""
    with suppress(ssl.SSLError):
        _spare.set_ciphers("none")


def _forgetting(method: Callable[..., Any]) -> Callable[..., Any]:
    """Let a socket's method leave no error behind. Python empties the queue itself when it raises an `SSLError`."""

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
        """Receive all full records that have arrived: Tornado takes longer for each call than OpenSSL for a record."""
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
    """Prepare the context in the arguments of a Dask connector, or of Tornado's server."""
    for context in (arguments.get("ssl_context"), arguments.get("ssl_options")):
        if isinstance(context, ssl.SSLContext):
            context.sslsocket_class = _Socket


def keep_errors_apart_in(server: Any) -> None:
    """Prepare all new connections of a Dask server."""
    for arguments in (servers.connection_args(server), *servers.listener_args(server)):
        keep_errors_apart(arguments)


def make_unused_defaults() -> None:
    """Have Tornado make the context that it wants once in each process, though every connection here has its own.

    To read the machine's certificates takes 30 ms. It is better done before a process is forked, or needed.
    """
    from tornado import netutil  # not where this module is loaded: a script would wait for it

    getattr(netutil, "_client_ssl_defaults", lambda: None)()
