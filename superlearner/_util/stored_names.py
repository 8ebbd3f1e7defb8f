"""Keeps the module names in stored data valid, wherever the modules are now.

A pickle names the module of each class and function, and a request's digest covers its pickle. So a move must change
neither what loads nor what is written. To move such a module, add a row to `STORED_NAMES`, and call `stored_as` in it.
"""

import sys
from collections.abc import Callable
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType

#: A name in checkpoints, specs or lesson packages -> the module that has its definitions, both below ``superlearner``.
STORED_NAMES = {
    "cluster.client.actor": "cluster.client.actors.proxy",
    "cluster.client.actor_future": "cluster.client.actors.future",
    "cluster.client.collection": "cluster.client.actors.collection",
    "cluster.client.dask_arguments": "cluster.client.actors.dask_arguments",
    "cluster.client.failed_calls": "cluster.client.actors.failed_calls",
    "cluster.client.sandbox_handle": "cluster.client.sandboxes.handle",
    "core.alerts": "core.health.alerts",
    "core.snapshots": "core.info",
    "otp._blocking": "otp._runtime.blocking",
    "otp._class_data": "pickling.classes.variables",
    "otp._class_identity": "pickling.classes.identity",
    "otp._classes.read_only": "pickling.classes.read_only",
    "otp._code_pickler": "pickling.classes.code_pickler",
    "otp._conversion": "pickling.conversion.conversion",
    "otp._gateway": "otp._processes.gateway",
    "otp._process": "otp._processes.process",
    "otp._state.durable_dict": "pickling.objects.durable_dict",
    "otp._state.layouts": "pickling.objects.layouts",
    "otp._supervision": "otp._processes.supervision",
    "pickling.objects.dict_savepoint": "pickling.savepoints.dicts",
    "pickling.objects.earlier_variables": "pickling.savepoints.released_variables",
    "pickling.objects.savepoint": "pickling.savepoints.loaders",
    "pickling.objects.variable_savepoint": "pickling.savepoints.released_variables",
    "sandbox.actor": "sandbox.actors.server",
    "sandbox.by_value": "sandbox.payloads.by_value",
    "sandbox.host.actor": "sandbox.actors.server",
    "sandbox.host.deduplication": "sandbox.calls.deduplication",
    "sandbox.host.outbox": "sandbox.actors.stored_calls.outbox",
    "sandbox.host.shard": "sandbox.actors.shard",
    "sandbox.host.shard_server": "sandbox.actors.entities.shard_server",
    "sandbox.host.timers": "sandbox.actors.timers",
    "sandbox.once": "sandbox.calls.deduplication",
    "sandbox.payload": "sandbox.payloads.payload",
    "sandbox.pickling.by_value": "sandbox.payloads.by_value",
    "sandbox.pickling.payload": "sandbox.payloads.payload",
    "teaching.drills": "teaching.content",
    "teaching.drills.halls": "teaching.content.halls",
    "teaching.drills.nightly_job": "teaching.content.nightly_job",
    "teaching.finders": "teaching.grading.finders",
    "teaching.protocols.election": "teaching.content.election",
    "teaching.retry_storm": "teaching.content.retry_storm",
    "teaching.seeds": "teaching.grading.seeds",
    "teaching.shop": "teaching.content.shop",
    "teaching.supervisor_rig": "teaching.content.supervisor_rig",
    "testing.network.clients": "testing.network.simulation.clients",
    "testing.network.deployed_member": "testing.network.deployment.deployed_member",
    "testing.network.message": "testing.network.simulation.message",
    "testing.network.spec": "testing.network.simulation.spec",
    "views.samples": "views.controls.sample_app",
}
#: The packages above those names that no longer exist. Python imports a module's parents first.
_EMPTY_PACKAGES = ("otp._classes", "otp._state", "sandbox.pickling")


class StoredNames:
    """An import finder and loader that resolves a stored name to its module.

    A table for our own unpickler would not do: Dask and users' code unpickle proxies too.

    >>> import_module("superlearner.core.alerts").__name__
    'superlearner.core.health.alerts'
    """

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        """Claim the names in `STORED_NAMES`, and leave all others to the next finder."""
        package, _, rest = name.partition(".")
        if package != "superlearner":
            return None
        if rest in _EMPTY_PACKAGES:
            return ModuleSpec(name, None, is_package=True)
        if rest not in STORED_NAMES:
            return None
        return ModuleSpec(name, self, loader_state=f"{package}.{STORED_NAMES[rest]}")  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        """Let Python create a placeholder module."""

    def exec_module(self, module: ModuleType) -> None:
        """Replace the placeholder with the module itself."""
        assert module.__spec__ is not None
        sys.modules[module.__name__] = import_module(module.__spec__.loader_state)


def stored_as(name: str) -> str:
    """Register a module that is being imported under its stored name, and return that name for its ``__name__``.

    Everything that the module defines after ``__name__ = stored_as(...)`` is pickled under that name, as the standard
    library does it for ``decimal`` and ``collections.abc``.
    """
    stored = f"superlearner.{name}"
    sys.modules[stored] = sys.modules[f"superlearner.{STORED_NAMES[name]}"]
    return stored


def stored_in[T](module: str) -> Callable[[T], T]:
    """Keep the stored name of a definition that was split off from `module`, which must still import it."""

    def decorate(definition: T) -> T:
        definition.__module__ = f"superlearner.{module}"
        return definition

    return decorate
