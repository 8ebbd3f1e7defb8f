"""Commands that run as in a terminal, where Ctrl-C goes to every process of the foreground group."""

import os
import signal
import subprocess
import sys
from contextlib import suppress

from distributed import Client

from tests.support.pace import scaled

_LOOPBACK = ["--host", "127.0.0.1", "--dashboard-address", "127.0.0.1:0"]


class Terminal:
    """Runs Python in `folder`, with its output in the files ``NAME.out`` and ``NAME.err`` there."""

    def __init__(self, folder, name, *arguments, env=None):
        self._out = folder / f"{name}.out"
        self._err = folder / f"{name}.err"
        with self._out.open("w") as out, self._err.open("w") as err:
            self.process = subprocess.Popen(
                [sys.executable, *map(str, arguments)],
                cwd=folder,
                env={**os.environ, **(env or {})},
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=err,
                start_new_session=True,
                # A shell starts background jobs, which may include these tests, with SIGINT ignored.
                preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # noqa: PLW1509
            )

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()

    @property
    def is_running(self):
        return self.process.poll() is None

    @property
    def lines(self):
        """The complete lines of its standard output."""
        return self._out.read_text().split("\n")[:-1]

    @property
    def errors(self):
        return self._err.read_text()

    def press_ctrl_c(self):
        os.killpg(self.process.pid, signal.SIGINT)

    def wait(self, seconds=120):
        """Wait for the prompt, and return the exit code."""
        return self.process.wait(scaled(seconds))

    def kill(self):
        """Kill what is left of its process group."""
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


def dask_scheduler(folder, name, env=None):
    """Run ``dask scheduler``; return its terminal and its address."""
    file = folder / f"{name}.json"
    options = [*_LOOPBACK, "--port", "0", "--scheduler-file", file]
    terminal = Terminal(folder, name, "-m", "dask", "scheduler", *options, env=env)
    try:
        with Client(scheduler_file=str(file), set_as_default=False, timeout=scaled(60)) as client:
            return terminal, client.scheduler.address
    except BaseException:
        terminal.kill()
        raise


def dask_worker(folder, name, address, *options, env=None):
    """Run ``dask worker``, by default with a nanny."""
    options = [*_LOOPBACK, "--local-directory", folder, *options]
    return Terminal(folder, name, "-m", "dask", "worker", address, *options, env=env)
