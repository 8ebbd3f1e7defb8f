"""TLS connections: their keys, and that one connection's error is not attributed to another."""

import os
import pickle
import select
import socket
import ssl
from contextlib import ExitStack, suppress

import dask
import pytest
from distributed.security import Security

import superlearner as sl
from superlearner.cluster.storage.connection_file import security_from
from superlearner.cluster.wire.keys import new_keys
from superlearner.cluster.wire.tls import keep_errors_apart


def pair(stack: ExitStack, security: Security) -> tuple[ssl.SSLSocket, ssl.SSLSocket]:
    """Return both ends of a connection that do not block."""
    ends = []
    client, server = (stack.enter_context(end) for end in connected())
    for end, arguments, is_server in (
        (client, security.get_connection_args("client"), False),
        (server, security.get_listen_args("scheduler"), True),
    ):
        keep_errors_apart(arguments)
        end.setblocking(False)
        context = arguments["ssl_context"]
        ends.append(
            stack.enter_context(
                context.wrap_socket(end, server_side=is_server, do_handshake_on_connect=False)
            )
        )
    waiting = list(ends)
    while waiting:
        for end in list(waiting):
            with suppress(ssl.SSLWantReadError):
                end.do_handshake()
                waiting.remove(end)
    return ends[0], ends[1]


def connected() -> tuple[socket.socket, socket.socket]:
    """Return both ends of a TCP connection."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        client = socket.create_connection(listener.getsockname())
        return client, listener.accept()[0]


def test_a_healthy_connection_does_not_take_over_the_error_of_a_broken_one():
    with ExitStack() as stack:
        security = Security.temporary()
        _, healthy = pair(stack, security)
        client, broken = pair(stack, security)
        with pytest.raises(ssl.SSLWantReadError):
            client.recv(1)  # consumes the rest of the handshake, so that the connection closes cleanly
        client.close()
        select.select([broken], [], [])
        with suppress(BrokenPipeError, ConnectionResetError):  # depends on the system and on OpenSSL
            assert broken.recv(1) == b""
        with pytest.raises(ssl.SSLWantReadError):
            healthy.recv(1)


NOTE_LOADS = """
import ssl, time

load = ssl.SSLContext.load_default_certs
ssl.loaded_at = []

def noting(*arguments):
    load(*arguments)
    ssl.loaded_at.append(time.time())

ssl.SSLContext.load_default_certs = noting
"""


@pytest.mark.slow
@pytest.mark.full
def test_a_spawned_node_loads_the_system_certificates_before_its_lease_begins(tmp_path, monkeypatch):
    (tmp_path / "sitecustomize.py").write_text(NOTE_LOADS)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    with dask.config.set({"superlearner.start-method": "spawn"}), sl.Cluster(nodes=1) as cluster:
        with cluster.get_client() as client:
            (loaded_at,) = client.run(lambda: ssl.loaded_at).values()
        joined = next(event for event in cluster.events() if event.kind == "node_joined")
    assert max(loaded_at) < joined.at


def test_tls_contexts_are_made_once_per_process():
    security = security_from(new_keys())
    received = pickle.loads(pickle.dumps(security))
    for one in (security, received):
        contexts = [one.get_connection_args(role)["ssl_context"] for role in ("client", "worker")]
        assert contexts[0] is contexts[1]
        assert contexts[0].verify_mode == ssl.CERT_REQUIRED
        assert one.get_listen_args("worker")["ssl_context"] is one.get_listen_args("scheduler")["ssl_context"]
    with ExitStack() as stack:
        client, server = pair(stack, received)
        client.send(b"hello")
        select.select([server], [], [])
        assert server.recv(5) == b"hello"
