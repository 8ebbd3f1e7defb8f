"""Finds what an actor has set up outside its state: threads, asyncio tasks and log handlers.

A checkpoint lists them, so that the restored actor can report those that it has not recreated. Threads and tasks that
run only library code, such as an idle pool, are ignored: libraries start those on demand.
"""

from __future__ import annotations

import asyncio
import logging
import sys
import threading
import traceback
from collections.abc import Iterable, Iterator
from contextlib import suppress
from types import FrameType
from typing import Any

from superlearner.sandbox.pickling.payload import is_library_file


def threads(cls: type) -> Iterator[str]:
    """Describe the other threads that run application code or a server, or wait on a timer."""
    frames = sys._current_frames()  # noqa: SLF001 - documented, despite the underscore
    del frames[threading.get_ident()]
    for thread in threading.enumerate():
        if isinstance(thread, threading.Timer) and not thread.finished.is_set():
            yield f"timer {getattr(thread.function, '__name__', 'thread')}"
        elif thread.ident in frames:
            stack = [frame for frame, _ in traceback.walk_stack(frames[thread.ident])]
            if name := _entry_point(reversed(stack), cls):
                yield f"thread {name}"


def tasks(cls: type) -> Iterator[str]:
    """Describe the tasks of this event loop that run application code."""
    for task in asyncio.all_tasks():
        if name := _entry_point(_awaited_frames(task.get_coro()), cls):
            yield f"task {name}"


def log_handlers(actor: Any) -> Iterator[str]:
    """Describe the attributes that are loggers with handlers: a logger is pickled as its name alone."""
    with suppress(AttributeError):  # it has only slots
        for name, value in list(object.__getattribute__(actor, "__dict__").items()):
            if issubclass(type(value), logging.Logger) and value.handlers:
                yield f"log handlers of self.{name}"


def _awaited_frames(coroutine: Any) -> Iterator[FrameType]:
    while (frame := getattr(coroutine, "cr_frame", None)) is not None:
        yield frame
        coroutine = coroutine.cr_await


def _entry_point(frames: Iterable[FrameType], cls: type) -> str | None:
    """Return the name of the first function that belongs to the application, which may be an installed package."""
    for frame in frames:
        code = frame.f_code
        own = frame.f_globals.get("__name__") == cls.__module__ or not is_library_file(code.co_filename)
        if own or code.co_name == "serve_forever":
            return code.co_name
    return None
