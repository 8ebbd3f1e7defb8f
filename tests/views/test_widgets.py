"""The widgets as Python objects: plain traits, text and SVG fallbacks, and no need for a network."""

import re

import pytest

pytest.importorskip("anywidget")

import ipywidgets

from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.errors import InvalidSpec, NoConnection, NoQuorum, ProcessDied, SandboxFailed
from superlearner.views.live.board import is_real, refuse_async
from superlearner.views.stage.playback import Playback
from superlearner.views.text.error_text import explain
from superlearner.views.web.page import recorded
from superlearner.views.widgets import StageWidget

TRAITS = recorded(Playback(ClusterSnapshot()).as_dict(), real=False)
CLASSES = (StageWidget,)


@pytest.fixture
def opened():
    """Close every widget that the test opens, and prove that none stays."""
    before = set(ipywidgets.widgets.widget._instances)
    widgets: list[ipywidgets.Widget] = []

    def keep(widget):
        widgets.append(widget)
        return widget

    yield keep
    for widget in widgets:
        widget.close()
        widget.layout.close()
    left = set(ipywidgets.widgets.widget._instances) - before
    assert not left


def test_stage_has_text_and_svg_fallbacks(opened):
    widget = opened(StageWidget(TRAITS))
    data, _ = widget._repr_mimebundle_()
    assert data["text/plain"] == "(simulated) No node has joined yet."
    assert data["image/svg+xml"].startswith("<svg ")
    assert data["application/vnd.jupyter.widget-view+json"]["model_id"] == widget.model_id


def test_a_click_arrives_as_a_press_and_anything_else_is_ignored(opened):
    heard = []
    widget = opened(StageWidget(TRAITS, heard.append))
    widget._handle_custom_msg(
        {"press": "kill_process", "target": "<alpha.shop.2>", "turn": 0, "choice": "", "answer": ""}, []
    )
    widget._handle_custom_msg({"press": 5}, [])
    assert [(press.name, press.target) for press in heard] == [("kill_process", "<alpha.shop.2>")]


@pytest.mark.parametrize("cls", CLASSES)
def test_a_widget_carries_all_it_needs_and_works_offline(cls):
    code, style = str(cls._esm), str(cls._css)
    assert " as default}" in code
    assert not re.search(r"""\bimport\b([^;"'`]*\bfrom)?\s*["']""", code)
    addresses = set(re.findall(r"https?://[^\s\"']+", code + style)) - {"http://www.w3.org/2000/svg"}
    assert not addresses
    assert "@import" not in style
    assert "url(" not in style


@pytest.mark.parametrize("cls", CLASSES)
def test_every_colour_follows_the_theme(cls):
    colours = re.findall(r"[^{};]*#[0-9a-f]{3,6}\b", str(cls._css))
    fixed = [rule for rule in colours if "--jp-" not in rule and "mask-image" not in rule]
    assert not fixed


def test_an_error_says_whether_it_took_effect_and_what_to_do():
    assert explain(NoQuorum(1, 3)) == (
        "Only 1 of 3 nodes can be reached: no quorum. Retry when more than half of the nodes are reachable, "
        "or remove the nodes that will not return."
    )
    assert "It may have taken effect." in explain(ProcessDied("killed", "counter"))
    assert explain(NoConnection("shop")).count("may have taken effect") == 1
    assert explain(ValueError("odd")) == "ValueError: odd"


def test_a_failed_restart_does_not_claim_that_nothing_was_changed():
    assert explain(SandboxFailed("shop", "no money")) == (
        "The sandbox 'shop' has failed and will not be restarted: no money. "
        "Check its event log and fix the cause, then restart it."
    )


def test_unmarked_source_counts_as_simulated():
    class Stranger:
        pass

    class Simulator:
        real = False

    impostor = type("Cluster", (), {"__module__": "superlearner.cluster.client.cluster", "real": False})
    own = type("Cluster", (), {"__module__": "superlearner.cluster.client.cluster"})
    assert [is_real(cls()) for cls in (Stranger, Simulator, impostor, own)] == [False, False, False, True]


def test_asynchronous_cluster_is_rejected_with_advice():
    class Awaitable:
        asynchronous = True

    with pytest.raises(InvalidSpec, match="without asynchronous=True"):
        refuse_async(Awaitable(), "The dashboard")
