"""Programs and Dask workers within one interpreter, each with its own state in cloudpickle."""

import inspect
import itertools
import pickle
import weakref
from collections import Counter, defaultdict
from contextlib import contextmanager, nullcontext

import cloudpickle
import pytest

from superlearner.cluster.dask_compat.tasks import _classes_in
from superlearner.pickling.classes import cloudpickle_hook, copies, identity
from superlearner.pickling.classes.cloudpickle_compat import internals
from tests.support.otp.class_kit import Side

HOOKED = ("_make_skeleton_class", "_make_skeleton_enum", "_class_setstate", "_dynamic_class_reduce")
_numbers = itertools.count()


@contextmanager
def without_hook():
    with pytest.MonkeyPatch.context() as patch:
        for name in HOOKED:
            patch.setattr(internals, name, inspect.unwrap(getattr(internals, name)))
        yield


class Program(Side):
    """A program that has run `source`; with `hooked`, one that uses a cluster."""

    def __init__(self, source="", *, hooked=True):
        cloudpickle_hook.install()
        self.hooked = hooked
        self.name = f"program {next(_numbers)}"
        self._ids = weakref.WeakKeyDictionary()
        self._classes = weakref.WeakValueDictionary()
        self._numbers = defaultdict(lambda: itertools.count(1))
        self._identified = Counter()
        super().__init__(source)

    def run(self, source):
        """Also identify its classes now, which the other programs in this interpreter would disturb."""
        super().run(source)
        with self.active():
            for value in vars(self.module).values():
                if isinstance(value, type) and value not in identity.records:
                    identity._record(value)

    @contextmanager
    def active(self):
        with super().active(), pytest.MonkeyPatch.context() as patch:
            patch.setattr(internals, "_DYNAMIC_CLASS_TRACKER_BY_CLASS", self._ids)
            patch.setattr(internals, "_DYNAMIC_CLASS_TRACKER_BY_ID", self._classes)
            patch.setattr(cloudpickle_hook, "_this_program", lambda: self.name)
            patch.setattr(cloudpickle_hook, "_identified", self._identified)
            patch.setattr(identity, "_numbers", self._numbers)
            patch.setattr(copies, "find_task", self.find_task)
            with nullcontext() if self.hooked else without_hook():
                yield

    find_task = None

    def dumps(self, expression):
        with self.active():
            return cloudpickle.dumps(self(expression))

    def loads(self, pickled, name="got"):
        with self.active():
            vars(self.module)[name] = pickle.loads(pickled)


def host():
    """Return a sandbox whose cloudpickle has the hook, unlike a simulated one."""
    cloudpickle_hook.install()
    sandbox = Side()
    sandbox.registry.simulated = False
    return sandbox


class Task:
    def __init__(self, submitter, contents):
        self._submitter = submitter
        self._contents = contents

    recordings = ()

    def given(self, candidates):
        classes = _classes_in(self._contents)
        return next((cls for cls in candidates if cls in classes), None)

    def program(self):
        return self._submitter.name


class Worker(Program):
    task = None

    def find_task(self):
        return self.task

    def start(self, submitter, function, *inputs):
        """Receive a task, whose function is then the variable ``task``; `inputs` name variables of the worker."""
        self.loads(submitter.dumps(function), "task")
        self.task = Task(submitter, [self(name) for name in ("task", *inputs)])
