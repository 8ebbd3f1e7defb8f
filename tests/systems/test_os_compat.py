"""Time limits, locks, process trees, output and advice work on each system."""

from contextlib import closing
from functools import partial

import pytest

from superlearner.cluster.storage.journal import Journal
from superlearner.core.history import Event

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

WAITS = """
import os, queue, threading, time
from concurrent.futures import Future
from superlearner.testing.virtual.runaway_handlers import handlers, time_limit

waits = [threading.Event().wait, queue.Queue().get, Future().result]
if os.name == "nt":  # an imitation has Linux's sleep, which only a real signal ends
    waits.append(lambda: time.sleep(9999))
for wait in waits:
    for outer, inner, first in [(0.1, 9999, "outer"), (9999, 0.1, "inner")]:
        try:
            with time_limit(outer, TimeoutError("outer")), time_limit(), time_limit(inner, TimeoutError("inner")):
                wait()
        except TimeoutError as error:
            assert str(error) == first
        else:
            raise AssertionError(wait)

with time_limit(0.3):
    handlers.began.append(time.monotonic())
    time.sleep(1)  # a handler that gets no CPU is not endless
print(threading.active_count())
"""
TREE = """
import os, subprocess, sys, time
from pathlib import Path
from superlearner._util.os_compat.file_locks import FileLock
from superlearner._util.os_compat.process_trees import ProcessTree, start_python
from superlearner._util.os_compat.signals import has_exited, is_stopped, send_signal
from superlearner._util.signal_numbers import SIGCONT, SIGKILL, SIGSTOP

def until(condition):
    while not condition():
        time.sleep(0.01)

lock = FileLock(Path("lock"))
piped = {"env": os.environ, "stdout": subprocess.PIPE}
match sys.argv[1]:
    case "holder":
        lock.acquire()
        print(os.getpid(), flush=True)
        time.sleep(300)
    case "parent":
        subprocess.Popen([sys.executable, __file__, "holder"], stdout=sys.stdout)
        sys.exit()
    case "owner":
        tree = ProcessTree([__file__, "parent"], **piped)
        send_signal(int(tree.process.stdout.readline()), SIGSTOP)
        print(flush=True)
        time.sleep(300)

    case "orphan":
        tree = ProcessTree([__file__, "parent"], **piped)
        orphan = int(tree.process.stdout.readline())
        assert tree.wait() == 0 and orphan in tree.pids() and not lock.acquire(0)
        tree.close()
        assert has_exited(orphan) and tree.pids() == []
    case "frozen":
        tree = ProcessTree([__file__, "holder"], **piped)
        pid = int(tree.process.stdout.readline())
        assert pid == tree.process.pid == tree.pids()[0] and not has_exited(pid)
        for number in (SIGSTOP, SIGSTOP, SIGCONT, SIGCONT, SIGSTOP):
            send_signal(pid, number)
            until(lambda: is_stopped(pid) == (number == SIGSTOP))
        tree.close()
        assert tree.wait() == -SIGKILL
    case "owner killed":
        owner = start_python([__file__, "owner"], **piped)
        owner.stdout.readline()
        assert not lock.acquire(0)
        send_signal(owner.pid, SIGKILL)
print(lock.acquire(60))
"""
ADVICE = """
import sys
from superlearner.cli.app import sentence

sys.executable = "/Program Files/python"
print(sentence(KeyError()), sentence(ModuleNotFoundError(name="bokeh")))
"""


def test_a_time_limit_ends_waits(system):
    assert system.script(WAITS) == "1\n"


@pytest.mark.parametrize("case", ["orphan", "frozen", "owner killed"])
def test_a_process_dies_with_its_tree_and_loses_its_lock(system, case):
    assert system.script(TREE, case) == "True\n"


def test_a_pipe_gets_utf8_or_the_chosen_encoding_with_escapes(system):
    with closing(Journal(system.folder / "journal.sqlite")) as journal:
        journal.append(Event("process_exited", seq=1, reason="Zoë → Łucja"))
    history = partial(system.command, "history", SUPERLEARNER_STATE_DIR=system.own_path)
    assert "Zoë → Łucja" in history()
    assert r"Zoë \u2192 \u0141ucja" in history(encoding="cp1252", PYTHONIOENCODING="cp1252")


def test_advice_is_for_the_systems_shell(system):
    variable, call = ("$env:", "& ") if system.name == "Windows" else ("", "")
    output = system.script(ADVICE)
    assert f"with {variable}SUPERLEARNER_DEBUG=1" in output
    assert f"`{call}'/Program Files/python' -m pip install" in output
