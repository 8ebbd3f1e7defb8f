"""Processes that exchange pickles within one interpreter, each with its own classes and its own ``__main__``."""

import sys
import types
from contextlib import contextmanager

import pytest

from superlearner.pickling.classes import identity as _class_identity
from superlearner.sandbox.payloads import payload


class Side:
    """A program that has run `source`; without one, a sandbox."""

    def __init__(self, source=None):
        sandbox = source is None
        self.registry = _class_identity.Registry(sandbox=sandbox, simulated=sandbox)
        self.module = types.ModuleType("__main__")
        self.run(source or "")

    @contextmanager
    def active(self):
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(_class_identity, "_registry", self.registry)
            patch.setitem(sys.modules, "__main__", self.module)
            yield

    def run(self, source):
        with self.active():
            exec(source, vars(self.module))

    def __call__(self, expression):
        with self.active():
            return eval(expression, vars(self.module))

    def send(self, expression, to, name="got"):
        """Give a value to another side, as its variable `name`; return the names of what conflicts there."""
        with self.active():
            pickled = payload.dumps(self(expression))
        with to.active():
            vars(to.module)[name], conflicts = payload.loads_comparing(pickled, "the value")
        return [getattr(name, "qualname", name) for name, *_ in conflicts]
