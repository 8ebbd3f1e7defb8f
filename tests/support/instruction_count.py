"""Counts the instructions of Python's virtual machine, which do not depend on the machine's load."""

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from superlearner._util.garbage import gc_paused


class Count:
    """The instructions that were counted so far."""

    def __init__(self) -> None:
        self.value = 0

    @contextmanager
    def counting(self) -> Iterator[None]:
        """Count the instructions that this thread executes in functions called or resumed within the block."""
        before = sys.gettrace()
        with gc_paused():  # a collection would add the instructions of its callbacks, such as Hypothesis's
            sys.settrace(self._enter)
            try:
                yield
            finally:
                sys.settrace(before)

    def _enter(self, frame: Any, event: str, argument: Any) -> Callable[..., Any]:
        frame.f_trace = self._step  # otherwise Python 3.14 does not count a function's first call
        frame.f_trace_opcodes = True
        frame.f_trace_lines = False
        return self._step

    def _step(self, frame: Any, event: str, argument: Any) -> Callable[..., Any]:
        if event == "opcode":
            self.value += 1
        return self._step
