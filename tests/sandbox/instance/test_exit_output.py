"""The exit event of a sandbox's process has its last output, and the stack of a fatal error."""

import ctypes
import os

import pytest

from superlearner._util.stderr_tail import last_words
from superlearner.sandbox.spawn.output import MAX_LAST_OUTPUT, MAX_STACK_DUMP, exit_output
from tests.support.sandbox.sandbox_kit import Refused, on_a_node
from tests.support.segfaults import SEGFAULT_MESSAGE

FATAL = b"Fatal Python error: Segmentation fault\n\n"


@pytest.mark.slow
@on_a_node
async def test_long_paths_in_the_stack_dump_do_not_displace_the_last_output(node):
    def crash():
        os.write(1, b"last words\n")
        source = "def descend(n): descend(n - 1) if n else ctypes.c_char.from_address(8).value\ndescend(200)"
        exec(compile(source, "/folder" * 100 + "/app.py", "exec"), {"ctypes": ctypes})

    box = await node.start()
    with pytest.raises(Refused):
        await box.do(crash)

    output = (await node.heard("host_exited"))["detail"]["output"]
    assert output.startswith(f"last words\n{SEGFAULT_MESSAGE}\n")
    assert "in descend" in output


def test_the_crashed_thread_is_kept_among_many():
    idle = b'Thread 0x01 (most recent call first):\n  File "pool.py", line 1 in wait\n\n'
    crashed = b'Current thread 0x02 (most recent call first):\n  File "app.py", line 7 in crash\n\n'

    output = exit_output(b"noise\n" * 1000 + b"last words\n" + FATAL + idle * 100 + crashed + idle * 100)

    assert (b"last words\n" + FATAL + crashed).decode() in output
    assert last_words(output) == "Fatal Python error: Segmentation fault"
    assert len(output) < MAX_LAST_OUTPUT + MAX_STACK_DUMP + 100


def test_a_childs_earlier_dump_does_not_displace_the_last_output():
    child = FATAL + b'Current thread 0x02 (most recent call first):\n  File "child.py", line 7 in crash\n'

    output = exit_output(b"noise\n" * 1000 + child + b"noise\n" * 1000 + b"last words\n")

    assert output.endswith("noise\nlast words\n")
    assert len(output) <= MAX_LAST_OUTPUT + len(child)


def test_a_short_dump_is_kept_whole():
    assert exit_output(b"last words\n" + FATAL) == (b"last words\n" + FATAL).decode()


def test_output_without_a_dump_keeps_its_tail():
    assert exit_output(b"a" * 5000 + b"b" * MAX_LAST_OUTPUT) == "b" * MAX_LAST_OUTPUT
