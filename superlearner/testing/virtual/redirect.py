"""Redirects the standard output of one thread, so that a simulation can run beside other code."""

from __future__ import annotations

from contextlib import AbstractContextManager
from typing import TextIO

from superlearner.testing.virtual.environment import Environment, entered


def redirected(output: TextIO) -> AbstractContextManager[None]:
    """Send what this thread prints in the block to `output`."""
    return entered(Environment(output))
