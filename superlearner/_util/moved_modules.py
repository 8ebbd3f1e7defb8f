"""Keeps the released paths of moved modules importable.

Pickles name the module of each class and function, so checkpoints and specs written by earlier releases refer to these
paths. Add a row whenever a module that defines a public or pickled name moves.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import TypeVar

T = TypeVar("T")

#: Released path -> current path, both below ``superlearner``.
MOVED = {
    "arsenal.jupyter": "server.jupyter",
    "cluster.client.cluster": "cluster.local.cluster",
    "cluster.client.sandbox": "cluster.client.manager",
    "cluster.wire.offers": "core.offers",
    "core.alerts": "core.health.alerts",
    "core.faults": "core.link_faults",
    "core.picture": "core.snapshot",
    "core.picture.rows": "core.snapshot.rows",
    "core.picture.snapshot": "core.snapshot.cluster",
    "core.picture.table": "core.snapshot.table",
    "core.picture.trees": "core.snapshot.trees",
    "core.placement": "core.scheduling.placement",
    "core.rebalance": "core.scheduling.rebalance",
    "core.request_ids": "core.durability.request_ids",
    "core.snapshots": "core.info",
    "otp._blocking": "otp._runtime.blocking",
    "otp._class_data": "otp._classes.variables",
    "otp._class_identity": "otp._classes.identity",
    "otp._code_pickler": "otp._classes.code_pickler",
    "otp._conversion": "otp._state.conversion",
    "otp._durable_dict": "otp._state.durable_dict",
    "otp._gateway": "otp._processes.gateway",
    "otp._process": "otp._processes.process",
    "otp._supervision": "otp._processes.supervision",
    "sandbox.actor": "sandbox.host.actor",
    "sandbox.by_value": "sandbox.pickling.by_value",
    "sandbox.once": "sandbox.host.deduplication",
    "sandbox.payload": "sandbox.pickling.payload",
    "teaching.course_map": "teaching.ui.course_map",
    "teaching.exercise": "teaching.questions",
    "teaching.trial": "teaching.grading.trial",
    "testing.checks": "testing.model.invariants",
    "testing.cluster": "testing.model.cluster",
    "testing.hosted": "testing.virtual",
    "testing.hosted.cluster": "testing.virtual.cluster",
    "testing.manager": "testing.model.manager",
    "testing.schedule": "testing.model.schedule",
    "testing.simulation": "testing.model.simulation",
    "testing.workload": "testing.nemesis.workload",
    "views.alerts": "views.text.alerts",
    "views.faults": "views.text.faults",
    "views.feed": "views.text.feed",
    "views.nodes": "views.text.nodes",
    "views.page": "views.web.page",
    "views.record": "views.stage.playback",
    "views.samples": "views.controls.sample_app",
    "views.sandboxes": "views.text.sandboxes",
    "views.series": "views.text.series",
    "views.story": "views.text.story",
    "views.svg": "views.stage.tree",
    "views.tree": "views.stage.tree",
}


class MovedModules:
    """An import finder and loader that resolves a released path to the module at its current path.

    >>> import_module("superlearner.sandbox.once").__name__
    'superlearner.sandbox.host.deduplication'
    """

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        """Claim the paths in `MOVED`, and leave all others to the next finder."""
        package, _, rest = name.partition(".")
        if package != "superlearner" or rest not in MOVED:
            return None
        return ModuleSpec(name, self, loader_state=f"{package}.{MOVED[rest]}")  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        """Let Python create a placeholder module."""

    def exec_module(self, module: ModuleType) -> None:
        """Replace the placeholder with the moved module."""
        assert module.__spec__ is not None
        sys.modules[module.__name__] = import_module(module.__spec__.loader_state)


def pickled_as_released(definition: T) -> T:
    """Keep the released path of a moved class or function in pickles, which a peer of that release may have to load."""
    module = definition.__module__
    (released,) = (f"superlearner.{old}" for old, new in MOVED.items() if f"superlearner.{new}" == module)
    definition.__module__ = released
    sys.modules[released] = sys.modules[module]
    return definition


def pickled_in(module: str) -> Callable[[T], T]:
    """Keep the released path of a definition that was split off from `module`, which must still import it."""

    def decorate(definition: T) -> T:
        definition.__module__ = f"superlearner.{module}"
        return definition

    return decorate


def alias_loaded(package: str) -> None:
    """Register the released paths in `package` whose modules are already imported.

    Importing a submodule binds it as an attribute of its package. This prevents that, for packages that export a
    function with the name of a former submodule, such as ``views.tree``.
    """
    for old, new in MOVED.items():
        if f"superlearner.{old}".startswith(f"{package}.") and f"superlearner.{new}" in sys.modules:
            sys.modules[f"superlearner.{old}"] = sys.modules[f"superlearner.{new}"]
