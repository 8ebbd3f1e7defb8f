"""An unpickler for another Python's pickles, with hooks for calls, new objects and their states.

A stored class or function brings many objects that only its own Python can load, such as the fields of a dataclass.
Most are discarded with it. So within a *definition*, what fails to load is only noted.
"""

import asyncio
import io
import pickle
from collections.abc import Callable
from typing import Any, ClassVar

from superlearner._util.cpython_compat.stdlib import PythonUnpickler
from superlearner._util.interrupts import raise_if_interrupt
from superlearner.pickling.classes.fingerprints import SCALARS

#: Their objects have gained attributes, which a new one supplies.
_EXTENDED = (asyncio.Queue, asyncio.LifoQueue, asyncio.PriorityQueue)


class Hooks:
    """What an `Unpickler` calls. Several of them may share it, for pickles that are nested in one another."""

    def __init__(self) -> None:
        #: How many definitions have begun and not ended.
        self.open_definitions = 0
        #: By id: the objects that could not be loaded, each with the error.
        self.failures: dict[int, tuple[Any, str]] = {}

    def call(self, unpickler: Unpickler, function: Any, arguments: tuple[Any, ...]) -> Any:
        """Return the result of a call in the pickle."""
        raise NotImplementedError

    def create(self, cls: Any, arguments: tuple[Any, ...]) -> Any:
        """Return a new object."""
        return cls() if cls in _EXTENDED else cls.__new__(cls, *arguments)

    def set_state(self, obj: Any, state: Any) -> bool:
        """Give an object its state; return False to leave that to pickle."""
        raise NotImplementedError

    def renewed(self, data: bytes) -> bytes:
        """Return what replaces a string of bytes, which may be a pickle."""
        raise NotImplementedError

    def attempt(self, work: Callable[[], Any], target: Any = None) -> Any:
        """Return the result of `work`, which may fill `target`; within a definition, a stand-in if it fails."""
        try:
            return work()
        except Exception as error:
            raise_if_interrupt(error)
            if not self.open_definitions:
                raise
            stand_in = _Unloaded(f"{type(error).__name__}: {error}")
            self.failures[id(stand_in)] = stand_in, stand_in.error
            if type(target) not in SCALARS and not isinstance(target, type | tuple):
                self.failures.setdefault(id(target), (target, stand_in.error))
            return stand_in


class _Unloaded:
    """Stands for an object that could not be loaded, and discards its items."""

    def __init__(self, error: str) -> None:
        self.error = error

    def __call__(self, *_: Any) -> Any:
        raise pickle.UnpicklingError(self.error)

    def __setstate__(self, _: Any) -> None: ...
    def __setitem__(self, _key: Any, _value: Any) -> None: ...
    def append(self, _: Any) -> None: ...


def _renewing(load: Callable[[Any], None]) -> Callable[[Unpickler], None]:
    def load_bytes(self: Unpickler) -> None:
        load(self)
        self.stack[-1] = self.hooks.renewed(self.stack[-1])

    return load_bytes


class Unpickler(PythonUnpickler):  # type: ignore[misc]
    """The unpickler that is written in Python, as the one in C has no such hooks."""

    def __init__(self, data: bytes, hooks: Hooks, buffers: Any = ()) -> None:
        super().__init__(io.BytesIO(data), buffers=buffers)
        self.hooks = hooks

    def find_class(self, module: str, name: str) -> Any:
        """Import a class or function."""
        find = super().find_class
        return self.hooks.attempt(lambda: find(module, name))

    def replace(self, old: Any, new: Any) -> None:
        """Let the rest of the pickle refer to another object."""
        for stack in (self.stack, *self.metastack):
            stack[:] = [new if obj is old else obj for obj in stack]
        self.memo.update({index: new for index, obj in self.memo.items() if obj is old})

    def _call(self) -> None:
        arguments = self.stack.pop()
        function = self.stack.pop()
        result = self.hooks.call(self, function, arguments)
        self.stack.append(result)

    def _create(self) -> None:
        arguments = self.stack.pop()
        cls = self.stack.pop()
        self.stack.append(self.hooks.attempt(lambda: self.hooks.create(cls, arguments)))

    def _set_state(self) -> None:
        *_, obj, state = self.stack[-2:]
        depth = len(self.stack) - 1
        self.hooks.attempt(lambda: self.hooks.set_state(obj, state) or self.load_build(), obj)
        del self.stack[depth:]

    dispatch: ClassVar[dict[int, Callable[[Any], None]]] = {
        **PythonUnpickler.dispatch,
        ord(pickle.REDUCE): _call,
        ord(pickle.NEWOBJ): _create,
        ord(pickle.BUILD): _set_state,
        **{
            opcode: _renewing(PythonUnpickler.dispatch[opcode])
            for opcode in pickle.SHORT_BINBYTES + pickle.BINBYTES + pickle.BINBYTES8
        },
    }
