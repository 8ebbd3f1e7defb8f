"""A live view sends what has changed, and a page can always restore the whole from it."""

import json
import math
import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from hypothesis import given
from hypothesis import strategies as st

pytest.importorskip("bokeh")
pytest.importorskip("anywidget")

import superlearner as sl
from superlearner.teaching.content.shop import Hall
from superlearner.testing import VirtualCluster
from superlearner.views.live import stream
from superlearner.views.live.delta import encode
from superlearner.views.panels import Chart, Plot, Series
from superlearner.views.panels.metric_history import MetricHistory
from superlearner.views.panels.metrics import metric_plots


def decode(old, delta):
    tokens = old.split(",")
    return ",".join(
        part if isinstance(part, str) else ",".join(tokens[part[0] : sum(part)]) for part in delta
    )


class Page:
    """Follows a widget's messages from its current state on, as a newly loaded page does."""

    def __init__(self, widget):
        self.sizes = []
        with widget._sending:
            self.frame = widget.get_state()["_keyframe"]
            self._forward = widget._send
            widget._send = self._receive

    @property
    def state(self):
        return json.loads(self.frame["text"], parse_constant=pytest.fail)

    def _receive(self, message, buffers=None):
        self._forward(message, buffers)
        for key, frame in message.get("state", {}).items():
            self.sizes.append(len(json.dumps(frame)))
            if key == "_keyframe":
                self.frame = frame
            elif key.startswith("_delta"):
                assert frame["number"] == self.frame["number"] + 1
                self.frame = frame | {"text": decode(self.frame["text"], frame["delta"])}


def noise(start, end, style="line", names="ab"):
    times = range(start, end)
    series = [
        Series(name, times, [round(math.sin(at * ord(name)), 3) for at in times], style) for name in names
    ]
    return [Plot("Noise", series)]


TEXTS = st.lists(st.sampled_from(["0", "0", "1", "", '"é]']), max_size=60).map(",".join)


@given(TEXTS, TEXTS)
def test_a_delta_restores_any_text(old, new):
    assert decode(old, encode(old, new)) == new


def test_a_window_that_slides_over_few_distinct_values_is_copied():
    values = random.Random(0).choices([0, 0.25, 0.5], k=5001)
    assert len(encode(json.dumps(values[:-1]), json.dumps(values[1:]))) <= 3


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("style", ["line", "step", "line+points"])
@pytest.mark.parametrize(("start", "names"), [(0, "ab"), (1, "ab"), (0, "ba")], ids=["grow", "slide", "swap"])
def test_a_chart_sends_only_its_new_samples(style, start, names):
    with closing(Chart(noise(0, 500, style))) as chart:
        page = Page(chart)
        chart.show(noise(start, 501, style, names))
        assert page.state["content"] == chart.content
        [size] = page.sizes
        assert size < 1500 < len(page.frame["text"]) / 8


@pytest.mark.slow
def test_updates_stay_small_while_old_samples_are_downsampled_and_forgotten():
    def plots_after(times):
        for at in times:
            history.add_samples({node: [{"at": at, "cpu": cpu.random()}] for node in ("alpha", "beta")})
            history.forget(at - 3600)
        return metric_plots(history, ["cpu"], real=True, window=60)

    cpu = random.Random(0)
    history = MetricHistory()
    with closing(Chart(plots_after(range(2, 4000, 2)))) as chart:
        page = Page(chart)
        for at in range(4000, 4320, 8):  # long enough for the next downsampling
            chart.show(plots_after(range(at, at + 8, 2)))
        assert page.state["content"] == chart.content
        assert sum(page.sizes) / len(page.sizes) < len(page.frame["text"]) / 10


def test_pages_agree_although_one_loads_while_changes_are_held_back():
    with closing(Chart(noise(0, 50))) as chart:
        first = Page(chart)
        with chart.hold_sync():
            chart.show(noise(0, 51))
            second = Page(chart)
            assert second.state["content"] == chart.content
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(chart.show, [noise(0, end) for end in range(52, 70)]))
        assert first.state["content"] == second.state["content"] == chart.content


def test_queued_requests_share_one_keyframe_and_a_later_one_is_answered(monkeypatch):
    monkeypatch.setattr(stream, "_RESEND_INTERVAL", math.inf)
    with closing(Chart(noise(0, 50))) as chart:
        page = Page(chart)
        for number in ("junk", page.frame["number"] - 1, page.frame["number"]):
            chart._handle_custom_msg({"keyframe": number}, [])
        assert len(page.sizes) == 1
        monkeypatch.setattr(stream, "_RESEND_INTERVAL", 0)
        chart._handle_custom_msg({"keyframe": page.frame["number"]}, [])
        assert len(page.sizes) == 2


def test_a_page_that_reconnects_gets_a_keyframe_only_if_it_has_missed_a_frame():
    with closing(Chart(noise(0, 50))) as chart:
        page = Page(chart)
        request = {"reconnected": page.frame["number"]}
        chart._handle_custom_msg(request, [])
        assert page.sizes == []
        chart.show(noise(0, 51))
        for _ in range(2):  # the first answer may be lost too
            chart._handle_custom_msg(request, [])
        delta, first, second = page.sizes
        assert delta < min(first, second)


def test_a_value_that_json_lacks_does_not_spoil_the_frame():
    with closing(Chart()) as chart:
        chart.content = [math.inf, 1.5]
        assert Page(chart).state["content"] == ["Infinity", 1.5]


@pytest.mark.slow
def test_a_dashboard_sends_the_shown_charts_and_its_updates_do_not_grow():
    def largest_update(seconds):
        page.sizes.clear()
        for _ in range(seconds // 2):
            for _ in range(calls.randrange(1, 5)):
                hall.call("Hall", "buy")
            cluster.sleep(2)
            dashboard.charts.text()  # draws now
        return max(page.sizes)

    calls = random.Random(0)
    with VirtualCluster() as cluster, sl.dashboard(cluster) as dashboard:
        hall = cluster.create_sandbox("hall", Hall)
        chart = dashboard.charts.chart
        page = Page(chart)
        early = largest_update(10)
        largest_update(10)
        cluster.sleep(32)  # until the time axis slides
        largest_update(2)
        assert largest_update(6) <= early
        assert [index for index, plot in enumerate(page.state["content"]) if plot] == chart.featured
        assert len(dashboard.charts.figures) > len(chart.featured) == len(page.state["templates"])
        chart._handle_custom_msg({"all": True}, [])
        assert all(page.state["content"])
