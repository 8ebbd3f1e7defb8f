"""Panels with Bokeh charts. They need the ``lab`` extra; Bokeh is imported when the first one opens."""

from superlearner.views.charts.chart import Chart
from superlearner.views.charts.plot import Band, Mark, Plot, Series
from superlearner.views.panels.series import SeriesPanel, series_panel

__all__ = ["Band", "Chart", "Mark", "Plot", "Series", "SeriesPanel", "series_panel"]
