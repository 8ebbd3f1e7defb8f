"""The Bokeh figures behind every chart. This is the only module that imports Bokeh.

A figure starts empty, with named models. `Plot.properties` fills them by name: here for ``chart.figure``, and in
``frontend/chart`` for the page. So a kernel without Bokeh can draw with figures that were serialised in advance.
"""

import json
import math
from collections.abc import Sequence
from importlib.resources import files
from typing import Any

import bokeh
from bokeh import models
from bokeh.core.properties import field, value
from bokeh.core.serialization import Serializer
from bokeh.embed import file_html
from bokeh.plotting import figure
from bokeh.resources import INLINE

from superlearner._util.assets import asset
from superlearner._util.install_command import install_command
from superlearner.errors import Unsupported
from superlearner.views.charts.hall_plots import SEAT_AXES, SEAT_COLUMNS, SEATS_PER_ROW
from superlearner.views.charts.plot import COLUMNS, GREY, Properties

if tuple(map(int, bokeh.__version__.split(".")[:2])) < (3, 8):
    raise Unsupported(
        f"Charts need Bokeh 3.8 or later, because {bokeh.__version__} renders the text of tooltips as HTML. "
        f"Run `{install_command('lab')}`, then restart Python."
    )

_TIP = '<div style="max-width: 280px; white-space: pre-line"><b style="display: block">@label</b>{}</div>'


def empty_figure(x_axis: str, y_axis: str) -> Any:
    """Return a figure without data for plots with these types of axes."""
    if (x_axis, y_axis) == SEAT_AXES:
        return _empty_seat_map()
    ranges = {"category": models.FactorRange, "time": models.Range1d}
    fig = figure(
        title=models.Title(name="title", text_font_size="13px"),
        x_range=ranges.get(x_axis, models.DataRange1d)(name="x_range"),
        y_range=ranges.get(y_axis, models.DataRange1d)(name="y_range"),
        x_axis_type={"time": "datetime", "log": "log"}.get(x_axis, "auto"),
        tools="box_zoom,pan,reset,save",
        active_drag="box_zoom",
        sizing_mode="stretch_width",
        outline_line_color=None,
        min_border_left=62,
        name="figure",
    )
    fig.toolbar.update(logo=None, autohide=True)
    fig.xgrid.visible = False
    for name, axis, kind in (("x", fig.xaxis[0], x_axis), ("y", fig.yaxis[0], y_axis)):
        axis.update(name=f"{name}_axis", minor_tick_line_color=None, major_tick_in=0, major_tick_out=4)
        axis.update(axis_label_text_font_style="normal", axis_label_text_font_size="12px")
        if kind == "linear":
            axis.ticker.update(name=f"{name}_ticker", desired_num_ticks=5 if name == "x" else 4)
        elif kind == "log":
            axis.ticker.name = f"{name}_ticker"
            axis.formatter = models.BasicTickFormatter()
        elif kind == "time":
            axis.ticker.desired_num_ticks = 3
            axis.formatter = models.CustomJSTickFormatter(code=asset("clock_tick.js"))
            fig.add_layout(models.Span(name="cursor", dimension="height", line_width=1.5, visible=False))
    if y_axis == "linear":
        fig.y_range.range_padding = 0.2  # room for the largest marker
    if x_axis in {"linear", "log"}:
        fig.x_range.range_padding = 0.14
    _add_glyphs(fig, x_axis)
    return fig


def _empty_seat_map() -> Any:
    fig = figure(
        title=models.Title(name="title", text_font_size="13px"),
        x_range=models.Range1d(-0.5, SEATS_PER_ROW - 0.5),
        y_range=models.Range1d(name="y_range"),
        x_axis_type=None,
        y_axis_type=None,
        tools="",
        toolbar_location=None,
        sizing_mode="stretch_width",
        outline_line_color=None,
        min_border=1,
        name="figure",
    )
    source = models.ColumnDataSource({column: [] for column in SEAT_COLUMNS}, name="seats")
    shape = {"width": 0.86, "height": 0.84, "border_radius": (8, 8, 3, 3)}
    seats = fig.rect("x", "y", **shape, color="color", fill_alpha="fill", line_alpha="outline", source=source)
    label = {"text_align": "center", "text_baseline": "middle", "text_font_size": "11px", "source": source}
    fig.text("x", "y", "number", **label, name="seat_numbers")
    fig.text("x", "y", "owners", **label, text_color="white", text_font_style="bold")
    fig.add_tools(models.HoverTool(renderers=[seats], tooltips="@tip"))
    return fig


def _add_glyphs(fig: Any, x_axis: str) -> None:
    """Add one renderer for each data source, with tooltips and a legend."""
    source = {
        name: models.ColumnDataSource({column: [] for column in columns}, name=name)
        for name, columns in COLUMNS.items()
    }
    line = {"color": "color", "line_dash": field("dash")}
    marker = {"color": "color", "marker": "marker", "fill_alpha": "fill", "line_width": 1.5}
    bands = fig.vstrip("start", "end", color="color", fill_alpha=0.14, line_alpha=0.5, source=source["bands"])
    bars = fig.vbar("x", "width", "y", color="color", fill_alpha=0.8, source=source["bars"])
    lines = fig.multi_line("x", "y", **line, line_width="width", source=source["lines"])
    # Joins and rings have no tooltip: it would hide or repeat the tooltip of a point.
    fig.multi_line("x", "y", **line, line_width="width", source=source["joins"])
    fig.scatter("x", "y", size=22, color="color", fill_alpha=0, line_width=1.5, source=source["rings"])
    points = fig.scatter("x", "y", size="size", **marker, source=source["points"])
    fig.scatter("x", "y", alpha=0, source=source["extent"])
    _add_marks(fig, source["marks"])

    # The series are not known yet, so the legend has a data source of its own, whose glyphs have no position.
    nowhere = [value(math.nan)] * 2
    legend_rows = source["entries"]
    entries = [
        fig.segment(*nowhere, *nowhere, **line, line_width=2, line_alpha="line", source=legend_rows),
        fig.scatter(*nowhere, **marker, line_alpha="outline", source=legend_rows),
    ]
    items = [models.LegendItem(label=field("label"), renderers=each) for each in (entries, [bands])]
    items[1].name = "band_legend"
    legend = models.Legend(items=items, orientation="horizontal", location="left", ncols=4)
    legend.update(label_text_font_size="11px", glyph_height=14, label_height=14, padding=0, margin=0)
    legend.update(border_line_color=None, background_fill_alpha=0, spacing=6)
    fig.add_layout(legend, "below")

    clock = {"$snap_x": models.CustomJSHover(code=asset("clock_hover.js"))}
    at = {"time": " at $snap_x{custom}", "category": ""}.get(x_axis, " at $snap_x{0,0.[000]}")
    fig.add_tools(
        models.HoverTool(renderers=[points, bars], tooltips=_TIP.format("@tip"), visible=False),
        models.HoverTool(
            renderers=[bands],
            tooltips=_TIP.format("@tip"),
            point_policy="follow_mouse",
            attachment="above",
            visible=False,
        ),
        models.HoverTool(
            renderers=[lines],
            tooltips=_TIP.format("$snap_y{0,0.[000]}" + at),
            formatters=clock if x_axis == "time" else {},
            visible=False,
        ),
    )


def _add_marks(fig: Any, source: Any) -> None:
    """Add a vertical line for each mark, with a label that hangs from the top of the frame."""
    fig.vspan("x", color=GREY, line_width=1.5, level="underlay", source=source)
    # BokehJS refuses a numeric range beside a categorical one. A single factor also spans 0 to 1.
    is_categorical = isinstance(fig.y_range, models.FactorRange)
    frame = (
        models.FactorRange("frame", bounds="auto") if is_categorical else models.Range1d(0, 1, bounds="auto")
    )
    fig.extra_y_ranges = {"frame": frame}
    labels = models.LabelSet(
        x="x", y=1, text="label", source=source, y_range_name="frame", name="mark_labels"
    )
    labels.update(angle=math.pi / 2, text_align="right", text_baseline="bottom", text_font_size="11px")
    labels.update(x_offset=-5, background_fill_alpha=0.75)
    fig.add_layout(labels)


def update(fig: Any, properties: Properties, previous: Properties) -> None:
    """Set the properties that have changed, which preserves a title or a label that the user has set."""
    named = {model.name: model for model in fig.references()}
    for name, values in properties.items():
        if name in named and values != previous.get(name):
            named[name].update(**_with_nan(values))


def labels(fig: Any) -> Properties:
    """Return the title, axis labels and height as they are on a figure, where the user may have changed them."""
    named = {model.name: model for model in fig.references()}
    editable = {"title": "text", "x_axis": "axis_label", "y_axis": "axis_label", "figure": "frame_height"}
    found = {name: getattr(named.get(name), key, None) for name, key in editable.items()}
    return {name: {editable[name]: now} if isinstance(now, str | int) else {} for name, now in found.items()}


def _with_nan(data: Any) -> Any:
    if isinstance(data, dict):
        return {key: _with_nan(each) for key, each in data.items()}
    if isinstance(data, list):
        return [_with_nan(each) for each in data]
    return math.nan if data is None else data


class _WithoutData(Serializer):  # type: ignore[misc]
    """Leaves out what changes with every sample, so that the page rebuilds a figure only when the user changes it."""

    def encode(self, obj: Any) -> Any:
        encoded = super().encode(obj)
        if isinstance(obj, models.Model) and (attributes := encoded.get("attributes")):
            if isinstance(obj, models.ColumnDataSource) and obj.name in COLUMNS:
                attributes["data"] = super().encode({column: [] for column in COLUMNS[obj.name]})
            elif isinstance(obj, models.Range1d) and obj.name == "x_range":
                attributes.update(start=0, end=1)
            elif obj.name in {"x_ticker", "y_ticker"}:
                attributes.pop("min_interval", None)
        return encoded


def serialise(fig: Any) -> str:
    """Return a figure as the JSON of a document, without binding it to one: users may put it into their own."""
    roots = [_WithoutData(deferred=False).encode(fig)]
    return json.dumps({"version": bokeh.__version__, "title": "", "roots": roots})


def grid(figures: Sequence[Any], existing: Any = None) -> Any:
    """Arrange figures in two columns, in the `existing` layout if there is one."""
    layout = existing or models.GridBox(sizing_mode="stretch_width", cols=["1fr", "1fr"], spacing=8)
    layout.children = [(fig, *divmod(index, 2)) for index, fig in enumerate(figures)]
    return layout


def html(model: Any, title: str) -> str:
    """Return a web page that shows `model` offline."""
    return str(file_html(model, INLINE, title, _always_new=True))


def bokehjs() -> bytes:
    """Return the BokehJS bundle of the installed Bokeh."""
    return files("bokeh").joinpath("server/static/js/bokeh.min.js").read_bytes()
