"""Relays a client's channel to a node through the scheduler, for clients that can reach only the scheduler.

Each relayed channel has its own pair of connections, and its messages are forwarded unchanged and in order. When one
end closes, the other end gets the remaining messages and is then closed too. A channel therefore behaves as it does on
a direct connection, except that it also breaks when the scheduler exits.
"""

from __future__ import annotations

import asyncio
from collections.abc import Container
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from superlearner import setting
from superlearner.cluster.dask_compat.streams import disable_offload, drain
from superlearner.cluster.wire.channel import open_comm
from superlearner.cluster.wire.unix_socket import HANDSHAKE

if TYPE_CHECKING:
    from distributed.comm import Comm

#: RPC handlers: the scheduler's relay, and a node's reply with the id of its cluster and its Unix socket.
RELAY_OP = "superlearner_relay"
CLUSTER_ID_OP = "superlearner_cluster_id"
#: Seconds that the messages of a client that has disconnected may take to reach the node.
_LINGER = 5.0


async def open_relayed(scheduler: str, address: str, timeout: float, connection_args: dict[str, Any]) -> Comm:
    """Return a comm to the worker at `address` through `scheduler`; raise OSError if either is unreachable."""
    comm = await open_comm(scheduler, timeout, **connection_args)
    try:
        await comm.write({"op": RELAY_OP, "address": address, "reply": False})
        if (refusal := await comm.read()) is not None:
            raise ConnectionError(refusal)  # noqa: TRY301 - the comm is aborted below
    except BaseException:
        comm.abort()
        raise
    comm.remote_info.pop(HANDSHAKE, None)  # it describes the scheduler's process, not the node
    return comm


class Relay:
    """The scheduler's side, which connects only to the addresses in `workers`."""

    def __init__(self, workers: Container[str], connection_args: dict[str, Any]) -> None:
        self._workers = workers
        self._args = connection_args

    async def serve(self, comm: Comm, address: str) -> None:
        """Forward messages between a client and the worker at `address` until one of them disconnects."""
        try:
            with suppress(OSError):  # the client has disconnected
                try:
                    node = await self._connect(address)
                except OSError as error:
                    await comm.write(f"the scheduler cannot connect to it: {str(error) or 'timed out'}")
                else:
                    await _join(comm, node)
                await comm.close()
        finally:
            comm.abort()

    async def _connect(self, address: str) -> Comm:
        if address not in self._workers:
            raise ConnectionError("it is not a worker of this cluster")
        timeout = setting.get("connect-timeout") / 2  # the client must still be waiting for the reason
        async with asyncio.timeout(timeout):
            return await open_comm(address, timeout, deserialize=False, **self._args)


async def _join(client: Comm, node: Comm) -> None:
    """Confirm the connection to the client, and forward in both directions; close `node` at the end."""
    tasks: list[asyncio.Task[None]] = []
    try:
        await client.write(None)
        tasks += (asyncio.create_task(_forward(*ends)) for ends in ((client, node), (node, client)))
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        # The last messages of the side that has closed may still be unread.
        await asyncio.wait(tasks[:1] if client.closed() else tasks[1:], timeout=_LINGER)
    finally:
        for task in tasks:
            task.cancel()
        node.abort()
        await asyncio.gather(*tasks, return_exceptions=True)


async def _forward(source: Comm, sink: Comm) -> None:
    disable_offload(sink)
    with suppress(OSError):
        while True:
            await sink.write(await source.read(), on_error="raise")
            await drain(sink)  # backpressure: a slow reader must not fill the scheduler's memory
