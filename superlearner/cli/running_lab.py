"""One ``lab`` for each folder. With two servers, a notebook would have two kernels and two competing tabs."""

import hashlib
import json
import os
import time
import webbrowser
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import asdict, dataclass
from html import escape
from pathlib import Path

import psutil

from superlearner._util.paths import state_dir, write_private
from superlearner.cli.output import echo
from superlearner.cluster.local.locks import LockHeld, holder_name, locked
from superlearner.errors import SuperlearnerError

#: Seconds to wait for another ``lab`` that is starting or stopping.
PATIENCE = 60.0
#: Seconds between two looks at it.
_POLL = 0.1


class FolderInUse(SuperlearnerError):
    """Another ``lab`` has the folder, but cannot be opened; nothing was started."""

    code = "folder_in_use"
    advice = "Stop it with Ctrl-C in its terminal, and try again."


@dataclass(frozen=True)
class RunningLab:
    """Where the JupyterLab of a ``lab`` command listens."""

    #: The process of the command.
    pid: int
    #: The server's URL, without a trailing slash.
    address: str
    token: str
    simulated: bool


@contextmanager
def claimed(root: Path) -> Iterator[RunningLab | None]:
    """Yield the lab that already serves `root`. If there is none, yield None, and hold the folder within the block."""
    with ExitStack() as held:
        yield _claim(root, held)


def _claim(root: Path, held: ExitStack) -> RunningLab | None:
    deadline = None
    while True:
        try:
            held.enter_context(locked(_file(root, "lock")))
        except LockHeld as refusal:
            if refusal.other_host is None and (running := _announced(root, refusal.holder)):
                return running
            if deadline is None:
                deadline = time.monotonic() + PATIENCE
                if refusal.other_host is None:
                    echo("Waiting for another lab in this folder, which is starting or stopping.", err=True)
            if refusal.other_host is not None or time.monotonic() >= deadline:
                raise FolderInUse(
                    f"Another lab ({holder_name(refusal)}) is using {root}, and cannot be opened from here; "
                    "nothing was started."
                ) from None
            time.sleep(_POLL)
        except SuperlearnerError:
            return None  # with simulated clusters, the lab also works where files cannot be locked
        else:
            withdraw(root)  # what a killed lab has left
            return None


def announce(root: Path, lab: RunningLab) -> None:
    """Let later commands find the lab that serves `root`."""
    with suppress(OSError, SuperlearnerError):
        write_private(_file(root, "json"), json.dumps(asdict(lab)))


def withdraw(root: Path) -> None:
    """Delete the files that hold the token of the lab that served `root`."""
    for suffix in ("json", "html"):
        with suppress(OSError, SuperlearnerError):
            _file(root, suffix).unlink()


def open_in_browser(root: Path, url: str) -> None:
    """Open `url` through a private file, as Jupyter does: every user of the machine can read a command line."""
    page = _file(root, "html")
    with suppress(OSError, webbrowser.Error):  # the URL has been printed
        write_private(page, f'<!doctype html><meta http-equiv="refresh" content="0;url={escape(url)}">')
        webbrowser.open(page.absolute().as_uri())


def _announced(root: Path, holder: int | None) -> RunningLab | None:
    try:
        lab = RunningLab(**json.loads(_file(root, "json").read_bytes()))
    except OSError, ValueError, TypeError:
        return None
    # For a moment after a killed lab's successor has taken the lock, both files still name the killed one.
    return lab if lab.pid == holder and psutil.pid_exists(lab.pid) else None


def _file(root: Path, suffix: str) -> Path:
    key = hashlib.sha256(os.fsencode(os.path.normcase(root))).hexdigest()[:16]
    return state_dir() / f"lab-{key}.{suffix}"
