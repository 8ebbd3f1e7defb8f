"""Reads the variables in a checkpoint that release 0.11.0 took during a method. Nothing writes this form any more.

Such a checkpoint has the classes as they were then, followed by the earlier values of their variables.
"""

import io
import pickle
from typing import Any, NamedTuple

from superlearner.pickling.classes import identity
from superlearner.pickling.classes.class_state import find_variables
from superlearner.pickling.classes.copied_modules import is_by_name
from superlearner.pickling.classes.variables import is_constant, is_replaced
from superlearner.pickling.savepoints.pickler import Constants, pickles_alike
from superlearner.pickling.savepoints.variables import CONTAINERS, UNBOUND, bind, refill

#: The module of the function that stands for a kept object in the pickle of a `_Copy`.
_REFERENCES = "superlearner.pickling.objects.variable_savepoint"


class _Copy:
    """A pickled value, and the objects that it keeps by reference."""

    _pickle: bytes
    _kept: list[Any]
    _buffers: list[Any]

    def load(self) -> Any:
        kept = self._kept

        class Unpickler(pickle.Unpickler):
            def find_class(self, module: str, name: str) -> Any:
                return kept.__getitem__ if module == _REFERENCES else super().find_class(module, name)

        return Unpickler(io.BytesIO(self._pickle), buffers=self._buffers).load()


class EarlierValue(NamedTuple):
    """A variable as it was before the method."""

    cls: type
    path: str
    #: Its value, unless it had none; and a copy of that, in case it has been changed in place.
    value: tuple[Any, ...]
    copy: _Copy | None

    def put_back(self) -> None:
        if (variable := find_variables(self.cls, is_by_name).get(self.path)) is not None:
            bind(variable, self.restored())

    def restored(self) -> Any:
        """Return its earlier value; that is the same object, refilled, if the method has changed it in place."""
        (value,) = self.value or (UNBOUND,)
        before = value if self.copy is None else self.copy.load()
        # A refill would part an unchanged value from what shares its items.
        if before is not value and not pickles_alike(value, before, Constants()):
            if isinstance(value, tuple(CONTAINERS)):
                refill(value, before)
            elif is_constant(value) and type(before) is type(value):
                refill(value, vars(before))
            else:
                value = before
        return value


def _put_back(value: Any, earlier: list[EarlierValue]) -> Any:
    for one in earlier:
        if is_replaced(identity.records[one.cls]):
            one.put_back()
    return value
