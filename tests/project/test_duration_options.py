"""Every public option in seconds takes every form of a duration.

The options are found in the API reference, the settings, the operations and the commands. A new one that takes a number
fails here until it reads durations, or is listed as something else.
"""

import inspect
import re
import threading
from contextlib import ExitStack, suppress
from dataclasses import is_dataclass
from datetime import timedelta
from functools import cached_property, partial
from typing import get_args
from unittest.mock import Mock

import click
import dask.config
import numpy as np
import pytest
from pydantic import BaseModel, TypeAdapter

import superlearner as sl
from superlearner import otp, setting
from superlearner.arsenal.registry import shared
from superlearner.cli.app import main
from superlearner.cli.op import from_words
from superlearner.teaching.content.retry_storm import Scenario
from superlearner.teaching.grading.recorder import ClusterRecorder
from superlearner.teaching.grading.trial import CheckAborted, Trial
from superlearner.teaching.ui.experiment import Experiment
from superlearner.testing import Network, VirtualCluster
from superlearner.testing.virtual.chaos import VirtualChaos
from tests.support.project.api_reference import OPAQUE, documented, functions_of

SECONDS = 1.0
FORMS = ["1000 ms", timedelta(seconds=1), np.timedelta64(10**9, "ns"), np.int64(1), np.float32(1)]

#: Classes that we create and users read, and functions that look up a point in time in them.
RESULTS = {
    *(
        "Alert",
        "CallTimeout",
        "ClusterSnapshot",
        "Customer",
        "Entry",
        "Event",
        "Exploration",
        "LastException",
    ),
    *("LinkInfo", "Message", "NetworkStep", "NotEnded", "Observation", "Operation", "PendingTimer", "Press"),
    *("RecordedCall", "Rows", "RunningCall", "Sample"),
    *("Trace", "TraceEvent", "TreeNode", "TreeView", "Verdict", "owner_at", "request_ids"),
}
#: Numbers that are points in time, or no times at all.
OTHER_NUMBERS = {
    *("began", "now", "predicted_at", "since", "time"),
    *("bytes_per_second", "cpu", "end", "hours", "probability", "rate", "start"),
    "moves",  # of a drill, where a string is the label of a button
}


def takes_seconds(parameter):
    types = set(str(parameter.annotation).split(" | "))
    is_number = types & {"float", "Duration", "Seconds", "Shutdown"} or isinstance(parameter.default, float)
    is_named_so = re.fullmatch(r"\w*(timeout|seconds|delay|duration|interval)|shutdown", parameter.name)
    return (is_number or is_named_so) and parameter.name not in OTHER_NUMBERS


def find_options(values):
    """Return each function or class with the name of one of its options in seconds."""
    found = {}
    for value in values:
        if (
            not callable(value)
            or value in OPAQUE
            or value.__name__ in RESULTS
            or value.__module__.endswith(".info")
        ):
            continue
        for function in (value, *functions_of(value)):
            with suppress(ValueError):  # a class with a built-in constructor
                for parameter in filter(takes_seconds, inspect.signature(function).parameters.values()):
                    found[f"{function.__qualname__}({parameter.name})"] = function, parameter.name
    return found


OPTIONS = find_options([*documented(), VirtualChaos])


class Echo(otp.GenServer):
    def init(self):
        return 0

    async def handle_call(self, request, sender, state):
        result = request() if callable(request) else request
        if isinstance(result, otp.Reply | otp.NoReply):
            return result
        return otp.Reply(await result if inspect.iscoroutine(result) else None, state)


class Plain:
    def __init__(self, *names):
        pass

    def ring(self):
        return "ring"

    def set(self, delay):
        sl.call_later(delay, self.ring)


async def nothing(cluster):
    pass


class Scene(ExitStack):
    """Creates, on demand, the objects whose methods have options."""

    @cached_property
    def cluster(self):
        return self.enter_context(VirtualCluster(nodes=2))

    def sandbox(self):
        return self.cluster.create_sandbox(
            "shop", otp.supervisor([otp.child(Echo, name="Echo"), otp.child(Echo, id="other", name="other")])
        )

    def manager(self):
        self.sandbox()
        return self.cluster

    def trial(self):
        trial = Trial(Echo, self.cluster, "shop", self.enter_context(ClusterRecorder(self.cluster, "shop")))
        trial.start(Echo)
        return trial

    def owner(self, name):
        return {
            "ActorFuture": lambda: self.cluster.actor(Plain).ring(),
            "Chaos": lambda: self.manager().chaos,
            "Deployment": lambda: self.enter_context(
                Network(Echo, nodes=1, clients={"ann": Plain}, workload=lambda *_: "ring").deploy(
                    self.cluster
                )
            ),
            "Experiment": lambda: Experiment(None, self.cluster, "shop", None),
            "Manager": self.manager,
            "NetworkRun": Network(Echo).run,
            "Runtime": lambda: self.enter_context(otp.Runtime(Echo)),
            "SandboxHandle": self.sandbox,
            "Trial": self.trial,
            "VirtualChaos": lambda: self.cluster.chaos,
            "VirtualCluster": self.manager,
        }[name]()

    def use(self, function, option):
        """Call a function with one option, and with the required arguments from `ARGUMENTS`."""
        name = function.__qualname__
        arguments = ARGUMENTS | OWN_ARGUMENTS.get(name, {})
        match name:
            case "call_later":
                return self.cluster.actor(Plain).set(**option).result()
            case "SandboxHandle.call_method":
                self.cluster.actor(Plain, name="plain").ring().result()
                return function(self.cluster.sandbox("plain"), "ring", **option)
            case "operation":
                example = shared().get("list_nodes").execute
                return function("GET", "/example", access="read", **option)(example).timeout
            case "Cluster.adapt":  # returns what a Dask cluster's adapt() is given
                return function(Mock(address="tcp://127.0.0.1:1", _dask=Mock(adapt=dict)), **option)[
                    "interval"
                ]
            case "Deployment.workload":
                with function(self.owner("Deployment"), **option):
                    return self.cluster.sleep(1)
            case "SeriesPanel" | "series_panel":
                return function(self.cluster, **option).close()
            case "explore":
                return function(lambda _: None, runs=1, nodes=1, **option).outcome

        if "." in name:
            arguments["self"] = self.owner(name.partition(".")[0])
        parameters = inspect.signature(function).parameters.values()
        required = [
            one.name
            for one in parameters
            if one.default is one.empty and one.kind <= one.POSITIONAL_OR_KEYWORD
        ]
        call = partial(
            function,
            *((arguments | option)[one] for one in required),
            **{key: option[key] for key in option.keys() - required},
        )
        if function.__module__ in {"superlearner.otp.verbs", "superlearner.otp.messages"}:
            return self.sandbox().call("other", call)
        return call()


#: The required arguments, by name.
ARGUMENTS = {
    "a": "alpha",
    "b": "beta",
    "node": "beta",
    "id": "shop",
    "target": "Echo",
    "supervisor": "root",
    **dict.fromkeys(["request", "message", "value", "state", "seconds", "seed"], 1),
    **dict.fromkeys(["app", "start", "members"], Echo),
    **dict.fromkeys(["condition", "done", "function", "run", "network", "verdict"], bool),
    "act": nothing,
    "what": Plain,
    "client": "ann",
    "method": "ring",
    "name": "alpha",
    "kind": "wait",
    "verb": "heal",
    "children": [Echo],
    "happened": threading.Event(),
}
OWN_ARGUMENTS = {
    "Experiment.wait": {"kind": "node_lost"},
    "Manager.call": {"target": "shop/Echo"},
    "Manager.create_sandbox": {"id": "new"},
    "child": {"target": Echo},
}


def outcome(name, duration):
    """Return what can be compared of one use of an option: its result, and the virtual time that it took."""
    function, option = OPTIONS[name]
    with Scene() as scene:
        try:
            result = scene.use(function, {option: duration})
        except (TimeoutError, CheckAborted) as error:
            result = str(error)
        if is_dataclass(result) and hasattr(result, option):
            result = getattr(result, option)
            assert type(result) in (int, float)
        elapsed = scene.cluster.clock() if "cluster" in vars(scene) else None
    return result if isinstance(result, float | str) else type(result), elapsed


@pytest.mark.full_after(20)
@pytest.mark.slow
@pytest.mark.parametrize("name", OPTIONS)
def test_an_option_takes_every_form(name):
    expected = outcome(name, SECONDS)
    for form in FORMS:
        assert outcome(name, form) == expected, form
    with pytest.raises(sl.SuperlearnerError, match="'soon'"):
        outcome(name, "soon")


def test_a_new_option_is_found():
    def linger(name, patience=1.5, grace: float | None = None, read_timeout=3, retries=3):
        pass

    assert [option for _, option in find_options([linger]).values()] == ["patience", "grace", "read_timeout"]
    assert {"Manager.actor(start_timeout)", "supervisor(shutdown)", "Reply(timeout)"} <= OPTIONS.keys()


@pytest.mark.parametrize("form", FORMS)
def test_the_intervals_of_a_retry_storm_take_every_form(form):
    assert Scenario(stall=(form, "1m"), outages=[(0, form)]) == Scenario(stall=(1, 60), outages=((0, 1),))


@pytest.mark.parametrize("option", [{"stall": "5s"}, {"stall": 5}, {"outages": (3, 7)}])
def test_an_interval_needs_both_ends(option):
    with pytest.raises(sl.InvalidSpec, match="a start and an end"):
        Scenario(**option)


def test_an_unknown_unit_is_refused_with_the_valid_ones():
    with pytest.raises(sl.InvalidSpec, match="ms, s, m, h"):
        sl.Checkpoint(every="5 min")


def settings_in_seconds(schema, prefix=""):
    for name, entry in schema.get("properties", {}).items():
        yield from settings_in_seconds(entry, f"{prefix}{name}.")
        if "seconds" in entry.get("description", "").lower():
            yield prefix + name


@pytest.mark.parametrize("key", list(settings_in_seconds(setting._schema())))
def test_a_setting_takes_every_form(key):
    for form in ["1m", timedelta(minutes=1), np.timedelta64(1, "m"), np.int64(60)]:
        with dask.config.set({f"superlearner.{key}": form}):
            assert setting.get(key) == 60
            assert type(dask.config.get(key, config=setting.everything())) is float


def types_in(annotation):
    yield annotation
    for part in get_args(annotation):
        yield from types_in(part)


def float_fields(model):
    for name, field in model.model_fields.items():
        for one in types_in(field.annotation):
            if one is float and name not in OTHER_NUMBERS:
                yield pytest.param(field, id=f"{model.__name__}.{name}")
            elif isinstance(one, type(BaseModel)) and one is not model:
                yield from float_fields(one)


FIELDS = {case.id: case for operation in shared() for case in float_fields(operation.params)}


@pytest.mark.slow_after(5)
@pytest.mark.parametrize("field", list(FIELDS.values()))
def test_a_parameter_of_an_operation_takes_every_form(field):
    adapter = TypeAdapter(field.rebuild_annotation())
    assert [adapter.validate_python(form) for form in FORMS] == [SECONDS] * len(FORMS)


def test_the_command_of_an_operation_takes_a_string():
    operation = next(one for one in shared() if "timeout" in one.beside_path)
    words = dict.fromkeys(operation.beside_path) | dict.fromkeys(operation.in_path, "5s")
    given = from_words(operation, words | {"timeout": "5s"})
    assert given == dict.fromkeys(operation.in_path, "5s") | {"timeout": 5}


def flags_of(command):
    yield from command.params
    if isinstance(command, click.Group) and command.name != "op":
        context = click.Context(command)
        for name in command.list_commands(context):
            yield from flags_of(command.get_command(context, name))


def test_a_flag_takes_a_string():
    flags = [
        one
        for one in flags_of(main)
        if re.search("(?i)seconds|timeout", f"{one.name} {getattr(one, 'help', '')}") and not one.is_flag
    ]
    assert {"seconds", "timeout"} <= {flag.name for flag in flags}
    for flag in flags:
        assert flag.type.convert("2m", flag, None) == 120
        with pytest.raises(click.UsageError, match="not a valid duration"):
            flag.type.convert("soon", flag, None)
