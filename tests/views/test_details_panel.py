"""What the widget's details panel and its charts are told, on a simulated cluster."""

import pytest

pytest.importorskip("anywidget")

from superlearner.testing import VirtualCluster
from superlearner.views import Dashboard
from superlearner.views.stage.playback import live_playback
from tests.support.views.panel_kit import ask


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


@pytest.fixture
def dashboard(cluster):
    with Dashboard(cluster) as dashboard:
        for what, node in (("counter", "alpha"), ("hall", "beta")):
            assert ask(dashboard, "create", what=what, name="", node=node, durable=True) == {
                "created": [what]
            }
        cluster.sleep(3)
        yield dashboard


def details(dashboard, key, tab="State"):
    return ask(dashboard, "details", key=key, tab=tab, expand=[])


def increment(dashboard, text):
    return ask(dashboard, "send", sandbox="counter", method="increment", text=text)


def test_an_actor_is_called_and_shows_its_state_and_its_last_exception(dashboard):
    assert increment(dashboard, "by=5")["text"] == "5"
    assert "literal" in increment(dashboard, "len('abc')")["error"]
    assert not increment(dashboard, "'one'")["ok"]
    shown = details(dashboard, "counter")
    assert [(row["key"], row["text"]) for row in shown["process"]["state"]] == [("count", "5")]
    assert shown["exception"]["text"].startswith("TypeError")


@pytest.mark.slow
def test_each_process_has_its_own_state(dashboard):
    assert ask(dashboard, "send", sandbox="hall", process="hall_b", text="'buy'")["text"] == "'seat 1'"
    states = [
        details(dashboard, f"hall/{name}")["process"]["state"][0]["text"] for name in ("hall_a", "hall_b")
    ]
    assert states == ["0", "1"]
    assert details(dashboard, "hall/hall_c")["unavailable"] == "This process is not running."
    assert "no sandbox 'nowhere'" in details(dashboard, "nowhere")["error"]


@pytest.mark.slow
def test_a_sandbox_shows_the_same_server_after_it_restarts(cluster, dashboard):
    before = details(dashboard, "hall")["process"]
    cluster.sandbox("hall").kill(before["name"])
    cluster.sleep(1)
    after = details(dashboard, "hall")["process"]
    assert after["name"] == before["name"]
    assert after["pid"] != before["pid"]


@pytest.mark.slow
def test_the_story_and_the_replicas_follow_a_migration(cluster, dashboard):
    assert details(dashboard, "counter", "Story")["why"].startswith("It was created on alpha")
    cluster.migrate_sandbox("counter", "gamma")
    increment(dashboard, "")
    cluster.sleep(3)
    assert details(dashboard, "counter", "Story")["why"].startswith("It migrated from alpha to gamma")
    assert "counter" in details(dashboard, "@alpha")["replicas"]
    assert "counter" not in details(dashboard, "@gamma")["replicas"]


@pytest.mark.slow
def test_the_charts_follow_the_selection(cluster, dashboard):
    def lines(key):
        dashboard.stage.selected = key
        dashboard.charts.text()  # draws now
        chart = dashboard.charts.chart
        return [series.label for series in chart.plots[chart.featured[0]].series]

    cluster.sleep(6)
    assert lines("") == ["counter", "hall"]
    assert lines("hall/hall_a") == ["hall errors", "hall calls"]
    assert lines("@alpha") == ["counter"]


@pytest.mark.slow
def test_a_lost_node_stays_listed_after_it_has_rejoined(cluster, dashboard):
    live = cluster.live_snapshot
    playback = live_playback(live, live.snapshot)
    cluster.chaos.kill_node("gamma")
    cluster.sleep(20)
    view = playback.update(live, real=False, note="")
    (problem,) = view["state"]["problems"]
    assert problem["about"] == "@gamma"
    assert problem["text"].endswith("and has rejoined.")


@pytest.mark.slow
def test_the_page_follows_the_simulated_clock(cluster, dashboard):
    live = cluster.live_snapshot
    cluster.sleep(20)
    view = live_playback(live, live.snapshot).update(live, real=False, note="")
    assert view["now"] == pytest.approx(live.samples["alpha"][-1]["at"], abs=1)


@pytest.mark.slow
def test_simulated_resources_are_not_shown(dashboard):
    assert [label for label, _ in details(dashboard, "@alpha")["facts"]] == ["Lease", "Labels"]
    assert "MiB" not in str(details(dashboard, "counter")["summary"])
