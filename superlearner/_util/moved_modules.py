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
    "teaching.authoring.exercise_script": "teaching.definition.exercise_script",
    "teaching.authoring.lesson_files": "teaching.definition.lesson_files",
    "teaching.check": "teaching.definition.check",
    "teaching.classroom": "teaching.ui.classroom",
    "teaching.copy_versions": "teaching.learner.copy_versions",
    "teaching.course": "teaching.definition.course",
    "teaching.course_map": "teaching.ui.course_map",
    "teaching.drills": "teaching.content",
    "teaching.drills.halls": "teaching.content.halls",
    "teaching.drills.incident": "teaching.content.incident",
    "teaching.drills.nightly_job": "teaching.content.nightly_job",
    "teaching.drills.rest": "teaching.content.rest",
    "teaching.exercise": "teaching.questions",
    "teaching.figures": "teaching.definition.figures",
    "teaching.finders": "teaching.grading.finders",
    "teaching.lesson": "teaching.definition.lesson",
    "teaching.lesson_modules": "teaching.definition.lesson_modules",
    "teaching.lesson_text": "teaching.definition.lesson_text",
    "teaching.new_files": "_util.new_files",
    "teaching.notebook_copies": "teaching.learner.notebook_copies",
    "teaching.progress": "teaching.learner.progress",
    "teaching.protocols.election": "teaching.content.election",
    "teaching.protocols.register": "teaching.content.register",
    "teaching.quiz": "teaching.ui.quiz",
    "teaching.retry_storm": "teaching.content.retry_storm",
    "teaching.schedules": "teaching.grading.schedules",
    "teaching.seeds": "teaching.grading.seeds",
    "teaching.shop": "teaching.content.shop",
    "teaching.submissions.loading": "teaching.loader.loading",
    "teaching.submissions.selection": "teaching.loader.selection",
    "teaching.submissions.source": "teaching.loader.source",
    "teaching.supervisor_rig": "teaching.content.supervisor_rig",
    "teaching.thorough": "teaching.grading.thorough",
    "teaching.tour": "teaching.content.tour",
    "teaching.trial": "teaching.grading.trial",
    "teaching.ui.goodput_chart": "teaching.content.goodput_chart",
    "teaching.ui.supervisor_timeline": "teaching.content.supervisor_timeline",
    "teaching.walkthroughs": "teaching.definition.walkthroughs",
    "teaching.wheels": "teaching.authoring.wheels",
    "testing.checks": "testing.model.invariants",
    "testing.cluster": "testing.model.cluster",
    "testing.hosted": "testing.virtual",
    "testing.hosted.cluster": "testing.virtual.cluster",
    "testing.manager": "testing.model.manager",
    "testing.network.annotations": "testing.network.tracing.annotations",
    "testing.network.clients": "testing.network.simulation.clients",
    "testing.network.code_tracer": "testing.network.tracing.code_tracer",
    "testing.network.deployed_member": "testing.network.deployment.deployed_member",
    "testing.network.episodes": "testing.network.strategies.episodes",
    "testing.network.field_names": "testing.network.tracing.field_names",
    "testing.network.isolation": "testing.network.simulation.isolation",
    "testing.network.member": "testing.network.simulation.member",
    "testing.network.member_kernel": "testing.network.simulation.member_kernel",
    "testing.network.message": "testing.network.simulation.message",
    "testing.network.outages": "testing.network.strategies.outages",
    "testing.network.probes": "testing.network.strategies.probes",
    "testing.network.recorder": "testing.network.simulation.recorder",
    "testing.network.scheduler": "testing.network.strategies.scheduler",
    "testing.network.shared_variables": "testing.network.simulation.shared_variables",
    "testing.network.spec": "testing.network.simulation.spec",
    "testing.network.state_digest": "testing.network.simulation.state_digest",
    "testing.network.step_log": "testing.network.deployment.step_log",
    "testing.network.steps": "testing.network.simulation.steps",
    "testing.network.timed_server": "testing.network.deployment.timed_server",
    "testing.network.timeline": "testing.network.strategies.timeline",
    "testing.network.variables": "testing.network.simulation.variables",
    "testing.network.violations": "testing.network.simulation.violations",
    "testing.network.world": "testing.network.simulation.world",
    "testing.schedule": "testing.model.schedule",
    "testing.simulation": "testing.model.simulation",
    "testing.workload": "testing.nemesis.workload",
    "views.alerts": "views.text.alerts",
    "views.faults": "views.text.faults",
    "views.feed": "views.text.feed",
    "views.nodes": "views.text.nodes",
    "views.page": "views.web.page",
    "views.panels.chart": "views.charts.chart",
    "views.panels.plot": "views.charts.plot",
    "views.record": "views.stage.playback",
    "views.samples": "views.controls.sample_app",
    "views.sandboxes": "views.text.sandboxes",
    "views.series": "views.text.series",
    "views.story": "views.text.story",
    "views.svg": "views.stage.tree",
    "views.tree": "views.stage.tree",
    "views.widgets.debugger": "views.protocol.widget",
    "views.widgets.replay": "views.replay.widget",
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
