"""What a cluster of a release has stored opens whole, after every process of that cluster was killed.

`write_state.py` is the program that stored it. What the present version stores has to pass, too.
"""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from click.testing import CliRunner
from record import PYTHON, record
from releases import RELEASES, read
from stored import running

import superlearner as sl
from superlearner.cli import main

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

#: Its application is imported by name; the code of the others was stored with them, by value.
IMPORTED = "bare"


class Opened(NamedTuple):
    """A cluster that runs on a copy of what was stored."""

    cluster: sl.Cluster
    release: Path

    def sandbox(self, id: str) -> sl.Sandbox:
        """Return a sandbox that can be asked: code that was stored runs on the Python that stored it."""
        python = read(self.release / "recorded.json")["python"]
        if id != IMPORTED and python != PYTHON:
            pytest.skip(f"the code of {id!r} was stored by Python {python}, and this is Python {PYTHON}")
        if id not in self.checkpoints():
            pytest.skip(f"{self.release.name} was recorded without {id!r}")
        return self.cluster.sandbox(id)

    def checkpoints(self) -> dict[str, tuple[int, ...]]:
        """Return the newest stored checkpoint of each sandbox, as its epoch and number."""
        newest: dict[str, tuple[int, ...]] = {}
        for path in (self.release / "state").glob("cluster/sandboxes/*/*.checkpoint"):
            version = tuple(map(int, path.stem.split("-")))
            newest[path.parent.name] = max(version, newest.get(path.parent.name, version))
        return newest


@pytest.fixture(scope="module", params=[*RELEASES, Path("this version")], ids=lambda folder: folder.name)
def opened(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Opened]:
    release, folder = request.param, tmp_path_factory.mktemp("opened")
    if release not in RELEASES:
        release = folder / release
        record(release)
    state = shutil.copytree(release / "state", folder / "state")
    with running(state) as cluster:
        yield Opened(cluster, release)


@pytest.mark.parametrize("id", [IMPORTED, "shop", "safe", "front", "back", "pool"])
def test_a_sandbox_goes_on_from_its_newest_checkpoint(id: str, opened: Opened):
    assert opened.sandbox(id).tree().status == "running"
    (restarted,) = opened.cluster.events(sandbox=id, kind="sandbox_restarted")
    assert tuple(restarted.detail["restored"] or ()) == opened.checkpoints()[id]


def test_a_sandbox_whose_code_is_imported_has_its_state(opened: Opened):
    assert opened.sandbox(IMPORTED).call("Counter", "report", timeout=30)["value"] == 3


@pytest.mark.parametrize(
    ("id", "total", "lines"),
    [
        ("shop", 42, ["tea ☕ für Zoë"]),
        ("safe", 3, ["n0", "n1", "n2"]),
        ("front", 5, []),
        ("back", 5, []),
    ],
)
def test_a_sandbox_whose_code_was_stored_has_its_state(id: str, total: int, lines: list[str], opened: Opened):
    assert opened.sandbox(id).call("ledger", "all", timeout=30) == {"total": total, "lines": lines}


def test_a_request_with_an_id_is_answered_again_and_not_carried_out_again(opened: Opened):
    safe = opened.sandbox("safe")
    orders = [("book", f"n{n}", n) for n in range(3)]
    answers = [safe.call("ledger", order, request_id=f"order-{order[2]}", timeout=30) for order in orders]
    assert answers == [0, 1, 3]
    assert safe.call("ledger", "all", timeout=30)["total"] == 3


def test_a_child_that_was_started_later_is_back(opened: Opened):
    pool = opened.sandbox("pool")
    assert pool.call("one", "all", timeout=30) == {"total": 3, "lines": []}
    assert pool.count_children("jobs").active == 1


@pytest.mark.parametrize(
    ("name", "method", "result"),
    [
        ("durable", "report", (["tea ☕ für Zoë", "second"], 0)),
        ("large", "report", (["tea ☕ für Zoë"], 300_000)),
        ("upgraded", "report", ("upgraded", ["tea ☕ für Zoë"])),
        ("upgraded", "ask_friend", (["tea ☕ für Zoë", "second"], 0)),
    ],
)
def test_an_actor_keeps_its_state_class_and_proxies(name, method, result, opened: Opened):
    actor = opened.cluster.actor(opened.sandbox(name).id)
    assert getattr(actor, method)().result(timeout=30) == result


def test_a_supervisor_has_its_options(opened: Opened):
    tree = opened.sandbox("shop").tree()
    assert (tree.strategy, tree.max_restarts) == ("one_for_one", 7)


def test_a_group_has_its_strategy(opened: Opened):
    assert opened.cluster.group("web").strategy == "rest_for_one"


def test_a_group_has_its_members_in_their_order(opened: Opened):
    assert [opened.sandbox(id).info().group for id in ("front", "back")] == ["web", "web"]
    assert opened.cluster.group("web").members == ("front", "back")


def test_the_history_lacks_nothing_and_goes_on(opened: Opened):
    events = history()
    assert [event["seq"] for event in events] == list(range(1, len(events) + 1))
    assert [event["kind"] for event in events].count("cluster_started") == 2
    (moved,) = (event["detail"] for event in history("--sandbox", "front", "--kind", "sandbox_moved"))
    assert moved["source"] != moved["target"]


def history(*options: str) -> list[dict[str, Any]]:
    done = CliRunner().invoke(main, ["history", "--json", *options], catch_exceptions=False)
    events: list[dict[str, Any]] = json.loads(done.stdout)
    return events
