"""Detects that a module has changed on disk since its code was pickled by value into an application.

A restart runs the stored code again, and imports nothing from such a module. The checksums of the files follow the
application's pickle, where pickle ignores them, so any later program can compare them, even without importing it.
"""

import json
import sys
import warnings
from typing import NamedTuple

from superlearner.sandbox.payloads.imported_code import file_checksum
from superlearner.sandbox.payloads.local_modules import local_modules

#: Separates the pickle from the checksums. It is stored, so it must not change.
_SEPARATOR = b"\nsuperlearner sources\n"


class _Source(NamedTuple):
    #: The module's ``__spec__``, which importing it again replaces.
    spec: object
    file: str
    checksum: int | None


#: By module: its file when its code was first sent. Sending it again after an edit still sends the imported code.
_sent: dict[str, _Source] = {}


def with_sources(application: bytes) -> bytes:
    """Append the checksums of the local packages whose code a pickled application contains, if there are any."""
    sources = {}
    for name in _modules_of_packages_in(application):
        if (source := _source(name)) is not None and source.checksum is not None:
            sources[name] = source.file, source.checksum
    return application + _SEPARATOR + json.dumps(sources).encode() if sources else application


def warn_of_changed_modules(sandbox: str, application: bytes) -> None:
    """Warn if a restart has left a sandbox with outdated code; the caller's stack may be on another thread."""
    if changed := _changed_modules(application):
        message = (
            f"Sandbox {sandbox!r} was restarted, but a restart keeps the code that was pickled by value, and the "
            f"source of {', '.join(changed)} has changed since. Import the new code, and pass it to "
            f'cluster.sandbox({sandbox!r}).reload(), or declare it with if_exists="reload".'
        )
        warnings.warn_explicit(message, UserWarning, "<superlearner>", 0)


def _modules_of_packages_in(application: bytes) -> list[str]:
    """Return every imported module of the local packages that a pickle names.

    After ``from shop.config import RATE``, the pickle has the value, but not the name of its module.
    """
    packages = {name.partition(".")[0] for name in local_modules.named_in(application)}
    return sorted(name for name in local_modules.names() if name.partition(".")[0] in packages)


def _changed_modules(application: bytes) -> list[str]:
    """Return the modules of a result of `with_sources` whose files exist on this machine, and have changed."""
    if not application.endswith(b"}"):  # a pickle ends with a full stop
        return []
    sources = json.loads(application.rpartition(_SEPARATOR)[2])
    return [
        name
        for name, (file, checksum) in sources.items()
        if file_checksum(_own_file(name) or file) not in (None, checksum)
    ]


def _own_file(name: str) -> str | None:
    """Return the file from which this program has imported a local module: its project may be a copy, or moved."""
    return getattr(sys.modules.get(name), "__file__", None) if name in local_modules.names() else None


def _source(name: str) -> _Source | None:
    module = sys.modules.get(name)
    file = getattr(module, "__file__", None)
    if not isinstance(file, str):
        return None
    spec = getattr(module, "__spec__", None)
    if name not in _sent or _sent[name].spec is not spec:
        _sent[name] = _Source(spec, file, file_checksum(file))
    return _sent[name]
