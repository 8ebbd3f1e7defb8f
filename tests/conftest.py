"""Shared test setup: an isolated runtime directory, scaled timeouts, and a leak check after each module."""

import atexit
import gc
import os
import shutil
import signal
import tempfile
import threading
import time
from collections.abc import Callable, Generator, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from pathlib import Path
from typing import Any

import psutil
import pytest
from hypothesis import HealthCheck, settings

from superlearner._util.garbage import gc_paused
from tests.support.pace import scaled, slowness

# Set at import, before any test module is loaded: the tests' sockets and connection files must not collide with
# those of a cluster that the developer is running. The path is short because Unix sockets allow 107 bytes.
# On macOS, the default temporary directory alone takes 48 of them.
_IS_TOO_LONG = os.name == "posix" and len(tempfile.gettempdir()) > 30
SESSION_DIR = Path(tempfile.mkdtemp(prefix="sl-", dir="/tmp" if _IS_TOO_LONG else None))
RUNTIME_DIR = SESSION_DIR / "run"
# Journals outlive their cluster by design, so they have their own directory, which the leak check ignores.
STATE_DIR = SESSION_DIR / "state"
# A sandbox's environment is scrubbed except for TMPDIR, which therefore identifies the session's processes.
TEMPORARY_DIR = SESSION_DIR / "tmp"
# pytest's own temporary directories must outlive this session.
os.environ.setdefault("PYTEST_DEBUG_TEMPROOT", tempfile.gettempdir())
for _name, _path in {
    "SUPERLEARNER_RUNTIME_DIR": RUNTIME_DIR,
    "SUPERLEARNER_STATE_DIR": STATE_DIR,
    "TMPDIR": TEMPORARY_DIR,
}.items():
    _path.mkdir(mode=0o700)
    os.environ[_name] = str(_path)
tempfile.tempdir = str(TEMPORARY_DIR)
_OWNER = os.getpid()
# Background jobs of a shell ignore SIGINT, and so do their children. Some tests need to interrupt themselves.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

# No deadlines: on a shared machine, the duration of an example says nothing about its correctness. The examples are
# seeded, so every run draws the same ones, here and in CI; only `long` looks for new ones.
settings.register_profile(
    "quick", max_examples=50, derandomize=True, deadline=None, suppress_health_check=[HealthCheck.too_slow]
)
# `.ci/run core-coverage` tests `core` with more examples: `--hypothesis-profile=thorough`.
settings.register_profile("thorough", settings.get_profile("quick"), max_examples=200)
settings.register_profile("long", settings.get_profile("quick"), max_examples=20_000, derandomize=False)
settings.load_profile("quick")

#: Seconds that a module's processes, threads and sockets may take to disappear, on a fast machine.
GRACE = 10.0

#: Threads that a library keeps for the life of the interpreter; the tests cannot stop them.
#: On Windows, the timeout of the current test is a thread too.
LASTING_THREADS = ("Dask-Offload", "Dask-Callback", "pytest_timeout")


@atexit.register
def _remove_directories() -> None:
    if os.getpid() == _OWNER:  # not in a forked child
        shutil.rmtree(SESSION_DIR, ignore_errors=True)


@pytest.hookimpl(wrapper=True)  # before `--lf` or a node id selects, which would renumber the cases
def pytest_pycollect_makeitem() -> Generator[None, Any, Any]:
    """Mark all but the first `count` cases of a test that has ``slow_after(count)`` or ``full_after(count)``."""
    made = yield
    for number, case in enumerate(made if isinstance(made, list) else [], 1):
        for suite in ("slow", "full"):
            if (marker := case.get_closest_marker(f"{suite}_after")) and number > marker.args[0]:
                case.add_marker(suite)
    return made


def pytest_report_header() -> str:
    """Report the factor by which timeouts are scaled."""
    return f"timeouts: scaled by {slowness():.1f} for this machine"


@pytest.hookimpl(optionalhook=True)  # pytest runs without pytest-timeout, too
def pytest_timeout_set_timer(item: pytest.Item, settings: Any) -> bool:
    """Scale each test's timeout, whether it is the default or the test's own."""
    import pytest_timeout

    pytest_timeout.pytest_timeout_set_timer(item, settings._replace(timeout=scaled(settings.timeout)))
    return True


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Pause the garbage collector, which would traverse the imported modules many times and free little."""
    with gc_paused():
        return (yield)


def pytest_collection_finish() -> None:
    """Freeze the imported objects, to speed up the garbage collection that follows each module."""
    gc.collect()
    gc.freeze()


def stalled() -> dict[str, float]:
    """Return the seconds that tasks on this machine have stalled since boot, by resource."""
    found = {}
    for pressure in Path("/proc/pressure").glob("*"):  # Linux's pressure stall information
        found[pressure.name] = int(pressure.read_text().partition("total=")[2].split()[0]) / 1e6
    with suppress(OSError):
        steal = Path("/proc/stat").read_text().split()[8]
        found["steal"] = int(steal) / os.sysconf("SC_CLK_TCK")
    return found


_STALLED = pytest.StashKey[tuple[float, dict[str, float]]]()


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Record the stall times before the test. Quick tests share a reading, which takes longer than most of them."""
    stash = item.session.stash
    now = time.monotonic()
    if _STALLED not in stash or now - stash[_STALLED][0] > 0.2:
        stash[_STALLED] = now, stalled()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Add the machine's stall times to the report of a failed test."""
    report = yield
    if report.failed and _STALLED in item.session.stash:
        began, before = item.session.stash[_STALLED]
        stalls = (f"{name} {now - before.get(name, 0.0):.1f} s" for name, now in sorted(stalled().items()))
        summary = f"stalls during {time.monotonic() - began:.1f} s: {', '.join(stalls)}"
        report.sections.append(("Machine load", summary))
    return report


@pytest.fixture(scope="session")
def runtime_dir() -> Path:
    """The runtime directory of this test session."""
    return RUNTIME_DIR


#: The daemons of clusters that several modules share. The leak check ignores them and their children.
_lasting_daemons: set[int] = set()


@pytest.fixture(scope="session")
def lasting_daemons() -> set[int]:
    """The set to which the fixture of a shared cluster adds its daemon's pid."""
    return _lasting_daemons


@pytest.fixture(scope="module")
def lasting() -> bool:
    """Whether a shared cluster runs alongside this module, creating and removing its own processes and files."""
    return False


@pytest.fixture(scope="module", autouse=True)
def nothing_left_behind(lasting: bool) -> Iterator[None]:
    """Fail a module that leaks a process, a thread, a socket, a runtime file or a temporary folder."""
    with leaving_nothing(lasting=lasting):
        yield
    gc.freeze()  # otherwise each module's collection would traverse what all earlier ones have imported and cached


@pytest.fixture(scope="session", name="leaving_nothing")
def give_leaving_nothing() -> Callable[[], AbstractContextManager[None]]:
    """Provide the leak check to fixtures that several modules share."""

    @contextmanager
    def across_modules() -> Iterator[None]:
        with leaving_nothing():
            yield
            gc.unfreeze()  # the fixture's objects were frozen after its first module
        gc.freeze()

    return across_modules


@contextmanager
def leaving_nothing(*, lasting: bool = False) -> Iterator[None]:
    """Fail if the block leaks something. With `lasting`, check only this process's threads and sockets."""
    threads = set(threading.enumerate())
    sockets = open_sockets()
    files = runtime_files()
    folders = our_folders()
    processes = set(psutil.pids())
    yield
    gc.collect()
    left: list[str] = []
    left += [f"thread {t.name}" for t in wait_for_threads(threads)]
    left += [f"socket {s}" for s in wait_for_sockets(sockets)]
    if not lasting:
        left += [f"process {p}" for p in wait_for_processes(processes)]
        left += [f"runtime file {f}" for f in sorted(runtime_files() - files)]
        left += [f"temporary folder {f}" for f in sorted(our_folders() - folders)]
    assert not left, "These tests left behind: " + "; ".join(left)


def our_processes(before: set[int]) -> list[psutil.Process]:
    """Return the running descendants of the test process, including detached ones, except for the pids in `before`.

    A detached daemon is recognized by the session's directory in its environment.
    """
    new = set(psutil.pids()) - before
    if not new:
        return []
    below = {p.pid: p for p in psutil.Process().children(recursive=True) if p.pid not in before}
    marker = os.fsencode(SESSION_DIR)
    for pid in new - below.keys() if psutil.LINUX else ():
        try:
            if marker in Path(f"/proc/{pid}/environ").read_bytes():
                below[pid] = psutil.Process(pid)
        except OSError, psutil.NoSuchProcess:
            continue  # another user's process, or it has exited
    for daemon in map(psutil.Process, _lasting_daemons):
        for process in (daemon, *daemon.children(recursive=True)):
            below.pop(process.pid, None)
    return [p for p in below.values() if alive(p)]


def alive(process: psutil.Process) -> bool:
    try:
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


def describe(process: psutil.Process) -> str:
    try:
        return f"{process.pid} ({' '.join(process.cmdline())[:160]})"
    except psutil.Error:
        return str(process.pid)


def wait_for_processes(before: set[int]) -> list[str]:
    """Wait for new processes to exit. Kill and describe the survivors, so that they cannot disturb the next module."""
    new = our_processes(before)
    _, staying = psutil.wait_procs(new, timeout=scaled(GRACE))
    staying = [p for p in staying if alive(p)]
    named = [describe(p) for p in staying]
    for process in staying:
        process.kill()
    psutil.wait_procs(staying, timeout=scaled(GRACE))
    return named


def wait_for_threads(before: set[threading.Thread]) -> list[threading.Thread]:
    """Wait for new threads to exit, and return the rest. The daemon threads of other libraries are ignored."""
    new = [t for t in threading.enumerate() if t not in before]
    new = [t for t in new if not t.daemon or t.name.startswith("superlearner-")]
    new = [t for t in new if not t.name.startswith(LASTING_THREADS)]
    deadline = time.monotonic() + scaled(GRACE)
    for thread in new:
        thread.join(timeout=max(0.0, deadline - time.monotonic()))
    return [t for t in new if t.is_alive()]


def open_sockets() -> set[str]:
    """Return this process's sockets, by inode: pytest's own pipes and files come and go, sockets do not."""
    found = set()
    for entry in Path("/proc/self/fd").glob("*"):  # none outside Linux
        try:
            target = str(entry.readlink())
        except OSError:
            continue  # the descriptor of the listing itself
        if target.startswith("socket:"):
            found.add(target)
    return found


def wait_for_sockets(before: set[str]) -> set[str]:
    """Wait for new sockets to close, and return the rest. This polls, because closing a descriptor sends no event."""
    deadline = time.monotonic() + scaled(GRACE)
    while (new := open_sockets() - before) and time.monotonic() < deadline:
        time.sleep(0.05)
        gc.collect()
    return new


def runtime_files() -> set[Path]:
    return {path for path in RUNTIME_DIR.rglob("*") if not path.is_dir()}


def our_folders() -> set[Path]:
    """Return superlearner's temporary folders: those of clusters, nodes and sandboxes."""
    return set(TEMPORARY_DIR.glob("superlearner-*"))


@pytest.fixture
def own_folders(monkeypatch):
    """Give the test its own runtime and state directory, with a path that is short enough for a Unix socket."""
    with tempfile.TemporaryDirectory() as folder:
        for variable in ("SUPERLEARNER_RUNTIME_DIR", "SUPERLEARNER_STATE_DIR"):
            monkeypatch.setenv(variable, folder)
        yield
