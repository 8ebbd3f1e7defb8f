"""The files of a state directory: a magic line, a CRC-32, and the body, which for a checkpoint is msgpack.
A segment's file is just its content, as its name has the size and the checksum.

Each is written under a temporary name and renamed, so it is complete even if the process dies at any moment. After a
power cut that holds only for files that were synced; the checksum exposes the others.
"""

import contextlib
import os
import struct
import threading
import zlib
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, BinaryIO

import msgpack

from superlearner._util.os_compat.file_io import sync_folder, sync_handle, when_free, write_at_start
from superlearner._util.os_compat.own_files import NO_FOLLOW, open_own
from superlearner.core.durability.checkpoints import (
    CheckpointVersion,
    Content,
    DamagedCheckpoint,
)
from superlearner.core.durability.retention import Version
from superlearner.errors import SuperlearnerError
from superlearner.sandbox.state_files import BLOCK, MIN_STATE_FILE_SIZE, StateFolder

#: The prefix of files that are being written.
TEMPORARY = ".new-"
_MAGIC = b"superlearner 1\n"
#: Bytes of the magic and the checksum at the start of each file.
_SEALED = len(_MAGIC) + 4
#: Maximum bytes of the fields of a version before its payload.
_MAX_HEAD = 4096
#: The header of binary data in msgpack, with four bytes for its size.
_BINARY = struct.Struct(">BI")
_BIN32 = 0xC6
_MAX_BINARY = 2**32 - 1
_VERSION = struct.Struct(">QQ")
_SUFFIX = ".checkpoint"


def write_file(path: Path, body: bytes) -> None:
    """Write a file atomically."""
    with _replacing(path.as_posix()) as handle:
        _write_sealed(handle, body)


def open_stored(path: str | Path) -> BinaryIO:
    """Open a file for reading; raise OSError if another user may have put it there."""
    return open(path, "rb", opener=open_own)


def read_file(path: Path) -> bytes:
    """Return the body of a file; raise `SuperlearnerError` if its checksum is wrong."""
    with when_free(open_stored, path) as file:
        data = file.read()
    seal = data[:_SEALED]
    body = data[_SEALED:]
    _check(path, seal, zlib.crc32(body))
    return body


def has_format(path: Path) -> bool | None:
    """Return whether a file begins as ours do; None if it is too short or blank to tell, as after a power cut."""
    with open(path, "rb", opener=lambda name, flags: os.open(name, flags | NO_FOLLOW)) as file:
        start = file.read(len(_MAGIC)).rstrip(b"\0")
    if start == _MAGIC:
        return True
    return None if _MAGIC.startswith(start) else False


def sealed(body: bytes) -> bytes:
    """Return the content of a file with this body."""
    return _seal(zlib.crc32(body)) + body


def unsealed(data: bytes) -> bytes | None:
    """Return the body of a file's content; None if its checksum is wrong."""
    body = data[_SEALED:]
    return body if data[:_SEALED] == _seal(zlib.crc32(body)) else None


def checkpoint_name(version: Version) -> str:
    """Return the name of a checkpoint's file."""
    return f"{version[0]}-{version[1]}{_SUFFIX}"


def stored_versions(folder: str | Path) -> list[Version]:
    """Return the (epoch, seq) of each checkpoint file, newest first."""
    try:
        return versions_in(os.listdir(folder))  # noqa: PTH208 - a path for each costs more than the listing
    except FileNotFoundError:
        return []


def versions_in(names: Iterable[str]) -> list[Version]:
    """Return the (epoch, seq) of each name of a checkpoint, newest first."""
    parts = (name.removesuffix(_SUFFIX).partition("-") for name in names if name.endswith(_SUFFIX))
    found = [(int(epoch), int(seq)) for epoch, _, seq in parts if epoch.isdecimal() and seq.isdecimal()]
    return sorted(found, reverse=True)


def write_checkpoint(path: str, version: CheckpointVersion, reused: str | None, *, sync: bool) -> None:
    """Write a version atomically, into the file `reused` if given. With `sync` it gets its name only once synced."""
    with _replacing(path, reused) as handle:
        if version.large:
            _write_large(handle, version)
        else:
            # The default buffer is so large that each use would map and unmap memory.
            _write_sealed(handle, msgpack.packb(version.head(), buf_size=version.size + _MAX_HEAD))
        if sync:
            sync_handle(handle)
    if sync:
        sync_folder(path.rpartition("/")[0])


def write_segment(path: str, content: Content, *, sync: bool) -> None:
    """Write a segment atomically; with `sync` its name still needs `sync_folder`."""
    with _replacing(path) as handle:
        blocks = [content] if isinstance(content, bytes) else content.blocks()
        for block in blocks:
            write_all(handle, block)
        if sync:
            sync_handle(handle)


def read_checkpoint(path: Path, states: StateFolder | None) -> CheckpointVersion | None:
    """Return the version in a file, without segments, a large state in a file of `states`; None if it is damaged."""
    found = None
    try:
        if states is not None and path.stat().st_size >= MIN_STATE_FILE_SIZE + _MAX_HEAD:
            with contextlib.suppress(OSError):  # no disk space: read it into memory
                found = _read_large(path, states)
        found = found or CheckpointVersion(**msgpack.unpackb(read_file(path)))
    except OSError, MemoryError:
        raise  # not evidence of corruption
    except Exception:
        return None
    # After a power cut a reused file may have its new name and its old content.
    return found if checkpoint_name(found.version) == path.name else None


def peek_checkpoint(path: Path) -> CheckpointVersion | None:
    """Return the version in a file as `read_checkpoint` does, but neither read nor verify a large state."""
    if path.stat().st_size < MIN_STATE_FILE_SIZE + _MAX_HEAD:
        return read_checkpoint(path, None)
    with open_stored(path) as file:
        file.seek(_SEALED)
        fields, start, size = _before_payload(file.read(_MAX_HEAD))
        file.seek(_SEALED + start + size)
        return CheckpointVersion(payload=b"", **fields, **_after_payload(file.read()))


def damaged(
    sandbox: str, version: Version, why: str = "", kind: type[DamagedCheckpoint] = DamagedCheckpoint
) -> CheckpointVersion:
    """Return a placeholder for a version that exists but cannot be read."""
    return kind(sandbox, *version, at=0.0, size=0, checksum=1, payload=b"", why=why)


def raise_version(path: str, version: Version) -> None:
    """Overwrite an existing file with an (epoch, seq), in place, unless it has a later one."""
    whole = sealed(_VERSION.pack(*version))
    handle = open_own(path, os.O_RDWR)
    try:
        content = os.read(handle, len(whole) + 1)
        if (body := unsealed(content)) is None or _VERSION.unpack(body) < version:
            write_at_start(handle, whole)
            if len(content) > len(whole):
                os.ftruncate(handle, len(whole))
    finally:
        os.close(handle)


def read_version(path: str) -> Version:
    """Return what `raise_version` wrote; (0, 0) if that is missing or damaged."""
    try:
        return _VERSION.unpack(read_file(Path(path)))
    except FileNotFoundError, SuperlearnerError:
        return 0, 0


def write_all(handle: int, data: bytes) -> None:
    """Write all of `data`."""
    left = memoryview(data)
    while left:
        left = left[os.write(handle, left) :]


@contextlib.contextmanager
def _replacing(path: str, reused: str | None = None) -> Iterator[int]:
    """Open a file for writing that replaces `path` at the end of the block."""
    # Hot path of durable replies: no random name, and no `Path` objects.
    folder, _, name = path.rpartition("/")
    temporary = f"{folder}/{TEMPORARY}{threading.get_native_id()}-{name}"
    if reused is not None:
        with contextlib.suppress(FileNotFoundError, PermissionError):  # removed meanwhile, or open on Windows
            os.replace(reused, temporary)  # noqa: PTH105
    handle = open_own(temporary, os.O_WRONLY | os.O_CREAT)
    # A backup has pinned it. Checked after the rename, from which on no link can be added under the old name.
    if reused is not None and os.fstat(handle).st_nlink > 1:
        os.close(handle)
        Path(temporary).unlink()
        handle = open_own(temporary, os.O_WRONLY | os.O_CREAT)
    try:
        try:
            yield handle
        finally:
            os.close(handle)
        when_free(os.replace, temporary, path)
    except BaseException:
        Path(temporary).unlink(missing_ok=True)
        raise


def _write_sealed(handle: int, body: bytes) -> None:
    whole = sealed(body)
    # Never truncate to 0 first: ext4 (auto_da_alloc) would then wait for the disk when the file is closed.
    os.ftruncate(handle, len(whole))
    write_all(handle, whole)


def _write_large(handle: int, version: CheckpointVersion) -> None:
    """Write a version as `_write_sealed` would write its msgpack, in blocks."""
    checksum = 0
    size = _SEALED
    os.lseek(handle, size, os.SEEK_SET)
    for piece in _packed(version):
        checksum = zlib.crc32(piece, checksum)
        size += len(piece)
        write_all(handle, piece)
    os.ftruncate(handle, size)
    os.lseek(handle, 0, os.SEEK_SET)
    write_all(handle, _seal(checksum))


def _packed(version: CheckpointVersion) -> Iterator[bytes]:
    """Yield the fields of a version as msgpack, its large state in blocks."""
    pack = msgpack.Packer().pack
    fields = version.head()
    yield msgpack.Packer().pack_map_header(len(fields))
    for name, value in fields.items():
        yield pack(name)
        if name != "payload":
            yield pack(value)
        elif isinstance(version.payload, bytes) or version.size > _MAX_BINARY:
            raise OSError(f"a state of {version.size:,} bytes cannot be written in this format")
        else:
            yield _BINARY.pack(_BIN32, version.size)
            yield from version.payload.blocks()


def _read_large(path: Path, states: StateFolder) -> CheckpointVersion:
    """Return the version in a file, with its state in a file of `states`; raise if a checksum is wrong."""
    with open_stored(path) as file:
        seal = file.read(_SEALED)
        head = file.read(_MAX_HEAD)
        fields, start, size = _before_payload(head)

        # The payload
        file.seek(_SEALED + start)
        checksum = zlib.crc32(head[:start])
        with states.new() as writer:
            while writer.size < size and (block := file.read(min(BLOCK, size - writer.size))):
                checksum = zlib.crc32(block, checksum)
                writer.write(block)

            # The fields after it
            rest = file.read()
            _check(path, seal, zlib.crc32(rest, checksum))
            fields |= _after_payload(rest)
            return CheckpointVersion(payload=writer.finish(size, fields["checksum"]), **fields)


def _before_payload(head: bytes) -> tuple[dict[str, Any], int, int]:
    """Return the fields before a large payload, with its offset and size."""
    unpacker = msgpack.Unpacker()
    unpacker.feed(head)
    unpacker.read_map_header()
    fields = {}
    while (name := unpacker.unpack()) != "payload":
        fields[name] = unpacker.unpack()
    _, size = _BINARY.unpack_from(head, unpacker.tell())
    return fields, unpacker.tell() + _BINARY.size, size


def _after_payload(rest: bytes) -> dict[str, Any]:
    unpacker = msgpack.Unpacker()
    unpacker.feed(rest)
    return {name: unpacker.unpack() for name in unpacker}


def _check(path: Path, seal: bytes, checksum: int) -> None:
    if seal != _seal(checksum):
        raise SuperlearnerError(f"The file {path} is damaged: its checksum is wrong.")


def _seal(checksum: int) -> bytes:
    return _MAGIC + checksum.to_bytes(4, "big")
