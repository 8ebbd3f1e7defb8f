"""Supervised, named, checkpointed, migratable actors on Dask, and a place to learn how systems stay up.

Names are imported on first use, so a sandbox's process, which needs only ``superlearner.otp``, does not import Dask.
"""

from __future__ import annotations

import importlib
import sys
from typing import TYPE_CHECKING, Any

from superlearner._util.protocol_version import PROTOCOL_VERSION
from superlearner._util.simulated_mode import simulated_mode
from superlearner._util.stored_names import StoredNames

__version__ = "0.12.0"
#: Other processes read it here, to get the version that is loaded and not one that was installed since.
__protocol_version__ = PROTOCOL_VERSION

# First, because the standard finder would load a second copy of a module whose package has moved.
sys.meta_path.insert(0, StoredNames())

if TYPE_CHECKING:
    from superlearner.cluster.client.actors.collection import Collection, Entity, collection
    from superlearner.cluster.client.actors.proxy import Actor
    from superlearner.cluster.client.history import open_history
    from superlearner.cluster.client.manager import Sandbox
    from superlearner.cluster.local.cluster import Cluster, connect
    from superlearner.cluster.local.dual_manager import DualSandboxManager
    from superlearner.cluster.local.manager import LocalSandboxManager
    from superlearner.core.history import Event
    from superlearner.core.snapshot.cluster import ClusterSnapshot
    from superlearner.core.spec import Checkpoint, Resources
    from superlearner.errors import (
        CallTimeout,
        ClusterClosed,
        ClusterNotFound,
        DurabilityWarning,
        InvalidSpec,
        MoveFailed,
        NoConnection,
        NoProcess,
        NoQuorum,
        NoSandbox,
        NotDurable,
        ProcessDied,
        SandboxExists,
        SandboxFailed,
        StaleEpoch,
        StartFailed,
        StateLost,
        SuperlearnerError,
        UnknownNode,
    )
    from superlearner.otp import GenServer, Reply, child, supervisor
    from superlearner.pickling.classes.read_only import read_only
    from superlearner.pickling.objects.durable_dict import DurableDict
    from superlearner.sandbox.actors.steps.submit import submit
    from superlearner.sandbox.actors.timers import call_later
    from superlearner.teaching.questions import lesson
    from superlearner.teaching.ui.course_map import progress
    from superlearner.views.widgets.stage import dashboard

_WHERE = {
    "Actor": "cluster.client.actors.proxy",
    "CallTimeout": "errors",
    "Checkpoint": "core.spec",
    "Cluster": "cluster.local.cluster",
    "ClusterClosed": "errors",
    "ClusterNotFound": "errors",
    "ClusterSnapshot": "core.snapshot.cluster",
    "Collection": "cluster.client.actors.collection",
    "DualSandboxManager": "cluster.local.dual_manager",
    "Entity": "cluster.client.actors.collection",
    "Event": "core.history",
    "GenServer": "otp",
    "DurabilityWarning": "errors",
    "DurableDict": "pickling.objects.durable_dict",
    "InvalidSpec": "errors",
    "LocalSandboxManager": "cluster.local.manager",
    "MoveFailed": "errors",
    "NoConnection": "errors",
    "NoProcess": "errors",
    "NoQuorum": "errors",
    "NoSandbox": "errors",
    "NotDurable": "errors",
    "ProcessDied": "errors",
    "Reply": "otp",
    "Resources": "core.spec",
    "Sandbox": "cluster.client.manager",
    "SandboxExists": "errors",
    "SandboxFailed": "errors",
    "StaleEpoch": "errors",
    "StartFailed": "errors",
    "StateLost": "errors",
    "SuperlearnerError": "errors",
    "UnknownNode": "errors",
    "call_later": "sandbox.actors.timers",
    "child": "otp",
    "collection": "cluster.client.actors.collection",
    "connect": "cluster.local.cluster",
    "dashboard": "views",
    "lesson": "teaching.questions",
    "open_history": "cluster.client.history",
    "progress": "teaching.ui.course_map",
    "read_only": "pickling.classes.read_only",
    "submit": "sandbox.actors.steps.submit",
    "supervisor": "otp",
}

if simulated_mode():
    _WHERE |= {"Cluster": "testing.virtual.browser", "connect": "testing.virtual.browser"}

__all__ = [
    "Actor",
    "CallTimeout",
    "Checkpoint",
    "Cluster",
    "ClusterClosed",
    "ClusterNotFound",
    "ClusterSnapshot",
    "Collection",
    "DualSandboxManager",
    "DurabilityWarning",
    "DurableDict",
    "Entity",
    "Event",
    "GenServer",
    "InvalidSpec",
    "LocalSandboxManager",
    "MoveFailed",
    "NoConnection",
    "NoProcess",
    "NoQuorum",
    "NoSandbox",
    "NotDurable",
    "ProcessDied",
    "Reply",
    "Resources",
    "Sandbox",
    "SandboxExists",
    "SandboxFailed",
    "StaleEpoch",
    "StartFailed",
    "StateLost",
    "SuperlearnerError",
    "UnknownNode",
    "call_later",
    "child",
    "collection",
    "connect",
    "dashboard",
    "lesson",
    "open_history",
    "progress",
    "read_only",
    "submit",
    "supervisor",
]


def _load(name: str) -> Any:
    if name not in _WHERE:
        message = f"module 'superlearner' has no attribute {name!r}"
        # Not imported here, because `from superlearner import submodule` also asks for a missing attribute.
        if name in getattr(sys.modules.get("superlearner.otp"), "__all__", ()):
            message += f". Write: from superlearner.otp import {name}"
        raise AttributeError(message)
    return getattr(importlib.import_module(f"superlearner.{_WHERE[name]}"), name)


if not TYPE_CHECKING:  # or else type checkers would accept any name
    __getattr__ = _load


def __dir__() -> list[str]:
    return sorted([*__all__, "__version__"])
