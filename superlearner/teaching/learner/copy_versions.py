"""Recognises which version of a file a learner's copy is, and whether it contains any of their work."""

import hashlib
import json
from collections.abc import Collection
from pathlib import Path
from typing import Any

#: In a folder of copies: the fingerprints of the versions that each file was delivered in, oldest first.
MANIFEST = ".superlearner-copies.json"
#: The fingerprints of the notebooks of the releases that kept no manifest next to their copies.
LEGACY_FINGERPRINTS: dict[str, tuple[str, ...]] = {
    "00_start_here.ipynb": ("71960ffd286f6d0c",),
    "01_a_process_that_dies.ipynb": ("10f90d9d870070b3", "8dcbdd64e3376e3f"),
    "02_someone_is_watching.ipynb": ("355aa81db546173b",),
    "03_back_to_life.ipynb": ("92f50077cc04315b",),
    "04_who_else_must_fall.ipynb": ("bf569a22d426a64e",),
    "05_storm_and_alarm.ipynb": ("6dade6213e2d9142",),
    "06_memory_that_survives.ipynb": ("d0bc8c83454779a6",),
    "07_names_not_handles.ipynb": ("cdf2a19576f4392f",),
    "08_where_should_it_live.ipynb": ("e56de1b15e215e7a",),
    "09_moving_house.ipynb": ("3779153e8113ecdb",),
    "10_slow_is_not_dead.ipynb": ("131aa818259f7ee4",),
    "11_split_in_two.ipynb": ("0bd601440d9869be",),
    "12_sale_night.ipynb": ("aa2bed225094a0c5",),
    "dashboard.ipynb": ("9d07f4094edc6fbd", "2a03d94b4ca90ba9"),
    "museum.ipynb": ("7d53edc72571977f",),
    "playground.ipynb": ("65345ec4cc99cf56", "f934a00fb3fcc5e8"),
}


def read_manifest(folder: Path) -> dict[str, list[str]]:
    """Return the recorded versions. Without them, fewer copies count as untouched, so damage loses no work."""
    try:
        return {
            name: list(map(str, known))
            for name, known in json.loads((folder / MANIFEST).read_bytes()).items()
        }
    except OSError, ValueError, AttributeError, TypeError:
        return {}


def fingerprint(name: str, content: bytes) -> str:
    """Return a hash of a file. Only a notebook's cells count, so opening and saving it changes nothing."""
    cells = _cells(name, content)
    if cells is not None:
        content = json.dumps([(kind, source) for kind, source, _ in cells if source]).encode()
    return hashlib.sha256(content).hexdigest()[:16]


def is_untouched(path: Path, versions: Collection[str]) -> bool:
    """Return whether `path` is a regular file that equals one of `versions` and, as a notebook, has no outputs."""
    try:
        content = path.read_bytes()
    except OSError:
        return False
    is_changed = has_outputs(path.name, content) or fingerprint(path.name, content) not in versions
    return not path.is_symlink() and not is_changed


def is_blank(name: str, content: bytes) -> bool:
    """Return whether a file holds nothing, as after a full disk or a crash; a notebook may have empty cells."""
    cells = _cells(name, content)
    if cells is None:
        return not content.strip(b"\0 \t\r\n")
    return not any(source.strip() or outputs for _, source, outputs in cells)


def is_damaged(name: str, content: bytes) -> bool:
    """Return whether a file should be a notebook, but cannot be read as one."""
    return name.endswith(".ipynb") and _cells(name, content) is None


def has_outputs(name: str, content: bytes) -> bool:
    """Return whether a file is a notebook that has been run."""
    return any(outputs for _, _, outputs in _cells(name, content) or ())


def _cells(name: str, content: bytes) -> list[tuple[str, str, Any]] | None:
    """Return the kind, source and outputs of each cell; None if the file is not a readable notebook."""
    if not name.endswith(".ipynb"):
        return None
    try:
        cells = json.loads(content)["cells"]
        return [(cell["cell_type"], "".join(cell["source"]), cell.get("outputs")) for cell in cells]
    except ValueError, LookupError, TypeError, AttributeError, RecursionError:
        return None
