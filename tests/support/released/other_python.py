"""Scripts that run on a simulated cluster, at first as if another version of Python ran them."""

import sys
import textwrap
from contextlib import contextmanager
from types import ModuleType

import pytest

from superlearner.otp._runtime import snapshot
from superlearner.pickling.other_python import origin
from superlearner.sandbox.host import other_python
from superlearner.sandbox.payloads import by_value

IMPORTS = """\
import collections, enum, functools, typing
from dataclasses import dataclass, field
import superlearner as sl
from superlearner.otp import GenServer, Reply, child, supervisor
def declare(cls, *args, **options):
    return cluster.actor(cls, *args, name="it", if_exists="reload", **options)
"""


class Upgrade:
    """Runs one script before an upgrade of Python, and others after it."""

    def __init__(self, cluster, folder, patch):
        self.cluster = cluster
        self._file = folder / "shop.py"
        self._patch = patch

    def before(self, *sources, has_source=True):
        """Run a script whose pickles are marked as those of Python 3.9, and then restart its sandboxes."""
        with _marked_as((3, 9)):
            vars(self.after(*sources, has_source=has_source)).clear()  # its process ends
            for info in self.cluster.sandboxes():
                self.cluster.sandbox(info.id).checkpoint()
        for info in self.cluster.sandboxes():
            self.cluster.chaos.kill_sandbox(info.id)
        while any(info.status != "failed" for info in self.cluster.sandboxes()) and self.cluster.time() < 600:
            self.cluster.sleep(10)

    def after(self, *sources, has_source=True):
        """Run a script as the main module, and return that."""
        source = IMPORTS + "\n".join(map(textwrap.dedent, sources))
        self._file.write_text(source if has_source else "", encoding="utf-8")
        main = ModuleType("__main__")
        main.cluster = self.cluster
        self._patch.setitem(sys.modules, "__main__", main)
        exec(compile(source, str(self._file), "exec"), vars(main))
        return main


@contextmanager
def _marked_as(version):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(by_value, "VERSION", version)
        for module in (origin, snapshot, by_value, other_python):
            patch.setattr(module, "THIS_PYTHON", "{}.{}".format(*version))
        yield
