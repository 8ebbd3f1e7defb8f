"""Every event kind is registered, because unknown kinds are rejected."""

import ast
from pathlib import Path

import pytest

import superlearner
from superlearner.core.event_kinds import KINDS, validate_filter
from superlearner.errors import InvalidSpec
from superlearner.testing import VirtualCluster

PACKAGE = Path(superlearner.__file__).parent


def made_kinds(file: Path):
    """Yield the kind of each event that a file creates."""
    for node in ast.walk(ast.parse(file.read_text(encoding="utf-8"))):
        if isinstance(node, ast.Call) and node.args and isinstance(node.args[0], ast.Constant):
            function = node.func
            name = getattr(function, "attr", None) or getattr(function, "id", None)
            if name in {"Event", "record"} and isinstance(node.args[0].value, str):
                yield node.args[0].value


@pytest.mark.slow
def test_every_emitted_kind_is_registered():
    made = {
        kind
        for folder in ("cluster", "core", "sandbox")
        for file in (PACKAGE / folder).rglob("*.py")
        for kind in made_kinds(file)
    }
    assert {"node_lost", "sandbox_created"} <= made <= KINDS


def test_every_observed_kind_is_registered():
    with VirtualCluster(nodes=2, seed=1) as cluster:
        cluster.create_sandbox("shop", "superlearner.examples.hall:Hall", node="alpha")
        cluster.migrate_sandbox("shop")
        cluster.chaos.kill_sandbox("shop")
        cluster.chaos.kill_node("beta")
        cluster.destroy_sandbox("shop")
        assert {event.kind for event in cluster.events()} <= KINDS
        assert cluster.events(node="beta", kind="alert_resolved") == []
        assert cluster.events(node="later") == cluster.sandboxes(node="later") == []  # it may still join


@pytest.mark.parametrize(
    ("kind", "says"),
    [
        ("node_lsot", "Did you mean 'node_lost'?"),
        ("healed_", "Did you mean 'healed'?"),
        ("host", "Did you mean one of host_exited?"),
        ("", "Pass one name"),
        (["node_lost"], "Pass one name"),
    ],
)
def test_unknown_kind_gets_a_suggestion(kind, says):
    with pytest.raises(InvalidSpec) as caught:
        validate_filter(0, kind)
    assert says in str(caught.value)
