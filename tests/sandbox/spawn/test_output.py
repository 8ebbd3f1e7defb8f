"""A sandbox's output: it is limited, survives its host, and never slows down the node."""

import ctypes
import os
import sys
import time

import pytest

from superlearner.core.spec import Checkpoint
from superlearner.sandbox.spawn.output import (
    BURST,
    OUTPUT_KEPT,
    PAST_KEPT,
    PAUSE,
    exit_line,
    join_output,
)
from tests.support.sandbox.sandbox_kit import Refused, beside_a_neighbour, on_a_node
from tests.support.segfaults import SEGFAULT_MESSAGE, SEGFAULT_REASON


def flood(data, seconds):
    """Write at full speed; return the bytes written."""
    end, written = time.monotonic() + seconds, 0
    while time.monotonic() < end:
        written += os.write(1, data)
    return written


FLOODS = {
    "lines": b"the same again\n" * 1000,
    "one endless line": b"x" * 65536,
    "binary rubbish": bytes(range(256)) * 256,
    "single bytes": b"\xff",
}


@pytest.mark.slow
@pytest.mark.full_after(1)
@pytest.mark.parametrize(
    "kind", [pytest.param(one, marks=() if one == "lines" else pytest.mark.slow) for one in FLOODS]
)
def test_a_flood_of_output_is_slowed_down_and_bounded(kind):
    @on_a_node
    async def check(node):
        box = await node.start()
        data = FLOODS[kind]
        written = await beside_a_neighbour(node, box.do(lambda: flood(data, 1.0), timeout=20.0))
        # Its own burst, what the pipe holds, and a second's worth.
        assert written < (1.0 / PAUSE + 4) * (BURST + 2**18)
        logs = await box.instance.logs()
        assert 0 < len(logs) <= OUTPUT_KEPT
        assert await box.call("increment") == 1

    check()


@on_a_node
async def test_final_output_survives_restart(node):
    box = await node.start(checkpoint=Checkpoint(every=None))

    def die():
        os.write(1, b"I have seen things\n")
        sys.stdout.flush()
        return ctypes.c_char.from_address(8).value

    pid = (await box.instance.info())["pid"]
    with pytest.raises(Refused):
        await box.do(die)
    await node.heard("instance_restarted")
    await box.do(lambda: os.write(1, b"and here I am again\n"))
    await box.instance.restart("asked for")
    logs = await box.instance.logs()
    first, second = (
        logs.index(f"--- OS process {pid} exited: {SEGFAULT_REASON} ---"),
        logs.index("and here I am"),
    )
    assert logs.index("I have seen things") < logs.index(SEGFAULT_MESSAGE) < first < second
    assert logs.endswith("exited: asked for ---\n")
    exited = await node.heard("host_exited")
    assert (exited["reason"], exited["detail"]["os_pid"]) == (SEGFAULT_REASON, pid)
    assert "I have seen things" in exited["detail"]["output"]
    assert len(node.told("host_exited")) == 1  # a requested restart does not count


@on_a_node
async def test_all_output_is_read_before_exit(node):
    box = await node.start(max_restarts=0)

    def shout_and_leave():
        os.write(2, b"y" * 60_000 + b"\nthat was all\n")
        os._exit(1)

    with pytest.raises(Refused):
        await box.do(shout_and_leave)
    await node.heard("instance_exited")
    logs = await box.instance.logs()
    assert logs.count("y") >= PAST_KEPT - 200
    assert logs.endswith("that was all\n--- OS process " + logs.rpartition("process ")[2])


@pytest.mark.slow
@on_a_node
async def test_huge_exception_is_truncated_everywhere(node):
    box = await node.start()

    def shout():
        raise ValueError("x" * 10_000_000)

    answer = await beside_a_neighbour(node, box.ask("call", "counter", ("do", shout)))
    assert len(answer[2]) < 2**20
    exited = await node.heard("process_exited")
    assert len(str(exited)) < 2**20
    await box.instance.stop()
    assert len(str(node.reports)) < 2**21


def test_output_buffer_is_shared_between_old_and_current_hosts():
    past = b""
    for number in range(50):
        past += b"z" * 1000 + exit_line(b"z", number, "exit code 1")
    assert len(join_output(past, b"")) == PAST_KEPT
    text = join_output(past, b"\xff" * 100_000)
    assert len(text) == OUTPUT_KEPT
    assert text.startswith("z") or "--- OS process 49" in text
    assert join_output(b"", b"now") == "now"
