"""A chart's tooltips in a browser."""

from superlearner.views.panels import Chart, Plot, Series
from tests.support.views import lab

pytestmark = lab.marks()
POSITION = """() => {
  const view = [...Bokeh.index][0], box = view.el.getBoundingClientRect();
  return [box.x + view.frame.x_scale.compute("b"), box.y + view.frame.y_scale.compute(2)];
}"""


def test_a_tooltip_shows_markup_as_text(tmp_path):
    note, file = "raised in <lambda> by <i>shop</i>", tmp_path / "chart.html"
    Chart([Plot("Notes", [Series("calls", ["a", "b"], [1, 2], notes=["", note])])]).save(file)
    with lab.browser_page() as page:
        page.goto(file.as_uri())
        page.wait_for_function("window.Bokeh?.documents[0]?.is_idle")
        page.mouse.move(*page.evaluate(POSITION), steps=5)
        assert note in page.get_by_text("2 at b").inner_text()
