"""Atomic file creation and replacement. A file gets the permissions of the file `like`, if one is given."""

import itertools
import os
import secrets
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from superlearner._util.os_compat.file_io import sync_handle, when_free


def create(path: Path, content: bytes, like: Path | None = None) -> bool:
    """Write a new file, whole or not at all. Return False, and change nothing, if the name is taken."""
    if os.path.lexists(path):
        return False
    with _temporary(path, content, like) as temporary:
        return _publish(temporary, path)


def replace(path: Path, content: bytes, like: Path | None = None) -> None:
    """Write a file, whole or not at all, replacing any file of that name."""
    with _temporary(path, content, like) as temporary:
        when_free(temporary.replace, path)


@contextmanager
def _temporary(path: Path, content: bytes, like: Path | None = None) -> Iterator[Path]:
    """Yield a finished file next to `path`."""
    temporary = path.with_name(f".{path.name}.{secrets.token_hex(4)}")
    try:
        with temporary.open("xb") as file:
            if like is not None:
                with suppress(OSError):  # it is gone, or the file system has no permissions
                    shutil.copymode(like, temporary)
            file.write(content)
            file.flush()
            sync_handle(file.fileno())
        yield temporary
    finally:
        temporary.unlink(missing_ok=True)


def create_numbered(path: Path, content: bytes, like: Path | None = None) -> Path:
    """Write a new file named `path`, else ``name_2.ext``, ``name_3.ext`` and so on; return which it is."""
    numbered = (path.with_name(f"{path.stem}_{number}{path.suffix}") for number in itertools.count(2))
    return next(free for free in itertools.chain([path], numbered) if create(free, content, like))


def _publish(temporary: Path, path: Path) -> bool:
    """Give a finished file its name, unless that was taken in the meantime."""
    try:
        try:
            path.hardlink_to(temporary)  # a rename would replace what is there
        except FileExistsError:
            raise
        except OSError, NotImplementedError:  # a file system, or a platform, without hard links
            path.touch(exist_ok=False)
            when_free(temporary.replace, path)
    except FileExistsError:
        return False
    return True
