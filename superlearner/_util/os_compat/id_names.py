"""Files that are named after the ids of sandboxes and groups.

macOS and Windows take ``shop`` and ``Shop`` for the same name, and Windows reserves some, such as ``aux``. Such an id
is *marked* with the positions of its capitals, as a hexadecimal bit mask:

>>> _marked("shop"), _marked("SHop"), id_of("SHop+3"), id_of("lost+found")
('shop+0', 'SHop+3', 'SHop', 'lost+found')
"""

import os
import sys
from contextlib import suppress

from superlearner._util.os_compat.files import DEVICE_ON_WINDOWS


def portable_name(folder: str | os.PathLike[str], id: str) -> str:
    """Return the name that an id has in `folder`, or else a name for it with which the folder is valid on any system.

    An id is marked only if necessary, because releases before 0.5.0 know only plain names.
    """
    if os.access(f"{folder}/{id}", os.F_OK) and not os.access(f"{folder}/{id.swapcase()}", os.F_OK):
        return id  # this file system tells them apart, which saves the listing
    names = []
    with suppress(OSError):  # the caller's own access reports it
        names = os.listdir(folder)  # noqa: PTH208 - paths are slower
    if id in names:
        return id
    if _marked(id) in names or id.lower() in map(str.lower, names) or DEVICE_ON_WINDOWS.match(id):
        return _marked(id)
    return id


def local_name(id: str) -> str:
    """Return the name for a temporary file, which never leaves this machine."""
    return id if sys.platform == "linux" else _marked(id)


def id_of(name: str) -> str:
    """Return the id that a file is named after."""
    id = name.partition("+")[0]
    return id if name == _marked(id) else name


def _marked(id: str) -> str:
    capitals = sum(1 << position for position, letter in enumerate(id) if letter.isupper())
    return f"{id}+{capitals:x}"
