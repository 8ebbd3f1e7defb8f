"""Threads and tasks are not part of a state, but they refer to its objects, which a reload may replace with copies."""

import asyncio
import inspect
import sys
import threading
import traceback
import weakref
from collections.abc import Container, Iterator
from types import FrameType, GetSetDescriptorType
from typing import Any

from superlearner._util.user_code import is_runtime_file
from superlearner.pickling.classes.fingerprints import special_method
from superlearner.pickling.conversion.pinning import has_hooks


class Predecessors:
    """The objects that an actor had before its reloads, for as long as its threads, tasks or callbacks hold them."""

    def __init__(self) -> None:
        self._objects: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()

    def replace(self, old: Any, new: Any) -> None:
        """Have `old` and its predecessors share the attributes of `new`, unless pickling hooks manage those."""
        if not all(map(_has_plain_attributes, (type(old), type(new)))):
            return
        self._objects[id(old)] = old
        for obj in self._objects.values():
            object.__setattr__(obj, "__dict__", vars(new))


def _has_plain_attributes(cls: type) -> bool:
    can_assign_dict = type(special_method(cls, "__dict__")) is GetSetDescriptorType
    return can_assign_dict and bool(cls.__weakrefoffset__) and not has_hooks(cls)


def functions_holding(ids: Container[int]) -> set[str]:
    """Return the names of the functions that run in the background, and have one of these objects in a variable."""
    return {
        frame.f_code.co_qualname
        for frame in _background_frames()
        if frame.f_code.co_flags & inspect.CO_OPTIMIZED  # unlike a module or a cell
        and not is_runtime_file(frame.f_code.co_filename)
        and any(id(value) in ids for value in list(frame.f_locals.values()))
    }


def _background_frames() -> Iterator[FrameType]:
    for task in asyncio.all_tasks() - {asyncio.current_task()}:
        yield from awaited_frames(task.get_coro())
    callers = (threading.get_ident(), threading.main_thread().ident)
    for thread, innermost in sys._current_frames().items():  # noqa: SLF001 - documented, despite the underscore
        if thread not in callers:
            yield from (frame for frame, _ in traceback.walk_stack(innermost))


def awaited_frames(coroutine: Any) -> Iterator[FrameType]:
    """Yield the frames of a coroutine and of those that it awaits."""
    while (frame := getattr(coroutine, "cr_frame", None)) is not None:
        yield frame
        coroutine = coroutine.cr_await
