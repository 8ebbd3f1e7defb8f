"""The panel and the dashboard on a real cluster, without a browser: content, actions and cleanup."""

import queue
import threading
import time
from types import SimpleNamespace

import pytest

from tests.support.views.panel_kit import wait_for

pytest.importorskip("anywidget")

import ipywidgets

import superlearner as sl
from superlearner.cluster.storage.journal import Journal
from superlearner.core.history import Event
from superlearner.core.info import NodeInfo
from superlearner.core.snapshot.rows import ClusterRow, Rows, with_rows
from superlearner.testing import VirtualCluster
from superlearner.views import Dashboard, sandbox_panel, watch
from superlearner.views.controls.button_state import Press
from superlearner.views.controls.sample_app import shop
from superlearner.views.live.board import _LIVE
from superlearner.views.stage.playback import BURST
from superlearner.views.threads import Updater
from tests.support.views.panel_kit import ask

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def cluster():
    with sl.Cluster(nodes=["alpha", "beta"]) as cluster:
        cluster.create_sandbox("shop", shop())
        yield cluster


@pytest.fixture(autouse=True)
def nothing_of_a_board_is_left():
    widgets = set(ipywidgets.widgets.widget._instances)
    yield
    assert not [thread.name for thread in threading.enumerate() if thread.name.startswith("superlearner-w")]
    left = [w for key, w in ipywidgets.widgets.widget._instances.items() if key not in widgets]
    assert not left


def toolbar(dashboard, condition, timeout=10.0):
    """Wait until `condition(toolbar)` holds for the buttons and the status line."""
    reached = threading.Event()

    def look(_change=None):
        if condition(dashboard.stage.toolbar):
            reached.set()

    dashboard.stage.observe(look, "toolbar")
    look()
    assert reached.wait(timeout), dashboard.stage.toolbar["text"]
    dashboard.stage.unobserve(look, "toolbar")


def says(dashboard, text):
    """Wait until the status line has `text`."""
    toolbar(dashboard, lambda toolbar: text in toolbar["status"]["text"])


def select(dashboard, key):
    """Select something as the browser does."""
    dashboard.stage.selected = key
    toolbar(dashboard, lambda toolbar: toolbar["for"] == key)


def press(dashboard, name, **more):
    """Click a button as the browser does: when it can be clicked, on the turn that it sees."""

    def button(toolbar):
        return next(button for button in toolbar["buttons"] if button["name"] == name)

    toolbar(dashboard, lambda toolbar: not toolbar["busy"] and not button(toolbar)["reason"])
    seen = dashboard.stage.toolbar
    dashboard._pressed(Press(name, button(seen)["target"], seen["turn"], **more))


def confirm_if_asked(dashboard):
    """Confirm a fault, which asks first if the module's sandbox is on that node."""
    state = dashboard._controls._state
    if (asked := state.armed) is not None:
        dashboard._pressed(Press(asked.name, asked.target, state.turn, asked.choice, "yes"))


def process(view, key="shop/counter"):
    return view["state"]["processes"][key]


def test_panel_shows_even_a_brief_death(cluster):
    with sandbox_panel(cluster.sandbox("shop")) as panel:
        before, seen = process(panel.stage.view), []
        panel.stage.observe(lambda change: seen.extend(change["new"]["changes"]), "view")
        cluster.sandbox("shop").kill("counter")
        wait_for(panel.stage, lambda view: process(view).get("restarts", 0) > before.get("restarts", 0))
        assert process(panel.stage.view)["pid"] != before["pid"]
        died = next(change for change in seen if change.get("kind") == "process_exited")
        assert died["rows"]["processes"]["shop/counter"]["status"] == "died"
        assert "counter died (killed, from outside)" in panel.text()
        assert "(real)" in panel.text()


@pytest.mark.full
def test_a_process_shows_its_state_as_it_changes(cluster):
    with sandbox_panel(cluster.sandbox("shop")) as panel:
        told = cluster.sandbox("shop").call("counter", "increment")
        wait_for(panel.stage, lambda view: process(view)["value"] == str(told))


def test_panel_reports_missing_sandbox(cluster):
    with sandbox_panel(cluster.sandbox("nowhere")) as panel:
        assert "There is no sandbox 'nowhere'." in panel.text()


def test_watch_shows_a_whole_cluster_or_one_sandbox(cluster):
    other = cluster.create_sandbox("bank", shop())
    with watch(cluster) as panel:
        assert panel.stage.part == "events"
        assert {"shop", "bank"} <= panel.stage.state["sandboxes"].keys()
    with watch(other) as panel:
        assert panel.stage.state["sandboxes"].keys() == {"bank"}
    other.stop()


def test_reopened_board_takes_over_and_freezes_the_old_one(cluster):
    older = sandbox_panel(cluster.sandbox("shop"))
    with sandbox_panel(cluster.sandbox("shop")) as newer:
        assert older.closed
        assert not newer.closed
        assert "no longer updating" in older.stage.view["note"]
        assert older.stage.view["live"] is False
    older.close()


def test_closing_twice_is_safe_and_ends_the_subscription(cluster):
    handlers = len(cluster._session.transport._handlers)
    dashboard = Dashboard(cluster)
    followed = len(cluster._session.transport._handlers)
    assert followed > handlers
    with sandbox_panel(cluster.sandbox("shop")):  # a second view costs the cluster nothing more
        assert len(cluster._session.transport._handlers) == followed
    dashboard.close()
    dashboard.close()
    assert len(cluster._session.transport._handlers) == handlers


def test_dashboard_shows_graphics_and_text(cluster):
    with sl.dashboard(cluster) as dashboard:
        assert dashboard.real
        assert list(dashboard.stage.state["nodes"]) == ["alpha", "beta"]
        assert dashboard.text().startswith("(real) All is well")
        bundle = dashboard._repr_mimebundle_()
        assert bundle["text/plain"] == dashboard.text()
        assert bundle["image/svg+xml"].startswith("<svg ")
        assert "application/vnd.jupyter.widget-view+json" in bundle


def test_cluster_renders_rich_only_in_notebook(cluster, monkeypatch):
    with sl.connect(cluster.address, security=cluster.security) as other:
        pass
    assert cluster._repr_mimebundle_() == {"text/plain": repr(cluster)}
    monkeypatch.setattr("IPython.get_ipython", lambda: SimpleNamespace(kernel=True))
    assert cluster.sandbox("shop")._repr_mimebundle_()["text/plain"].startswith("(real) All is well")
    assert "image/svg+xml" in cluster._repr_mimebundle_()
    for board in list(_LIVE.values()):
        board.close()
    assert "has been closed" in other._repr_mimebundle_()["text/plain"]


def test_reloaded_page_gets_whole_run(cluster):
    with Dashboard(cluster) as dashboard:
        cluster.sandbox("shop").kill("counter")
        wait_for(dashboard.stage, lambda view: view["n"] > 0)
        sent, answered = [], threading.Event()
        dashboard.stage.send = lambda content: (sent.append(content), answered.set())
        dashboard.stage._handle_custom_msg({"record": True}, [])
        assert answered.wait(5.0)
        assert len(sent[0]["record"]["changes"]) == dashboard._playback.count


def test_a_late_history_keeps_the_events_since_the_board_was_opened(monkeypatch):
    held, sent = [], queue.SimpleQueue()
    monkeypatch.setattr(Updater, "do", lambda _, work, **__: held.append(work))
    with VirtualCluster() as cluster, Dashboard(cluster) as dashboard:
        dashboard.stage.send = sent.put
        cluster.chaos.kill_node("beta")
        cluster.sleep(10)
        for number in range(BURST // 2):  # several events each
            cluster.create_sandbox(f"shop-{number}", shop()).stop()
        (load_history,) = held
        load_history()
        record = sent.get(timeout=10)["record"]
    assert "node_lost" in [change.get("kind") for change in record["changes"]]


def test_migrate_and_destroy_buttons_work(cluster):
    with Dashboard(cluster) as dashboard:
        cluster.create_sandbox("shop-2", shop())
        wait_for(dashboard.stage, lambda view: list(view["state"]["sandboxes"]) == ["shop", "shop-2"])
        home = cluster.sandbox("shop-2").info().node
        select(dashboard, "shop-2")
        press(dashboard, "move")
        says(dashboard, "callers waited")
        assert cluster.sandbox("shop-2").info().node != home
        press(dashboard, "destroy")
        toolbar(dashboard, lambda toolbar: toolbar["armed"] is not None)
        assert len(cluster.sandboxes()) == 2  # the first click only asks for confirmation
        press(dashboard, "destroy", answer="yes")
        wait_for(dashboard.stage, lambda view: list(view["state"]["sandboxes"]) == ["shop"])
        assert [info.id for info in cluster.sandboxes()] == ["shop"]


def test_process_is_suspended_and_resumed(cluster):
    with Dashboard(cluster) as dashboard:
        select(dashboard, "shop/counter")
        press(dashboard, "suspend")
        says(dashboard, "queued until it is resumed")
        assert cluster.sandbox("shop").process("counter").status == "suspended"
        press(dashboard, "resume")
        says(dashboard, "Resuming counter … done")


def test_an_action_that_fails_says_why_and_whether_it_took_effect(cluster):
    with Dashboard(cluster) as dashboard:
        select(dashboard, "shop")
        press(dashboard, "move", choice="nowhere")
        toolbar(dashboard, lambda toolbar: toolbar["status"]["tone"] == "bad")
        said = dashboard.stage.toolbar["status"]["text"]
        assert "Migrating shop failed: There is no node 'nowhere'; nothing was changed." in said
        assert said.count("othing was changed") == 1


@pytest.mark.full
def test_paused_node_is_shown_and_resumed_by_button(cluster):
    with Dashboard(cluster) as dashboard:
        select(dashboard, "@beta")
        press(dashboard, "pause_node", choice="30")
        confirm_if_asked(dashboard)
        wait_for(dashboard.stage, lambda view: view["state"]["nodes"]["beta"].get("frozen"))
        wait_for(dashboard.stage, lambda view: view["state"]["nodes"]["beta"]["status"] == "suspected")
        assert "Only 1 of 2 nodes are reachable" in dashboard.text()
        (fault,) = dashboard.stage.state["faults"]
        dashboard._pressed(Press("revert", fault["key"], turn=0))
        wait_for(dashboard.stage, lambda view: not view["state"]["faults"])
        says(dashboard, f"Reverting {fault['key']} … done in")
        wait_for(dashboard.stage, lambda view: view["state"]["nodes"]["beta"] == {"status": "up"})


@pytest.mark.full
def test_alert_is_shown_until_resolved_and_acknowledged_by_button(cluster):
    with Dashboard(cluster) as dashboard:
        wait_for(dashboard.stage, lambda view: not view["state"]["alerts"])  # left by earlier faults
        fault = cluster.chaos.pause_node("beta")

        def of_beta(view):  # the sandbox has an alert of its own, where it runs there
            return [row for row in view["state"]["alerts"] if row["key"].startswith("node_failure")]

        wait_for(dashboard.stage, lambda view: len(of_beta(view)) == 1)
        (row,) = of_beta(dashboard.stage.view)
        dashboard._pressed(Press("acknowledge", row["key"], turn=0))
        wait_for(dashboard.stage, lambda view: of_beta(view)[0]["known"])
        (alert,) = [alert for alert in cluster.alerts("firing") if alert.id == row["key"]]
        assert alert.acknowledged.by == of_beta(dashboard.stage.view)[0]["known"]
        fault.revert()
        wait_for(dashboard.stage, lambda view: not view["state"]["alerts"])


@pytest.mark.full
def test_partition_without_quorum_is_shown_and_can_be_healed(cluster):
    with Dashboard(cluster) as dashboard:
        select(dashboard, "@alpha")
        press(dashboard, "partition", choice="scheduler")
        confirm_if_asked(dashboard)
        wait_for(dashboard.stage, lambda view: "Only 1 of 2" in view["state"]["glance"]["text"])
        said = ask(dashboard, "create", what="counter", name="", node="auto", durable=False)["error"]
        assert said.startswith("Only 1 of 2 nodes can be reached: no quorum.")
        press(dashboard, "heal")
        says(dashboard, "1 fault reverted.")
        wait_for(dashboard.stage, lambda view: "Only" not in view["state"]["glance"]["text"])


def test_rebalance_and_drain_confirm_and_report_migrations(cluster):
    cluster.add_node("delta")
    for number in range(2):
        cluster.create_sandbox(f"job-{number}", shop(), node="delta", resources=sl.Resources(cpu=0.4))
    with Dashboard(cluster) as dashboard:
        press(dashboard, "rebalance")
        toolbar(dashboard, lambda toolbar: toolbar["armed"] is not None)
        planned = cluster.rebalance()
        assert f"Migrate {planned[0].sandbox} from delta to" in dashboard.stage.toolbar["status"]["text"]
        dashboard._pressed(Press("rebalance_now", "", dashboard.stage.toolbar["turn"], answer="yes"))
        says(dashboard, "Rebalancing … done in")
        assert cluster.rebalance() == []
        select(dashboard, "@delta")
        press(dashboard, "drain")
        toolbar(dashboard, lambda toolbar: toolbar["armed"] is not None)
        press(dashboard, "drain", answer="yes")
        says(dashboard, "its worker was retired")
        wait_for(dashboard.stage, lambda view: list(view["state"]["nodes"]) == ["alpha", "beta"])
        assert "job-" in dashboard.stage.toolbar["status"]["text"]
    for number in range(2):
        cluster.destroy_sandbox(f"job-{number}")


def test_add_node_button_starts_the_next_node():
    with VirtualCluster() as cluster, Dashboard(cluster) as dashboard:
        press(dashboard, "add_node")
        says(dashboard, "delta has joined.")
        assert len(cluster.nodes()) == 4


def test_click_does_not_block_its_thread(cluster):
    with Dashboard(cluster) as dashboard:
        select(dashboard, "shop")
        began = time.perf_counter()
        press(dashboard, "restart")
        assert time.perf_counter() - began < 1.0
        assert dashboard._controls._state.running
        says(dashboard, "Restarting shop … done in")


def test_the_series_show_each_nodes_own_samples_and_are_exported(cluster):
    from superlearner.views.panels import series_panel

    with series_panel(cluster, "memory") as panel:
        drawn = threading.Event()
        panel.chart.observe(lambda _: drawn.set(), "content")
        while len(panel.chart.plots[0].series) < 2:
            assert drawn.wait(30)
            drawn.clear()
        assert "Node memory (real): MiB" in panel.text()
        assert {row.split(",")[2] for row in panel.csv().splitlines()[1:]} >= {"alpha", "beta"}
        lines = panel.figure.select_one({"name": "lines"}).data
        assert lines["label"][:2] == ["alpha", "beta"]  # another test may have added a node
        assert lines["y"][0][-1] in [round(one["memory"] / 2**20, 3) for one in panel.metrics()["alpha"]]


def test_each_part_of_a_dashboard_is_a_live_widget_with_text(cluster):
    with Dashboard(cluster) as dashboard, sandbox_panel(cluster.sandbox("shop")) as panel:
        assert all(node.name in dashboard.nodes.text() for node in cluster.nodes())
        assert "shop" in dashboard.sandboxes.text()
        assert "counter" in panel.tree.text()
        assert "counter" in panel.tree.svg()
        assert "Events of shop" in panel.feed.text()
        assert "(real)" in dashboard.alerts.text()
        dashboard.nodes.selected = "beta"
        wait_for(dashboard.actions, lambda view: view["for"] == "@beta")
        assert "beta" not in dashboard.faults.text()
        with cluster.chaos.delay("alpha", "beta", 0.001):
            wait_for(dashboard.faults, lambda view: "beta" in view["text"])


def test_a_dashboard_retires_and_closes_with_its_charts(cluster):
    with Dashboard(cluster) as first:
        first._repr_mimebundle_()
        assert first.widget.children[1:] == (first.charts.widget,)
        with Dashboard(cluster) as second:
            assert first.charts.closed
            assert "opened again" in first.charts.text()
            assert not second.charts.closed


def test_a_recorded_run_is_shown_from_its_journal(tmp_path):
    journal = Journal(tmp_path / "journal.sqlite")
    up = NodeInfo("alpha", "tls://a", 1, "up", "healthy")
    row = ClusterRow(run=10.0, reachable=1, known=1)
    journal.append(
        with_rows(Event("cluster_started", 1, 10.0), Rows(at=10.0, complete=True, cluster=row)),
        with_rows(Event("node_joined", 2, 11.0, node="alpha"), Rows(at=11.0, nodes={"alpha": up})),
    )
    journal.close()
    shown = sl.dashboard(sl.open_history(tmp_path))
    assert shown.text() == "(real) All is well.\nalpha: up\nscheduler: reaches 1 of 1 nodes"
    assert [change["say"] for change in shown.view["record"]["changes"]] == ["● Node alpha joined."]
    assert "Call rate (real)" in shown.charts.text()
    shown.close()


@pytest.mark.parametrize("kind", [sl.LocalSandboxManager, sl.DualSandboxManager])
def test_local_manager_is_shown(kind):
    with kind() as manager:
        manager.create_sandbox("shop", shop())
        with Dashboard(manager) as dashboard:
            wait_for(dashboard.stage, lambda view: "local.shop" in process(view)["pid"])
            select(dashboard, "shop")
            reasons = {button["name"]: button["reason"] for button in dashboard.stage.toolbar["buttons"]}
            assert reasons["move"] == "No other node is up."
