"""Misbehaving sandboxes on a real cluster: neighbours keep working, events name the cause, and nothing leaks."""

import ctypes
import os
import threading
import time
from pathlib import Path

import psutil
import pytest

import superlearner as sl
from superlearner._util.os_compat.signals import send_signal
from superlearner._util.signal_numbers import SIGSTOP
from superlearner.cluster.client.connection.validation import serialized_application
from superlearner.cluster.client.sandboxes.reload_request import reload_request
from superlearner.otp import GenServer, Reply, child, supervisor
from tests.support.cluster.cluster_kit import awaiting

pytestmark = [pytest.mark.slow, pytest.mark.full]


class Obedient(GenServer):
    def init(self):
        return 0

    def handle_call(self, request, sender, state):
        if callable(request):
            return Reply(request(), state)
        return Reply(state + 1, state + 1)


def app():
    return supervisor([child(Obedient, id="it", name="it")])


@pytest.fixture
def neighbour(cluster, fresh):
    sandbox = cluster.create_sandbox(f"neighbour-of-{fresh}", app(), node="beta")
    pid = sandbox.info().pid
    yield sandbox
    assert sandbox.info().pid == pid
    sandbox.stop()


def while_it_lasts(neighbour, work):
    """Run `work` in another thread, while checking that the neighbour keeps replying."""
    thread = threading.Thread(target=work)
    thread.start()
    answered = 0
    while thread.is_alive():
        assert neighbour.call("it", "increment", timeout=5.0)
        answered += 1
    thread.join()
    assert answered


def die(sandbox, function, reason):
    with pytest.raises(sl.ProcessDied) as died:
        sandbox.call("it", function, timeout=30.0)
    assert died.value.reason == reason
    assert not died.value.definite


DEATHS = {
    "a segmentation fault": (lambda: ctypes.string_at(0), {}, "killed (SIGSEGV)"),
    "a busy loop": (
        lambda: [None for _ in iter(int, 1)],
        {"resources": sl.Resources(cpu_time=1)},
        "CPU time limit 1 s",
    ),
    "a frozen process": (
        lambda: send_signal(os.getpid(), SIGSTOP),
        {"on_unresponsive": "restart", "unresponsive_after": 0.5},
        "unresponsive for 0.5 s",
    ),
}


@pytest.mark.parametrize("abuse", DEATHS)
def test_exit_event_names_its_cause(cluster, fresh, neighbour, abuse):
    function, options, reason = DEATHS[abuse]
    sandbox = cluster.create_sandbox(
        fresh, app(), node="beta", checkpoint=sl.Checkpoint(every=None), **options
    )
    sandbox.call("it", lambda: os.write(1, b"these are my last words\n"))
    with awaiting(cluster, "sandbox_restarted", sandbox=fresh) as restarted:
        while_it_lasts(neighbour, lambda: die(sandbox, function, reason))
        assert restarted().reason == reason
    (exited,) = sandbox.events(kind="host_exited")
    assert exited.reason == reason
    assert "these are my last words" in exited.detail["output"]
    assert reason in str(cluster.story(fresh))
    assert "these are my last words" in sandbox.logs()
    assert f"exited: {reason} ---" in sandbox.logs()
    assert sandbox.call("it", "increment") == 1
    sandbox.stop()


def test_unresponsive_sandbox_is_detected_and_restartable(cluster, fresh, neighbour):
    sandbox = cluster.create_sandbox(fresh, app(), node="beta", unresponsive_after=0.5, shutdown=0.5)
    with awaiting(cluster, "sandbox_unresponsive", sandbox=fresh) as silent:
        send_signal(sandbox.info().pid, SIGSTOP)
        silent()
    with pytest.raises(sl.CallTimeout):
        sandbox.call("it", "increment", timeout=0.2)
    assert sandbox.info().status == "running"
    assert sandbox.info().responsive is not True
    request = {"body": reload_request(app(), ()), "application": serialized_application(app())}
    with pytest.raises(sl.CallTimeout, match=r"did not reply within 30\.3 s"):  # `move-timeout` is added
        cluster._session.run(sandbox._change_version("reload", **request, timeout=0.3))
    while_it_lasts(neighbour, sandbox.restart)
    assert sandbox.call("it", "increment") == 1
    sandbox.stop()


def threads_and_files(pid):
    """Return how many threads, descriptors and processes a node has."""
    folder = Path(f"/proc/{pid}")
    children = sum(
        len((task / "children").read_text("utf-8").split()) for task in (folder / "task").iterdir()
    )
    return {
        "threads": len(list((folder / "task").iterdir())),
        "descriptors": len(list((folder / "fd").iterdir())),
        "processes": children,
    }


def fork_server_of(sandbox):
    """Return the pid and the directory of the fork server that is the parent of a sandbox's process."""
    server = psutil.Process(sandbox.info().pid).ppid()
    descriptors = [descriptor.readlink() for descriptor in Path(f"/proc/{server}/fd").iterdir()]
    (folder,) = [path for path in descriptors if path.name.startswith("superlearner-")]
    return server, folder


def breed_and_leave():
    """Leave behind detached processes, files and threads; then exit silently."""
    import subprocess
    import tempfile

    for number in range(3):
        subprocess.Popen(["sleep", "600"], start_new_session=True)
        Path(tempfile.gettempdir(), f"deep-{number}").mkdir()
        Path(tempfile.gettempdir(), f"deep-{number}", "file").write_text("x" * 1000)
        threading.Thread(target=time.sleep, args=(600,)).start()
    os._exit(number)


def test_twenty_hostile_sandboxes_leave_nothing_behind_on_their_node(cluster, neighbour):
    (node,) = [node for node in cluster.nodes() if node.name == "beta"]
    server, folder = fork_server_of(neighbour)
    abuses = [
        breed_and_leave,
        lambda: ctypes.string_at(0),
        lambda: os.closerange(3, 99),
        lambda: send_signal(os.getpid(), 9),
    ]

    def suffer(number):
        sandbox = cluster.create_sandbox(f"hostile-{number}", app(), node="beta", max_restarts=1)
        with pytest.raises(sl.ProcessDied):
            sandbox.call("it", abuses[number % len(abuses)])
        sandbox.stop()

    suffer(0)  # warm-up: one-time allocations happen here
    before = [threads_and_files(node.pid), threads_and_files(server), sorted(folder.iterdir())]
    for number in range(20):
        suffer(number)
    after = [threads_and_files(node.pid), threads_and_files(server), sorted(folder.iterdir())]
    assert neighbour.call("it", "increment")
    # Dask opens and closes connections of its own now and then.
    assert after[0].pop("descriptors") <= before[0].pop("descriptors") + 3
    assert after[0].pop("threads") <= before[0].pop("threads") + 1
    assert after == before
