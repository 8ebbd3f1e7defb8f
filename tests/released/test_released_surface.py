"""What programs, scripts and clients of the latest release rely on is still there, or the changelog names the break."""

import pytest

from tests.support.released.narrowing import REQUIRED, lost, unannounced
from tests.support.released.releases import LATEST, RELEASED, read
from tests.support.released.surface import read_surface


@pytest.mark.slow
def test_changelog_names_every_break_of_the_released_surface():
    changelog = (RELEASED.parents[1] / "CHANGELOG.md").read_text(encoding="utf-8")
    since_release = changelog.partition(f"## {LATEST.name}")[0]
    if gone := unannounced(lost(read(LATEST / "surface.json"), read_surface()), since_release):
        pytest.fail("\n".join([f"Programs written for {LATEST.name} would break:", *gone]), pytrace=False)


NAMES = {
    "sl.Cluster": "(nodes=3)",
    "sl.Cluster.call": "(self, target, request, timeout=5.0)",
    "sl.Event.kind": None,
}
SURFACE = {
    "names": NAMES,
    "bases": {"sl.CallTimeout": ["TimeoutError"]},
    "commands": {"superlearner lab": ["--port", "folder"]},
    "routes": {"GET /nodes": ["limit"]},
    "answers": {"GET /nodes": ["nodes", "nodes.name"]},
    "settings": ["superlearner.lease"],
    "events": ["node_lost"],
}


def call(signature: str) -> dict[str, str | None]:
    return NAMES | {"sl.Cluster.call": signature}


@pytest.mark.parametrize(
    ("kind", "now", "sentence"),
    [
        ("names", {"sl.Event.kind": None}, "sl.Cluster is gone"),
        ("names", {"sl.Cluster": "(nodes=3)", "sl.Event.kind": None}, "sl.Cluster.call is gone"),
        ("names", call("(self, target, request)"), "sl.Cluster.call does not take timeout= any more"),
        (
            "names",
            call("(self, target, request, *, timeout=5.0)"),
            "sl.Cluster.call takes timeout= only by name",
        ),
        (
            "names",
            call("(self, target, request, retry=False, timeout=5.0)"),
            "sl.Cluster.call takes timeout= in another place",
        ),
        (
            "names",
            call("(self, target, request, timeout=9.0)"),
            "sl.Cluster.call has another default for timeout=: 9.0, not 5.0",
        ),
        ("names", call("(self, target, request, timeout)"), "sl.Cluster.call now needs timeout="),
        ("names", NAMES | {"sl.Cluster": "(nodes=3, *, zone)"}, "sl.Cluster now needs zone="),
        ("bases", {"sl.CallTimeout": ["SuperlearnerError"]}, "sl.CallTimeout is no TimeoutError any more"),
        ("commands", {}, "superlearner lab is gone"),
        ("commands", {"superlearner lab": ["folder"]}, "superlearner lab does not take --port any more"),
        (
            "commands",
            {"superlearner lab": ["--port", f"folder{REQUIRED}"]},
            "superlearner lab now needs folder",
        ),
        ("routes", {}, "GET /nodes is gone"),
        ("routes", {"GET /nodes": []}, "GET /nodes does not take limit any more"),
        ("answers", {"GET /nodes": ["nodes"]}, "GET /nodes does not answer nodes.name any more"),
        ("settings", [], "the setting superlearner.lease is gone"),
        ("events", [], "the event node_lost is gone"),
    ],
    ids=lambda value: value if isinstance(value, str) and " " in value else "",
)
def test_each_breaking_change_is_reported_once(kind: str, now, sentence: str):
    assert lost(SURFACE, SURFACE | {kind: now}) == [sentence]


@pytest.mark.parametrize(
    ("sentence", "announcement"),
    [
        ("sl.Cluster.call is gone", "`cluster.call()` was removed."),
        ("sl.Cluster.call has another default for timeout=: 9.0, not 5.0", "`timeout` is now 9 s."),
        ("superlearner lab does not take --port any more", "Drop `--port 80`."),
        ("the event node_lost is gone", "There is no `node_lost`."),
    ],
)
def test_a_break_is_announced_only_by_its_name_in_a_code_span(sentence: str, announcement: str):
    assert unannounced([sentence], announcement) == []
    assert unannounced([sentence], announcement.replace("`", "") + " See `sl.Cluster`.") == [sentence]


def test_additions_are_not_breaking_changes():
    wider = {
        "names": call("(self, target, request=None, timeout=5.0, *, retry=False)")
        | {"sl.connect": "(address)"},
        "bases": {"sl.CallTimeout": ["SuperlearnerError", "TimeoutError"]},
        "commands": {"superlearner lab": ["--port", "--quiet", "folder"], "superlearner stop": ["--json"]},
        "routes": {"GET /nodes": ["cursor", "limit"], "POST /nodes": [f"name{REQUIRED}"]},
        "answers": {"GET /nodes": ["next", "nodes", "nodes.name"]},
        "settings": ["superlearner.lease", "superlearner.spares"],
        "events": ["node_joined", "node_lost"],
    }
    assert lost(SURFACE, wider) == []
