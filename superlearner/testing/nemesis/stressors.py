"""Optional stressors of a nemesis run: a large state, a small disk that fills, and a stepped clock."""

import asyncio
import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Self

from superlearner._util.environ import variables_set
from superlearner.core.checking.verdicts import Verdict
from superlearner.otp import GenServer, Reply, child, supervisor
from superlearner.testing.nemesis.workload import RESTARTS, Workload

ARCHIVE = "archive"
#: Bytes of a block of the large state.
BLOCK = 2**20
WHOLE = "a large state is intact after every restore"


def _block(change: int) -> bytes:
    return change.to_bytes(8) * (BLOCK // 8)


class Archive(GenServer):
    """Holds blocks; each change fills the next one with the change's number."""

    def init(self, blocks: int) -> Any:
        """Start with unchanged blocks."""
        return 0, [_block(0)] * blocks

    def handle_call(self, request: str, sender: Any, state: Any) -> Any:
        """Handle ``change``, which returns its number, and ``damaged``, which returns the corrupt blocks."""
        changes, blocks = state
        if request == "damaged":
            last = [changes - (changes - place) % len(blocks) for place in range(len(blocks))]
            wrong = [place for place, change in enumerate(last) if blocks[place] != _block(max(0, change))]
            return Reply((changes, wrong), state)
        changes += 1
        blocks[changes % len(blocks)] = _block(changes)
        return Reply(changes, (changes, blocks))


class LargeState(Workload):
    """The workload of an archive of `size` bytes, which changes constantly."""

    sandbox = ARCHIVE
    interval = 0.25

    def __init__(self, cluster: Any, size: int) -> None:
        super().__init__(cluster)
        self._blocks = max(1, size // BLOCK)
        self._answered = 0

    async def create(self) -> None:
        """Create the sandbox."""
        tree = supervisor([child(Archive, self._blocks, id=ARCHIVE, name=ARCHIVE)], max_restarts=0)
        await self._cluster.create_sandbox(ARCHIVE, tree, **RESTARTS)

    async def step(self) -> None:
        """Change the archive."""
        await self._cluster.sandbox(ARCHIVE).call(ARCHIVE, "change", timeout=5.0)
        self._answered += 1

    async def judge(self) -> Verdict:
        """Verify every block."""
        changes, wrong = await self._cluster.sandbox(ARCHIVE).call(ARCHIVE, "damaged", timeout=60.0)
        why = f"{self._blocks} MiB, {self._answered} changes acknowledged, {changes} present"
        return Verdict(WHOLE, holds=not wrong, why=f"{why}; wrong blocks: {wrong}" if wrong else why)


class SmallDisk:
    """A small, fillable file system, such as a size-limited tmpfs, that holds all files of a cluster."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._fill = folder / "filled"

    @contextmanager
    def in_use(self) -> Iterator[None]:
        """Put the files of a cluster that starts in this block on this disk."""
        usual = tempfile.tempdir
        tempfile.tempdir = str(self._folder)
        try:
            with variables_set({"TMPDIR": str(self._folder)}):
                yield
        finally:
            tempfile.tempdir = usual

    async def fill_disk(self) -> Self:
        """Fill the disk until `revert`."""
        await asyncio.to_thread(self._take_all)
        return self

    async def revert(self) -> None:
        """Free the space."""
        self._fill.unlink(missing_ok=True)

    def _take_all(self) -> None:
        with suppress(OSError), self._fill.open("ab", buffering=0) as file:
            while True:
                file.write(bytes(2**16))


#: Loaded by every Python process of the cluster at startup. The clock offset is a file's mtime, which can be set
#: atomically, even on a full disk.
_SITE = """
import os, time
_now = time.time_ns
time.time_ns = lambda: _now() + os.stat({path!r}).st_mtime_ns - {unset}
time.time = lambda: time.time_ns() / 1e9
"""
#: That file's mtime for an offset of zero, in nanoseconds.
_UNSET = 2 * 10**18


class SteppedClock:
    """The wall clock of a cluster's processes, which can be set; this machine's own clock is never changed."""

    def __init__(self) -> None:
        #: Whether the cluster's timestamps are no longer comparable with this machine's.
        self.stepped = False
        self._ahead = 0.0
        self._file: Path | None = None

    @contextmanager
    def in_use(self) -> Iterator[None]:
        """Make a cluster that starts in this block use this clock."""
        with tempfile.TemporaryDirectory(prefix="clock-") as folder:
            self._file = Path(folder, "ahead")
            self._file.touch()
            _set_time(self._file, 0.0)
            Path(folder, "sitecustomize.py").write_text(_SITE.format(path=str(self._file), unset=_UNSET))
            others = os.environ.get("PYTHONPATH")
            with variables_set({"PYTHONPATH": os.pathsep.join(filter(None, (folder, others)))}):
                yield

    async def step_clock(self, seconds: float) -> None:
        """Step the clock by `seconds`, which may be negative."""
        assert self._file is not None, "no cluster reads this clock"
        self.stepped = True
        self._ahead += seconds
        _set_time(self._file, self._ahead)


def _set_time(file: Path, ahead: float) -> None:
    at = _UNSET + round(ahead * 1e9)
    os.utime(file, ns=(at, at))
