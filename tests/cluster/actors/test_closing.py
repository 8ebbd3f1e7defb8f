"""Closing a connection drops no call that is still on its way."""

import asyncio
import contextlib
import os
import signal
import subprocess
import sys

import pytest

from superlearner.errors import NoConnection
from superlearner.testing import VirtualCluster
from tests.support.pace import scaled


class Printer:
    async def print(self, seconds):
        await asyncio.sleep(seconds)


def test_closing_waits_as_long_as_calls_keep_finishing():
    with VirtualCluster(1) as cluster:
        printer = cluster.actor(Printer, name="printer", durable=False)
        calls = [printer.print(1) for _ in range(20)]
    assert [call.exception(0) for call in calls] == [None] * 20


@pytest.mark.parametrize(("seconds", "is_interrupted"), [(60, False), (1, True)])
def test_closing_gives_up_on_a_stuck_call_and_after_an_interrupt(seconds, is_interrupted):
    with contextlib.suppress(KeyboardInterrupt), VirtualCluster(1) as cluster:
        printer = cluster.actor(Printer, name="printer", durable=False)
        calls = [printer.print(seconds) for _ in range(20)]
        if is_interrupted:
            raise KeyboardInterrupt
    errors = [call.exception(0) for call in calls]
    assert isinstance(errors[-1], NoConnection)


def test_closing_after_an_interrupt_does_not_wait_for_slow_calls():
    with contextlib.suppress(KeyboardInterrupt), VirtualCluster(1) as cluster:
        printer = cluster.actor(Printer, name="printer", durable=False)
        quick = printer.print(0.1)
        slow = printer.print(2)
        raise KeyboardInterrupt
    assert quick.exception(0) is None
    assert isinstance(slow.exception(0), NoConnection)


#: More calls to a durable actor than the client sends at a time, and some to an unnamed actor. None finishes.
SCRIPT = """
import asyncio, contextlib, signal, sys
import superlearner as sl
from superlearner.cluster.client.actors import owner

class Printer:
    async def print(self):
        await asyncio.sleep(600)

async def announce_wait(self, calls, wait=owner.ActorOwner._wait_for_calls):
    print("ready", flush=True)
    await wait(self, calls)

if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.default_int_handler)
    with contextlib.ExitStack() as stack:
        if "dask" in sys.argv:
            from distributed import Client
            client = stack.enter_context(Client(n_workers=1, host="127.0.0.1", dashboard_address=None))
            cluster = sl.connect(client, state_dir=False)
        else:
            cluster = sl.Cluster(1)
        if "with" in sys.argv:
            stack.enter_context(cluster)
        named = cluster.actor(Printer, name="printer", durable=True)
        unnamed = cluster.actor(Printer, durable=False)
        calls = [named.print() for _ in range(300)] + [unnamed.print() for _ in range(20)]
        if "closing" in sys.argv:
            owner.CLOSE_TIMEOUT = 600
            owner.ActorOwner._wait_for_calls = announce_wait
        else:
            print("ready", flush=True)
            calls[0].result()
"""


@pytest.mark.slow
@pytest.mark.full_after(1)
@pytest.mark.skipif(sys.platform == "win32", reason="needs a process group")
@pytest.mark.parametrize("how", ["with", "exit", "dask with", "dask exit", "closing with", "closing exit"])
def test_ctrl_c_in_a_script_reports_all_unfinished_calls_in_one_sentence(tmp_path, how):
    (tmp_path / "script.py").write_text(SCRIPT)
    command = [sys.executable, "script.py", *how.split()]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(command, cwd=tmp_path, text=True, start_new_session=True, **pipes) as script:
        try:
            assert script.stdout.readline() == "ready\n"
            os.killpg(script.pid, signal.SIGINT)
            log = script.communicate(timeout=scaled(60))[1]
        finally:
            script.kill()
    # Ctrl-C also reaches Dask's workers, which may report a checkpoint that they could not save.
    said = [line for line in log.splitlines() if line.startswith("superlearner") and "checkpoint" not in line]
    assert len(said) == 1, log
    assert "interrupted with 320 actor calls unfinished" in said[0]
