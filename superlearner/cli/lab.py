"""``lab``: run JupyterLab on copies of the lessons, backed by a local cluster."""

import importlib.util
import json
import os
import secrets
import subprocess
import sys
import sysconfig
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

import click

from superlearner._util.install_command import install_command
from superlearner._util.paths import local_path
from superlearner._util.simulated_mode import SIMULATED_VARIABLE, simulated_mode
from superlearner.cli import cluster, self_test
from superlearner.cli.cluster import nodes_option, stop_and_keep, warn_other_size
from superlearner.cli.output import echo
from superlearner.cli.restore_report import RestoreReport
from superlearner.cli.running_lab import RunningLab, announce, claimed, open_in_browser, withdraw
from superlearner.cli.server import LISTENS
from superlearner.cli.signals import stops_cleanly
from superlearner.cli.stop_guard import StopGuard
from superlearner.errors import SuperlearnerError

#: Seconds that JupyterLab has to shut down its kernels before it is killed.
SHUTDOWN = 15.0

#: Below the server's base URL, where the extension serves the operations.
PREFIX = "superlearner"
_SETTINGS = Path(__file__).with_name("settings")
_LESSONS = "[0-9][0-9]_*.ipynb"


class LabFailed(SuperlearnerError):
    """JupyterLab could not be started."""

    code = "lab_failed"
    advice = "Run `superlearner doctor` to check for missing requirements."


@click.command()
@click.argument("folder", metavar="[DIR]", required=False, type=click.Path(file_okay=False, path_type=Path))
@click.option("--no-browser", is_flag=True, help="Print the URL without opening a browser.")
@click.option(
    "--port", type=click.IntRange(1, 65535), default=8888, show_default=True, help="The first port to try."
)
@nodes_option
@click.option(
    "--simulated",
    is_flag=True,
    help="Give each notebook a simulated cluster. The default where a real one fails its test.",
)
def lab(
    folder: Path | None, port: int, nodes: list[str] | None, *, no_browser: bool, simulated: bool
) -> None:
    """Open JupyterLab on your own copies of the notebooks, with a running cluster.

    The copies are in ~/superlearner. Missing notebooks are copied again and untouched ones are updated. A notebook
    that you have edited or run is kept, and its new version is saved next to it. With DIR, JupyterLab opens that
    directory, which is filled with fresh copies if it is new or empty. If a lab is already running there, that one
    is opened.

    If a cluster is already running, it is used and left running. Otherwise one is started. Ctrl-C stops everything
    that the lab or its notebooks have started; sandboxes are kept on disk and restored on the next start.
    If one of your own sandboxes has a state that cannot be saved, it takes a second Ctrl-C.
    """
    if importlib.util.find_spec("jupyterlab") is None:
        raise LabFailed(f"JupyterLab is not installed: run `{install_command('lab')}`.")
    with claimed(served_folder(folder)) as running:
        if running is not None:
            reopen(running, served_folder(folder), browser=not no_browser)
            return
        with stops_cleanly():
            simulated = choose_simulated(nodes, requested=simulated or simulated_mode())
        root = notebooks(folder)
        guard = StopGuard()
        try:
            # They start concurrently. A lesson that connects before the cluster is ready waits for it.
            with (
                stops_cleanly(guard.objects),
                nullcontext() if simulated else stopping_later_cluster(),
                jupyterlab(root, port=port, browser=not no_browser, simulated=simulated) as server,
                nullcontext() if simulated else local_cluster(nodes, owned=True) as guard.started,
            ):
                serve(server, root)
                if guard.objects():  # JupyterLab was shut down from its menu
                    while True:
                        time.sleep(1)  # until Ctrl-C, which does not interrupt other waits on Windows
        except KeyboardInterrupt:
            echo("JupyterLab has stopped.", err=True)


def reopen(running: RunningLab, root: Path, *, browser: bool) -> None:
    """Lead the user to the lab that already serves `root`."""
    url = f"{running.address}{first_page(root)}?token={running.token}"
    clusters = "simulated clusters" if running.simulated else "a real cluster"
    echo(
        f"A lab is already running in {root}, with {clusters} (process {running.pid}); no other was started.\n"
        f"JupyterLab: {url}\n"
        "To stop it, or to change its options, press Ctrl-C in its terminal."
    )
    if browser:
        open_in_browser(root, url)


def choose_simulated(nodes: list[str] | None, *, requested: bool) -> bool:
    """Return whether the notebooks get simulated clusters, and tell the user if they do."""
    if requested:
        echo("Each notebook gets its own simulated cluster.")
    elif self_test.is_needed() and (found := self_test.result()) != self_test.PASSED:
        echo(
            f"A real cluster does not work here, so each notebook gets a simulated one: {found}.\n"
            "`superlearner doctor` repeats this test. Real processes are also available in WSL2 and on Binder."
        )
    else:
        return False
    if nodes is not None:
        echo(
            "--nodes does not apply to simulated clusters: use sl.connect(nodes=...) in a notebook.", err=True
        )
    return True


def served_folder(folder: Path | None) -> Path:
    """Return the absolute path of the folder to serve."""
    from superlearner.teaching.learner.notebook_copies import home_folder

    return local_path(folder or home_folder(), "DIR").resolve()


def notebooks(folder: Path | None) -> Path:
    """Return the folder to serve, with up-to-date copies of the notebooks unless it has unrelated files."""
    from superlearner.teaching.learner.notebook_copies import CopyFailed, copy_notebooks, holds_copies

    root = served_folder(folder)
    # Hidden files, such as .git or .DS_Store, do not count: the folder looks empty.
    if folder is not None and any(root.glob("[!.]*")) and not holds_copies(root):
        if not any(root.glob(_LESSONS)):
            echo(
                f"{root} already has other files, so the lessons were not copied into it. To add them, run "
                "`superlearner lessons copy DIR` with that folder."
            )
        return root
    try:
        copies = copy_notebooks(root)
    except CopyFailed as error:
        if not holds_copies(root):
            raise
        echo(error.what(), err=True)  # the existing copies are still usable
        return root
    echo(copies.summary(root))
    return root


@contextmanager
def local_cluster(
    nodes: list[str] | None, *, quiet: bool = False, owned: bool = False
) -> Iterator[int | None]:
    """Ensure that the shared local cluster runs; if it is started here, stop it afterwards, keeping its sandboxes.

    Yields the cluster's process if it is started here.
    An `owned` cluster also stops if this process is killed, as Windows does when its terminal is closed.
    """
    from superlearner.cluster.local.launch import AlreadyRuns, start_daemon
    from superlearner.cluster.storage.connection_file import find_connection

    running = find_connection()
    if running is None:
        report = RestoreReport()
        try:
            started = start_daemon(nodes, detached=True, owned=owned)
        except AlreadyRuns:  # another process has started it meanwhile
            running = cluster.running_cluster()
    if running is not None:
        if not quiet:
            echo(f"Using the running cluster: nodes {', '.join(running.nodes)}.")
        warn_other_size(nodes)
        yield None
        return
    try:
        if not quiet:
            echo(
                f"The cluster is ready: nodes {', '.join(started.nodes)}.\n"
                "It stops when this command exits. Its sandboxes are kept, and the next start restores them."
            )
            report.collect(cluster.take_snapshot)
            report.show()
        yield started.pid
    finally:
        stop_and_keep(started)


@contextmanager
def stopping_later_cluster() -> Iterator[None]:
    """After the block, stop a cluster that a notebook has started, as it does once the lab's own has stopped.

    Any other cluster is left running, and the user is told.
    """
    from superlearner.cluster.local.hub_servers import is_started_from_this_lab
    from superlearner.cluster.storage.connection_file import find_connection

    try:
        yield
    finally:
        running = find_connection()
        if running is not None and is_started_from_this_lab(running):
            stop_and_keep(running)
        elif running is not None:
            echo(
                "The cluster is still running, because this lab did not start it. `superlearner stop` stops it.",
                err=True,
            )


def arguments(root: Path, *, port: int, browser: bool, simulated: bool = False) -> list[str]:
    """Return the settings of JupyterLab as flags, because an editable installation carries no settings files."""
    flags = [
        f"--ServerApp.root_dir={root}",
        "--ServerApp.ip=127.0.0.1",
        f"--ServerApp.port={port}",
        "--ServerApp.allow_unauthenticated_access=False",
        f"--ServerApp.jpserver_extensions=superlearner.server.jupyter={not simulated}",
        "--ServerApp.jpserver_extensions=superlearner.cli.work_extension=True",
        "--ServerApp.log_level=INFO",
        f"--LabApp.default_url={first_page(root)}",
        f"--LabApp.app_settings_dir={_SETTINGS}",
        f"--LabApp.extra_labextensions_path={_SETTINGS / 'labextensions'}",
        "--LabApp.news_url=None",
        "--LabApp.check_for_updates_class=jupyterlab.handlers.announcements.NeverCheckForUpdate",
        "--LabApp.extension_manager=readonly",
    ]
    if not browser:
        flags.append("--no-browser")
    if os.name == "posix":
        # Unless it runs in a terminal itself, Jupyter starts login shells, which may reset the path.
        shell = json.dumps({"shell_command": [os.environ.get("SHELL") or "sh"]})
        flags.append(f"--ServerApp.terminado_settings={shell}")
    # Jupyter refuses root without this flag; it listens on the loopback interface only.
    if not hasattr(os, "geteuid") or os.geteuid() == 0:
        flags.append("--allow-root")
    return flags


def first_page(root: Path) -> str:
    """Return where JupyterLab opens: the notebook that was worked on last, or else the first lesson, if any."""
    from superlearner.teaching.learner.notebook_copies import last_worked_on

    if notebook := last_worked_on(root):
        return f"/lab/tree/{quote(notebook.relative_to(root).as_posix(), errors='surrogateescape')}"
    # By the stem: a copy, "01_topic-Copy1.ipynb", comes after the lesson itself.
    lessons = sorted(path.stem for path in root.glob(_LESSONS))
    return f"/lab/tree/{lessons[0]}.ipynb" if lessons else "/lab"


@dataclass(frozen=True)
class JupyterLab:
    """A JupyterLab process and its token."""

    process: subprocess.Popen[str]
    token: str
    simulated: bool


@contextmanager
def jupyterlab(root: Path, *, port: int, browser: bool, simulated: bool = False) -> Iterator[JupyterLab]:
    """Start JupyterLab without waiting for it, and stop it after the block."""
    from superlearner._util.os_compat.process_trees import module_arguments
    from superlearner.cluster.local.hub_servers import LAB_VARIABLE

    token = secrets.token_urlsafe(24)
    # The token is not on the command line, which every user of the machine can read.
    variables = {"JUPYTER_TOKEN": token, "SUPERLEARNER_WORK_DIR": str(root), LAB_VARIABLE: str(os.getpid())}
    # So that the lab's terminals have this command, also if its environment was not activated.
    variables["PATH"] = os.pathsep.join([sysconfig.get_path("scripts"), *os.get_exec_path()])
    server = subprocess.Popen(
        [
            sys.executable,
            *module_arguments("superlearner.cli.server"),
            *arguments(root, port=port, browser=browser, simulated=simulated),
        ],
        env=os.environ | variables | ({SIMULATED_VARIABLE: "1"} if simulated else {}),
        stdin=subprocess.PIPE,  # it stops when this closes, even if this process is killed
        stderr=subprocess.PIPE,
        text=True,
        errors="replace",
        # Ctrl-C in the terminal is for the command, which then stops JupyterLab without a confirmation prompt.
        start_new_session=True,
    )
    try:
        yield JupyterLab(server, token, simulated)
    finally:
        assert server.stderr is not None
        with server.stderr:
            shut_down(server)


def shut_down(server: subprocess.Popen[str]) -> None:
    """Stop JupyterLab and its kernels, unless it has exited."""
    assert server.stdin is not None
    server.stdin.close()
    try:
        server.wait(timeout=SHUTDOWN)
    except subprocess.TimeoutExpired:
        server.kill()
        server.wait()


def serve(server: JupyterLab, root: Path) -> None:
    """Print the URL of JupyterLab and wait for it to exit; raise `LabFailed` if it fails or never becomes ready."""

    def on_listening(address: str) -> None:
        announce(root, RunningLab(os.getpid(), address, server.token, server.simulated))

    try:
        page = f"{first_page(root)}?token={server.token}"
        listened = follow(server.process, page, simulated=server.simulated, on_listening=on_listening)
        code = server.process.wait()
    finally:
        # First, so that a new `lab` waits for this one to exit instead of opening it.
        withdraw(root)
        # Before the cluster stops, so that kernels can destroy their temporary sandboxes.
        shut_down(server.process)
    if code != 0 or not listened:
        raise LabFailed(f"JupyterLab exited with code {code}.")


def follow(
    server: subprocess.Popen[str],
    page: str,
    *,
    simulated: bool = False,
    on_listening: Callable[[str], None] = lambda _address: None,
) -> bool:
    """Read the log until JupyterLab exits; print the URL of `page` once it listens, and pass on later errors.

    Returns whether it ever listened; if not, the end of its log is printed.
    """
    listens = False
    early_lines = list[str]()
    assert server.stderr is not None
    for line in server.stderr:
        if line.startswith(LISTENS):
            listens = True
            address = line.removeprefix(LISTENS).strip().rstrip("/")
            on_listening(address)
            other_pages = (
                "After opening that URL:\n"
                f"  standalone dashboard: {address}/{PREFIX}/dashboard\n"
                f"  operations: {address}/{PREFIX}/\n"
            )
            echo(f"JupyterLab: {address}{page}\n{'' if simulated else other_pages}Press Ctrl-C to stop.")
        elif not listens:
            early_lines.append(line)
        elif line.startswith(("[E", "[C")):
            echo(line.rstrip(), err=True)
    if not listens:
        echo("".join(early_lines[-20:]).rstrip(), err=True)
    return listens
