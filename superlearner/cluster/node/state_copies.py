"""Copies large states and segments from another node in blocks, with other messages in between."""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Sequence
from typing import Any, Protocol

from superlearner.core.durability.checkpoints import CheckpointVersion, Content
from superlearner.core.durability.segments import SegmentId, ids_in, size_of
from superlearner.sandbox.state_files import BLOCK, StateFile

#: Maximum number of block requests in flight.
BLOCKS_AHEAD = 16


class Writer(Protocol):
    """What `copy_blocks` writes to."""

    def write(self, data: bytes, /) -> Any:
        """Write all of `data`."""


async def copy_blocks(size: int, read: Callable[[int], Coroutine[Any, Any, bytes]], writer: Writer) -> None:
    """Write `size` bytes, fetching each block with ``read(offset)``."""
    ahead: deque[asyncio.Task[bytes]] = deque()
    try:
        for offset in range(0, size, BLOCK):
            ahead.append(asyncio.create_task(read(offset)))
            if len(ahead) == BLOCKS_AHEAD:
                await asyncio.to_thread(writer.write, await ahead.popleft())
        while ahead:
            await asyncio.to_thread(writer.write, await ahead.popleft())
    finally:
        for block in ahead:
            block.cancel()
        await asyncio.gather(*ahead, return_exceptions=True)


async def gather_segments(
    manifest: bytes,
    held: Sequence[CheckpointVersion],
    copy: Callable[[SegmentId], Awaitable[Content]],
    *,
    damaged: bool = False,
) -> tuple[Content, ...]:
    """Return the segments in a manifest; `copy` those that the `held` versions, newest first, do not have.

    `damaged`: whether the newest of them has lost a file.
    """
    if held and held[0].manifest == manifest and not damaged:
        return held[0].segments
    found = {id: content for version in held for id, content in version.contents().items()}
    # Small segments first: their owner replaces them soonest.
    for id in sorted((id for id in ids_in(manifest) if id not in found), key=size_of):
        found[id] = await copy(id)
    return tuple(found[id] for id in ids_in(manifest))


def segment_of(versions: Iterable[CheckpointVersion], id: SegmentId) -> Content:
    """Return a segment of one of these versions; raise `FileNotFoundError` if none has it."""
    for version in versions:
        if id in (ids := ids_in(version.manifest)):
            return version.segments[ids.index(id)]
    raise FileNotFoundError("a segment of the checkpoint is no longer on this node")


def state_of(versions: Iterable[CheckpointVersion], version: tuple[int, int]) -> StateFile | None:
    """Return the state file of version (epoch, seq), if it has one."""
    for one in versions:
        if one.version == version and isinstance(one.payload, StateFile):
            return one.payload
    return None


def changed_block(state: StateFile, before: StateFile | None, offset: int) -> bytes | None:
    """Return a block of a state; None if `before` has the same one."""
    block = state.read(offset)
    return None if before is not None and before.read(offset) == block else block
