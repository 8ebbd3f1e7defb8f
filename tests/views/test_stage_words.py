"""The stage says the same in the browser as in its text version."""

import json
import shutil
import subprocess
from itertools import product
from pathlib import Path
from typing import get_args

import pytest

from superlearner.core.info import NodeStatus, SandboxStatus, StepName
from superlearner.views.stage import captions

pytestmark = pytest.mark.skipif(not shutil.which("node"), reason="needs Node.js")

MODULE = Path(__file__).parents[2] / "superlearner/frontend/stage/words.js"
SCRIPT = f"""
import {{ readFileSync }} from "node:fs";
import * as words from "{MODULE.as_uri()}";
const [name, cases] = JSON.parse(readFileSync(0, "utf-8"));
console.log(JSON.stringify(cases.map((values) => words[name](...values))));
"""
NOW = 100.0


def in_the_browser(function: str, cases: list[list]) -> list[str]:
    """Return what a function of the module says for each list of arguments, without a leading symbol."""
    command = ["node", "--input-type=module", "--eval", SCRIPT]
    given = json.dumps([function, cases])
    done = subprocess.run(command, input=given, stdout=subprocess.PIPE, encoding="utf-8", check=True)
    return [text.lstrip("?✕■‖ ") for text in json.loads(done.stdout)]


def rows(**choices) -> list[dict]:
    """Return every combination of the values; None leaves a key out."""
    return [
        {key: value for key, value in zip(choices, values, strict=True) if value is not None}
        for values in product(*choices.values())
    ]


FLAG = (None, True)
NODES = rows(
    status=(*get_args(NodeStatus), "fenced"),
    killed=FLAG,
    has_left=FLAG,
    frozen=FLAG,
    unheard=FLAG,
    expired=FLAG,
    outage=(None, "cut off"),
    cut=(None, ["scheduler"]),
    lease=(None, [90.0, 95.0], [98.0, 102.5]),
)


def test_a_node_has_the_same_status():
    shown = in_the_browser("nodeStatus", [[node] for node in NODES])
    assert [text or "up" for text in shown] == list(map(captions.status_label, NODES))


def test_the_table_of_nodes_tells_a_graceful_shutdown_from_a_loss():
    nodes = rows(status=("down",), has_left=FLAG)
    assert in_the_browser("nodeWord", [[node] for node in nodes]) == ["lost", "has left"]


def test_a_lease_has_the_same_status():
    states = rows(reach=([1, 2], [2, 3]), nodes=({}, {"beta": {"expired": True}}), layers=(None, []))
    cases = list(product(states, NODES))
    shown = in_the_browser("leaseStatus", [[{"state": state, "now": NOW}, node] for state, node in cases])
    assert shown == [captions.lease(state, node, NOW) for state, node in cases]


def test_a_sandbox_has_the_same_status():
    statuses = {*get_args(SandboxStatus), "stuck", "ended", "gone"} - {
        "migrating"
    }  # the browser draws an arrow
    sandboxes = rows(status=sorted(statuses), frozen=FLAG, crashing=FLAG, held=(None, *get_args(StepName)))
    shown = in_the_browser("sandboxStatus", [[sandbox] for sandbox in sandboxes])
    assert [text or "running" for text in shown] == list(map(captions.sandbox_status, sandboxes))
    assert "crash loop" in shown


def test_callers_are_described_alike():
    callers = rows(
        waiting=(None, 0, 1, 9),
        since=(None, 99.58, 87.3, -100.0, -9000.0),
        waited=(None, 0.7),
        rate=(None, 0.04, 1.0, 4.26, 37.6, 1234567.0),
        noun=(None, "customer"),
    )
    callers += [{"waiting": 1, "waited": None}, {"waiting": 2, "since": None}]
    shown = in_the_browser("callersText", [[one, NOW] for one in callers])
    assert shown == [captions.callers({"callers": {"shop": one}}, "shop", NOW) for one in callers]
