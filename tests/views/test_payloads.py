"""The dashboard sends what is declared, also where mypy cannot see it, and accepts only declared messages."""

import json
from typing import Required, TypedDict, get_type_hints

import pytest
from pydantic import TypeAdapter

pytest.importorskip("anywidget")

from superlearner.testing import VirtualCluster
from superlearner.views import Dashboard
from superlearner.views.controls.payloads import SandboxQuestion
from superlearner.views.live.payloads import TextView
from superlearner.views.messages import is_message
from superlearner.views.web.payloads import DashboardTraits, RecordRequest
from tests.support.views.panel_kit import ask, wait_for

QUESTION = {"ask": "details", "key": "shop", "tab": "State", "expand": ["0"]}


def declared_part(kind, value):
    """Validate a value as the page receives it, and return it without the keys that `kind` does not declare."""
    adapter = TypeAdapter(kind)
    return adapter.dump_python(adapter.validate_json(json.dumps(value), strict=True), mode="json")


def test_a_dashboard_has_the_declared_traits_and_nothing_else_in_them():
    with VirtualCluster() as cluster, Dashboard(cluster) as dashboard:
        ask(dashboard, "create", what="hall", name="", node="alpha", durable=True)
        dashboard.stage.selected = "hall"
        cluster.chaos.partition([["alpha"]])
        cluster.sleep(15)
        wait_for(dashboard.stage, lambda view: view["state"]["left"])
        parts = [dashboard.nodes.view, dashboard.tree.view, dashboard.actions.view]
    traits = {name: getattr(dashboard.stage, name) for name in get_type_hints(DashboardTraits)}
    assert declared_part(DashboardTraits, traits) == json.loads(json.dumps(traits))
    assert all(declared_part(TextView, view)["text"] for view in parts)


@pytest.mark.parametrize("more", [{}, {"choosing": True}, {"id": "1"}])
def test_a_message_may_have_optional_and_further_fields(more):
    assert is_message(QUESTION | more, SandboxQuestion)


@pytest.mark.parametrize(
    "content",
    [
        None,
        list(QUESTION),
        {"ask": "details", "key": "shop"},
        QUESTION | {"ask": "send"},
        QUESTION | {"key": 7},
        QUESTION | {"expand": "0"},
        QUESTION | {"expand": [0]},
        QUESTION | {"choosing": "yes"},
    ],
)
def test_a_message_of_another_shape_is_not_recognised(content):
    assert not is_message(content, SandboxQuestion)


def test_one_is_not_true():
    assert is_message({"record": True}, RecordRequest)
    assert not is_message({"record": 1}, RecordRequest)


class Seek(TypedDict, total=False):
    to: Required[float]
    speed: float


def test_whole_numbers_and_partial_declarations():
    assert is_message({"to": 1}, Seek)
    assert is_message({"to": 1.5, "speed": 2}, Seek)
    assert not is_message({"to": True}, Seek)
    assert not is_message({"speed": 2}, Seek)
